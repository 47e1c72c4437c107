//! Space accounting: the used and the available space of a disk.

use std::cell::Cell;

use super::sector::{self, SECTOR};

/// The space of one disk. Each file holds the sectors of its cached or its durable length, whichever is greater, from
/// the first write until the file is unreachable.
#[derive(Debug)]
pub(super) struct Space {
    /// Sectors.
    used: Cell<u64>,
    /// Bytes.
    limit: Cell<u64>,
}

impl Space {
    /// An empty disk.
    pub(super) fn new(limit: u64) -> Space {
        Space { used: Cell::new(0), limit: Cell::new(limit) }
    }

    /// Bytes in use, in whole sectors.
    pub(super) fn used(&self) -> u64 {
        sector::start(self.used.get())
    }

    /// The limit in bytes. Data beyond a lowered limit stays.
    pub(super) fn limit(&self) -> u64 {
        self.limit.get()
    }

    pub(super) fn set_limit(&self, bytes: u64) {
        self.limit.set(bytes);
    }

    /// Allocates up to this many sectors, and returns their number.
    pub(super) fn take(&self, sectors: u64) -> u64 {
        let free = (self.limit.get() / SECTOR as u64).saturating_sub(self.used.get());
        let taken = sectors.min(free);
        self.used.set(self.used.get() + taken);
        taken
    }

    /// Allocates sectors beyond the limit: a crash may undo a truncation.
    pub(super) fn overcommit(&self, sectors: u64) {
        self.used.set(self.used.get() + sectors);
    }

    pub(super) fn release(&self, sectors: u64) {
        self.used.set(self.used.get() - sectors);
    }
}
