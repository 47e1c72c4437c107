//! Causality: the edges between the records of a run.
//!
//! A record is identified by its index in the recording. The records of a task form one chain, over all its polls.
//! Chains meet where one task spawns or wakes another, and where a message arrives.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use super::record::{Kind, Record};
use crate::base::slab::Id;

/// A task of the kernel.
pub(super) type TaskId = Id<()>;

/// A task as a key: slot and generation.
type Key = (u32, u32);

/// The number of a record, from 1. Datagrams and sockets keep it, so that what they lead to can name it as a cause.
#[derive(Clone, Copy)]
pub(crate) struct RecordId(NonZeroU32);

impl RecordId {
    fn index(self) -> u64 {
        u64::from(self.0.get() - 1)
    }
}

/// The frontier of the causal graph.
#[derive(Default)]
pub(crate) struct Causes {
    written: u64,
    /// The last record of each task.
    last: BTreeMap<Key, u64>,
    /// The causes of a task's next record, besides its last record.
    pending: BTreeMap<Key, Vec<u64>>,
    /// The last record outside of any task, and when that was: a message that arrives, a timer, a fault.
    outside: Option<(u64, u64)>,
    /// The record of each message's send, by message number from 1.
    sent: Vec<u64>,
    /// A further cause of the next record.
    next: Option<u64>,
}

fn key(task: TaskId) -> Option<Key> {
    (task != TaskId::NONE).then(|| (task.slot(), task.generation()))
}

impl Causes {
    /// The causes of the record that is written next, by `task` if in one.
    pub(crate) fn of(&mut self, task: TaskId, record: &Record) -> Vec<u64> {
        let number = self.written;
        self.written += 1;
        let mut causes = Vec::from_iter(self.next.take());
        if let Some(task) = key(task) {
            causes.extend(self.last.insert(task, number));
            causes.extend(self.pending.remove(&task).into_iter().flatten());
        } else {
            // A boot or a crash is caused by a fault at the same time.
            if matches!(record.kind, Kind::Node | Kind::Event) {
                causes.extend(self.now(record.at_ns));
            }
            self.outside = Some((record.at_ns, number));
        }
        if let Some(message) = record.message() {
            let at = message.number as usize - 1;
            if record.kind == Kind::Send {
                self.sent.resize(at + 1, number);
            } else {
                causes.extend(self.sent.get(at));
            }
        }
        causes.sort_unstable();
        causes.dedup();
        causes
    }

    /// The last record outside of any task, if it has this time.
    fn now(&self, at_ns: u64) -> Option<u64> {
        self.outside.filter(|(at, _)| *at == at_ns).map(|(_, number)| number)
    }

    /// `task` was spawned or woken, by the task `by` or from outside of any task.
    pub(crate) fn woke(&mut self, task: TaskId, by: TaskId, at_ns: u64) {
        let cause = match key(by) {
            Some(by) => self.last.get(&by).copied(),
            None => self.now(at_ns),
        };
        if let (Some(task), Some(cause)) = (key(task), cause) {
            self.pending.entry(task).or_default().push(cause);
        }
    }

    /// The record that was written last.
    pub(crate) fn last_record(&self) -> Option<RecordId> {
        NonZeroU32::new(self.written as u32).map(RecordId)
    }

    /// The next record follows from this one.
    pub(crate) fn follows(&mut self, record: Option<RecordId>) {
        self.next = record.map(RecordId::index);
    }

    /// `task` has received the datagram that arrived with this record.
    pub(crate) fn took(&mut self, task: TaskId, arrival: RecordId) {
        if let Some(task) = key(task) {
            self.pending.entry(task).or_default().push(arrival.index());
        }
    }
}
