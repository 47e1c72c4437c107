//! The rules for what a server did with a message that the narrative shows. The message alone does not tell whether
//! it was obeyed, refused or ignored.
//!
//! A rule returns [`Group`]s of events, the most informative first. An event is an index into the records of the run,
//! and each group becomes one sentence.

use seedbed::trace::Kind;

use super::facts::Facts;
use super::faults::is_failpoint;
use super::groups::{Group, interleave, singletons};
use super::steps::{has_contents, is_disk_operation};

/// The maximum number of calls and disk operations that are selected for one request.
const MAX_STEPS: usize = 6;

/// The replies to those of the events that are arrivals at servers, and the failpoints that fired in their place.
pub(super) fn to_arrivals(facts: &Facts<'_>, events: &[usize]) -> Vec<Group> {
    singletons(events.iter().filter_map(|&event| response(facts, event)))
}

/// The calls and disk operations of servers between those arrivals and their replies. A program reports no events, so
/// only these show how it has handled a request.
pub(super) fn handling(facts: &Facts<'_>, events: &[usize]) -> Vec<Group> {
    let records = &facts.run.records;
    let mut by_request = Vec::new();
    for &arrival in events {
        let Some(reply) = response(facts, arrival) else { continue };
        let steps = (arrival + 1..reply).filter(|event| {
            let record = &records[*event];
            let is_call =
                record.message().is_some_and(|it| has_contents(facts, it)) && !facts.unobservable.contains(event);
            record.node == records[arrival].node && (is_call || is_disk_operation(record))
        });
        by_request.push(singletons(steps.take(MAX_STEPS)));
    }
    interleave(&by_request, MAX_STEPS)
}

fn response(facts: &Facts<'_>, arrival: usize) -> Option<usize> {
    let received = &facts.run.records[arrival];
    let request = received.message().filter(|_| received.kind == Kind::Recv && !facts.is_on_client(received))?;

    let mut failpoint = None;
    let later = facts.records_in_order().skip(arrival + 1);
    for (event, record) in later.filter(|(_, record)| record.node == received.node) {
        if is_failpoint(record) {
            failpoint.get_or_insert(event);
        }
        let Some(message) = record.message().filter(|message| has_contents(facts, message)) else { continue };
        if record.kind == Kind::Send && message.to == request.from {
            return Some(event);
        }
        // From here on, a reply could be that to the next request.
        if record.kind == Kind::Recv && message.from == request.from {
            break;
        }
    }
    failpoint
}
