//! The result of path resolution, which is an object in one of the [three layers](super).

use std::rc::Rc;

use seedbed_core::api::fs::Metadata;
use seedbed_core::devices::disk::{Attributes, Dentry, Owner};
use seedbed_core::world;

use super::mounts;
use crate::abi::errno::{EINVAL, ENOTDIR};
use crate::abi::{Result, require};
use crate::fd::device::Device;
use crate::fd::directory::Directory;
use crate::fd::regular::ReadOnly;
use crate::fd::stream::Stream;
use crate::fd::tmpfs::Tmpfs;
use crate::fd::{OpenFile, metadata};
use crate::host::files::{self, to_text};
use crate::process::Thread;

/// The object to which a path leads.
pub(crate) enum Resolved {
    /// A name on the node's disk, which need not exist.
    Disk(Dentry),
    /// A path below `/dev/shm`, which need not exist.
    SharedMemory(String),
    /// A regular file that is not on the disk. It belongs to the host, or is generated.
    File(ReadOnly),
    /// A directory that is not on the disk.
    Directory(Directory),
    Device(Device),
    /// A link of the host, or one in `/proc` or `/dev`, that was not followed.
    Link {
        path: String,
        target: String,
        owner: Option<Owner>,
    },
    /// What a link in `/proc/self/fd` leads to, if that has no other name.
    Open(Rc<OpenFile>),
}

impl Resolved {
    /// An entry of the host at a normalized path.
    pub(super) fn of_host(path: &str, attributes: Attributes, entry: files::Entry) -> Resolved {
        match entry {
            files::Entry::File(file) => Resolved::File(ReadOnly::of_host(path, file, attributes)),
            files::Entry::Link(target) => {
                Resolved::Link { path: path.to_owned(), target: to_text(&target), owner: attributes.owner }
            }
            files::Entry::Directory => {
                Resolved::Directory(Directory::off_disk(path.to_owned(), metadata::of_host(path, 0, attributes)))
            }
        }
    }

    /// Its normalized path, if it is a file, a directory or a link off the disk.
    pub(super) fn path_off_disk(&self) -> Result<Option<String>> {
        match self {
            Resolved::File(ReadOnly { path, .. }) | Resolved::Link { path, .. } => Ok(Some(path.clone())),
            Resolved::Directory(directory) => directory.path().map(Some),
            _ => Ok(None),
        }
    }

    /// Whether it is in a read-only mount, or is a file that the program was given.
    pub(crate) fn is_mounted(&self, thread: &Thread) -> bool {
        matches!(self.path_off_disk(), Ok(Some(path)) if mounts::look_up(&thread.process.tree, &path).is_some())
    }

    /// The target, if it is a symbolic link. Otherwise the error is that of readlink(2).
    pub(crate) fn read_link(&self) -> Result<String> {
        match self {
            Resolved::Disk(dentry) => Ok(dentry.read_link()?.to_owned()),
            Resolved::Link { target, .. } => Ok(target.clone()),
            Resolved::SharedMemory(name) => Tmpfs::of_node().get(name)?.target().ok_or(EINVAL),
            _ => Err(EINVAL),
        }
    }

    pub(crate) async fn metadata(&self) -> Result<Metadata> {
        match self {
            Resolved::Open(file) => file.metadata().await,
            _ => self.metadata_of_name(),
        }
    }

    /// As [`Resolved::metadata`], for a path whose last link was not followed. Such a path never leads to
    /// [`Resolved::Open`], which is the only case that may have to wait, and which panics here.
    pub(crate) fn metadata_of_name(&self) -> Result<Metadata> {
        Ok(match self {
            Resolved::Disk(dentry) => {
                world::with(|world| dentry.found().map(|at| world.disk().namespace().metadata(at)))?
            }
            Resolved::SharedMemory(name) => Tmpfs::of_node().get(name)?.metadata(),
            Resolved::File(file) => file.metadata,
            Resolved::Directory(directory) => directory.metadata(),
            Resolved::Device(device) => metadata::of_stream(device.kind(), 0),
            Resolved::Link { path, target, owner } => {
                let attributes = Attributes { owner: *owner, ..Attributes::new(libc::S_IFLNK | 0o777, 0) };
                metadata::of_host(path, target.len() as u64, attributes)
            }
            Resolved::Open(_) => unreachable!("only a link that is followed leads to an open file"),
        })
    }

    pub(crate) fn directory(self) -> Result<Directory> {
        match self {
            Resolved::Disk(dentry) => Ok(Directory::on_disk(dentry.directory()?)),
            Resolved::Directory(directory) => Ok(directory),
            Resolved::SharedMemory(name) => {
                let status = Tmpfs::of_node().get(&name)?.metadata();
                require(status.is_dir(), ENOTDIR)?;
                Ok(Directory::off_disk(format!("dev/shm/{name}"), status))
            }
            _ => Err(ENOTDIR),
        }
    }
}
