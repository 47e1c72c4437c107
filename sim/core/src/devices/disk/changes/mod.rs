//! Unsynced directory operations, and their dependencies.
//!
//! A change updates some directory entries atomically: a rename removes one entry and replaces another. A change
//! depends on the earlier changes of the same entries, and on its anchors: the changes whose loss would orphan a file.
//! A crash keeps any set of unsynced changes that is closed under these dependencies. A sync makes a change durable
//! together with its dependencies, but POSIX does not promise that it saves the anchors, which are in other
//! directories.

mod merger;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use merger::Merger;

use super::inode::Inode;

/// The inode number of a directory.
pub type DirNo = u64;

/// The target of a directory entry.
#[derive(Clone, Debug)]
pub enum Entry {
    /// A regular file or a symbolic link.
    File(Rc<Inode>),
    /// A directory.
    Dir(DirNo),
}

impl Entry {
    /// The inode number of the target.
    pub(crate) fn number(&self) -> u64 {
        match self {
            Entry::File(inode) => inode.number,
            Entry::Dir(number) => *number,
        }
    }

    /// What it points to, if it is a symbolic link.
    pub(crate) fn target(&self) -> Option<&str> {
        if let Entry::File(inode) = self { inode.target.as_deref() } else { None }
    }

    /// Whether both entries have the same target.
    pub(crate) fn is(&self, other: &Entry) -> bool {
        self.number() == other.number()
    }
}

/// A new value of one entry of one directory.
#[derive(Clone, Debug)]
pub(super) struct EntryUpdate {
    pub dir: DirNo,
    pub name: Rc<str>,
    pub value: Option<Entry>,
}

impl EntryUpdate {
    /// The entry that it sets.
    fn key(&self) -> (DirNo, Rc<str>) {
        (self.dir, self.name.clone())
    }
}

/// One atomic directory operation.
#[derive(Debug)]
pub(super) struct Change {
    /// The sequence number of its earliest part.
    pub first: u64,
    pub updates: Vec<EntryUpdate>,
    /// The unsynced changes that it depends on.
    pub after: Vec<u64>,
    /// Further changes that it depends on in a crash, but that its sync does not save.
    pub anchors: Vec<u64>,
    /// Whether it gives a new file or directory its first name.
    pub is_creation: bool,
    /// The inode number of the file or directory from which it takes a name.
    pub unlinks: Option<u64>,
}

impl Change {
    /// Whether it gives a name to this file or directory.
    pub(super) fn links(&self, number: u64) -> bool {
        self.updates.iter().any(|update| update.value.as_ref().is_some_and(|entry| entry.number() == number))
    }

    pub(super) fn moves_directory(&self) -> bool {
        self.updates.len() > 1 && self.updates.iter().any(|update| matches!(update.value, Some(Entry::Dir(_))))
    }
}

/// The number of changes that are tracked one by one; beyond that, each chain of changes is merged.
const MERGE_THRESHOLD: usize = 64;

/// All unsynced changes, by sequence number.
#[derive(Debug)]
pub(super) struct Changes {
    list: BTreeMap<u64, Change>,
    /// The number of changes at which each chain is merged into one change.
    merge_at: usize,
    /// The last change that has taken in another one.
    last_merged: u64,
}

impl Default for Changes {
    fn default() -> Self {
        Changes { list: BTreeMap::new(), merge_at: MERGE_THRESHOLD, last_merged: 0 }
    }
}

impl Changes {
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &Change)> {
        self.list.iter().map(|(&id, change)| (id, change))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Change> {
        self.list.values_mut()
    }

    pub(super) fn last(&self) -> Option<u64> {
        self.list.keys().next_back().copied()
    }

    /// Whether some changes may have been merged, so that a crash no longer separates them.
    pub(super) fn has_merged(&self) -> bool {
        self.list.keys().next().is_some_and(|&first| first <= self.last_merged)
    }

    pub(super) fn get(&self, id: u64) -> Option<&Change> {
        self.list.get(&id)
    }

    pub(super) fn add(&mut self, id: u64, change: Change) {
        self.list.insert(id, change);
    }

    pub(super) fn take(&mut self, id: u64) -> Option<Change> {
        self.list.remove(&id)
    }

    pub(super) fn clear(&mut self) {
        self.list.clear();
    }

    /// The wanted changes and all their dependencies, in order.
    pub(super) fn closure(&self, wanted: impl Fn(&Change) -> bool) -> BTreeSet<u64> {
        self.closure_of(self.iter().filter(|(_, change)| wanted(change)).map(|(id, _)| id).collect())
    }

    /// These changes and all that their sync saves, in order.
    pub(super) fn closure_of(&self, mut open: Vec<u64>) -> BTreeSet<u64> {
        let mut found = BTreeSet::new();
        while let Some(id) = open.pop() {
            if let Some(change) = self.list.get(&id)
                && found.insert(id)
            {
                open.extend(&change.after);
            }
        }
        found
    }

    /// The changes that `keeps` selects and that depend on no lost change, in order.
    pub(super) fn kept(&self, keeps: impl Fn(u64) -> bool) -> BTreeSet<u64> {
        let mut kept = BTreeSet::new();
        for (id, change) in self.iter() {
            let mut dependencies = change.after.iter().chain(&change.anchors);
            let is_possible = dependencies.all(|before| kept.contains(before) || !self.list.contains_key(before));
            if is_possible && keeps(id) {
                kept.insert(id);
            }
        }
        kept
    }

    /// Keeps the list short: merges each old change into its first dependent. Returns whether it did anything.
    pub(super) fn merge(&mut self, is_durable: impl Fn(&EntryUpdate) -> bool) -> bool {
        if self.list.len() < self.merge_at {
            return false;
        }
        let old: Vec<u64> = self.list.keys().copied().take(self.list.len() / 2).collect();
        let mut merger = Merger::new(&mut self.list);
        for id in old {
            if let Some(target) = merger.merge_into_dependent(id, &is_durable) {
                self.last_merged = self.last_merged.max(target);
            }
        }
        merger.finish();
        // A merge looks at every update, so its cost is spread over a number of changes that grows with them.
        let updates: usize = self.list.values().map(|change| change.updates.len()).sum();
        self.merge_at = MERGE_THRESHOLD.max(2 * self.list.len()).max(updates / 4);
        true
    }
}
