//! The POSIX view of simulated files: descriptors, offsets, directory streams and locks on top of [`crate::fs`].
//!
//! A node is one process with one disk, whose root `/` is the working directory. A descriptor table ends with its
//! node's incarnation.

use crate::base::collections::Map;
use std::cell::{Cell, RefCell};
use std::ffi::c_int;
use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::sync::atomic::{AtomicU32, Ordering};

use crate::api::fs::{self, Metadata, OpenOptions, blocking::File};
use crate::api::task::block_on;

/// The first descriptor of a simulated file. No process has that many real files.
pub(super) const FIRST: c_int = 1 << 20;

/// An open file description, which `dup` shares.
pub(super) struct OpenFile {
    /// None for a directory.
    file: Option<File>,
    path: String,
    flags: Cell<c_int>,
    position: Cell<u64>,
    /// The unread entries of a directory, last first.
    entries: RefCell<Vec<Entry>>,
    locks: Rc<Locks>,
}

/// An entry of a directory.
pub(super) struct Entry {
    pub name: String,
    pub is_dir: bool,
    pub inode: u64,
}

/// The metadata of a file.
pub(super) struct Status {
    pub metadata: Metadata,
    /// The device number.
    pub device: u32,
}

struct Table {
    open: Map<c_int, Rc<OpenFile>>,
    next: c_int,
    locks: Rc<Locks>,
    device: u32,
}

/// Each incarnation gets a device number that is unique in this process. Libraries keep locks by device and inode in
/// statics, and a crashed incarnation never releases its locks. No run may depend on the number.
static DEVICES: AtomicU32 = AtomicU32::new(1);

crate::node_local! {
    static TABLE: RefCell<Table> = RefCell::new(Table {
        open: Map::new(),
        next: FIRST,
        locks: Rc::default(),
        device: DEVICES.fetch_add(1, Ordering::Relaxed),
    });
}

fn error(number: c_int) -> io::Error {
    io::Error::from_raw_os_error(number)
}

/// The device number of this incarnation.
pub(super) fn device() -> u32 {
    TABLE.with(|table| table.borrow().device)
}

fn status(metadata: Metadata) -> Status {
    Status { metadata, device: device() }
}

// ---- by path ------------------------------------------------------------------------------------------------------

/// Normalizes a path: relative to the root of the disk, without `.` and `..`. It ends with `/` if it can only name a
/// directory.
pub(super) fn normalize(above: &str, path: &str) -> String {
    let mut parts: Vec<&str> = if path.starts_with('/') { Vec::new() } else { above.split('/').collect() };
    for part in path.split('/') {
        match part {
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    let is_dir = matches!(path.rsplit('/').next(), Some("" | "." | ".."));
    parts.retain(|part| !part.is_empty() && *part != ".");
    let mut normalize = parts.join("/");
    if is_dir && !normalize.is_empty() {
        normalize.push('/');
    }
    normalize
}

/// Opens a file or a directory.
pub(super) fn open(path: &str, flags: c_int) -> io::Result<c_int> {
    let has = |flag| flags & flag == flag;
    if has(libc::O_TMPFILE) {
        return Err(error(libc::EOPNOTSUPP));
    }
    let writes = flags & libc::O_ACCMODE != libc::O_RDONLY;
    let found = block_on(fs::metadata(path));
    let file = match found {
        Ok(found) if found.is_dir() && !has(libc::O_CREAT | libc::O_EXCL) => {
            if writes || has(libc::O_CREAT) {
                return Err(error(libc::EISDIR));
            }
            None
        }
        Ok(found) if has(libc::O_DIRECTORY) && found.is_file() => return Err(error(libc::ENOTDIR)),
        _ => {
            // The simulated disk needs write access to create or truncate. `OpenFile` enforces the caller's access
            // mode.
            let (creates, is_new) = (has(libc::O_CREAT), has(libc::O_CREAT | libc::O_EXCL));
            let options = OpenOptions::new()
                .read(flags & libc::O_ACCMODE != libc::O_WRONLY)
                .write(writes || creates || has(libc::O_TRUNC))
                .truncate(has(libc::O_TRUNC));
            Some(File::open(path, options.create(creates).create_new(is_new))?)
        }
    };
    TABLE.with(|table| {
        let mut table = table.borrow_mut();
        let open = OpenFile {
            file,
            path: path.to_owned(),
            flags: Cell::new(flags),
            position: Cell::new(0),
            entries: RefCell::default(),
            locks: table.locks.clone(),
        };
        Ok(table.add(Rc::new(open)))
    })
}

pub(super) fn stat(path: &str) -> io::Result<Status> {
    block_on(fs::metadata(path)).map(status)
}

/// truncate(2).
pub(super) fn truncate(path: &str, len: u64) -> io::Result<()> {
    block_on(async { OpenOptions::new().write(true).open(path).await?.set_len(len).await })
}

/// Removes a file, or an empty directory.
pub(super) fn remove(path: &str, is_dir: bool) -> io::Result<()> {
    if is_dir { block_on(fs::remove_dir(path)) } else { block_on(fs::remove_file(path)) }
}

pub(super) fn create_dir(path: &str) -> io::Result<()> {
    block_on(fs::create_dir(path))
}

pub(super) fn rename(from: &str, to: &str) -> io::Result<()> {
    block_on(fs::rename(from, to))
}

// ---- by descriptor ------------------------------------------------------------------------------------------------

impl Table {
    fn add(&mut self, open: Rc<OpenFile>) -> c_int {
        let number = self.next;
        self.next += 1;
        self.open.insert(number, open);
        number
    }
}

/// The open file description of a descriptor.
pub(super) fn find(number: c_int) -> io::Result<Rc<OpenFile>> {
    TABLE.with(|table| table.borrow().open.get(&number).cloned()).ok_or_else(|| error(libc::EBADF))
}

/// dup(2).
pub(super) fn duplicate(open: &Rc<OpenFile>) -> c_int {
    TABLE.with(|table| table.borrow_mut().add(open.clone()))
}

pub(super) fn close(number: c_int) -> io::Result<()> {
    // The file is dropped with the table released.
    let closed = TABLE.with(|table| table.borrow_mut().open.remove(&number));
    closed.map(drop).ok_or_else(|| error(libc::EBADF))
}

impl OpenFile {
    pub(super) fn path(&self) -> &str {
        &self.path
    }

    pub(super) fn flags(&self) -> &Cell<c_int> {
        &self.flags
    }

    fn file(&self) -> io::Result<&File> {
        self.file.as_ref().ok_or_else(|| error(libc::EISDIR))
    }

    /// The file, if it was opened for writing.
    fn writable(&self, otherwise: c_int) -> io::Result<&File> {
        match &self.file {
            Some(file) if self.flags.get() & libc::O_ACCMODE != libc::O_RDONLY => Ok(file),
            _ => Err(error(otherwise)),
        }
    }

    pub(super) fn read_at(&self, into: &mut [u8], at: i64) -> io::Result<usize> {
        let at = u64::try_from(at).map_err(|_| error(libc::EINVAL))?;
        self.file()?.wait(async |file| file.read_at(into, at).await)
    }

    /// read(2): reads at the file offset, and advances it.
    pub(super) fn read(&self, into: &mut [u8]) -> io::Result<usize> {
        let at = self.position.get();
        let read = self.file()?.wait(async |file| file.read_at(into, at).await)?;
        self.position.set(at + read as u64);
        Ok(read)
    }

    /// pwrite(2). With `O_APPEND` it appends, as on Linux.
    pub(super) fn write_at(&self, data: &[u8], at: i64) -> io::Result<usize> {
        let at = u64::try_from(at).map_err(|_| error(libc::EINVAL))?;
        self.put(data, at).map(|(_, written)| written)
    }

    /// write(2): writes at the file offset, and advances it.
    pub(super) fn write(&self, data: &[u8]) -> io::Result<usize> {
        let (at, written) = self.put(data, self.position.get())?;
        if written > 0 {
            self.position.set(at + written as u64);
        }
        Ok(written)
    }

    fn put(&self, data: &[u8], at: u64) -> io::Result<(u64, usize)> {
        let file = self.writable(libc::EBADF)?;
        let written = match self.flags.get() & libc::O_APPEND {
            0 => (at, file.wait(async |file| file.write_at(data, at).await)?),
            _ => file.wait(async |file| file.append_part(data).await)?,
        };
        // `O_SYNC` includes this bit.
        if self.flags.get() & libc::O_DSYNC != 0 {
            self.sync()?;
        }
        Ok(written)
    }

    pub(super) fn seek(&self, offset: i64, from: c_int) -> io::Result<i64> {
        let start = match from {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => self.position.get(),
            libc::SEEK_END => self.status()?.metadata.len(),
            _ => return Err(error(libc::EINVAL)),
        };
        let at = start
            .checked_add_signed(offset)
            .and_then(|at| i64::try_from(at).ok())
            .ok_or_else(|| error(libc::EINVAL))?;
        self.position.set(at as u64);
        Ok(at)
    }

    pub(super) fn set_len(&self, len: i64) -> io::Result<()> {
        let len = u64::try_from(len).map_err(|_| error(libc::EINVAL))?;
        self.writable(libc::EINVAL)?.set_len(len)
    }

    /// fallocate(2): extends the file to `end`.
    pub(super) fn allocate(&self, end: i64) -> io::Result<()> {
        let file = self.writable(libc::EBADF)?;
        let end = u64::try_from(end).map_err(|_| error(libc::EINVAL))?;
        if file.metadata()?.len() < end { file.set_len(end) } else { Ok(()) }
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        match &self.file {
            Some(file) => file.wait(async |file| file.sync_all().await),
            None => block_on(fs::sync_dir(&self.path)),
        }
    }

    pub(super) fn status(&self) -> io::Result<Status> {
        match &self.file {
            Some(file) => file.metadata().map(status),
            None => stat(&self.path),
        }
    }

    /// Reads a directory from the start.
    pub(super) fn list(&self) -> io::Result<()> {
        let mut entries = Vec::new();
        for name in block_on(fs::read_dir(&self.path))? {
            let found = block_on(fs::metadata(normalize(&self.path, &name)))?;
            entries.push(Entry { name, is_dir: found.is_dir(), inode: found.inode() });
        }
        entries.reverse();
        *self.entries.borrow_mut() = entries;
        Ok(())
    }

    pub(super) fn next_entry(&self) -> Option<Entry> {
        self.entries.borrow_mut().pop()
    }
}

// ---- locks --------------------------------------------------------------------------------------------------------

/// A lock that belongs to an open file description: flock(2), or an `F_OFD_` lock of fcntl(2).
struct Lock {
    inode: u64,
    /// Whether the lock is flock's. Locks of flock and of fcntl do not conflict.
    is_flock: bool,
    range: Range<u64>,
    is_exclusive: bool,
    owner: *const OpenFile,
}

#[derive(Default)]
pub(super) struct Locks {
    held: RefCell<Vec<Lock>>,
    released: tokio::sync::Notify,
}

/// The requested mode of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LockMode {
    Unlocked,
    Shared,
    Exclusive,
}

impl OpenFile {
    /// Whether a lock of another owner conflicts.
    pub(super) fn is_locked(&self, range: Option<&Range<u64>>, mode: LockMode) -> io::Result<bool> {
        let inode = self.status()?.metadata.inode();
        let wanted = range.cloned().unwrap_or(0..u64::MAX);
        let held = self.locks.held.borrow();
        Ok(held.iter().any(|lock| {
            lock.inode == inode
                && lock.is_flock == range.is_none()
                && !std::ptr::eq(lock.owner, self)
                && lock.range.start < wanted.end
                && wanted.start < lock.range.end
                && (lock.is_exclusive || mode == LockMode::Exclusive)
        }))
    }

    /// Changes this description's lock on a range, or its flock if there is no range. With `waits`, blocks on
    /// conflicting locks.
    pub(super) fn lock(&self, range: Option<Range<u64>>, mode: LockMode, waits: bool) -> io::Result<()> {
        let inode = self.status()?.metadata.inode();
        let (is_flock, wanted) = (range.is_none(), range.clone().unwrap_or(0..u64::MAX));
        let unlock = || self.release(|lock| lock.inode == inode && lock.is_flock == is_flock, &wanted);
        // As on Linux, converting a flock releases the old lock first.
        if is_flock {
            unlock();
        }
        while mode != LockMode::Unlocked && self.is_locked(range.as_ref(), mode)? {
            if !waits {
                return Err(error(libc::EWOULDBLOCK));
            }
            block_on(self.locks.released.notified());
        }
        unlock();
        if mode != LockMode::Unlocked {
            let is_exclusive = mode == LockMode::Exclusive;
            self.locks.held.borrow_mut().push(Lock { inode, is_flock, range: wanted, is_exclusive, owner: self });
        }
        Ok(())
    }

    /// Unlocks a range of the selected locks. The bytes before and after the range stay locked.
    fn release(&self, of: impl Fn(&Lock) -> bool, range: &Range<u64>) {
        let mut held = self.locks.held.borrow_mut();
        let mut kept = Vec::new();
        for lock in held.drain(..) {
            if !std::ptr::eq(lock.owner, self) || !of(&lock) {
                kept.push(lock);
                continue;
            }
            let parts =
                [lock.range.start..lock.range.end.min(range.start), lock.range.start.max(range.end)..lock.range.end];
            kept.extend(parts.into_iter().filter(|part| !part.is_empty()).map(|range| Lock { range, ..lock }));
        }
        *held = kept;
        drop(held);
        self.locks.released.notify_waiters();
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        self.release(|_| true, &(0..u64::MAX));
    }
}
