//! Reads and writes on any descriptor, to and from the caller's buffers.

use libc::{MSG_DONTWAIT, O_APPEND, O_NONBLOCK};
use seedbed_core::base::wait_queue::{Events, IN, OUT};

use super::net::{receive, send};
use crate::abi::errno::*;
use crate::abi::iovec::{Buffers, Bytes, MAX_TRANSFER};
use crate::abi::{Fd, Result, require};
use crate::fd::pipe::PipeEnd;
use crate::fd::socket::Envelope;
use crate::fd::stream::{Pollable, Stream, StreamKind};
use crate::fd::{Object, OpenFile};
use crate::host::declined::decline;
use crate::paths::generated;
use crate::process::Thread;

/// The most that is offered to a stream at once. It is more than the atomic write of a pipe.
pub(super) const CHUNK: usize = 128 << 10;

/// The offset of preadv2(2) and pwritev2(2), where -1 stands for the file offset.
pub(super) fn optional_offset(offset: i64) -> Option<i64> {
    (offset != -1).then_some(offset)
}

/// Checks an offset that the caller has given. Devices ignore it, and other streams have none.
fn check_offset(file: &OpenFile, at: Option<i64>) -> Result<Option<u64>> {
    let Some(at) = at else { return Ok(None) };
    let at = u64::try_from(at).map_err(|_| EINVAL)?;
    require(file.pollable().is_none() || is_device(file), ESPIPE).map(|()| Some(at))
}

fn is_device(file: &OpenFile) -> bool {
    file.stream().is_some_and(|stream| matches!(stream.kind(), StreamKind::Device(..)))
}

/// The flags of open(2) that the `RWF_` flags of one transfer stand for.
fn open_flags(file: &OpenFile, flags: i32) -> Result<i32> {
    if flags == 0 {
        return Ok(file.flags.get());
    }
    // `RWF_NOWAIT` is declined for files, as by ext4 for a buffered write.
    let nowait = if file.pollable().is_some() { libc::RWF_NOWAIT } else { 0 };
    let known = [(libc::RWF_DSYNC | libc::RWF_SYNC, libc::O_DSYNC), (libc::RWF_APPEND, O_APPEND), (nowait, O_NONBLOCK)];
    match flags & !known.iter().fold(libc::RWF_HIPRI, |all, (flag, _)| all | flag) {
        0 => Ok(known.iter().filter(|(flag, _)| flags & flag != 0).fold(file.flags.get(), |all, (_, flag)| all | flag)),
        unknown => Err(decline(crate::abi::names::READ_WRITE.show(unknown), EOPNOTSUPP)),
    }
}

/// The `MSG_` flags of a transfer with these flags of open(2).
#[inline]
pub(super) fn message_flags(open_flags: i32) -> i32 {
    if open_flags & O_NONBLOCK == 0 { 0 } else { MSG_DONTWAIT }
}

/// Reads at an offset, or else at the file offset, which advances. `flags` are those of preadv2(2).
pub(super) async fn read(thread: &Thread, fd: Fd, buffers: Buffers, at: Option<i64>, flags: i32) -> Result {
    let file = thread.file(fd)?;
    let (at, flags) = (check_offset(&file, at)?, message_flags(open_flags(&file, flags)?));
    require(file.is_readable(), EBADF)?;
    buffers.check()?;
    match &file.object {
        Object::Socket(_) if buffers.len() == 0 => Ok(0),
        Object::Socket(socket) => Ok(receive(thread, &file, &**socket, &buffers, flags).await?.len.min(buffers.len())),
        Object::Stream(stream) => read_stream(thread, &file, &**stream, &buffers, flags).await,
        _ => read_file(thread, &file, &buffers, at).await,
    }
}

async fn read_stream(thread: &Thread, file: &OpenFile, stream: &dyn Stream, into: &Buffers, flags: i32) -> Result {
    // An eventfd and its like need room for a number.
    if into.len() == 0 && !matches!(stream.kind(), StreamKind::Anonymous(_)) {
        return Ok(0);
    }
    let mut bytes = thread.call.scratch.take();
    bytes.clear();
    let read = until_ready(thread, file, IN, flags, &mut || stream.read(thread, into.len(), &mut bytes)).await;
    let result = read.and_then(|()| into.scatter(thread.memory, 0, &bytes)).map(|()| bytes.len());
    if result == Err(EFAULT) {
        file.downcast::<PipeEnd>().inspect(|pipe| pipe.put_back(&bytes));
    }
    thread.call.scratch.set(bytes);
    result
}

async fn read_file(thread: &Thread, file: &OpenFile, into: &Buffers, at: Option<u64>) -> Result {
    let _offset = if at.is_none() { Some(file.offset_lock.lock().await) } else { None };
    let offset = at.unwrap_or(file.offset.get());
    require(offset.checked_add(into.len() as u64).is_some_and(|end| end <= i64::MAX as u64), EINVAL)?;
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
    let (at, flags) = (check_offset(&file, at)?, open_flags(&file, flags)?);
    require(file.is_writable(), EBADF)?;
    buffers.check()?;
    write_to(thread, &file, Bytes::Caller(thread.memory, &buffers), at, flags).await
}

/// Writes to a file that is open for writing, by these flags of open(2).
pub(super) async fn write_to(
    thread: &Thread,
    file: &OpenFile,
    bytes: Bytes<'_>,
    at: Option<u64>,
    flags: i32,
) -> Result {
    match &file.object {
        Object::Socket(socket) => {
            let envelope = Envelope { flags: message_flags(flags), process: thread.process.id, ..Envelope::default() };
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

/// With `O_APPEND` even a write at an offset appends, as on Linux.
async fn write_file(thread: &Thread, file: &OpenFile, bytes: Bytes<'_>, at: Option<u64>, flags: i32) -> Result {
    let _offset = if at.is_none() { Some(file.offset_lock.lock().await) } else { None };
    let mut offset = at.unwrap_or(file.offset.get());
    require(offset.checked_add(bytes.len() as u64).is_some_and(|end| end <= i64::MAX as u64), EINVAL)?;
    let limit = thread.process.limits.soft(libc::RLIMIT_FSIZE);
    if flags & O_APPEND != 0 && (limit != libc::RLIM_INFINITY || matches!(file.object, Object::Memory(_))) {
        offset = file.metadata().await?.len;
    }
    if bytes.len() > 0 {
        check_file_size(thread, offset + 1)?;
    }
    let mut scratch = Vec::new();
    let part = bytes.part(0, (limit.saturating_sub(offset) as usize).min(MAX_TRANSFER), &mut scratch)?;
    let (offset, written) = match &file.object {
        Object::Regular(regular) => {
            regular.prepare_write(flags, bytes, offset).await?;
            regular.write(part, offset, flags).await?
        }
        Object::Memory(memory) => memory.write_at(part, offset).map(|()| (offset, part.len()))?,
        _ => return Err(EBADF),
    };
    if at.is_none() && written > 0 {
        file.offset.set(offset + written as u64);
    }
    Ok(written)
}

/// Checks that a file may get this length under `RLIMIT_FSIZE`.
pub(super) fn check_file_size(thread: &Thread, len: u64) -> Result<()> {
    require(len <= thread.process.limits.soft(libc::RLIMIT_FSIZE), EFBIG).inspect_err(|_| thread.raise(libc::SIGXFSZ))
}

/// Offers bytes to a stream in parts. A call that may block returns when all is written. One that has written something
/// returns that, even if an error or a signal has ended it.
pub(super) async fn write_all(
    thread: &Thread,
    file: &OpenFile,
    bytes: Bytes<'_>,
    flags: i32,
    write: &mut dyn FnMut(&[u8]) -> Result,
) -> Result {
    let (mut sent, mut scratch) = (0, thread.call.scratch.take());
    let mut attempt = || loop {
        if sent > 0 && has_error(file) {
            return Ok(());
        }
        let part = bytes.part(sent, CHUNK, &mut scratch)?;
        let written = write(part)?;
        sent += written;
        if sent == bytes.len() || !blocks(file, flags) && written < part.len() {
            return Ok(());
        }
    };
    let result = until_ready(thread, file, OUT, flags, &mut attempt).await;
    thread.call.scratch.set(scratch);
    if sent > 0 { Ok(sent) } else { result.map(|()| 0) }
}

/// Whether a socket has an error to report. A call that has transferred something leaves it for the next one.
pub(super) fn has_error(file: &OpenFile) -> bool {
    file.socket().is_ok_and(|socket| socket.events() & seedbed_core::base::wait_queue::ERR != 0)
}

/// Whether a call with these `MSG_` flags may block.
#[inline]
pub(super) fn blocks(file: &OpenFile, flags: i32) -> bool {
    !file.has(O_NONBLOCK) && flags & MSG_DONTWAIT == 0
}

/// Repeats an attempt at each of the events while it gives `EAGAIN`, unless the file or the flags forbid blocking.
pub(super) async fn until_ready<T>(
    thread: &Thread,
    file: &OpenFile,
    events: Events,
    flags: i32,
    attempt: &mut dyn FnMut() -> Result<T>,
) -> Result<T> {
    let Some(queue) = file.pollable().filter(|_| blocks(file, flags)).and_then(Pollable::wait_queue) else {
        return attempt();
    };
    let timeouts = file.timeouts.get();
    let timeout = if events == OUT { timeouts.send } else { timeouts.receive };
    let mut attempt = |waker: &_| match attempt() {
        Err(EAGAIN) => {
            queue.sleep(events, waker);
            None
        }
        result => Some(result),
    };
    let result = match timeout {
        // Linux restarts no call with a timeout.
        Some(timeout) => thread.wait_without_restart(Some(thread.process.clocks.after(timeout)), &mut attempt).await,
        None => thread.wait(None, &mut attempt).await,
    };
    result?.ok_or(EAGAIN)
}

pub(super) async fn lseek(thread: &Thread, fd: Fd, offset: i64, whence: i32) -> Result<u64> {
    let open = thread.open_file(fd)?;
    require((libc::SEEK_SET..=libc::SEEK_HOLE).contains(&whence), EINVAL)?;
    if open.pollable().is_some() {
        let is_anonymous = open.stream().is_some_and(|stream| matches!(stream.kind(), StreamKind::Anonymous(_)));
        return require(is_device(&open) || is_anonymous, ESPIPE).map(|()| 0);
    }
    let _offset = open.offset_lock.lock().await;
    let (start, offset) = match (whence, &open.object) {
        (libc::SEEK_SET, _) => (0, offset),
        (libc::SEEK_CUR, _) => (open.offset.get(), offset),
        (libc::SEEK_END, _) => (open.metadata().await?.len, offset),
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
