//! The bytes of a file: the page cache, and the durable bytes where they differ.
//!
//! The cache has all bytes, in [`Pages`]. A [`Shadow`] exists only for a sector whose cached and durable bytes differ,
//! so memory stays proportional to the data. A sector without a shadow is durable as cached. A sector that was never
//! written is a hole: zeros in both.
//!
//! The bytes of a sector beyond the end of its file are zeros, cached and durable.

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use super::error;
use super::lengths::Lengths;
use super::pages::Pages;
use super::sector::{self, Block, SECTOR};
use super::shadow::{Shadow, Version, WriteStamp};
use super::space::Space;

/// The maximum file size, since files are kept in memory.
pub(super) const MAX_FILE_SIZE: u64 = 1 << 30;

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
    /// The length at the start of the sync, and whether that length is dirty.
    pub len: u64,
    pub len_changed: bool,
}

/// The cached and the durable bytes of a file.
#[derive(Debug)]
pub(crate) struct Content {
    pub bytes: Pages,
    pub durable_len: u64,
    /// The unsynced changes of the length.
    pub(super) lengths: Lengths,
    pub(super) shadows: BTreeMap<u64, Shadow>,
    /// The damaged durable sectors.
    pub(super) damage: BTreeMap<u64, Damage>,
    pub(super) syncing: Option<RunningSync>,
    space: Rc<Space>,
    /// The sectors allocated to this file.
    held: u64,
}

impl Content {
    pub(super) fn new(space: Rc<Space>) -> Content {
        Content {
            bytes: Pages::default(),
            durable_len: 0,
            lengths: Lengths::default(),
            shadows: BTreeMap::new(),
            damage: BTreeMap::new(),
            syncing: None,
            space,
            held: 0,
        }
    }

    pub(crate) fn len(&self) -> u64 {
        self.bytes.len() as u64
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
            return Err(error::io());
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
        let wanted =
            offset.checked_add(data.len() as u64).filter(|&end| end <= MAX_FILE_SIZE).ok_or_else(error::too_large)?;
        let end = self.end_before_bad_sector(offset, wanted, old)?;
        let end = self.allocate_up_to(end);
        if end <= offset {
            self.update_space();
            return Err(error::no_space());
        }
        let data = &data[..(end - offset) as usize];
        if offset > old {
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

    /// Where a write ends because of bad sectors: a partial write of a sector must read it first.
    fn end_before_bad_sector(&self, offset: u64, end: u64, old: u64) -> io::Result<u64> {
        if self.damage.is_empty() {
            return Ok(end);
        }
        let (first, last) = (offset / SECTOR as u64, (end - 1) / SECTOR as u64);
        let starts_inside = offset > sector::start(first) && sector::start(first) < old;
        let ends_inside = end < sector::start(last + 1).min(old);
        if starts_inside && self.is_bad(first, first + 1) {
            return Err(error::io());
        }
        match ends_inside && self.is_bad(last, last + 1) {
            true if sector::start(last) <= offset => Err(error::io()),
            true => Ok(sector::start(last)),
            false => Ok(end),
        }
    }

    /// Allocates space up to `end`, and returns how far the space reaches.
    fn allocate_up_to(&mut self, end: u64) -> u64 {
        let needed = sector::count(end).saturating_sub(self.held);
        if needed > 0 {
            self.held += self.space.take(needed);
        }
        end.min(sector::start(self.held))
    }

    /// Truncates or extends the file.
    pub(crate) fn set_len(&mut self, len: u64, stamp: WriteStamp) -> io::Result<()> {
        let old = self.len();
        if len > MAX_FILE_SIZE {
            return Err(error::too_large());
        }
        if len > old {
            if self.allocate_up_to(len) < len {
                self.update_space();
                return Err(error::no_space());
            }
            self.regrow(old, len, stamp);
            self.bytes.resize(len as usize);
        } else if len < old {
            let tail = len / SECTOR as u64;
            let is_hole = sector::start(tail) >= self.durable_len && !self.shadows.contains_key(&tail);
            if !len.is_multiple_of(SECTOR as u64) && !is_hole {
                // The rest of the last sector is zeroed.
                if self.is_bad(tail, tail + 1) {
                    return Err(error::io());
                }
                self.touch(tail, false, stamp);
            }
            (sector::count(len)..sector::count(old)).for_each(|sector| self.truncate(sector));
            self.bytes.resize(len as usize);
        } else {
            return Ok(());
        }
        self.lengths.set(stamp.seq, old, len);
        self.update_space();
        Ok(())
    }

    /// Prepares a sector for a write.
    fn touch(&mut self, sector: u64, whole: bool, stamp: WriteStamp) {
        let since = self.syncing.map(|sync| sync.since);
        if let Some(shadow) = self.shadows.get_mut(&sector) {
            return shadow.write(&self.bytes, sector, whole, stamp, since);
        }
        let durable = (sector::start(sector) < self.durable_len).then(|| sector::copy(&self.bytes, sector));
        let tainted = !whole && self.damage.contains_key(&sector);
        let mut shadow = Shadow::dirty(durable, tainted, stamp.seq);
        // A hole becomes durable with the length that the sync in progress writes.
        if let Some(sync) = self.syncing.filter(|sync| sector::start(sector) < sync.len)
            && shadow.durable.is_none()
        {
            let block = sector::copy(&self.bytes, sector);
            shadow.pending = Some(Version { block, seq: sync.since, tainted: false });
        }
        self.shadows.insert(sector, shadow);
    }

    /// Truncates a sector. Its bytes stay durable until the new length is durable.
    fn truncate(&mut self, sector: u64) {
        let since = self.syncing.map(|sync| sync.since);
        match self.shadows.get_mut(&sector) {
            Some(shadow) => {
                shadow.truncate(&self.bytes, sector, since);
                if shadow.is_empty() {
                    self.shadows.remove(&sector);
                }
            }
            None if sector::start(sector) < self.durable_len => {
                let shadow = Shadow::clean(Some(sector::copy(&self.bytes, sector)));
                self.shadows.insert(sector, shadow);
            }
            None => {}
        }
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
            let (a, b) = (from.saturating_sub(start), (to - start).min(SECTOR as u64));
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

    /// Updates the space accounting after a change of length.
    pub(crate) fn update_space(&mut self) {
        let needed = sector::count(self.len().max(self.durable_len));
        if needed < self.held {
            self.space.release(self.held - needed);
        } else {
            self.space.overcommit(needed - self.held);
        }
        self.held = needed;
    }

    /// Moves to new space accounting: that of the disk after a crash, which excludes unreachable files.
    pub(super) fn move_to(&mut self, space: &Rc<Space>) {
        self.space.release(self.held);
        self.held = 0;
        self.space = space.clone();
        self.update_space();
    }
}

impl Drop for Content {
    fn drop(&mut self) {
        self.space.release(self.held);
    }
}
