//! Open directories. A descriptor stands for the directory itself, wherever that is moved.

use std::cell::RefCell;

use seedbed_core::api::fs::{Metadata, names};
use seedbed_core::devices::disk::{Caller, DirNo, Entry, Follow, ROOT};
use seedbed_core::world;

use crate::abi::Result;
use crate::abi::errno::ENOENT;

#[derive(Clone)]
pub(crate) enum Place {
    Disk(DirNo),
    /// A directory that was not on the disk when it was opened, by its path.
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
        self.path().map(|_| self.number().map_or_else(|| self.place.clone(), Place::Disk))
    }

    /// Its number, if it is on the disk. One of the lower layer is copied there when a file is created in it, and its
    /// sync must then save that file.
    pub(crate) fn number(&self) -> Option<DirNo> {
        match &self.place {
            Place::Disk(number) => Some(*number),
            Place::Over(path, _) => world::with(|world| {
                let copy = world.disk().namespace().walk(ROOT, path, Follow::Never, Caller::default());
                copy.and_then(|copy| copy.directory()).ok()
            }),
        }
    }

    pub(crate) fn metadata(&self) -> Metadata {
        match (self.number(), &self.place) {
            (None, Place::Over(_, metadata)) => *metadata,
            (Some(dir), _) | (None, &Place::Disk(dir)) => {
                world::with(|world| world.disk().namespace().metadata(&Entry::Dir(dir)))
            }
        }
    }

    pub(crate) async fn sync(&self) -> Result<()> {
        if let (Some(dir), Ok(path)) = (self.number(), self.path()) {
            names::sync_dir(Some(dir), &path).await?;
        }
        Ok(())
    }
}
