//! The files of the host that programs read: executables, libraries, and the directories that are mounted.
//!
//! A process of the simulator opens each file once, when a program first reads it. Every access is noted, and the
//! report of a run lists the files that it has read or only looked up. A bundle holds copies of them, from which the
//! run can be replayed on another host.
//!
//! To *void* a run means to end it with an error of the harness in place of a verdict, because the host is at fault.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::{fs, io};

use loader::{LoadError, MappedFile};
use seedbed_core::base::Errno;
use seedbed_core::devices::disk::{Attributes, path_from_bytes, path_to_bytes};
use seedbed_core::programs::Executables;
use seedbed_core::world::progress::Busy;
use seedbed_core::world::{self, Passthrough};
use twox_hash::XxHash3_128;

/// The path at which this process opens a file: within the copy, if there is one.
fn real_path(host: &Executables, path: &Path) -> PathBuf {
    host.copy_of(path).unwrap_or_else(|| host.directory.join(path))
}

/// Voids the run if the nearest known ancestor of a path is a directory whose entries were not copied. The copy then
/// cannot tell whether the path exists on the original host.
fn check_listed(host: &Executables, path: &Path) {
    if host.unlisted.is_empty() {
        return;
    }
    for ancestor in path.ancestors() {
        if host.unlisted.contains(ancestor) {
            return world::host::fail_not_copied(ancestor);
        }
        if real_path(host, ancestor).exists() {
            return;
        }
    }
}

/// Converts a path from the simulator's representation as text to the host's.
pub(crate) fn to_path(text: &str) -> PathBuf {
    OsString::from_vec(path_to_bytes(text)).into()
}

/// Converts a path from the host's representation to the simulator's.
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
    /// The file is mapped at its first read, because a program may list thousands of files without reading them.
    mapped: OnceLock<Arc<MappedFile>>,
    hash: OnceLock<u128>,
}

impl Contents {
    fn mapped(&self) -> io::Result<&Arc<MappedFile>> {
        if let Some(mapped) = self.mapped.get() {
            return Ok(mapped);
        }
        let _passthrough = Passthrough::begin();
        let mapped = MappedFile::open(&self.real).inspect_err(|error| fail_if_host_error(&self.real, error))?;
        Ok(self.mapped.get_or_init(|| Arc::new(mapped)))
    }

    /// The XXH3-128 hash of the bytes, which is computed once.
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

    /// Returns the contents, and notes that the run depends on them. Voids the run if a bundle has left them out.
    pub(crate) fn read(&self) -> io::Result<&Arc<MappedFile>> {
        if let Some(path) = &self.path {
            match self.hash()? {
                Some(hash) => {
                    world::try_with(|world| world.host.files.note_read(path, &format!("{hash:032x}")));
                }
                None => world::host::fail_not_copied(path),
            }
        }
        self.contents.as_ref().ok_or_else(|| io::Error::from_raw_os_error(libc::EIO))?.mapped()
    }
}

/// The attributes that show whether a file was changed or replaced since it was opened, for example by a new build.
#[derive(PartialEq, Eq)]
struct Version {
    inode: u64,
    len: u64,
    ctime: i64,
    ctime_nsec: i64,
}

/// The files that any run of this process has looked up, by their real paths.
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
    /// A directory that exists only as an ancestor of a visible path. Its real status is not read from the host.
    pub(crate) const ANCESTOR: Found = Found { entry: Entry::Directory, modified: 0, is_executable: true };

    /// Its attributes, given the permissions of anything but a link.
    pub(crate) fn attributes(&self, permissions: u32) -> Attributes {
        let mode = match self.entry {
            Entry::File(_) => libc::S_IFREG | permissions,
            Entry::Directory => libc::S_IFDIR | permissions,
            Entry::Link(_) => libc::S_IFLNK | 0o777,
        };
        Attributes::new(mode, self.modified)
    }

    /// The target, if it is a symbolic link.
    pub(crate) fn target(&self) -> Option<String> {
        if let Entry::Link(target) = &self.entry { Some(to_text(target)) } else { None }
    }
}

/// Which symbolic links in a path the host may follow.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Links {
    /// All.
    Follow,
    /// All but one in the last component.
    Keep,
    /// None in this many components at the end. One before the last gives `EXDEV`, as with `RESOLVE_BENEATH`.
    KeepLast(usize),
}

impl Links {
    /// The setting for a path that ends in `rest`, which is normalized and lies within a mount or a root directory.
    pub(crate) fn beneath(rest: &str) -> Links {
        match rest.matches('/').count() {
            0 => Links::Keep,
            directories => Links::KeepLast(directories + 1),
        }
    }
}

/// Returns the file to which a path leads, or `None` for a directory.
pub(crate) fn open(host: &Executables, path: &Path) -> io::Result<Option<File>> {
    match find(host, path, Links::Follow)?.entry {
        Entry::File(file) => Ok(Some(file)),
        Entry::Directory | Entry::Link(_) => Ok(None),
    }
}

/// Looks a path up like stat(2), and notes that the run depends on its modification time.
///
/// A run asks the host once for each path, so a file that changes meanwhile stays as the run has first seen it.
pub(crate) fn status(host: &Executables, path: &Path, links: Links) -> Result<Found, Errno> {
    // Each run has a thread of its own.
    thread_local!(static SEEN: RefCell<BTreeMap<(PathBuf, Links), Result<Found, Errno>>> = RefCell::default());
    let key = (path.to_owned(), links);
    if let Some(seen) = SEEN.with_borrow(|seen| seen.get(&key).cloned()) {
        return seen;
    }

    if let (Links::KeepLast(count), Some(parent)) = (links, path.parent()) {
        let above = if count > 2 { Links::KeepLast(count - 1) } else { Links::Keep };
        if status(host, parent, above)?.target().is_some() {
            return Err(Errno(libc::EXDEV));
        }
    }

    let found = find(host, path, links).map_err(Errno::from);
    if matches!(found, Err(Errno(libc::ENOENT))) {
        let _passthrough = Passthrough::begin();
        check_listed(host, path);
    }
    world::try_with(|world| {
        if let Ok(found) = &found {
            world.host.files.modified.insert(path.to_owned(), found.modified);
        }
        SEEN.with_borrow_mut(|seen| seen.insert(key, found.clone()));
    });
    found
}

/// Looks a path up, and notes the result for the report. In a replay from a bundle, links and unread files have no
/// copies, so the lists of the bundle are consulted first.
fn find(host: &Executables, path: &Path, links: Links) -> io::Result<Found> {
    let listed = |entry| Found { entry, ..Found::ANCESTOR };
    let mut found = if links != Links::Follow
        && let Some(target) = host.links.get(path)
    {
        listed(Entry::Link(target.clone()))
    } else if let Some(&len) = host.unread.get(path) {
        listed(Entry::File(File { path: Some(path.into()), len, contents: None }))
    } else if host.unlisted.contains(path) {
        listed(Entry::Directory)
    } else {
        let note_absent = |_: &_| _ = world::try_with(|world| world.host.files.note_absent(path));
        look_up(path, &real_path(host, path), links).inspect_err(note_absent)?
    };

    if host.root.is_some() {
        // The copies of a bundle have the times of their own creation, and an archive may have lost their modes.
        found.modified = host.modified.get(path).copied().unwrap_or(0);
        found.is_executable = host.runnable.contains(path);
    }

    world::try_with(|world| match &found.entry {
        Entry::File(file) => world.host.files.note_found(path, file.len),
        Entry::Directory => world.host.files.note_directory(path),
        Entry::Link(target) => {
            world.host.files.links.insert(path.to_owned(), target.clone());
        }
    });
    Ok(found)
}

/// Asks the host's file system about `real`, which the report knows as `path`. Devices, FIFOs and sockets give
/// `EACCES`.
fn look_up(path: &Path, real: &Path, links: Links) -> io::Result<Found> {
    let _passthrough = Passthrough::begin();
    let found = if links == Links::Follow { fs::metadata(real) } else { fs::symlink_metadata(real) };
    let found = found.inspect_err(|error| fail_if_host_error(real, error))?;
    let modified = found.mtime().saturating_mul(1_000_000_000).saturating_add(found.mtime_nsec());
    if found.is_dir() || found.is_symlink() {
        let entry = if found.is_dir() { Entry::Directory } else { Entry::Link(fs::read_link(real)?) };
        return Ok(Found { entry, modified, is_executable: true });
    }
    if !found.is_file() {
        return Err(io::Error::from_raw_os_error(libc::EACCES));
    }

    let version =
        Version { inode: found.ino(), len: found.len(), ctime: found.ctime(), ctime_nsec: found.ctime_nsec() };
    let mut opened = OPENED.lock().unwrap_or_else(PoisonError::into_inner);
    if opened.get(real).is_none_or(|(known, _)| *known != version) {
        let contents = Contents { real: real.to_owned(), mapped: OnceLock::new(), hash: OnceLock::new() };
        opened.insert(real.to_owned(), (version, Arc::new(contents)));
    }
    let (_, contents) = &opened[real];
    let file = File { path: Some(path.into()), len: found.len(), contents: Some(contents.clone()) };
    Ok(Found { entry: Entry::File(file), modified, is_executable: found.mode() & libc::S_IXUSR != 0 })
}

/// The names in a directory, sorted. A link that the host may not follow has none.
pub(crate) fn list(host: &Executables, path: &Path, links: Links) -> io::Result<Vec<String>> {
    if matches!(status(host, path, links), Ok(Found { entry: Entry::Link(_), .. }) | Err(Errno(libc::EXDEV))) {
        return Ok(Vec::new());
    }
    let _passthrough = Passthrough::begin();
    check_listed(host, path);
    let real = real_path(host, path);
    let name = |entry: fs::DirEntry| to_text(entry.file_name().as_ref());
    let names = fs::read_dir(&real).and_then(|entries| entries.map(|entry| entry.map(name)).collect());
    let mut names: Vec<String> = names.inspect_err(|error| fail_if_host_error(&real, error))?;

    // In a bundle, some entries are only listed, and have no copy in the directory.
    let from = path.to_owned()..;
    names.extend(names_in(path, host.unread.range(from.clone()).map(|(file, _)| file)));
    names.extend(names_in(path, host.links.range(from.clone()).map(|(link, _)| link)));
    names.extend(names_in(path, host.unlisted.range(from)));
    names.sort_unstable();
    names.dedup();

    // The run depends on these names. Looking each one up notes it, so that a bundle will have it.
    world::try_with(|world| world.host.files.listed.insert(path.to_owned()));
    for name in &names {
        _ = status(host, &path.join(to_path(name)), Links::Keep);
    }
    Ok(names)
}

/// The names of those paths that are directly in a directory. The paths must be sorted, and begin at that directory.
/// The search stops at the first path outside it, because the lists of a shard may cover all of `/usr`.
fn names_in<'a>(directory: &'a Path, paths: impl Iterator<Item = &'a PathBuf>) -> impl Iterator<Item = String> {
    let below = paths.take_while(move |path| path.starts_with(directory));
    below
        .filter(move |path| path.parent() == Some(directory))
        .filter_map(|path| Some(to_text(path.file_name()?.as_ref())))
}

/// Voids the run if an error says something about the state of the host, and not about the file.
fn fail_if_host_error(path: &Path, error: &io::Error) {
    let help = match error.raw_os_error() {
        Some(libc::EMFILE) => "raise `ulimit -n`",
        Some(libc::ENFILE | libc::ENOMEM | libc::EIO | libc::ESTALE | libc::ENOTCONN | libc::ENOSYS) => {
            "check the host and its file system"
        }
        _ => return,
    };
    world::fail_host(format!("the host cannot read {}: {error}; {help}", path.display()));
}

/// The library that is preloaded into dynamically linked programs, so that frequent calls avoid the cost of a trap.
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
    if let Err(error) = library {
        world::fail_host(LoadError::denied("memfd_create", error));
    }
    library.as_ref().ok().cloned()
}

/// An empty file in the host's memory.
pub(crate) fn memory_file() -> io::Result<fs::File> {
    let _passthrough = Passthrough::begin();
    loader::mutable_memory_file()
}
