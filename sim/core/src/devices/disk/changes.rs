//! Unsynced directory operations, and their dependencies.
//!
//! A change updates some directory entries atomically: a rename removes one entry and replaces another. A change
//! depends on the earlier changes of the same entries, and on its anchors: the changes whose loss would orphan a file.
//! A crash keeps any set of unsynced changes that is closed under these dependencies. A sync makes a change durable
//! together with its dependencies, but POSIX does not promise that it saves the anchors, which are in other
//! directories.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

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
    fn is_of(&self, other: &EntryUpdate) -> bool {
        self.dir == other.dir && self.name == other.name
    }
}

/// One atomic directory operation.
#[derive(Debug)]
pub(super) struct Change {
    /// The sequence number of its earliest part.
    pub first: u64,
    pub sets: Vec<EntryUpdate>,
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
        self.sets.iter().any(|set| set.value.as_ref().is_some_and(|entry| entry.number() == number))
    }

    pub(super) fn moves_directory(&self) -> bool {
        self.sets.len() > 1 && self.sets.iter().any(|set| matches!(set.value, Some(Entry::Dir(_))))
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

    pub(super) fn take_all(&mut self) {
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
        // A merge follows only `after`, and must not move a change behind one that it anchors.
        for change in self.list.values_mut() {
            change.after.append(&mut change.anchors);
            change.after.sort_unstable();
            change.after.dedup();
        }
        let old: Vec<u64> = self.list.keys().copied().take(self.list.len() / 2).collect();
        for id in old {
            // No change between the two depends on the first.
            let next = self.iter().find(|(_, change)| change.after.contains(&id)).map(|(next, _)| next);
            if let Some(next) = next {
                self.merge_into(id, next);
                self.forget_idle(next, &is_durable);
            }
        }
        self.merge_at = MERGE_THRESHOLD.max(2 * self.list.len());
        true
    }

    fn merge_into(&mut self, id: u64, next: u64) {
        let Some(mut old) = self.list.remove(&id) else { return };
        self.last_merged = self.last_merged.max(next);
        for change in self.list.values_mut() {
            if let Some(at) = change.after.iter().position(|&before| before == id) {
                change.after[at] = next;
            }
        }
        let Some(new) = self.list.get_mut(&next) else { return };
        new.first = new.first.min(old.first);
        new.is_creation |= old.is_creation;
        new.after.extend(old.after);
        new.after.retain(|&before| before != next);
        new.after.sort_unstable();
        new.after.dedup();
        // Where all changes are ordered, the old one has grown large.
        old.sets.retain(|set| !new.sets.iter().any(|other| other.is_of(set)));
        new.sets.append(&mut old.sets);
    }

    /// Forgets short-lived entries: this change removes an entry that never was durable and that no other change
    /// touches.
    fn forget_idle(&mut self, id: u64, is_durable: impl Fn(&EntryUpdate) -> bool) {
        let Some(change) = self.list.get(&id) else { return };
        let touched =
            |set: &EntryUpdate| self.iter().any(|(other, c)| other != id && c.sets.iter().any(|s| s.is_of(set)));
        let idle: Vec<bool> =
            change.sets.iter().map(|set| set.value.is_none() && !is_durable(set) && !touched(set)).collect();
        if let Some(change) = self.list.get_mut(&id) {
            let mut idle = idle.into_iter();
            change.sets.retain(|_| idle.next() == Some(false));
            if change.sets.is_empty() {
                let before = std::mem::take(&mut change.after);
                self.list.remove(&id);
                for change in self.list.values_mut().filter(|change| change.after.contains(&id)) {
                    change.after.retain(|&other| other != id);
                    change.after.extend(&before);
                }
            }
        }
    }
}
