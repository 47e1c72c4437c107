//! The files of the real machine that programs read: executables, libraries, and the folders that are mounted.
//!
//! Each is opened once in a process, and listed in the report of each run that has read it.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::{fs, io};

use loader::{LoadError, MappedFile};
use twox_hash::XxHash3_128;

use crate::world::progress::Busy;
use crate::world::{self, Passthrough};

pub(crate) type File = Arc<MachineFile>;

pub(crate) struct MachineFile {
    pub mapped: Arc<MappedFile>,
    /// XXH3-128 of the contents.
    pub hash: u128,
}

impl MachineFile {
    fn new(mapped: MappedFile) -> Arc<MachineFile> {
        let _busy = Busy::in_simulator();
        Arc::new(MachineFile { hash: XxHash3_128::oneshot(mapped.bytes()), mapped: Arc::new(mapped) })
    }
}

/// Tells a file from its successor of the same name: inode, length, and time of the last change.
type Version = (u64, u64, i64, i64);

static OPENED: Mutex<BTreeMap<PathBuf, (Version, Arc<MachineFile>)>> = Mutex::new(BTreeMap::new());

/// The file at a path, or `None` for a directory. With a `root`, paths are looked up below it.
pub(crate) fn open(root: Option<&Path>, path: &Path) -> io::Result<Option<Arc<MachineFile>>> {
    let _passthrough = Passthrough::begin();
    let real = below(root, path);
    let found = fs::metadata(&real).inspect_err(|error| blame_machine(&real, error))?;
    if found.is_dir() {
        world::try_with(|world| world.machine_files.insert(path.to_owned(), 0));
        return Ok(None);
    }
    if !found.is_file() {
        return Err(io::Error::from_raw_os_error(libc::EACCES));
    }
    let version = (found.ino(), found.len(), found.mtime(), found.mtime_nsec());
    let mut opened = OPENED.lock().unwrap_or_else(PoisonError::into_inner);
    if opened.get(&real).is_none_or(|(known, _)| *known != version) {
        // A file of `/proc` has no length, and can never be mapped.
        let mapped = MappedFile::open(&real).inspect_err(|error| {
            if found.len() > 0 {
                blame_machine(&real, error)
            }
        })?;
        opened.insert(real.clone(), (version, MachineFile::new(mapped)));
    }
    let file = opened[&real].1.clone();
    world::try_with(|world| world.machine_files.insert(path.to_owned(), file.hash));
    Ok(Some(file))
}

/// The names in a directory, sorted.
pub(super) fn list(root: Option<&Path>, path: &Path) -> io::Result<Vec<String>> {
    let _passthrough = Passthrough::begin();
    let (real, name) = (below(root, path), |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned());
    let names = fs::read_dir(&real).and_then(|entries| entries.map(|entry| entry.map(name)).collect());
    let mut names: Vec<String> = names.inspect_err(|error| blame_machine(&real, error))?;
    names.sort_unstable();
    // The run depends on these names, so a copy of its files must have them.
    names.iter().for_each(|name| _ = open(root, &path.join(name)));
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

fn below(root: Option<&Path>, path: &Path) -> PathBuf {
    root.map_or_else(|| path.to_owned(), |root| root.join(path.strip_prefix("/").unwrap_or(path)))
}

/// The library that takes frequent calls past the trap.
pub(super) fn preloaded_library() -> Option<Arc<MachineFile>> {
    static LIBRARY: OnceLock<io::Result<Arc<MachineFile>>> = OnceLock::new();
    let _passthrough = Passthrough::begin();
    let library = LIBRARY.get_or_init(|| MappedFile::preloaded_library().map(MachineFile::new));
    // Without the library a program would run, but its seeds would give other runs than on other machines.
    library.as_ref().inspect_err(|error| world::fail_machine(LoadError::denied("memfd_create", error))).ok().cloned()
}
