//! Counts of failed disk operations. A check needs them to tell a disk's error from an error that the system made up.

use crate::world;

/// The operations that faults or a lack of space have failed so far, on all disks of the run.
pub fn failed_operations() -> u64 {
    world::with(|world| {
        let effects = &world.effects;
        effects.read_errors + effects.write_errors + effects.sync_errors + effects.bad_reads + effects.disk_full
    })
}

/// The syncs among the [`failed_operations`].
pub fn failed_syncs() -> u64 {
    world::with(|world| world.effects.sync_errors)
}
