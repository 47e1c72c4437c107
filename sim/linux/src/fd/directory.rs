//! Open directories. As on Linux, a descriptor keeps referring to the same directory of the disk if that is renamed.
//!
//! A directory off the disk is known only by its path. If it is in the lower layer, it is copied to the disk before it
//! can be renamed, and its descriptors are then [bound to the copy](Directory::bind_to_copy). A directory in `/dev/shm`
//! has no such copy, so its descriptors do not follow a rename.

use std::cell::{Cell, RefCell};

use seedbed_core::api::fs::{Metadata, names};
use seedbed_core::devices::disk::{Caller, DirNo, Entry, Follow, ROOT};
use seedbed_core::world;

use crate::abi::Result;
use crate::abi::errno::ENOENT;

/// Where a directory is stored.
#[derive(Clone)]
pub(crate) enum Place {
    Disk(DirNo),
    /// A directory that was [off the disk](crate::paths) when it was opened, such as one in `/proc` or one of the host.
    /// It is identified by its path.
    OffDisk(String, Metadata),
}

#[derive(Clone)]
pub(crate) struct Directory {
    place: Place,
    /// The copy on the disk of a directory that was opened off the disk, once it has been bound to that copy.
    copy: Cell<Option<DirNo>>,
    /// A copy of the entries, taken whenever the directory is read from its beginning.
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
    /// The root directory.
    fn default() -> Directory {
        Directory::on_disk(ROOT)
    }
}

impl Directory {
    pub(crate) fn on_disk(number: DirNo) -> Directory {
        Directory { place: Place::Disk(number), copy: Cell::new(None), entries: RefCell::default() }
    }

    pub(crate) fn off_disk(path: String, metadata: Metadata) -> Directory {
        Directory { place: Place::OffDisk(path, metadata), ..Directory::default() }
    }

    /// The current path of the directory, without the leading `/`. Fails with `ENOENT` if it has been removed.
    pub(crate) fn path(&self) -> Result<String> {
        match (&self.place, self.copy.get()) {
            (&Place::Disk(number), _) | (Place::OffDisk(..), Some(number)) => {
                world::with(|world| world.disk().namespace().path_of(number)).ok_or(ENOENT)
            }
            (Place::OffDisk(path, _), None) => Ok(path.clone()),
        }
    }

    /// Where the directory is stored now. Fails with `ENOENT` if it has been removed.
    pub(crate) fn place(&self) -> Result<Place> {
        // A directory that has been removed has no path.
        self.path()?;
        Ok(match self.number() {
            Some(number) => Place::Disk(number),
            None => self.place.clone(),
        })
    }

    /// The directory's number on the disk, or `None` if it is off the disk. A removed directory keeps its number.
    ///
    /// A directory of the lower layer is copied to the disk when a file is created in it. A descriptor that was opened
    /// earlier must then refer to the copy, so that its fsync(2) makes the new file durable.
    pub(crate) fn number(&self) -> Option<DirNo> {
        match (&self.place, self.copy.get()) {
            (&Place::Disk(number), _) | (Place::OffDisk(..), Some(number)) => Some(number),
            (Place::OffDisk(path, _), None) => world::with(|world| {
                let copy = world.disk().namespace().walk(ROOT, path, Follow::Never, Caller::default());
                copy.and_then(|copy| copy.directory()).ok()
            }),
        }
    }

    /// If the directory has been copied to the disk since it was opened, identifies it by that copy from now on, and no
    /// longer by its path.
    pub(crate) fn bind_to_copy(&self) {
        if let Place::OffDisk(..) = self.place {
            self.copy.set(self.number());
        }
    }

    pub(crate) fn metadata(&self) -> Metadata {
        let on_disk = |dir| world::with(|world| world.disk().namespace().metadata(&Entry::Dir(dir)));
        match &self.place {
            Place::Disk(dir) => on_disk(*dir),
            Place::OffDisk(_, original) => self.number().map_or(*original, on_disk),
        }
    }

    /// fsync(2). It does nothing for a directory that is off the disk, or that has been removed.
    pub(crate) async fn sync(&self) -> Result<()> {
        if let (Some(dir), Ok(path)) = (self.number(), self.path()) {
            names::sync_dir(Some(dir), &path).await?;
        }
        Ok(())
    }
}
