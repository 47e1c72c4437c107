//! Decides which directory operations a sync makes durable. That depends on the [behaviours](Behaviour) of the file
//! system.
//!
//! `since` is the sequence number at which the sync has begun. It does not save later changes.

use std::collections::BTreeSet;

use super::Namespace;
use crate::devices::disk::SyncKind;
use crate::devices::disk::changes::{Change, DirNo, Entry, EntryUpdate};
use crate::devices::disk::model::Behaviour;

impl Namespace {
    /// Makes the changes of a directory durable. Returns their number.
    pub(crate) fn sync(&mut self, dir: DirNo, since: u64) -> u64 {
        let of_name = self.sync_name(dir, since, SyncKind::All);
        let of_entries =
            self.commit_all(|change| change.first <= since && change.updates.iter().any(|update| update.dir == dir));
        of_name + of_entries
    }

    /// Makes the name of a synced file or directory durable, where the file system does that, and returns the number of
    /// changes. Except on Btrfs, fdatasync(2) saves only its creation, and that of the directories above it.
    pub(crate) fn sync_name(&mut self, number: u64, since: u64, kind: SyncKind) -> u64 {
        if self.model.allows(Behaviour::SyncedFileLosesName) {
            return 0;
        }

        let skips_former_names = self.model.allows(Behaviour::SyncSkipsFormerNames)
            && self.has_former_name(number)
            && self.unsynced().all(|id| id <= since);
        if skips_former_names {
            self.forget_former_names(number);
        }

        let saves_renames =
            kind == SyncKind::All || skips_former_names || !self.model.allows(Behaviour::DataSyncSkipsRename);
        let is_saved = |change: &Change| {
            let concerns_file = change.links(number) || change.unlinks == Some(number);
            change.first <= since && concerns_file && (change.is_creation || saves_renames)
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
    fn forget_former_names(&mut self, file: u64) {
        let is_file = |entry: &Entry| entry.number() == file;
        for change in self.changes.iter_mut() {
            let mut vacant = 0;
            for EntryUpdate { dir, name, value } in &mut change.updates {
                let Some(dir) = self.dirs.get_mut(dir) else { continue };
                if dir.cached.contains_key(name) {
                    continue;
                }
                if value.as_ref().is_some_and(is_file) {
                    *value = None;
                }
                if dir.durable.get(name).is_some_and(is_file) {
                    dir.durable.remove(name);
                }
                vacant += 1;
            }

            // A change that has only vacant names no longer concerns this file.
            if change.unlinks == Some(file) && vacant == change.updates.len() {
                change.unlinks = None;
            }
        }
    }
}
