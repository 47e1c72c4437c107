//! Open directories. A descriptor stands for the directory itself, wherever that is moved.

use std::cell::RefCell;
use std::path::PathBuf;

use libc::{DT_DIR, DT_LNK, DT_REG};

use super::machine;
use super::paths::Target;
use crate::api::fs::{Metadata, names};
use crate::devices::disk::{DirNo, Entry, Follow, ROOT};
use crate::linux::descriptors::{Object, OpenFile};
use crate::linux::errno::*;
use crate::linux::{Result, Thread, require};
use crate::world;

#[derive(Clone)]
pub(super) enum Place {
    Disk(DirNo),
    /// A directory of the machine, and the path by which the process knows it.
    Mounted(PathBuf, String),
}

#[derive(Clone)]
pub(crate) struct Directory {
    place: Place,
    /// The entries, as they were when the first one was read.
    entries: RefCell<Vec<Dirent>>,
}

/// A name, with the number and the type of its inode.
type Dirent = (String, u64, u8);

impl Default for Directory {
    fn default() -> Directory {
        Directory::on_disk(ROOT)
    }
}

impl Directory {
    pub(super) fn on_disk(number: DirNo) -> Directory {
        Directory { place: Place::Disk(number), entries: RefCell::default() }
    }

    pub(super) fn mounted(real: PathBuf, path: String) -> Directory {
        Directory { place: Place::Mounted(real, path), ..Directory::default() }
    }

    /// The path that it has now, without the first `/`; `ENOENT` once it is removed.
    pub(super) fn path(&self) -> Result<String> {
        match &self.place {
            Place::Disk(number) => world::with(|world| world.disk().namespace().path_of(*number)).ok_or(ENOENT),
            Place::Mounted(_, path) => Ok(path.clone()),
        }
    }

    /// `ENOENT` once it is removed.
    pub(super) fn place(&self) -> Result<Place> {
        self.path().map(|_| self.place.clone())
    }

    /// Its number, if it is on the disk.
    pub(super) fn number(&self) -> Option<DirNo> {
        if let Place::Disk(number) = self.place { Some(number) } else { None }
    }

    pub(super) fn metadata(&self) -> Metadata {
        let on_disk = |dir| world::with(|world| world.disk().namespace().metadata(&Entry::Dir(dir)));
        self.number().map_or_else(Metadata::mounted, on_disk)
    }

    pub(super) async fn sync(&self) -> Result<()> {
        if let (Some(dir), Ok(path)) = (self.number(), self.path()) {
            names::sync_dir(Some(dir), &path).await?;
        }
        Ok(())
    }
}

impl OpenFile {
    pub(super) fn directory(&self) -> Result<&Directory> {
        if let Object::Directory(directory) = &self.object { Ok(directory) } else { Err(ENOTDIR) }
    }
}

impl Thread {
    /// The entries in the order that the seed draws. As on ext4, `.` and `..` are anywhere among them.
    fn list(&self, directory: &Directory) -> Result<Vec<Dirent>> {
        directory.number().inspect(|dir| self.copy_entries(*dir, 1));
        let mut entries: Vec<Dirent> = match directory.place()? {
            Place::Disk(dir) => world::with(|world| {
                let entries = world.disk().namespace().entries(dir).map(|(name, entry)| match entry {
                    Entry::Dir(number) => (name.to_owned(), number + 1, DT_DIR),
                    Entry::File(file) => {
                        (name.to_owned(), file.number + 1, file.target.as_ref().map_or(DT_REG, |_| DT_LNK))
                    }
                });
                entries.collect()
            }),
            Place::Mounted(real, path) => {
                let dots = [".", ".."].map(|name| (name.to_owned(), Metadata::mounted()));
                let found = machine::list(self.process.root(), &real)?.into_iter().filter_map(|name| {
                    let found = self.over_disk(&format!("{path}/{name}"))?.and_then(Metadata::of);
                    Some((name, found.ok()?))
                });
                // The type of an entry is the file type of its mode.
                let dirent = |(name, found): (_, Metadata)| (name, found.ino(), (found.attributes.mode >> 12) as u8);
                dots.into_iter().chain(found).map(dirent).collect()
            }
        };
        let dir = directory.number().unwrap_or(ROOT);
        world::with(|world| entries.sort_unstable_by_key(|(name, ..)| world.disk().rank(dir, name)));
        Ok(entries)
    }

    /// Fills a buffer with `linux_dirent64`. The offset of a directory counts entries.
    pub(crate) fn getdents(&self, number: i32, address: usize, size: usize) -> Result {
        let open = self.file(number)?;
        let directory = open.directory()?;
        if open.offset.get() == 0 {
            directory.entries.replace(self.list(directory)?);
        }
        let (mut bytes, mut next) = (Vec::new(), open.offset.get());
        for (name, inode, file_type) in directory.entries.borrow().iter().skip(next as usize) {
            let len = (std::mem::offset_of!(libc::dirent64, d_name) + name.len() + 1).next_multiple_of(8);
            let end = bytes.len() + len;
            if end > size {
                require(!bytes.is_empty(), EINVAL)?;
                break;
            }
            next += 1;
            bytes.extend([*inode, next].into_iter().flat_map(u64::to_ne_bytes).chain((len as u16).to_ne_bytes()));
            bytes.extend([*file_type].into_iter().chain(name.bytes()));
            bytes.resize(end, 0);
        }
        self.memory.write_bytes(address, &bytes)?;
        open.offset.set(next);
        Ok(bytes.len())
    }

    pub(crate) fn getcwd(&self, address: usize, size: usize) -> Result {
        let path = format!("/{}\0", self.process.directory.borrow().path()?);
        require(path.len() <= size, ERANGE)?;
        Ok(self.memory.write_bytes(address, path.as_bytes()).map(|()| path.len())?)
    }

    pub(crate) fn chdir(&self, address: usize) -> Result {
        self.enter(match self.resolve(libc::AT_FDCWD, address, Follow::Always)? {
            Target::Disk(dentry) => Directory::on_disk(dentry.directory()?),
            Target::Mounted(real, path) => Directory::mounted(real, path),
            Target::ReadOnly(_) | Target::Device(_) => return Err(ENOTDIR),
        })
    }

    /// Sets the working directory of a new process.
    pub(crate) fn begin_in(&self, path: &str) -> Result {
        self.enter(Directory::on_disk(self.walk(libc::AT_FDCWD, path, Follow::Always)?.complete()?.directory()?))
    }

    pub(crate) fn fchdir(&self, number: i32) -> Result {
        self.enter(self.file(number)?.directory()?.clone())
    }

    fn enter(&self, directory: Directory) -> Result {
        self.caller().may(libc::X_OK, directory.metadata().attributes)?;
        self.process.directory.replace(directory);
        Ok(0)
    }
}
