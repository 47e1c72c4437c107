//! The reference model: a list of records in memory.

use seedbed::check::{Invariant, Violation};
use seedbed::event::On;
use seedbed::{NodeId, ensure, fs};
use storage::snapshot;

use super::files;
use crate::events::{Appended, Contents, Recovered, Snapshotted};
use crate::notes::Served;
use crate::state::State;

/// The journal holds what its last recovery returned, and what it has appended since. Each read and each snapshot is a
/// prefix of that. A recovery may lose records, which other checks judge, but it brings back no record and takes back
/// no number.
#[derive(Default)]
pub struct Model {
    held: Contents,
    /// The last number that was given out.
    last: u64,
    /// The last number of the last recovery.
    settled: u64,
}

impl Model {
    fn recovered(&mut self, &Recovered { last, ref contents, .. }: &Recovered) -> Result<(), Violation> {
        ensure!(
            last >= self.settled,
            about = "shrunk",
            index = self.settled,
            "recovers to {last}, and once did to {}",
            self.settled
        );
        for &(index, record) in &contents.records {
            // Rot may flip the same bit back.
            let rotted =
                || self.held.lost.iter().any(|lost| !lost.ambiguous && (lost.first..=lost.last).contains(&index));
            ensure!(
                self.held.get(index) == Some(record) || rotted(),
                about = "reappeared",
                index,
                "recovers a record {index} that it did not hold"
            );
        }
        let odd = (1..=last).find(|index| contents.get(*index).is_some() == contents.is_lost(*index));
        ensure!(
            odd.is_none(),
            about = "gap",
            index = odd,
            "recovers record {} as both there and lost, or as neither",
            odd.unwrap()
        );
        *self = Model { held: contents.clone(), last, settled: last };
        Ok(())
    }

    fn begins_with(&self, contents: &Contents) -> bool {
        self.held.records.starts_with(&contents.records) && self.held.lost == contents.lost
    }

    /// The number of the first of these records that the journal does not hold.
    fn first_foreign(&self, contents: &Contents) -> Option<u64> {
        contents.records.iter().find(|(index, record)| self.held.get(*index) != Some(*record)).map(|(index, _)| *index)
    }

    fn snapshotted(&self, node: NodeId, index: u64) -> Result<(), Violation> {
        let on_disk = files::cached(node);
        for (_, path) in files::snapshots(&on_disk).filter(|(of, path)| *of == index && !fs::damaged_file(node, path)) {
            let state = on_disk.read(path).and_then(|bytes| State::decode(&snapshot::decode(bytes).ok()?.1).ok());
            let owed = self.held.records.partition_point(|(number, _)| *number <= index);
            let is_right = |state: State| {
                state.last() == index && state.records().len() == owed && self.begins_with(&Contents::from(&state))
            };
            ensure!(
                state.is_some_and(is_right),
                about = "snapshot",
                path,
                index,
                "{path} is not the journal up to record {index}"
            );
        }
        Ok(())
    }
}

impl Invariant for Model {
    const NAME: &'static str = "model";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Recovered>(|this, _, event| this.recovered(event));
        on.event::<Appended>(|this, _, &Appended { index, record }| {
            ensure!(
                index == this.last + 1,
                about = "number",
                index,
                expected = this.last + 1,
                actual = index,
                "appends a record under the wrong number"
            );
            let is_new = this.held.records.iter().all(|(_, held)| *held != record);
            ensure!(is_new, about = "twice", record, "appends a record as {index} that it holds already");
            this.held.records.push((index, record));
            this.last = index;
            Ok(())
        });
        on.note::<Served>(|this, _, Served(contents)| {
            let Some(contents) = contents else { return Ok(()) };
            ensure!(
                this.begins_with(contents),
                about = "read",
                index = this.first_foreign(contents),
                "returns {contents:?}, and holds {:?}",
                this.held
            );
            Ok(())
        });
        on.event::<Snapshotted>(|this, moment, event| this.snapshotted(moment.node, event.index));
    }
}
