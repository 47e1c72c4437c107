//! The invariant that one corrupt snapshot loses no record.

use seedbed::check::{Invariant, Violation};
use seedbed::collections::Set;
use seedbed::event::{Crashed, On};
use seedbed::{NodeId, ensure, fs};
use storage::wal::Recovery;

use super::files;
use crate::events::{Compacted, Recovered, Recovering, SnapshotFailed, SnapshotSkipped, Snapshotted};

/// The log truncates only records that two snapshots on the disk have, and a snapshot stays until it is corrupt or has
/// two successors. [`Durable`](super::Durable) cannot see a missing second copy, since the corruption of the first
/// excuses the loss.
#[derive(Default)]
pub struct SnapshotRedundancy {
    /// The last record that the log has truncated.
    cut: u64,
    /// The snapshots that the journal relies on.
    kept: Set<u64>,
}

/// The snapshots that every crash leaves, and those that a fault has damaged.
fn durable(node: NodeId) -> Vec<u64> {
    let on_disk = files::cached(node);
    let counts = |path| {
        let len = on_disk.read(path).map_or(0, <[u8]>::len);
        fs::survives(node, path, 0, len as u64) || fs::damaged_file(node, path)
    };
    files::snapshots(&on_disk).filter(|(_, path)| counts(path)).map(|(index, _)| index).collect()
}

impl SnapshotRedundancy {
    fn begins_at(&mut self, node: NodeId, first: u64) -> Result<(), Violation> {
        if first > self.cut + 1 {
            self.cut = first - 1;
            let copies = durable(node).into_iter().filter(|last| *last >= self.cut).count();
            ensure!(
                copies >= 2,
                about = "cut",
                first,
                index = self.cut,
                "truncates the log before record {first}, and only {copies} of its snapshots reach there"
            );
        }
        Ok(())
    }

    /// The journal relies on one more snapshot, unless that is 0.
    fn inspect(&mut self, node: NodeId, new: u64) -> Result<(), Violation> {
        let durable = durable(node);
        self.kept.extend(Some(new).filter(|new| *new > 0));
        self.kept.retain(|kept| durable.iter().filter(|other| *other > kept).count() < 2);
        for kept in &self.kept {
            ensure!(
                durable.contains(kept),
                about = "snapshot",
                index = kept,
                "needs snapshot {kept}, and only {durable:?} are durable"
            );
        }
        Ok(())
    }
}

impl Invariant for SnapshotRedundancy {
    const NAME: &'static str = "snapshot-redundancy";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Recovery>(|this, moment, recovery| this.begins_at(moment.node, recovery.first));
        on.event::<Compacted>(|this, moment, event| this.begins_at(moment.node, event.first));
        on.event::<Snapshotted>(|this, moment, event| this.inspect(moment.node, event.index));
        on.event::<SnapshotFailed>(|this, moment, _| this.inspect(moment.node, 0));
        on.event::<Recovering>(|this, moment, _| this.inspect(moment.node, 0));
        on.event::<Recovered>(|this, moment, event| this.inspect(moment.node, event.snapshot));
        on.event::<SnapshotSkipped>(|this, moment, &SnapshotSkipped { index }| {
            this.kept.remove(&index);
            let on_disk = files::cached(moment.node);
            let is_damaged =
                files::snapshots(&on_disk).any(|(of, path)| of == index && fs::damaged_file(moment.node, path));
            ensure!(is_damaged, about = "skipped", index, "skips snapshot {index}, which no fault has damaged");
            Ok(())
        });
        on.fold::<Crashed>(|this, _, event| {
            if event.wiped {
                this.kept.clear();
            }
        });
    }
}
