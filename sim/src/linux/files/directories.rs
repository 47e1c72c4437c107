//! Open directories. A descriptor stands for the directory itself, wherever that is moved.

use std::cell::RefCell;
use std::path::PathBuf;

use super::machine;
use super::paths::Target;
use super::stat::Status;
use crate::api::fs;
use crate::devices::disk::{DirNo, ROOT};
use crate::linux::descriptors::{Object, OpenFile};
use crate::linux::errno::*;
use crate::linux::{Result, Thread, require};
use crate::world;

#[derive(Clone)]
enum Place {
    Disk(DirNo),
    /// A directory of the machine, and the path by which the process knows it.
    Mounted(PathBuf, String),
}

#[derive(Clone)]
pub(crate) struct Directory {
    place: Place,
    /// The entries, as they were when the first one was read.
    entries: RefCell<Vec<(String, Status)>>,
}

impl Default for Directory {
    fn default() -> Directory {
        Directory { place: Place::Disk(ROOT), entries: RefCell::default() }
    }
}

impl Directory {
    pub(super) fn on_disk(path: &str) -> Result<Directory> {
        let number = world::with(|world| world.disk().namespace().directory(path))?;
        Ok(Directory { place: Place::Disk(number), ..Directory::default() })
    }

    pub(super) fn mounted(real: PathBuf, path: String) -> Directory {
        Directory { place: Place::Mounted(real, path), ..Directory::default() }
    }

    /// The path that it has now, without the first `/`; `ENOENT` once it is removed.
    pub(super) fn path(&self) -> Result<String> {
        match &self.place {
            Place::Disk(number) => world::with(|world| world.disk().namespace().path_of(*number)).ok_or(ENOENT),
            Place::Mounted(_, path) => Ok(path.trim_end_matches('/').to_owned()),
        }
    }

    pub(super) fn status(&self) -> Status {
        Status::directory(if let Place::Disk(number) = self.place { number } else { u64::MAX - 1 })
    }

    pub(super) async fn sync(&self) -> Result<()> {
        if let (Place::Disk(_), Ok(path)) = (&self.place, self.path()) {
            fs::sync_dir(path).await?;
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
    fn list(&self, directory: &Directory) -> Result<Vec<(String, Status)>> {
        let path = directory.path()?;
        let names = match &directory.place {
            Place::Disk(_) => world::with(|world| world.disk().namespace().list(&path)),
            Place::Mounted(real, _) => machine::list(self.process.root(), real),
        };
        let mut entries = vec![(".".to_owned(), directory.status()), ("..".to_owned(), directory.status())];
        for name in names? {
            let target = self.target(format!("{path}/{name}").trim_start_matches('/').to_owned());
            entries.extend(target.and_then(Status::of).map(|status| (name, status)));
        }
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
        for (name, status) in directory.entries.borrow().iter().skip(next as usize) {
            let len = (std::mem::offset_of!(libc::dirent64, d_name) + name.len() + 1).next_multiple_of(8);
            let end = bytes.len() + len;
            if end > size {
                require(!bytes.is_empty(), EINVAL)?;
                break;
            }
            next += 1;
            bytes.extend([status.inode, next].into_iter().flat_map(u64::to_ne_bytes).chain((len as u16).to_ne_bytes()));
            // The type of an entry is the file type of its mode.
            bytes.extend([(status.mode >> 12) as u8].into_iter().chain(name.bytes()));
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
        self.process.directory.replace(match self.resolve(libc::AT_FDCWD, address)? {
            Target::Disk(path) => Directory::on_disk(&path)?,
            Target::Mounted(real, path) => Directory::mounted(real, path),
            Target::ReadOnly(_) | Target::Device(_) => return Err(ENOTDIR),
        });
        Ok(0)
    }

    pub(crate) fn fchdir(&self, number: i32) -> Result {
        self.process.directory.replace(self.file(number)?.directory()?.clone());
        Ok(0)
    }
}
