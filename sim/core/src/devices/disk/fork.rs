//! A crash state as a disk of its own. It shares all clean pages with the original.

use std::collections::BTreeMap;

use super::{CRASH_STATE_DRAWS, ChosenState, Disk, DiskConfig, Inode};
use crate::base::seed::Seed;
use crate::base::{Latency, Time};

impl Disk {
    /// Whether a crash has only one outcome.
    pub(crate) fn is_clean(&self) -> bool {
        self.namespace.unsynced().next().is_none()
            && self.namespace.inodes().values().all(|inode| inode.content.borrow().unsynced().next().is_none())
    }

    /// The files that a power loss leaves now, on a device without delays, limits and errors. Without a state, each
    /// seed draws its own outcome.
    pub fn fork(&self, seed: Seed, state: Option<&ChosenState>) -> Disk {
        let instant = Latency::Constant(Time::from_nanos(0));
        let device = DiskConfig {
            model: self.model.file_system,
            read: instant,
            write: instant,
            sync: instant,
            ..DiskConfig::default()
        };
        let fork = Disk { created: self.created, model: self.model, ..Disk::new(seed, "image", device) };
        let outcome = self.outcome(&self.draws(fork.key, CRASH_STATE_DRAWS, state));
        let mut inodes = BTreeMap::new();
        for (number, (original, survival)) in outcome.files {
            let copy = Inode::new(number, &fork.space, original.attributes.get(), original.target.clone());
            let inode = inodes.entry(number).or_insert(copy);
            let original = original.content.borrow();
            let mut content = inode.content.borrow_mut();
            content.bytes = original.bytes.clone();
            content.damage = original.damage.clone();
            content.extents = original.extents.clone_to(&fork.space);
            content.apply_crash(survival);
        }
        Disk { namespace: self.namespace.fork(&outcome.changes, &inodes), whiteouts: self.whiteouts.clone(), ..fork }
    }
}
