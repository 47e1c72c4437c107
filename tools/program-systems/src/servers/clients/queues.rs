//! The deliveries and acknowledgements of a queue.

use std::collections::BTreeSet;

use check::jepsen::Value;
use check::recording::{Function, Recording};

use super::drivers::{Answer, Operation, Unsuccessful};
use super::invoker::Invoker;
use crate::servers::base::template::Values;

impl Invoker<'_> {
    /// Dequeues a message, and acknowledges it if the scenario has a way to do so.
    pub(super) async fn consume(&mut self, key: &str) -> Result<Answer, Unsuccessful> {
        let groups = &mut Values::new();
        let answer = self.perform_with(dequeue(key), groups).await?;
        if answer.value != Value::Nil && self.driver.acknowledges() {
            let ack = Operation { function: Function::Ack, key, value: &answer.value, old: None };
            self.perform_with(ack, groups).await?;
        }
        Ok(answer)
    }

    /// Acts as a consumer that fails during its `work`: it takes a message, and disconnects without acknowledging it.
    pub(super) async fn abandon_message(&mut self, key: &str, work: impl Future<Output = ()>) {
        let result = self.perform_with(dequeue(key), &mut Values::new()).await;
        if result.is_ok_and(|answer| answer.value != Value::Nil) {
            work.await;
            self.driver.session.disconnect();
        }
    }
}

fn dequeue(key: &str) -> Operation<'_> {
    Operation { function: Function::Dequeue, key, value: &Value::Nil, old: None }
}

/// Returns the keys of the queues that have a message which was enqueued successfully, but not acknowledged. The result
/// is empty if the run has had no acknowledgements at all.
pub(super) fn unacknowledged(recording: &Recording) -> BTreeSet<String> {
    let acks = Vec::from_iter(recording.requests.iter().filter(|request| request.function == Function::Ack));
    if acks.is_empty() {
        return BTreeSet::new();
    }

    // An acknowledgement counts unless it has certainly failed.
    let mut acknowledged = BTreeSet::new();
    for ack in acks {
        if ack.failure().is_none_or(|failure| failure.may_take_effect) {
            acknowledged.insert(&ack.argument);
        }
    }

    let mut queues = BTreeSet::new();
    for enqueue in recording.requests.iter().filter(|request| request.function == Function::Enqueue) {
        if enqueue.success().is_some() && !acknowledged.contains(&enqueue.argument) {
            queues.insert(enqueue.key.clone());
        }
    }
    queues
}
