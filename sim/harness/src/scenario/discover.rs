//! Finds the scenario files in a directory.

use std::path::{Path, PathBuf};
use std::{fs, io};

use check::sort;

/// The files below a directory whose names end in `.toml`, in any case. They are relative to it, and sorted. `enters`
/// decides about each subdirectory.
///
/// A link to a directory is followed, unless the search has covered that directory or would come back through it. A
/// broken link counts as a file, so that reading it reports the problem.
///
/// # Errors
///
/// If a directory cannot be read.
pub fn files_below(directory: &Path, enters: &dyn Fn(&Path) -> bool) -> io::Result<Vec<PathBuf>> {
    let mut search = Search { directory, enters, roots: vec![directory.canonicalize()?], found: Vec::new() };
    search.walk(Path::new(""))?;
    Ok(search.found)
}

struct Search<'a> {
    directory: &'a Path,
    enters: &'a dyn Fn(&Path) -> bool,
    /// The real paths of the directory, and of the links that were followed.
    roots: Vec<PathBuf>,
    found: Vec<PathBuf>,
}

impl Search<'_> {
    fn walk(&mut self, below: &Path) -> io::Result<()> {
        let mut files = Vec::new();
        for entry in fs::read_dir(self.directory.join(below))? {
            files.push(below.join(entry?.file_name()));
        }
        sort::ascending(&mut files);
        for file in files {
            let path = self.directory.join(&file);
            if path.is_dir() {
                if (self.enters)(&path) && (!path.is_symlink() || self.add_root(path.canonicalize()?)) {
                    self.walk(&file)?;
                }
            } else if is_scenario(&path) {
                self.found.push(file);
            }
        }
        Ok(())
    }

    fn add_root(&mut self, target: PathBuf) -> bool {
        let is_new = self.roots.iter().all(|root| !target.starts_with(root) && !root.starts_with(&target));
        self.roots.extend(is_new.then_some(target));
        is_new
    }
}

fn is_scenario(path: &Path) -> bool {
    let has_extension = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"));
    // Emacs locks a file that it edits with a broken link.
    let is_lock = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".#"));
    // Reading anything else that exists, such as a pipe, might never end.
    has_extension && !is_lock && (path.is_file() || !path.exists())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn each_scenario_is_found_once() {
        let home = tempfile::tempdir().unwrap();
        for file in ["Cargo.toml", "own/a.toml", "own/B.TOML", "own/notes.md", "own/deep/c.toml", "shared/d.toml"] {
            let path = home.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        for (link, target) in [
            ("own/linked", "../shared"),
            ("own/twice", "../shared"),
            ("own/again", "deep"),
            ("own/up", ".."),
            ("shared/back", "../own"),
            ("own/broken.toml", "gone"),
            ("own/.#a.toml", "user@host.1"),
        ] {
            symlink(target, home.path().join(link)).unwrap();
        }
        let found = files_below(&home.path().join("own"), &|_| true).unwrap();
        assert_eq!(found, ["B.TOML", "a.toml", "broken.toml", "deep/c.toml", "linked/d.toml"].map(PathBuf::from));
    }
}
