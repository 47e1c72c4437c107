//! The clients of the workload `kafka`, which send messages, poll them, and commit their offsets.

use seedbed::check::kafka::{LogOp, LogRet, Offsets};
use seedbed::{rand, time};

use super::checks::CONVERGENCE;
use super::client::Connection;
use super::workloads::{fresh, key_at};

/// The share of the operations that choose other keys to poll.
const ASSIGNMENTS: f64 = 1.0 / 16.0;

/// The keys that a client polls, each with the next offset that it wants.
#[derive(Default)]
pub(super) struct Consumer(Offsets);

impl Consumer {
    /// Sends, polls, or chooses other keys. Returns whether that has succeeded.
    pub(super) async fn any(&mut self, connection: &mut Connection) -> bool {
        if rand::chance(0.5) {
            send(connection).await
        } else if self.0.is_empty() || rand::chance(ASSIGNMENTS) {
            self.assign(connection).await
        } else {
            let Some(polled) = self.poll(connection).await else { return false };
            polled.is_empty() || connection.perform(LogOp::Commit { offsets: polled }).await.is_some()
        }
    }

    /// Chooses a random, non-empty subset of the keys in use. A key that it was not already polling begins at its
    /// committed offset.
    async fn assign(&mut self, connection: &mut Connection) -> bool {
        let params = connection.params.clone();
        let certain = rand::below(params.key_count());
        let slots = (0..params.key_count()).filter(|slot| *slot == certain || rand::chance(0.5));
        let writes = |slot| params.shared.borrow().writes.get(&slot).copied().unwrap_or(0);
        let keys: Vec<_> = slots.map(|slot| key_at(&params, slot, writes(slot)).to_string()).collect();
        let Some(LogRet::Offsets(committed)) = connection.perform(LogOp::Committed { keys: keys.clone() }).await else {
            return false;
        };
        let start = |key: &String| self.0.get(key).or(committed.get(key)).copied().unwrap_or(0);
        self.0 = keys.iter().map(|key| (key.clone(), start(key))).collect();
        true
    }

    /// Polls its keys, and advances their offsets. Returns the highest offset of each key that has had messages.
    async fn poll(&mut self, connection: &mut Connection) -> Option<Offsets> {
        let LogRet::Messages(batches) = connection.perform(LogOp::Poll { offsets: self.0.clone() }).await? else {
            unreachable!("a poll returns messages")
        };
        let mut highest = Offsets::new();
        for (key, next) in &mut self.0 {
            let offsets = batches.get(key).into_iter().flatten().map(|(offset, _)| *offset);
            if let Some(last) = offsets.max()
                && last >= *next
            {
                *next = last.saturating_add(1);
                highest.insert(key.clone(), last);
            }
        }
        Some(highest)
    }
}

/// Sends a new message to a random key. Returns whether that has succeeded.
pub(super) async fn send(connection: &mut Connection) -> bool {
    let params = connection.params.clone();
    let slot = rand::below(params.key_count());
    let key = {
        let mut shared = params.shared.borrow_mut();
        let writes = shared.writes.entry(slot).or_default();
        let key = key_at(&params, slot, *writes);
        *writes += 1;
        key.to_string()
    };
    let op = LogOp::Send { key: key.clone(), msg: fresh(&params) };
    let Some(LogRet::Offset(offset)) = connection.perform(op).await else { return false };

    let mut shared = params.shared.borrow_mut();
    let end = shared.ends.entry(key).or_insert(offset);
    *end = offset.max(*end);
    true
}

/// Polls each log from its beginning to its last acknowledged message, or until the nodes must have converged.
pub(super) async fn read_all(connection: &mut Connection) {
    let ends = connection.params.shared.borrow().ends.clone();
    let deadline = time::now() + CONVERGENCE;
    let mut consumer = Consumer(ends.keys().map(|key| (key.clone(), 0)).collect());
    loop {
        let is_late = time::now() >= deadline;
        let polled = consumer.poll(connection).await;
        consumer.0.retain(|key, next| *next <= ends[key]);
        if consumer.0.is_empty() {
            return;
        }
        match polled {
            Some(polled) if !polled.is_empty() => {}
            Some(_) if is_late => return,
            _ => connection.turn_to_the_next_node().await,
        }
    }
}
