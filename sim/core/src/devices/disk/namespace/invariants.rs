//! What holds for the namespace between any two operations, and after a crash.

use std::collections::{BTreeMap, BTreeSet};

use super::{Directory, Namespace, ROOT};
use crate::devices::disk::changes::Entry;

impl Namespace {
    pub(crate) fn assert_invariants(&self) {
        self.assert_cached_tree();
        for dir in self.dirs.values() {
            self.assert_changes_explain(dir);
        }
    }

    /// The cached directories form a tree, and the link count of each file is the number of its names in that tree.
    fn assert_cached_tree(&self) {
        let mut names = BTreeMap::new();
        let mut seen = BTreeSet::from([ROOT]);
        let mut open = vec![ROOT];
        while let Some(dir) = open.pop() {
            for (name, entry) in &self.dirs[&dir].cached {
                match entry {
                    Entry::File(inode) => *names.entry(inode.number).or_insert(0) += 1,
                    Entry::Dir(below) => {
                        assert!(seen.insert(*below), "the directory `{name}` has several names");
                        assert_eq!(self.dirs[below].parent, dir, "`..` of `{name}` is not its parent");
                        open.push(*below);
                    }
                }
            }
        }
        for (number, inode) in self.inodes() {
            let names = names.get(&number).copied().unwrap_or(0);
            assert_eq!(inode.links.get(), names, "inode {number} has miscounted its links");
        }
    }

    /// The cached and the durable entries of a directory differ only where it has an unsynced change.
    fn assert_changes_explain(&self, dir: &Directory) {
        for (name, id) in &dir.pending {
            assert!(self.changes.get(*id).is_some(), "`{name}` waits for a change that is gone");
        }
        for name in dir.cached.keys().chain(dir.durable.keys()).filter(|name| !dir.pending.contains_key(*name)) {
            let [cached, durable] = [&dir.cached, &dir.durable].map(|entries| entries.get(name).map(Entry::number));
            assert_eq!(cached, durable, "`{name}` has changed, but no sync would save that");
        }
    }
}
