//! The namespace: the cached and the durable directory tree, and the changes between the two.
//!
//! `lookup` resolves paths, and `operations` creates, removes and moves names. `invariants` checks the result.
//! `losses` describes what a crash takes.

mod invariants;
mod lookup;
mod losses;
mod operations;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

pub use lookup::{Dentry, Follow};
pub(crate) use operations::DIRECTORY_MODE;
pub use operations::Rename;

use check::sort;

use super::changes::{Change, Changes, DirNo, Entry, EntryUpdate};
use super::inode::Inode;
use super::metadata::{Attributes, S_IFDIR};
use super::model::{Behaviour, FileSystem};
use super::pages::Pages;
use super::{SyncKind, path};

type Entries = BTreeMap<Rc<str>, Entry>;

/// A directory.
#[derive(Debug, Default)]
struct Directory {
    cached: Entries,
    durable: Entries,
    /// The parent in the cached tree.
    parent: DirNo,
    /// The last unsynced change of each entry.
    pending: BTreeMap<Rc<str>, u64>,
    /// The change that linked it into its parent, if that is unsynced.
    linked: Option<u64>,
    /// The inode number that stat(2) reports, if it is a copy that keeps that of its original.
    original: Option<u64>,
    attributes: Cell<Attributes>,
}

impl Directory {
    fn new(attributes: Attributes) -> Directory {
        Directory { attributes: Cell::new(attributes), ..Directory::default() }
    }
}

/// What a new change depends on besides the changes of its own entries. See [`Change`].
#[derive(Default)]
struct Dependencies {
    after: BTreeSet<u64>,
    anchors: Vec<u64>,
}

/// All that is below the root, in the order of the paths.
pub(crate) struct Tree<File> {
    pub files: Vec<(String, File)>,
    pub directories: Vec<String>,
}

impl Tree<Rc<Inode>> {
    /// The tree with these bytes in its files.
    pub(super) fn image(self, bytes: impl Fn(&Inode) -> Pages) -> Tree<Pages> {
        let files = self.files.into_iter().map(|(path, inode)| (path, inode.in_image(bytes(&inode))));
        Tree { files: files.collect(), directories: self.directories }
    }
}

/// The number of the root directory.
pub const ROOT: DirNo = 0;

/// All directories of a disk.
#[derive(Debug)]
pub struct Namespace {
    model: FileSystem,
    dirs: BTreeMap<DirNo, Directory>,
    changes: Changes,
    /// Whether a removed directory may not have been freed yet.
    has_garbage: bool,
    /// The sequence number of the latest change that is durable.
    pub(super) last_committed: u64,
}

impl Namespace {
    pub(super) fn new(model: FileSystem) -> Namespace {
        let dirs = BTreeMap::from([(ROOT, Directory::new(Attributes::new(S_IFDIR | DIRECTORY_MODE, 0)))]);
        Namespace { model, dirs, changes: Changes::default(), has_garbage: false, last_committed: 0 }
    }

    /// The directory and its ancestors.
    fn ancestors(&self, dir: DirNo) -> impl Iterator<Item = DirNo> {
        std::iter::successors(Some(dir), |dir| Some(self.dirs.get(dir).filter(|_| *dir != ROOT)?.parent))
    }

    // ---- updates ----------------------------------------------------------------------------------------------

    /// Applies a change to the cache. The change depends on the last changes of its entries, and on `others`.
    fn change(&mut self, seq: u64, sets: Vec<EntryUpdate>, others: Dependencies) {
        let Dependencies { mut after, mut anchors } = others;
        if !self.model.allows(Behaviour::SyncOrphansEntries) {
            after.extend(anchors.drain(..));
        }
        if !self.model.allows(Behaviour::NamesOutOfOrder) {
            after.extend(self.changes.last());
        }
        let is_creation = match &sets[..] {
            [EntryUpdate { value: Some(Entry::File(inode)), .. }] => inode.links.get() == 0,
            sets => matches!(sets, [EntryUpdate { value: Some(_), .. }]),
        };
        let mut replaced = Vec::new();
        for EntryUpdate { dir, name, value } in &sets {
            if let Some(Entry::Dir(below)) = value
                && let Some(below) = self.dirs.get_mut(below)
            {
                below.parent = *dir;
                below.linked = Some(seq);
            }
            let Some(dir) = self.dirs.get_mut(dir) else { continue };
            after.extend(dir.pending.insert(name.clone(), seq));
            if let Some(Entry::File(inode)) = value {
                inode.links.update(|links| links + 1);
            }
            replaced.extend(match value {
                Some(entry) => dir.cached.insert(name.clone(), entry.clone()),
                None => dir.cached.remove(name),
            });
        }
        for entry in &replaced {
            if let Entry::File(inode) = entry {
                inode.links.update(|links| links - 1);
                inode.free_if_unused();
            }
        }
        let after = after.into_iter().filter(|&before| before != seq).collect();
        let unlinks = replaced.last().map(Entry::number);
        self.changes.add(seq, Change { first: seq, sets, after, anchors, is_creation, unlinks });
        let dirs = &self.dirs;
        if self.changes.merge(|set| dirs.get(&set.dir).is_some_and(|dir| dir.durable.contains_key(&set.name))) {
            self.index_changes();
        }
    }

    fn index_changes(&mut self) {
        for dir in self.dirs.values_mut() {
            dir.pending.clear();
            dir.linked = None;
        }
        for (id, change) in self.changes.iter() {
            for set in &change.sets {
                if let Some(Entry::Dir(below)) = &set.value
                    && let Some(below) = self.dirs.get_mut(below)
                {
                    below.linked = Some(id);
                }
                if let Some(dir) = self.dirs.get_mut(&set.dir) {
                    dir.pending.insert(set.name.clone(), id);
                }
            }
        }
    }

    // ---- syncs and crashes ------------------------------------------------------------------------------------

    /// Makes a directory's changes up to `since` durable. Returns their number.
    pub(crate) fn sync(&mut self, dir: DirNo, since: u64) -> u64 {
        let own = self.sync_name(dir, since, SyncKind::All);
        own + self.commit_all(|change| change.first <= since && change.sets.iter().any(|set| set.dir == dir))
    }

    /// Makes the name of a synced file or directory durable, where the file system does that, and returns the number of
    /// changes. Except on Btrfs, fdatasync(2) saves only its creation, and that of the directories above it.
    pub(crate) fn sync_name(&mut self, number: u64, since: u64, kind: SyncKind) -> u64 {
        if self.model.allows(Behaviour::SyncedFileLosesName) {
            return 0;
        }
        let is_former = |set: &EntryUpdate| {
            matches!(&set.value, Some(Entry::File(inode)) if inode.number == number)
                && self.dirs.get(&set.dir).is_some_and(|dir| !dir.cached.contains_key(&set.name))
        };
        let skips = self.model.allows(Behaviour::SyncSkipsFormerNames)
            && self.changes.iter().flat_map(|(_, change)| &change.sets).any(is_former)
            && self.changes.iter().all(|(id, _)| id <= since);
        if skips {
            self.forget_former_names(number);
        }
        let saves_renames = kind == SyncKind::All || skips || !self.model.allows(Behaviour::DataSyncSkipsRename);
        let is_own = |change: &Change| {
            let is_named = change.links(number) || change.unlinks == Some(number);
            change.first <= since && is_named && (change.is_creation || saves_renames)
        };
        let sets = self.changes.iter().filter(|(_, change)| is_own(change)).flat_map(|(_, change)| &change.sets);
        let above: BTreeSet<DirNo> = sets.flat_map(|set| self.ancestors(set.dir)).collect();
        self.commit_all(|change| is_own(change) || change.is_creation && above.iter().any(|&dir| change.links(dir)))
    }

    /// Permanently takes from a file the names that are vacant now. Their removal from other files stays unsynced.
    fn forget_former_names(&mut self, file: u64) {
        let is_file = |entry: &Entry| entry.number() == file;
        for change in self.changes.iter_mut() {
            let mut vacant = 0;
            for EntryUpdate { dir, name, value } in &mut change.sets {
                let Some(dir) = self.dirs.get_mut(dir).filter(|dir| !dir.cached.contains_key(name)) else { continue };
                if value.as_ref().is_some_and(is_file) {
                    *value = None;
                }
                if dir.durable.get(name).is_some_and(is_file) {
                    dir.durable.remove(name);
                }
                vacant += 1;
            }
            if change.unlinks == Some(file) && vacant == change.sets.len() {
                change.unlinks = None;
            }
        }
    }

    /// Makes the wanted changes and their dependencies durable. Returns their number.
    pub(super) fn commit_all(&mut self, wanted: impl Fn(&Change) -> bool) -> u64 {
        let closure = self.changes.closure(wanted);
        for &id in &closure {
            self.commit(id);
        }
        if std::mem::take(&mut self.has_garbage) {
            self.sweep();
        }
        closure.len() as u64
    }

    fn commit(&mut self, id: u64) {
        let Some(change) = self.changes.take(id) else { return };
        self.last_committed = self.last_committed.max(change.first);
        for set in change.sets {
            if let Some(Entry::Dir(below)) = &set.value
                && let Some(below) = self.dirs.get_mut(below)
                && below.linked == Some(id)
            {
                below.linked = None;
            }
            let Some(dir) = self.dirs.get_mut(&set.dir) else { continue };
            if dir.pending.get(&set.name) == Some(&id) {
                dir.pending.remove(&set.name);
            }
            match set.value {
                Some(entry) => dir.durable.insert(set.name, entry),
                None => dir.durable.remove(&set.name),
            };
        }
    }

    /// The sequence numbers of the unsynced changes.
    pub(crate) fn unsynced(&self) -> impl Iterator<Item = u64> {
        self.changes.iter().map(|(id, _)| id)
    }

    /// Whether so many changes were unsynced that some were merged.
    pub(super) fn has_merged(&self) -> bool {
        self.changes.has_merged()
    }

    /// The changes that a crash keeps, if `keeps` decides about each.
    pub(crate) fn survivors(&self, keeps: impl Fn(u64) -> bool) -> BTreeSet<u64> {
        self.changes.kept(keeps)
    }

    /// Applies a crash that keeps only these changes.
    pub(crate) fn apply_crash(&mut self, kept: &BTreeSet<u64>) {
        for inode in self.inodes().values() {
            inode.links.set(0);
        }
        for &id in kept {
            self.commit(id);
        }
        self.changes.clear();
        for dir in self.dirs.values_mut() {
            dir.cached = dir.durable.clone();
        }
        self.index_changes();
        self.sweep();
        for (_, inode) in self.cached() {
            inode.links.update(|links| links + 1);
        }
        let links: Vec<(DirNo, DirNo)> =
            self.dirs.iter().flat_map(|(&above, dir)| below(&dir.cached).map(move |dir| (above, dir))).collect();
        for (above, dir) in links {
            if let Some(dir) = self.dirs.get_mut(&dir) {
                dir.parent = above;
            }
        }
    }

    /// Frees unreachable directories.
    fn sweep(&mut self) {
        let changed = self.changes.iter().flat_map(|(_, change)| &change.sets);
        let changed = changed.flat_map(|set| [Some(set.dir), set.value.as_ref().and_then(directory)]).flatten();
        let from: Vec<DirNo> = [ROOT].into_iter().chain(changed).collect();
        let reached = self.reached(from, |dir| below(&dir.cached).chain(below(&dir.durable)).collect());
        self.dirs.retain(|dir, _| reached.contains(dir));
        let in_use = self.reached(vec![ROOT], |dir| below(&dir.cached).collect());
        self.has_garbage = in_use.len() < self.dirs.len();
    }

    fn reached(&self, mut open: Vec<DirNo>, below: impl Fn(&Directory) -> Vec<DirNo>) -> BTreeSet<DirNo> {
        let mut reached = BTreeSet::new();
        while let Some(dir) = open.pop() {
            if let Some(directory) = self.dirs.get(&dir)
                && reached.insert(dir)
            {
                open.extend(below(directory));
            }
        }
        reached
    }

    // ---- all files --------------------------------------------------------------------------------------------

    /// The files by path, in the cached tree.
    pub(crate) fn cached(&self) -> Vec<(String, Rc<Inode>)> {
        self.cached_tree().files
    }

    pub(super) fn cached_tree(&self) -> Tree<Rc<Inode>> {
        walk(|dir| self.dirs.get(&dir).map(|dir| &dir.cached))
    }

    /// The tree as it would be if these changes were durable.
    pub(super) fn after(&self, kept: &BTreeSet<u64>) -> Tree<Rc<Inode>> {
        if kept.is_empty() {
            return walk(|dir| self.dirs.get(&dir).map(|dir| &dir.durable));
        }
        let dirs = self.entries_after(kept);
        walk(|dir| dirs.get(&dir))
    }

    /// The directory, the name and the inode number of each entry that is left if these changes are durable.
    pub(super) fn reachable_after(&self, kept: &BTreeSet<u64>) -> Vec<(DirNo, Rc<str>, u64)> {
        let mut dirs = self.entries_after(kept);
        let mut open = vec![ROOT];
        let mut entries = Vec::new();
        while let Some(dir) = open.pop() {
            for (name, entry) in dirs.remove(&dir).into_iter().flatten() {
                open.extend(directory(&entry));
                entries.push((dir, name, entry.number()));
            }
        }
        entries
    }

    /// The namespace after a crash that keeps these changes. Each file is replaced by the inode of its number.
    pub(crate) fn fork(&self, kept: &BTreeSet<u64>, inodes: &BTreeMap<u64, Rc<Inode>>) -> Namespace {
        let mut fork = Namespace::new(self.model);
        for (number, mut durable) in self.entries_after(kept) {
            for entry in durable.values_mut() {
                if let Entry::File(inode) = entry {
                    *inode = inodes[&inode.number].clone();
                }
            }
            fork.dirs.insert(number, Directory { durable, ..Directory::new(self.dirs[&number].attributes.get()) });
        }
        fork.apply_crash(&BTreeSet::new());
        fork
    }

    fn entries_after(&self, kept: &BTreeSet<u64>) -> BTreeMap<DirNo, Entries> {
        let mut dirs: BTreeMap<DirNo, Entries> =
            self.dirs.iter().map(|(&number, dir)| (number, dir.durable.clone())).collect();
        for set in kept.iter().filter_map(|&id| self.changes.get(id)).flat_map(|change| &change.sets) {
            let Some(dir) = dirs.get_mut(&set.dir) else { continue };
            match &set.value {
                Some(entry) => dir.insert(set.name.clone(), entry.clone()),
                None => dir.remove(&set.name),
            };
        }
        dirs
    }

    /// The durable file of that path.
    pub(crate) fn durable_file(&self, path: &str) -> Option<Rc<Inode>> {
        let mut at = &Entry::Dir(ROOT);
        for part in path::parts(path) {
            at = self.dirs.get(&directory(at)?)?.durable.get(part)?;
        }
        file(at).cloned()
    }

    /// The file that has this path now and after every crash outcome.
    pub(crate) fn surviving_file(&self, path: &str) -> Option<Rc<Inode>> {
        let mut at = &Entry::Dir(ROOT);
        for part in path::parts(path) {
            let number = directory(at)?;
            let dir = self.dirs.get(&number)?;
            let entry = dir.cached.get(part)?;
            let is_it = |other: Option<&Entry>| other.is_some_and(|other| other.is(entry));
            // An unsynced change may be lost, and so may its predecessors.
            let mut changed = self.changes.iter().flat_map(|(_, change)| &change.sets);
            let is_touched = dir.pending.contains_key(part)
                && changed.any(|set| (set.dir, &*set.name) == (number, part) && !is_it(set.value.as_ref()));
            if is_touched || !is_it(dir.durable.get(part)) {
                return None;
            }
            at = entry;
        }
        file(at).cloned()
    }

    /// All files that may exist before or after a crash, by inode number.
    pub(crate) fn inodes(&self) -> BTreeMap<u64, Rc<Inode>> {
        let of_dirs = self.dirs.values().flat_map(|dir| dir.cached.values().chain(dir.durable.values()));
        let of_changes = self.changes.iter().flat_map(|(_, change)| &change.sets).filter_map(|set| set.value.as_ref());
        of_dirs.chain(of_changes).filter_map(file).map(|inode| (inode.number, inode.clone())).collect()
    }
}

fn file(entry: &Entry) -> Option<&Rc<Inode>> {
    match entry {
        Entry::File(inode) => Some(inode),
        Entry::Dir(_) => None,
    }
}

fn directory(entry: &Entry) -> Option<DirNo> {
    match entry {
        Entry::Dir(dir) => Some(*dir),
        Entry::File(_) => None,
    }
}

fn below(entries: &Entries) -> impl Iterator<Item = DirNo> {
    entries.values().filter_map(directory)
}

fn walk<'a>(entries: impl Fn(DirNo) -> Option<&'a Entries>) -> Tree<Rc<Inode>> {
    let mut files = Vec::new();
    let mut directories = Vec::new();
    let mut open = vec![(String::new(), ROOT)];
    while let Some((above, dir)) = open.pop() {
        for (name, entry) in entries(dir).into_iter().flatten() {
            let path = if above.is_empty() { String::from(&**name) } else { [&above, "/", &**name].concat() };
            match entry {
                Entry::File(inode) => files.push((path, inode.clone())),
                Entry::Dir(below) => open.push((path, *below)),
            }
        }
        directories.extend((dir != ROOT).then_some(above));
    }
    sort::by(&mut files, |a, b| a.0.cmp(&b.0));
    sort::ascending(&mut directories);
    Tree { files, directories }
}
