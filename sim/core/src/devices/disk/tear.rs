//! Torn writes: the surviving version of a sector, unit by unit.
//!
//! The atomic write unit is a sector of 512 bytes, or by configuration a page of 4096 bytes, a word of 8 bytes or a
//! byte. With a smaller unit, a sector may mix new and old units. With a larger one, all sectors of a page are from the
//! same point in time. With any unit, a page may have been written back as a whole between two of its writes.

use std::collections::BTreeSet;

use check::sort;

use super::content::Content;
use super::crash::Origin;
use super::draws::{CrashDraws, Decision, Mode, split};
use super::lengths::LengthAt;
use super::model::Behaviour;
use super::pages::PAGE;
use super::sector::{self, Block, SECTOR};
use super::shadow::{Shadow, Version};
use crate::base::seed::{Draw, Probability};

/// The probability that a sector with several versions is torn, if the atomic unit is smaller than a sector.
const TORN: f64 = 0.25;

/// The probability that a page was written back between two of its writes, if the crash draws each part's outcome.
const EARLIER: f64 = 0.25;

/// The sequence numbers for a page that was never written back, and for one that was after its last write.
const NEVER: u64 = 0;
const NOW: u64 = u64::MAX;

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
    /// The cached version, with its sequence number.
    Newest(u64),
    Older(&'a Version),
    /// The durable version, or unwritten bytes if there is none.
    Durable,
}

impl<'a> Which<'a> {
    fn seq(self) -> u64 {
        self.span().0
    }

    /// The sequence numbers at which the sector got and lost this version.
    fn span(self) -> (u64, u64) {
        match self {
            Which::Newest(seq) => (seq, NOW),
            Which::Older(version) => (version.seq, version.until),
            Which::Durable => (NEVER, NEVER),
        }
    }

    /// The last of these versions up to a sequence number.
    fn latest(versions: impl Iterator<Item = Which<'a>>, last: u64) -> Which<'a> {
        versions.filter(|which| which.seq() <= last).max_by_key(|which| which.span()).unwrap_or(Which::Durable)
    }
}

/// A file at a crash.
pub(super) struct FileAtCrash<'a> {
    pub content: &'a Content,
    pub inode: u64,
    /// The length that the crash leaves.
    pub moment: LengthAt,
    pub draws: &'a CrashDraws,
    /// Returns the bytes of some other sector of the disk.
    pub stale: &'a dyn Fn(Draw) -> Option<Block>,
}

/// A sector of a file at a crash.
struct SectorAtCrash<'a> {
    file: &'a FileAtCrash<'a>,
    sector: u64,
    shadow: &'a Shadow,
}

impl FileAtCrash<'_> {
    /// The surviving bytes of each sector that has a shadow.
    pub(super) fn survivors(&self) -> Vec<(u64, &Shadow, Survivor)> {
        let sectors = self.content.shadows.iter().map(|(&sector, shadow)| SectorAtCrash { file: self, sector, shadow });
        let sectors = sectors.collect::<Vec<_>>();
        let mut survivors = Vec::new();
        for page in sectors.chunk_by(|a, b| a.sector / sector::PER_PAGE == b.sector / sector::PER_PAGE) {
            let written_back = match self.draws.mode {
                _ if self.is_atomic() && !page[0].may_survive(NOW) => Some(NEVER),
                Mode::Chosen => Some(self.chosen(page)),
                _ => self.drawn(page),
            };
            survivors.extend(page.iter().map(|at| (at.sector, at.shadow, at.survivor(written_back))));
        }
        survivors
    }

    /// Whether a crash keeps the sectors of a page together.
    fn is_atomic(&self) -> bool {
        self.draws.model.atomic > SECTOR
    }

    /// The beginning of the sync in progress, if that writes this page.
    fn syncing_since(&self, page: &[SectorAtCrash]) -> Option<u64> {
        self.content.syncing.and_then(|sync| sync.since_at(page[0].sector))
    }

    /// The sequence numbers at which a page had a version between its durable and its cached one, in order.
    fn earlier_moments(&self, page: &[SectorAtCrash]) -> Vec<u64> {
        let mut moments: Vec<u64> = page.iter().flat_map(|at| at.versions().map(Which::seq)).collect();
        sort::ascending(&mut moments);
        moments.dedup();
        let cached = page.iter().filter(|at| at.shadow.dirty).map(|at| at.shadow.seq).max();
        let is_truncated = page.iter().any(|at| !at.shadow.is_cached());
        moments.pop_if(|last| Some(*last) == cached && !is_truncated);
        moments.retain(|&moment| page.iter().all(|at| at.shadow.remembers(moment)));
        moments
    }

    /// Draws the sequence number at which a page was written back as a whole. `None` leaves each sector to its own
    /// draw.
    fn drawn(&self, page: &[SectorAtCrash]) -> Option<u64> {
        let draw = self.draws.draw(Decision::Page, self.inode, page[0].sector / sector::PER_PAGE);
        // The draws of eight sectors would hardly ever agree on one earlier version.
        if matches!(self.draws.mode, Mode::Each(_)) && split(draw, 1).chance(Probability::new(EARLIER)) {
            let moments = self.earlier_moments(page);
            if let Some(&moment) = moments.get(split(draw, 2).below(moments.len() as u64) as usize) {
                return Some(moment);
            }
        }
        let newest = page.iter().filter(|at| at.shadow.dirty).map(|at| at.shadow.seq).max().unwrap_or(NEVER);
        self.is_atomic().then(|| match (self.draws.mode, self.syncing_since(page)) {
            _ if self.draws.keeps_data(newest, draw) => NOW,
            (Mode::Until(last), _) => {
                self.earlier_moments(page).into_iter().rfind(|&moment| moment <= last).unwrap_or(NEVER)
            }
            (Mode::Each(_), Some(since)) if draw.again().below(2) == 0 => since,
            _ => NEVER,
        })
    }

    /// Chooses the sequence number at which a page was written back, among those that leave different bytes.
    fn chosen(&self, page: &[SectorAtCrash]) -> u64 {
        let mut seen = BTreeSet::new();
        let mut is_new = |&last: &u64| {
            let within = page.iter().filter(|at| sector::start(at.sector) < self.moment.len);
            seen.insert(within.map(|at| at.version(at.until(last)).0).collect::<Vec<_>>())
        };
        let mut groups: Vec<Vec<u64>> = [NEVER, NOW].into_iter().filter(&mut is_new).map(|end| vec![end]).collect();
        // The earlier versions are one alternative, so that they do not crowd the other two out of a sample of states.
        groups.push(self.earlier_moments(page).into_iter().filter(is_new).collect());
        groups.retain(|group| !group.is_empty());
        self.draws.choose(self.draws.choose(groups))
    }
}

impl<'a> SectorAtCrash<'a> {
    /// The surviving bytes: those of the moment at which the page was written back, or else drawn ones.
    fn survivor(&self, written_back: Option<u64>) -> Survivor {
        let draws = self.file.draws;
        let draw = draws.draw(Decision::Sector, self.file.inode, self.sector);
        let which = written_back.map_or_else(|| self.drawn(draw), |last| self.until(last));
        let is_newest = matches!(which, Which::Newest(_));
        let (block, origin) = self.version(which);
        let survivor = Survivor { block, origin, is_newest, is_torn: false };
        let can_tear = draws.model.atomic < SECTOR && matches!(draws.mode, Mode::Each(_));
        if !can_tear || !self.shadow.dirty || !self.may_survive(self.shadow.seq) {
            return survivor;
        }
        match split(draw, 1).chance(Probability::new(TORN)) {
            true => self.torn(survivor, split(draw, 2)),
            false => survivor,
        }
    }

    /// The unsynced versions that may survive.
    fn versions(&self) -> impl Iterator<Item = Which<'a>> + Clone {
        self.versions_among(&self.shadow.older)
    }

    /// As [`Self::versions`], with only these of the overwritten ones.
    fn versions_among(&self, older: &'a [Version]) -> impl Iterator<Item = Which<'a>> + Clone {
        let older = older.iter().chain(&self.shadow.pending).map(Which::Older);
        let newest = self.shadow.dirty.then_some(Which::Newest(self.shadow.seq));
        older.chain(newest).filter(|which| self.may_survive(which.seq()))
    }

    /// The last version up to a sequence number.
    fn until(&self, last: u64) -> Which<'a> {
        Which::latest(self.versions(), last)
    }

    /// Draws one of the versions. The first of the overwritten ones stands for all, since their order is drawn.
    fn drawn(&self, draw: Draw) -> Which<'a> {
        let shadow = self.shadow;
        let draws = self.file.draws;
        let versions = self.versions_among(shadow.older.get(..1).unwrap_or_default());
        match draws.mode {
            _ if shadow.dirty && draws.keeps_data(shadow.seq, draw) && self.may_survive(shadow.seq) => {
                Which::Newest(shadow.seq)
            }
            Mode::Until(last) => Which::latest(versions, last),
            Mode::Each(_) => {
                let older = versions.filter(|which| !matches!(which, Which::Newest(_)));
                let n = draw.again().below(1 + older.clone().count() as u64);
                [Which::Durable].into_iter().chain(older).nth(n as usize).expect("the draw is below their number")
            }
            _ => Which::Durable,
        }
    }

    /// Whether the write `seq` may survive. If the crash undid an earlier truncation, it may only before the cut, or in
    /// the page of the cut.
    fn may_survive(&self, seq: u64) -> bool {
        let FileAtCrash { content, moment, draws, .. } = self.file;
        let has_traces = draws.model.file_system.allows(Behaviour::TruncationTraces);
        let end = sector::start(self.sector + 1).next_multiple_of(draws.model.atomic as u64);
        let limit = |cut: u64| if has_traces { cut.next_multiple_of(PAGE as u64) } else { cut };
        content.lengths.undone(seq, *moment).is_none_or(|cut| end <= limit(cut))
    }

    fn version(&self, which: Which) -> (Block, Origin) {
        let content = self.file.content;
        let shadow = self.shadow;
        let sector = self.sector;
        let (block, seq, origin) = match which {
            Which::Newest(seq) => {
                let origin = Origin::Written { tainted: shadow.tainted };
                (sector::copy(&content.bytes, sector), seq, origin)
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
        let FileAtCrash { content, moment, draws, .. } = *self.file;
        let keeps = content.lengths.left_of(self.sector, seq, moment, draws.model.file_system);
        block[keeps..].fill(0);
        (block, if keeps == 0 { Origin::Written { tainted: false } } else { origin })
    }

    /// The bytes of the sector if it was never written.
    fn unwritten(&self) -> Block {
        let FileAtCrash { content, inode, moment, draws, stale } = *self.file;
        let mut block = sector::zeros();
        if !draws.has_garbage() || content.lengths.is_extension(sector::start(self.sector), moment) {
            return block;
        }
        let draw = draws.draw(Decision::Unwritten, inode, self.sector);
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

    /// Tears the sector: some units are new and the others old.
    fn torn(&self, survivor: Survivor, draw: Draw) -> Survivor {
        let (newest, tainted) = match self.version(Which::Newest(self.shadow.seq)) {
            (block, Origin::Written { tainted }) => (block, tainted),
            (block, _) => (block, false),
        };
        let (older, origin) =
            if survivor.is_newest { self.version(Which::Durable) } else { (survivor.block.clone(), survivor.origin) };
        let unit = self.file.draws.model.atomic;
        let new_first = draw.below(3);
        let at = draw.again().between(1, (SECTOR / unit) as u64 - 1);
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
