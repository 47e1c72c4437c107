//! A crash image as a disk of its own. It shares all clean pages with the original.

use std::collections::BTreeMap;

use super::dice::Dice;
use super::{Disk, DiskConfig, Inode, OF_IMAGES};
use crate::base::seed::Seed;
use crate::base::{Latency, Time};

impl Disk {
    /// Whether a crash has only one outcome.
    pub fn is_clean(&self) -> bool {
        self.names.unsynced().next().is_none()
            && self.names.inodes().values().all(|inode| inode.content.borrow().unsynced().next().is_none())
    }

    /// The files that a drawn power loss leaves now, on a device without delays, limits and errors. Each seed draws its
    /// own outcome.
    pub fn fork(&self, seed: Seed) -> Disk {
        let instant = Latency::Constant(Time::from_nanos(0));
        let device = DiskConfig { read: instant, write: instant, sync: instant, ..DiskConfig::default() };
        let fork = Disk { created: self.created, rules: self.rules, ..Disk::new(seed, "image", device) };
        let outcome = self.outcome(|span| Dice::drawn(fork.key, OF_IMAGES, span, self.rules));
        let mut inodes = BTreeMap::new();
        for (number, (original, survival)) in outcome.files {
            let inode = inodes.entry(number).or_insert(Inode::new(number, &fork.space));
            let (original, mut content) = (original.content.borrow(), inode.content.borrow_mut());
            (content.bytes, content.damage) = (original.bytes.clone(), original.damage.clone());
            content.apply_crash(survival);
            content.settle_space();
        }
        Disk { names: self.names.fork(&outcome.changes, &inodes), ..fork }
    }
}
