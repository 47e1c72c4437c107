//! The bytes of a file: the page cache, and the durable bytes where they differ.
//!
//! The cache has all bytes, in [`Pages`]. A [`Shadow`] exists only for a sector whose cached and durable bytes differ,
//! so memory stays proportional to the data. A sector without a shadow is durable as cached. A sector that was never
//! written is a hole: zeros in both.
//!
//! The bytes of a sector beyond the end of its file are zeros, cached and durable.

use std::cmp::Ordering;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::rc::Rc;

use super::lengths::{LengthAt, Lengths};
use super::model::Behaviour;
use super::os_error;
use super::pages::{PAGE, Pages};
use super::sector::{self, Block, SECTOR};
use super::shadow::{Shadow, Version, WriteStamp};
use super::space::{Extent, Extents, Space};
use crate::base::seed::Draw;

/// The maximum file size. A hole takes a little memory too.
pub(super) const MAX_FILE_SIZE: u64 = 16 << 30;

/// The size of the largest folio, a run of pages that the page cache handles as one, on x86-64.
const MAX_FOLIO: u64 = 2 << 20;

/// The damage of a durable sector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Damage {
    /// The sector has wrong bytes.
    Wrong,
    /// The sector is unreadable.
    Bad,
}

/// A sync in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct RunningSync {
    /// The sync covers the writes up to this sequence number.
    pub since: u64,
    /// The first sector that it covers, and the end.
    pub sectors: (u64, u64),
    /// The length that it leaves durable, and whether it has to write that length.
    pub len: LengthAt,
    pub len_changed: bool,
    /// The sequence number of the last change of the length that it commits to the journal, or 0.
    pub journaled: u64,
}

impl RunningSync {
    /// The sequence number up to which the writes to a sector are covered, if any are.
    pub(super) fn since_at(&self, sector: u64) -> Option<u64> {
        (self.sectors.0..self.sectors.1).contains(&sector).then_some(self.since)
    }
}

/// The cached and the durable bytes of a file.
#[derive(Debug)]
pub struct Content {
    pub bytes: Pages,
    pub durable_len: u64,
    /// The unsynced changes of the length.
    pub(super) lengths: Lengths,
    /// [`RunningSync::journaled`] of the last sync that has finished.
    pub(super) journaled: u64,
    pub(super) shadows: BTreeMap<u64, Shadow>,
    /// The damaged durable sectors.
    pub(super) damage: BTreeMap<u64, Damage>,
    /// The bits that rot has flipped in each sector. They count only while the sector is damaged.
    pub(super) flipped: BTreeMap<u64, Vec<usize>>,
    pub(super) syncing: Option<RunningSync>,
    /// When the cache evicts the pages that a failed sync dropped, in nanoseconds of true time.
    pub evict_at: Option<u64>,
    /// Whether that eviction leaves all blocks readable. The fault `errno` stands for one error, and causes no other.
    pub evicts_without_damage: bool,
    /// The first sectors of the evicted pages that cannot be read.
    pub(super) unreadable: BTreeSet<u64>,
    pub(super) extents: Extents,
}

impl Content {
    pub(super) fn new(space: Rc<Space>) -> Content {
        Content {
            bytes: Pages::default(),
            durable_len: 0,
            lengths: Lengths::default(),
            journaled: 0,
            shadows: BTreeMap::new(),
            damage: BTreeMap::new(),
            flipped: BTreeMap::new(),
            syncing: None,
            evict_at: None,
            evicts_without_damage: false,
            unreadable: BTreeSet::new(),
            extents: Extents::new(space),
        }
    }

    pub(crate) fn len(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// Checks that the cache, the shadows and the extents agree. `last_write` is the disk's sequence number.
    pub(super) fn assert_invariants(&self, last_write: u64) {
        self.bytes.assert_invariants();
        self.extents.assert_invariants();
        for (&sector, shadow) in &self.shadows {
            shadow.assert_invariants(sector::start(sector) < self.len(), last_write);
        }
    }

    /// The number of bytes that a read of `wanted` bytes returns.
    pub(crate) fn readable(&self, wanted: usize, offset: u64) -> usize {
        wanted.min(self.bytes.len() - offset.min(self.len()) as usize)
    }

    /// Reads up to `buf.len()` bytes.
    pub(crate) fn read(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let from = offset.min(self.len()) as usize;
        let n = self.readable(buf.len(), offset);
        if n > 0 && !self.damage.is_empty() && self.is_bad(offset / SECTOR as u64, sector::count(offset + n as u64)) {
            return Err(os_error(libc::EIO));
        }
        if n > 0 && self.unreadable.range(sector::of_pages(offset..offset + n as u64)).next().is_some() {
            return Err(os_error(libc::EIO));
        }
        self.bytes.read(from, &mut buf[..n]);
        Ok(n)
    }

    /// Whether any of these sectors is unreadable and not in the cache.
    fn is_bad(&self, from: u64, to: u64) -> bool {
        let mut bad = self.damage.range(from..to).filter(|(_, damage)| **damage == Damage::Bad);
        bad.any(|(sector, _)| !self.shadows.get(sector).is_some_and(|shadow| shadow.is_cached()))
    }

    /// Writes, and returns the number of bytes written. The write is short if the disk fills up, or if it reaches a bad
    /// sector.
    pub(crate) fn write(&mut self, data: &[u8], offset: u64, stamp: WriteStamp) -> io::Result<usize> {
        if data.is_empty() {
            // An empty write does not extend the file.
            return Ok(0);
        }
        let old = self.len();
        let wanted = offset
            .checked_add(data.len() as u64)
            .filter(|&end| end <= MAX_FILE_SIZE)
            .ok_or_else(|| os_error(libc::EFBIG))?;
        let end = self.end_before_bad_sector(offset, wanted, old)?;
        let end = self.end_of_space(offset, end, stamp.draw)?;
        self.extents.allocate(sector::of(offset..end), Extent::Written);
        if self.evict_at.is_some() && !self.extents.space.model.does(Behaviour::DroppedSectorsStayLost, stamp.draw) {
            self.dirty_dropped(sector::of_pages(offset..end), stamp);
        }
        if !self.unreadable.is_empty() {
            self.unreadable.retain(|first| !sector::of_pages(offset..end).contains(first));
        }
        let data = &data[..(end - offset) as usize];
        if offset > old {
            if offset >= old.next_multiple_of(PAGE as u64) {
                self.lengths.gap.get_or_insert(old);
            }
            // Up to the first written sector.
            self.regrow(old, sector::start(offset / SECTOR as u64), stamp);
        }
        for sector in offset / SECTOR as u64..sector::count(end) {
            let first = sector::start(sector);
            // No read-modify-write is needed for bytes beyond the end either.
            let whole = offset <= first && (end >= first + SECTOR as u64 || end >= old);
            self.touch(sector, whole, stamp);
        }
        self.bytes.write(offset as usize, data);
        // A failed sync may have dropped the length. The sync of a write beyond the durable length must write the
        // length again.
        if end > old {
            self.lengths.append(stamp.seq, old, end);
        } else if end > self.durable_len && self.lengths.changed().is_none() {
            self.lengths.append(stamp.seq, self.durable_len, old);
        }
        Ok(data.len())
    }

    /// Writes a page of a shared mapping, as a whole or with an error.
    pub(crate) fn store(&mut self, page: &[u8], offset: u64, stamp: WriteStamp) -> io::Result<()> {
        let may_need_folio = self.extents.space.model.does(Behaviour::FullFailsStoreNearHole, stamp.draw);
        if may_need_folio && !page.is_empty() && self.cannot_fill_folio(offset) {
            return Err(os_error(libc::ENOSPC));
        }
        if self.write(page, offset, stamp)? < page.len() { Err(os_error(libc::ENOSPC)) } else { Ok(()) }
    }

    /// Whether there is no space for the holes around a clean page. The first store to a folio of the page cache
    /// reserves blocks for all of its pages. Read-ahead decides how large a folio is, so this assumes the largest.
    fn cannot_fill_folio(&self, offset: u64) -> bool {
        let free = self.extents.space.free();
        let start = offset / MAX_FOLIO * MAX_FOLIO;
        let sectors_at = |offset: u64| sector::of_pages(offset..offset + 1);
        if free >= sector::count(MAX_FOLIO) || self.shadows.range(sectors_at(offset)).any(|(_, shadow)| shadow.dirty) {
            return false;
        }
        let pages = (start..self.len().min(start + MAX_FOLIO)).step_by(PAGE);
        let holes = pages.filter(|&page| sectors_at(page).all(|sector| self.extents.get(sector) == Extent::Hole));
        holes.count() as u64 * sector::PER_PAGE > free
    }

    /// Where a write ends because of bad sectors: a partial write of a sector must read it first.
    fn end_before_bad_sector(&self, offset: u64, end: u64, old: u64) -> io::Result<u64> {
        if self.damage.is_empty() {
            return Ok(end);
        }
        let first = offset / SECTOR as u64;
        let last = (end - 1) / SECTOR as u64;
        let starts_inside = offset > sector::start(first) && sector::start(first) < old;
        let ends_inside = end < sector::start(last + 1).min(old);
        if starts_inside && self.is_bad(first, first + 1) {
            return Err(os_error(libc::EIO));
        }
        match ends_inside && self.is_bad(last, last + 1) {
            true if sector::start(last) <= offset => Err(os_error(libc::EIO)),
            true => Ok(sector::start(last)),
            false => Ok(end),
        }
    }

    /// Where a write ends for lack of space.
    #[inline]
    fn end_of_space(&self, offset: u64, end: u64, draw: Draw) -> io::Result<u64> {
        let space = &self.extents.space;
        let sectors = sector::of(offset..end);
        if space.free() >= sectors.end - sectors.start {
            return Ok(end);
        }
        let fits = end.min(sector::start(self.extents.fitting(sectors.clone())));
        // A dirty sector has its new place already.
        let is_copied = |sector: &u64| !self.shadows.get(sector).is_some_and(|shadow| shadow.dirty);
        let copies = || space.free() == 0 && self.extents.written(sectors).iter().any(is_copied);
        let fails = fits <= offset
            || fits < end && space.model.does(Behaviour::FullFailsWholeWrite, draw)
            || space.model.does(Behaviour::FullFailsOverwrite, draw) && copies();
        if fails { Err(os_error(libc::ENOSPC)) } else { Ok(fits) }
    }

    /// Makes the sectors that a failed sync dropped dirty again.
    #[cold]
    fn dirty_dropped(&mut self, sectors: Range<u64>, stamp: WriteStamp) {
        for (_, shadow) in self.shadows.range_mut(sectors).filter(|(_, shadow)| shadow.is_dropped()) {
            shadow.dirty = true;
            shadow.seq = stamp.seq;
        }
    }

    /// Truncates the file, or extends it with a hole.
    pub(crate) fn set_len(&mut self, len: u64, stamp: WriteStamp) -> io::Result<()> {
        let old = self.len();
        match len.cmp(&old) {
            Ordering::Greater if len > MAX_FILE_SIZE => return Err(os_error(libc::EFBIG)),
            Ordering::Greater if self.cannot_copy_last_page(stamp.draw) => return Err(os_error(libc::ENOSPC)),
            Ordering::Greater => self.regrow(old, len, stamp),
            Ordering::Less => self.truncate(len, stamp)?,
            Ordering::Equal => return Ok(()),
        }
        self.bytes.resize(len as usize);
        self.lengths.set(stamp.seq, old, len);
        Ok(())
    }

    /// Whether there is no space to write the zeros behind the end of the file to the rest of its page.
    fn cannot_copy_last_page(&self, draw: Draw) -> bool {
        let space = &self.extents.space;
        let len = self.len();
        space.free() == 0 && !len.is_multiple_of(PAGE as u64) && space.model.does(Behaviour::FullFailsOverwrite, draw)
    }

    /// Reserves the holes of a range, as fallocate(2) does.
    pub(crate) fn allocate(&mut self, range: Range<u64>, keep_size: bool, stamp: WriteStamp) -> io::Result<()> {
        if range.end > MAX_FILE_SIZE {
            return Err(os_error(libc::EFBIG));
        }
        let sectors = sector::of(range.clone());
        if self.extents.fitting(sectors.clone()) < sectors.end {
            return Err(os_error(libc::ENOSPC));
        }
        if keep_size {
            self.extents.reserved_end = self.extents.reserved_end.max(sectors.end);
        }
        self.extents.allocate(sectors, Extent::Unwritten);
        if keep_size {
            return Ok(());
        }
        self.lengths.stop_at(range.end);
        self.set_len(self.len().max(range.end), stamp)
    }

    /// Zeroes a range, and frees its whole pages. A crash treats that as a write of zeros.
    pub(crate) fn punch(&mut self, range: Range<u64>, stamp: WriteStamp) {
        for sector in self.extents.written(sector::of(range.clone())) {
            let start = sector::start(sector);
            let end = sector::start(sector + 1).min(self.len());
            let part = range.start.max(start)..range.end.min(end);
            if !part.is_empty() {
                self.touch(sector, part == (start..end), stamp);
                self.bytes.write(part.start as usize, &[0; SECTOR][..(part.end - part.start) as usize]);
            }
        }
        let pages = range.start.div_ceil(PAGE as u64)..range.end / PAGE as u64;
        self.extents.free(pages.start * sector::PER_PAGE..pages.end * sector::PER_PAGE);
    }

    /// The bytes that the file occupies on the disk.
    pub(crate) fn allocated(&self) -> u64 {
        sector::start(self.extents.count())
    }

    /// Whether data was written to the page of this offset.
    pub(crate) fn has_data_at(&self, offset: u64) -> bool {
        !self.extents.written(sector::of_pages(offset..offset + 1)).is_empty()
    }

    /// The sequence number up to which the sync in progress covers the writes to a sector.
    fn syncing_since(&self, sector: u64) -> Option<u64> {
        self.syncing.and_then(|sync| sync.since_at(sector))
    }

    /// Prepares a sector for a write.
    fn touch(&mut self, sector: u64, whole: bool, stamp: WriteStamp) {
        let since = self.syncing_since(sector);
        let vacant = match self.shadows.entry(sector) {
            Entry::Occupied(shadow) => return shadow.into_mut().write(&self.bytes, sector, whole, stamp, since),
            Entry::Vacant(vacant) => vacant,
        };
        let durable = (sector::start(sector) < self.durable_len).then(|| sector::copy(&self.bytes, sector));
        let tainted = !whole && self.damage.contains_key(&sector);
        let mut shadow = Shadow::dirty(durable, tainted, stamp.seq);
        // A hole becomes durable with the length that the sync in progress writes.
        if let Some(sync) = self.syncing.filter(|sync| sector::start(sector) < sync.len.len)
            && shadow.durable.is_none()
        {
            let block = sector::copy(&self.bytes, sector);
            shadow.pending = Some(Version { block, seq: sync.since, until: stamp.seq, tainted: false });
        }
        vacant.insert(shadow);
    }

    /// Prepares a truncation. The bytes stay durable until the new length is durable.
    fn truncate(&mut self, len: u64, stamp: WriteStamp) -> io::Result<()> {
        let tail = len / SECTOR as u64;
        let cut = sector::of_pages(0..len).end;
        if sector::start(tail) < len && self.is_bad(tail, tail + 1) {
            return Err(os_error(libc::EIO));
        }
        // The rest of the last page is zeroed, and may be written back before the length.
        for sector in self.extents.written(tail..cut) {
            self.touch(sector, sector::start(sector) >= len, stamp);
        }
        let syncing = self.syncing;
        for (&sector, shadow) in self.shadows.range_mut(cut..) {
            shadow.truncate(&self.bytes, sector, stamp, syncing.and_then(|sync| sync.since_at(sector)));
        }
        for sector in self.extents.written(cut..sector::count(self.durable_len)) {
            self.shadows.entry(sector).or_insert_with(|| Shadow::clean(Some(sector::copy(&self.bytes, sector))));
        }
        self.shadows.retain(|_, shadow| !shadow.is_empty());
        self.unreadable.split_off(&cut);
        self.extents.free(sector::count(len)..u64::MAX);
        self.extents.reserved_end = self.extents.reserved_end.min(sector::count(len));
        Ok(())
    }

    /// The file regrows over truncated sectors, whose durable bytes must become zeros.
    fn regrow(&mut self, old: u64, len: u64, stamp: WriteStamp) {
        let cut = sector::count(old)..sector::count(len).max(sector::count(old));
        for (_, shadow) in self.shadows.range_mut(cut) {
            shadow.regrow(stamp);
        }
    }

    /// The durable bytes of a sector, if it was ever synced.
    pub(crate) fn durable_block(&self, sector: u64) -> Option<Block> {
        match self.shadows.get(&sector) {
            Some(shadow) => shadow.durable.clone(),
            None => (sector::start(sector) < self.durable_len).then(|| sector::copy(&self.bytes, sector)),
        }
    }

    /// A range of the durable bytes; `None` if the durable file is shorter. Unreadable sectors have zeros.
    pub(crate) fn durable_bytes(&self, from: u64, to: u64) -> Option<Vec<u8>> {
        if from > to || to > self.durable_len {
            return None;
        }
        let mut part = Vec::with_capacity((to - from) as usize);
        for sector in from / SECTOR as u64..sector::count(to) {
            let start = sector::start(sector);
            let a = from.saturating_sub(start);
            let b = (to - start).min(SECTOR as u64);
            match self.shadows.get(&sector) {
                Some(shadow) => {
                    part.extend_from_slice(shadow.durable.as_ref().map_or(&[], |block| &block[a as usize..b as usize]));
                }
                None => {
                    // The cached length may be truncated below the durable length.
                    let [a, b] = [start + a, start + b].map(|at| at.min(self.len()) as usize);
                    part.extend_from_slice(self.bytes.get(a..b));
                }
            }
            part.resize((to.min(start + SECTOR as u64) - from) as usize, 0);
        }
        Some(part)
    }
}
