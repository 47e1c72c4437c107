//! The crate's `Storage`, in memory. Each write is also a record for the journal, so a crash may fall between any two
//! writes.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use consensus_kit::Command;
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{self, StopSign, Storage, StorageOp, StorageResult};
use seedbed::{always, planted};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entry(pub Command);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Snapshot(pub Vec<Command>);

seedbed::node_local! {
    /// The answer of `use_snapshots`, which has no `self`.
    pub static SNAPSHOTS: Cell<bool> = Cell::new(false);
}

impl storage::Entry for Entry {
    type Snapshot = Snapshot;
}

impl storage::Snapshot<Entry> for Snapshot {
    fn create(entries: &[Entry]) -> Self {
        Snapshot(entries.iter().map(|entry| entry.0).collect())
    }
    fn merge(&mut self, delta: Self) {
        self.0.extend(delta.0);
    }
    fn use_snapshots() -> bool {
        SNAPSHOTS.with(Cell::get)
    }
}

/// A `StorageOp` that can be encoded.
#[derive(Clone, Serialize, Deserialize)]
pub enum Write {
    Append(Vec<Entry>),
    Replace(usize, Vec<Entry>),
    Promise(Ballot),
    Round(Ballot),
    Decided(usize),
    Compacted(usize),
    Trim(usize),
    Stop(Option<StopSign>),
    Snapshot(Option<Snapshot>),
}

#[derive(Default)]
pub struct Memory {
    /// The entries behind the first `trimmed`.
    pub log: Vec<Entry>,
    pub trimmed: usize,
    pub promise: Option<Ballot>,
    pub round: Option<Ballot>,
    pub decided: usize,
    pub compacted: usize,
    pub stop: Option<StopSign>,
    snapshot: Option<Snapshot>,
    /// Atomic groups of writes that the journal does not have yet.
    pub unsaved: Vec<Vec<Write>>,
}

impl Memory {
    pub fn apply(&mut self, write: Write) {
        match write {
            Write::Append(entries) => self.log.extend(entries),
            Write::Replace(from, entries) => {
                let end = self.trimmed + self.log.len();
                always!(from <= end, "omnipaxos.log-has-no-gap", "appends at {from} to a log of {end}");
                self.log.truncate(self.offset(from).unwrap_or(0));
                self.log.extend(entries);
            }
            Write::Promise(ballot) => self.promise = Some(ballot),
            Write::Round(ballot) => self.round = Some(ballot),
            Write::Decided(_) if planted!("log.skips-write") => {}
            Write::Decided(index) => self.decided = index,
            Write::Compacted(index) => self.compacted = index,
            Write::Trim(index) => {
                self.log.drain(..self.offset(index).unwrap_or(0).min(self.log.len()));
                self.trimmed = index;
            }
            Write::Stop(stop) => self.stop = stop,
            Write::Snapshot(snapshot) => self.snapshot = snapshot,
        }
    }

    fn offset(&self, index: usize) -> Option<usize> {
        always!(
            index >= self.trimmed,
            "omnipaxos.needs-nothing-trimmed",
            "needs {index}, has trimmed {}",
            self.trimmed
        );
        index.checked_sub(self.trimmed)
    }

    /// Empty unless all are there, as the trait demands.
    fn entries(&self, from: usize, to: Option<usize>) -> Vec<Entry> {
        let to = to.map_or(self.log.len(), |to| to.saturating_sub(self.trimmed));
        self.offset(from).and_then(|from| self.log.get(from..to)).unwrap_or_default().to_vec()
    }
}

#[derive(Clone, Default)]
pub struct Store(pub Rc<RefCell<Memory>>);

impl Store {
    fn write(&self, writes: impl IntoIterator<Item = Write>) -> StorageResult<()> {
        let mut memory = self.0.borrow_mut();
        let writes = Vec::from_iter(writes);
        writes.iter().for_each(|write| memory.apply(write.clone()));
        memory.unsaved.push(writes);
        Ok(())
    }
}

impl Storage<Entry> for Store {
    fn write_atomically(&mut self, ops: Vec<StorageOp<Entry>>) -> StorageResult<()> {
        self.write(ops.into_iter().map(|op| match op {
            StorageOp::AppendEntry(entry) => Write::Append(vec![entry]),
            StorageOp::AppendEntries(entries) => Write::Append(entries),
            StorageOp::AppendOnPrefix(from, entries) => Write::Replace(from, entries),
            StorageOp::SetPromise(ballot) => Write::Promise(ballot),
            StorageOp::SetAcceptedRound(ballot) => Write::Round(ballot),
            StorageOp::SetDecidedIndex(index) => Write::Decided(index),
            StorageOp::SetCompactedIdx(index) => Write::Compacted(index),
            StorageOp::Trim(index) => Write::Trim(index),
            StorageOp::SetStopsign(stop) => Write::Stop(stop),
            StorageOp::SetSnapshot(snapshot) => Write::Snapshot(snapshot),
        }))
    }
    fn append_entry(&mut self, entry: Entry) -> StorageResult<()> {
        self.append_entries(vec![entry])
    }
    fn append_entries(&mut self, entries: Vec<Entry>) -> StorageResult<()> {
        if entries.is_empty() { Ok(()) } else { self.write([Write::Append(entries)]) }
    }
    fn append_on_prefix(&mut self, from: usize, entries: Vec<Entry>) -> StorageResult<()> {
        self.write([Write::Replace(from, entries)])
    }
    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write([Write::Promise(ballot)])
    }
    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write([Write::Round(ballot)])
    }
    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write([Write::Decided(index)])
    }
    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write([Write::Compacted(index)])
    }
    fn trim(&mut self, index: usize) -> StorageResult<()> {
        self.write([Write::Trim(index)])
    }
    fn set_stopsign(&mut self, stop: Option<StopSign>) -> StorageResult<()> {
        self.write([Write::Stop(stop)])
    }
    fn set_snapshot(&mut self, snapshot: Option<Snapshot>) -> StorageResult<()> {
        self.write([Write::Snapshot(snapshot)])
    }
    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Entry>> {
        Ok(self.0.borrow().entries(from, Some(to)))
    }
    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Entry>> {
        Ok(self.0.borrow().entries(from, None))
    }
    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().log.len())
    }
    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.0.borrow().promise)
    }
    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.0.borrow().round)
    }
    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().decided)
    }
    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().compacted)
    }
    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(self.0.borrow().stop.clone())
    }
    fn get_snapshot(&self) -> StorageResult<Option<Snapshot>> {
        Ok(self.0.borrow().snapshot.clone())
    }
}
