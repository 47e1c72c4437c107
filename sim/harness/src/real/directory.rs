//! The data directory of a node.
//!
//! | entry | contents |
//! |---|---|
//! | `files` | the node's disk, as `seedbed::fs` shows it |
//! | `node.toml` | the node and the cluster that own the directory, and the record of their boots |
//! | `lock` | nothing; the running process holds a lock on it |

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use seedbed_core::base::BootRecord;
use serde::{Deserialize, Serialize};

use super::Error;

const FILES: &str = "files";
const RECORD: &str = "node.toml";

/// The owner of a directory.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Identity {
    pub cluster: String,
    pub fingerprint: String,
    pub node: String,
}

/// The contents of `node.toml`.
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

    /// Whether a node has been initialised or started in the directory.
    pub(super) fn is_used(&self) -> bool {
        self.path.join(RECORD).exists()
    }

    /// Creates the directory if necessary, and locks it. Returns `None` if another process has the lock.
    pub(super) fn try_lock(self) -> Result<Option<Locked>, Error> {
        fs::create_dir_all(&self.path).map_err(|error| self.unusable(error))?;
        let lock = File::create(self.path.join("lock")).map_err(|error| self.unusable(error))?;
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

    fn unusable(&self, error: io::Error) -> Error {
        let problem = format!("cannot use the data directory `{}`: {error}", self.path.display());
        Error::bad_input(problem, "check its permissions, and the free space on its disk")
    }
}

impl Locked {
    /// The directory that stands for the node's disk.
    pub(super) fn files(&self) -> PathBuf {
        self.directory.path.join(FILES)
    }

    /// Marks an unused directory as that of a new node.
    pub(super) fn initialise(&self) -> Result<(), Error> {
        if self.read()?.is_some() {
            return Err(already_used(&self.directory));
        }
        self.write(BootRecord::INITIALISED)
    }

    /// Counts a boot durably, and returns the new record. Without its files, the node has lost its disk.
    pub(super) fn count_boot(&self) -> Result<BootRecord, Error> {
        let mut record = self.read()?.filter(|_| self.files().exists()).unwrap_or(BootRecord::EMPTY);
        record.boots += 1;
        self.write(record)?;
        Ok(record)
    }

    /// Reads the record, and refuses a directory that belongs to anybody else. Returns `None` for an unused one.
    fn read(&self) -> Result<Option<BootRecord>, Error> {
        let Directory { path, identity } = &self.directory;
        let help = "use the cluster file that belongs to the directory, or move the directory away";
        let refuse = |found: String| {
            let expected = format!("the data of {} in the cluster `{}`", identity.node, identity.cluster);
            Error::bad_input(format!("expected {expected} in `{}`, found {found}", path.display()), help)
        };

        let text = match fs::read_to_string(path.join(RECORD)) {
            Ok(text) => text,
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(self.directory.unusable(error)),
            Err(_) if has_entries(&self.files()) => return Err(refuse(format!("files without `{RECORD}`"))),
            Err(_) => return Ok(None),
        };
        let Record { boots, initialised, owner } =
            toml::from_str(&text).map_err(|_| refuse(format!("a damaged `{RECORD}`")))?;
        if (&owner.cluster, &owner.node) != (&identity.cluster, &identity.node) {
            return Err(refuse(format!("that of {} in the cluster `{}`", owner.node, owner.cluster)));
        }
        if owner.fingerprint != identity.fingerprint {
            return Err(refuse("data that was written with another system or another list of servers".to_owned()));
        }
        Ok(Some(BootRecord { boots, is_initialised: initialised }))
    }

    fn write(&self, BootRecord { boots, is_initialised }: BootRecord) -> Result<(), Error> {
        let Directory { path, identity } = &self.directory;
        let record = Record { boots, initialised: is_initialised, owner: identity.clone() };
        let text = toml::to_string(&record).expect("TOML can express the record");
        let write = || {
            // If the files are missing, the record must say so before an empty directory takes their place. An
            // initialisation that ends between the two steps counts as a lost disk, which is the safe side.
            replace_file(&path.join(RECORD), &text)?;
            fs::create_dir_all(self.files())?;
            // The node's directory, and the cluster's directory above it, may both be new.
            std::path::absolute(path)?.ancestors().take(3).try_for_each(sync_directory)
        };
        write().map_err(|error| self.directory.unusable(error))
    }
}

/// The error for initialising a directory a second time.
pub(super) fn already_used(directory: &Directory) -> Error {
    let problem = format!("expected a new node, found the data directory `{}`", directory.path.display());
    Error::bad_input(
        problem,
        "start it with `up` or `node`; to begin a new cluster, remove the data of all nodes first",
    )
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

fn has_entries(directory: &Path) -> bool {
    directory.read_dir().is_ok_and(|mut entries| entries.next().is_some())
}
