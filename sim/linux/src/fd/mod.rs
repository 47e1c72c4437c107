//! Open files of all kinds, and the table of descriptors. Nothing here knows a process or blocks a thread.
//!
//! | file | contents |
//! |---|---|
//! | `table` | the descriptors of a process |
//! | `regular`, `directory` | files and directories, on the node's disk and on the machine |
//! | `metadata` | the status of files that are not on the disk |
//! | `locks` | the locks of flock(2) and fcntl(2) |
//! | `stream` | the operations of the files below, which have no offset and can be waited for |
//! | `socket`, `pipe` | TCP and UDP; pipes and socket pairs |
//! | `eventfd`, `timerfd`, `epoll` | the files of these names |
//! | `device`, `console` | `/dev/null` and similar devices; standard output and standard error |

pub(crate) mod console;
pub(crate) mod device;
pub(crate) mod directory;
pub(crate) mod epoll;
pub(crate) mod eventfd;
pub(crate) mod locks;
pub(crate) mod metadata;
pub(crate) mod pipe;
pub(crate) mod regular;
mod socket;
pub(crate) mod stream;
pub(crate) mod table;
pub(crate) mod timerfd;

use std::cell::{Cell, OnceCell};
use std::rc::Rc;
use std::time::Duration;

use directory::Directory;
use libc::{O_ACCMODE, O_CLOEXEC, O_RDONLY, O_WRONLY};
use locks::Owner;
use regular::{ReadOnly, Regular};
use seedbed_core::api::fs::{self, Metadata};
use seedbed_core::base::wait_queue::{Events, IN, OUT};
use stream::Stream;

use crate::abi::Result;
use crate::abi::errno::*;

/// What is open.
pub(crate) enum Object {
    Regular(Regular),
    ReadOnly(ReadOnly),
    Directory(Directory),
    Stream(Box<dyn Stream>),
}

impl Object {
    pub(crate) fn stream(stream: impl Stream) -> Object {
        Object::Stream(Box::new(stream))
    }
}

/// How long a call on a socket may block: `SO_RCVTIMEO` and `SO_SNDTIMEO`.
#[derive(Clone, Copy, Default)]
pub(crate) struct Timeouts {
    pub receive: Option<Duration>,
    pub send: Option<Duration>,
}

/// An open file description, which `dup` shares. The object is closed with the last reference.
pub(crate) struct OpenFile {
    pub object: Object,
    /// The access mode and the status flags.
    pub flags: Cell<i32>,
    /// The file offset, or the next entry of a directory.
    pub offset: Cell<u64>,
    /// Held by a call that uses the offset while it waits for the disk.
    pub offset_lock: tokio::sync::Mutex<()>,
    pub locks: OnceCell<Owner>,
    pub timeouts: Cell<Timeouts>,
}

impl OpenFile {
    pub(crate) fn new(object: Object, flags: i32) -> Rc<OpenFile> {
        let flags = flags & !(O_CLOEXEC | libc::O_CREAT | libc::O_EXCL | libc::O_TRUNC | libc::O_NOCTTY);
        Rc::new(OpenFile {
            object,
            flags: Cell::new(flags),
            offset: Cell::new(0),
            offset_lock: tokio::sync::Mutex::new(()),
            locks: OnceCell::new(),
            timeouts: Cell::default(),
        })
    }

    pub(crate) fn has(&self, flag: i32) -> bool {
        self.flags.get() & flag != 0
    }

    pub(crate) fn is_readable(&self) -> bool {
        self.flags.get() & O_ACCMODE != O_WRONLY && !self.has(libc::O_PATH)
    }

    pub(crate) fn is_writable(&self) -> bool {
        self.flags.get() & O_ACCMODE != O_RDONLY
    }

    pub(crate) fn stream(&self) -> Option<&dyn Stream> {
        if let Object::Stream(stream) = &self.object { Some(&**stream) } else { None }
    }

    /// The stream, if it has this type.
    pub(crate) fn downcast<T: Stream>(&self) -> Option<&T> {
        (self.stream()? as &dyn std::any::Any).downcast_ref()
    }

    pub(crate) fn directory(&self) -> Result<&Directory> {
        if let Object::Directory(directory) = &self.object { Ok(directory) } else { Err(ENOTDIR) }
    }

    /// The file on the disk, if it is open for writing.
    pub(crate) fn writable(&self) -> Option<&fs::File> {
        if let Object::Regular(regular) = &self.object { self.is_writable().then_some(&regular.file) } else { None }
    }

    /// The events that hold now. Files and directories are always ready.
    pub(crate) fn events(&self) -> Events {
        self.stream().map_or(IN | OUT, Stream::events)
    }

    /// Appends up to `limit` bytes of a file.
    pub(crate) async fn read_at(&self, offset: u64, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        match &self.object {
            Object::Regular(regular) => {
                regular.note_read();
                regular.file.read_into(into, limit, offset).await?;
            }
            Object::ReadOnly(file) => {
                let rest = file.read()?.get(offset as usize..).unwrap_or_default();
                into.extend(&rest[..limit.min(rest.len())]);
            }
            Object::Directory(_) => return Err(EISDIR),
            Object::Stream(_) => return Err(ENODEV),
        }
        Ok(())
    }

    pub(crate) async fn metadata(&self) -> Result<Metadata> {
        Ok(match &self.object {
            Object::Regular(regular) => regular.file.metadata().await?,
            Object::ReadOnly(file) => metadata::of_read_only(file),
            Object::Directory(directory) => directory.metadata(),
            Object::Stream(stream) => metadata::of_stream(&**stream),
        })
    }
}
