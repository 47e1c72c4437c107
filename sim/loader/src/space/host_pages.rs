//! How the host holds the pages of one address space.
//!
//! Runtimes reserve terabytes and use megabytes. A fork or a switch of banks must not pay for the rest, and several
//! such reservations would not even fit into the parking area. So anonymous memory that is inaccessible or very large
//! is *deferred*: the host maps nothing there until the program may use it, or does use it.

use std::cell::{OnceCell, RefCell};
use std::ops::Range;
use std::rc::Rc;

use libc::PROT_NONE;
use rangemap::RangeMap;

use crate::banks::{self, Bank};
use crate::base::{Area, SLOTTED, intersection};

/// Accessible memory is deferred from this length on. For smaller mappings, the additional faults would not pay off.
const MIN_DEFERRED: usize = 1 << 30;

/// The first access to deferred memory maps this many bytes around it.
const PIECE: usize = 16 << 20;

/// The banks and the deferred memory of an address space. Most address spaces have no bank.
#[derive(Default)]
pub(super) struct HostPages {
    /// For the common addresses, once it has any.
    pub common: OnceCell<Rc<Bank>>,
    /// For its slot, once it has forked or if it is a child.
    pub forked: OnceCell<Rc<Bank>>,
    /// The protection of each range of private zeros that the host has not mapped.
    deferred: RefCell<RangeMap<usize, i32>>,
}

impl HostPages {
    /// The pages of a child. The slot must have a bank.
    pub(super) fn fork(&self) -> HostPages {
        let fork = |bank: &OnceCell<Rc<Bank>>| match bank.get() {
            Some(bank) => OnceCell::from(bank.fork()),
            None => OnceCell::new(),
        };
        HostPages { common: fork(&self.common), forked: fork(&self.forked), deferred: self.deferred.clone() }
    }

    pub(super) fn show(&self) {
        if let Some(bank) = self.common.get() {
            bank.show();
        }
        if let Some(bank) = self.forked.get() {
            bank.show();
        }
    }

    pub(super) fn bank_at(&self, address: usize) -> Option<&Rc<Bank>> {
        if SLOTTED.contains(&address) { self.forked.get() } else { self.common.get() }
    }

    /// The parts of a range that are not deferred.
    pub(super) fn undeferred(&self, range: &Range<usize>) -> Vec<Range<usize>> {
        self.deferred.borrow().gaps(range).collect()
    }

    /// The parts of a range that are deferred, each with its protection.
    pub(super) fn deferred(&self, range: &Range<usize>) -> Vec<(Range<usize>, i32)> {
        let deferred = self.deferred.borrow();
        deferred.overlapping(range).map(|(part, protection)| (intersection(part, range), *protection)).collect()
    }

    /// Notes that a range has been unmapped, or mapped on the host.
    pub(super) fn forget_deferred(&self, range: &Range<usize>) {
        self.deferred.borrow_mut().remove(range.clone());
    }

    /// Provides private zeros in a range where the host has mapped nothing, now or when they are needed.
    pub(super) fn provide_zeros(&self, range: Range<usize>, protection: i32) -> Result<(), i32> {
        if is_deferred(range.len(), protection) {
            self.deferred.borrow_mut().insert(range, protection);
            return Ok(());
        }
        banks::map_zeros(&range, protection)?;
        self.forget_deferred(&range);
        Ok(())
    }

    /// Maps the deferred memory of a range that the program may access. Returns whether there was any.
    pub(super) fn map_deferred(&self, range: &Range<usize>) -> bool {
        let start = range.start / PIECE * PIECE;
        let end = range.end.checked_next_multiple_of(PIECE).unwrap_or(usize::MAX);
        let mut pieces = self.deferred(&(start..end));
        pieces.retain(|(piece, protection)| *protection != PROT_NONE && !intersection(piece, range).is_empty());

        for (piece, protection) in &pieces {
            banks::map_zeros(piece, *protection).expect("the host has mapped the stack in the same way");
            self.forget_deferred(piece);
            if let Some(bank) = self.bank_at(piece.start) {
                bank.add(piece.clone(), Area::anonymous(*protection));
            }
        }
        !pieces.is_empty()
    }

    /// Copies the pages of a range that are still shared with another process. Returns whether there were any.
    pub(super) fn copy_on_write(&self, range: &Range<usize>) -> bool {
        self.bank_at(range.start).is_some_and(|bank| bank.copy_on_write(range))
    }

    /// Makes segments of the areas in a range of a bank.
    pub(super) fn attach(&self, bank: &Bank, range: &Range<usize>, areas: &RangeMap<usize, Area>) {
        for part in self.undeferred(range) {
            bank.attach(&part, areas);
        }
    }
}

/// Whether private zeros with this length and protection are deferred.
pub(super) fn is_deferred(len: usize, protection: i32) -> bool {
    protection == PROT_NONE || len >= MIN_DEFERRED
}
