//! Bank switching: several processes of a run use the same addresses of this process, one at a time.
//!
//! Most programs have addresses of their own, and never come here. Two kinds cannot: the child of fork(2) needs the
//! addresses of its parent, and all executables that are not position-independent need the lowest ones. Such a range of
//! addresses is a [`Window`], and the mappings that one process has there are its [`Bank`]. Before a process runs, or
//! the simulator touches its memory, its banks are shown. The mappings of the previous process are then *parked* at
//! other addresses. So a system call crosses nothing, and only a switch between two users of one window has a cost.
//!
//! A bank consists of [`Segment`]s. Banks share the segments that neither has changed, such as all code, and those stay
//! where they are in a switch. The first store to a shared segment copies it.
//!
//! # Invariants
//!
//! 1. One thread uses all windows. These types are not `Send`, and they are created under the lock of a
//!    [`Turn`](crate::space::Turn).
//! 2. No Rust value and no reference lies in a window or in the parking area, so moving their pages invalidates
//!    nothing. The simulator reaches a program only through [`Memory`](crate::space::Memory), which shows the right banks
//!    first.
//! 3. A window has exactly the segments of the bank that was last shown, as far as they still exist. All other segments
//!    are parked.
//! 4. The segments of a bank are sorted and do not overlap. A mapping is changed only while it is detached from them.
//! 5. A private segment that several banks have is write-protected.
//!
//! The first two hold by construction, and the methods here assert the others.

mod pages;
mod segment;

use std::cell::RefCell;
use std::ops::Range;
use std::rc::{Rc, Weak};

pub(crate) use pages::{Parking, allocated, checked, protect, remap_in_parts};
use rangemap::{RangeMap, RangeSet};
use segment::Segment;

use crate::base::{Area, Backing};

/// Addresses that several processes use.
pub(crate) struct Window {
    parking: Rc<Parking>,
    shown: RefCell<Weak<Bank>>,
    /// If the bank that was last shown is gone, the segments that it had. Those that it shared are still in place.
    left_behind: RefCell<Vec<Weak<Segment>>>,
}

impl Window {
    pub(crate) fn new(parking: Rc<Parking>) -> Rc<Window> {
        Rc::new(Window { parking, shown: RefCell::default(), left_behind: RefCell::default() })
    }
}

/// The mappings that one process has in a window.
pub(crate) struct Bank {
    window: Rc<Window>,
    segments: RefCell<Vec<Rc<Segment>>>,
}

impl Bank {
    /// A bank without mappings.
    pub(crate) fn new(window: Rc<Window>) -> Rc<Bank> {
        Rc::new(Bank { window, segments: RefCell::default() })
    }

    /// A bank with the same contents. Nothing is copied until one of the two is changed.
    pub(crate) fn fork(&self) -> Rc<Bank> {
        self.segments.borrow().iter().for_each(|segment| segment.write_protect());
        Rc::new(Bank { window: self.window.clone(), segments: self.segments.clone() })
    }

    fn is_shown(&self) -> bool {
        std::ptr::eq(self.window.shown.borrow().as_ptr(), self)
    }

    /// Puts its mappings into the window, in place of those of another bank.
    pub(crate) fn show(self: &Rc<Self>) {
        if self.is_shown() {
            return;
        }
        match self.window.shown.replace(Rc::downgrade(self)).upgrade() {
            Some(previous) => self.replace(&previous.segments.borrow()),
            None => self.replace(&Vec::from_iter(self.window.left_behind.take().iter().filter_map(Weak::upgrade))),
        }
    }

    fn replace(&self, outgoing: &[Rc<Segment>]) {
        let segments = self.segments.borrow();
        let mut incoming = segments.iter().peekable();
        for old in outgoing {
            while incoming.next_if(|new| new.range.start < old.range.start).is_some() {}
            match incoming.peek() {
                Some(new) if Rc::ptr_eq(new, old) => {}
                Some(new) if old.can_exchange_with(new) => old.exchange_with(new),
                _ => old.park(),
            }
        }
        segments.iter().filter(|segment| segment.is_parked()).for_each(|segment| segment.unpark());
    }

    /// The indices of the segments that have a part of a range.
    fn overlapping(&self, range: &Range<usize>) -> Range<usize> {
        let segments = self.segments.borrow();
        let first = segments.partition_point(|segment| segment.range.end <= range.start);
        first..segments.partition_point(|segment| segment.range.start < range.end).max(first)
    }

    /// Allows the stores to a range that only [`Bank::fork`] has forbidden. Returns whether there were any.
    pub(crate) fn copy_on_write(&self, range: &Range<usize>) -> bool {
        assert!(self.is_shown(), "a process stores to a bank that is not shown");
        let (indices, mut has_changed) = (self.overlapping(range), false);
        for segment in self.segments.borrow_mut()[indices].iter_mut().filter(|it| it.is_write_protected()) {
            Segment::unshare(segment);
            has_changed = true;
        }
        has_changed
    }

    /// Prepares a change of the mappings in a range: they are then this bank's alone, and belong to no segment. Returns
    /// the range to [attach](Bank::attach) afterwards.
    pub(crate) fn detach(&self, range: &Range<usize>) -> Range<usize> {
        assert!(self.is_shown(), "a process changes a bank that is not shown");
        let (mut indices, mut segments) = (self.overlapping(range), self.segments.borrow_mut());
        // A heap that grows in steps should stay one segment, so the neighbours are taken too if that copies nothing.
        let is_neighbour = |segment: &Rc<Segment>| {
            Rc::strong_count(segment) == 1 && (segment.range.end == range.start || segment.range.start == range.end)
        };
        indices.start -= usize::from(segments[..indices.start].last().is_some_and(is_neighbour));
        indices.end += usize::from(segments.get(indices.end).is_some_and(is_neighbour));
        let mut detached = range.clone();
        for mut segment in segments.drain(indices) {
            detached = detached.start.min(segment.range.start)..detached.end.max(segment.range.end);
            Segment::unshare(&mut segment);
            segment.leave_mapped();
        }
        detached
    }

    /// Makes segments of the areas in a range that have none.
    pub(crate) fn attach(&self, range: &Range<usize>, areas: &RangeMap<usize, Area>) {
        assert!(self.is_shown(), "a process changes a bank that is not shown");
        let (indices, mut segments) = (self.overlapping(range), self.segments.borrow_mut());
        let attached = RangeSet::from_iter(segments[indices].iter().map(|segment| segment.range.clone()));
        for gap in attached.gaps(range) {
            for (whole, area) in areas.overlapping(&gap).filter(|(_, area)| area.backing != Backing::Reserved) {
                let part = whole.start.max(gap.start)..whole.end.min(gap.end);
                let index = segments.partition_point(|segment| segment.range.end <= part.start);
                assert!(segments.get(index).is_none_or(|next| part.end <= next.range.start), "two segments overlap");
                let new = |piece| Segment::new(piece, area.clone(), self.window.parking.clone());
                segments.splice(index..index, pieces(part, whole.len(), area).map(new));
            }
        }
    }
}

/// Divides a part of an area of `len` bytes. A store copies a whole segment, and a switch moves each one that was
/// copied, so a large heap should be neither one segment nor very many.
fn pieces(part: Range<usize>, len: usize, area: &Area) -> impl Iterator<Item = Range<usize>> {
    const MIN_PIECE: usize = 8 << 20;
    const MAX_PIECES: usize = 64;
    let is_heap = area.backing == Backing::Anonymous && area.protection & libc::PROT_WRITE != 0;
    let step = if is_heap { (len / MAX_PIECES).next_power_of_two().max(MIN_PIECE) } else { len };
    part.clone().step_by(step).map(move |start| start..part.end.min(start + step))
}

impl Drop for Bank {
    fn drop(&mut self) {
        if self.is_shown() {
            self.window.left_behind.replace(self.segments.get_mut().iter().map(Rc::downgrade).collect());
        }
    }
}
