//! The data directory of a node, which is the node's disk as `seedbed::fs` shows it.
//!
//! One hidden file in it records the directory's owner, and counts its boots. Whatever empties the directory therefore
//! removes the record too, and the node knows that it has lost its disk.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use seedbed_core::base::BootRecord;
use seedbed_core::real::RESERVED_PREFIX;
use serde::{Deserialize, Serialize};

use super::Error;

/// Its name begins with `RESERVED_PREFIX`.
const RECORD: &str = "seedbed-node.toml";

/// The owner of a directory.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Identity {
    pub cluster: String,
    pub fingerprint: String,
    pub node: String,
}

/// The contents of the file [`RECORD`].
#[derive(Serialize, Deserialize)]
struct Record {
    boots: u32,
    initialised: bool,
    owner: Identity,
}

/// The place of a node's data directory, which need not exist.
pub(super) struct Directory {
    pub path: PathBuf,
    identity: Identity,
}

/// A data directory that this process has locked. The lock ends with this value, or with the process.
pub(super) struct Locked {
    directory: Directory,
    _lock: File,
}

impl Directory {
    pub(super) fn new(path: PathBuf, identity: Identity) -> Directory {
        Directory { path, identity }
    }

    /// Creates the directory if necessary, and locks it. Returns `None` if another process has the lock.
    pub(super) fn try_lock(self) -> Result<Option<Locked>, Error> {
        fs::create_dir_all(&self.path).map_err(|error| self.unusable(error))?;
        let lock = File::open(&self.path).map_err(|error| self.unusable(error))?;
        match lock.try_lock() {
            Ok(()) => Ok(Some(Locked { directory: self, _lock: lock })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(self.unusable(error)),
        }
    }

    /// As [`Directory::try_lock`], but it is an error if another process has the lock.
    pub(super) fn lock(self) -> Result<Locked, Error> {
        let problem = format!("the data directory `{}` is locked by another process", self.path.display());
        let help = format!("{} is already running; stop it first", self.identity.node);
        self.try_lock()?.ok_or_else(|| Error::bad_input(problem, help))
    }

    /// Reads the record, and refuses a directory that belongs to anybody else. Returns `None` for an unused one.
    pub(super) fn read(&self) -> Result<Option<BootRecord>, Error> {
        let Directory { path, identity } = self;
        let help = "use the cluster file that belongs to the directory, or move the directory away";
        let refuse = |found: String| {
            let expected = format!("the data of {} in the cluster `{}`", identity.node, identity.cluster);
            Error::bad_input(format!("expected {expected} in `{}`, found {found}", path.display()), help)
        };

        let text = match fs::read_to_string(path.join(RECORD)) {
            Ok(text) => text,
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(self.unusable(error)),
            Err(_) if has_files(path) => return Err(refuse(format!("files without `{RECORD}`"))),
            Err(_) => return Ok(None),
        };
        let Record { boots, initialised, owner } =
            toml::from_str(&text).map_err(|_| refuse(format!("a damaged `{RECORD}`")))?;
        if (&owner.cluster, &owner.node) != (&identity.cluster, &identity.node) {
            return Err(refuse(format!("that of {} in the cluster `{}`", owner.node, owner.cluster)));
        }
        if owner.fingerprint != identity.fingerprint {
            return Err(refuse("data that was written with another system or other settings".to_owned()));
        }
        Ok(Some(BootRecord { boots, is_initialised: initialised }))
    }

    /// Refuses the directory of a node that has run.
    pub(super) fn check_never_booted(&self) -> Result<(), Error> {
        if self.read()?.is_none_or(|record| record.boots == 0) {
            return Ok(());
        }
        let problem = format!("expected a new cluster, but a server has run in `{}`", self.path.display());
        let help = "start the cluster with `up` or `node`, or remove the data of all nodes to begin a new one";
        Err(Error::bad_input(problem, help))
    }

    fn unusable(&self, error: io::Error) -> Error {
        let problem = format!("cannot use the data directory `{}`: {error}", self.path.display());
        Error::bad_input(problem, "check its permissions, and the free space on its disk")
    }
}

impl Locked {
    pub(super) fn path(&self) -> &Path {
        &self.directory.path
    }

    /// Marks the directory as that of a new node, unless a node has run in it.
    pub(super) fn initialise(&self) -> Result<(), Error> {
        self.directory.check_never_booted()?;
        self.write(BootRecord::INITIALISED)
    }

    /// Counts a boot durably, and returns the new record.
    pub(super) fn count_boot(&self) -> Result<BootRecord, Error> {
        let mut record = self.directory.read()?.unwrap_or(BootRecord::EMPTY);
        record.boots += 1;
        self.write(record)?;
        Ok(record)
    }

    fn write(&self, BootRecord { boots, is_initialised }: BootRecord) -> Result<(), Error> {
        let Directory { path, identity } = &self.directory;
        let record = Record { boots, initialised: is_initialised, owner: identity.clone() };
        let text = toml::to_string(&record).expect("TOML can express the record");
        let write = || {
            replace_file(&path.join(RECORD), &text)?;
            // The node's directory, and the cluster's directory above it, may both be new.
            std::path::absolute(path)?.ancestors().skip(1).take(2).try_for_each(sync_directory)
        };
        write().map_err(|error| self.directory.unusable(error))
    }
}

/// Writes a file atomically and durably.
pub(super) fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    let draft = path.with_added_extension("new");
    let mut file = File::create(&draft)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(draft, path)?;
    std::path::absolute(path)?.parent().map_or(Ok(()), sync_directory)
}

fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

fn has_files(directory: &Path) -> bool {
    let mut names = directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.file_name());
    // The root of a new ext4 file system has `lost+found`.
    names.any(|name| name != "lost+found" && !name.to_string_lossy().starts_with(RESERVED_PREFIX))
}
