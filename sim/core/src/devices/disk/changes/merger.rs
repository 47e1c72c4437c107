//! Merges unsynced directory operations, in time that is nearly linear in their number.
//!
//! Where a file system orders all changes, each is merged into the next, so thousands of updates move along one chain.
//! And a new directory has all files in it as its dependents. So both are kept in maps, of which a merge moves the
//! smaller into the larger.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::{swap, take};
use std::rc::Rc;

use super::{Change, DirNo, EntryUpdate};

/// A directory and a name in it.
type Key = (DirNo, Rc<str>);

/// One pass over the changes. Until it is finished, their own lists of dependencies are empty.
pub(super) struct Merger<'a> {
    list: &'a mut BTreeMap<u64, Change>,
    /// For each change, those that depend on it.
    dependents: BTreeMap<u64, BTreeSet<u64>>,
    /// For each change, the updates that it has taken over from others.
    absorbed: BTreeMap<u64, BTreeMap<Key, EntryUpdate>>,
    /// For each entry, the number of changes that update it.
    writers: BTreeMap<Key, usize>,
}

impl<'a> Merger<'a> {
    pub(super) fn new(list: &'a mut BTreeMap<u64, Change>) -> Merger<'a> {
        let mut dependents = BTreeMap::<u64, BTreeSet<u64>>::new();
        let mut writers = BTreeMap::new();
        for (id, change) in list.iter_mut() {
            // Anchors become ordinary dependencies, since a merge must not move a change behind one that it anchors.
            for before in take(&mut change.after).into_iter().chain(take(&mut change.anchors)) {
                dependents.entry(before).or_default().insert(*id);
            }
            for update in &change.updates {
                *writers.entry(update.key()).or_default() += 1;
            }
        }
        Merger { list, dependents, absorbed: BTreeMap::new(), writers }
    }

    /// Merges a change into its first dependent, and returns the number of that. All older changes must have had their
    /// turn, so that this one depends on none of them any more.
    pub(super) fn merge_into_dependent(&mut self, id: u64, is_durable: impl Fn(&EntryUpdate) -> bool) -> Option<u64> {
        let mut dependents = self.dependents.remove(&id).unwrap_or_default();
        if self.list[&id].updates.is_empty() && self.absorbed.get(&id).is_none_or(BTreeMap::is_empty) {
            self.list.remove(&id);
            return None;
        }
        let next = dependents.pop_first()?;
        let known = self.dependents.entry(next).or_default();
        if known.len() < dependents.len() {
            swap(known, &mut dependents);
        }
        known.extend(dependents);

        let old = self.list.remove(&id).expect("each change is merged once");
        let new = self.list.get_mut(&next).expect("a dependent is younger, and has not had its turn");
        new.first = new.first.min(old.first);
        new.is_creation |= old.is_creation;
        let mut updates = self.absorbed.remove(&id).unwrap_or_default();
        updates.extend(old.updates.into_iter().map(|update| (update.key(), update)));
        new.updates.retain(|update| {
            let writers = self.writers.get_mut(&update.key()).expect("all updates were counted");
            *writers -= usize::from(updates.remove(&update.key()).is_some());
            // A short-lived entry is forgotten: it never was durable, and no other change has it.
            !(update.value.is_none() && *writers == 1 && !is_durable(update))
        });
        let known = self.absorbed.entry(next).or_default();
        if known.len() < updates.len() {
            swap(known, &mut updates);
        }
        known.extend(updates);
        Some(next)
    }

    /// Gives the changes their updates and dependencies back, and removes those that have no update left.
    pub(super) fn finish(mut self) {
        for id in Vec::from_iter(self.list.keys().copied()) {
            let change = self.list.get_mut(&id).expect("only earlier changes have been removed");
            change.updates.extend(self.absorbed.remove(&id).into_iter().flat_map(BTreeMap::into_values));
            change.after.sort_unstable();
            change.after.dedup();
            // The dependents of an empty change inherit its dependencies.
            let before = if change.updates.is_empty() {
                self.list.remove(&id).map_or(Vec::new(), |it| it.after)
            } else {
                vec![id]
            };
            for dependent in self.dependents.remove(&id).unwrap_or_default() {
                if let Some(dependent) = self.list.get_mut(&dependent) {
                    dependent.after.extend(&before);
                }
            }
        }
    }
}
