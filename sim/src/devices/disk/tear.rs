//! Torn writes: the surviving version of a sector, unit by unit.
//!
//! The atomic write unit is a sector of 512 bytes, or by configuration a page of 4096 bytes, a word of 8 bytes or a
//! byte. With a smaller unit, a sector may mix new and old units. With a larger one, all sectors of a page are from the
//! same point in time.

use super::content::Content;
use super::crash::Origin;
use super::draws::{CrashDraws, Mode, Subject, split};
use super::lengths::LengthAt;
use super::sector::{self, Block, SECTOR};
use super::shadow::{Shadow, Version};
use crate::base::seed::{Draw, Probability};

/// The probability that a sector with several versions is torn, if the atomic unit is smaller than a sector.
const TORN: f64 = 0.25;

/// A sector after a crash.
pub(super) struct Survivor {
    pub block: Block,
    pub origin: Origin,
    /// Whether the bytes equal the cached bytes.
    pub is_newest: bool,
    /// Whether only a part of the cached bytes survived.
    pub is_torn: bool,
}

/// One of a sector's versions.
#[derive(Clone, Copy)]
enum Which<'a> {
    Newest,
    Older(&'a Version),
    /// The durable version, or unwritten bytes if there is none.
    Durable,
}

/// A sector of a file at a crash.
pub(super) struct SectorAtCrash<'a> {
    pub content: &'a Content,
    pub inode: u64,
    pub sector: u64,
    pub shadow: &'a Shadow,
    /// The length that the crash leaves.
    pub moment: LengthAt,
    pub draws: &'a CrashDraws,
    /// Returns the bytes of some other sector of the disk.
    pub stale: &'a dyn Fn(Draw) -> Option<Block>,
}

impl<'a> SectorAtCrash<'a> {
    /// Draws the surviving bytes.
    pub(super) fn survivor(&self) -> Survivor {
        let draw = self.draws.draw(Subject::Sector, self.inode, self.sector);
        let which = if self.draws.model.atomic > SECTOR { self.of_page() } else { self.drawn(draw) };
        let is_newest = matches!(which, Which::Newest);
        let (block, origin) = self.version(which);
        let survivor = Survivor { block, origin, is_newest, is_torn: false };
        let can_tear = self.draws.model.atomic < SECTOR && matches!(self.draws.mode, Mode::Each(_));
        if !can_tear || !self.shadow.dirty || !self.may_survive(self.shadow.seq) {
            return survivor;
        }
        match split(draw, 1).chance(Probability::new(TORN)) {
            true => self.torn(survivor, split(draw, 2)),
            false => survivor,
        }
    }

    /// Draws one of the versions.
    fn drawn(&self, draw: Draw) -> Which<'a> {
        let shadow = self.shadow;
        if shadow.dirty && self.draws.keeps(shadow.seq, draw) && self.may_survive(shadow.seq) {
            return Which::Newest;
        }
        let older =
            [&shadow.middle, &shadow.pending].into_iter().flatten().filter(|version| self.may_survive(version.seq));
        let version = match self.draws.mode {
            Mode::Until(last) => older.filter(|version| version.seq <= last).max_by_key(|version| version.seq),
            Mode::Each(_) => {
                let n = draw.again().below(1 + older.clone().count() as u64);
                older.enumerate().find(|(i, _)| *i as u64 + 1 == n).map(|(_, version)| version)
            }
            Mode::Nothing | Mode::Everything => None,
        };
        version.map_or(Which::Durable, Which::Older)
    }

    /// The version for an atomic page, which is as it is now, as it was when the sync in progress began, or as it is
    /// durable.
    fn of_page(&self) -> Which<'a> {
        let (content, draws, shadow) = (self.content, self.draws, self.shadow);
        let sectors = (draws.model.atomic / SECTOR) as u64;
        let page = self.sector / sectors;
        let end = sector::start((page + 1) * sectors);
        if content.lengths.undone(u64::MAX, self.moment).is_some_and(|cut| cut < end) {
            return Which::Durable;
        }
        let dirty = content.shadows.range(page * sectors..(page + 1) * sectors).filter(|(_, shadow)| shadow.dirty);
        let newest = dirty.map(|(_, shadow)| shadow.seq).max().unwrap_or(0);
        let draw = draws.draw(Subject::Page, self.inode, page);
        if draws.keeps(newest, draw) {
            return if shadow.dirty { Which::Newest } else { Which::Durable };
        }
        let Some(sync) = content.syncing else { return Which::Durable };
        let is_then = match draws.mode {
            Mode::Until(last) => sync.since <= last,
            Mode::Each(_) => draw.again().below(2) == 0,
            Mode::Nothing | Mode::Everything => false,
        };
        match &shadow.pending {
            _ if !is_then => Which::Durable,
            Some(version) => Which::Older(version),
            None if shadow.dirty && shadow.seq <= sync.since => Which::Newest,
            None => Which::Durable,
        }
    }

    /// Whether the write `seq` may survive. It may not if the crash undid an earlier truncation of this sector.
    fn may_survive(&self, seq: u64) -> bool {
        let undone = if self.draws.model.any_length { None } else { self.content.lengths.undone(seq, self.moment) };
        undone.is_none_or(|cut| sector::start(self.sector + 1) <= cut)
    }

    fn version(&self, which: Which) -> (Block, Origin) {
        let (content, shadow, sector) = (self.content, self.shadow, self.sector);
        let (block, seq, origin) = match which {
            Which::Newest => {
                let origin = Origin::Written { tainted: shadow.tainted };
                (sector::copy(&content.bytes, sector), shadow.seq, origin)
            }
            Which::Older(version) => (version.block.clone(), version.seq, Origin::Written { tainted: version.tainted }),
            Which::Durable => match &shadow.durable {
                Some(durable) => (durable.clone(), 0, Origin::Durable),
                None => return (self.unwritten(), Origin::Unwritten),
            },
        };
        self.zero_truncated(block, seq, origin)
    }

    /// Zeroes the bytes that a later, surviving truncation took from this version.
    fn zero_truncated(&self, mut block: Block, seq: u64, origin: Origin) -> (Block, Origin) {
        if self.draws.model.any_length {
            return (block, origin);
        }
        let Some(cut) = self.content.lengths.truncated_to(seq, self.moment) else { return (block, origin) };
        let keeps = cut.saturating_sub(sector::start(self.sector)).min(SECTOR as u64) as usize;
        block[keeps..].fill(0);
        (block, if keeps == 0 { Origin::Written { tainted: false } } else { origin })
    }

    /// The bytes of the sector if it was never written.
    fn unwritten(&self) -> Block {
        let start = sector::start(self.sector);
        if !self.draws.model.any_length && self.content.lengths.is_extension(start, self.moment) {
            return sector::zeros();
        }
        unwritten(self.draws, self.inode, self.sector, self.stale)
    }

    /// Tears the sector: some units are new and the others old.
    fn torn(&self, survivor: Survivor, draw: Draw) -> Survivor {
        let (newest, tainted) = match self.version(Which::Newest) {
            (block, Origin::Written { tainted }) => (block, tainted),
            (block, _) => (block, false),
        };
        let (older, origin) =
            if survivor.is_newest { self.version(Which::Durable) } else { (survivor.block.clone(), survivor.origin) };
        let unit = self.draws.model.atomic;
        let (new_first, at) = (draw.below(3), draw.again().between(1, (SECTOR / unit) as u64 - 1));
        let is_new = |i: u64| match new_first {
            0 => i < at,
            1 => i >= at,
            _ => split(draw, i).0.is_multiple_of(2),
        };
        let mut block = older.clone();
        for (i, (to, from)) in (0..).zip(block.chunks_exact_mut(unit).zip(newest.chunks_exact(unit))) {
            if is_new(i) {
                to.copy_from_slice(from);
            }
        }
        if block == newest || block == older {
            return survivor;
        }
        let tainted = tainted || matches!(origin, Origin::Written { tainted: true });
        Survivor { block, origin: Origin::Written { tainted }, is_newest: false, is_torn: true }
    }
}

/// The bytes of an allocated sector that was never written.
fn unwritten(draws: &CrashDraws, inode: u64, sector: u64, stale: &dyn Fn(Draw) -> Option<Block>) -> Block {
    let mut block = sector::zeros();
    if !draws.is_drawn() {
        return block;
    }
    let draw = draws.draw(Subject::Unwritten, inode, sector);
    match draw.below(4) {
        0 => {
            for (i, word) in (1..).zip(block.chunks_exact_mut(8)) {
                word.copy_from_slice(&split(draw, i).0.to_le_bytes());
            }
        }
        1 => block = stale(draw.again()).unwrap_or(block),
        _ => {}
    }
    block
}
