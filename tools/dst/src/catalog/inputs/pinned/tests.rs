//! Orders of edits and first reads, which a test of a whole sweep cannot control.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use seedbed::host::{Executables, HostFiles, Places};
use tempfile::TempDir;

use super::project::{Comparison, Project};
use crate::catalog::hash::hash_of;
use crate::catalog::inputs::changes::{Version, modified_ns};

struct Fixture {
    directory: TempDir,
    project: Project,
}

impl Fixture {
    /// A project with the files `a`, `sub/b` and `large`, and the link `link` to `sub`.
    fn new() -> Fixture {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap();
        fs::create_dir(root.join("sub")).unwrap();
        fs::write(root.join("a"), "old").unwrap();
        fs::write(root.join("sub/b"), "old").unwrap();
        fs::write(root.join("large"), vec![0; 2 << 20]).unwrap();
        symlink("sub", root.join("link")).unwrap();
        let places = Places { project: root, ..Places::default() };
        Fixture { directory, project: Project::new(&Executables { places, ..Executables::default() }) }
    }

    fn at(&self, path: &str) -> PathBuf {
        self.directory.path().join(path)
    }

    /// Writes a file in place, until the coarse clock of the file system shows that it has happened after this call.
    fn edit(&self, path: &str) {
        let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
        while Version::at(&self.at(path)).is_none_or(|version| version.changed <= now) {
            fs::write(self.at(path), "new").unwrap();
        }
    }

    /// The file that a worker would read for a path.
    fn real(&self, path: &str) -> PathBuf {
        let copy = self.project.overlay().copies.and_then(|copies| copies.copy_of(Path::new(path)));
        copy.unwrap_or_else(|| self.at(path))
    }

    fn compare(&mut self, files: &HostFiles) -> Comparison {
        let comparison = self.project.compare_run(files, self.project.overlay().generation, false);
        self.project.back_up();
        comparison
    }

    /// Stands for a failing run that has read these files.
    fn read(&mut self, paths: &[&str]) -> Comparison {
        let mut files = HostFiles::default();
        for path in paths {
            files.note_read(path.as_ref(), &hash_of(&self.real(path)).unwrap());
        }
        self.compare(&files)
    }

    /// Stands for a run that has only looked up the project's directory.
    fn look_up_project(&mut self) {
        let modified = modified_ns(&self.at(".").metadata().unwrap());
        let files = HostFiles { modified: [(".".into(), modified)].into(), ..HostFiles::default() };
        assert!(matches!(self.compare(&files), Comparison::Same));
    }

    #[track_caller]
    fn assert_repeated_with_old(&mut self, path: &str) {
        assert!(matches!(self.read(&[path]), Comparison::OtherContents(_)));
        assert_eq!(fs::read(self.real(path)).unwrap(), b"old");
        assert!(matches!(self.read(&[path]), Comparison::Same));
    }
}

#[test]
fn a_file_that_is_first_read_after_an_edit_has_its_earlier_version() {
    let mut fixture = Fixture::new();
    fixture.look_up_project();
    fixture.edit("sub/b");
    fixture.assert_repeated_with_old("./sub/b");
}

#[test]
fn all_paths_of_a_file_lead_to_one_version() {
    let mut fixture = Fixture::new();
    fixture.read(&["sub/b"]);
    fixture.edit("sub/b");
    for path in ["link/b", "sub/../sub/b", fixture.at("sub/b").to_str().unwrap()] {
        fixture.assert_repeated_with_old(path);
    }
    assert_eq!(fixture.project.changes().len(), 1);
}

#[test]
fn a_link_keeps_its_target() {
    let mut fixture = Fixture::new();
    fixture.read(&["link/b"]);
    fixture.edit("b");
    fs::remove_file(fixture.at("link")).unwrap();
    symlink(".", fixture.at("link")).unwrap();
    fixture.assert_repeated_with_old("link/b");
}

#[test]
fn a_large_file_survives_its_replacement_but_not_a_write() {
    let mut replaced = Fixture::new();
    replaced.look_up_project();
    fs::rename(replaced.at("a"), replaced.at("large")).unwrap();
    assert!(matches!(replaced.read(&["large"]), Comparison::OtherContents(_)));
    assert_eq!(replaced.real("large").metadata().unwrap().len(), 2 << 20);

    let mut written = Fixture::new();
    written.look_up_project();
    written.edit("large");
    assert!(matches!(written.read(&["a"]), Comparison::Same));
    assert!(matches!(written.read(&["large"]), Comparison::Lost(_)));
}

#[test]
fn a_failure_with_half_of_an_edit_is_not_a_bug() {
    let mut fixture = Fixture::new();
    fixture.read(&["a"]);
    fixture.edit("sub/b");
    fixture.read(&["a", "sub/b"]);
    assert!(matches!(fixture.read(&["a", "sub/b"]), Comparison::Same));

    fixture.edit("a");
    fixture.assert_repeated_with_old("a");
    assert!(matches!(fixture.read(&["a", "sub/b"]), Comparison::Lost(_)));
}

#[test]
fn writing_the_same_contents_is_no_change() {
    let mut fixture = Fixture::new();
    fixture.read(&["a"]);
    fixture.edit("a");
    fs::write(fixture.at("a"), "old").unwrap();
    fixture.assert_repeated_with_old("a");
    assert_eq!(fixture.project.changes(), []);
}
