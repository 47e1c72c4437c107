//! The ranges of this process that belong to an address space and its forks.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

use super::Turn;
use crate::base::{ADDRESSES, PAGE, POOL};

/// The number of slots for address spaces.
pub const SLOTS: usize = 1024;

/// The size of a slot, and the unit in which the pool is handed out: 16 GiB.
const STRIDE: usize = (POOL.start - ADDRESSES.start) / SLOTS;

/// Dropping them unmaps them.
pub(super) struct Regions {
    /// The usable part of the slot, followed by the parts of the pool.
    pub all: RefCell<Vec<Range<usize>>>,
    pub turn: Rc<Turn>,
}

impl Regions {
    /// The first of these slots that is free, or else a part of the pool. `None` if that is exhausted too.
    pub(super) fn new(turn: Rc<Turn>, slots: impl Iterator<Item = usize>) -> Option<Regions> {
        let mut starts = slots.inspect(|slot| assert!(*slot < SLOTS)).map(|slot| ADDRESSES.start + slot * STRIDE);
        let mut taken = turn.taken.borrow_mut();
        let first = starts.find(|start| !taken.contains(start)).or_else(|| Some(taken.gaps(&POOL).next()?.start))?;
        taken.insert(first..first + STRIDE);
        drop(taken);
        // The first slot begins with pages of the simulator. And copies of one program should differ in the low bits of
        // their addresses too, which index the processor's caches.
        let unused = (16 + (first - ADDRESSES.start) / STRIDE * 0x357 % 0x1_0000) * PAGE;
        let slot = first + unused..first + STRIDE;
        Some(Regions { all: RefCell::new(vec![slot]), turn })
    }

    /// Adds a part of the pool with at least `len` bytes, and returns it.
    pub(super) fn grow(&self, len: usize) -> Option<Range<usize>> {
        let (len, mut taken) = (len.checked_next_multiple_of(STRIDE)?, self.turn.taken.borrow_mut());
        let start = taken.gaps(&POOL).find(|gap| gap.len() >= len)?.start;
        taken.insert(start..start + len);
        self.all.borrow_mut().push(start..start + len);
        Some(start..start + len)
    }
}

impl Drop for Regions {
    fn drop(&mut self) {
        for region in self.all.take() {
            // SAFETY: the range holds no Rust value. No thread runs there, since that would borrow an address space.
            unsafe { libc::munmap(region.start as _, region.len()) };
            self.turn.taken.borrow_mut().remove(region.start / STRIDE * STRIDE..region.end);
        }
    }
}
