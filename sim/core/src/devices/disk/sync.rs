//! Syncs that succeed, fail, or misdirect writes.
//!
//! A sync covers the writes before its beginning. Later writes stay dirty, and the covered bytes are copied on write.
//!
//! A failed sync drops all of its data, some of its pages or some of its atomic units, and it may drop the length. It
//! drops at least one of these. Dropped pages count as clean, as on Linux: later syncs skip them and succeed (Rebello
//! et al., "Can Applications Recover from fsync Failures?", ATC 2020, section 3). Reads show the new bytes until the
//! cache evicts them, and the old bytes from then on: so do ext4, XFS and Btrfs of Linux 7.3.

use std::ops::Range;

use super::content::{Content, Damage, RunningSync};
use super::device::Misdirection;
use super::draws::split;
use super::lengths::LengthAt;
use super::model::Behaviour;
use super::sector::{self, Block, SECTOR};
use super::shadow::{Shadow, Version};
use super::space::Extent;
use crate::base::seed::Draw;

/// A sector that was written to the wrong location.
pub(super) struct MisdirectedWrite {
    /// The intended sector.
    pub sector: u64,
    pub block: Block,
    /// Selects the actual location.
    pub place: Draw,
}

/// The least and the greatest time for which dropped pages stay in the cache, as powers of two of nanoseconds: 131 µs
/// and 137 s. Each power is equally likely.
const EVICTION: (u64, u64) = (17, 36);

impl RunningSync {
    /// Whether it writes the cached bytes of a sector.
    fn covers(&self, sector: u64, shadow: &Shadow) -> bool {
        shadow.dirty && self.since_at(sector).is_some_and(|since| shadow.seq <= since)
    }
}

impl Content {
    /// Starts a sync of the file, or of a range of its bytes. Returns the number of bytes to write.
    pub(crate) fn begin_sync(&mut self, since: u64, range: Option<Range<u64>>) -> u64 {
        let (sectors, len) = match range.filter(|_| self.extents.space.model.allows(Behaviour::RangeSync)) {
            Some(range) => (sector::of_pages(range.clone()), self.len_saved_with(sector::of_pages(range))),
            None => (0..u64::MAX, self.lengths.changed().map(|_| LengthAt { len: self.len(), seq: since })),
        };
        let journaled = self.lengths.journaled_with(len);
        let len_changed = len.is_some();
        let len = len.unwrap_or(LengthAt { len: self.durable_len, seq: 0 });
        self.syncing = Some(RunningSync { since, sectors: (sectors.start, sectors.end), len, len_changed, journaled });
        let dirty = self.shadows.iter().filter(|(sector, shadow)| shadow.dirty && sectors.contains(sector)).count();
        (dirty * SECTOR) as u64
    }

    /// The length that a sync of only these pages makes durable, if any.
    fn len_saved_with(&self, sectors: Range<u64>) -> Option<LengthAt> {
        let model = self.extents.space.model;
        // XFS saves such a truncation, but not its zeros. To let the cut bytes return later, it stays among the
        // unsynced changes, and only the commit of the journal keeps a crash from undoing it.
        let keeps_cut = model.allows(Behaviour::CutBytesReturn) && self.lengths.cuts_within_page();
        if (keeps_cut || model.allows(Behaviour::RangeSyncSkipsLength))
            && sector::start(sectors.end) <= self.least_len()
        {
            return None;
        }
        // The length follows the pages that are written back.
        let last = self.shadows.range(sectors).rfind(|(_, shadow)| shadow.dirty);
        let page = last.map_or(0..0, |(&sector, _)| sector::of_pages(sector::start(sector)..sector::start(sector + 1)));
        let page = sector::start(page.start)..sector::start(page.end).min(self.len());
        // ext4 records a length when it allocates a block, and when a write extends the file within a block that it
        // has. Neither happens for a write into the rest of the last block once another write has extended the file
        // past it.
        let misses_gap = model.allows(Behaviour::RangeSyncMissesGap) && page.start < self.durable_len;
        let gap = self.lengths.gap.filter(|gap| misses_gap && page.start < *gap && *gap < page.end);
        self.lengths.covering(gap.unwrap_or(page.end), self.durable_len)
    }

    /// The sync's future was dropped.
    pub(crate) fn abandon_sync(&mut self) {
        if self.syncing.take().is_some() {
            self.shadows.values_mut().for_each(|shadow| shadow.abandon());
            self.shadows.retain(|_, shadow| !shadow.is_empty());
        }
    }

    /// Makes the covered data durable. Returns the number of written sectors.
    pub(crate) fn finish_sync(&mut self) -> u64 {
        let Some(sync) = self.syncing.take() else { return 0 };
        self.journaled = sync.journaled;
        if sync.len_changed && self.lengths.is_set_by(sync.len) {
            self.settle_set_len(sync.len);
        }
        let mut written = 0;
        let damage = &mut self.damage;
        // Usually the sync covers all sectors, and removals at the end of the map move nothing.
        let is_covered = |sector, shadow: &Shadow| sync.covers(sector, shadow) && shadow.pending.is_none();
        while let Some(last) = self.shadows.last_entry().filter(|last| is_covered(*last.key(), last.get())) {
            update_damage(damage, *last.key(), last.remove().tainted);
            written += 1;
        }
        self.shadows.retain(|&sector, shadow| {
            if let Some(version) = shadow.pending.take() {
                update_damage(damage, sector, version.tainted);
                shadow.became_durable(version, sync.since);
                written += 1;
            } else if sync.covers(sector, shadow) {
                update_damage(damage, sector, shadow.tainted);
                written += 1;
                return false;
            }
            true
        });
        if sync.len_changed {
            self.write_len(sync.len);
        }
        written
    }

    /// Applies the truncations and extensions that become durable to the older versions of the sectors.
    fn settle_set_len(&mut self, moment: LengthAt) {
        self.shadows.retain(|&sector, shadow| {
            let start = sector::start(sector);
            if shadow.durable.is_none() && start < moment.len && self.lengths.is_extension(start, moment) {
                shadow.durable = Some(sector::zeros());
            }
            shadow.settle_truncations(|seq| self.lengths.left_of(sector, seq, moment, self.extents.space.model));
            !shadow.is_empty()
        });
    }

    /// As [`Content::finish_sync`], and returns the misdirected sectors. Their intended locations keep the old bytes,
    /// also in the cache, which may evict clean pages.
    pub(super) fn finish_misdirected(&mut self, misdirection: Misdirection) -> (u64, Vec<MisdirectedWrite>) {
        let Some(sync) = self.syncing else { return (0, Vec::new()) };
        let mut misdirected = Vec::new();
        for (i, sector) in (0..).zip(self.in_flight(sync)) {
            let Some(place) = misdirection.target_of(i) else { continue };
            let version = self.take_in_flight(sector);
            if self.drop_in_flight(sector, sync) {
                self.evict_sector(sector);
            }
            // A lost write of the same bytes is not damage.
            if self.durable_block(sector).is_none_or(|durable| durable != version.block) {
                self.damage.entry(sector).or_insert(Damage::Wrong);
            }
            misdirected.push(MisdirectedWrite { sector, block: version.block, place });
            // The next write to the sector is merged with wrong bytes.
            if let Some(shadow) = self.shadows.get_mut(&sector).filter(|shadow| !shadow.dirty) {
                shadow.tainted = true;
            }
        }
        (self.finish_sync() + misdirected.len() as u64, misdirected)
    }

    /// Fails the sync. Returns the number of dropped sectors.
    pub(crate) fn fail_sync(&mut self, atomic: usize, draw: Draw) -> u64 {
        let Some(sync) = self.syncing else { return 0 };
        let sectors = self.in_flight(sync);
        // The number of adjacent sectors that have the same outcome. The kernel fails whole requests, which hold whole
        // pages, but a device may have written some atomic units of such a request.
        let together = match split(draw, u64::MAX).below(4) {
            0 => u64::MAX,
            1 => sector::PER_PAGE,
            _ => (atomic / SECTOR).max(1) as u64,
        };
        let first = |i: u64| match sectors.get(i as usize) {
            Some(&sector) => sectors.partition_point(|&other| other / together < sector / together) as u64,
            None => i,
        };
        let parts = sectors.len() as u64 + u64::from(sync.len_changed);
        let sure = first(split(draw, 0).below(parts));
        let is_dropped = |i: u64| i == sure || split(draw, 2 + i).0.is_multiple_of(2);
        let mut dropped = 0;
        for (i, &sector) in (0..).zip(&sectors) {
            if is_dropped(first(i)) {
                drop(self.take_in_flight(sector));
                self.drop_in_flight(sector, sync);
                dropped += 1;
            }
        }
        let len_dropped = sync.len_changed && is_dropped(sectors.len() as u64);
        if len_dropped {
            // The length was not written, but is no longer dirty.
            self.syncing = Some(RunningSync { len_changed: false, journaled: 0, ..sync });
        }
        self.finish_sync();
        if len_dropped {
            self.drop_len(sync);
        }
        dropped
    }

    /// Draws when the cache evicts what a failed sync has dropped.
    pub(crate) fn schedule_eviction(&mut self, now: u64, draw: Draw) {
        let least = 1 << split(draw, 1).between(EVICTION.0, EVICTION.1);
        self.evict_at.get_or_insert(now + least + draw.again().below(least));
    }

    /// Evicts what failed syncs have dropped, so that reads show the durable bytes. Returns the number of sectors.
    pub(crate) fn evict(&mut self) -> u64 {
        let due = self.evict_at.take();
        let model = self.extents.space.model;
        let may_damage = !std::mem::take(&mut self.evicts_without_damage);
        let loses_blocks = may_damage && due.is_some_and(|at| model.does(Behaviour::DroppedBlockUnreadable, Draw(at)));
        let dropped = self.shadows.iter().filter(|(_, shadow)| shadow.is_dropped());
        let dropped: Vec<u64> = dropped.map(|(&sector, _)| sector).collect();
        for &sector in &dropped {
            if loses_blocks && sector.is_multiple_of(sector::PER_PAGE) && self.durable_block(sector).is_none() {
                self.unreadable.insert(sector);
            }
            self.evict_sector(sector);
        }
        dropped.len() as u64
    }

    fn evict_sector(&mut self, sector: u64) {
        let durable = self.durable_block(sector);
        sector::put(&mut self.bytes, sector, durable.as_deref().unwrap_or(&[0; SECTOR]));
        if durable.is_some_and(|durable| durable == sector::copy(&self.bytes, sector)) {
            self.shadows.remove(&sector);
            self.extents.allocate(sector..sector + 1, Extent::Written);
        }
    }

    /// Marks the length clean although it was not written.
    fn drop_len(&mut self, sync: RunningSync) {
        self.lengths.settle(sync.len.seq, self.durable_len);
        // Later writes need the length, so the next sync must write it.
        if let (None, Some(seq)) = (self.lengths.changed(), self.written_beyond(sync.since)) {
            self.lengths.append(seq, self.durable_len, self.len());
        }
    }

    /// The sequence number of the last write after `since` that may be beyond the durable end.
    fn written_beyond(&self, since: u64) -> Option<u64> {
        let beyond = self.shadows.range(self.durable_len / SECTOR as u64..).map(|(_, shadow)| shadow);
        beyond.filter(|shadow| shadow.dirty && shadow.seq > since).map(|shadow| shadow.seq).max()
    }

    /// The sectors that the sync in progress must write, in order.
    fn in_flight(&self, sync: RunningSync) -> Vec<u64> {
        let is = |(sector, shadow): &(&u64, &Shadow)| shadow.pending.is_some() || sync.covers(**sector, shadow);
        self.shadows.iter().filter(is).map(|(&sector, _)| sector).collect()
    }

    /// The version of a sector that the running sync writes.
    fn take_in_flight(&mut self, sector: u64) -> Version {
        let shadow = self.shadows.get_mut(&sector).expect("what is in flight has a shadow");
        let seq = shadow.seq;
        let tainted = shadow.tainted;
        let cached = || Version { block: sector::copy(&self.bytes, sector), seq, until: u64::MAX, tainted };
        shadow.pending.take().unwrap_or_else(cached)
    }

    /// Marks a sector clean although it was not written, unless the cache has a newer version. Returns whether it did.
    fn drop_in_flight(&mut self, sector: u64, sync: RunningSync) -> bool {
        let Some(shadow) = self.shadows.get_mut(&sector) else { return false };
        let is_dropped = sync.covers(sector, shadow);
        if is_dropped {
            shadow.dirty = false;
            shadow.forget_versions();
        } else if shadow.is_empty() {
            self.shadows.remove(&sector);
        }
        is_dropped
    }

    /// Makes a length durable.
    fn write_len(&mut self, LengthAt { len, seq }: LengthAt) {
        self.lengths.settle(seq, len);
        let cut = len < self.durable_len;
        self.durable_len = len;
        if cut {
            let end = self.len();
            for (_, shadow) in self.shadows.range_mut(sector::count(len)..) {
                shadow.durable = None;
            }
            self.shadows.retain(|&sector, shadow| sector::start(sector) < len.max(end) && !shadow.is_empty());
            self.damage.split_off(&sector::count(len));
        }
    }
}

/// Updates the damage of a sector that was written durably.
fn update_damage(damage: &mut std::collections::BTreeMap<u64, Damage>, sector: u64, tainted: bool) {
    if tainted {
        damage.insert(sector, Damage::Wrong);
    } else if !damage.is_empty() {
        damage.remove(&sector);
    }
}
