//! An earlier copy of a disk, such as a hypervisor takes of a running machine, and the return to that copy.

use super::{Disk, SNAPSHOT_DRAWS};
use crate::base::seed::Seed;

pub(super) struct Snapshot {
    image: Disk,
    taken_ns: u64,
    /// The sequence number of the disk when the snapshot was taken or last restored.
    sequence: u64,
}

impl Disk {
    /// Replaces the snapshot. It copies the device and not the page cache, so unsynced data may be missing or torn.
    pub(crate) fn take_snapshot(&mut self, now: u64) {
        let seed = Seed(self.key.draw(self.sequence, SNAPSHOT_DRAWS).0);
        let image = self.fork(seed, None);
        self.snapshot = Some(Box::new(Snapshot { image, taken_ns: now, sequence: self.sequence }));
    }

    /// Whether there is a snapshot to restore.
    pub fn has_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }

    /// Whether restoring the snapshot would undo a write, a directory operation or a wipe.
    pub(crate) fn has_changed_since_snapshot(&self) -> bool {
        self.device.empty || self.snapshot.as_ref().is_some_and(|snapshot| snapshot.sequence != self.sequence)
    }

    /// Replaces all files by those of the snapshot, and returns its time. The device keeps its settings and faults.
    pub(crate) fn restore(&mut self) -> u64 {
        let snapshot = self.snapshot.as_mut().expect("seedbed: `restore_disk` needs an earlier `snapshot_disk`");
        snapshot.sequence = self.sequence;
        let taken_ns = snapshot.taken_ns;
        // The image has no unsynced data, so every seed gives the same copy.
        let copy = snapshot.image.fork(Seed(0), None);

        self.wipe();
        self.device.empty = false;
        self.device.restored = true;
        copy.space.limit.set(self.space.limit.get());
        self.space = copy.space;
        self.namespace = copy.namespace;
        self.whiteouts = copy.whiteouts;
        self.assert_invariants();
        taken_ns
    }
}
