//! The directories of a disk.
//!
//! Each directory has two sets of entries. Programs see the *cached* ones, and the *durable* ones are on the device.
//! The unsynced [changes](super::changes) lead from the durable tree to the cached tree. A change is identified by its
//! sequence number, and to *commit* it means to apply it to the durable tree.
//!
//! For example, `rename("a", "b")` is one change with two *updates*, which remove the entry `a` and set the entry `b`.
//! If the creation of `a` is unsynced too, the rename *depends* on it: no crash keeps the rename without the creation.
//!
//! | file | contents |
//! |---|---|
//! | `lookup` | resolves paths |
//! | `operations`, `rename` | create, remove and move names, by adding changes |
//! | `sync` | decides which changes a sync commits |
//! | `crash` | the tree that is left if a crash keeps some of the changes |
//! | `losses` | describes the changes that a crash loses |
//! | `invariants` | checks that both trees and the changes agree |

mod crash;
mod invariants;
mod lookup;
mod losses;
mod operations;
mod rename;
mod sync;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

pub use lookup::{Dentry, Follow};
pub(crate) use operations::DIRECTORY_MODE;
pub use rename::Rename;

use check::sort;

use super::changes::{Change, Changes, DirNo, Entry, EntryUpdate};
use super::inode::Inode;
use super::metadata::{Attributes, S_IFDIR};
use super::model::{Behaviour, FileSystem};
use super::pages::Pages;

type Entries = BTreeMap<Rc<str>, Entry>;

/// A directory.
#[derive(Debug, Default)]
struct Directory {
    cached: Entries,
    durable: Entries,
    /// The parent in the cached tree.
    parent: DirNo,
    /// The sequence number of the last unsynced change of each entry.
    pending: BTreeMap<Rc<str>, u64>,
    /// The sequence number of the change that has created or moved this directory, while that change is unsynced.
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

/// The changes on which a new one depends, besides those of its own entries.
#[derive(Default)]
struct Dependencies {
    /// A crash keeps the new change only together with these, and a sync of the new change commits them too.
    after: BTreeSet<u64>,
    /// The changes that keep a moved file reachable, such as the creation of its new directory. A crash treats them
    /// like `after`, but a sync need not commit them.
    anchors: Vec<u64>,
}

/// The files and the directories below the root, in the order of the paths.
pub(crate) struct Tree<File> {
    pub files: Vec<(String, File)>,
    pub directories: Vec<String>,
}

impl Tree<Rc<Inode>> {
    /// The tree with these bytes in its files.
    pub(super) fn with_contents(self, bytes: impl Fn(&Inode) -> Pages) -> Tree<Pages> {
        let files = self.files.into_iter().map(|(path, inode)| (path, inode.in_crash_state(bytes(&inode))));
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
        std::iter::successors(Some(dir), |&dir| self.parent_of(dir))
    }

    fn parent_of(&self, dir: DirNo) -> Option<DirNo> {
        if dir == ROOT { None } else { self.dirs.get(&dir).map(|dir| dir.parent) }
    }

    /// Applies a new change to the cached tree, and adds it to the unsynced changes. It depends on the previous changes
    /// of the same entries, and on `others`.
    fn change(&mut self, seq: u64, updates: Vec<EntryUpdate>, others: Dependencies) {
        let Dependencies { mut after, mut anchors } = others;
        // A stricter file system has more dependencies: its syncs save the anchors too, or it keeps changes in order.
        if !self.model.allows(Behaviour::SyncOrphansEntries) {
            after.extend(anchors.drain(..));
        }
        if !self.model.allows(Behaviour::NamesOutOfOrder) {
            after.extend(self.changes.last());
        }
        for update in &updates {
            let previous = self.mark_pending(seq, update);
            after.extend(previous);
        }
        // A change never depends on itself.
        after.remove(&seq);

        // A creation sets one entry, to something that has no name yet. This test must precede `update_cache`, which
        // counts the new link.
        let is_creation = match &updates[..] {
            [EntryUpdate { value: Some(Entry::File(inode)), .. }] => inode.links.get() == 0,
            [EntryUpdate { value: Some(Entry::Dir(_)), .. }] => true,
            _ => false,
        };

        // A rename over an existing file replaces two entries. The last one is the file that loses its name.
        let replaced = self.update_cache(&updates);
        let unlinks = replaced.last().map(Entry::number);
        let after = after.into_iter().collect();
        self.changes.add(seq, Change { first: seq, updates, after, anchors, is_creation, unlinks });
        self.merge_old_changes();
    }

    /// Notes that a change is the latest one of an entry. Returns the previous change, if that is unsynced.
    fn mark_pending(&mut self, seq: u64, update: &EntryUpdate) -> Option<u64> {
        if let Some(Entry::Dir(child)) = &update.value
            && let Some(child) = self.dirs.get_mut(child)
        {
            child.linked = Some(seq);
        }
        self.dirs.get_mut(&update.dir)?.pending.insert(update.name.clone(), seq)
    }

    /// Applies updates to the cached tree, and returns the entries that they have replaced or removed.
    fn update_cache(&mut self, updates: &[EntryUpdate]) -> Vec<Entry> {
        let mut replaced = Vec::new();
        for EntryUpdate { dir, name, value } in updates {
            if let Some(Entry::Dir(child)) = value
                && let Some(child) = self.dirs.get_mut(child)
            {
                child.parent = *dir;
            }
            let Some(dir) = self.dirs.get_mut(dir) else { continue };
            if let Some(Entry::File(inode)) = value {
                inode.links.update(|links| links + 1);
            }
            let old = match value {
                Some(entry) => dir.cached.insert(name.clone(), entry.clone()),
                None => dir.cached.remove(name),
            };
            replaced.extend(old);
        }

        // Links are taken away last, so that a file is not freed in the middle of its rename.
        for inode in replaced.iter().filter_map(file) {
            inode.links.update(|links| links - 1);
            inode.free_if_unused();
        }
        replaced
    }

    /// Keeps the list of changes short if a program never syncs its directories.
    fn merge_old_changes(&mut self) {
        let dirs = &self.dirs;
        let is_durable =
            |update: &EntryUpdate| dirs.get(&update.dir).is_some_and(|dir| dir.durable.contains_key(&update.name));
        let has_merged = self.changes.merge(is_durable);
        if has_merged {
            self.index_changes();
        }
    }

    /// Rebuilds `pending` and `linked` of all directories from the list of changes.
    fn index_changes(&mut self) {
        for dir in self.dirs.values_mut() {
            dir.pending.clear();
            dir.linked = None;
        }
        for (seq, change) in self.changes.iter() {
            for update in &change.updates {
                if let Some(Entry::Dir(child)) = &update.value
                    && let Some(child) = self.dirs.get_mut(child)
                {
                    child.linked = Some(seq);
                }
                if let Some(dir) = self.dirs.get_mut(&update.dir) {
                    dir.pending.insert(update.name.clone(), seq);
                }
            }
        }
    }

    /// Makes the wanted changes and their dependencies durable. Returns how many changes it has committed.
    pub(super) fn commit_all(&mut self, wanted: impl Fn(&Change) -> bool) -> u64 {
        let closure = self.changes.closure(wanted);
        for &seq in &closure {
            self.commit(seq);
        }
        if self.has_garbage {
            self.collect_garbage();
        }
        closure.len() as u64
    }

    /// Applies one change to the durable tree.
    fn commit(&mut self, seq: u64) {
        let Some(change) = self.changes.take(seq) else { return };
        self.last_committed = self.last_committed.max(change.first);
        for update in change.updates {
            // `linked` and `pending` are cleared only if no later change has taken them over.
            if let Some(Entry::Dir(child)) = &update.value
                && let Some(child) = self.dirs.get_mut(child)
                && child.linked == Some(seq)
            {
                child.linked = None;
            }
            let Some(dir) = self.dirs.get_mut(&update.dir) else { continue };
            if dir.pending.get(&update.name) == Some(&seq) {
                dir.pending.remove(&update.name);
            }
            match update.value {
                Some(entry) => dir.durable.insert(update.name, entry),
                None => dir.durable.remove(&update.name),
            };
        }
    }

    /// The sequence numbers of the unsynced changes.
    pub(crate) fn unsynced(&self) -> impl Iterator<Item = u64> {
        self.changes.iter().map(|(seq, _)| seq)
    }

    fn unsynced_updates(&self) -> impl Iterator<Item = &EntryUpdate> {
        self.changes.iter().flat_map(|(_, change)| &change.updates)
    }

    /// Whether so many changes were unsynced that some were merged.
    pub(super) fn has_merged(&self) -> bool {
        self.changes.has_merged()
    }

    /// Frees the removed directories that no crash can bring back.
    fn collect_garbage(&mut self) {
        // A directory is needed if it can be reached from the root in either tree, or from an unsynced change.
        let mut roots = vec![ROOT];
        for update in self.unsynced_updates() {
            roots.push(update.dir);
            roots.extend(update.value.as_ref().and_then(directory));
        }
        let needed =
            self.reachable(roots, |dir| subdirectories(&dir.cached).chain(subdirectories(&dir.durable)).collect());
        self.dirs.retain(|dir, _| needed.contains(dir));

        // A removed directory that was still needed is left for a later collection.
        self.has_garbage = self.cached_directories().len() < self.dirs.len();
    }

    fn cached_directories(&self) -> BTreeSet<DirNo> {
        self.reachable(vec![ROOT], |dir| subdirectories(&dir.cached).collect())
    }

    fn durable_directories(&self) -> BTreeSet<DirNo> {
        self.reachable(vec![ROOT], |dir| subdirectories(&dir.durable).collect())
    }

    /// The directories in `stack`, and all of their descendants.
    fn reachable(&self, mut stack: Vec<DirNo>, children: impl Fn(&Directory) -> Vec<DirNo>) -> BTreeSet<DirNo> {
        let mut reached = BTreeSet::new();
        while let Some(number) = stack.pop() {
            let Some(dir) = self.dirs.get(&number) else { continue };
            let is_new = reached.insert(number);
            if is_new {
                stack.extend(children(dir));
            }
        }
        reached
    }

    /// The files by path, in the cached tree.
    pub(crate) fn cached(&self) -> Vec<(String, Rc<Inode>)> {
        self.cached_tree().files
    }

    pub(super) fn cached_tree(&self) -> Tree<Rc<Inode>> {
        walk(|dir| self.dirs.get(&dir).map(|dir| &dir.cached))
    }

    /// All files that may exist before or after a crash, by inode number.
    pub(crate) fn inodes(&self) -> BTreeMap<u64, Rc<Inode>> {
        let of_dirs = self.dirs.values().flat_map(|dir| dir.cached.values().chain(dir.durable.values()));
        let of_changes = self.unsynced_updates().filter_map(|update| update.value.as_ref());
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

fn subdirectories(entries: &Entries) -> impl Iterator<Item = DirNo> {
    entries.values().filter_map(directory)
}

/// Lists a tree, given the entries of each of its directories.
fn walk<'a>(entries: impl Fn(DirNo) -> Option<&'a Entries>) -> Tree<Rc<Inode>> {
    let mut files = Vec::new();
    let mut directories = Vec::new();
    let mut stack = vec![(String::new(), ROOT)];
    while let Some((dir_path, dir)) = stack.pop() {
        for (name, entry) in entries(dir).into_iter().flatten() {
            let path = if dir_path.is_empty() { String::from(&**name) } else { [&dir_path, "/", &**name].concat() };
            match entry {
                Entry::File(inode) => files.push((path, inode.clone())),
                Entry::Dir(child) => stack.push((path, *child)),
            }
        }
        if dir != ROOT {
            directories.push(dir_path);
        }
    }
    sort::by(&mut files, |(a, _), (b, _)| a.cmp(b));
    sort::ascending(&mut directories);
    Tree { files, directories }
}
