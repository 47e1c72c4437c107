//! A sector whose cached and durable bytes differ.

use super::draws::split;
use super::pages::Pages;
use super::sector::{self, Block, SECTOR};
use crate::base::seed::Draw;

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
    /// The sequence number of the write.
    pub seq: u64,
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
    /// The number of versions overwritten since the last sync, and a sample. Any of these versions may have been
    /// written back.
    overwritten: u64,
    pub middle: Option<Version>,
    /// The version that the running sync writes, if the cache has a newer version.
    pub pending: Option<Version>,
    /// Whether the sector lies beyond the end of the file.
    is_truncated: bool,
}

impl Shadow {
    /// The shadow of a durable sector that is about to be written.
    pub(super) fn dirty(durable: Option<Block>, tainted: bool, seq: u64) -> Shadow {
        Shadow { durable, dirty: true, seq, tainted, overwritten: 0, middle: None, pending: None, is_truncated: false }
    }

    /// The shadow of a sector that was just truncated.
    pub(super) fn clean(durable: Option<Block>) -> Shadow {
        Shadow { dirty: false, is_truncated: true, ..Shadow::dirty(durable, false, 0) }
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
        self.is_truncated && self.durable.is_none() && self.middle.is_none() && self.pending.is_none()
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
        let version = || Some(Version { block: sector::copy(bytes, sector), seq: self.seq, tainted: self.tainted });
        if self.pending.is_none() && since.is_some_and(|since| self.seq <= since) {
            self.pending = version();
        }
        self.overwritten += 1;
        // Reservoir sampling: each version is kept with the same probability, and the sectors of a page agree.
        if split(stamp.draw, sector / sector::PER_PAGE).below(self.overwritten) == 0 {
            self.middle = version();
        }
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
        if self.middle.as_ref().is_some_and(|middle| keeps(middle.seq) < SECTOR) {
            self.forget_versions();
        }
    }

    /// Brings a truncated sector back into the file, as zeros.
    pub(super) fn regrow(&mut self, stamp: WriteStamp) {
        self.dirty = true;
        self.is_truncated = false;
        self.tainted = false;
        self.seq = stamp.seq;
    }

    pub(super) fn forget_versions(&mut self) {
        self.overwritten = 0;
        self.middle = None;
    }

    /// Completes a sync: `version` is durable, and older versions can no longer appear.
    pub(super) fn became_durable(&mut self, version: Version, since: u64) {
        self.durable = Some(version.block);
        if self.middle.as_ref().is_some_and(|middle| middle.seq <= since) {
            self.forget_versions();
        }
    }

    /// The future of the sync in progress was dropped: each of its sectors may or may not have been written.
    pub(super) fn abandon(&mut self) {
        if let Some(version) = self.pending.take()
            && self.dirty
            && self.middle.is_none()
        {
            self.middle = Some(version);
        }
    }
}
