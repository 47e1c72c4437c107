//! read(2), write(2) and their vectored and positioned variants, and lseek(2).
//!
//! This file also has the loops that turn the non-blocking operations of streams and sockets into blocking calls:
//! [`until_ready`] and [`write_all`].

use std::rc::Rc;

use libc::{MSG_DONTWAIT, MSG_PEEK, O_APPEND, O_NONBLOCK};
use seedbed_core::base::wait_queue::{ERR, Events, HUP, IN, OUT};

use super::net::{receive, send};
use crate::abi::errno::*;
use crate::abi::iovec::{Buffers, Bytes, MAX_TRANSFER};
use crate::abi::{Fd, Result, Sysno, require};
use crate::fd::eventfd::EventFd;
use crate::fd::pipe::PipeEnd;
use crate::fd::socket::Envelope;
use crate::fd::stream::{Pollable, Stream, StreamKind};
use crate::fd::{Object, OpenFile};
use crate::host::declined::decline;
use crate::paths::generated;
use crate::process::{Awaited, Thread};

/// The most bytes that are copied and offered to a stream at once. It must exceed `PIPE_BUF`, so that an atomic write
/// to a pipe is never split.
pub(super) const CHUNK: usize = 128 << 10;

/// The offset of preadv2(2) and pwritev2(2), where -1 stands for the file offset.
pub(super) fn optional_offset(offset: i64) -> Option<i64> {
    (offset != -1).then_some(offset)
}

/// Checks the offset of a call such as pread(2). Devices accept and ignore it, whereas other streams and sockets fail
/// with `ESPIPE`.
fn check_offset(file: &OpenFile, at: Option<i64>) -> Result<Option<u64>> {
    let Some(at) = at else { return Ok(None) };
    let at = u64::try_from(at).map_err(|_| EINVAL)?;
    require(file.pollable().is_none() || is_device(file), ESPIPE)?;
    Ok(Some(at))
}

fn is_device(file: &OpenFile) -> bool {
    file.stream().is_some_and(|stream| matches!(stream.kind(), StreamKind::Device(..)))
}

/// The status flags that apply to one transfer: those of the file, and the equivalents of the call's `RWF_` flags.
fn open_flags(file: &OpenFile, flags: i32) -> Result<i32> {
    if flags == 0 {
        return Ok(file.flags.get());
    }

    // `RWF_HIPRI` is only a hint. `RWF_NOWAIT` is declined for files, as ext4 does for a buffered write.
    let mut supported = libc::RWF_HIPRI | libc::RWF_DSYNC | libc::RWF_SYNC | libc::RWF_APPEND;
    if file.pollable().is_some() {
        supported |= libc::RWF_NOWAIT;
    }
    if flags & !supported != 0 {
        return Err(decline(crate::abi::names::READ_WRITE.show(flags & !supported), EOPNOTSUPP));
    }

    let mut open_flags = file.flags.get();
    if flags & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0 {
        open_flags |= libc::O_DSYNC;
    }
    if flags & libc::RWF_APPEND != 0 {
        open_flags |= O_APPEND;
    }
    if flags & libc::RWF_NOWAIT != 0 {
        open_flags |= O_NONBLOCK;
    }
    Ok(open_flags)
}

/// The `MSG_` flags of a transfer with these flags of open(2).
#[inline]
pub(super) fn message_flags(open_flags: i32) -> i32 {
    if open_flags & O_NONBLOCK == 0 { 0 } else { MSG_DONTWAIT }
}

/// Reads at an offset, or else at the file offset, which advances. `flags` are those of preadv2(2).
pub(super) async fn read(thread: &Thread, fd: Fd, buffers: Buffers, at: Option<i64>, flags: i32) -> Result {
    let file = thread.file(fd)?;
    let at = check_offset(&file, at)?;
    let flags = message_flags(open_flags(&file, flags)?);
    require(file.is_readable(), EBADF)?;
    buffers.check()?;
    let result = match &file.object {
        // Unlike recv(2), a read(2) of zero bytes does not consume a datagram.
        Object::Socket(_) if buffers.len() == 0 => Ok(0),
        Object::Socket(socket) => {
            receive(thread, &file, &**socket, &buffers, flags).await.map(|received| received.len.min(buffers.len()))
        }
        Object::Stream(stream) => read_stream(thread, &file, &**stream, &buffers, flags).await,
        _ => read_file(thread, &file, &buffers, at).await,
    };
    thread.process.reads.count(result)
}

async fn read_stream(thread: &Thread, file: &Rc<OpenFile>, stream: &dyn Stream, into: &Buffers, flags: i32) -> Result {
    // An empty read returns 0 at once, except from an eventfd or the like, which rejects a buffer that is too small.
    if into.len() == 0 && !matches!(stream.kind(), StreamKind::Anonymous(_)) {
        return Ok(0);
    }

    let mut bytes = thread.call.scratch.take();
    bytes.clear();
    let read = until_ready(thread, file, IN, flags, &mut || stream.read(thread, into.len(), &mut bytes)).await;
    let result = read.and_then(|()| into.scatter(thread.memory, 0, &bytes)).map(|()| bytes.len());
    // A pipe keeps the bytes that could not be stored.
    if result == Err(EFAULT)
        && let Some(pipe) = file.downcast::<PipeEnd>()
    {
        pipe.put_back(&bytes);
    }
    thread.call.scratch.set(bytes);
    result
}

/// Checks that the end of a transfer is a valid `off_t`, as Linux's `rw_verify_area` does.
fn check_range(offset: u64, len: usize) -> Result<()> {
    require(offset.checked_add(len as u64).is_some_and(|end| end <= i64::MAX as u64), EINVAL)
}

async fn read_file(thread: &Thread, file: &OpenFile, into: &Buffers, at: Option<u64>) -> Result {
    let _offset_guard = if at.is_none() { Some(file.offset_lock.lock().await) } else { None };
    let offset = at.unwrap_or(file.offset.get());
    check_range(offset, into.len())?;
    match &file.object {
        Object::Regular(regular) => regular.prepare_read(file, into, offset).await?,
        Object::ReadOnly(read_only) if offset == 0 => generated::refresh(thread, read_only),
        _ => {}
    }

    let mut bytes = Vec::new();
    file.read_at(offset, into.len(), &mut bytes).await?;
    into.scatter(thread.memory, 0, &bytes)?;
    if at.is_none() {
        file.offset.set(offset + bytes.len() as u64);
    }
    Ok(bytes.len())
}

/// Writes at an offset, or else at the file offset, which advances. `flags` are those of pwritev2(2).
pub(super) async fn write(thread: &Thread, fd: Fd, buffers: Buffers, at: Option<i64>, flags: i32) -> Result {
    let file = thread.file(fd)?;
    let at = check_offset(&file, at)?;
    let flags = open_flags(&file, flags)?;
    require(file.is_writable(), EBADF)?;
    buffers.check()?;
    thread.process.writes.count(write_to(thread, &file, Bytes::Caller(thread.memory, &buffers), at, flags).await)
}

/// Writes to a file that is open for writing. `flags` are the status flags that apply to this write.
pub(super) async fn write_to(
    thread: &Thread,
    file: &Rc<OpenFile>,
    bytes: Bytes<'_>,
    at: Option<u64>,
    flags: i32,
) -> Result {
    match &file.object {
        Object::Socket(socket) => {
            let envelope =
                Envelope { flags: message_flags(flags), credentials: thread.as_sender(), ..Envelope::default() };
            send(thread, file, &**socket, bytes, envelope).await
        }
        Object::Stream(stream) => {
            let written =
                write_all(thread, file, bytes, message_flags(flags), &mut |part| stream.write(thread, part)).await;
            if written == Err(EPIPE) {
                thread.raise(libc::SIGPIPE);
            }
            written
        }
        _ => write_file(thread, file, bytes, at, flags).await,
    }
}

/// Writes to a regular file. With `O_APPEND`, even pwrite(2) appends, as it does on Linux: see BUGS in its man page.
async fn write_file(thread: &Thread, file: &OpenFile, bytes: Bytes<'_>, at: Option<u64>, flags: i32) -> Result {
    let _offset_guard = if at.is_none() { Some(file.offset_lock.lock().await) } else { None };
    let mut offset = at.unwrap_or(file.offset.get());
    check_range(offset, bytes.len())?;

    let limit = thread.process.limits.soft(libc::RLIMIT_FSIZE);
    // The disk finds the end of a file by itself when it appends. That offset is needed here only to apply a limit, or
    // for a file in memory.
    if flags & O_APPEND != 0 && (limit != libc::RLIM_INFINITY || matches!(file.object, Object::Memory(_))) {
        offset = file.metadata().await?.len;
    }
    // A write that begins at or beyond `RLIMIT_FSIZE` fails, and one that crosses the limit is shortened.
    if bytes.len() > 0 {
        check_file_size(thread, offset + 1)?;
    }
    let room = (limit.saturating_sub(offset) as usize).min(MAX_TRANSFER);
    let mut scratch = Vec::new();
    let part = bytes.part(0, room, &mut scratch)?;

    let (offset, written) = match &file.object {
        Object::Regular(regular) => {
            regular.prepare_write(flags, bytes, offset).await?;
            regular.write(part, offset, flags).await?
        }
        Object::Memory(memory) => {
            memory.write_at(part, offset)?;
            (offset, part.len())
        }
        _ => return Err(EBADF),
    };
    if at.is_none() && written > 0 {
        file.offset.set(offset + written as u64);
    }
    Ok(written)
}

/// Checks that `RLIMIT_FSIZE` allows a file of this length. If it does not, the thread gets `SIGXFSZ` as well as the
/// error.
pub(super) fn check_file_size(thread: &Thread, len: u64) -> Result<()> {
    if len > thread.process.limits.soft(libc::RLIMIT_FSIZE) {
        thread.raise(libc::SIGXFSZ);
        return Err(EFBIG);
    }
    Ok(())
}

/// Writes bytes to a stream or a socket in chunks. A blocking call continues until everything is written. A call that
/// has written some bytes returns their number, even if an error or a signal has ended it.
pub(super) async fn write_all(
    thread: &Thread,
    file: &Rc<OpenFile>,
    bytes: Bytes<'_>,
    flags: i32,
    write: &mut dyn FnMut(&[u8]) -> Result,
) -> Result {
    let mut sent = 0;
    let mut scratch = thread.call.scratch.take();
    let mut attempt = || loop {
        // Another write would consume the socket's error, which this call can no longer report.
        if sent > 0 && has_error(file) {
            return Ok(());
        }
        let part = bytes.part(sent, CHUNK, &mut scratch)?;
        let written = write(part)?;
        sent += written;
        let is_short = written < part.len();
        if sent == bytes.len() || (is_short && !blocks(file, flags)) {
            return Ok(());
        }
    };
    let result = until_ready(thread, file, OUT, flags, &mut attempt).await;
    thread.call.scratch.set(scratch);
    if sent > 0 { Ok(sent) } else { result.map(|()| 0) }
}

/// Whether a socket has an error to report. A call that has transferred something leaves it for the next one.
pub(super) fn has_error(file: &OpenFile) -> bool {
    file.socket().is_ok_and(|socket| socket.events() & ERR != 0)
}

/// Whether a call with these `MSG_` flags may block.
#[inline]
pub(super) fn blocks(file: &OpenFile, flags: i32) -> bool {
    !file.has(O_NONBLOCK) && flags & MSG_DONTWAIT == 0
}

/// Repeats an attempt until it no longer fails with `EAGAIN`, and waits for one of the events in between.
///
/// If the file or the `MSG_` flags forbid blocking, there is only one attempt. If a socket's timeout expires, the
/// result is `EAGAIN`.
pub(super) async fn until_ready<T>(
    thread: &Thread,
    file: &Rc<OpenFile>,
    events: Events,
    flags: i32,
    attempt: &mut dyn FnMut() -> Result<T>,
) -> Result<T> {
    let queue = if blocks(file, flags) { file.pollable().and_then(Pollable::wait_queue) } else { None };
    let Some(queue) = queue else {
        return attempt();
    };
    let timeouts = file.timeouts.get();
    let timeout = if events == OUT { timeouts.send } else { timeouts.receive };
    let mut attempt = |waker: &_| match attempt() {
        Err(EAGAIN) => {
            queue.sleep(events, waker);
            if !may_need_more(thread, file, events, flags) {
                let ending = if events == IN { HUP } else { ERR };
                thread.note_awaited(Awaited::File(Rc::downgrade(file), events | ending));
            }
            None
        }
        result => Some(result),
    };

    let result = match timeout {
        // A call on a socket with a timeout is never restarted: see signal(7).
        Some(timeout) => thread.wait_without_restart(Some(thread.process.clocks.after(timeout)), &mut attempt).await,
        None => thread.wait(None, &mut attempt).await,
    };
    result?.ok_or(EAGAIN)
}

/// Whether a call may have to wait although its file has the events. A peek may want more bytes, connect(2) room at the
/// listener, and a write to an eventfd room for a large value. A splice ignores the shutdown of a datagram socket.
fn may_need_more(thread: &Thread, file: &OpenFile, events: Events, flags: i32) -> bool {
    flags & MSG_PEEK != 0
        || matches!(thread.call.number.get(), Some(Sysno::connect | Sysno::splice | Sysno::sendfile))
        || (events == OUT && file.downcast::<EventFd>().is_some())
}

pub(super) async fn lseek(thread: &Thread, fd: Fd, offset: i64, whence: i32) -> Result<u64> {
    let open = thread.open_file(fd)?;
    require((libc::SEEK_SET..=libc::SEEK_HOLE).contains(&whence), EINVAL)?;
    if open.pollable().is_some() {
        let is_anonymous = open.stream().is_some_and(|stream| matches!(stream.kind(), StreamKind::Anonymous(_)));
        // Devices and anonymous inodes accept the call, and stay at offset 0. Pipes, terminals and sockets reject it.
        require(is_device(&open) || is_anonymous, ESPIPE)?;
        return Ok(0);
    }

    let _offset_guard = open.offset_lock.lock().await;
    let (start, offset) = match (whence, &open.object) {
        (libc::SEEK_SET, _) => (0, offset),
        (libc::SEEK_CUR, _) => (open.offset.get(), offset),
        (libc::SEEK_END, _) => (open.metadata().await?.len, offset),
        // The remaining cases are `SEEK_DATA` and `SEEK_HOLE`.
        (_, Object::Regular(regular)) => (regular.seek(offset, whence).await?, 0),
        (_, Object::Directory(_)) => return Err(EINVAL),
        // Other files have no holes.
        _ => match open.metadata().await?.len {
            len if offset as u64 >= len => return Err(ENXIO),
            len if whence == libc::SEEK_HOLE => (len, 0),
            _ => (0, offset),
        },
    };
    let offset = (start as i64).checked_add(offset).and_then(|offset| u64::try_from(offset).ok()).ok_or(EINVAL)?;
    open.offset.set(offset);
    Ok(offset)
}
