//! The files of the host that programs read: executables, libraries, and the directories that are mounted.
//!
//! A process of the simulator opens each file once, when a program first reads it. Every access is noted, and the
//! report of a run lists the files that it has read or only looked up. From [`Copies`] of them, the run can be
//! replayed after they have changed, or on another host.
//!
//! A lookup passes through [`status`], which caches it for the run, and [`look_up_and_note`], which notes it. The
//! answer comes from [`look_up_copy`] in a replay from copies, and otherwise from [`look_up_on_host`].
//!
//! To *void* a run means to end it with an error of the harness in place of a verdict, because the host is at fault.
//!
//! Throughout this file, `path` is the name under which a file is noted, and `real` is where this host has it, which
//! may be a copy. A run normally cannot reach the host's file system, so each real access is made under a
//! [`Passthrough`].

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
use seedbed_core::programs::{Copies, Executables, Fallback, HostFiles, HostLink};
use seedbed_core::world::progress::Busy;
use seedbed_core::world::{self, Passthrough};
use twox_hash::XxHash3_128;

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
    /// Absent for a file of which the copies have only the length.
    contents: Option<Arc<Contents>>,
}

/// The bytes of a file, which all runs of the process share.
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
        let mapped = MappedFile::open(&self.real).inspect_err(|error| void_if_host_error(&self.real, error))?;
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

    /// Returns the contents, and notes that the run depends on them. Voids the run if they were not copied.
    pub(crate) fn read(&self) -> io::Result<&Arc<MappedFile>> {
        if let Some(path) = &self.path {
            match self.hash()? {
                Some(hash) => {
                    world::try_with(|world| world.host.files.note_read(path, &format!("{hash:032x}")));
                }
                None => world::host::fail_not_copied(path),
            }
        }
        match &self.contents {
            Some(contents) => contents.mapped(),
            None => Err(io::Error::from_raw_os_error(libc::EIO)),
        }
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

    pub(crate) fn is_link(&self) -> bool {
        matches!(self.entry, Entry::Link(_))
    }

    /// The target, if it is a symbolic link.
    pub(crate) fn target(&self) -> Option<String> {
        if let Entry::Link(target) = &self.entry { Some(to_text(target)) } else { None }
    }
}

/// Which symbolic links in a path the host may follow.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Links {
    /// The host follows all links, like stat(2).
    Follow,
    /// The host does not follow a link in the last component, like lstat(2).
    Keep,
    /// The host follows no link in this many components at the end. If any of them but the last is a link, the lookup
    /// fails with `EXDEV`, as with `RESOLVE_BENEATH`. For example, `etc/ssl/certs` within the root directory
    /// `/images/a` needs `KeepLast(3)`: a link at `etc` or `ssl` could lead to the files of the host.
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
    match look_up_and_note(host, path, Links::Follow)?.entry {
        Entry::File(file) => Ok(Some(file)),
        Entry::Directory | Entry::Link(_) => Ok(None),
    }
}

/// Looks a path up like stat(2), and notes that the run depends on its modification time.
///
/// A run asks the host once for each path, so a file that changes meanwhile stays as the run has first seen it.
pub(crate) fn status(host: &Executables, path: &Path, links: Links) -> Result<Found, Errno> {
    // Each run has a thread of its own. Paths compare by components, which is far slower than comparing their bytes.
    thread_local!(static SEEN: RefCell<BTreeMap<(OsString, Links), Result<Found, Errno>>> = RefCell::default());
    let key = (path.as_os_str().to_owned(), links);
    if let Some(seen) = SEEN.with_borrow(|seen| seen.get(&key).cloned()) {
        return seen;
    }

    // The host's kernel would follow a link among the parent directories, so these are checked first, recursively.
    if let Links::KeepLast(count) = links
        && let Some(parent) = path.parent()
    {
        // The parent has one such component less, and `KeepLast(1)` is written as `Keep`.
        let parent_links = if count > 2 { Links::KeepLast(count - 1) } else { Links::Keep };
        let parent = status(host, parent, parent_links)?;
        if parent.is_link() {
            return Err(Errno(libc::EXDEV));
        }
    }

    let found = look_up_and_note(host, path, links).map_err(Errno::from);
    if matches!(found, Err(Errno(libc::ENOENT))) {
        let _passthrough = Passthrough::begin();
        void_if_unknown_to_copies(host, path);
    }

    // Outside a run, the result is neither noted nor cached.
    world::try_with(|world| {
        if let Ok(found) = &found
            && !found.is_link()
        {
            world.host.files.modified.insert(path.to_owned(), found.modified);
            if found.is_executable && matches!(found.entry, Entry::File(_)) {
                world.host.files.runnable.insert(path.to_owned());
            }
        }
        SEEN.with_borrow_mut(|seen| seen.insert(key, found.clone()));
    });
    found
}

/// Looks a path up, and notes the result for the report.
fn look_up_and_note(host: &Executables, path: &Path, links: Links) -> io::Result<Found> {
    let on_host = || look_up_on_host(path, &host.places.project.join(path), links);
    let found = match &host.copies {
        Some(copies) => look_up_copy(copies, path, links, &on_host),
        None => on_host(),
    };

    world::try_with(|world| {
        let files = &mut world.host.files;
        match &found {
            Ok(Found { entry: Entry::File(file), .. }) => files.note_found(path, file.len),
            Ok(Found { entry: Entry::Directory, .. }) => files.note_directory(path),
            Ok(Found { entry: Entry::Link(target), modified, .. }) => {
                files.links.insert(path.to_owned(), HostLink { target: target.clone(), modified: *modified });
            }
            Err(error) => files.note_absent(path, error.raw_os_error().unwrap_or(libc::EIO)),
        }
    });
    found
}

/// Answers a lookup as the original host did. `on_host` performs the same lookup on this host, as a fallback.
fn look_up_copy(
    copies: &Copies,
    path: &Path,
    links: Links,
    on_host: &dyn Fn() -> io::Result<Found>,
) -> io::Result<Found> {
    let files = &copies.files;
    let link = files.links.get(path);
    if let Some(HostLink { target, modified }) = link
        && links != Links::Follow
    {
        return Ok(Found { entry: Entry::Link(target.clone()), modified: *modified, is_executable: true });
    }

    let modified = files.modified.get(path).copied().unwrap_or(0);
    let is_executable = files.runnable.contains(path);
    if let Some(copy) = copies.copy_of(path) {
        let found = look_up_on_host(path, &copy, Links::Follow);
        if let Err(error) = &found {
            world::fail_host(format!("cannot read the copy {}: {error}", copy.display()));
        }
        return found.map(|found| Found { entry: found.entry, modified, is_executable });
    }

    // A path that was read, but has no copy, is a directory.
    if files.read.contains_key(path) {
        return Ok(Found { entry: Entry::Directory, modified, is_executable: true });
    }

    // If a file was only looked up, just its length was saved. This host's file stands in if it has that length.
    if let Some(&len) = files.unread.get(path) {
        let mut contents = None;
        if copies.fallback == Fallback::Host
            && let Ok(Found { entry: Entry::File(current), .. }) = on_host()
            && current.len == len
        {
            contents = current.contents;
        }
        let file = File { path: Some(path.into()), len, contents };
        return Ok(Found { entry: Entry::File(file), modified, is_executable });
    }

    if let Some(&errno) = files.absent.get(path) {
        return Err(io::Error::from_raw_os_error(errno));
    }

    // No saved run has made this lookup. If one has listed the parent directory, the name is known not to exist.
    let is_missing_from_listing = link.is_none()
        && path.file_name().is_some()
        && path.parent().is_some_and(|parent| files.listed.contains(parent));
    match copies.fallback {
        Fallback::Host if !is_missing_from_listing => on_host(),
        // A path must be a directory if something is known to exist below it.
        Fallback::None if files.below(path).any(|inner| inner != path) => Ok(Found::ANCESTOR),
        // Without a fallback this answer may be a guess, in which case `status` voids the run.
        Fallback::Host | Fallback::None => Err(io::Error::from_raw_os_error(libc::ENOENT)),
    }
}

/// Asks the host's file system about `real`, which the report knows as `path`. Devices, FIFOs and sockets give
/// `EACCES`. So does a [private](is_private) file, unless it is asked for by name, with [`Links::Follow`].
fn look_up_on_host(path: &Path, real: &Path, links: Links) -> io::Result<Found> {
    let _passthrough = Passthrough::begin();
    let metadata = if links == Links::Follow { fs::metadata(real) } else { fs::symlink_metadata(real) };
    let metadata = metadata.inspect_err(|error| void_if_host_error(real, error))?;
    let modified = metadata.mtime().saturating_mul(1_000_000_000).saturating_add(metadata.mtime_nsec());

    if links != Links::Follow && is_private(real, &metadata) {
        Err(io::Error::from_raw_os_error(libc::EACCES))
    } else if metadata.is_dir() {
        Ok(Found { entry: Entry::Directory, modified, is_executable: true })
    } else if metadata.is_symlink() {
        let target = fs::read_link(real)?;
        Ok(Found { entry: Entry::Link(target), modified, is_executable: true })
    } else if metadata.is_file() {
        let contents = shared_contents(real, &metadata);
        let file = File { path: Some(path.into()), len: metadata.len(), contents: Some(contents) };
        Ok(Found { entry: Entry::File(file), modified, is_executable: metadata.mode() & libc::S_IXUSR != 0 })
    } else {
        Err(io::Error::from_raw_os_error(libc::EACCES))
    }
}

/// Whether a path is in `/etc`, and not every user may read it. The simulator may be running as root, and what a run
/// reads can end up in a bundle.
fn is_private(real: &Path, metadata: &fs::Metadata) -> bool {
    let is_public = |metadata: &fs::Metadata| metadata.mode() & libc::S_IROTH != 0;
    if !is_public(metadata) {
        // A link or `..` may lead there. Such files are rare, so resolving their paths costs little.
        return fs::canonicalize(real).is_ok_and(|path| path.starts_with("/etc"));
    }
    let mut parents = real.ancestors().skip(1).take_while(|path| path.starts_with("/etc"));
    parents.any(|parent| !fs::symlink_metadata(parent).is_ok_and(|metadata| is_public(&metadata)))
}

/// Returns the contents of a file from [`OPENED`], and adds them there if the file is new or has changed.
fn shared_contents(real: &Path, metadata: &fs::Metadata) -> Arc<Contents> {
    let version = Version {
        inode: metadata.ino(),
        len: metadata.len(),
        ctime: metadata.ctime(),
        ctime_nsec: metadata.ctime_nsec(),
    };
    let mut opened = OPENED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((known_version, contents)) = opened.get(real)
        && *known_version == version
    {
        return contents.clone();
    }

    let contents = Arc::new(Contents { real: real.to_owned(), mapped: OnceLock::new(), hash: OnceLock::new() });
    opened.insert(real.to_owned(), (version, contents.clone()));
    contents
}

/// The names in a directory, sorted. A link that the host may not follow has none.
pub(crate) fn list(host: &Executables, path: &Path, links: Links) -> io::Result<Vec<String>> {
    list_only(host, path, links, |_| true)
}

/// As [`list`], for the names that are `wanted`. The report of the run learns nothing about the others.
pub(crate) fn list_only(
    host: &Executables,
    path: &Path,
    links: Links,
    wanted: impl Fn(&str) -> bool,
) -> io::Result<Vec<String>> {
    match status(host, path, links) {
        Ok(Found { entry: Entry::Link(_), .. }) | Err(Errno(libc::EXDEV)) => return Ok(Vec::new()),
        Ok(Found { entry: Entry::File(_), .. }) => return Err(io::Error::from_raw_os_error(libc::ENOTDIR)),
        Ok(Found { entry: Entry::Directory, .. }) => {}
        Err(Errno(errno)) => return Err(io::Error::from_raw_os_error(errno)),
    }

    let _passthrough = Passthrough::begin();
    void_if_unknown_to_copies(host, path);
    let mut names: Vec<String> = match &host.copies {
        Some(copies) if copies.fallback == Fallback::None || copies.files.listed.contains(path) => {
            copies.files.names_in(path).into_iter().map(|name| to_text(name.as_ref())).collect()
        }
        _ => {
            let real = host.places.project.join(path);
            list_on_host(&real).inspect_err(|error| void_if_host_error(&real, error))?
        }
    };
    names.retain(|name| wanted(name));
    names.sort_unstable();

    // The run depends on these names. Looking each one up notes it, so that the copies will have it.
    world::try_with(|world| world.host.files.note_listed(path));
    for name in &names {
        _ = status(host, &path.join(to_path(name)), Links::Keep);
    }
    Ok(names)
}

fn list_on_host(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name();
        names.push(to_text(name.as_ref()));
    }
    Ok(names)
}

/// Voids a run that may use only copies, if these cannot tell what the original host had at a path. That is the case if
/// the nearest known ancestor of the path is a directory that no saved run has listed.
fn void_if_unknown_to_copies(host: &Executables, path: &Path) {
    let Some(Copies { files, fallback: Fallback::None, .. }) = host.copies.as_deref() else { return };
    let Some(known) = path.ancestors().find(|ancestor| files.below(ancestor).next().is_some()) else { return };
    let is_directory = files.read.get(known).is_some_and(|hash| hash == HostFiles::DIRECTORY);
    if is_directory && !files.listed.contains(known) && !files.absent.contains_key(path) {
        world::host::fail_not_copied(known);
    }
}

/// Voids the run if an error says something about the state of the host, and not about the file.
fn void_if_host_error(path: &Path, error: &io::Error) {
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
