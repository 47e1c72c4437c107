//! Syncs that succeed, fail, or misdirect writes.
//!
//! A sync covers the writes before its beginning. Later writes stay dirty, and the covered bytes are copied on write.
//!
//! A failed sync writes a drawn part of its data, and drops at least one sector or the length. Dropped pages count as
//! clean, as on Linux: later syncs skip them and succeed. The cache keeps the new bytes (ext4, XFS) or shows the old
//! bytes again (Btrfs), as [`FailedSync`] says: Rebello et al., "Can Applications Recover from fsync Failures?", ATC
//! 2020, section 3.

use super::config::FailedSync;
use super::content::{Content, Damage, RunningSync};
use super::device::Misdirection;
use super::draws::split;
use super::sector::{self, Block, SECTOR};
use super::shadow::{Shadow, Version};
use crate::base::seed::Draw;

/// A sector that was written to the wrong location.
pub(super) struct MisdirectedWrite {
    /// The intended sector.
    pub sector: u64,
    pub block: Block,
    /// Selects the actual location.
    pub place: Draw,
}

impl Content {
    /// Starts a sync. Returns the number of bytes to write.
    pub(crate) fn begin_sync(&mut self, since: u64) -> u64 {
        self.syncing = Some(RunningSync { since, len: self.len(), len_changed: self.lengths.changed().is_some() });
        let dirty = self.shadows.values().filter(|shadow| shadow.dirty).count();
        (dirty * SECTOR) as u64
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
        let mut written = 0;
        let damage = &mut self.damage;
        // Usually the sync covers all sectors, and removals at the end of the map move nothing.
        let is_covered = |shadow: &Shadow| shadow.dirty && shadow.seq <= sync.since && shadow.pending.is_none();
        while let Some(last) = self.shadows.last_entry().filter(|last| is_covered(last.get())) {
            update_damage(damage, *last.key(), last.remove().tainted);
            written += 1;
        }
        self.shadows.retain(|&sector, shadow| {
            if let Some(version) = shadow.pending.take() {
                update_damage(damage, sector, version.tainted);
                shadow.became_durable(version, sync.since);
                written += 1;
            } else if shadow.dirty && shadow.seq <= sync.since {
                update_damage(damage, sector, shadow.tainted);
                written += 1;
                return false;
            }
            true
        });
        if sync.len_changed {
            self.write_len(sync);
        }
        written
    }

    /// As [`Content::finish_sync`], and returns the misdirected sectors. Their intended locations keep the old bytes,
    /// also in the cache, which may evict clean pages.
    pub(super) fn finish_misdirected(&mut self, misdirection: Misdirection) -> (u64, Vec<MisdirectedWrite>) {
        let Some(sync) = self.syncing else { return (0, Vec::new()) };
        let mut misdirected = Vec::new();
        for (i, sector) in (0..).zip(self.in_flight(sync)) {
            let Some(place) = misdirection.of(i) else { continue };
            let version = self.take_in_flight(sector);
            self.drop_in_flight(sector, sync, true);
            // A lost write of the same bytes is no damage.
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
    pub(crate) fn fail_sync(&mut self, pages: FailedSync, atomic: usize, draw: Draw) -> u64 {
        let Some(sync) = self.syncing else { return 0 };
        let sectors = self.in_flight(sync);
        // All sectors of an atomic unit have the same outcome.
        let together = (atomic / SECTOR).max(1) as u64;
        let first = |i: u64| match sectors.get(i as usize) {
            Some(&sector) => sectors.partition_point(|&other| other / together < sector / together) as u64,
            None => i,
        };
        let parts = sectors.len() as u64 + u64::from(sync.len_changed);
        let sure = first(split(draw, 0).below(parts));
        let reverts = match pages {
            FailedSync::Clean => false,
            FailedSync::Old => true,
            FailedSync::Any => split(draw, 1).0.is_multiple_of(2),
        };
        let is_dropped = |i: u64| i == sure || split(draw, 2 + i).0.is_multiple_of(2);
        let mut dropped = 0;
        for (i, &sector) in (0..).zip(&sectors) {
            if is_dropped(first(i)) {
                drop(self.take_in_flight(sector));
                self.drop_in_flight(sector, sync, reverts);
                dropped += 1;
            }
        }
        let len_dropped = sync.len_changed && is_dropped(sectors.len() as u64);
        if len_dropped {
            // The length was not written, but is no longer dirty.
            self.syncing = Some(RunningSync { len_changed: false, ..sync });
        }
        self.finish_sync();
        if len_dropped {
            self.drop_len(sync, reverts);
        }
        dropped
    }

    /// Marks the length clean although it was not written.
    fn drop_len(&mut self, sync: RunningSync, reverts: bool) {
        self.lengths.settle(sync.since, self.durable_len);
        if self.lengths.changed().is_some() {
            return;
        }
        // Later writes need the length, so the next sync must write it.
        if let Some(seq) = self.written_beyond(sync.since) {
            self.lengths.append(seq, self.durable_len, self.len());
        } else if reverts {
            self.revert_len();
        }
    }

    /// The sequence number of the last write after `since` that may be beyond the durable end.
    fn written_beyond(&self, since: u64) -> Option<u64> {
        let beyond = self.shadows.range(self.durable_len / SECTOR as u64..).map(|(_, shadow)| shadow);
        beyond.filter(|shadow| shadow.dirty && shadow.seq > since).map(|shadow| shadow.seq).max()
    }

    /// The sectors that the sync in progress must write, in order.
    fn in_flight(&self, sync: RunningSync) -> Vec<u64> {
        let is = |shadow: &Shadow| shadow.pending.is_some() || shadow.dirty && shadow.seq <= sync.since;
        self.shadows.iter().filter(|(_, shadow)| is(shadow)).map(|(&sector, _)| sector).collect()
    }

    /// The version of a sector that the running sync writes.
    fn take_in_flight(&mut self, sector: u64) -> Version {
        let shadow = self.shadows.get_mut(&sector).expect("what is in flight has a shadow");
        match shadow.pending.take() {
            Some(version) => version,
            None => Version { block: sector::copy(&self.bytes, sector), seq: shadow.seq, tainted: shadow.tainted },
        }
    }

    /// Marks a sector clean although it was not written.
    fn drop_in_flight(&mut self, sector: u64, sync: RunningSync, reverts: bool) {
        let Some(shadow) = self.shadows.get_mut(&sector) else { return };
        if shadow.dirty && shadow.seq <= sync.since {
            shadow.dirty = false;
            shadow.forget_versions();
            if reverts {
                let old = shadow.durable.as_deref().copied().unwrap_or([0; SECTOR]);
                sector::put(&mut self.bytes, sector, &old);
                if shadow.durable.is_some() {
                    self.shadows.remove(&sector);
                }
            }
        } else if shadow.is_empty() {
            self.shadows.remove(&sector);
        }
    }

    /// Makes the length that the sync covers durable.
    fn write_len(&mut self, sync: RunningSync) {
        let len = sync.len;
        self.lengths.settle(sync.since, len);
        let cut = len < self.durable_len;
        self.durable_len = len;
        if cut {
            let end = self.len();
            for (_, shadow) in self.shadows.range_mut(sector::count(len)..) {
                shadow.durable = None;
            }
            self.shadows.retain(|&sector, shadow| sector::start(sector) < len.max(end) && !shadow.is_empty());
            self.damage.split_off(&sector::count(len));
            self.update_space();
        }
    }

    /// Reverts the cached length to the durable length.
    fn revert_len(&mut self) {
        let (old, len) = (self.len(), self.durable_len);
        if len < old {
            self.shadows.split_off(&sector::count(len));
            self.bytes.resize(len as usize);
        } else {
            self.bytes.resize(len as usize);
            for sector in sector::count(old)..sector::count(len) {
                // The truncation is undone.
                if let Some(durable) = self.shadows.remove(&sector).and_then(|shadow| shadow.durable) {
                    sector::put(&mut self.bytes, sector, &durable);
                }
            }
        }
        self.update_space();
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
