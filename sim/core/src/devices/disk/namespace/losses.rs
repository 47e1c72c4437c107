//! The directory operations that a crash loses, with their paths.

use std::collections::BTreeSet;

use check::sort;

use super::{Change, DirNo, EntryUpdate, Namespace, ROOT};
use crate::trace::Unsynced;

impl Namespace {
    /// The unsynced changes other than `kept`, in order.
    pub(crate) fn losses(&self, kept: &BTreeSet<u64>) -> Vec<Unsynced> {
        let lost = self.changes.iter().filter(|(id, _)| !kept.contains(id));
        lost.filter_map(|(_, change)| self.describe(change)).collect()
    }

    fn describe(&self, change: &Change) -> Option<Unsynced> {
        let mut updates: Vec<&EntryUpdate> = change.updates.iter().collect();
        sort::by_key(&mut updates, |update| update.value.is_some());
        let operation = match updates.iter().map(|update| update.value.is_some()).collect::<Vec<_>>()[..] {
            [true] if change.is_creation => "creation",
            [true] => "link",
            [false] => "removal",
            [false, true] => "rename",
            _ => "change",
        };
        let paths = updates.iter().map(|update| format!("{}/{}", self.path(update.dir), update.name)).collect();
        let directory = Some(self.path(updates.last()?.dir)).filter(|path| !path.is_empty());
        Some(Unsynced::Name { operation, paths, directory: directory.unwrap_or_else(|| "/".to_owned()) })
    }

    /// The path of a directory in the cached tree, which is empty for the root.
    fn path(&self, dir: DirNo) -> String {
        if dir == ROOT {
            return String::new();
        }
        let parent = self.dirs.get(&dir).map(|dir| dir.parent);
        let mut siblings = parent.and_then(|parent| self.dirs.get(&parent)).into_iter().flat_map(|dir| &dir.cached);
        match parent.zip(siblings.find(|(_, entry)| entry.number() == dir)) {
            Some((parent, (name, _))) => format!("{}/{name}", self.path(parent)),
            None => "(removed)".to_owned(),
        }
    }
}
