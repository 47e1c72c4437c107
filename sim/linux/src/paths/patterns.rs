//! Matches the path of a trigger against the files on which a call acts.
//!
//! The program and the trigger may each reach a file by any of its names. So a pattern is compared, as it is written
//! and as it resolves, with the path that the program has used and with every other path of the file on the disk.
//!
//! For example, if `/data` is a link to `/mnt/db`, the patterns `/data/*.log` and `/mnt/db/*.log` both match a write to
//! `/mnt/db/1.log`.

use std::collections::BTreeSet;

use seedbed_core::base::glob_matches;
use seedbed_core::world;

use super::links::{self, LastLink};
use super::{PathArg, below, from_root, normalize, parent_of, path_of_file, read_path};
use crate::abi::Fd;
use crate::fd::OpenFile;
use crate::process::Thread;

/// The files on which a call acts, by their normalized paths.
#[derive(Default)]
pub(crate) struct Operands {
    /// Whether the call acts on a symbolic link itself, and not on its target.
    keeps_links: bool,
    /// The paths as the program has named them.
    named: Vec<String>,
    /// The paths without links.
    resolved: BTreeSet<String>,
}

impl Operands {
    /// The files that the arguments of a call name.
    pub(crate) fn of_arguments(thread: &Thread, arguments: Vec<PathArg>, keeps_links: bool) -> Operands {
        let mut operands = Operands { keeps_links, ..Operands::default() };
        for PathArg { at, path } in arguments {
            if let Ok(written) = read_path(thread, path)
                && let Some(path) = from_root(thread, at, &written)
            {
                operands.add_named(&path);
                let resolved = links::resolve_on_node(thread, &path, operands.last_link());
                operands.resolved.extend(resolved.ok());
            } else if let Ok(file) = thread.file(at) {
                // A null or an empty path stands for the descriptor.
                operands.add_open(&file);
            }
        }
        operands
    }

    /// All files of the disk, and their directories.
    pub(crate) fn of_disk() -> Operands {
        let files = world::with(|world| world.disk().namespace().files());
        let resolved = files.into_iter().flat_map(|(path, _)| [parent_of(&path).to_owned(), path]).collect();
        Operands { resolved, ..Operands::default() }
    }

    /// Adds an open file, which may have been renamed or removed since it was opened.
    pub(crate) fn add_open(&mut self, file: &OpenFile) {
        if let Some(path) = file.opened_as.get() {
            self.add_named(path);
        }
        self.resolved.extend(path_of_file(file).as_deref().map(normalize));
    }

    /// The absolute path of the first file, if possible as the program has named it.
    pub(crate) fn first_path(&self) -> Option<String> {
        let path = self.named.first().or(self.resolved.first())?;
        Some(format!("/{path}"))
    }

    fn last_link(&self) -> LastLink {
        if self.keeps_links { LastLink::Keep } else { LastLink::Follow }
    }

    fn add_named(&mut self, path: &str) {
        // A path with `..` cannot be normalized by its text, because its meaning depends on the links before the `..`.
        if !path.split('/').any(|name| name == "..") {
            self.named.push(normalize(path));
        }
    }

    /// Returns the patterns that match one of the files.
    pub(crate) fn matching(&self, thread: &Thread, mut patterns: Vec<String>) -> Vec<String> {
        if self.named.is_empty() && self.resolved.is_empty() {
            return Vec::new();
        }

        let other_names = self.other_names(thread);
        let all_names = self.named.iter().chain(&self.resolved).chain(&other_names);
        let paths: Vec<String> = all_names.map(|path| format!("/{path}")).collect();
        patterns.retain(|pattern| {
            if matches_any(pattern, &paths) {
                return true;
            }
            self.resolve_pattern(thread, pattern).is_some_and(|resolved| matches_any(&resolved, &paths))
        });
        patterns
    }

    /// Resolves the part of a pattern that precedes its first wildcard. A relative pattern begins at the working
    /// directory, unless it begins with a wildcard.
    fn resolve_pattern(&self, thread: &Thread, pattern: &str) -> Option<String> {
        if pattern.is_empty() {
            return None;
        }
        if pattern.starts_with('*') {
            return Some(normalize(pattern));
        }

        let absolute = from_root(thread, Fd::CWD, pattern)?;
        // No link has a wildcard in its name, so the rest of the pattern stays as it is.
        let resolved = links::resolve_on_node(thread, &absolute, self.last_link()).ok()?;
        Some(format!("/{resolved}"))
    }

    /// The hard links of the files, and the paths that lead to them through a symbolic link of the disk.
    fn other_names(&self, thread: &Thread) -> Vec<String> {
        let files = world::with(|world| world.disk().namespace().files());

        // A call such as unlink(2) acts on one name, and does not affect the other hard links of the file.
        let mut inodes = BTreeSet::new();
        if !self.keeps_links {
            let operands = files.iter().filter(|(path, _)| self.resolved.contains(path));
            inodes.extend(operands.map(|(_, status)| status.inode));
        }

        let mut names = Vec::new();
        for (name, status) in files {
            if status.is_symlink()
                && let Ok(target) = links::resolve_on_node(thread, &name, LastLink::Follow)
            {
                names.extend(self.names_through_link(&name, &target));
            } else if inodes.contains(&status.inode) {
                names.push(name);
            }
        }
        names
    }

    /// The paths that reach the files through one symbolic link, whose resolved target is given. With the link `data`
    /// to `mnt/db`, the file `mnt/db/1.log` is also `data/1.log`.
    fn names_through_link(&self, link: &str, target: &str) -> Vec<String> {
        let mut names = Vec::new();
        for path in &self.resolved {
            let Some(rest) = below(path, target) else { continue };
            // The link would be the last component, which this call does not follow.
            if rest.is_empty() && self.keeps_links {
                continue;
            }
            names.push(normalize(&format!("{link}/{rest}")));
        }
        names
    }
}

fn matches_any(pattern: &str, paths: &[String]) -> bool {
    paths.iter().any(|path| glob_matches(pattern, path))
}
