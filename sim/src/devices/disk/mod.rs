//! One node's disk: names and files, and the effects of crashes and faults on them.
//!
//! The `device` decides the duration and the success of an operation, and the [`Disk`] then performs the operation. A
//! disk consists of `names` (directories, with their unsynced `changes`) and `inode`s. The `content` of an inode has
//! the `pages` of the cache, a `shadow` for each sector whose durable bytes differ from the cache, and the `lengths`
//! since the last sync. `sync` removes shadows, `crash` resolves them by rolling `dice` (`tear` for each sector), and
//! `damage` hits durable sectors on the `platter`. `fork` makes a second disk from the outcome of a crash.

mod changes;
mod config;
mod content;
mod crash;
mod damage;
mod device;
mod dice;
pub(crate) mod error;
mod fork;
mod inode;
mod lengths;
mod names;
mod pages;
pub(crate) mod path;
mod platter;
mod sector;
mod shadow;
mod space;
mod sync;
mod tear;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::task::Waker;

pub(crate) use changes::Entry;
pub use config::{DiskConfig, DiskPatch, FailedSync, Lengths};
pub(crate) use crash::Counts;
pub(crate) use device::{Operation, Synced, Timing, Waiting};
pub(crate) use inode::Inode;
pub use inode::Metadata;
pub(crate) use pages::Pages;

use crate::base::seed::{Draw, Key, Purpose, SPREAD, Seed, fold};
use crate::trace::digest::hash_bytes;
use crash::{Survival, survived};
use device::Device;
use dice::{Dice, Mode, Rules};
use names::Names;
use sector::Block;
use shadow::Stamp;
use space::Space;

/// The fate of unsynced data in a crash image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// All unsynced data is lost. The image may have old names and bytes that another crash would replace: see
    /// [`survives`](crate::fs::survives).
    Everything,
    /// Nothing is lost.
    Nothing,
    /// A drawn outcome of a crash. Each number gives its own outcome.
    Drawn(u64),
}

/// A file system on its device.
pub(crate) struct Disk {
    pub device: Device,
    key: Key,
    /// How much was written so far: each write and each change of a name has a number.
    sequence: u64,
    /// How many files and directories there were.
    created: u64,
    crashes: u64,
    rules: Rules,
    space: Rc<Space>,
    names: Names,
    /// The lengths of the files that a wipe took.
    wiped: BTreeMap<String, u64>,
}

/// The outcome of a crash.
struct Outcome {
    changes: BTreeSet<u64>,
    files: BTreeMap<u64, (Rc<Inode>, Survival)>,
    counts: Counts,
}

/// Separates the draws of images from the draws of crashes.
const OF_IMAGES: u64 = 1 << 48;

impl Disk {
    /// The empty disk of the node with this name.
    pub fn new(seed: Seed, node: &str, config: DiskConfig) -> Disk {
        Disk {
            device: Device::new(seed.key(Purpose::Device, node), config),
            key: seed.key(Purpose::Disk, node),
            sequence: 0,
            created: 0,
            crashes: 0,
            rules: config.rules(),
            space: Rc::new(Space::new(config.capacity.bytes())),
            names: Names::default(),
            wiped: BTreeMap::new(),
        }
    }

    /// The sequence number of the next write, with a draw.
    #[inline]
    pub fn stamp(&mut self) -> Stamp {
        self.sequence += 1;
        Stamp { seq: self.sequence, draw: self.key.draw(0, self.sequence) }
    }

    /// The sequence number of the last write.
    pub fn written(&self) -> u64 {
        self.sequence
    }

    fn number(&mut self) -> u64 {
        self.created += 1;
        self.created
    }

    // ---- names ------------------------------------------------------------------------------------------------

    pub fn names(&self) -> &Names {
        &self.names
    }

    /// Creates a file where there is none.
    pub fn create(&mut self, path: &str) -> io::Result<Rc<Inode>> {
        let inode = Inode::new(self.number(), &self.space);
        let seq = self.stamp().seq;
        self.names.create(path, inode.clone(), seq)?;
        Ok(inode)
    }

    pub fn metadata(&self, path: &str) -> io::Result<Metadata> {
        Ok(match self.names.find(path)? {
            Entry::File(inode) => inode.metadata(),
            Entry::Dir(number) => Metadata { len: 0, is_dir: true, inode: number },
        })
    }

    pub fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let seq = self.stamp().seq;
        self.names.rename(from, to, seq)
    }

    pub fn remove_file(&mut self, path: &str) -> io::Result<()> {
        let seq = self.stamp().seq;
        self.names.remove_file(path, seq)
    }

    pub fn create_dir(&mut self, path: &str) -> io::Result<()> {
        let (number, seq) = (self.number(), self.stamp().seq);
        self.names.create_dir(path, number, seq)
    }

    pub fn remove_dir(&mut self, path: &str) -> io::Result<()> {
        let seq = self.stamp().seq;
        self.names.remove_dir(path, seq)
    }

    /// Creates a directory and its missing ancestors.
    pub fn create_dir_all(&mut self, path: &str) -> io::Result<()> {
        let is_dir = |disk: &Disk| disk.names.directory(path).is_ok();
        match self.create_dir(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(_) if is_dir(self) => return Ok(()),
            done => return done,
        }
        if let Some(above) = path::parent(path) {
            self.create_dir_all(above)?;
        }
        self.create_dir(path)
    }

    /// Makes a directory's changes up to `since` durable.
    pub fn sync_names(&mut self, dir: u64, since: u64) -> u64 {
        self.names.sync(dir, since)
    }

    // ---- crashes ----------------------------------------------------------------------------------------------

    fn outcome(&self, dice: impl FnOnce((u64, u64)) -> Dice) -> Outcome {
        let inodes = self.names.inodes();
        let (mut first, mut last) = (self.sequence, 0);
        let mut see = |seq: u64| (first, last) = (first.min(seq), last.max(seq));
        inodes.values().for_each(|inode| inode.content.borrow().unsynced().for_each(&mut see));
        self.names.unsynced().for_each(&mut see);
        let dice = dice((first, last));

        let sectors: Vec<u64> = inodes.values().map(|inode| inode.content.borrow().clean_sectors()).collect();
        let stale = |draw: Draw| {
            let mut n = draw.below(sectors.iter().sum());
            for (inode, &sectors) in inodes.values().zip(&sectors) {
                if n < sectors {
                    let content = inode.content.borrow();
                    return content.on_platter(content.clean_sector(n));
                }
                n -= sectors;
            }
            None::<Block>
        };
        let changes = self.names.survivors(|seq| {
            let draw = dice.draw(dice::About::Name, seq, 0);
            dice.keeps(seq, draw)
        });
        let mut counts = Counts { kept_names: changes.len() as u64, ..Counts::default() };
        counts.lost_names = self.names.unsynced().count() as u64 - counts.kept_names;
        let mut files = BTreeMap::new();
        for (&number, inode) in &inodes {
            let survival = inode.content.borrow().survival(number, &dice, &stale);
            counts.add(&survival.counts);
            files.insert(number, (inode.clone(), survival));
        }
        Outcome { changes, files, counts }
    }

    /// Loses power. Returns the effects, and a hash of the surviving data.
    pub fn crash(&mut self) -> (Counts, u64) {
        self.device.busy_until = 0;
        self.crashes += 1;
        let outcome = self.outcome(|span| Dice::drawn(self.key, self.crashes, span, self.rules));
        self.names.apply_crash(&outcome.changes);
        let mut hash = outcome.changes.iter().fold(0, |hash, &id| fold(hash ^ id, SPREAD));
        for (number, (inode, survival)) in outcome.files {
            hash = fold(hash ^ number, survival.len ^ SPREAD);
            for (sector, block, _) in &survival.sectors {
                hash = fold(hash ^ sector, hash_bytes(&**block) ^ SPREAD);
            }
            inode.content.borrow_mut().apply_crash(survival);
        }
        // Handles that are still around count no more.
        self.space = Rc::new(Space::new(self.space.limit()));
        for inode in self.names.inodes().values() {
            inode.content.borrow_mut().move_to(&self.space);
        }
        (outcome.counts, hash)
    }

    /// The disk is replaced by an empty one.
    pub fn wipe(&mut self) {
        self.device.empty = true;
        for (path, inode) in self.names.after(&BTreeSet::new()) {
            let len = self.wiped.entry(path).or_default();
            *len = inode.content.borrow().durable_len.max(*len);
        }
        self.names = Names::default();
        self.space = Rc::new(Space::new(self.space.limit()));
    }

    /// The files after a crash.
    pub fn image(&self, loss: Loss) -> Vec<(String, Pages)> {
        let dice = |span| match loss {
            Loss::Everything | Loss::Nothing => Dice::fixed(Mode::Nothing, self.rules),
            Loss::Drawn(i) => Dice::drawn(self.key, OF_IMAGES ^ i, span, self.rules),
        };
        if loss == Loss::Nothing {
            let files = self.names.cached();
            return files.into_iter().map(|(path, inode)| (path, inode.content.borrow().bytes.clone())).collect();
        }
        let outcome = self.outcome(dice);
        let files = self.names.after(&outcome.changes).into_iter().map(|(path, inode)| {
            let (_, survival) = &outcome.files[&inode.number];
            (path, survived(inode.content.borrow().bytes.clone(), survival))
        });
        files.collect()
    }

    /// The part of a file that is sure to be there after a crash; none if it is not sure to be there.
    pub fn durable(&self, path: &str, from: u64, to: u64) -> Option<Vec<u8>> {
        let inode = self.names.durable_file(path)?;
        let content = inode.content.borrow();
        content.durable_bytes(from, to)
    }

    /// Whether a crash leaves a part of a file as it is read now, whatever it decides.
    pub fn is_certain(&self, path: &str, from: u64, to: u64) -> bool {
        self.names.certain_file(path).is_some_and(|inode| inode.content.borrow().is_certain(from, to))
    }

    /// The bytes that are never torn.
    pub fn atomic(&self) -> usize {
        self.rules.atomic
    }

    // ---- settings ---------------------------------------------------------------------------------------------

    /// Gives the disk of this node the draws of another seed.
    pub fn reseed(&mut self, seed: Seed, node: &str) {
        self.key = seed.key(Purpose::Disk, node);
        self.device.key = seed.key(Purpose::Device, node);
    }

    /// Applies the patch of a fault, or removes it with `None`. Returns the wakers of operations whose timing may have
    /// changed.
    pub fn patch(&mut self, now: u64, fault: u32, patch: Option<DiskPatch>) -> Vec<Waker> {
        let wakers = self.device.patch(now, fault, patch);
        self.space.set_limit(self.device.limit());
        self.rules = self.device.effective.rules();
        wakers
    }

    /// Leaves only `free` bytes for a fault, or ends the fault with `None`.
    pub fn fill(&mut self, fault: u32, free: Option<u64>) {
        self.device.full.retain(|(owner, _)| *owner != fault);
        self.device.full.extend(free.map(|free| (fault, self.space.used().saturating_add(free))));
        self.space.set_limit(self.device.limit());
    }
}
