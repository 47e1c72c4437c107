//! A crash image as a disk of its own. It shares all clean pages with the original.

use std::collections::BTreeMap;

use super::draws::CrashDraws;
use super::{Disk, DiskConfig, IMAGE_DRAWS, Inode};
use crate::base::seed::Seed;
use crate::base::{Latency, Time};

impl Disk {
    /// Whether a crash has only one outcome.
    pub(crate) fn is_clean(&self) -> bool {
        self.namespace.unsynced().next().is_none()
            && self.namespace.inodes().values().all(|inode| inode.content.borrow().unsynced().next().is_none())
    }

    /// The files that a drawn power loss leaves now, on a device without delays, limits and errors. Each seed draws its
    /// own outcome.
    pub(crate) fn fork(&self, seed: Seed) -> Disk {
        let instant = Latency::Constant(Time::from_nanos(0));
        let device = DiskConfig { read: instant, write: instant, sync: instant, ..DiskConfig::default() };
        let fork = Disk { created: self.created, model: self.model, ..Disk::new(seed, "image", device) };
        let outcome = self.outcome(|span| CrashDraws::drawn(fork.key, IMAGE_DRAWS, span, self.model));
        let mut inodes = BTreeMap::new();
        for (number, (original, survival)) in outcome.files {
            let inode = inodes.entry(number).or_insert(Inode::new(number, &fork.space));
            let (original, mut content) = (original.content.borrow(), inode.content.borrow_mut());
            (content.bytes, content.damage) = (original.bytes.clone(), original.damage.clone());
            content.apply_crash(survival);
            content.update_space();
        }
        Disk { namespace: self.namespace.fork(&outcome.changes, &inodes), ..fork }
    }
}
