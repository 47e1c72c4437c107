//! Decides which directory operations a sync makes durable. That depends on the [behaviours](Behaviour) of the file
//! system.
//!
//! An unsynced operation is a *change*, which *updates* one or more directory entries. Programs see its effect in the
//! *cached* tree at once, and a sync *commits* it to the *durable* tree. Changes have sequence numbers. `began_at` is
//! the number at which the sync has begun, and later changes are not saved.
//!
//! # Former names
//!
//! Suppose that a file is renamed from `a` to `b` and then to `c`, and is synced. Usually both renames are committed,
//! which also makes it durable that an older file `b` was replaced. A file system with
//! [`Behaviour::SyncSkipsFormerNames`] saves only that the file is now called `c`, so a crash may bring the older `b`
//! back. Here `b` is a *former name* of the file, and both `a` and `b` are *vacant*: the cached tree no longer has
//! them.

use std::collections::BTreeSet;

use super::Namespace;
use crate::devices::disk::SyncKind;
use crate::devices::disk::changes::{Change, DirNo, Entry, EntryUpdate};
use crate::devices::disk::model::Behaviour;

/// Which changes to the names of a file its sync commits.
#[derive(Clone, Copy, PartialEq)]
enum Saved {
    Creation,
    /// Also its renames, links and unlinks.
    AllNames,
}

impl Namespace {
    /// Makes the changes of a directory durable, and returns how many it has committed.
    pub(crate) fn sync(&mut self, dir: DirNo, began_at: u64) -> u64 {
        let of_name = self.sync_name(dir, began_at, SyncKind::All);
        let of_entries =
            self.commit_all(|change| change.first <= began_at && change.updates.iter().any(|update| update.dir == dir));
        of_name + of_entries
    }

    /// Makes the name of a synced file or directory durable, where the file system does that, and returns the number of
    /// changes. Except on Btrfs, fdatasync(2) saves only its creation, and that of the directories above it.
    pub(crate) fn sync_name(&mut self, inode: u64, began_at: u64, kind: SyncKind) -> u64 {
        if self.model.allows(Behaviour::SyncedFileLosesName) {
            return 0;
        }

        // The former names are found by comparison with the cached tree, so that must not have changed during the sync.
        let skips_former_names = self.model.allows(Behaviour::SyncSkipsFormerNames)
            && self.has_former_name(inode)
            && self.unsynced().all(|id| id <= began_at);
        if skips_former_names {
            self.forget_former_names(inode);
        }

        // Only fdatasync(2) may leave out the renames, and only on some file systems.
        let may_skip_renames = kind != SyncKind::All && self.model.allows(Behaviour::DataSyncSkipsRename);
        // Once the former names are forgotten, the file would have no name at all without its renames.
        let saved = if may_skip_renames && !skips_former_names { Saved::Creation } else { Saved::AllNames };
        self.commit_names(inode, began_at, saved)
    }

    /// Commits the changes that give a file a name or take one away, and returns their number.
    fn commit_names(&mut self, inode: u64, began_at: u64, saved: Saved) -> u64 {
        let is_saved = |change: &Change| {
            let concerns_file = change.links(inode) || change.unlinks == Some(inode);
            let precedes_sync = change.first <= began_at;
            precedes_sync && concerns_file && (change.is_creation || saved == Saved::AllNames)
        };

        // A saved name must be reachable, so the creation of each directory above it is saved too.
        let mut ancestors = BTreeSet::new();
        for (_, change) in self.changes.iter().filter(|(_, change)| is_saved(change)) {
            for update in &change.updates {
                ancestors.extend(self.ancestors(update.dir));
            }
        }
        let creates_ancestor = |change: &Change| change.is_creation && ancestors.iter().any(|&dir| change.links(dir));
        self.commit_all(|change| is_saved(change) || creates_ancestor(change))
    }

    /// Whether an unsynced change has given a file a name that no longer exists in the cached tree.
    fn has_former_name(&self, file: u64) -> bool {
        self.unsynced_updates().any(|update| {
            let names_file = matches!(&update.value, Some(Entry::File(inode)) if inode.number == file);
            names_file && self.dirs.get(&update.dir).is_some_and(|dir| !dir.cached.contains_key(&update.name))
        })
    }

    /// Ensures that no crash brings a file back under a name that is vacant in the cached tree. If another file has had
    /// such a name, its removal stays unsynced.
    ///
    /// In the example above, the first rename consists of the updates "`a` is removed" and "`b` is the file". The
    /// second of these becomes "`b` is removed". That change then no longer concerns the file, so the sync leaves it
    /// unsynced, and commits only the rename to `c`.
    fn forget_former_names(&mut self, file: u64) {
        let is_file = |entry: &Entry| entry.number() == file;
        for change in self.changes.iter_mut() {
            let mut vacant = 0;
            for EntryUpdate { dir, name, value } in &mut change.updates {
                let Some(dir) = self.dirs.get_mut(dir) else { continue };
                if dir.cached.contains_key(name) {
                    continue;
                }

                // The name is vacant. An update that gave it to the file now only removes it, and the file loses it in
                // the durable tree at once.
                if value.as_ref().is_some_and(is_file) {
                    *value = None;
                }
                if dir.durable.get(name).is_some_and(is_file) {
                    dir.durable.remove(name);
                }
                vacant += 1;
            }

            // `commit_names` commits each change that `unlinks` the file. One that updates only vacant names has
            // nothing left to save for this file.
            if change.unlinks == Some(file) && vacant == change.updates.len() {
                change.unlinks = None;
            }
        }
    }
}
