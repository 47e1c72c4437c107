//! Bank switching: several processes of a run use the same addresses of this process, one at a time.
//!
//! Most programs have only their slots, and never come here. But the child of fork(2) needs the addresses of its
//! parent, and any process may ask for [common](crate::base::COMMON) ones, as each executable does that is not
//! position-independent. Such a range of addresses is a [`Window`], and the mappings that one process has there are its
//! [`Bank`]. Before a process runs, or the simulator touches its memory, its banks are shown. The mappings of other
//! processes that are in its way are then *parked* at other addresses. So a system call stays within this process,
//! and only a switch between two users of the same addresses has a cost.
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

pub(crate) use pages::{Parking, check_errno, check_mapping, map_zeros, protect, relocate, remap_in_parts, unmap};
use rangemap::{RangeMap, RangeSet};
use segment::Segment;

use crate::base::{Area, Backing, intersection};

/// Addresses that several processes use.
pub(crate) struct Window {
    parking: Rc<Parking>,
    /// The bank that was last shown.
    shown: RefCell<Weak<Bank>>,
    /// The segments that are in the window although the shown bank does not have them, sorted by their addresses.
    bystanders: RefCell<Vec<Bystander>>,
}

/// A segment of another bank that can stay in the window, because it is not in the way of the shown bank.
struct Bystander {
    /// The first address of the segment, by which bystanders are sorted.
    start: usize,
    /// The segment, unless its last bank has dropped it.
    segment: Weak<Segment>,
}

impl Bystander {
    fn new(segment: &Rc<Segment>) -> Bystander {
        Bystander { start: segment.range.start, segment: Rc::downgrade(segment) }
    }
}

impl Window {
    pub(crate) fn new(parking: Rc<Parking>) -> Rc<Window> {
        Rc::new(Window { parking, shown: RefCell::default(), bystanders: RefCell::default() })
    }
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
        for segment in self.segments.borrow().iter() {
            segment.write_protect();
        }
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
        let previous = self.window.shown.replace(Rc::downgrade(self));
        match previous.upgrade() {
            Some(previous) => self.make_way(&previous.segments.borrow()),
            None => self.make_way(&[]),
        }

        for segment in self.segments.borrow_mut().iter_mut().filter(|segment| segment.is_parked()) {
            segment.unpark();
            // Another bank has its own copy of this segment. With a second copy, the next switch needs no system call.
            if segment.is_write_protected() && segment.is_small() {
                Segment::unshare(segment);
            }
        }
    }

    /// Parks those of the bystanders and of the previous bank's segments that lie in this bank's claims. The others
    /// stay in the window, so that processes whose addresses differ cost each other no system call.
    fn make_way(&self, previous: &[Rc<Segment>]) {
        let mut bystanders = self.window.bystanders.borrow_mut();
        let earlier = Vec::from_iter(bystanders.drain(..).filter_map(|bystander| bystander.segment.upgrade()));
        let segments = self.segments.borrow();
        let claims = self.claims.borrow();

        for outgoing in [previous, &earlier] {
            // All three lists are sorted, so one pass over each is enough.
            let mut incoming = segments.iter().peekable();
            let mut claims = claims.iter().peekable();
            for old in outgoing {
                // Skip the segments that begin before `old`, and the claims that end before it.
                while incoming.next_if(|new| new.range.start < old.range.start).is_some() {}
                while claims.next_if(|claim| claim.end <= old.range.start).is_some() {}
                let is_in_the_way = claims.peek().is_some_and(|claim| claim.start < old.range.end);

                match incoming.peek() {
                    // This bank shares the segment, so it stays.
                    Some(new) if Rc::ptr_eq(new, old) => {}
                    Some(new) if old.can_exchange_with(new) => old.exchange_with(new),
                    _ if is_in_the_way => old.park(),
                    _ => bystanders.push(Bystander::new(old)),
                }
            }
        }
        bystanders.sort_by_key(|bystander| bystander.start);
    }

    /// The indices of the segments that overlap a range.
    fn overlapping(&self, range: &Range<usize>) -> Range<usize> {
        let segments = self.segments.borrow();
        let first = segments.partition_point(|segment| segment.range.end <= range.start);
        let end = segments.partition_point(|segment| segment.range.start < range.end);
        first..end.max(first)
    }

    /// Makes the segments in a range writable again that [`Bank::fork`] has write-protected, and copies those that are
    /// still shared. Returns whether any segment was write-protected.
    pub(crate) fn copy_on_write(&self, range: &Range<usize>) -> bool {
        assert!(self.is_shown(), "a process stores to a bank that is not shown");
        let indices = self.overlapping(range);
        let mut has_changed = false;
        for segment in self.segments.borrow_mut()[indices].iter_mut().filter(|it| it.is_write_protected()) {
            Segment::unshare(segment);
            has_changed = true;
        }
        has_changed
    }

    /// Prepares a change of the mappings in a range. It copies the shared segments there, and removes all segments
    /// there from the bank, but leaves their pages mapped. Returns the range to [attach](Bank::attach) after the
    /// change, which also covers all of these segments.
    pub(crate) fn detach(&self, range: &Range<usize>) -> Range<usize> {
        assert!(self.is_shown(), "a process changes a bank that is not shown");
        let mut indices = self.overlapping(range);
        let mut segments = self.segments.borrow_mut();

        // A heap that grows in steps should stay one segment, so the neighbours are taken too if that copies nothing.
        let is_unshared_neighbour = |segment: &Rc<Segment>| {
            let is_adjacent = segment.range.end == range.start || segment.range.start == range.end;
            is_adjacent && Rc::strong_count(segment) == 1
        };
        if segments[..indices.start].last().is_some_and(is_unshared_neighbour) {
            indices.start -= 1;
        }
        if segments.get(indices.end).is_some_and(is_unshared_neighbour) {
            indices.end += 1;
        }

        let mut detached = range.clone();
        for mut segment in segments.drain(indices) {
            detached = detached.start.min(segment.range.start)..detached.end.max(segment.range.end);
            Segment::unshare(&mut segment);
            segment.leave_mapped();
        }
        detached
    }

    /// Creates segments for the parts of `areas` that lie in a range and belong to no segment. The host must have
    /// mapped all of these parts.
    pub(crate) fn attach(&self, range: &Range<usize>, areas: &RangeMap<usize, Area>) {
        assert!(self.is_shown(), "a process changes a bank that is not shown");
        let indices = self.overlapping(range);
        let attached = RangeSet::from_iter(self.segments.borrow()[indices].iter().map(|segment| segment.range.clone()));
        for gap in attached.gaps(range) {
            for (whole, area) in host_mappings(areas, &gap).overlapping(&gap) {
                for piece in pieces(intersection(whole, &gap), whole.len(), area) {
                    self.add(piece, area.clone());
                }
            }
        }
    }

    /// Makes one segment of pages that the host has mapped.
    pub(crate) fn add(&self, range: Range<usize>, area: Area) {
        assert!(self.is_shown() && self.has_claimed(&range), "a process maps pages that are not its own");
        let indices = self.overlapping(&range);
        let mut segments = self.segments.borrow_mut();
        assert!(indices.is_empty(), "two segments overlap");
        segments.insert(indices.start, Segment::new(range, area, self.window.parking.clone()));
    }
}

/// The mapped areas that overlap a range, merged as far as the host can merge them. The top of the stack joins the
/// anonymous memory above it. The rest of the stack is rarely touched, so that forks keep sharing it.
fn host_mappings(areas: &RangeMap<usize, Area>, range: &Range<usize>) -> RangeMap<usize, Area> {
    const STACK_TOP_SIZE: usize = 1 << 20;
    let mut mappings = RangeMap::new();
    for (whole, area) in areas.overlapping(range).filter(|(_, area)| area.backing != Backing::Reserved) {
        mappings.insert(whole.clone(), area.clone());
        if area.backing == Backing::Stack {
            let top = whole.start.max(whole.end - STACK_TOP_SIZE)..whole.end;
            mappings.insert(top, Area { backing: Backing::Anonymous, ..area.clone() });
        }
    }
    mappings
}

/// Divides a part of an area into the ranges of its segments. Only writable anonymous memory is divided. A store copies
/// a whole segment, and a switch moves each one that was copied, so a large heap should be neither one segment nor very
/// many.
fn pieces(part: Range<usize>, area_len: usize, area: &Area) -> impl Iterator<Item = Range<usize>> {
    const MIN_PIECE: usize = 8 << 20;
    const MAX_PIECES: usize = 64;
    let is_heap = area.backing == Backing::Anonymous && area.protection & libc::PROT_WRITE != 0;
    let step = if is_heap { (area_len / MAX_PIECES).next_power_of_two().max(MIN_PIECE) } else { area_len };
    part.clone().step_by(step).map(move |start| start..part.end.min(start + step))
}

impl Drop for Bank {
    fn drop(&mut self) {
        if self.is_shown() {
            // The segments that it shares with other banks stay where they are.
            let mut bystanders = self.window.bystanders.borrow_mut();
            bystanders.extend(self.segments.get_mut().iter().map(Bystander::new));
            bystanders.sort_by_key(|bystander| bystander.start);
        }
    }
}
