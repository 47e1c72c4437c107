//! Finds the request whose reply has made an assertion of a cluster test fail.
//!
//! The whole body of such a test is one operation, and its other threads go on after one of them has panicked. So the
//! last request of the test may be unrelated, whereas the last request of the failing thread rarely is.

use seedbed::trace::{Payload, Record, Task};

use super::facts::Facts;
use super::logs;
use crate::report::explain::exchange::RequestOrReply;

/// The last exchange before the panic of a test. Its numbers are events.
pub(super) struct Assertion<'a> {
    pub request: usize,
    pub reply: Option<usize>,
    pub server: &'a str,
    /// The first line of the panic.
    pub panic: usize,
}

impl<'a> Assertion<'a> {
    /// Returns `None` unless the body of a cluster test has panicked after a request over TCP.
    pub(super) fn find(facts: &Facts<'a>) -> Option<Assertion<'a>> {
        facts.cited.first().filter(|&&op| facts.is_test_body(op))?;
        let records = &facts.run.records;
        let is_panic = |record: &Record| logs::line(record).is_some_and(|line| line.contains(" panicked at "));
        let (panic, _) = facts.records_in_order().find(|(_, record)| facts.is_on_client(record) && is_panic(record))?;

        // A runtime may send the requests of the failing thread from another one.
        let latest_first = || facts.exchanged.iter().rev().filter(|message| message.event < panic);
        let requests = || latest_first().filter(|message| message.is_request);
        let failing_thread = thread_at(records, panic);
        let own = requests().find(|request| thread_at(records, request.event) == failing_thread);
        let request = own.or_else(|| requests().next())?;

        let port = records[request.event].message()?.from;
        let is_reply = |message: &&RequestOrReply<'_>| {
            message.event > request.event && records[message.event].message().is_some_and(|reply| reply.to == port)
        };
        let reply = latest_first().find(is_reply).map(|reply| reply.event);
        Some(Assertion { request: request.event, reply, server: request.server?, panic })
    }

    pub(super) fn events(&self) -> impl Iterator<Item = usize> + use<> {
        [self.request, self.panic].into_iter().chain(self.reply)
    }
}

/// The thread that was running at an event. Each thread is a task, and only one task is polled at a time.
fn thread_at(records: &[Record], event: usize) -> Option<&Task> {
    records[..event].iter().rev().find_map(|record| match &record.payload {
        Payload::Poll(task) => Some(task),
        _ => None,
    })
}
