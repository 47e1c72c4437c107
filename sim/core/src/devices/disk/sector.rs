//! Sectors: the unit in which a disk writes, and in which a crash keeps or loses data.

use std::ops::Range;

use super::pages::{PAGE, Pages};

/// The size of a sector in bytes.
pub(super) const SECTOR: usize = 512;

/// The number of sectors in a page.
pub(super) const PER_PAGE: u64 = (PAGE / SECTOR) as u64;

/// The content of one sector.
pub(super) type Block = Box<[u8; SECTOR]>;

/// The number of sectors that this many bytes occupy.
#[inline]
pub(super) fn count(bytes: u64) -> u64 {
    bytes.div_ceil(SECTOR as u64)
}

/// Where a sector begins in its file.
#[inline]
pub(super) fn start(sector: u64) -> u64 {
    sector * SECTOR as u64
}

/// The sectors that hold any of these bytes.
#[inline]
pub(super) fn of(bytes: Range<u64>) -> Range<u64> {
    bytes.start / SECTOR as u64..count(bytes.end)
}

/// All sectors of the pages that hold any of these bytes.
pub(super) fn of_pages(bytes: Range<u64>) -> Range<u64> {
    bytes.start / PAGE as u64 * PER_PAGE..bytes.end.div_ceil(PAGE as u64) * PER_PAGE
}

/// The byte range of a sector within a file of `len` bytes.
#[inline]
fn within(sector: u64, len: usize) -> Range<usize> {
    let start = start(sector) as usize;
    start.min(len)..(start + SECTOR).min(len)
}

/// Copies a sector of a file; zeros beyond the end.
#[inline]
pub(super) fn copy(bytes: &Pages, sector: u64) -> Block {
    let start = start(sector) as usize;
    Box::new(bytes.get(start..start + SECTOR).try_into().expect("the range is one sector"))
}

/// Writes a sector to a file, up to the end of the file.
pub(super) fn put(bytes: &mut Pages, sector: u64, block: &[u8; SECTOR]) {
    let part = within(sector, bytes.len());
    bytes.write(part.start, &block[..part.len()]);
}

pub(super) fn zeros() -> Block {
    Box::new([0; SECTOR])
}
