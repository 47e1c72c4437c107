//! The namespace: a table of full paths, as in section 4.1 of the paper. Directories are implicit: one exists as long
//! as a file is in it.
//!
//! A deleted file gets a hidden name with the time of deletion. It can be renamed back until it is garbage-collected
//! (section 4.4).

use std::time::Duration;

use seedbed::collections::Map;
use serde::{Deserialize, Serialize};

use crate::{FileId, Handle};

/// Deleted files are below this directory.
pub const TRASH: &str = ".trash";

/// A file: its chunks, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct File {
    /// The name by which its chunks know it, whatever its path is.
    pub id: FileId,
    /// The chunks.
    pub chunks: Vec<Handle>,
}

/// Why a name was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum NameError {
    /// There is nothing of that name.
    #[error("there is no such file")]
    NotFound,
    /// There is something of that name.
    #[error("there is a file or a directory of that name")]
    Exists,
    /// The path leads through a file.
    #[error("a part of the path is a file")]
    NotADirectory,
    /// The path is empty, has an empty part, is below [`TRASH`], or is below the directory that is renamed.
    #[error("not a path for a file")]
    Invalid,
}

/// All files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Namespace(Map<String, File>);

fn is_valid(path: &str) -> bool {
    path.split('/').all(|part| !part.is_empty()) && path.split('/').next() != Some(TRASH)
}

impl Namespace {
    /// The file of that name.
    pub fn get(&self, path: &str) -> Option<&File> {
        self.0.get(path)
    }

    /// As [`Namespace::get`], to change its chunks.
    pub fn get_mut(&mut self, path: &str) -> Option<&mut File> {
        self.0.get_mut(path)
    }

    /// All files, also deleted ones that can come back.
    pub fn all(&self) -> impl Iterator<Item = &File> {
        self.0.values()
    }

    /// The files below a directory; all that are not deleted for the empty path.
    pub fn below(&self, dir: &str) -> impl Iterator<Item = &String> {
        // '0' follows '/'.
        let (from, to) = if dir.is_empty() { Default::default() } else { (format!("{dir}/"), format!("{dir}0")) };
        let is_all = dir.is_empty();
        let from_here = self.0.range(from..).map(|(path, _)| path);
        from_here.take_while(move |path| is_all || **path < to).filter(move |path| !is_all || is_valid(path))
    }

    /// The file of that name, or all files below the directory of that name.
    ///
    /// # Errors
    ///
    /// `NotFound`.
    pub fn tree(&self, path: &str) -> Result<Vec<String>, NameError> {
        let all: Vec<String> = match self.0.contains_key(path) {
            true => vec![path.to_owned()],
            false if path.is_empty() => Vec::new(),
            false => self.below(path).cloned().collect(),
        };
        if all.is_empty() { Err(NameError::NotFound) } else { Ok(all) }
    }

    /// Whether a file may have that name.
    ///
    /// # Errors
    ///
    /// `Exists`, `NotADirectory`, `Invalid`.
    pub fn check_free(&self, path: &str) -> Result<(), NameError> {
        let mut above = path.match_indices('/').map(|(at, _)| &path[..at]);
        if !is_valid(path) {
            Err(NameError::Invalid)
        } else if self.tree(path).is_ok() {
            Err(NameError::Exists)
        } else if above.any(|above| self.0.contains_key(above)) {
            Err(NameError::NotADirectory)
        } else {
            Ok(())
        }
    }

    /// Makes an empty file.
    ///
    /// # Errors
    ///
    /// As [`Namespace::check_free`].
    pub fn create(&mut self, path: &str, id: FileId) -> Result<(), NameError> {
        self.check_free(path)?;
        self.0.insert(path.to_owned(), File { id, chunks: Vec::new() });
        Ok(())
    }

    /// Gives a file or a directory another name, which must be free.
    ///
    /// # Errors
    ///
    /// Each [`NameError`].
    pub fn rename(&mut self, from: &str, to: &str) -> Result<(), NameError> {
        let all = self.tree(from)?;
        self.check_free(to)?;
        if to.strip_prefix(from).is_some_and(|rest| rest.starts_with('/')) {
            return Err(NameError::Invalid);
        }
        self.move_all(all, from, to);
        Ok(())
    }

    fn move_all(&mut self, all: Vec<String>, from: &str, to: &str) {
        for path in all {
            let file = self.0.remove(&path).expect("it was found");
            self.0.insert(format!("{to}{}", &path[from.len()..]), file);
        }
    }

    /// Copies the names of a file or a directory. The copies have the same chunks, and ids from this one on; they are
    /// returned. Both names were checked.
    pub fn copy(&mut self, from: &str, to: &str, first: FileId) -> Vec<File> {
        let mut copies = Vec::new();
        for (id, path) in (first..).zip(self.tree(from).unwrap_or_default()) {
            let copy = File { id, chunks: self.0[&path].chunks.clone() };
            self.0.insert(format!("{to}{}", &path[from.len()..]), copy.clone());
            copies.push(copy);
        }
        copies
    }

    /// Hides a file or a directory, at this time and by the entry of this index.
    ///
    /// # Errors
    ///
    /// `NotFound`; `Invalid` for what is deleted already.
    pub fn delete(&mut self, path: &str, now: Duration, index: u64) -> Result<(), NameError> {
        if !is_valid(path) {
            return Err(NameError::Invalid);
        }
        let all = self.tree(path)?;
        let hidden = format!("{TRASH}/{:020}-{index}/{path}", now.as_nanos());
        self.move_all(all, path, &hidden);
        Ok(())
    }

    /// Removes a file that was deleted before this time, if there is one.
    pub fn take_deleted(&mut self, before: Duration) -> Option<File> {
        let first = self.below(TRASH).next()?.clone();
        let deleted: u128 = first[TRASH.len() + 1..].split('-').next()?.parse().ok()?;
        if deleted < before.as_nanos() { self.0.remove(&first) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(paths: &[&str]) -> Namespace {
        let mut names = Namespace::default();
        paths.iter().for_each(|path| names.create(path, 0).unwrap());
        names
    }

    fn all(names: &Namespace) -> Vec<&str> {
        names.below("").map(String::as_str).collect()
    }

    #[test]
    fn a_name_is_a_file_or_a_directory() {
        let mut names = of(&["a/b", "a-b", "c"]);
        for (path, error) in [
            ("a", NameError::Exists),
            ("c", NameError::Exists),
            ("c/d", NameError::NotADirectory),
            ("a/b/c/d", NameError::NotADirectory),
            ("", NameError::Invalid),
            ("/a", NameError::Invalid),
            ("a//b", NameError::Invalid),
            ("e/", NameError::Invalid),
            (".trash/x", NameError::Invalid),
        ] {
            assert_eq!(names.create(path, 0), Err(error), "{path}");
        }
        assert_eq!(names.create("a/c", 0), Ok(()));
        assert_eq!(all(&names), ["a-b", "a/b", "a/c", "c"]);
        assert_eq!(names.below("a").count(), 2);
    }

    #[test]
    fn directories_move_with_all_that_is_in_them() {
        let mut names = of(&["a/b", "a/c/d", "ab"]);
        assert_eq!(names.rename("a", "a/x"), Err(NameError::Invalid));
        assert_eq!(names.rename("a", "ab"), Err(NameError::Exists));
        assert_eq!(names.rename("b", "x"), Err(NameError::NotFound));
        assert_eq!(names.rename("a", "x/y"), Ok(()));
        assert_eq!(all(&names), ["ab", "x/y/b", "x/y/c/d"]);
        assert_eq!(names.copy("x/y", "z", 7).iter().map(|file| file.id).collect::<Vec<_>>(), [7, 8]);
        assert_eq!(all(&names), ["ab", "x/y/b", "x/y/c/d", "z/b", "z/c/d"]);
    }

    #[test]
    fn what_is_deleted_can_come_back_for_a_while() {
        let mut names = of(&["a/b", "a/c", "d"]);
        assert_eq!(names.delete("a", Duration::from_secs(5), 7), Ok(()));
        assert_eq!(all(&names), ["d"]);
        assert!(names.take_deleted(Duration::from_secs(5)).is_none());
        let hidden = names.below(TRASH).next().unwrap().clone();
        assert_eq!(names.rename(&hidden, "back"), Ok(()));
        assert!(names.take_deleted(Duration::from_secs(6)).is_some());
        assert!(names.take_deleted(Duration::from_secs(6)).is_none());
        assert_eq!(all(&names), ["back", "d"]);
    }

    #[test]
    fn files_of_one_name_are_hidden_beside_each_other() {
        let mut names = of(&["a"]);
        let now = Duration::from_secs(5);
        assert_eq!(names.delete("a", now, 7), Ok(()));
        assert_eq!(names.create("a", 1), Ok(()));
        assert_eq!(names.delete("a", now, 9), Ok(()));
        assert_eq!(names.all().count(), 2);
    }
}
