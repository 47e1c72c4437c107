//! A sector whose cached and durable bytes differ.

use std::ops::Range;

use super::draws::split;
use super::pages::Pages;
use super::sector::{self, Block};
use crate::base::seed::Draw;

/// The number of overwritten versions that a sector remembers.
const MAX_VERSIONS: usize = 8;

/// The sequence number of a write on its disk, and its draw.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteStamp {
    pub seq: u64,
    pub draw: Draw,
}

/// A sector as it was at some moment since the last sync.
#[derive(Clone, Debug)]
pub(super) struct Version {
    pub block: Block,
    /// The sequence numbers of the write, and of the write or truncation that replaced it.
    pub seq: u64,
    pub until: u64,
    /// Whether the version derives from damaged bytes.
    pub tainted: bool,
}

/// The versions of a sector other than the cached one.
#[derive(Debug)]
pub(super) struct Shadow {
    /// The durable bytes, if the sector was ever synced.
    pub durable: Option<Block>,
    /// Whether the next sync writes the cached bytes. False if they are truncated, or if a failed sync dropped them.
    pub dirty: bool,
    /// The sequence number of the cached bytes, and whether they derive from damaged bytes.
    pub seq: u64,
    pub tainted: bool,
    /// The number of versions overwritten since the last sync, and a sample of them in a drawn order. Any of these
    /// versions may have been written back.
    overwritten: u64,
    pub older: Vec<Version>,
    /// The sequence numbers that span the versions for which the sample had no room.
    forgotten: Option<Range<u64>>,
    /// The version that the running sync writes, if the cache has a newer version.
    pub pending: Option<Version>,
    /// Whether the sector lies beyond the end of the file.
    is_truncated: bool,
}

impl Shadow {
    /// The shadow of a durable sector that is about to be written.
    pub(super) fn dirty(durable: Option<Block>, tainted: bool, seq: u64) -> Shadow {
        Shadow {
            durable,
            dirty: true,
            seq,
            tainted,
            overwritten: Default::default(),
            older: Default::default(),
            forgotten: Default::default(),
            pending: Default::default(),
            is_truncated: false,
        }
    }

    /// The shadow of a sector that was just truncated.
    pub(super) fn clean(durable: Option<Block>) -> Shadow {
        Shadow { dirty: false, is_truncated: true, ..Shadow::dirty(durable, false, 0) }
    }

    /// `is_in_file` says whether the sector has bytes of the file, and `last_write` is the disk's sequence number.
    pub(super) fn assert_invariants(&self, is_in_file: bool, last_write: u64) {
        assert!(!(self.is_truncated && is_in_file), "a truncated sector lies within its file");
        assert!(!(self.is_truncated && self.dirty), "a sync would write a truncated sector");
        assert!(self.older.len() <= MAX_VERSIONS, "a sector remembers too many versions");
        assert!(self.seq <= last_write, "a sector has the bytes of a write that has not happened");
        for version in self.older.iter().chain(&self.pending) {
            assert!(version.seq <= version.until, "a version was replaced before it was written");
        }
    }

    /// Whether a read is served from the cache.
    pub(super) fn is_cached(&self) -> bool {
        !self.is_truncated
    }

    /// Whether the cached bytes are clean although no sync wrote them.
    pub(super) fn is_dropped(&self) -> bool {
        !self.dirty && !self.is_truncated
    }

    /// Whether the shadow holds no version, and can be dropped.
    pub(super) fn is_empty(&self) -> bool {
        self.is_truncated && self.durable.is_none() && self.older.is_empty() && self.pending.is_none()
    }

    /// Whether the sector had more versions than it remembers.
    pub(super) fn has_forgotten(&self) -> bool {
        self.forgotten.is_some()
    }

    /// Whether the bytes that the sector had at this sequence number are known.
    pub(super) fn remembers(&self, moment: u64) -> bool {
        self.forgotten.as_ref().is_none_or(|span| !span.contains(&moment))
            || self.older.iter().chain(&self.pending).any(|version| (version.seq..version.until).contains(&moment))
    }

    /// Prepares a write over the old `bytes`. `since` is the beginning of the running sync.
    pub(super) fn write(&mut self, bytes: &Pages, sector: u64, whole: bool, stamp: WriteStamp, since: Option<u64>) {
        self.supersede(bytes, sector, stamp, since);
        self.dirty = true;
        self.is_truncated = false;
        if whole {
            self.tainted = false;
        }
        self.seq = stamp.seq;
    }

    /// Remembers dirty bytes that are about to go: they may have been written back, and the sync in progress may have
    /// to write them.
    #[inline(always)]
    fn supersede(&mut self, bytes: &Pages, sector: u64, stamp: WriteStamp, since: Option<u64>) {
        if !self.dirty {
            return;
        }
        let seq = self.seq;
        let until = stamp.seq;
        let tainted = self.tainted;
        let version = || Version { block: sector::copy(bytes, sector), seq, until, tainted };
        if self.pending.is_none() && since.is_some_and(|since| seq <= since) {
            self.pending = Some(version());
        }
        self.overwritten += 1;
        // Reservoir sampling with a shuffle: each version is equally likely in each place, and the sectors of a page
        // agree if they are overwritten together.
        let place = split(stamp.draw, sector / sector::PER_PAGE).below(self.overwritten) as usize;
        let last = self.older.len();
        if last < MAX_VERSIONS {
            self.older.push(version());
            return self.older.swap(place.min(last), last);
        }
        let lost = match self.older.get_mut(place) {
            Some(kept) => {
                let replaced = std::mem::replace(kept, version());
                replaced.seq..replaced.until
            }
            None => seq..until,
        };
        let span = self.forgotten.get_or_insert(lost.clone());
        *span = span.start.min(lost.start)..span.end.max(lost.end);
    }

    /// Prepares the truncation of the sector.
    pub(super) fn truncate(&mut self, bytes: &Pages, sector: u64, stamp: WriteStamp, since: Option<u64>) {
        self.supersede(bytes, sector, stamp, since);
        self.dirty = false;
        self.tainted = false;
        self.is_truncated = true;
    }

    /// Truncations have become durable. `keeps` tells how many bytes they leave of the version with a sequence number.
    pub(super) fn settle_truncations(&mut self, keeps: impl Fn(u64) -> usize) {
        if let Some(durable) = &mut self.durable {
            durable[keeps(0)..].fill(0);
        }
        self.retain_versions(|version| {
            version.block[keeps(version.seq)..].fill(0);
            keeps(version.seq) > 0
        });
    }

    /// Brings a truncated sector back into the file, as zeros.
    pub(super) fn regrow(&mut self, stamp: WriteStamp) {
        // In the page of the cut, the truncation has written these zeros already.
        if !self.dirty {
            self.seq = stamp.seq;
        }
        self.dirty = true;
        self.is_truncated = false;
        self.tainted = false;
    }

    pub(super) fn forget_versions(&mut self) {
        self.retain_versions(|_| false);
        self.forgotten = None;
    }

    fn retain_versions(&mut self, keeps: impl FnMut(&mut Version) -> bool) {
        let before = self.older.len();
        self.older.retain_mut(keeps);
        if self.older.len() < before {
            self.overwritten = self.older.len() as u64;
        }
    }

    /// Completes a sync: `version` is durable, and older versions can no longer appear.
    pub(super) fn became_durable(&mut self, version: Version, since: u64) {
        self.durable = Some(version.block);
        self.retain_versions(|older| older.seq > since);
        if self.forgotten.as_ref().is_some_and(|span| span.end <= version.until) {
            self.forgotten = None;
        }
    }

    /// The future of the sync in progress was dropped: each of its sectors may or may not have been written.
    pub(super) fn abandon(&mut self) {
        if let Some(version) = self.pending.take()
            && self.dirty
            && self.older.is_empty()
        {
            self.older.push(version);
        }
    }
}
