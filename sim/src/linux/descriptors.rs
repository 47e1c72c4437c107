//! Descriptors, and the open file descriptions that they stand for.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;
use std::time::Duration;

use libc::{FD_CLOEXEC, O_ACCMODE, O_APPEND, O_CLOEXEC, O_NONBLOCK, O_RDONLY, O_WRONLY};

use super::errno::*;
use super::files::{Directory, Owner, ReadOnly, Regular};
use super::streams::Stream;
use super::{Result, Thread, require};

/// The most descriptors of a process.
pub(super) const MAX_DESCRIPTORS: i32 = 1 << 16;

/// What is open.
pub(crate) enum Object {
    Regular(Regular),
    ReadOnly(ReadOnly),
    Directory(Directory),
    Stream(Box<dyn Stream>),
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
    /// `SO_RCVTIMEO` and `SO_SNDTIMEO`.
    pub timeouts: Cell<[Option<Duration>; 2]>,
}

impl OpenFile {
    pub(super) fn new(object: Object, flags: i32) -> Rc<OpenFile> {
        let flags = flags & !(O_CLOEXEC | libc::O_CREAT | libc::O_EXCL | libc::O_TRUNC | libc::O_NOCTTY);
        let (offset, offset_lock, locks, timeouts) = Default::default();
        Rc::new(OpenFile { object, flags: Cell::new(flags), offset, offset_lock, locks, timeouts })
    }

    pub(super) fn has(&self, flag: i32) -> bool {
        self.flags.get() & flag != 0
    }

    pub(super) fn is_readable(&self) -> bool {
        self.flags.get() & O_ACCMODE != O_WRONLY && !self.has(libc::O_PATH)
    }

    pub(super) fn is_writable(&self) -> bool {
        self.flags.get() & O_ACCMODE != O_RDONLY
    }

    pub(super) fn stream(&self) -> Option<&dyn Stream> {
        if let Object::Stream(stream) = &self.object { Some(&**stream) } else { None }
    }

    /// The stream, if it has this type.
    pub(super) fn downcast<T: Stream>(&self) -> Option<&T> {
        (self.stream()? as &dyn std::any::Any).downcast_ref()
    }
}

/// The descriptors of a process.
#[derive(Default)]
pub(crate) struct Descriptors {
    /// By number: the open file, and whether the descriptor has `FD_CLOEXEC`.
    entries: Vec<Option<(Rc<OpenFile>, bool)>>,
}

impl Descriptors {
    fn entry(&mut self, number: i32) -> Result<&mut Option<(Rc<OpenFile>, bool)>> {
        self.entries.get_mut(number as usize).filter(|entry| entry.is_some()).ok_or(EBADF)
    }

    /// Sets a descriptor, and returns the file that it had.
    fn set(&mut self, index: usize, file: Rc<OpenFile>, flags: i32) -> Option<(Rc<OpenFile>, bool)> {
        self.entries.resize(self.entries.len().max(index + 1), None);
        self.entries[index].replace((file, flags & O_CLOEXEC != 0))
    }

    pub(super) fn files(&self) -> impl Iterator<Item = (i32, &OpenFile)> {
        (0..).zip(&self.entries).filter_map(|(number, entry)| Some((number, &*entry.as_ref()?.0)))
    }
}

impl Thread {
    /// The open file of a descriptor.
    #[inline]
    pub(super) fn file(&self, number: i32) -> Result<Rc<OpenFile>> {
        self.process.descriptors.borrow_mut().entry(number)?.as_ref().map(|(file, _)| file.clone()).ok_or(EBADF)
    }

    /// Opens an object under the lowest free descriptor.
    pub(super) fn install(&self, object: Object, flags: i32) -> Result {
        self.install_from(0, OpenFile::new(object, flags), flags)
    }

    fn install_from(&self, lowest: usize, file: Rc<OpenFile>, flags: i32) -> Result {
        let mut table = self.process.descriptors.borrow_mut();
        let free = (lowest..self.max_descriptors()).find(|&index| table.entries.get(index).is_none_or(Option::is_none));
        let index = free.ok_or(EMFILE)?;
        table.set(index, file, flags);
        Ok(index)
    }

    pub(super) fn close(&self, number: i32) -> Result {
        let closed = self.process.descriptors.borrow_mut().entry(number)?.take();
        closed.inspect(|(file, _)| self.release_record_locks(file));
        Ok(0)
    }

    pub(super) fn dup3(&self, old: i32, new: i32, flags: i32) -> Result {
        require(old != new && flags & !O_CLOEXEC == 0, EINVAL)?;
        let (file, mut table) = (self.file(old)?, self.process.descriptors.borrow_mut());
        let index = new as usize;
        require(index < self.max_descriptors(), EBADF)?;
        let closed = table.set(index, file, flags);
        drop(table);
        closed.inspect(|(file, _)| self.release_record_locks(file));
        Ok(new as usize)
    }

    pub(super) async fn fcntl(&self, number: i32, operation: i32, argument: usize) -> Result {
        let file = self.file(number)?;
        match operation {
            libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => {
                require((argument as u32 as usize) < self.max_descriptors(), EINVAL)?;
                let flags = if operation == libc::F_DUPFD { 0 } else { O_CLOEXEC };
                self.install_from(argument as u32 as usize, file, flags)
            }
            libc::F_GETFD => self.close_on_exec(number, None),
            libc::F_SETFD => self.close_on_exec(number, Some(argument as i32 & FD_CLOEXEC != 0)).map(|_| 0),
            libc::F_GETFL => Ok(file.flags.get() as usize),
            libc::F_SETFL => {
                let direct = if let Object::Regular(_) = file.object { libc::O_DIRECT } else { 0 };
                let changes = O_APPEND | O_NONBLOCK | direct;
                file.flags.set(file.flags.get() & !changes | argument as i32 & changes);
                Ok(0)
            }
            libc::F_GETLK | libc::F_SETLK | libc::F_SETLKW | libc::F_OFD_GETLK..=libc::F_OFD_SETLKW => {
                self.lock_range(&file, operation, argument).await
            }
            // As a kernel that does not know the operation.
            _ => Err(EINVAL),
        }
    }

    /// Returns `FD_CLOEXEC`, and may change it. Nothing else depends on the flag: there is no `exec`.
    fn close_on_exec(&self, number: i32, new: Option<bool>) -> Result {
        let mut table = self.process.descriptors.borrow_mut();
        let (_, flag) = table.entry(number)?.as_mut().ok_or(EBADF)?;
        Ok(usize::from(std::mem::replace(flag, new.unwrap_or(*flag))))
    }

    pub(super) fn ioctl(&self, number: i32, request: u32, argument: usize) -> Result {
        let file = self.file(number)?;
        match libc::Ioctl::from(request) {
            libc::FIONBIO => {
                let flag = if self.memory.read::<i32>(argument)? == 0 { 0 } else { O_NONBLOCK };
                file.flags.set(file.flags.get() & !O_NONBLOCK | flag);
                Ok(0)
            }
            libc::FIONREAD => {
                let bytes = file.stream().ok_or(ENOTTY)?.readable_bytes()?;
                Ok(self.memory.write(argument, bytes as i32).map(|()| 0)?)
            }
            request @ (libc::FIOCLEX | libc::FIONCLEX) => {
                self.close_on_exec(number, Some(request == libc::FIOCLEX)).map(|_| 0)
            }
            request if file.stream().is_some_and(Stream::is_terminal) => self.terminal_ioctl(request, argument),
            request
                if file.socket().is_err() || request >> 8 & 0xFF == libc::TCGETS >> 8 && request != libc::TIOCOUTQ =>
            {
                Err(ENOTTY)
            }
            _ => Err(self.refuse(format!("the request {request:#x} is not simulated"))),
        }
    }
}
