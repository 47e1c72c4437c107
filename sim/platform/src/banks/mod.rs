//! Bank switching: several processes of a run use the same addresses of this process, one at a time.
//!
//! Most programs have only their slots, and never come here. But the child of fork(2) needs the addresses of its
//! parent, and any process may ask for [common](crate::base::COMMON) ones, as each executable does that is not
//! position-independent. Such a range of addresses is a [`Window`], and the mappings that one process has there are its
//! [`Bank`]. Before a process runs, or the simulator touches its memory, its banks are shown. The mappings of other
//! processes that are in its way are then *parked* at other addresses. So a system call crosses nothing, and only a
//! switch between two users of the same addresses has a cost.
//!
//! A bank consists of [`Segment`]s. Banks share the segments that neither has changed, such as all code, and those stay
//! where they are in a switch. The first store to a shared segment copies it.
//!
//! # Invariants
//!
//! 1. One thread uses all windows. These types are not `Send`, and they are created under the lock of a
//!    [`Registry`](crate::space::Registry).
//! 2. No Rust value and no reference lies in a window or in the parking area, so moving their pages invalidates
//!    nothing. The simulator reaches a program only through [`Memory`](crate::space::Memory), which shows the right
//!    banks first.
//! 3. A window has all segments of the bank that was last shown. Any other segment there lies outside of the addresses
//!    that this bank has claimed. All remaining segments are parked.
//! 4. The segments of a bank are sorted, lie within its claims, and do not overlap. A mapping is changed only while it
//!    is detached from them.
//! 5. A private segment that several banks have is write-protected.
//!
//! The first two hold by construction, and the methods here assert the others.

mod pages;
mod segment;

use std::cell::RefCell;
use std::ops::Range;
use std::rc::{Rc, Weak};

pub(crate) use pages::{Parking, allocated, checked, map_zeros, protect, relocate, remap_in_parts, unmap};
use rangemap::{RangeMap, RangeSet};
use segment::Segment;

use crate::base::{Area, Backing, intersection};

/// Addresses that several processes use.
pub(crate) struct Window {
    parking: Rc<Parking>,
    shown: RefCell<Weak<Bank>>,
    /// The segments that are in the window although the shown bank does not have them, sorted by their addresses.
    bystanders: RefCell<Vec<Bystander>>,
}

/// The first address of a segment, and the segment unless its last bank has dropped it.
type Bystander = (usize, Weak<Segment>);

impl Window {
    pub(crate) fn new(parking: Rc<Parking>) -> Rc<Window> {
        Rc::new(Window { parking, shown: RefCell::default(), bystanders: RefCell::default() })
    }
}

fn bystander(segment: &Rc<Segment>) -> Bystander {
    (segment.range.start, Rc::downgrade(segment))
}

/// The mappings that one process has in a window.
pub(crate) struct Bank {
    window: Rc<Window>,
    segments: RefCell<Vec<Rc<Segment>>>,
    /// The addresses at which the process must see only its own mappings. They never shrink, so that an access to
    /// memory that it has unmapped faults.
    claims: RefCell<RangeSet<usize>>,
}

impl Bank {
    /// A bank without mappings.
    pub(crate) fn new(window: Rc<Window>) -> Rc<Bank> {
        Rc::new(Bank { window, segments: RefCell::default(), claims: RefCell::default() })
    }

    /// A bank with the same contents. Nothing is copied until one of the two is changed.
    pub(crate) fn fork(&self) -> Rc<Bank> {
        self.segments.borrow().iter().for_each(|segment| segment.write_protect());
        Rc::new(Bank { window: self.window.clone(), segments: self.segments.clone(), claims: self.claims.clone() })
    }

    fn is_shown(&self) -> bool {
        std::ptr::eq(self.window.shown.borrow().as_ptr(), self)
    }

    /// Whether it has claimed all of these addresses.
    pub(crate) fn has_claimed(&self, range: &Range<usize>) -> bool {
        self.claims.borrow().get(&range.start).is_some_and(|claim| range.end <= claim.end)
    }

    /// Keeps the segments of other banks out of a range from now on, whenever this one is shown.
    pub(crate) fn claim(&self, range: Range<usize>) {
        assert!(self.is_shown(), "a process claims addresses for a bank that is not shown");
        if !self.has_claimed(&range) {
            self.claims.borrow_mut().insert(range);
            self.make_way(&[]);
        }
    }

    /// Puts its mappings into the window, in place of those of other banks.
    pub(crate) fn show(self: &Rc<Self>) {
        if self.is_shown() {
            return;
        }
        match self.window.shown.replace(Rc::downgrade(self)).upgrade() {
            Some(previous) => self.make_way(&previous.segments.borrow()),
            None => self.make_way(&[]),
        }
        self.segments.borrow().iter().filter(|segment| segment.is_parked()).for_each(|segment| segment.unpark());
    }

    /// Parks those of the bystanders and of the previous bank's segments that lie in this bank's claims. The others
    /// stay in the window, so that processes whose addresses differ cost each other no system call.
    fn make_way(&self, previous: &[Rc<Segment>]) {
        let mut bystanders = self.window.bystanders.borrow_mut();
        let earlier = Vec::from_iter(bystanders.drain(..).filter_map(|(_, segment)| segment.upgrade()));
        let (segments, claims) = (self.segments.borrow(), self.claims.borrow());
        for outgoing in [previous, &earlier] {
            // All three lists are sorted, so one pass over each is enough.
            let (mut incoming, mut claims) = (segments.iter().peekable(), claims.iter().peekable());
            for old in outgoing {
                while incoming.next_if(|new| new.range.start < old.range.start).is_some() {}
                while claims.next_if(|claim| claim.end <= old.range.start).is_some() {}
                match incoming.peek() {
                    Some(new) if Rc::ptr_eq(new, old) => {}
                    Some(new) if old.can_exchange_with(new) => old.exchange_with(new),
                    _ if claims.peek().is_some_and(|claim| claim.start < old.range.end) => old.park(),
                    _ => bystanders.push(bystander(old)),
                }
            }
        }
        bystanders.sort_by_key(|(start, _)| *start);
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

    /// Makes segments of the areas in a range that have none. The host must have mapped all of them.
    pub(crate) fn attach(&self, range: &Range<usize>, areas: &RangeMap<usize, Area>) {
        assert!(self.is_shown(), "a process changes a bank that is not shown");
        let indices = self.overlapping(range);
        let attached = RangeSet::from_iter(self.segments.borrow()[indices].iter().map(|segment| segment.range.clone()));
        for gap in attached.gaps(range) {
            for (whole, area) in areas.overlapping(&gap).filter(|(_, area)| area.backing != Backing::Reserved) {
                pieces(intersection(whole, &gap), whole.len(), area).for_each(|piece| self.add(piece, area.clone()));
            }
        }
    }

    /// Makes one segment of pages that the host has mapped.
    pub(crate) fn add(&self, range: Range<usize>, area: Area) {
        assert!(self.is_shown() && self.has_claimed(&range), "a process maps pages that are not its own");
        let (indices, mut segments) = (self.overlapping(&range), self.segments.borrow_mut());
        assert!(indices.is_empty(), "two segments overlap");
        segments.insert(indices.start, Segment::new(range, area, self.window.parking.clone()));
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
            // The segments that it shares with other banks stay where they are.
            let mut bystanders = self.window.bystanders.borrow_mut();
            bystanders.extend(self.segments.get_mut().iter().map(bystander));
            bystanders.sort_by_key(|(start, _)| *start);
        }
    }
}
