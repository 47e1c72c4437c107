//! Counts of failed disk operations. Checks use them to distinguish injected errors from errors of the system itself.

use crate::base::NodeId;
use crate::world;

/// The number of operations that have failed so far, by faults or for lack of space, on all disks of the run.
/// A short write counts too, since some callers report it as an error and do not write the rest.
pub fn failed_operations() -> u64 {
    world::with(|world| {
        let effects = &world.effects;
        let faults = effects.read_errors + effects.write_errors + effects.sync_errors + effects.bad_reads;
        faults + effects.aborted + effects.disk_full + effects.short_writes
    })
}

/// The syncs among the [`failed_operations`].
pub fn failed_syncs() -> u64 {
    world::with(|world| world.effects.sync_errors)
}

/// Whether a failed commit of the journal has ended the node's file system, so that any call may fail until a reboot.
pub fn aborted(node: NodeId) -> bool {
    world::with(|world| world.disk_of(node).device.aborted.is_some())
}
