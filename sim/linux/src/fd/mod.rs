//! Open files of all kinds, and the table of descriptors.
//!
//! This layer does not know about processes. An operation on a stream or a socket never blocks: it fails with `EAGAIN`,
//! and the handler of the system call waits and tries again.
//!
//! | file | contents |
//! |---|---|
//! | `table` | the descriptors of a process |
//! | `regular`, `directory` | files and directories, on the node's disk and over it |
//! | `tmpfs` | files in memory |
//! | `metadata` | the status of files that are not on the disk |
//! | `file_systems` | the file systems that are mounted on a node |
//! | `locks` | the locks of flock(2) and fcntl(2) |
//! | `stream` | the operations of the files below, which have no offset and can be waited for |
//! | `socket` | sockets of all families |
//! | `pipe`, `eventfd`, `timerfd`, `epoll`, `inotify` | the files of these names |
//! | `device`, `console`, `terminal` | `/dev/null` and similar devices; standard output and standard error |
//! | `control` | `/dev/seedbed`, for the requests of a cluster test |
//! | `attached` | the standard streams of a command that the user runs |

pub(crate) mod attached;
pub(crate) mod console;
pub(crate) mod control;
pub(crate) mod device;
pub(crate) mod directory;
pub(crate) mod epoll;
pub(crate) mod eventfd;
pub(crate) mod file_systems;
pub(crate) mod inotify;
pub(crate) mod locks;
pub(crate) mod metadata;
pub(crate) mod pipe;
pub(crate) mod regular;
pub(crate) mod socket;
pub(crate) mod stream;
pub(crate) mod table;
pub(crate) mod terminal;
pub(crate) mod timerfd;
pub(crate) mod tmpfs;

use std::any::Any;
use std::cell::{Cell, OnceCell};
use std::rc::Rc;
use std::time::Duration;

use directory::Directory;
use libc::{O_ACCMODE, O_CLOEXEC, O_PATH, O_RDONLY, O_RDWR, O_WRONLY};
use locks::Owner;
use regular::{ReadOnly, Regular};
use seedbed_core::api::fs::Metadata;
use seedbed_core::base::wait_queue::{Events, IN, OUT, Watcher};
use socket::Socket;
use stream::{Pollable, Stream};
use tmpfs::MemoryFile;

use crate::abi::Result;
use crate::abi::errno::*;

/// The thing that an open file description refers to.
pub(crate) enum Object {
    /// A file on the node's disk.
    Regular(Regular),
    /// A file in `/dev/shm`, a memfd, or shared memory.
    Memory(Rc<MemoryFile>),
    /// A file of the host, or one that the simulator generates.
    ReadOnly(ReadOnly),
    Directory(Directory),
    /// A pipe, a device, or an anonymous inode such as an eventfd.
    Stream(Box<dyn Stream>),
    Socket(Box<dyn Socket>),
}

impl Object {
    pub(crate) fn stream(stream: impl Stream) -> Object {
        Object::Stream(Box::new(stream))
    }

    pub(crate) fn socket(socket: impl Socket) -> Object {
        Object::Socket(Box::new(socket))
    }
}

/// How long a call on a socket may block: `SO_RCVTIMEO` and `SO_SNDTIMEO`.
#[derive(Clone, Copy, Default)]
pub(crate) struct Timeouts {
    pub receive: Option<Duration>,
    pub send: Option<Duration>,
}

/// An open file description, which `dup` and `fork` share. The object is closed with the last reference.
pub(crate) struct OpenFile {
    pub object: Object,
    /// The access mode and the status flags.
    pub flags: Cell<i32>,
    /// The file offset, or the next entry of a directory.
    pub offset: Cell<u64>,
    /// Serializes the calls that use the offset, since they may wait for the disk. It corresponds to Linux's
    /// `f_pos_lock`.
    pub offset_lock: tokio::sync::Mutex<()>,
    /// The owner of this description's flock(2) and `F_OFD_` locks. It is created by the first call that needs it.
    pub locks: OnceCell<Owner>,
    pub timeouts: Cell<Timeouts>,
    /// The process of `F_SETOWN`, or the negated id of a process group.
    pub owner: Cell<i32>,
    /// Sends `SIGIO` to the owner. It is present while the file has `O_ASYNC`.
    pub notifier: Cell<Option<Rc<dyn Watcher>>>,
    /// Reports the closing of the file to inotify. It is set only if the node has an inotify instance.
    pub close_notice: OnceCell<inotify::CloseNotice>,
    /// The absolute path by which it was opened, with any links that it had.
    pub opened_as: OnceCell<String>,
    /// The inode number of a stream or a socket, which is assigned when it is first needed.
    anonymous_inode: OnceCell<u64>,
}

impl OpenFile {
    pub(crate) fn new(object: Object, flags: i32) -> Rc<OpenFile> {
        // `O_CLOEXEC` belongs to the descriptor, and the others only affect the opening. `F_GETFL` returns none of
        // them.
        let flags = flags & !(O_CLOEXEC | libc::O_CREAT | libc::O_EXCL | libc::O_TRUNC | libc::O_NOCTTY);
        Rc::new(OpenFile {
            object,
            flags: Cell::new(flags),
            offset: Cell::new(0),
            offset_lock: tokio::sync::Mutex::new(()),
            locks: OnceCell::new(),
            timeouts: Cell::default(),
            owner: Cell::new(0),
            notifier: Cell::new(None),
            close_notice: OnceCell::new(),
            opened_as: OnceCell::new(),
            anonymous_inode: OnceCell::new(),
        })
    }

    /// Whether one of the `O_` flags is set.
    #[inline]
    pub(crate) fn has(&self, flag: i32) -> bool {
        self.flags.get() & flag != 0
    }

    pub(crate) fn is_readable(&self) -> bool {
        // `O_RDONLY` is 0, so a file opened with `O_PATH` has that access mode too, but cannot be read.
        matches!(self.flags.get() & (O_ACCMODE | O_PATH), O_RDONLY | O_RDWR)
    }

    pub(crate) fn is_writable(&self) -> bool {
        matches!(self.flags.get() & O_ACCMODE, O_WRONLY | O_RDWR)
    }

    /// The object, if it is a stream or a socket. Only these can be waited for.
    #[inline]
    pub(crate) fn pollable(&self) -> Option<&dyn Pollable> {
        match &self.object {
            Object::Stream(stream) => Some(&**stream),
            Object::Socket(socket) => Some(&**socket),
            Object::Regular(_) | Object::Memory(_) | Object::ReadOnly(_) | Object::Directory(_) => None,
        }
    }

    pub(crate) fn stream(&self) -> Option<&dyn Stream> {
        if let Object::Stream(stream) = &self.object { Some(&**stream) } else { None }
    }

    #[inline]
    pub(crate) fn socket(&self) -> Result<&dyn Socket> {
        if let Object::Socket(socket) = &self.object { Ok(&**socket) } else { Err(ENOTSOCK) }
    }

    /// The stream or the socket, if it has this type.
    pub(crate) fn downcast<T: Pollable>(&self) -> Option<&T> {
        (self.pollable()? as &dyn Any).downcast_ref()
    }

    pub(crate) fn directory(&self) -> Result<&Directory> {
        if let Object::Directory(directory) = &self.object { Ok(directory) } else { Err(ENOTDIR) }
    }

    /// Whether it is a regular file, wherever that is stored.
    pub(crate) fn is_file(&self) -> bool {
        matches!(self.object, Object::Regular(_) | Object::Memory(_) | Object::ReadOnly(_))
    }

    /// The events that hold now. Files and directories are always ready.
    pub(crate) fn events(&self) -> Events {
        self.pollable().map_or(IN | OUT, Pollable::events)
    }

    /// See [`Pollable::announced_events`].
    pub(crate) fn announced_events(&self) -> Events {
        self.pollable().map_or(IN | OUT, Pollable::announced_events)
    }

    /// Reads up to `limit` bytes of a regular file at an offset, and appends them to `into`.
    pub(crate) async fn read_at(&self, offset: u64, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        match &self.object {
            Object::Regular(regular) => {
                regular.file.read_into(into, limit, offset).await?;
                Ok(())
            }
            Object::Memory(file) => file.read_at(offset, limit, into),
            Object::ReadOnly(file) => file.read_at(offset, limit, into),
            Object::Directory(_) => Err(EISDIR),
            Object::Stream(_) | Object::Socket(_) => Err(ESPIPE),
        }
    }

    pub(crate) fn anonymous_inode(&self) -> u64 {
        *self.anonymous_inode.get_or_init(metadata::new_anonymous_inode)
    }

    pub(crate) async fn metadata(&self) -> Result<Metadata> {
        Ok(match &self.object {
            Object::Regular(regular) => regular.file.metadata().await?,
            Object::Memory(file) => file.metadata(),
            Object::ReadOnly(file) => file.metadata,
            Object::Directory(directory) => directory.metadata(),
            Object::Stream(stream) => metadata::of_stream(stream.kind(), self.anonymous_inode()),
            Object::Socket(_) => metadata::new(libc::S_IFSOCK | 0o777, 0, self.anonymous_inode(), 0),
        })
    }
}
