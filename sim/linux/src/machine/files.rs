//! The files of the real machine that programs read: executables, libraries, and the folders that are mounted.
//!
//! Each is opened once in a process. The report of a run lists those that it has read or only found.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::{fs, io};

use platform::loader::{LoadError, MappedFile};
use seedbed_core::world::machine::Original;
use seedbed_core::world::progress::Busy;
use seedbed_core::world::{self, Passthrough};
use twox_hash::XxHash3_128;

/// Where the paths of the machine are looked up: the fields of [`Executables`](crate::program::Executables).
#[derive(Clone, Debug, Default)]
pub(crate) struct Root {
    pub folder: Option<PathBuf>,
    pub unread: Arc<BTreeMap<PathBuf, u64>>,
}

impl Root {
    fn real(&self, path: &Path) -> PathBuf {
        self.folder.as_ref().map_or_else(|| path.to_owned(), |root| root.join(path.strip_prefix("/").unwrap_or(path)))
    }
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
    mapped: Arc<MappedFile>,
    hash: OnceLock<u128>,
}

impl Contents {
    fn new(mapped: MappedFile) -> Arc<Contents> {
        Arc::new(Contents { mapped: Arc::new(mapped), hash: OnceLock::new() })
    }

    /// XXH3-128.
    fn hash(&self) -> u128 {
        *self.hash.get_or_init(|| {
            let _busy = Busy::in_simulator();
            XxHash3_128::oneshot(self.mapped.bytes())
        })
    }
}

impl File {
    fn of(path: Option<Arc<Path>>, contents: Arc<Contents>) -> File {
        File { path, len: contents.mapped.bytes().len() as u64, contents: Some(contents) }
    }

    /// The hash of the contents, if they are available.
    pub(crate) fn hash(&self) -> Option<u128> {
        self.contents.as_deref().map(Contents::hash)
    }

    /// The contents, on which the run depends from now on. Without them the run is void.
    pub(crate) fn read(&self) -> io::Result<&Arc<MappedFile>> {
        if let Some(path) = &self.path {
            note_read(path, self.hash());
        }
        self.contents.as_ref().map(|contents| &contents.mapped).ok_or_else(|| io::Error::from_raw_os_error(libc::EIO))
    }

    /// The bytes for a copy on a disk, and what to [note](note_read) when that is read. A file that a bundle has left
    /// out takes the same room as its original.
    pub(crate) fn copy(&self) -> (Cow<'_, [u8]>, Original) {
        let zeros = || Cow::Owned(vec![0; self.len as usize]);
        let path = self.path.as_deref().expect("only the dynamic linker sees the preloaded library").to_owned();
        (self.contents.as_ref().map_or_else(zeros, |it| it.mapped.bytes().into()), Original { path, hash: self.hash() })
    }
}

/// Notes that the run has read a file, or voids the run if the contents are not available.
pub(crate) fn note_read(path: &Path, hash: Option<u128>) {
    match hash {
        Some(hash) => _ = world::try_with(|world| world.machine.files.note_read(path, hash)),
        None => world::fail_machine(format!(
            "this run reads {}, which the bundle does not keep because its own run did not read it: use \
             --current-build",
            path.display()
        )),
    }
}

/// Tells a file from its successor of the same name: inode, length, and time of the last change.
type Version = (u64, u64, i64, i64);

static OPENED: Mutex<BTreeMap<PathBuf, (Version, Arc<Contents>)>> = Mutex::new(BTreeMap::new());

/// The file at a path, or `None` for a directory.
pub(crate) fn open(root: &Root, path: &Path) -> io::Result<Option<File>> {
    let file = match root.unread.get(path) {
        Some(&len) => Some(File { path: Some(path.into()), len, contents: None }),
        None => map(&root.real(path))?.map(|contents| File::of(Some(path.into()), contents)),
    };
    world::try_with(|world| match &file {
        Some(file) => world.machine.files.note_found(path, file.len),
        None => world.machine.files.note_directory(path),
    });
    Ok(file)
}

fn map(real: &Path) -> io::Result<Option<Arc<Contents>>> {
    let _passthrough = Passthrough::begin();
    let found = fs::metadata(real).inspect_err(|error| blame_machine(real, error))?;
    if found.is_dir() {
        return Ok(None);
    }
    if !found.is_file() {
        return Err(io::Error::from_raw_os_error(libc::EACCES));
    }
    let version = (found.ino(), found.len(), found.ctime(), found.ctime_nsec());
    let mut opened = OPENED.lock().unwrap_or_else(PoisonError::into_inner);
    if opened.get(real).is_none_or(|(known, _)| *known != version) {
        let mapped = MappedFile::open(real);
        // A file of `/proc` has no length, and can never be mapped.
        if let Err(error) = &mapped
            && found.len() > 0
        {
            blame_machine(real, error);
        }
        opened.insert(real.to_owned(), (version, Contents::new(mapped?)));
    }
    Ok(Some(opened[real].1.clone()))
}

/// The names in a directory, sorted.
pub(crate) fn list(root: &Root, path: &Path) -> io::Result<Vec<String>> {
    let _passthrough = Passthrough::begin();
    let real = root.real(path);
    let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
    let names = fs::read_dir(&real).and_then(|entries| entries.map(|entry| entry.map(name)).collect());
    let mut names: Vec<String> = names.inspect_err(|error| blame_machine(&real, error))?;
    let left_out = root.unread.keys().filter(|file| file.parent() == Some(path)).filter_map(|file| file.file_name());
    names.extend(left_out.map(|name| name.to_string_lossy().into_owned()));
    names.sort_unstable();
    names.dedup();
    // The run depends on these names, so a copy of its files must have them.
    for name in &names {
        _ = open(root, &path.join(name));
    }
    Ok(names)
}

/// Voids the run if an error says something about the state of the machine, and not about the file.
fn blame_machine(path: &Path, error: &io::Error) {
    let help = match error.raw_os_error() {
        Some(libc::EMFILE) => "raise `ulimit -n`",
        Some(libc::ENFILE | libc::ENOMEM | libc::EIO | libc::ESTALE | libc::ENOTCONN | libc::ENOSYS) => {
            "check the machine and its file system"
        }
        _ => return,
    };
    world::fail_machine(format!("this machine cannot read {}: {error}; {help}", path.display()));
}

/// The library that takes frequent calls past the trap.
pub(crate) fn preloaded_library() -> Option<File> {
    static LIBRARY: OnceLock<io::Result<Arc<Contents>>> = OnceLock::new();
    let _passthrough = Passthrough::begin();
    let library = LIBRARY.get_or_init(|| MappedFile::preloaded_library().map(Contents::new));
    // Without the library a program would run, but its seeds would give other runs than on other machines.
    let library = library.as_ref().inspect_err(|error| world::fail_machine(LoadError::denied("memfd_create", error)));
    Some(File::of(None, library.ok()?.clone()))
}
