//! open(2) and memfd_create(2), and the calls that change the length of a file: truncate(2) and fallocate(2).
//!
//! After a path is resolved, one of three functions opens it, depending on whether it leads to the disk, to `/dev/shm`,
//! or to something that overlays the disk, such as a file of the host or of `/proc`.

use std::rc::Rc;

use libc::{
    FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE, O_ACCMODE, O_CLOEXEC, O_CREAT, O_DIRECTORY,
    O_EXCL, O_NOFOLLOW, O_NONBLOCK, O_PATH, O_RDONLY, O_RDWR, O_TMPFILE, O_TRUNC, O_WRONLY, R_OK, S_IFIFO, S_IFMT,
    S_IFSOCK, W_OK,
};
use seedbed_core::api::fs::OpenOptions;
use seedbed_core::base::wait_queue::ANY;
use seedbed_core::devices::disk::{Dentry, path_from_bytes};

use super::read_write::check_file_size;
use crate::abi::errno::*;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::attached::Attached;
use crate::fd::console::Output;
use crate::fd::control::Control;
use crate::fd::device::Device;
use crate::fd::directory::Directory;
use crate::fd::pipe::PipeEnd;
use crate::fd::regular::Regular;
use crate::fd::stream::Pollable;
use crate::fd::tmpfs::{MemoryFile, Tmpfs};
use crate::fd::{Object, OpenFile};
use crate::host::declined::decline;
use crate::paths::copy_up::writable;
use crate::paths::generated::Setting;
use crate::paths::{self, PathArg, Resolved};
use crate::process::Thread;

/// The kernel's value of this flag, which a 64-bit kernel adds to every open(2). The C library defines it as 0.
const O_LARGEFILE: i32 = 0o100_000;

/// The flags of open(2) that Linux knows. It ignores all others.
pub(super) const KNOWN_FLAGS: i32 = 0o37_777_703;

/// The arguments of one open(2).
#[derive(Clone, Copy)]
struct Request {
    flags: i32,
    /// The permissions of a new file.
    mode: u32,
}

impl Request {
    /// Whether all of these flags are set. That matters for `O_TMPFILE`, which includes the bit of `O_DIRECTORY`.
    fn has(self, flags: i32) -> bool {
        self.flags & flags == flags
    }

    fn reads(self) -> bool {
        self.flags & O_ACCMODE != O_WRONLY && !self.has(O_PATH)
    }

    /// Whether opening needs write permission. `O_TRUNC` does, even with `O_RDONLY`.
    fn writes(self) -> bool {
        self.flags & O_ACCMODE != O_RDONLY || self.has(O_TRUNC)
    }

    /// The permissions that it needs.
    fn access(self) -> i32 {
        let read = if self.reads() { R_OK } else { 0 };
        let write = if self.writes() { W_OK } else { 0 };
        read | write
    }

    fn options(self) -> OpenOptions {
        let options = OpenOptions::new().read(self.reads()).write(self.flags & O_ACCMODE != O_RDONLY);
        options.truncate(self.has(O_TRUNC)).create(self.has(O_CREAT)).create_new(self.has(O_CREAT | O_EXCL))
    }
}

pub(super) async fn openat(thread: &Thread, name: PathArg, flags: i32, mode: u32) -> Result<Fd> {
    open_path(thread, name.at, paths::read_path(thread, name.path), flags, mode).await
}

/// Like [`openat`], for a path that has been read already. An error from reading it is passed in, because Linux reports
/// invalid flags first.
pub(super) async fn open_path(thread: &Thread, at: Fd, path: Result<String>, flags: i32, mode: u32) -> Result<Fd> {
    let flags = if flags & O_PATH == 0 {
        (flags & KNOWN_FLAGS) | O_LARGEFILE
    } else {
        // With `O_PATH`, Linux ignores all flags but these.
        flags & (O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
    };
    let request = Request { flags, mode: mode & 0o7777 & !thread.process.fs.umask.get() };
    require(!request.has(O_CREAT | O_DIRECTORY), EINVAL)?;
    require(!request.has(O_TMPFILE) || request.writes(), EINVAL)?;
    let path = path?;
    // `EMFILE` must come before the file is created or truncated.
    thread.process.free_descriptor(0)?;

    let follow = request.options().follow(!request.has(O_NOFOLLOW));
    let object = match paths::resolve(thread, at, &path, follow) {
        Ok(resolved) => open_resolved(thread, resolved, request).await?,
        Err(ENOENT) if request.has(O_CREAT) => {
            // If the directory exists but overlays the disk, it is read-only, and the error is `EROFS` instead.
            paths::new_name(thread, at, &path, EROFS)?;
            return Err(ENOENT);
        }
        Err(error) => return Err(error),
    };
    let opened_as = paths::from_root(thread, at, &path);
    let fd = thread.process.install(object, flags)?;
    if let Some(path) = opened_as {
        _ = thread.file(fd)?.opened_as.set(path);
    }
    Ok(fd)
}

async fn open_resolved(thread: &Thread, resolved: Resolved, request: Request) -> Result<Object> {
    // A file of the lower layer is copied to the disk before it is written. So is a symbolic link that `O_PATH` opens,
    // because only the disk can represent an open link.
    let is_link = matches!(resolved, Resolved::Link { .. }) && request.has(O_PATH);
    let needs_copy = is_link || (request.writes() && !request.has(O_CREAT | O_EXCL));
    let resolved = if needs_copy { writable(thread, resolved)? } else { resolved };
    match resolved {
        Resolved::Disk(at) => open_on_disk(thread, at, request).await,
        Resolved::SharedMemory(name) => open_shared_memory(thread, name, request).await,
        resolved => open_over_disk(thread, resolved, request),
    }
}

async fn open_on_disk(thread: &Thread, at: Dentry, request: Request) -> Result<Object> {
    let options = request.options();
    if request.has(O_TMPFILE) {
        // With `O_EXCL`, linkat(2) can never give the file a name.
        let is_linkable = !request.has(O_EXCL);
        let file = options.open_unnamed(&at, request.mode, is_linkable).await?;
        return Ok(Object::Regular(Regular { file }));
    }

    if request.has(O_DIRECTORY) || (!request.has(O_CREAT) && at.directory().is_ok()) {
        let directory = Directory::on_disk(at.directory()?);
        require(!request.writes(), EISDIR)?;
        at.caller.may(request.access(), directory.metadata().attributes)?;
        return Ok(Object::Directory(directory));
    }

    // The disk stores only the inode of a FIFO or a socket. Opening a FIFO gives a pipe, and a socket cannot be opened.
    if !request.has(O_PATH)
        && !request.has(O_CREAT | O_EXCL)
        && let Ok(found) = Resolved::Disk(at.clone()).metadata_of_name()
        && let file_type @ (S_IFIFO | S_IFSOCK) = found.attributes.mode & S_IFMT
    {
        at.caller.may(request.access(), found.attributes)?;
        require(file_type == S_IFIFO, ENXIO)?;
        return open_fifo(thread, found.inode, request).await;
    }
    Ok(Object::Regular(Regular { file: options.open_at(&at, request.mode).await? }))
}

/// Opens one end of a FIFO, and waits for the other as fifo(7) describes.
async fn open_fifo(thread: &Thread, inode: u64, request: Request) -> Result<Object> {
    let end = PipeEnd::of_fifo(inode, request.flags);
    if request.has(O_NONBLOCK) {
        // Without blocking, a reader always succeeds, and a writer only if there is a reader.
        require(request.reads() || end.has_met_partner(), ENXIO)?;
    } else {
        let mut attempt = |waker: &_| {
            end.wait_queue().expect("a pipe has a queue").sleep(ANY, waker);
            end.has_met_partner().then_some(Ok(()))
        };
        thread.wait(None, &mut attempt).await?;
    }
    Ok(Object::stream(end))
}

/// Opens or creates a name in `/dev/shm`.
async fn open_shared_memory(thread: &Thread, name: String, request: Request) -> Result<Object> {
    let file = match Tmpfs::of_node().get(&name) {
        Err(_) if request.has(O_CREAT) => {
            return Tmpfs::of_node().create_at(&thread.caller(), &name, request.mode).map(Object::Memory);
        }
        found => found?,
    };
    require(!request.has(O_CREAT | O_EXCL), EEXIST)?;
    match file.attributes.get().mode & S_IFMT {
        libc::S_IFDIR => {
            open_over_disk(thread, Resolved::Directory(Resolved::SharedMemory(name).directory()?), request)
        }
        _ if request.has(O_DIRECTORY) => Err(ENOTDIR),
        _ if request.has(O_PATH) => Ok(Object::Memory(file)),
        // A link that is still unresolved here was opened with `O_NOFOLLOW`.
        libc::S_IFLNK => Err(ELOOP),
        S_IFSOCK => Err(ENXIO),
        S_IFIFO => open_fifo(thread, file.inode, request).await,
        _ => reopen_memory(thread, file, request),
    }
}

/// Opens a regular file in memory that exists already.
fn reopen_memory(thread: &Thread, file: Rc<MemoryFile>, request: Request) -> Result<Object> {
    thread.caller().may(request.access(), file.attributes.get())?;
    if request.has(O_TRUNC) {
        file.set_len(0)?;
    }
    Ok(Object::Memory(file))
}

/// Opens something that exists, and is not on the disk.
fn open_over_disk(thread: &Thread, resolved: Resolved, request: Request) -> Result<Object> {
    require(!request.has(O_CREAT | O_EXCL), EEXIST)?;
    match resolved {
        Resolved::Directory(_) if request.has(O_TMPFILE) => Err(EOPNOTSUPP),
        Resolved::Directory(_) if request.writes() || request.has(O_CREAT) => Err(EISDIR),
        Resolved::Directory(directory) => {
            thread.caller().may(request.access(), directory.metadata().attributes)?;
            Ok(Object::Directory(directory))
        }
        _ if request.has(O_DIRECTORY) => Err(ENOTDIR),
        Resolved::Device(Device::Control) => Ok(Object::stream(Control::open()?)),
        Resolved::Device(device) => Ok(Object::stream(device)),
        // A few files in `/proc` are settings that can be written.
        Resolved::File(file) if request.writes() && file.path.starts_with("proc/") => {
            let declined = || decline(format_args!("writing to /{}", file.path), EROFS);
            Setting::open(thread, &file.path).map(Object::stream).ok_or_else(declined)
        }
        Resolved::File(_) if request.writes() => Err(EROFS),
        Resolved::File(file) => {
            thread.caller().may(request.access(), file.metadata.attributes)?;
            Ok(Object::ReadOnly(file))
        }
        Resolved::Open(file) => reopen(thread, &file, request),
        Resolved::Link { .. } => Err(ELOOP),
        Resolved::Disk(_) | Resolved::SharedMemory(_) => unreachable!("the caller opens these"),
    }
}

/// Opens a link in `/proc/self/fd`. As on Linux, that is impossible for a socket and for an anonymous inode.
fn reopen(thread: &Thread, file: &OpenFile, request: Request) -> Result<Object> {
    if let Object::Memory(memory) = &file.object {
        return reopen_memory(thread, memory.clone(), request);
    }
    if let Some(output) = file.downcast::<Output>() {
        return Ok(Object::stream(output.clone()));
    }
    if let Some(attached) = file.downcast::<Attached>() {
        return Ok(Object::stream(attached.clone()));
    }
    if let Some(device) = file.downcast::<Device>() {
        return Ok(Object::stream(*device));
    }
    if let Some(end) = file.downcast::<PipeEnd>() {
        return Ok(Object::stream(end.reopen(request.flags)));
    }
    Err(ENXIO)
}

pub(super) fn memfd_create(thread: &Thread, name: Ptr<u8>, flags: u32) -> Result<Fd> {
    /// `NAME_MAX`, less the prefix `memfd:`.
    const MAX_NAME: usize = 249;
    if flags & !(libc::MFD_CLOEXEC | libc::MFD_ALLOW_SEALING) != 0 {
        return Err(decline(format_args!("memfd_create({})", crate::abi::names::MEMFD.show(flags as i32)), EINVAL));
    }
    let name = thread.memory.read_string(name.address, MAX_NAME + 1)?;
    require(name.len() <= MAX_NAME, EINVAL)?;

    // A file that does not allow sealing starts with the seal that forbids further seals.
    let seals = if flags & libc::MFD_ALLOW_SEALING == 0 { libc::F_SEAL_SEAL } else { 0 };
    let file = Tmpfs::of_node().create(format!("/memfd:{} (deleted)", path_from_bytes(&name)), 0o777, seals)?;
    let close_on_exec = if flags & libc::MFD_CLOEXEC == 0 { 0 } else { O_CLOEXEC };
    thread.process.install(Object::Memory(file), O_RDWR | O_LARGEFILE | close_on_exec)
}

pub(super) async fn truncate(thread: &Thread, name: PathArg, len: i64) -> Result<()> {
    require(len >= 0, EINVAL)?;
    let resolved = name.existing(thread, 0)?;
    let found = resolved.metadata().await?;
    require(found.is_file(), if found.is_dir() { EISDIR } else { EINVAL })?;
    set_len(thread, &*open_existing(thread, resolved, O_WRONLY).await?, len as u64).await
}

/// Opens a file for the kernel's own use, without a descriptor.
pub(super) async fn open_existing(thread: &Thread, resolved: Resolved, flags: i32) -> Result<Rc<OpenFile>> {
    Ok(OpenFile::new(open_resolved(thread, resolved, Request { flags, mode: 0 }).await?, flags))
}

pub(super) async fn ftruncate(thread: &Thread, fd: Fd, len: i64) -> Result<()> {
    let len = u64::try_from(len).map_err(|_| EINVAL)?;
    set_len(thread, &*thread.open_file(fd)?, len).await
}

async fn set_len(thread: &Thread, file: &OpenFile, len: u64) -> Result<()> {
    // POSIX also allows `EBADF` here, but Linux gives `EINVAL`.
    require(file.is_writable(), EINVAL)?;
    // `RLIMIT_FSIZE` applies only if the file grows.
    if len > thread.process.limits.soft(libc::RLIMIT_FSIZE) && len > file.metadata().await?.len {
        check_file_size(thread, len)?;
    }
    match &file.object {
        Object::Regular(regular) => Ok(regular.file.set_len(len).await?),
        Object::Memory(memory) => memory.set_len(len),
        // Antithesis' SDK for Go truncates its output file, and drops all assertions if that fails.
        _ => require(file.downcast::<Device>() == Some(&Device::Assertions), EINVAL),
    }
}

/// fallocate(2). As on Btrfs, ranges can be allocated, zeroed and punched out, but neither collapsed nor inserted.
pub(super) async fn fallocate(thread: &Thread, fd: Fd, mode: i32, offset: i64, len: i64) -> Result<()> {
    let open = thread.open_file(fd)?;
    require(offset >= 0 && len > 0, EINVAL)?;
    let keeps_size = mode & FALLOC_FL_KEEP_SIZE != 0;
    let mode = mode & !FALLOC_FL_KEEP_SIZE;
    if [libc::FALLOC_FL_COLLAPSE_RANGE, libc::FALLOC_FL_INSERT_RANGE].contains(&mode) {
        return Err(decline(crate::abi::names::FALLOCATE.show(mode), EOPNOTSUPP));
    }
    // `FALLOC_FL_PUNCH_HOLE` must be combined with `FALLOC_FL_KEEP_SIZE`.
    require(mode == 0 || mode == FALLOC_FL_ZERO_RANGE || (mode == FALLOC_FL_PUNCH_HOLE && keeps_size), EOPNOTSUPP)?;
    require(open.is_writable(), EBADF)?;
    require(open.is_file(), if open.downcast::<PipeEnd>().is_some() { ESPIPE } else { ENODEV })?;
    let end = offset.checked_add(len).ok_or(EFBIG)?;
    let range = offset as u64..end as u64;
    if !keeps_size {
        check_file_size(thread, range.end)?;
    }

    match &open.object {
        Object::Regular(Regular { file }) => {
            // Zeroing a range punches a hole, and then allocates it again.
            if mode != 0 {
                file.punch(range.clone()).await?;
            }
            if mode != FALLOC_FL_PUNCH_HOLE {
                file.allocate(range, keeps_size).await?;
            }
            Ok(())
        }
        Object::Memory(memory) if mode == FALLOC_FL_PUNCH_HOLE => memory.punch(range),
        // A tmpfs cannot zero a range on Linux either.
        Object::Memory(_) if mode == FALLOC_FL_ZERO_RANGE => Err(EOPNOTSUPP),
        Object::Memory(memory) if !keeps_size => memory.set_len(memory.metadata().len.max(range.end)),
        _ => Ok(()),
    }
}
