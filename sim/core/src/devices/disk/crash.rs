//! The effect of a crash on one file.
//!
//! The page cache may have been written back in any order and at any time since the last sync. So each dirty sector
//! ends as any of its versions: the cached, an overwritten, the syncing or the durable version. See [`super::tear`] for
//! smaller and larger units. The length ends as it was at some moment since the last sync. `set_len` adds zeros,
//! and truncated bytes do not reappear behind a truncation that survives, except on XFS in the page of the cut, if a
//! write in a later page has extended the file. Where a truncation is undone, later writes are lost with it, except in
//! the page of the cut: there its zeros, or appended bytes, may stand in front of the old tail.
//!
//! The journal of ext4 and XFS is one sequence for all files. A sync that commits a change of a name or of a length
//! thus commits each earlier `set_len` and directory operation too, but not the data of those files.
//!
//! Only appended data survives piecemeal. Where the length survives without the data, a file shows zeros, garbage, or
//! stale bytes of the disk (Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014).
//!
//! The outcome is drawn first and applied separately, so crashes and crash states share one decision.

use check::sort;

use super::content::{Content, Damage};
use super::draws::{CrashDraws, Decision, Mode};
use super::lengths::{At, LengthAt};
use super::pages::{PAGE, Pages};
use super::sector::{self, Block, SECTOR};
use super::shadow::Shadow;
use super::space::Extent;
use super::tear::{FileAtCrash, Survivor};
use crate::base::seed::Draw;

/// The surviving state of a file.
pub(super) struct Survival {
    pub len: u64,
    /// The surviving bytes of each dirty sector.
    pub sectors: Vec<(u64, Block, Origin)>,
    pub counts: Counts,
}

/// The origin of a sector's surviving bytes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Origin {
    /// The durable version.
    Durable,
    /// A version that was written back before the crash. A tainted version derives from damaged bytes.
    Written { tainted: bool },
    /// The sector was never written.
    Unwritten,
}

/// The counted effects of a crash.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    /// Cached bytes that were lost.
    pub bytes: u64,
    /// Dirty sectors that survived.
    pub kept: u64,
    /// Dirty sectors that did not survive.
    pub lost: u64,
    /// Torn writes: only a part survived.
    pub torn: u64,
    /// Sectors with garbage: bytes that were never written there.
    pub garbage: u64,
    /// Unsynced directory operations that survived, and that were lost.
    pub kept_dir_ops: u64,
    pub lost_dir_ops: u64,
}

impl Counts {
    pub(crate) fn add(&mut self, other: &Counts) {
        self.bytes += other.bytes;
        self.kept += other.kept;
        self.lost += other.lost;
        self.torn += other.torn;
        self.garbage += other.garbage;
        self.kept_dir_ops += other.kept_dir_ops;
        self.lost_dir_ops += other.lost_dir_ops;
    }
}

impl Content {
    /// The sequence numbers of unsynced writes.
    pub(crate) fn unsynced(&self) -> impl Iterator<Item = u64> {
        self.shadows.values().filter(|shadow| shadow.dirty).map(|shadow| shadow.seq).chain(self.lengths.changed())
    }

    /// Whether every crash leaves the file as it is cached.
    pub(super) fn is_settled(&self) -> bool {
        self.shadows.is_empty() && self.lengths.changed().is_none() && self.durable_len == self.len()
    }

    /// Whether the file had more lengths, or one of its sectors more versions, than it remembers.
    pub(super) fn has_forgotten(&self) -> bool {
        self.lengths.has_forgotten() || self.shadows.values().any(Shadow::has_forgotten)
    }

    /// Draws the surviving state. Each `set_len` up to the sequence number `committed` survives. `stale` gives the
    /// bytes of some other sector of the disk.
    pub(super) fn survival(
        &self,
        inode: u64,
        committed: u64,
        draws: &CrashDraws,
        stale: &dyn Fn(Draw) -> Option<Block>,
    ) -> Survival {
        let moment = self.surviving_len(inode, committed, draws);
        let len = moment.len;
        let mut counts = Counts { bytes: self.len().abs_diff(len), ..Counts::default() };
        let mut sectors = Vec::new();
        let mut writes: Vec<(u64, bool)> = Vec::new();
        let file = FileAtCrash { content: self, inode, moment, draws, stale };
        for (sector, shadow, Survivor { block, origin, is_newest, is_torn }) in file.survivors() {
            let start = sector::start(sector);
            let is_within = start < len;
            if start < self.len() {
                let kept = is_within && is_newest;
                counts.kept += u64::from(kept);
                counts.lost += u64::from(!kept);
                if shadow.dirty {
                    writes.push((shadow.seq, kept));
                    writes.extend(is_torn.then_some((shadow.seq, true)));
                }
            }
            if is_within {
                counts.bytes += self.differing(sector, &block, len);
                counts.garbage += u64::from(origin == Origin::Unwritten && block.iter().any(|&byte| byte != 0));
                sectors.push((sector, block, origin));
            }
        }
        sort::ascending(&mut writes);
        counts.torn = writes
            .chunk_by(|a, b| a.0 == b.0)
            .filter(|write| write.iter().any(|(_, kept)| *kept) && write.iter().any(|(_, kept)| !*kept))
            .count() as u64;
        Survival { len, sectors, counts }
    }

    /// Whether every crash outcome preserves these cached bytes.
    pub(crate) fn survives(&self, from: u64, to: u64) -> bool {
        from <= to && to <= self.least_len() && self.sectors_survive(from / SECTOR as u64, from, to)
    }

    /// The minimum of the current length and all lengths that a crash may leave.
    pub(super) fn least_len(&self) -> u64 {
        self.durable_len.min(self.len()).min(self.lengths.least())
    }

    /// Whether these bytes are equal in all versions that a crash may leave of the sectors from `first` on.
    fn sectors_survive(&self, first: u64, from: u64, to: u64) -> bool {
        self.shadows.range(first..sector::count(to).max(first)).all(|(&sector, shadow)| {
            let Some(durable) = &shadow.durable else { return false };
            let start = sector::start(sector);
            let a = from.max(start);
            let b = to.min(start + SECTOR as u64);
            let shown = self.bytes.get(a as usize..b as usize);
            let older = shadow.older.iter().chain(&shadow.pending).map(|version| &version.block);
            older.chain([durable]).all(|block| block[(a - start) as usize..(b - start) as usize] == *shown)
        })
    }

    fn surviving_len(&self, inode: u64, committed: u64, draws: &CrashDraws) -> LengthAt {
        let durable = LengthAt { len: self.durable_len, seq: 0 };
        let Some(seq) = self.lengths.changed() else { return durable };
        let oldest = self.lengths.last_set(committed).unwrap_or(durable);
        let newest = LengthAt { len: self.len(), seq };
        if draws.mode == Mode::Chosen {
            // The length follows the pages that are written back, so it never ends deep in a hole.
            let pages = self.shadows.keys().map(|sector| sector / sector::PER_PAGE * PAGE as u64);
            let boundaries = pages.flat_map(|start| [start, start + PAGE as u64]).collect();
            let later = self.lengths.moments(&boundaries).filter(|moment| moment.seq > oldest.seq);
            return draws.choose([oldest].into_iter().chain(later).collect());
        }
        let draw = draws.draw(Decision::Length, inode, 0);
        if draws.keeps(seq, draw) {
            return newest;
        }
        let moment = match draws.mode {
            Mode::Until(last) => self.lengths.at(last).map(|at| match at {
                At::After(moment) => moment,
                At::Within(from, to) => LengthAt { len: self.written_until(last).clamp(from, to.max(from)), seq: last },
            }),
            Mode::Each(_) => match draw.again().below(4) {
                0 => self.lengths.drawn(draw.again().again()),
                1 => self.syncing.filter(|sync| sync.len_changed).map(|sync| sync.len),
                _ => None,
            },
            _ => None,
        };
        moment.filter(|moment| moment.seq >= oldest.seq).unwrap_or(oldest)
    }

    /// The end of the last dirty sector that was written up to the sequence number `last`.
    fn written_until(&self, last: u64) -> u64 {
        let kept = self.shadows.iter().filter(|(_, shadow)| shadow.dirty && shadow.seq <= last);
        kept.map(|(&sector, _)| sector::start(sector + 1)).max().unwrap_or(0)
    }

    /// The number of cached bytes of a sector that differ from `block`.
    fn differing(&self, sector: u64, block: &[u8; SECTOR], len: u64) -> u64 {
        let start = sector::start(sector) as usize;
        let end = (start + SECTOR).min(self.bytes.len()).min(len as usize);
        let shown = self.bytes.get(start..end);
        shown.iter().zip(block).filter(|(a, b)| a != b).count() as u64
    }

    /// Applies the outcome of a crash.
    pub(super) fn apply_crash(&mut self, survival: Survival) {
        if survival.len < self.len() {
            self.extents.free(sector::count(survival.len).max(self.extents.reserved_end)..u64::MAX);
        }
        self.bytes = survived(std::mem::take(&mut self.bytes), &survival);
        for (sector, block, origin) in &survival.sectors {
            if **block != [0; SECTOR] {
                self.extents.allocate(*sector..sector + 1, Extent::Written);
            }
            match origin {
                // A misdirected write never reached this sector, so the sector still counts as damaged.
                Origin::Durable | Origin::Unwritten => {}
                Origin::Written { tainted: true } => drop(self.damage.insert(*sector, Damage::Wrong)),
                Origin::Written { tainted: false } => drop(self.damage.remove(sector)),
            }
        }
        self.damage.split_off(&sector::count(survival.len));
        self.shadows.clear();
        self.unreadable.clear();
        self.durable_len = survival.len;
        self.lengths.clear();
        self.syncing = None;
        self.evict_at = None;
        self.evicts_without_damage = false;
    }
}

/// Applies the outcome of a crash to the cached bytes.
pub(super) fn survived(mut bytes: Pages, survival: &Survival) -> Pages {
    bytes.resize(survival.len as usize);
    for (sector, block, _) in &survival.sectors {
        sector::put(&mut bytes, *sector, block);
    }
    bytes
}
