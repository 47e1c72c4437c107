//! Open directories. A descriptor stands for the directory itself, wherever that is moved.

use std::cell::RefCell;

use seedbed_core::api::fs::{Metadata, names};
use seedbed_core::devices::disk::{DirNo, Entry, ROOT};
use seedbed_core::world;

use crate::abi::Result;
use crate::abi::errno::ENOENT;

#[derive(Clone)]
pub(crate) enum Place {
    Disk(DirNo),
    /// A directory that lies over the disk, by its path.
    Over(String, Metadata),
}

#[derive(Clone)]
pub(crate) struct Directory {
    place: Place,
    /// The entries, as they were when the first one was read.
    pub entries: RefCell<Vec<Dirent>>,
}

/// An entry of a directory, as getdents64(2) reports it.
#[derive(Clone)]
pub(crate) struct Dirent {
    pub name: String,
    pub inode: u64,
    /// One of the `DT_` constants.
    pub file_type: u8,
}

impl Default for Directory {
    fn default() -> Directory {
        Directory::on_disk(ROOT)
    }
}

impl Directory {
    pub(crate) fn on_disk(number: DirNo) -> Directory {
        Directory { place: Place::Disk(number), entries: RefCell::default() }
    }

    pub(crate) fn over_disk(path: String, metadata: Metadata) -> Directory {
        Directory { place: Place::Over(path, metadata), ..Directory::default() }
    }

    /// The path that it has now, without the first `/`; `ENOENT` once it is removed.
    pub(crate) fn path(&self) -> Result<String> {
        match &self.place {
            Place::Disk(number) => world::with(|world| world.disk().namespace().path_of(*number)).ok_or(ENOENT),
            Place::Over(path, _) => Ok(path.clone()),
        }
    }

    /// `ENOENT` once it is removed.
    pub(crate) fn place(&self) -> Result<Place> {
        self.path().map(|_| self.place.clone())
    }

    /// Its number, if it is on the disk.
    pub(crate) fn number(&self) -> Option<DirNo> {
        if let Place::Disk(number) = self.place { Some(number) } else { None }
    }

    pub(crate) fn metadata(&self) -> Metadata {
        match self.place {
            Place::Disk(dir) => world::with(|world| world.disk().namespace().metadata(&Entry::Dir(dir))),
            Place::Over(_, metadata) => metadata,
        }
    }

    pub(crate) async fn sync(&self) -> Result<()> {
        if let (Some(dir), Ok(path)) = (self.number(), self.path()) {
            names::sync_dir(Some(dir), &path).await?;
        }
        Ok(())
    }
}
