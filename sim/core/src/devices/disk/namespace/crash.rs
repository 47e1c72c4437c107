//! The directory tree after a crash. It is the durable tree, plus the unsynced changes that the crash has `kept`.
//!
//! Each directory has *cached* entries, which programs see, and *durable* entries, which are on the device. A *change*,
//! such as a rename, affects only the cached entries until it is *committed*. Throughout this file, `kept` holds the
//! sequence numbers of the changes that survive.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::{Directory, Entries, Namespace, ROOT, Tree, directory, file, subdirectories, walk};
use crate::devices::disk::{DirNo, Entry, Inode, path};

impl Namespace {
    /// The changes that a crash keeps, if `keeps` decides about each.
    pub(crate) fn survivors(&self, keeps: impl Fn(u64) -> bool) -> BTreeSet<u64> {
        self.changes.kept(keeps)
    }

    /// Applies a crash that keeps only these changes.
    pub(crate) fn apply_crash(&mut self, kept: &BTreeSet<u64>) {
        // The links of each file are counted anew below.
        for inode in self.inodes().values() {
            inode.links.set(0);
        }

        // The kept changes become durable, the others are forgotten, and the cache is read again from the device.
        for &id in kept {
            self.commit(id);
        }
        self.changes.clear();
        for dir in self.dirs.values_mut() {
            dir.cached = dir.durable.clone();
        }
        self.index_changes();
        self.collect_garbage();

        for (_, inode) in self.cached() {
            inode.links.update(|links| links + 1);
        }
        self.restore_parents();
    }

    /// Sets the parent of each directory from the cached entries, since a crash may have undone its move.
    fn restore_parents(&mut self) {
        let mut edges = Vec::new();
        for (&parent, dir) in &self.dirs {
            edges.extend(subdirectories(&dir.cached).map(|child| (parent, child)));
        }
        for (parent, child) in edges {
            if let Some(child) = self.dirs.get_mut(&child) {
                child.parent = parent;
            }
        }
    }

    /// The tree as it would be if these changes were durable.
    pub(in crate::devices::disk) fn after(&self, kept: &BTreeSet<u64>) -> Tree<Rc<Inode>> {
        if kept.is_empty() {
            return walk(|dir| self.dirs.get(&dir).map(|dir| &dir.durable));
        }
        let dirs = self.entries_after(kept);
        walk(|dir| dirs.get(&dir))
    }

    /// The directory, the name and the inode number of each entry that is left if these changes are durable.
    pub(in crate::devices::disk) fn reachable_after(&self, kept: &BTreeSet<u64>) -> Vec<(DirNo, Rc<str>, u64)> {
        let mut dirs = self.entries_after(kept);
        let mut stack = vec![ROOT];
        let mut entries = Vec::new();
        while let Some(dir) = stack.pop() {
            for (name, entry) in dirs.remove(&dir).into_iter().flatten() {
                stack.extend(directory(&entry));
                entries.push((dir, name, entry.number()));
            }
        }
        entries
    }

    /// A copy of the namespace as a crash that keeps these changes would leave it. The copy must share no file with the
    /// original, so the caller provides copies of all `inodes`, by their numbers.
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
        // The fork has only durable entries so far. A crash derives everything else from them.
        fork.apply_crash(&BTreeSet::new());
        fork
    }

    /// The entries of each directory if these changes are durable.
    fn entries_after(&self, kept: &BTreeSet<u64>) -> BTreeMap<DirNo, Entries> {
        let mut dirs: BTreeMap<DirNo, Entries> =
            self.dirs.iter().map(|(&number, dir)| (number, dir.durable.clone())).collect();
        for update in kept.iter().filter_map(|&id| self.changes.get(id)).flat_map(|change| &change.updates) {
            let Some(dir) = dirs.get_mut(&update.dir) else { continue };
            match &update.value {
                Some(entry) => dir.insert(update.name.clone(), entry.clone()),
                None => dir.remove(&update.name),
            };
        }
        dirs
    }

    /// The durable file of that path.
    pub(crate) fn durable_file(&self, path: &str) -> Option<Rc<Inode>> {
        let mut current = &Entry::Dir(ROOT);
        for part in path::parts(path) {
            current = self.dirs.get(&directory(current)?)?.durable.get(part)?;
        }
        file(current).cloned()
    }

    /// The file that has this path now and after every crash outcome.
    pub(crate) fn surviving_file(&self, path: &str) -> Option<Rc<Inode>> {
        let mut current = &Entry::Dir(ROOT);
        for part in path::parts(path) {
            let number = directory(current)?;
            let entry = self.dirs.get(&number)?.cached.get(part)?;
            if !self.survives_every_crash(number, part, entry) {
                return None;
            }
            current = entry;
        }
        file(current).cloned()
    }

    /// Whether a name has this entry durably, and no unsynced change gives it another value in between.
    fn survives_every_crash(&self, number: DirNo, name: &str, entry: &Entry) -> bool {
        let dir = &self.dirs[&number];
        let is_durable = dir.durable.get(name).is_some_and(|durable| durable.is(entry));
        if !is_durable {
            return false;
        }
        if !dir.pending.contains_key(name) {
            return true;
        }
        let mut updates = self.unsynced_updates().filter(|update| update.dir == number && &*update.name == name);
        updates.all(|update| update.value.as_ref().is_some_and(|value| value.is(entry)))
    }
}
