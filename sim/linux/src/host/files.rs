//! The files of the host that programs read: executables, libraries, and the directories that are mounted.
//!
//! Each is opened once in a process, when it is first read. The report of a run lists those that it has read or only
//! found.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::{fs, io};

use platform::loader::{LoadError, MappedFile};
use seedbed_core::base::Errno;
use seedbed_core::devices::disk::{path_from_bytes, path_to_bytes};
use seedbed_core::world::progress::Busy;
use seedbed_core::world::{self, Passthrough};
use twox_hash::XxHash3_128;

/// Where the paths of the host are looked up: the fields of [`Executables`](crate::program::Executables).
#[derive(Clone, Debug, Default)]
pub(crate) struct Root {
    /// The directory that holds a copy of the host's files, and stands in for `/`.
    pub copy: Option<PathBuf>,
    pub directory: PathBuf,
    pub unread: Arc<BTreeMap<PathBuf, u64>>,
    pub modified: Arc<BTreeMap<PathBuf, i64>>,
    pub links: Arc<BTreeMap<PathBuf, PathBuf>>,
    pub runnable: Arc<BTreeSet<PathBuf>>,
    pub unlisted: Arc<BTreeSet<PathBuf>>,
}

impl Root {
    fn real(&self, path: &Path) -> PathBuf {
        match &self.copy {
            Some(root) => root.join(path.strip_prefix("/").unwrap_or(path)),
            None => self.directory.join(path),
        }
    }

    /// Voids the run if a path that the copy lacks lies in a directory whose entries the copy does not know.
    fn check_listed(&self, path: &Path) {
        let is_known = |above: &&Path| self.unlisted.contains(*above) || self.real(above).exists();
        let nearest = path.ancestors().filter(|_| !self.unlisted.is_empty()).find(is_known);
        nearest.filter(|above| self.unlisted.contains(*above)).inspect(|above| world::host::fail_not_copied(above));
    }

    /// The path by which a program knows a file that was opened below this root.
    pub(crate) fn original(&self, real: &Path) -> PathBuf {
        let below = self.copy.as_ref().and_then(|root| real.strip_prefix(root).ok());
        below.map_or_else(|| real.to_owned(), |below| Path::new("/").join(below))
    }
}

/// A path of the simulation as one of the host.
pub(crate) fn to_path(text: &str) -> PathBuf {
    OsString::from_vec(path_to_bytes(text)).into()
}

/// A path of the host as one of the simulation.
pub(crate) fn to_text(path: &Path) -> String {
    path_from_bytes(path.as_os_str().as_bytes())
}

/// A regular file. Its contents are reached only through methods that note the access.
#[derive(Clone)]
pub(crate) struct File {
    /// Absent for the preloaded library, which is a part of the simulator.
    path: Option<Arc<Path>>,
    pub len: u64,
    /// Absent for a file that a bundle has left out.
    contents: Option<Arc<Contents>>,
}

struct Contents {
    real: PathBuf,
    /// A directory may have thousands of files that are only listed.
    mapped: OnceLock<Arc<MappedFile>>,
    hash: OnceLock<u128>,
}

impl Contents {
    fn mapped(&self) -> io::Result<&Arc<MappedFile>> {
        if let Some(mapped) = self.mapped.get() {
            return Ok(mapped);
        }
        let _passthrough = Passthrough::begin();
        let mapped = MappedFile::open(&self.real).inspect_err(|error| blame_host(&self.real, error))?;
        Ok(self.mapped.get_or_init(|| Arc::new(mapped)))
    }

    /// XXH3-128.
    fn hash(&self) -> io::Result<u128> {
        let bytes = self.mapped()?.bytes();
        Ok(*self.hash.get_or_init(|| {
            let _busy = Busy::in_simulator();
            XxHash3_128::oneshot(bytes)
        }))
    }
}

impl File {
    /// Its path on the host.
    pub(crate) fn path(&self) -> &Path {
        self.path.as_deref().expect("only the dynamic linker sees the preloaded library")
    }

    /// The hash of the contents, if they are available.
    pub(crate) fn hash(&self) -> io::Result<Option<u128>> {
        self.contents.as_deref().map(Contents::hash).transpose()
    }

    /// The contents, on which the run depends from now on. Without them the run is void.
    pub(crate) fn read(&self) -> io::Result<&Arc<MappedFile>> {
        if let Some(path) = &self.path {
            match self.hash()? {
                Some(hash) => _ = world::try_with(|world| world.host.files.note_read(path, hash)),
                None => world::host::fail_not_copied(path),
            }
        }
        self.contents.as_ref().ok_or_else(|| io::Error::from_raw_os_error(libc::EIO))?.mapped()
    }
}

/// Tells a file from its successor of the same name: inode, length, and time of the last change.
type Version = (u64, u64, i64, i64);

static OPENED: Mutex<BTreeMap<PathBuf, (Version, Arc<Contents>)>> = Mutex::new(BTreeMap::new());

/// What a path of the host names.
#[derive(Clone)]
pub(crate) enum Entry {
    File(File),
    Directory,
    /// A symbolic link, with its target.
    Link(PathBuf),
}

/// An entry with its status.
#[derive(Clone)]
pub(crate) struct Found {
    pub entry: Entry,
    /// The modification time, in nanoseconds since 1970.
    pub modified: i64,
    pub is_executable: bool,
}

impl Found {
    /// A directory that leads to something which a program sees, but of which the run knows nothing else.
    pub(crate) const ANCESTOR: Found = Found { entry: Entry::Directory, modified: 0, is_executable: true };
}

/// Whether a lookup follows a symbolic link in the last component. The host always follows the others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Links {
    Follow,
    Keep,
}

/// The file to which a path leads, or `None` for a directory.
pub(crate) fn open(root: &Root, path: &Path) -> io::Result<Option<File>> {
    Ok(if let Entry::File(file) = find(root, path, Links::Follow)?.entry { Some(file) } else { None })
}

/// What a path names, with its modification time, on which the run depends from now on.
///
/// A run asks the host once for each path, so a file that changes meanwhile stays as the run has first seen it.
pub(crate) fn status(root: &Root, path: &Path, links: Links) -> Result<Found, Errno> {
    // Each run has a thread of its own.
    thread_local!(static SEEN: RefCell<BTreeMap<(PathBuf, Links), Result<Found, Errno>>> = RefCell::default());
    let key = (path.to_owned(), links);
    if let Some(seen) = SEEN.with_borrow(|seen| seen.get(&key).cloned()) {
        return seen;
    }
    let found = find(root, path, links).map_err(Errno::from);
    if matches!(found, Err(Errno(libc::ENOENT))) {
        let _passthrough = Passthrough::begin();
        root.check_listed(path);
    }
    world::try_with(|world| {
        world.host.files.modified.extend(found.as_ref().ok().map(|found| (path.to_owned(), found.modified)));
        SEEN.with_borrow_mut(|seen| seen.insert(key, found.clone()));
    });
    found
}

fn find(root: &Root, path: &Path, links: Links) -> io::Result<Found> {
    let listed = |entry| Found { entry, ..Found::ANCESTOR };
    let mut found = match (root.links.get(path).filter(|_| links == Links::Keep), root.unread.get(path)) {
        (Some(target), _) => listed(Entry::Link(target.clone())),
        (None, Some(&len)) => listed(Entry::File(File { path: Some(path.into()), len, contents: None })),
        (None, None) if root.unlisted.contains(path) => listed(Entry::Directory),
        (None, None) => look_up(path, &root.real(path), links)?,
    };
    if root.copy.is_some() {
        // The copies of a bundle have the times of their own creation, and an archive may have lost their modes.
        found.modified = root.modified.get(path).copied().unwrap_or(0);
        found.is_executable = root.runnable.contains(path);
    }
    world::try_with(|world| match &found.entry {
        Entry::File(file) => world.host.files.note_found(path, file.len),
        Entry::Directory => world.host.files.note_directory(path),
        Entry::Link(target) => _ = world.host.files.links.insert(path.to_owned(), target.clone()),
    });
    Ok(found)
}

fn look_up(path: &Path, real: &Path, links: Links) -> io::Result<Found> {
    let _passthrough = Passthrough::begin();
    let found = if links == Links::Follow { fs::metadata(real) } else { fs::symlink_metadata(real) };
    let found = found.inspect_err(|error| blame_host(real, error))?;
    let modified = found.mtime().saturating_mul(1_000_000_000).saturating_add(found.mtime_nsec());
    if found.is_dir() || found.is_symlink() {
        let entry = if found.is_dir() { Entry::Directory } else { Entry::Link(fs::read_link(real)?) };
        return Ok(Found { entry, modified, is_executable: true });
    }
    if !found.is_file() {
        return Err(io::Error::from_raw_os_error(libc::EACCES));
    }
    let version = (found.ino(), found.len(), found.ctime(), found.ctime_nsec());
    let mut opened = OPENED.lock().unwrap_or_else(PoisonError::into_inner);
    if opened.get(real).is_none_or(|(known, _)| *known != version) {
        let contents = Contents { real: real.to_owned(), mapped: OnceLock::new(), hash: OnceLock::new() };
        opened.insert(real.to_owned(), (version, Arc::new(contents)));
    }
    let file = File { path: Some(path.into()), len: found.len(), contents: Some(opened[real].1.clone()) };
    Ok(Found { entry: Entry::File(file), modified, is_executable: found.mode() & libc::S_IXUSR != 0 })
}

/// The names in a directory, sorted.
pub(crate) fn list(root: &Root, path: &Path) -> io::Result<Vec<String>> {
    let _passthrough = Passthrough::begin();
    root.check_listed(path);
    let real = root.real(path);
    let name = |entry: fs::DirEntry| to_text(entry.file_name().as_ref());
    let names = fs::read_dir(&real).and_then(|entries| entries.map(|entry| entry.map(name)).collect());
    let mut names: Vec<String> = names.inspect_err(|error| blame_host(&real, error))?;
    // A copy has only the names of some entries.
    let from = path.to_owned()..;
    names.extend(names_in(path, root.unread.range(from.clone()).map(|(file, _)| file)));
    names.extend(names_in(path, root.links.range(from.clone()).map(|(link, _)| link)));
    names.extend(names_in(path, root.unlisted.range(from)));
    names.sort_unstable();
    names.dedup();
    // The run depends on these names, so a copy of its files must have them.
    for name in &names {
        _ = status(root, &path.join(to_path(name)), Links::Keep);
    }
    Ok(names)
}

/// The entries of a directory among some sorted paths, which begin at that directory. A shard may know all of `/usr`.
fn names_in<'a>(directory: &'a Path, paths: impl Iterator<Item = &'a PathBuf>) -> impl Iterator<Item = String> {
    let below = paths.take_while(move |path| path.starts_with(directory));
    below
        .filter(move |path| path.parent() == Some(directory))
        .filter_map(|path| Some(to_text(path.file_name()?.as_ref())))
}

/// Voids the run if an error says something about the state of the host, and not about the file.
fn blame_host(path: &Path, error: &io::Error) {
    let help = match error.raw_os_error() {
        Some(libc::EMFILE) => "raise `ulimit -n`",
        Some(libc::ENFILE | libc::ENOMEM | libc::EIO | libc::ESTALE | libc::ENOTCONN | libc::ENOSYS) => {
            "check the host and its file system"
        }
        _ => return,
    };
    world::fail_host(format!("the host cannot read {}: {error}; {help}", path.display()));
}

/// The library that takes frequent calls past the trap.
pub(crate) fn preloaded_library() -> Option<File> {
    static LIBRARY: OnceLock<io::Result<File>> = OnceLock::new();
    let _passthrough = Passthrough::begin();
    let library = LIBRARY.get_or_init(|| {
        let mapped = Arc::new(MappedFile::preloaded_library()?);
        let len = mapped.bytes().len() as u64;
        let contents = Contents { real: PathBuf::new(), mapped: mapped.into(), hash: OnceLock::new() };
        Ok(File { path: None, len, contents: Some(Arc::new(contents)) })
    });
    // Without the library a program would run, but its seeds would give different runs than on other hosts.
    let library = library.as_ref().inspect_err(|error| world::fail_host(LoadError::denied("memfd_create", error)));
    library.ok().cloned()
}

/// An empty file in the host's memory.
pub(crate) fn memory_file() -> io::Result<fs::File> {
    let _passthrough = Passthrough::begin();
    platform::loader::mutable_memory_file()
}
