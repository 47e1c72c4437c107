//! Notices when a program misses a file because nodes cannot share a volume.
//!
//! The services of an application may share a volume, but each node has its own disk, and so only a copy of that
//! volume. A file that one node writes never appears on the others. The report explains this in a hint.

use seedbed_core::devices::disk::{Entry, Follow, ROOT};
use seedbed_core::world;

use super::{below, lower, normalize};
use crate::process::{Thread, VolumeCopy};

/// Adds a hint to the run if another node has written the file at a normalized path that this disk lacks.
pub(super) fn note_if_elsewhere(thread: &Thread, path: &str) {
    for VolumeCopy { at, node, there } in &thread.process.tree.program.volume_copies {
        let Some(rest) = below(path, &normalize(at)) else { continue };
        // The file is not missing if the lower layer provides it.
        if matches!(lower::find(&thread.process.tree, path), Some(Ok(_))) {
            return;
        }

        let caller = thread.caller();
        world::with(|world| {
            let found = world.disk_of(*node).namespace().walk(ROOT, &format!("{there}/{rest}"), Follow::Always, caller);
            if found.is_ok_and(|dentry| matches!(dentry.entry(), Ok(Some(Entry::File(_))))) {
                let reader = world.name_of(world.kernel.current.node);
                let writer = world.name_of(*node);
                world.host.hints.insert(format!(
                    "{reader} has asked for a file in {at} that only {writer} has: nodes cannot share a volume"
                ));
            }
        });
    }
}
