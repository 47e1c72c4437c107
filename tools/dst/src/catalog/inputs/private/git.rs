//! Asks Git which files a project publishes, and which it keeps back.
//!
//! To be in an index is not enough for the former. The user may have told Git to overlook the changes to a file, a
//! filter may encrypt it, or its whole repository may lie in an ignored directory of another.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io::{Seek, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// The variables that would make Git answer for another repository. It sets them for its hooks.
const LOCATING_VARIABLES: [&str; 4] = ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR"];

/// The mode of a submodule in the index.
const SUBMODULE: &str = "160000";

/// The most paths on one command line. Even the longest stay below the usual `ARG_MAX` of 2 MiB.
const MAX_ARGUMENTS: usize = 256;

/// The repositories that have some paths.
pub(super) struct Repositories {
    project: PathBuf,
    by_root: BTreeMap<PathBuf, Repository>,
}

impl Repositories {
    /// Only the last component of a path may be a symbolic link, since Git refuses to look beyond one.
    pub(super) fn ask<'a>(project: &Path, paths: impl IntoIterator<Item = &'a Path>) -> Repositories {
        let mut questions: BTreeMap<&Path, BTreeSet<&Path>> = BTreeMap::new();
        for path in paths {
            for root in roots_around(path, project) {
                questions.entry(root).or_default().extend(path.ancestors().take_while(|inner| *inner != root));
            }
        }
        let by_root = questions.iter().map(|(root, paths)| (root.to_path_buf(), Repository::ask(root, paths)));
        Repositories { project: project.to_owned(), by_root: by_root.collect() }
    }

    /// The repositories whose rules apply to a path, the innermost first. Those of a superproject end at a submodule.
    pub(super) fn around(&self, path: &Path) -> Vec<&Repository> {
        let mut all = roots_around(path, &self.project).into_iter().map(|root| &self.by_root[root]);
        let innermost = all.next();
        innermost.into_iter().chain(all.filter(|outer| !outer.has_in_submodule(path))).collect()
    }

    /// Whether the innermost repository tracks a file, and none keeps it back.
    pub(super) fn publishes(&self, file: &Path) -> bool {
        let around = self.around(file);
        around.first().is_some_and(|innermost| innermost.tracks(file)) && !around.iter().any(|git| git.ignores(file))
    }

    /// The files from which Git reads its configuration in these repositories and in the project, with their includes.
    pub(super) fn configuration_files(&self) -> BTreeSet<PathBuf> {
        let of_project = root_of(&self.project).unwrap_or(&self.project);
        let mut files = BTreeSet::new();
        for root in BTreeSet::from_iter(self.by_root.keys().map(PathBuf::as_path).chain([of_project])) {
            let printed =
                run(root, &["config", "--list", "--show-origin", "--name-only", "-z"], []).unwrap_or_default();
            let origins = fields(&printed).filter_map(|field| field.strip_prefix(b"file:"));
            files.extend(origins.flat_map(|origin| path_in(root, origin).canonicalize()));
        }
        files
    }
}

/// What Git says about some files and their directories. The default stands for files outside any repository.
#[derive(Default)]
pub(super) struct Repository {
    pub root: Option<PathBuf>,
    /// Why Git has not answered. Any file may then be an ignored one.
    pub failure: Option<String>,
    tracked: BTreeSet<PathBuf>,
    /// This includes the files that are in the index with other contents, and that `git add` would not put there.
    ignored: BTreeSet<PathBuf>,
    submodules: BTreeSet<PathBuf>,
}

impl Repository {
    fn ask(root: &Path, paths: &BTreeSet<&Path>) -> Repository {
        Repository::try_to_ask(root, paths).unwrap_or_else(|error| Repository {
            root: Some(root.to_owned()),
            failure: Some(format!("{error:#}")),
            ignored: paths.iter().map(PathBuf::from).collect(),
            ..Repository::default()
        })
    }

    fn try_to_ask(root: &Path, paths: &BTreeSet<&Path>) -> Result<Repository> {
        let mut git = Repository { root: Some(root.to_owned()), ..Repository::default() };
        let mut index = read_index(root)?;
        index.retain(|entry| paths.contains(entry.path.as_path()));
        for entry in &index {
            let set = if entry.is_submodule { &mut git.submodules } else { &mut git.tracked };
            set.insert(entry.path.clone());
        }

        // `check-ignore` fails for a path in a submodule. If that has lost its own repository, nobody can answer.
        let (foreign, own): (Vec<&Path>, Vec<&Path>) = paths.iter().partition(|path| git.has_in_submodule(path));
        let printed = run(root, &["check-ignore", "-z", "--stdin"], own)?;
        git.ignored.extend(fields(&printed).map(|path| path_in(root, path)));
        git.ignored.extend(foreign.into_iter().map(PathBuf::from));

        for file in concealed_files(root, &index)? {
            git.tracked.remove(&file);
            git.ignored.insert(file);
        }
        Ok(git)
    }

    pub(super) fn tracks(&self, file: &Path) -> bool {
        self.tracked.contains(file)
    }

    /// Whether it ignores a path, or a link or directory on the way there.
    pub(super) fn ignores(&self, path: &Path) -> bool {
        !self.tracks(path) && path.ancestors().any(|outer| self.ignored.contains(outer))
    }

    fn has_in_submodule(&self, path: &Path) -> bool {
        path.ancestors().skip(1).any(|directory| self.submodules.contains(directory))
    }
}

/// An entry of the index.
struct Entry {
    path: PathBuf,
    /// The ID of its contents.
    object: String,
    is_submodule: bool,
    /// Whether it is marked with `--skip-worktree` or `--assume-unchanged`.
    is_overlooked: bool,
}

fn read_index(root: &Path) -> Result<Vec<Entry>> {
    // Each line is `TAG MODE OBJECT STAGE<tab>PATH`.
    let parse = |line: &[u8]| {
        let (head, path) = line.split_at(line.iter().position(|byte| *byte == b'\t')?);
        let [tag, mode, object, _] = Vec::from_iter(str::from_utf8(head).ok()?.split(' '))[..] else { return None };
        Some(Entry {
            path: path_in(root, &path[1..]),
            object: object.to_owned(),
            is_submodule: mode == SUBMODULE,
            is_overlooked: tag == "S" || tag.starts_with(char::is_lowercase),
        })
    };
    let printed = run(root, &["ls-files", "-z", "-v", "--stage"], [])?;
    fields(&printed).map(|line| parse(line).context("`git ls-files` printed an unknown format")).collect()
}

/// The files that differ from their entries, and that Git either overlooks or stores through a filter, as git-crypt
/// does. Git LFS is a filter too, but publishes the contents.
fn concealed_files(root: &Path, index: &[Entry]) -> Result<Vec<PathBuf>> {
    // Each answer has three fields: the path, the attribute and its value.
    let printed = run(root, &["check-attr", "-z", "--stdin", "filter"], index.iter().map(|entry| &*entry.path))?;
    let filters = fields(&printed).skip(2).step_by(3);
    let mut suspects = Vec::new();
    for (entry, filter) in index.iter().zip(filters) {
        let is_filtered = !matches!(filter, b"unspecified" | b"unset" | b"lfs");
        if (entry.is_overlooked || is_filtered) && !entry.is_submodule {
            suspects.push(entry);
        }
    }

    // A link is judged by its target. A file that is gone cannot be compared.
    suspects.retain(|entry| !entry.path.is_symlink());
    let (present, gone): (Vec<&Entry>, Vec<&Entry>) = suspects.into_iter().partition(|entry| entry.path.is_file());
    let mut concealed = Vec::from_iter(gone.iter().map(|entry| entry.path.clone()));
    for entries in present.chunks(MAX_ARGUMENTS) {
        let mut args = ["hash-object", "--no-filters", "--"].map(OsStr::new).to_vec();
        args.extend(entries.iter().map(|entry| entry.path.as_os_str()));
        let objects = String::from_utf8(run(root, &args, [])?)?;
        let changed = entries.iter().zip(objects.lines()).filter(|(entry, object)| entry.object != *object);
        concealed.extend(changed.map(|(entry, _)| entry.path.clone()));
    }
    Ok(concealed)
}

/// The root of the innermost repository at or above a directory.
pub(super) fn root_of(directory: &Path) -> Option<&Path> {
    directory.ancestors().find(|directory| is_root(directory))
}

pub(super) fn is_root(directory: &Path) -> bool {
    directory.join(".git").exists()
}

/// The roots of the repositories above a path, the innermost first. They end with that of the project: it says nothing
/// about a single file that the whole project is ignored, as by a repository of the home directory.
fn roots_around<'a>(path: &'a Path, project: &Path) -> Vec<&'a Path> {
    let mut roots = Vec::new();
    for root in path.ancestors().skip(1).filter(|directory| is_root(directory)) {
        roots.push(root);
        if project.starts_with(root) {
            break;
        }
    }
    roots
}

/// Runs a command of Git with paths as its input, and returns what it prints.
fn run<'a>(root: &Path, args: &[impl AsRef<OsStr>], paths: impl IntoIterator<Item = &'a Path>) -> Result<Vec<u8>> {
    // Git would stop reading from a pipe while its own output is not read.
    let mut input = tempfile::tempfile()?;
    let list = Vec::from_iter(paths.into_iter().map(|path| [path.as_os_str().as_bytes(), b"\0"].concat()));
    input.write_all(&list.concat())?;
    input.rewind()?;

    let mut command = Command::new("git");
    for name in LOCATING_VARIABLES {
        command.env_remove(name);
    }
    let output = command.current_dir(root).args(args).stdin(input).output().context("cannot run `git`")?;
    // `check-ignore` exits with 1 if no path is ignored.
    let is_answer = output.status.success() || (output.status.code() == Some(1) && args[0].as_ref() == "check-ignore");
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(is_answer, "`git` failed in `{}` ({}):\n{}", root.display(), output.status, message.trim_end());
    Ok(output.stdout)
}

/// Splits the output of a command with `-z`.
fn fields(printed: &[u8]) -> impl Iterator<Item = &[u8]> {
    printed.split_inclusive(|byte| *byte == 0).map(|field| field.strip_suffix(b"\0").unwrap_or(field))
}

fn path_in(root: &Path, printed: &[u8]) -> PathBuf {
    root.join(OsStr::from_bytes(printed))
}
