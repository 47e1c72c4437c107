//! The actions that the workflows use, with their known traps. Any other action, version or input fails the test.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::git;

/// Contents by relative path. No permissions are kept.
pub(super) type Files = BTreeMap<PathBuf, Vec<u8>>;

/// An upload fails if a path has one of these (`path-and-artifact-name-validation.ts` in actions/toolkit).
const REFUSED: [char; 9] = ['"', ':', '<', '>', '|', '*', '?', '\r', '\n'];

/// What GitHub keeps between jobs.
#[derive(Default)]
pub(super) struct Storage {
    /// Those of the current run, by name.
    pub artifacts: BTreeMap<String, Files>,
    /// Keys, paths and files, the oldest first.
    pub caches: Vec<(String, String, Files)>,
}

impl Storage {
    /// Runs an action in a workspace, and returns its outputs.
    pub(super) fn act(
        &mut self,
        action: &str,
        mut inputs: BTreeMap<&str, String>,
        repository: &Path,
        workspace: &Path,
    ) -> Result<BTreeMap<&'static str, String>, String> {
        let mut input = |name: &str| inputs.remove(name).unwrap_or_default();
        let mut result = Ok(());
        let mut outputs = BTreeMap::new();
        match action {
            "actions/checkout@v7" => {
                assert_eq!([input("persist-credentials"), input("submodules")], ["false", "true"]);
                git(workspace, &["clone", "--depth=1", &format!("file://{}", repository.display()), "."]);
            }
            "actions/upload-artifact@v7" => {
                let name = input("name");
                let mut files = read(&workspace.join(input("path")));
                if input("include-hidden-files") != "true" {
                    files.retain(|path, _| !path.iter().any(|part| part.to_string_lossy().starts_with('.')));
                }
                assert!(!files.keys().any(|path| path.to_string_lossy().contains(REFUSED)), "{:?}", files.keys());
                assert!(!self.artifacts.contains_key(&name), "the artifact {name} exists");
                assert_eq!(input("if-no-files-found"), "error");
                input("retention-days");
                if files.is_empty() {
                    result = Err(format!("no files for the artifact {name}"));
                } else {
                    self.artifacts.insert(name, files);
                }
            }
            "actions/download-artifact@v8" => {
                let name = input("name");
                let pattern = input("pattern");
                let directory = workspace.join(input("path"));
                if pattern.is_empty() {
                    result =
                        self.artifacts.get(&name).map(|files| write(&directory, files)).ok_or(format!("no {name}"));
                } else {
                    // Without it, the directories would depend on the number of matches. No match is no error.
                    assert_eq!(input("merge-multiple"), "true");
                    let start = pattern.strip_suffix('*').unwrap();
                    let matches = self.artifacts.iter().filter(|(name, _)| name.starts_with(start));
                    matches.for_each(|(_, files)| write(&directory, files));
                }
            }
            "actions/cache/restore@v6" => {
                let path = input("path");
                let starts = [input("key"), input("restore-keys")];
                let latest = |start: &String| self.caches.iter().rfind(|it| it.0.starts_with(start) && it.1 == path);
                let found = starts.iter().filter(|start| !start.is_empty()).find_map(latest);
                if let Some((_, _, files)) = found {
                    write(&workspace.join(&path), files);
                }
                outputs.insert("cache-matched-key", found.map_or(String::new(), |(key, ..)| key.clone()));
            }
            "actions/cache/save@v6" => {
                let key = input("key");
                let path = input("path");
                // A key that is taken and a path that is missing are only warnings.
                if workspace.join(&path).exists() && self.caches.iter().all(|cache| cache.0 != key) {
                    let files = read(&workspace.join(&path));
                    self.caches.push((key, path, files));
                }
            }
            _ => panic!("unknown action `{action}`"),
        }
        assert!(inputs.is_empty(), "unknown inputs of {action}: {inputs:?}");
        result.map(|()| outputs)
    }
}

/// A file, or the files below a directory.
fn read(path: &Path) -> Files {
    let mut files = Files::new();
    let mut open = vec![path.to_owned()];
    let base = if path.is_dir() { path } else { path.parent().unwrap() };
    while let Some(path) = open.pop() {
        if path.is_dir() {
            open.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.exists() {
            files.insert(path.strip_prefix(base).unwrap().to_owned(), fs::read(&path).unwrap());
        }
    }
    files
}

pub(super) fn write(directory: &Path, files: &Files) {
    for (path, content) in files {
        let path = directory.join(path);
        assert!(!path.exists(), "{} would be written twice, maybe at once", path.display());
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
}
