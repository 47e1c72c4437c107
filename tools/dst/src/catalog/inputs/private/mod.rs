//! Finds the inputs of a run that are *private*, and so must not go into a bundle.
//!
//! A file is private if Git does not publish it, and it is ignored, or other users cannot read it, or it is named like
//! `.env`, or it is one of Git's own. The names of the links to it count like its own name. But *software* is never
//! private, since no replay works without it, and it is usually ignored too: executables, libraries, images, build
//! output and installed packages.

mod git;
mod git_files;
mod links;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use seedbed::host::Places;
use seedbed::host::image::{digest_of, image_named};

use super::{Inputs, real_path};
use git::{Repositories, Repository};
use links::{Alias, Links};

/// The usual names of the directories with build output or installed packages.
#[rustfmt::skip]
const SOFTWARE_DIRECTORIES: [&str; 22] = [
    ".build", ".next", ".nuxt", ".output", ".svelte-kit", ".tox", ".yarn", "__pycache__", "_build", "bin", "build",
    "deps", "dist", "dist-packages", "lib", "node_modules", "obj", "out", "site-packages", "target", "vendor", "venv",
];

/// Those of the names that no directory with sources has.
const CERTAIN_DIRECTORIES: [&str; 4] = ["__pycache__", "dist-packages", "node_modules", "site-packages"];

/// The extensions of the directories that describe an installed Python package.
const PACKAGE_EXTENSIONS: [&str; 2] = ["dist-info", "egg-info"];

/// The entries by which Cargo, Python and Conda mark such a directory, whatever its name is.
const MARKS: [&str; 3] = ["CACHEDIR.TAG", "pyvenv.cfg", "conda-meta"];

/// The extensions of compiled code that is not in ELF.
const COMPILED_EXTENSIONS: [&str; 6] = ["beam", "class", "dll", "jar", "pyc", "wasm"];

const OTHERS_READ: u32 = 0o004;
const OTHERS_SEARCH: u32 = 0o001;

/// The private files among some inputs.
#[derive(Default)]
pub(crate) struct Private {
    /// Their paths among the inputs.
    pub files: BTreeSet<PathBuf>,
    /// The errors of Git for which some of them count as private.
    pub git_errors: BTreeSet<String>,
}

/// Judges the files with contents.
pub(crate) fn find(inputs: &Inputs) -> Private {
    let mut links = Links::default();
    for (link, recorded) in &inputs.files.links {
        links.add(&original_of(link, inputs), &recorded.target);
        links.add_those_in(&original_of(link, inputs));
    }
    let mut files = Vec::new();
    for (path, _) in inputs.files.contents() {
        let original = original_of(path, inputs);
        links.add_those_in(&original);
        files.push(Input::new(path, &original));
    }
    let software = Software::of(inputs, &files);
    files.retain(|file| !software.has_in_image(file));

    // A link to the whole project says nothing about a single file of it.
    links.remove_those_to(|target| contains_user(target, &software.places));
    let aliases = Vec::from_iter(files.iter().map(|file| file.aliases(&links)));
    let entries = files.iter().chain(aliases.iter().flatten()).map(Input::entry);
    let repositories = Repositories::ask(&software.places.project, entries);
    let configuration = repositories.configuration_files();

    let mut private = Private::default();
    for (file, aliases) in files.iter().zip(&aliases).filter(|(file, _)| !repositories.publishes(&file.location)) {
        for name in [file].into_iter().chain(aliases) {
            let around = repositories.around(name.entry());
            if git_files::is_sensitive(&name.location, &configuration) || name.is_guarded(&around, &software) {
                private.files.insert(file.path.to_owned());
                private.git_errors.extend(around.iter().filter_map(|git| git.failure.clone()));
            }
        }
    }
    private
}

/// Whether one file of this host is private.
pub fn is_private(file: &Path) -> bool {
    let mut inputs = Inputs { places: Places::current(), ..Inputs::default() };
    inputs.files.note_read(file, "");
    file.exists() && !find(&inputs).files.is_empty()
}

/// Whether Git publishes the contents of a file.
pub fn is_published(file: &Path) -> bool {
    let Ok(file) = file.canonicalize() else { return false };
    Repositories::ask(&canonical(&Places::current().project), [file.as_path()]).publishes(&file)
}

/// Where this host has a path of the inputs, or would have it.
fn original_of(path: &Path, inputs: &Inputs) -> PathBuf {
    if inputs.places.project.is_dir() { inputs.places.project.join(path) } else { inputs.on_this_host(path) }
}

/// A file that a run has read, under one of its names.
struct Input<'a> {
    /// Its path among the inputs.
    path: &'a Path,
    /// Where this host has the original, or would have it.
    location: PathBuf,
    /// The first symbolic link in `location`. Only an alias has one.
    link: Option<PathBuf>,
    /// The original, or its copy if the original is gone. Either has the permission of other users.
    contents: PathBuf,
}

impl<'a> Input<'a> {
    fn new(path: &'a Path, original: &Path) -> Input<'a> {
        match original.canonicalize() {
            Ok(location) => Input { path, contents: location.clone(), location, link: None },
            Err(_) => Input { path, location: canonical(original), link: None, contents: real_path(path) },
        }
    }

    /// The same file under the names that links give it.
    fn aliases(&self, links: &Links) -> Vec<Input<'a>> {
        let rename = |Alias { path, link }| Input {
            path: self.path,
            location: path,
            link: Some(link),
            contents: self.contents.clone(),
        };
        links.aliases_of(&self.location).into_iter().map(rename).collect()
    }

    /// The part of its location about which Git can answer.
    fn entry(&self) -> &Path {
        self.link.as_ref().unwrap_or(&self.location)
    }

    /// Whether the user keeps the file from others, and it is not software. `around` has its repositories.
    fn is_guarded(&self, around: &[&Repository], software: &Software) -> bool {
        let outside = Repository::default();
        let innermost = around.first().copied().unwrap_or(&outside);
        let looks_private = match self.link {
            // To track a link is not to track the contents, and its directory does not close the way to them.
            Some(_) => self.is_dotenv(),
            None => !innermost.tracks(&self.location) && (self.is_dotenv() || self.is_unreadable(&software.places)),
        };
        (looks_private && !software.has(self, innermost))
            || around.iter().any(|git| git.ignores(&self.location) && !software.has(self, git))
    }

    fn is_unreadable(&self, places: &Places) -> bool {
        // That the whole project lies in a closed directory says nothing about a single file of it.
        let is_of_project = self.location.starts_with(git::root_of(&places.project).unwrap_or(&places.project));
        let is_closed = |directory: &Path| {
            !(is_of_project && places.project.starts_with(directory)) && lacks(directory, OTHERS_SEARCH)
        };
        lacks(&self.contents, OTHERS_READ) || self.directories().any(is_closed)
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
    fn of(inputs: &Inputs, files: &[Input<'_>]) -> Software {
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
        for file in files.iter().filter(|file| file.location.with_file_name("").ends_with("bin") && file.is_code()) {
            installations.extend(file.directories().nth(1).map(Path::to_owned));
        }
        // `~/.local` has the data of other applications too.
        installations.retain(|directory| !contains_user(directory, &places) && !directory.ends_with(".local"));
        Software { places, images, installations }
    }

    fn has_in_image(&self, file: &Input<'_>) -> bool {
        self.images.iter().any(|image| file.location.starts_with(image))
    }

    fn has(&self, file: &Input<'_>, git: &Repository) -> bool {
        if self.has_in_image(file) || file.is_code() {
            return true;
        }
        if file.is_dotenv() || file.is_singled_out() {
            return false;
        }
        let is_inner = |directory: &&Path| match &git.root {
            Some(root) => !root.starts_with(directory),
            None => !contains_user(directory, &self.places),
        };
        // Only Git can tell a `lib` with build output from one with sources and an ignored key.
        let usual_names: &[&str] = if git.failure.is_some() { &CERTAIN_DIRECTORIES } else { &SOFTWARE_DIRECTORIES };
        file.directories().take_while(is_inner).any(|directory| {
            let is_marked = MARKS.iter().any(|mark| directory.join(mark).exists());
            let is_usual = is_among(directory.file_name(), usual_names)
                || is_among(directory.extension(), &PACKAGE_EXTENSIONS)
                || self.installations.contains(directory)
                || (directory.is_symlink() && self.installations.contains(&canonical(directory)));
            // An ignored file in a tracked `build` is no build output, and nor is a closed file in an open `/var/lib`.
            let is_alike = git.ignores(directory) == git.ignores(&file.location)
                && (lacks(directory, OTHERS_READ) || !lacks(&file.contents, OTHERS_READ));
            is_marked || (is_usual && is_alike)
        })
    }
}

/// Resolves the links and dots in as much of a path as exists.
fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| match path.parent().zip(path.file_name()) {
        Some((directory, name)) => canonical(directory).join(name),
        None => path.to_owned(),
    })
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
