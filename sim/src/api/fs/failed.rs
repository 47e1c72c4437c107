//! Counts of failed disk operations. Checks use them to distinguish injected errors from errors of the system itself.

use crate::world;

/// The number of operations that have failed so far, by faults or for lack of space, on all disks of the run.
pub fn failed_operations() -> u64 {
    world::with(|world| {
        let effects = &world.effects;
        let faults = effects.read_errors + effects.write_errors + effects.sync_errors + effects.bad_reads;
        faults + effects.aborted + effects.disk_full
    })
}

/// The syncs among the [`failed_operations`].
pub fn failed_syncs() -> u64 {
    world::with(|world| world.effects.sync_errors)
}
