//! The deliveries and acknowledgements of a queue.

use std::collections::BTreeSet;

use check::jepsen::Value;
use check::recording::{Function, Recording, Request};

use super::drivers::{Answer, Operation, Unsuccessful};
use super::invoker::Invoker;
use crate::programs::base::template::Values;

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

/// The queues with a confirmed message that no client can have acknowledged. Without acknowledgements there are none.
pub(super) fn unacknowledged(recording: &Recording) -> BTreeSet<String> {
    let all = |function| recording.requests.iter().filter(move |request| request.function == function);
    if all(Function::Ack).next().is_none() {
        return BTreeSet::new();
    }
    let may_take_effect = |ack: &&Request| ack.failure().is_none_or(|failure| failure.may_take_effect);
    let acknowledged = BTreeSet::from_iter(all(Function::Ack).filter(may_take_effect).map(|ack| &ack.argument));
    let is_owed = |enqueue: &&Request| enqueue.success().is_some() && !acknowledged.contains(&enqueue.argument);
    all(Function::Enqueue).filter(is_owed).map(|enqueue| enqueue.key.clone()).collect()
}
