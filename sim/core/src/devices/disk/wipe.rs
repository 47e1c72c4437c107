//! The loss of a whole disk, or of one directory.

use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::inode::Inode;
use super::namespace::Namespace;
use super::space::Space;
use super::{Caller, Disk, Follow, WIPE_DRAWS, path};

/// What a wipe leaves of a directory. The root directory itself always remains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Leftover {
    /// The directory is removed, with everything in it.
    #[default]
    Nothing,
    /// Everything in the directory is removed.
    EmptyDirectory,
    /// All names remain, but each file in the directory or below it is truncated to 0 bytes.
    EmptyFiles,
}

impl Disk {
    /// Replaces the disk by an empty one.
    pub(crate) fn wipe(&mut self) {
        self.note_wiped(&self.namespace.after(&BTreeSet::new()).files);
        self.device.aborted = None;
        self.namespace = Namespace::new(self.space.model);
        self.whiteouts.clear();
        self.space = Space::new(self.space.model, self.space.limit.get());
    }

    /// Draws one of the directories that match a glob and have data in them or below them, and returns its path from
    /// the root. The choice depends on the seed and the time.
    pub fn pick_directory(&self, pattern: &str, now: u64) -> Option<String> {
        let pattern = path::normal(pattern);
        let files = self.namespace.cached();
        let with_data = files.iter().filter(|(_, inode)| has_data(inode));
        let ancestors =
            with_data.flat_map(|(file, _)| std::iter::successors(path::parent(file), |at| path::parent(at)));
        let matching: BTreeSet<&str> = ancestors.filter(|directory| path::matches(&pattern, directory)).collect();
        let position = self.key.draw(now, WIPE_DRAWS).below(matching.len() as u64);
        matching.into_iter().nth(position as usize).map(|directory| format!("/{directory}"))
    }

    /// Destroys the data in a directory durably, after a power loss. Returns the path and the inode number of each file
    /// that was in it.
    pub(crate) fn wipe_directory(&mut self, directory: &str, leaves: Leftover) -> Vec<(String, u64)> {
        let directory = path::normal(directory);
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let mut tree = self.namespace.cached_tree();
        tree.files.retain(|(path, _)| path.starts_with(&prefix));
        tree.directories.retain(|path| path.starts_with(&prefix) || leaves == Leftover::Nothing && *path == directory);
        self.note_wiped(&tree.files);

        let result = match leaves {
            Leftover::EmptyFiles => self.truncate_all(&tree.files),
            Leftover::Nothing | Leftover::EmptyDirectory => {
                self.whiteouts.retain(|path| !path.starts_with(&prefix));
                self.remove_all(&tree.files, &tree.directories)
            }
        };
        result.expect("after a power loss, root can remove and truncate anything");
        self.sync_all();
        self.assert_invariants();
        tree.files.into_iter().map(|(path, inode)| (path, inode.number)).collect()
    }

    fn truncate_all(&mut self, files: &[(String, Rc<Inode>)]) -> io::Result<()> {
        for (_, inode) in files.iter().filter(|(_, inode)| has_data(inode)) {
            inode.content.borrow_mut().set_len(0, self.stamp())?;
        }
        Ok(())
    }

    /// `directories` are in ascending order, so each one comes before those in it.
    fn remove_all(&mut self, files: &[(String, Rc<Inode>)], directories: &[String]) -> io::Result<()> {
        for (path, _) in files {
            self.remove_file(&self.namespace.lookup(path, Follow::Never, Caller::default())?)?;
        }
        for path in directories.iter().rev() {
            self.remove_dir(&self.namespace.lookup(path, Follow::Never, Caller::default())?)?;
        }
        Ok(())
    }

    /// Notes that these files are about to be destroyed, for the checks that ask whether a disk is damaged.
    fn note_wiped(&mut self, files: &[(String, Rc<Inode>)]) {
        self.device.empty = true;
        for (path, inode) in files {
            let len = self.wiped.entry(path.clone()).or_default();
            *len = inode.content.borrow().durable_len.max(*len);
        }
    }
}

fn has_data(inode: &Inode) -> bool {
    inode.target.is_none() && inode.content.borrow().len() > 0
}
