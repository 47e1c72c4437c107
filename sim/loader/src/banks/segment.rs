//! A mapping that moves between its window and the parking area, and that banks can share.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;

use libc::{MREMAP_DONTUNMAP, PROT_READ, PROT_WRITE};

use super::pages::{self, Parking};
use crate::base::{Area, Backing, PAGE};

/// Up to this length, exchanging the bytes of two segments is faster than two calls of mremap(2).
const MAX_EXCHANGED: usize = 32 * PAGE;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    InWindow,
    Parked,
    /// Its pages are in the window, but the segment no longer owns them, and does not unmap them.
    Detached,
}

/// Pages with the same properties. Dropping the segment unmaps them.
pub(super) struct Segment {
    /// Its addresses in the window.
    pub range: Range<usize>,
    area: Area,
    state: Cell<State>,
    is_write_protected: Cell<bool>,
    parking: Rc<Parking>,
    /// Its first address in the parking area, once it has needed one.
    parked_at: Cell<Option<usize>>,
}

impl Segment {
    /// Takes over pages that are mapped in a window.
    pub(super) fn new(range: Range<usize>, area: Area, parking: Rc<Parking>) -> Rc<Segment> {
        Rc::new(Segment {
            range,
            area,
            state: Cell::new(State::InWindow),
            is_write_protected: Cell::new(false),
            parking,
            parked_at: Cell::new(None),
        })
    }

    /// Changes the state, and asserts what it was.
    fn transition(&self, from: State, to: State) {
        assert_eq!(self.state.replace(to), from, "the segment at {:#x} is in the wrong place", self.range.start);
    }

    /// Its addresses in the parking area, which the first call allocates.
    fn parked_range(&self) -> Range<usize> {
        let start = self.parked_at.get().unwrap_or_else(|| self.parking.allocate(&self.range));
        self.parked_at.set(Some(start));
        start..start + self.range.len()
    }

    pub(super) fn is_parked(&self) -> bool {
        self.state.get() == State::Parked
    }

    pub(super) fn park(&self) {
        self.transition(State::InWindow, State::Parked);
        pages::relocate(self.range.clone(), self.parked_range().start, 0);
    }

    pub(super) fn unpark(&self) {
        self.transition(State::Parked, State::InWindow);
        pages::relocate(self.parked_range(), self.range.start, 0);
    }

    /// Gives up the ownership of its pages, so that they stay mapped when it is dropped.
    pub(super) fn leave_mapped(&self) {
        self.transition(State::InWindow, State::Detached);
    }

    pub(super) fn is_small(&self) -> bool {
        self.range.len() <= MAX_EXCHANGED
    }

    /// Whether [`Segment::exchange_with`] applies: the two segments show the same shared memory, or they are small and
    /// differ only in their bytes.
    ///
    /// Private mappings of a file that can change are excluded. A page that was never written still shows later changes
    /// of the file, and exchanging its bytes would end that.
    pub(super) fn can_exchange_with(&self, other: &Segment) -> bool {
        if self.range != other.range || self.area != other.area {
            return false;
        }
        match self.area.backing {
            Backing::File { in_memory: Some(_), .. } => self.area.is_shared,
            _ => self.is_small() && self.takes_private_stores() && other.takes_private_stores(),
        }
    }

    /// Parks this segment and brings another one into the window by exchanging their bytes, without a system call.
    pub(super) fn exchange_with(&self, parked: &Segment) {
        self.transition(State::InWindow, State::Parked);
        parked.transition(State::Parked, State::InWindow);
        if !self.area.is_shared {
            pages::exchange(self.range.clone(), parked.parked_range().start);
        }
        self.parked_at.swap(&parked.parked_at);
    }

    /// Whether it is a private mapping that is currently writable on the host.
    fn takes_private_stores(&self) -> bool {
        !self.area.is_shared && self.protection() & PROT_WRITE != 0
    }

    /// The protection that its pages have on the host.
    fn protection(&self) -> i32 {
        if self.is_write_protected() { (self.area.protection & !PROT_WRITE) | PROT_READ } else { self.area.protection }
    }

    pub(super) fn is_write_protected(&self) -> bool {
        self.is_write_protected.get()
    }

    /// Makes a private, writable segment read-only on the host, so that the next store faults and can copy it.
    pub(super) fn write_protect(&self) {
        if self.takes_private_stores() {
            assert!(!self.is_parked(), "a bank that takes stores is forked while it is not shown");
            self.is_write_protected.set(true);
            pages::protect(&self.range, self.protection());
        }
    }

    /// Replaces a segment in the window by one that no other bank has, and that has the protection of its area.
    pub(super) fn unshare(this: &mut Rc<Segment>) {
        if Rc::strong_count(this) > 1 {
            *this = this.leave_copy();
        } else if this.is_write_protected() {
            this.is_write_protected.set(false);
            pages::protect(&this.range, this.protection());
        }
    }

    /// Parks the segment, and returns a copy of it that is in the window.
    fn leave_copy(&self) -> Rc<Segment> {
        assert!(!self.takes_private_stores(), "two banks share a segment that takes stores");
        self.transition(State::InWindow, State::Parked);
        let window = &self.range;
        let parked = self.parked_range();
        // `MREMAP_DONTUNMAP` leaves a fresh mapping of the same file, or of zeros, in the window. That is already a
        // complete copy of a shared mapping. A private one still lacks the pages that have been written.
        pages::relocate(window.clone(), parked.start, MREMAP_DONTUNMAP);

        if !self.area.is_shared {
            let is_readable = self.protection() & PROT_READ != 0;
            if !is_readable {
                pages::protect(&parked, PROT_READ);
            }
            pages::protect(window, PROT_READ | PROT_WRITE);

            self.parking.copy_private_pages(parked.clone(), window.start);

            if self.area.protection != PROT_READ | PROT_WRITE {
                pages::protect(window, self.area.protection);
            }
            if !is_readable {
                pages::protect(&parked, self.protection());
            }
        }
        Segment::new(window.clone(), self.area.clone(), self.parking.clone())
    }
}

impl Drop for Segment {
    fn drop(&mut self) {
        match self.state.get() {
            State::InWindow => pages::unmap(&self.range),
            State::Parked => pages::unmap(&self.parked_range()),
            State::Detached => {}
        }
        if self.parked_at.get().is_some() {
            self.parking.free(self.parked_range());
        }
    }
}
