//! The data directory of a node, which is the node's disk as `seedbed::fs` shows it.
//!
//! One hidden file in it records the directory's owner, and counts its boots. Whatever empties the directory therefore
//! removes the record too, and the node knows that it has lost its disk.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use seedbed_core::base::BootRecord;
use seedbed_core::real::RESERVED_PREFIX;

use super::Error;
use super::record::{self, Found, Identity, Record};

/// The root of a new ext4 file system has this directory.
const LOST_AND_FOUND: &str = "lost+found";

/// The place of a node's data directory, which need not exist.
#[derive(Clone)]
pub(super) struct Directory {
    pub path: PathBuf,
    identity: Identity,
    /// Whether the executable has the command `replace`.
    can_replace: bool,
}

/// What a node finds in its own directory.
pub(super) enum Contents {
    /// The directory is missing or empty.
    Nothing,
    Used(Record),
    /// The record is missing or unreadable, so the files cannot be trusted. The error tells the user what to do.
    Damaged(Error),
}

/// A data directory that this process has locked. The lock ends with this value, or with the process.
pub(super) struct Locked {
    pub directory: Directory,
    _lock: File,
}

impl Directory {
    pub(super) fn new(path: PathBuf, identity: Identity, can_replace: bool) -> Directory {
        Directory { path, identity, can_replace }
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

    /// Looks into the directory, and refuses one that belongs to anybody else or has an unknown format.
    pub(super) fn inspect(&self) -> Result<Contents, Error> {
        let Directory { path, identity, .. } = self;
        let refusal = |found: &str, help: &str| {
            let expected = format!("the data of {} in the cluster `{}`", identity.node, identity.cluster);
            Error::bad_input(format!("expected {expected} in `{}`, found {found}", path.display()), help)
        };
        let damaged = |what: &str| Contents::Damaged(refusal(&format!("{what} `{}`", record::NAME), &self.remedy()));

        let file = path.join(record::NAME);
        let bytes = match fs::read(&file) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(self.unusable(error)),
            Err(_) if has_files(path) => return Ok(damaged("files without")),
            Err(_) => return Ok(Contents::Nothing),
        };
        match identity.decode(&file, &bytes)? {
            Found::Own(record) => Ok(Contents::Used(record)),
            Found::Damaged => Ok(damaged("a damaged")),
            Found::OtherOwner(owner) => {
                Err(refusal(&owner, "use the cluster file that belongs to the directory, or move the directory away"))
            }
            Found::OtherSettings(settings) => {
                Err(refusal(&format!("data that was written with {settings}"), "undo the change to [system]"))
            }
        }
    }

    /// As [`Directory::inspect`], but it is an error if the directory is damaged. Returns `None` for an unused one.
    pub(super) fn read(&self) -> Result<Option<Record>, Error> {
        match self.inspect()? {
            Contents::Nothing => Ok(None),
            Contents::Used(record) => Ok(Some(record)),
            Contents::Damaged(error) => Err(error),
        }
    }

    /// What the user can do if the directory has lost data.
    pub(super) fn remedy(&self) -> String {
        let node = &self.identity.node;
        if self.can_replace && !self.identity.is_client {
            format!("while the other servers run, the command `replace {node}` copies their data to a new directory")
        } else {
            format!("move the directory away, and {node} starts as a node that has lost its disk")
        }
    }

    /// Replaces the record, atomically and durably. The caller must hold the lock.
    pub(super) fn write(&self, record: &Record) -> io::Result<()> {
        replace_file(&self.path.join(record::NAME), &self.identity.encode(record))?;
        // The node's directory, and the cluster's directory above it, may both be new.
        std::path::absolute(&self.path)?.ancestors().skip(1).take(2).try_for_each(sync_directory)
    }

    /// Refuses the directory of a node that has run.
    pub(super) fn check_never_booted(&self) -> Result<(), Error> {
        if self.read()?.is_none_or(|record| record.boot.boots == 0) {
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
    /// Marks the directory as that of a new node, unless a node has run in it.
    pub(super) fn initialise(&self) -> Result<(), Error> {
        let directory = &self.directory;
        directory.check_never_booted()?;
        directory.write(&Record::INITIALISED).map_err(|error| directory.unusable(error))
    }

    /// Counts a boot durably, and returns the new record.
    pub(super) fn count_boot(&self) -> Result<Record, Error> {
        let directory = &self.directory;
        let mut record = directory.read()?.unwrap_or(Record::EMPTY);
        record.boot.boots += 1;
        match directory.write(&record) {
            Ok(()) => Ok(record),
            // A count that is not stored would be used again by the next boot. But every client must cope with the
            // loss of its disk, and one without files loses nothing if it boots as it would after that.
            Err(error) if is_full(&error) && directory.identity.is_client && !has_files(&directory.path) => {
                Ok(Record { boot: BootRecord { boots: 1, ..BootRecord::EMPTY }, ..Record::EMPTY })
            }
            Err(error) => Err(directory.unusable(error)),
        }
    }

    /// Moves the directory aside unless it is empty, and creates one with this record in its place.
    ///
    /// A crash in between leaves a node that has lost its disk.
    pub(super) fn start_over(self, record: &Record) -> Result<Locked, Error> {
        let directory = self.directory.clone();
        // If the directory is a link to another volume, the new one belongs there too.
        let place = directory.path.canonicalize().map_err(|error| directory.unusable(error))?;
        let mut entries = place.read_dir().map_err(|error| directory.unusable(error))?;
        let mut locked = self;
        if entries.any(|entry| !entry.is_ok_and(|entry| entry.file_name() == LOST_AND_FOUND)) {
            let kept = move_aside(&place).map_err(|error| {
                let problem = format!("cannot move `{}` aside: {error}", place.display());
                Error::bad_input(problem, "move all that is in it elsewhere, and repeat the command")
            })?;
            tracing::info!("kept the old directory as `{}`", kept.display());
            fs::create_dir_all(&place).map_err(|error| directory.unusable(error))?;
            locked = directory.clone().lock()?;
        }
        let write = || {
            directory.write(record)?;
            place.parent().map_or(Ok(()), sync_directory)
        };
        write().map_err(|error| directory.unusable(error))?;
        Ok(locked)
    }
}

/// Renames a directory to the first unused name of the form `NAME.replaced-1`, and returns that path.
fn move_aside(path: &Path) -> io::Result<PathBuf> {
    let mut names = (1..=u32::MAX).map(|number| path.with_added_extension(format!("replaced-{number}")));
    let unused = names.find(|name| name.symlink_metadata().is_err()).ok_or(ErrorKind::AlreadyExists)?;
    fs::rename(path, &unused)?;
    Ok(unused)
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
    names.any(|name| name != LOST_AND_FOUND && !name.to_string_lossy().starts_with(RESERVED_PREFIX))
}

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge)
}
