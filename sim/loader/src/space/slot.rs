//! The range of this process that belongs to an address space and its forks.

use std::ops::Range;
use std::rc::Rc;

use super::Registry;
use crate::banks;
use crate::base::{PAGE, SLOTTED};

/// The number of slots for address spaces.
pub const SLOTS: usize = 1024;

/// The size of a slot: 16 GiB.
const STRIDE: usize = (SLOTTED.end - SLOTTED.start) / SLOTS;

/// The number of different pages at which the range of a slot may begin: 256 MiB.
const RANDOM_PAGES: u64 = 1 << 16;

/// A slot that is in use. Dropping it unmaps all of its pages, and frees it for another address space.
pub(super) struct Slot {
    pub index: usize,
    /// The part that a program may use.
    pub range: Range<usize>,
    pub registry: Rc<Registry>,
}

impl Slot {
    /// The first of the preferred slots that is free, or else the last free one of all. `None` if all are taken.
    /// `random` determines where its range begins.
    pub(super) fn take(registry: Rc<Registry>, preferred: impl Iterator<Item = usize>, random: u64) -> Option<Slot> {
        let mut candidates = preferred.chain((0..SLOTS).rev());
        let index = candidates.find(|index| !registry.slots.borrow().contains(index))?;
        registry.slots.borrow_mut().insert(index);
        assert!(index < SLOTS, "there is no slot {index}");

        // The first pages leave room for those of the simulator at the start of slot 0. The others randomise the
        // address space as Linux does, so that a hasher which is seeded by addresses differs between seeds and boots.
        let unused = (16 + (random % RANDOM_PAGES) as usize) * PAGE;
        let start = SLOTTED.start + index * STRIDE;
        Some(Slot { index, range: start + unused..start + STRIDE, registry })
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        // No thread is running in the slot: that would borrow an address space, which keeps the slot alive.
        banks::unmap(&self.range);
        self.registry.slots.borrow_mut().remove(&self.index);
    }
}
