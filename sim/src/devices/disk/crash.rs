//! The effect of a crash on one file.
//!
//! The page cache may have been written back in any order and at any time since the last sync. So each dirty sector
//! ends as any of its versions: the cached, an overwritten, the syncing or the durable version. See [`super::tear`] for
//! smaller and larger units. The length ends as it was at some moment since the last sync, and the bytes agree with it:
//! truncated bytes do not reappear, a write after a truncation implies the truncation, and `set_len` adds zeros. Only
//! appended data survives piecemeal. Where the length survives without the data, a file shows zeros, garbage, or stale
//! bytes of the disk (Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014).
//!
//! Deciding is apart from doing: the same decision makes a crash and an image of one.

use super::content::{Content, Damage};
use super::dice::{About, Dice, Mode};
use super::lengths::{At, Moment};
use super::pages::Pages;
use super::sector::{self, Block, SECTOR};
use super::tear::{Left, Place};
use crate::base::seed::Draw;

/// The surviving state of a file.
pub(super) struct Survival {
    pub len: u64,
    /// The surviving bytes of each dirty sector.
    pub sectors: Vec<(u64, Block, Origin)>,
    pub counts: Counts,
}

/// Where the bytes of a sector came from.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Origin {
    /// The durable version.
    Durable,
    /// A version that was written back before the crash. A tainted version derives from damaged bytes.
    Written { tainted: bool },
    /// The sector was never written.
    Void,
}

/// The effects of a crash, counted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    /// Bytes that were there and are not.
    pub bytes: u64,
    /// Sectors that were not durable and came through.
    pub kept: u64,
    /// Dirty sectors that did not survive.
    pub lost: u64,
    /// Writes of which a part came through.
    pub torn: u64,
    /// Sectors with garbage: bytes that were never written there.
    pub garbage: u64,
    /// Changes of names that came through, and that did not.
    pub kept_names: u64,
    pub lost_names: u64,
}

impl Counts {
    pub fn add(&mut self, other: &Counts) {
        self.bytes += other.bytes;
        self.kept += other.kept;
        self.lost += other.lost;
        self.torn += other.torn;
        self.garbage += other.garbage;
        self.kept_names += other.kept_names;
        self.lost_names += other.lost_names;
    }
}

impl Content {
    /// The sequence numbers of unsynced writes.
    pub fn unsynced(&self) -> impl Iterator<Item = u64> {
        self.shadows.values().filter(|shadow| shadow.dirty).map(|shadow| shadow.seq).chain(self.lengths.changed())
    }

    /// Draws the surviving state. `stale` gives the bytes of some other sector of the disk.
    pub(super) fn survival(&self, inode: u64, dice: &Dice, stale: &dyn Fn(Draw) -> Option<Block>) -> Survival {
        let moment = self.surviving_len(inode, dice);
        let len = moment.len;
        let mut counts = Counts { bytes: self.len().abs_diff(len), ..Counts::default() };
        let mut sectors = Vec::new();
        let mut writes: Vec<(u64, bool)> = Vec::new();
        for (&sector, shadow) in &self.shadows {
            let start = sector::start(sector);
            let is_there = start < len;
            let Left { block, origin, is_newest, is_torn } =
                Place { content: self, inode, sector, shadow, moment, dice, stale }.left();
            if start < self.len() {
                let kept = is_there && is_newest;
                counts.kept += u64::from(kept);
                counts.lost += u64::from(!kept);
                if shadow.dirty {
                    writes.push((shadow.seq, kept));
                    writes.extend(is_torn.then_some((shadow.seq, true)));
                }
            }
            if is_there {
                counts.bytes += self.differing(sector, &block, len);
                counts.garbage += u64::from(origin == Origin::Void && block.iter().any(|&byte| byte != 0));
                sectors.push((sector, block, origin));
            }
        }
        writes.sort_unstable();
        counts.torn = writes
            .chunk_by(|a, b| a.0 == b.0)
            .filter(|write| write.iter().any(|(_, kept)| *kept) && write.iter().any(|(_, kept)| !*kept))
            .count() as u64;
        Survival { len, sectors, counts }
    }

    /// Whether a crash leaves these bytes as the cache shows them, whatever it decides.
    pub fn is_certain(&self, from: u64, to: u64) -> bool {
        from <= to && to <= self.least_len() && self.are_certain(from / SECTOR as u64, from, to)
    }

    /// The least length that there is now, or may be after a crash.
    fn least_len(&self) -> u64 {
        self.durable_len.min(self.len()).min(self.lengths.least())
    }

    /// Whether in all that a crash may leave of sectors from `first` on, these bytes are the same.
    fn are_certain(&self, first: u64, from: u64, to: u64) -> bool {
        self.shadows.range(first..sector::count(to).max(first)).all(|(&sector, shadow)| {
            let Some(durable) = &shadow.durable else { return false };
            let start = sector::start(sector);
            let (a, b) = (from.max(start), to.min(start + SECTOR as u64));
            let shown = self.bytes.get(a as usize..b as usize);
            let older = [&shadow.middle, &shadow.pending].into_iter().flatten().map(|version| &version.block);
            older.chain([durable]).all(|block| block[(a - start) as usize..(b - start) as usize] == *shown)
        })
    }

    fn surviving_len(&self, inode: u64, dice: &Dice) -> Moment {
        let durable = Moment { len: self.durable_len, seq: 0 };
        let Some(seq) = self.lengths.changed() else { return durable };
        let newest = Moment { len: self.len(), seq };
        let draw = dice.draw(About::Length, inode, 0);
        if dice.keeps(seq, draw) {
            return newest;
        }
        let moment = match dice.mode {
            Mode::Nothing | Mode::Everything => None,
            Mode::Until(last) => self.lengths.at(last).map(|at| match at {
                At::After(moment) => moment,
                At::Within(from, to) => Moment { len: self.written_until(last).clamp(from, to.max(from)), seq: last },
            }),
            Mode::Each(_) => match draw.again().below(4) {
                0 => self.lengths.drawn(draw.again().again(), dice.rules.pieces),
                1 => {
                    let sync = self.syncing.filter(|sync| sync.len_changed);
                    sync.map(|sync| Moment { len: sync.len, seq: sync.since })
                }
                _ => None,
            },
        };
        moment.unwrap_or(durable)
    }

    /// The known length of the file at that moment.
    fn written_until(&self, last: u64) -> u64 {
        let kept = self.shadows.iter().filter(|(_, shadow)| shadow.dirty && shadow.seq <= last);
        kept.map(|(&sector, _)| sector::start(sector + 1)).max().unwrap_or(0)
    }

    /// How many of the bytes that the cache shows in a sector are others in `block`.
    fn differing(&self, sector: u64, block: &[u8; SECTOR], len: u64) -> u64 {
        let start = sector::start(sector) as usize;
        let end = (start + SECTOR).min(self.bytes.len()).min(len as usize);
        let shown = self.bytes.get(start..end);
        shown.iter().zip(block).filter(|(a, b)| a != b).count() as u64
    }

    /// The crash happens.
    pub(super) fn apply_crash(&mut self, survival: Survival) {
        self.bytes = survived(std::mem::take(&mut self.bytes), &survival);
        for (sector, _, origin) in &survival.sectors {
            match origin {
                // A misdirected write never reached this sector, so the sector still counts as damaged.
                Origin::Durable | Origin::Void => {}
                Origin::Written { tainted: true } => drop(self.damage.insert(*sector, Damage::Wrong)),
                Origin::Written { tainted: false } => drop(self.damage.remove(sector)),
            }
        }
        self.damage.split_off(&sector::count(survival.len));
        self.shadows.clear();
        self.durable_len = survival.len;
        self.lengths.clear();
        self.syncing = None;
    }
}

/// Applies a survival to the cached bytes.
pub(super) fn survived(mut bytes: Pages, survival: &Survival) -> Pages {
    bytes.resize(survival.len as usize);
    for (sector, block, _) in &survival.sectors {
        sector::put(&mut bytes, *sector, block);
    }
    bytes
}
