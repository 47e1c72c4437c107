//! Space accounting: the used and the available space of a disk, and the sectors that each file occupies.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;

use super::model::FileSystem;
use super::sector::{self, SECTOR};

/// The space of one disk.
#[derive(Debug)]
pub(super) struct Space {
    pub model: FileSystem,
    /// Sectors.
    used: Cell<u64>,
    /// Bytes. Data beyond a lowered limit stays.
    pub limit: Cell<u64>,
}

impl Space {
    /// An empty disk.
    pub(super) fn new(model: FileSystem, limit: u64) -> Rc<Space> {
        Rc::new(Space { model, used: Cell::new(0), limit: Cell::new(limit) })
    }

    /// Bytes in use, in whole sectors.
    pub(super) fn used(&self) -> u64 {
        sector::start(self.used.get())
    }

    /// The number of free sectors.
    pub(super) fn free(&self) -> u64 {
        (self.limit.get() / SECTOR as u64).saturating_sub(self.used.get())
    }
}

/// The state of a sector of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Extent {
    Hole,
    /// Reserved by fallocate(2).
    Unwritten,
    Written,
}

/// The sectors of one file. They count as used from their first write until they are cut off, or the file is gone.
#[derive(Debug)]
pub(super) struct Extents {
    pub space: Rc<Space>,
    /// Holes at the end are left out.
    sectors: Vec<Extent>,
    /// The number of sectors that are not holes.
    count: u64,
    /// The end of what `FALLOC_FL_KEEP_SIZE` has reserved. A crash that undoes an append does not free it.
    pub reserved_end: u64,
}

impl Extents {
    pub(super) fn new(space: Rc<Space>) -> Extents {
        Extents { space, sectors: Vec::new(), count: 0, reserved_end: 0 }
    }

    pub(super) fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn get(&self, sector: u64) -> Extent {
        self.sectors.get(sector as usize).copied().unwrap_or(Extent::Hole)
    }

    /// The part of a range that is not known to be a hole.
    fn within(&self, sectors: Range<u64>) -> Range<u64> {
        let end = sectors.end.min(self.sectors.len() as u64);
        sectors.start.min(end)..end
    }

    /// The written sectors of a range.
    pub(super) fn written(&self, sectors: Range<u64>) -> Vec<u64> {
        self.within(sectors).filter(|&sector| self.get(sector) == Extent::Written).collect()
    }

    /// The end of the part of a range for which there is space.
    pub(super) fn fitting(&self, sectors: Range<u64>) -> u64 {
        let mut holes = sectors.clone().filter(|&sector| self.get(sector) == Extent::Hole);
        let free = self.space.free();
        if free >= sectors.end - sectors.start { sectors.end } else { holes.nth(free as usize).unwrap_or(sectors.end) }
    }

    /// Allocates the holes of a range, also beyond the limit: a crash may undo a truncation.
    #[inline]
    pub(super) fn allocate(&mut self, sectors: Range<u64>, extent: Extent) {
        if self.sectors.len() < sectors.end as usize {
            self.sectors.resize(sectors.end as usize, Extent::Hole);
        }
        let mut count = self.count;
        for sector in &mut self.sectors[sectors.start as usize..sectors.end as usize] {
            count += u64::from(*sector == Extent::Hole);
            *sector = extent.max(*sector);
        }
        self.set_count(count);
    }

    /// Turns a range into a hole.
    pub(super) fn free(&mut self, sectors: Range<u64>) {
        let Range { start, end } = self.within(sectors);
        let mut count = self.count;
        for sector in &mut self.sectors[start as usize..end as usize] {
            count -= u64::from(std::mem::replace(sector, Extent::Hole) != Extent::Hole);
        }
        if end == self.sectors.len() as u64 {
            self.sectors.truncate(start as usize);
        }
        self.set_count(count);
    }

    pub(super) fn assert_invariants(&self) {
        let allocated = self.sectors.iter().filter(|sector| **sector != Extent::Hole).count();
        assert_eq!(self.count, allocated as u64, "a file has miscounted its sectors");
    }

    fn set_count(&mut self, count: u64) {
        self.space.used.set(self.space.used.get() + count - self.count);
        self.count = count;
    }

    /// The same sectors, in another space.
    pub(super) fn clone_to(&self, space: &Rc<Space>) -> Extents {
        let mut clone = Extents { space: space.clone(), sectors: self.sectors.clone(), count: 0, ..*self };
        clone.set_count(self.count);
        clone
    }
}

impl Drop for Extents {
    fn drop(&mut self) {
        self.set_count(0);
    }
}
