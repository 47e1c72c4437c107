//! The invariant that compaction bounds the journal's disk usage.

use seedbed::check::{Invariant, Violation};
use seedbed::ensure;
use seedbed::event::On;
use seedbed::fs::CrashState;
use storage::wal;

use super::files;
use crate::Params;
use crate::events::{Acked, Compacted, Recovered, Recovering, SnapshotFailed, Snapshotted, Snapshotting};

/// A compaction that is due begins before so many more records for each client are acknowledged. Its task needs one
/// poll.
const GRACE: u64 = 5;

/// Compactions run when they are due, one at a time, and truncate all that they may. No file leaks.
#[derive(Default)]
pub struct Compaction {
    params: Params,
    is_open: bool,
    is_compacting: bool,
    /// The snapshot before the newest, and the newest.
    snapshots: (u64, u64),
    /// The last record of the last snapshot that was begun.
    begun: u64,
    /// The next snapshot has at least this record.
    earliest: u64,
    /// The last record that was acknowledged.
    acked: u64,
    /// The number of records that were acknowledged while a compaction was due.
    overdue: u64,
}

/// The files are snapshots, one file of marks, and segments that count for records from `first` on.
fn audit(on_disk: &CrashState, first: u64) -> Result<(), Violation> {
    let firsts: Vec<u64> = files::segments(on_disk).map(|(first, _)| first).collect();
    let names: Vec<&str> = on_disk.paths().collect();
    let needed = firsts.len() + files::snapshots(on_disk).count() + 1;
    ensure!(
        names.len() <= needed,
        about = "leak",
        path = files::stray(on_disk),
        "keeps a file that nothing needs among {names:?}"
    );
    let all_count = firsts.windows(2).all(|pair| pair[0].max(first) < pair[1]);
    ensure!(
        all_count,
        about = "segment",
        first,
        "needs the records from {first} on, and keeps segments from {firsts:?}"
    );
    Ok(())
}

impl Invariant for Compaction {
    const NAME: &'static str = "compaction";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Params>(|this, _, params| {
            this.params = params.clone();
            Ok(())
        });
        on.fold::<Recovering>(|this, _, _| *this = Compaction { params: this.params.clone(), ..Compaction::default() });
        on.event::<Recovered>(|this, moment, &Recovered { first, snapshot, .. }| {
            this.is_open = true;
            this.snapshots.1 = snapshot;
            this.begun = snapshot;
            this.earliest = snapshot + this.params.snapshot_every;
            let on_disk = files::cached(moment.node);
            let newest = files::snapshots(&on_disk).last().map_or(0, |(index, _)| index);
            ensure!(
                snapshot == 0 || snapshot == newest,
                about = "snapshot",
                index = newest,
                expected = newest,
                actual = snapshot,
                "loads another snapshot than the newest that it keeps"
            );
            audit(&on_disk, first)
        });
        on.event::<Acked>(|this, _, &Acked { index, ref path, offset, len, .. }| {
            let fits = offset + len <= this.params.segment || wal::first_in(path) == Some(index);
            ensure!(
                fits,
                about = "length",
                index,
                path,
                "record {index} ends at {} of a segment of {} bytes",
                offset + len,
                this.params.segment
            );
            let is_due = !this.is_compacting && index >= this.begun + this.params.snapshot_every;
            this.overdue += u64::from(is_due && index > this.acked);
            this.acked = this.acked.max(index);
            let grace = GRACE * this.params.clients as u64;
            ensure!(
                this.overdue <= grace,
                about = "overdue",
                index = this.begun,
                "has begun no snapshot from {} to {index}",
                this.begun
            );
            Ok(())
        });
        on.event::<Snapshotting>(|this, _, &Snapshotting { index }| {
            ensure!(
                this.is_open && !this.is_compacting,
                about = "overlap",
                index,
                index = this.begun,
                "begins a snapshot beside other work"
            );
            ensure!(
                index >= this.earliest,
                about = "early",
                index,
                index = this.begun,
                "begins snapshot {index} before {}",
                this.earliest
            );
            this.is_compacting = true;
            this.begun = index;
            this.overdue = 0;
            this.earliest += this.params.snapshot_every;
            Ok(())
        });
        on.event::<Snapshotted>(|this, _, &Snapshotted { index }| {
            ensure!(
                this.is_compacting,
                about = "overlap",
                index,
                "completes snapshot {index} of a log that has failed"
            );
            this.snapshots = (this.snapshots.1, index);
            Ok(())
        });
        on.event::<SnapshotFailed>(|this, moment, _| {
            ensure!(std::mem::take(&mut this.is_compacting), about = "overlap", "compacts a log that has failed");
            // Nothing can be removed from a file system that has ended.
            if seedbed::fs::aborted(moment.node) { Ok(()) } else { audit(&files::cached(moment.node), 0) }
        });
        on.event::<Compacted>(|this, moment, _| {
            this.is_compacting = false;
            let on_disk = files::cached(moment.node);
            let snapshots = files::snapshots(&on_disk).count();
            ensure!(
                snapshots <= 2,
                about = "snapshot",
                path = files::snapshots(&on_disk).next().map(|(_, oldest)| oldest),
                expected = 2,
                actual = snapshots,
                "keeps too many snapshots"
            );
            audit(&on_disk, this.snapshots.0 + 1)
        });
    }
}
