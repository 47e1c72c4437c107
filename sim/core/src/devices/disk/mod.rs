//! One node's disk: a file system with a page cache, and the effects of crashes and faults on it.
//!
//! The `device` decides the latency and the outcome of an operation, and the [`Disk`] then performs it. A disk consists
//! of a `namespace` (directories, with their unsynced `changes`) and `inode`s. The `content` of an inode has the cached
//! `pages`, a `shadow` for each sector whose durable bytes differ from the cache, and the `lengths` since the last
//! sync. `sync` removes shadows, `crash` resolves them by random `draws` (`tear` for each sector), and `damage`
//! corrupts durable sectors on the `media`. `states` lists all outcomes of a crash, and `fork` turns one into a second
//! disk. `space` counts the used sectors. The `model` says what each file system may do. `losses` tells the trace
//! what a crash takes. `permissions` says who may use a file. `export` copies the files to the host.
//! `snapshot` keeps an earlier copy of the disk, and `wipe` destroys all of its files or some.

mod changes;
mod config;
mod content;
mod crash;
mod damage;
mod device;
mod draws;
mod export;
mod fork;
mod inode;
mod lengths;
mod losses;
mod media;
mod metadata;
mod model;
mod namespace;
mod pages;
pub(crate) mod path;
mod permissions;
mod sector;
mod shadow;
mod snapshot;
mod space;
mod states;
mod sync;
mod tear;
#[cfg(test)]
mod tests;
mod wipe;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::{Rc, Weak};
use std::task::Waker;

pub use changes::{DirNo, Entry};
pub use config::{DiskConfig, DiskPatch};
pub(crate) use content::Content;
pub(crate) use crash::Counts;
pub use device::Transfers;
pub(crate) use device::{Operation, Synced, Timing, Waiting};
pub(crate) use inode::{Handle, Inode};
pub use metadata::{Attributes, Metadata, Owner};
pub use model::FileSystem;
pub(crate) use pages::Pages;
pub use path::{path_from_bytes, path_to_bytes};
pub use permissions::Caller;
pub(crate) use shadow::WriteStamp;
pub use states::{ChosenState, CrashStates};
pub use wipe::Leftover;

use crate::base::seed::{Draw, GOLDEN_RATIO, Key, Purpose, Seed, fold};
use crate::trace::digest::hash_bytes;
use crash::{Survival, survived};
use device::Device;
use draws::{CrashDraws, CrashModel, Mode};
use model::Behaviour;
use namespace::Namespace;
pub(crate) use namespace::{DIRECTORY_MODE, Tree};
pub use namespace::{Dentry, Follow, ROOT, Rename};
use sector::Block;
use snapshot::Snapshot;
use space::Space;

/// Selects how much unsynced data a crash state loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// All unsynced data is lost. The crash state may contain old directory entries and data that a different crash
    /// would replace; see [`survives`](crate::api::fs::survives).
    Everything,
    /// Nothing is lost.
    Nothing,
    /// A random outcome of a crash, determined by the given number.
    Drawn(u64),
}

/// What a sync of a file saves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncKind {
    /// The data and all metadata, as fsync(2) does.
    All,
    /// The data, and the metadata that is needed to read it, as fdatasync(2) does.
    Data,
}

/// A file system on its device.
pub struct Disk {
    /// The timing and the faults of its operations.
    pub device: Device,
    /// The paths that programs have removed from the read-only layer below the disk, without their first slash.
    pub whiteouts: BTreeSet<String>,
    key: Key,
    /// The last sequence number: each write and each directory operation has one.
    sequence: u64,
    /// The sequence number up to which syncs have committed the journal. 0 if the model has no common journal.
    committed: u64,
    /// The last inode number.
    created: u64,
    crashes: u64,
    model: CrashModel,
    space: Rc<Space>,
    namespace: Namespace,
    /// The files of `O_TMPFILE` that may get a name.
    unnamed: Vec<Weak<Inode>>,
    /// The lengths of the files that a wipe or a restore destroyed.
    wiped: BTreeMap<String, u64>,
    snapshot: Option<Box<Snapshot>>,
}

/// The outcome of a crash.
struct Outcome {
    changes: BTreeSet<u64>,
    files: BTreeMap<u64, (Rc<Inode>, Survival)>,
    counts: Counts,
}

/// The error that a real file system gives with this `errno`.
pub(crate) fn os_error(errno: i32) -> io::Error {
    io::Error::from_raw_os_error(errno)
}

/// Draws one of the clean sectors of all files, whose bytes a block that was never written can show after a crash.
fn stale_block(inodes: &BTreeMap<u64, Rc<Inode>>, draw: Draw) -> Option<Block> {
    let contents = || inodes.values().map(|inode| inode.content.borrow());
    let mut n = draw.below(contents().map(|content| content.clean_sectors()).sum());
    for content in contents() {
        match n.checked_sub(content.clean_sectors()) {
            Some(rest) => n = rest,
            None => return content.durable_block(content.clean_sector(n)),
        }
    }
    None
}

/// Separates the draws of crash states from the draws of crashes.
const CRASH_STATE_DRAWS: u64 = 1 << 48;

/// Separates the order of listings from both.
const LISTING_DRAWS: u64 = 1 << 49;

/// Likewise for the contents of snapshots.
const SNAPSHOT_DRAWS: u64 = 1 << 50;

/// Likewise for the choice of a directory to wipe.
const WIPE_DRAWS: u64 = 1 << 51;

impl Disk {
    /// The empty disk of the node with this name.
    pub(crate) fn new(seed: Seed, node: &str, config: DiskConfig) -> Disk {
        Disk {
            device: Device::new(seed.key(Purpose::Device, node), config),
            whiteouts: BTreeSet::new(),
            key: seed.key(Purpose::Disk, node),
            sequence: 0,
            committed: 0,
            created: 0,
            crashes: 0,
            model: config.crash_model(),
            space: Space::new(config.model, config.capacity.bytes()),
            namespace: Namespace::new(config.model),
            unnamed: Vec::new(),
            wiped: BTreeMap::new(),
            snapshot: None,
        }
    }

    /// The sequence number of the next write, with a draw.
    #[inline]
    pub(crate) fn stamp(&mut self) -> WriteStamp {
        self.sequence += 1;
        WriteStamp { seq: self.sequence, draw: self.key.draw(0, self.sequence) }
    }

    /// As [`Disk::stamp`], or the error of a file system that a failed commit of its journal has ended.
    #[inline]
    pub(crate) fn begin_change(&mut self) -> io::Result<WriteStamp> {
        if self.device.aborted.is_none() { Ok(self.stamp()) } else { Err(self.refusal()) }
    }

    /// Fails if the file system has shut down. One that is only read-only mostly answers reads.
    #[inline]
    pub(crate) fn check_readable(&mut self) -> io::Result<()> {
        let fails = self.device.aborted.is_some() && self.refusal().raw_os_error() == Some(libc::EIO);
        if fails { Err(os_error(libc::EIO)) } else { Ok(()) }
    }

    /// What a sync answers if the file system has ended. It saves nothing then, even if it succeeds.
    pub(crate) fn sync_after_abort(&mut self) -> Option<io::Result<()>> {
        let is_read_only = self.device.aborted? == libc::EROFS;
        Some(if is_read_only && self.does(Behaviour::ReadOnlySyncSucceeds) { Ok(()) } else { Err(self.refusal()) })
    }

    /// The error of a file system that has ended.
    #[cold]
    fn refusal(&mut self) -> io::Error {
        let is_eio = self.device.aborted == Some(libc::EIO) || self.does(Behaviour::ReadOnlyFailsWithEio);
        os_error(if is_eio { libc::EIO } else { libc::EROFS })
    }

    fn does(&mut self, behaviour: Behaviour) -> bool {
        let draw = self.stamp().draw;
        self.space.model.does(behaviour, draw)
    }

    /// The size and the free space in bytes, as statfs(2) tells them. An unlimited disk shows 1 TiB.
    pub fn usage(&self) -> (u64, u64) {
        let size = Some(self.device.effective.capacity.bytes()).filter(|size| *size < u64::MAX).unwrap_or(1 << 40);
        (size, self.space.limit.get().min(size).saturating_sub(self.space.used()))
    }

    /// The file system that it models.
    pub fn file_system(&self) -> FileSystem {
        self.space.model
    }

    /// Gives a disk that has never been used another file system. Its active faults remain.
    pub fn format(&mut self, now: u64, model: FileSystem) {
        assert_eq!(self.created, 0, "the disk has had files");
        self.namespace = Namespace::new(model);
        self.space = Space::new(model, self.space.limit.get());
        let waiting = self.rebase(now, DiskConfig { model, ..self.device.base });
        assert!(waiting.is_empty(), "an unused disk has no operations");
    }

    /// The sequence number of the last write.
    pub(crate) fn written(&self) -> u64 {
        self.sequence
    }

    fn number(&mut self) -> u64 {
        self.created += 1;
        self.created
    }

    /// Checks the invariants of the namespace, of the page cache, and of the accounting of space.
    pub(crate) fn assert_invariants(&self) {
        self.namespace.assert_invariants();
        let mut allocated = 0;
        for inode in self.namespace.inodes().values() {
            let content = inode.content.borrow();
            content.assert_invariants(self.sequence);
            if inode.links.get() > 0 {
                allocated += content.allocated();
            }
        }
        // Open files without a name take space too.
        assert!(allocated <= self.space.used(), "the files take more space than the disk has accounted for");
    }

    // ---- directories ------------------------------------------------------------------------------------------

    /// Its directories.
    pub fn namespace(&self) -> &Namespace {
        &self.namespace
    }

    /// The place of a name in the listings of a directory. It is drawn once for a run, as a hash of the name is.
    pub fn rank(&self, dir: DirNo, name: &str) -> u64 {
        self.key.draw(hash_bytes(name.as_bytes()), LISTING_DRAWS ^ dir).0
    }

    /// Makes the changes up to `since` durable: those of a directory, or with `None` all.
    pub(crate) fn sync_dir(&mut self, dir: Option<DirNo>, since: u64) -> u64 {
        let saved = match dir {
            Some(dir) => self.namespace.sync(dir, since),
            None => self.namespace.commit_all(|change| change.first <= since),
        };
        // `ext4_fsync_journal` forces a commit for a directory, even if that has not changed.
        self.commit_journal(if self.space.model.allows(Behaviour::DirectorySyncSkipsJournal) { 0 } else { since });
        saved
    }

    /// Ends the successful sync of a file. Some file systems save its name too, and changes of other files.
    pub(crate) fn sync_metadata(&mut self, inode: &Inode, since: u64, kind: SyncKind) {
        self.namespace.sync_name(inode.number, since, kind);
        self.commit_journal(inode.content.borrow().journaled);
    }

    /// Commits the journal up to a sequence number, and at least up to the last durable change of a name. That saves
    /// the earlier directory operations and changes of lengths, whatever their files.
    ///
    /// A change between that point and the sync stays uncommitted: the kernel may have committed the earlier ones in
    /// the background, and the sync then has nothing to wait for.
    fn commit_journal(&mut self, until: u64) {
        if !self.space.model.allows(Behaviour::SetLenOutOfOrder) {
            self.namespace.commit_all(|change| change.first <= until);
            self.committed = self.committed.max(until).max(self.namespace.last_committed);
        }
    }

    /// Makes everything durable at once. That completes the syncs in progress.
    pub fn sync_all(&mut self) {
        self.namespace.commit_all(|_| true);
        for inode in self.namespace.inodes().values() {
            let mut content = inode.content.borrow_mut();
            content.abandon_sync();
            content.begin_sync(self.sequence, None);
            content.finish_sync();
        }
    }

    /// The files that have unsynced writes, each with a path if it has one.
    pub(crate) fn dirty_files(&self) -> Vec<(String, Rc<Inode>)> {
        let unnamed = self.unnamed.iter().filter_map(Weak::upgrade).map(|inode| (String::new(), inode));
        let files = unnamed.chain(self.namespace.cached());
        let dirty = files.filter(|(_, inode)| inode.content.borrow().unsynced().next().is_some());
        dirty.map(|file| (file.1.number, file)).collect::<BTreeMap<_, _>>().into_values().collect()
    }

    // ---- crashes ----------------------------------------------------------------------------------------------

    /// The draws of a crash with this number, or the choices that lead to a state.
    fn draws(&self, key: Key, crash: u64, state: Option<&ChosenState>) -> CrashDraws {
        if let Some(state) = state {
            return CrashDraws::chosen(state.choices.clone(), self.model);
        }
        let mut first = self.sequence;
        let mut last = 0;
        let mut see = |seq: u64| (first, last) = (first.min(seq), last.max(seq));
        for inode in self.namespace.inodes().values() {
            inode.content.borrow().unsynced().for_each(&mut see);
        }
        self.namespace.unsynced().for_each(&mut see);
        CrashDraws::drawn(key, crash, (first, last), self.model)
    }

    fn outcome(&self, draws: &CrashDraws) -> Outcome {
        let inodes = self.namespace.inodes();
        let stale = |draw| stale_block(&inodes, draw);
        let changes = self.surviving_changes(draws);
        let mut counts = Counts { kept_dir_ops: changes.len() as u64, ..Counts::default() };
        counts.lost_dir_ops = self.namespace.unsynced().count() as u64 - counts.kept_dir_ops;
        // A choice about a file that is gone would only repeat states.
        let left = (draws.mode == Mode::Chosen).then(|| self.namespace.reachable_after(&changes));
        let left: Option<BTreeSet<u64>> = left.map(|entries| entries.iter().map(|(.., number)| *number).collect());
        let mut files = BTreeMap::new();
        let nothing = CrashDraws::fixed(Mode::Nothing, self.model);
        for (&number, inode) in &inodes {
            let draws = if left.as_ref().is_none_or(|left| left.contains(&number)) { draws } else { &nothing };
            let survival = inode.content.borrow().survival(number, self.committed, draws, &stale);
            counts.add(&survival.counts);
            files.insert(number, (inode.clone(), survival));
        }
        Outcome { changes, files, counts }
    }

    /// The unsynced directory operations that survive.
    fn surviving_changes(&self, draws: &CrashDraws) -> BTreeSet<u64> {
        self.namespace.survivors(|seq| draws.keeps(seq, draws.draw(draws::Decision::Name, seq, 0)))
    }

    /// Loses power, with this outcome or a drawn one. Returns the effects, and a hash of the surviving data.
    pub(crate) fn crash(&mut self, state: Option<&ChosenState>) -> (Counts, u64) {
        self.device.busy_until = 0;
        self.device.reads = Transfers::default();
        self.device.syncs = Transfers::default();
        self.device.aborted = None;
        self.crashes += 1;
        let outcome = self.outcome(&self.draws(self.key, self.crashes, state));
        self.namespace.apply_crash(&outcome.changes);
        let mut hash = outcome.changes.iter().fold(0, |hash, &id| fold(hash ^ id, GOLDEN_RATIO));
        for (number, (inode, survival)) in outcome.files {
            hash = fold(hash ^ number, survival.len ^ GOLDEN_RATIO);
            for (sector, block, _) in &survival.sectors {
                hash = fold(hash ^ sector, hash_bytes(&**block) ^ GOLDEN_RATIO);
            }
            inode.content.borrow_mut().apply_crash(survival);
        }
        // Files that only a stale handle keeps alive no longer take space.
        self.space = Space::new(self.space.model, self.space.limit.get());
        for inode in self.namespace.inodes().values() {
            let extents = &mut inode.content.borrow_mut().extents;
            *extents = extents.clone_to(&self.space);
        }
        self.assert_invariants();
        (outcome.counts, hash)
    }

    /// The files after a crash.
    pub(crate) fn files_after_loss(&self, loss: Loss) -> Tree<Pages> {
        match loss {
            Loss::Everything => self.files_after(&CrashDraws::fixed(Mode::Nothing, self.model)),
            Loss::Drawn(i) => self.files_after(&self.draws(self.key, CRASH_STATE_DRAWS ^ i, None)),
            Loss::Nothing => self.namespace.cached_tree().with_contents(|inode| inode.content.borrow().bytes.clone()),
        }
    }

    /// The files in one of the [`Disk::crash_states`].
    pub(crate) fn files_in_state(&self, state: &ChosenState) -> Tree<Pages> {
        self.files_after(&CrashDraws::chosen(state.choices.clone(), self.model))
    }

    fn files_after(&self, draws: &CrashDraws) -> Tree<Pages> {
        let outcome = self.outcome(draws);
        let bytes = |inode: &Inode| survived(inode.content.borrow().bytes.clone(), &outcome.files[&inode.number].1);
        self.namespace.after(&outcome.changes).with_contents(bytes)
    }

    /// A range of the durable bytes of a file; `None` if the file or the range is not durable.
    pub(crate) fn durable(&self, path: &str, from: u64, to: u64) -> Option<Vec<u8>> {
        self.namespace.durable_file(path)?.content.borrow().durable_bytes(from, to)
    }

    /// Whether every crash outcome preserves this range of a file.
    pub(crate) fn survives(&self, path: &str, from: u64, to: u64) -> bool {
        self.namespace.surviving_file(path).is_some_and(|inode| inode.content.borrow().survives(from, to))
    }

    /// The atomic write unit, in bytes.
    pub(crate) fn atomic(&self) -> usize {
        self.model.atomic
    }

    // ---- settings ---------------------------------------------------------------------------------------------

    /// Reseeds the disk of this node.
    pub fn reseed(&mut self, seed: Seed, node: &str) {
        self.key = seed.key(Purpose::Disk, node);
        self.device.key = seed.key(Purpose::Device, node);
    }

    /// Applies the patch of a fault, or removes it with `None`. Returns the wakers of operations whose timing may have
    /// changed.
    pub(crate) fn patch(&mut self, now: u64, fault: u32, set: Option<DiskPatch>, files: Option<String>) -> Vec<Waker> {
        let wakers = self.device.patch(now, fault, set.map(|set| device::Patch { fault, files, set }));
        self.follow_device();
        wakers
    }

    /// The faults that are limited to some files, and that match one of the present names of the file with this inode.
    /// A directory has only its path.
    #[inline]
    pub(crate) fn limited_faults(&self, path: &str, inode: Option<u64>) -> Vec<u32> {
        if self.device.patches.iter().all(|patch| patch.files.is_none()) {
            return Vec::new();
        }
        let files = self.namespace.cached().into_iter().filter(|(_, file)| Some(file.number) == inode);
        let names = if inode.is_some() { files.map(|(name, _)| name).collect() } else { vec![path::normal(path)] };
        let matches = |files: &str| names.iter().any(|name| path::matches(files, name));
        let patches = self.device.patches.iter().filter(|patch| patch.files.as_deref().is_some_and(matches));
        patches.map(|patch| patch.fault).collect()
    }

    /// Replaces the settings below all patches. Returns the wakers of operations whose timing may have changed.
    pub(crate) fn rebase(&mut self, now: u64, base: DiskConfig) -> Vec<Waker> {
        let wakers = self.device.rebase(now, base);
        self.follow_device();
        wakers
    }

    fn follow_device(&mut self) {
        self.space.limit.set(self.device.limit());
        self.model = self.device.effective.crash_model();
    }

    /// Leaves only `free` bytes for a fault, or ends the fault with `None`.
    pub(crate) fn fill(&mut self, fault: u32, free: Option<u64>) {
        self.device.full.retain(|(owner, _)| *owner != fault);
        self.device.full.extend(free.map(|free| (fault, self.space.used().saturating_add(free))));
        self.space.limit.set(self.device.limit());
    }
}
