//! Finds the inputs of a run that are *private*, and so must not go into a bundle.
//!
//! A file is private if Git does not track it, and it is ignored, or other users cannot read it, or it is named like
//! `.env`. But *software* is never private, since no replay works without it, and it is usually ignored too:
//! executables, libraries, images, build output and installed packages.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use seedbed::host::Places;
use seedbed::host::image::{digest_of, image_named};

use super::{Inputs, real_path};

/// The usual names of the directories with build output or installed packages.
#[rustfmt::skip]
const SOFTWARE_DIRECTORIES: [&str; 22] = [
    ".build", ".next", ".nuxt", ".output", ".svelte-kit", ".tox", ".yarn", "__pycache__", "_build", "bin", "build",
    "deps", "dist", "dist-packages", "lib", "node_modules", "obj", "out", "site-packages", "target", "vendor", "venv",
];

/// The extensions of the directories that describe an installed Python package.
const PACKAGE_EXTENSIONS: [&str; 2] = ["dist-info", "egg-info"];

/// The entries by which Cargo, Python and Conda mark such a directory, whatever its name is.
const MARKS: [&str; 3] = ["CACHEDIR.TAG", "pyvenv.cfg", "conda-meta"];

/// The extensions of compiled code that is not in ELF.
const COMPILED_EXTENSIONS: [&str; 6] = ["beam", "class", "dll", "jar", "pyc", "wasm"];

const OTHERS_READ: u32 = 0o004;
const OTHERS_SEARCH: u32 = 0o001;

/// Returns those of the files with contents that are private, by their paths in `inputs`.
pub(crate) fn find(inputs: &Inputs) -> BTreeSet<PathBuf> {
    // Git answers for one repository at a time.
    let mut by_repository: BTreeMap<Option<PathBuf>, Vec<Input<'_>>> = BTreeMap::new();
    for (path, _) in inputs.files.contents() {
        let input = Input::new(path, inputs);
        by_repository.entry(repository_of(&input.location).map(Path::to_owned)).or_default().push(input);
    }
    let software = Software::of(inputs, by_repository.values().flatten());

    let mut private = BTreeSet::new();
    for (root, files) in &by_repository {
        let git = root.as_deref().map(|root| Repository::ask(root, files)).unwrap_or_default();
        let is_private = |file: &&Input<'_>| file.is_guarded(&git, &software.places) && !software.has(file, &git);
        private.extend(files.iter().filter(is_private).map(|file| file.path.to_owned()));
    }
    private
}

/// Whether one file of this host is private.
pub(crate) fn is_private(file: &Path) -> bool {
    let mut inputs = Inputs { places: Places::current(), ..Inputs::default() };
    inputs.files.note_read(file, "");
    file.exists() && !find(&inputs).is_empty()
}

/// Whether Git tracks a file.
pub(crate) fn is_tracked(file: &Path) -> bool {
    let Some(root) = repository_of(file) else { return false };
    git(root, &["ls-files", "-z"], &[]).is_ok_and(|tracked| tracked.contains(file))
}

/// A file that a run has read.
struct Input<'a> {
    /// Its path among the inputs.
    path: &'a Path,
    /// Where this host has the original, or would have it. The path has no symbolic links.
    location: PathBuf,
    /// The original, or its copy if the original is gone. Either has the permission of other users.
    contents: PathBuf,
}

impl<'a> Input<'a> {
    fn new(path: &'a Path, inputs: &Inputs) -> Input<'a> {
        let original = inputs.places.project.join(path);
        let location = if inputs.places.project.is_dir() { original } else { inputs.on_this_host(path) };
        match location.canonicalize() {
            Ok(location) => Input { path, contents: location.clone(), location },
            Err(_) => Input { path, location: location.components().collect(), contents: real_path(path) },
        }
    }

    /// Whether the user keeps the file from others.
    fn is_guarded(&self, git: &Repository, places: &Places) -> bool {
        // That the whole project lies in a closed directory says nothing about a single file of it.
        let is_of_project =
            self.location.starts_with(repository_of(&places.project.join(".git")).unwrap_or(&places.project));
        let is_closed = |directory: &Path| {
            !(is_of_project && places.project.starts_with(directory)) && lacks(directory, OTHERS_SEARCH)
        };
        let is_unreadable = lacks(&self.contents, OTHERS_READ) || self.directories().any(is_closed);
        !git.tracked.contains(&self.location) && (git.ignores(&self.location) || is_unreadable || self.is_dotenv())
    }

    /// The directories above the file, the innermost first.
    fn directories(&self) -> impl Iterator<Item = &Path> {
        self.location.ancestors().skip(1)
    }

    fn is_dotenv(&self) -> bool {
        let name = self.location.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with(".env") || name.ends_with(".env")
    }

    /// Whether it is closed to others although its directory is open, so that a umask is not the reason.
    fn is_singled_out(&self) -> bool {
        lacks(&self.contents, OTHERS_READ)
            && self.directories().next().is_some_and(|parent| !lacks(parent, OTHERS_READ))
    }

    fn is_code(&self) -> bool {
        let mut start = Vec::new();
        _ = File::open(&self.contents).and_then(|file| file.take(4).read_to_end(&mut start));
        let is_script = start.starts_with(b"#!") && !lacks(&self.contents, 0o100) && !self.is_dotenv();
        start == b"\x7fELF" || is_script || is_among(self.location.extension(), &COMPILED_EXTENSIONS)
    }
}

/// The places that hold the software of a run.
struct Software {
    places: Places,
    /// The directories of the images.
    images: Vec<PathBuf>,
    /// The directories from whose `bin` a program has run, such as that of one Python among several.
    installations: BTreeSet<PathBuf>,
}

impl Software {
    fn of<'a>(inputs: &Inputs, files: impl Iterator<Item = &'a Input<'a>>) -> Software {
        let canonical = |path: &Path| path.canonicalize().unwrap_or(path.to_owned());
        let then = if inputs.places.project.is_dir() { inputs.places.clone() } else { Places::current() };
        let places = Places { project: canonical(&then.project), home: canonical(&then.home) };

        let mut images = Vec::new();
        for (_, path) in inputs.executables.iter().filter(|(name, _)| image_named(name).is_some()) {
            // The configuration of an unpacked image lies beside its root directory.
            let directory = if digest_of(path).is_some() { path.with_file_name("") } else { path.clone() };
            images.push(canonical(&places.project.join(directory)));
        }
        // For tests on the host, the image is the host itself.
        images.retain(|image| !contains_user(image, &places));

        let mut installations = BTreeSet::new();
        for file in files.filter(|file| file.location.with_file_name("").ends_with("bin") && file.is_code()) {
            installations.extend(file.directories().nth(1).map(Path::to_owned));
        }
        // `~/.local` has the data of other applications too.
        installations.retain(|directory| !contains_user(directory, &places) && !directory.ends_with(".local"));
        Software { places, images, installations }
    }

    fn has(&self, file: &Input<'_>, git: &Repository) -> bool {
        if self.images.iter().any(|image| file.location.starts_with(image)) || file.is_code() {
            return true;
        }
        if file.is_dotenv() || file.is_singled_out() {
            return false;
        }
        let is_inner = |directory: &&Path| match &git.root {
            Some(root) => !root.starts_with(directory),
            None => !contains_user(directory, &self.places),
        };
        file.directories().take_while(is_inner).any(|directory| {
            let is_marked = MARKS.iter().any(|mark| directory.join(mark).exists());
            let is_usual = is_among(directory.file_name(), &SOFTWARE_DIRECTORIES)
                || is_among(directory.extension(), &PACKAGE_EXTENSIONS)
                || self.installations.contains(directory);
            // An ignored file in a tracked `build` is no build output, and nor is a closed file in an open `/var/lib`.
            let is_alike = git.ignores(directory) == git.ignores(&file.location)
                && (lacks(directory, OTHERS_READ) || !lacks(&file.contents, OTHERS_READ));
            is_marked || (is_usual && is_alike)
        })
    }
}

/// What Git says about some files and their directories. The default stands for files outside any repository.
#[derive(Default)]
struct Repository {
    root: Option<PathBuf>,
    tracked: BTreeSet<PathBuf>,
    ignored: BTreeSet<PathBuf>,
}

impl Repository {
    fn ask(root: &Path, files: &[Input<'_>]) -> Repository {
        let paths = files.iter().flat_map(|file| file.location.ancestors().take_while(|path| *path != root));
        let paths = Vec::from_iter(BTreeSet::from_iter(paths));
        // Without an answer, as if Git is missing, any file may be an ignored one.
        let ignored = git(root, &["check-ignore", "-z", "--stdin"], &paths);
        let ignored = ignored.unwrap_or_else(|_| paths.iter().map(PathBuf::from).collect());
        let tracked = git(root, &["ls-files", "-z"], &[]).unwrap_or_default();
        Repository { root: Some(root.to_owned()), tracked, ignored }
    }

    fn ignores(&self, path: &Path) -> bool {
        self.ignored.contains(path)
    }
}

/// The root of the innermost repository that has this place.
fn repository_of(file: &Path) -> Option<&Path> {
    file.ancestors().skip(1).find(|directory| directory.join(".git").exists())
}

/// Runs a command of Git with paths as its input, and returns the paths that it prints.
fn git(root: &Path, args: &[&str], paths: &[&Path]) -> io::Result<BTreeSet<PathBuf>> {
    // Git would stop reading from a pipe while its own output is not read.
    let mut input = tempfile::tempfile()?;
    let list = Vec::from_iter(paths.iter().map(|path| [path.as_os_str().as_bytes(), b"\0"].concat()));
    input.write_all(&list.concat())?;
    input.rewind()?;

    let output = Command::new("git").current_dir(root).args(args).stdin(input).stderr(Stdio::null()).output()?;
    // `check-ignore` exits with 1 if no path is ignored.
    if !matches!(output.status.code(), Some(0 | 1)) {
        return Err(io::Error::other(format!("git failed with {}", output.status)));
    }
    let printed = output.stdout.split(|byte| *byte == 0).filter(|path| !path.is_empty());
    Ok(printed.map(|path| root.join(OsStr::from_bytes(path))).collect())
}

/// Whether a directory is the project, the home directory, or above one of them.
fn contains_user(directory: &Path, places: &Places) -> bool {
    places.project.starts_with(directory) || places.home.starts_with(directory)
}

/// Whether a file exists, and lacks a permission.
fn lacks(file: &Path, permission: u32) -> bool {
    file.metadata().is_ok_and(|metadata| metadata.mode() & permission == 0)
}

fn is_among(name: Option<&OsStr>, names: &[&str]) -> bool {
    name.and_then(OsStr::to_str).is_some_and(|name| names.contains(&name))
}
