//! Finds the other names that symbolic links give to a file.
//!
//! The host resolves the links in a path that a scenario names, so the inputs have only that path. The simulator
//! resolves those within a mounted directory, so the inputs have the target, and the link in a list of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::canonical;

/// The symbolic links that a run has met.
#[derive(Default)]
pub(super) struct Links {
    /// The links that end at each file or directory.
    by_target: BTreeMap<PathBuf, Vec<PathBuf>>,
    known: BTreeSet<PathBuf>,
}

/// A path that leads to a file through a link.
pub(super) struct Alias {
    pub path: PathBuf,
    /// The first link in that path.
    pub link: PathBuf,
}

impl Links {
    /// Adds the links that this host follows to resolve a path.
    pub(super) fn add_those_in(&mut self, path: &Path) {
        for link in path.ancestors() {
            if let Ok(target) = link.read_link() {
                self.add(link, &target);
            }
        }
    }

    /// Adds a link, which need not exist any longer, and those to which it leads.
    pub(super) fn add(&mut self, link: &Path, target: &Path) {
        let Some((directory, name)) = link.parent().map(canonical).zip(link.file_name()) else { return };
        let link = directory.join(name);
        if self.known.insert(link.clone()) {
            let target = directory.join(target);
            self.by_target.entry(canonical(&target)).or_default().push(link);
            self.add_those_in(&target);
        }
    }

    /// Forgets the links to some targets.
    pub(super) fn remove_those_to(&mut self, is_removed: impl Fn(&Path) -> bool) {
        self.by_target.retain(|target, _| !is_removed(target));
    }

    /// The aliases of a canonical path. Each link gives at most one, since links to directories may form cycles.
    pub(super) fn aliases_of(&self, file: &Path) -> Vec<Alias> {
        let mut aliases = Vec::new();
        let mut used = BTreeSet::new();
        let mut pending = vec![file.to_owned()];
        while let Some(name) = pending.pop() {
            for target in name.ancestors() {
                let rest = name.iter().skip(target.iter().count());
                for link in self.by_target.get(target).into_iter().flatten().filter(|link| used.insert(*link)) {
                    let path = PathBuf::from_iter(link.iter().chain(rest.clone()));
                    pending.push(path.clone());
                    aliases.push(Alias { path, link: link.clone() });
                }
            }
        }
        aliases
    }
}
