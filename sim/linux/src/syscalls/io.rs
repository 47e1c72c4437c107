//! Reads and writes on any descriptor, to and from the caller's buffers.

use std::net::SocketAddrV4;

use libc::{MSG_DONTWAIT, MSG_NOSIGNAL, MSG_PEEK, MSG_WAITALL, O_NONBLOCK};
use seedbed_core::api::net::socket::Received;
use seedbed_core::base::wait_queue::{Events, IN, OUT};

use crate::abi::errno::*;
use crate::abi::iovec::{Buffers, MAX_TRANSFER};
use crate::abi::{Result, require};
use crate::fd::stream::Stream;
use crate::fd::{Object, OpenFile};
use crate::process::Thread;

/// The most that is offered to a stream at once. It is more than a datagram, and than the atomic write of a pipe.
const CHUNK: usize = 128 << 10;

/// Reads at an offset, or else at the file offset, which advances.
pub(super) async fn read(thread: &Thread, number: i32, buffers: Buffers, at: Option<i64>) -> Result {
    let file = thread.file(number)?;
    require(at.is_none_or(|at| at >= 0), EINVAL)?;
    if let Some(stream) = file.stream() {
        require(at.is_none(), ESPIPE)?;
        require(file.is_readable(), EBADF)?;
        // An eventfd and its like need room for a number.
        if buffers.len() == 0 && stream.file_type() != 0 {
            return Ok(0);
        }
        return Ok(receive(thread, &file, stream, &buffers, 0).await?.len.min(buffers.len()));
    }
    require(file.is_readable(), EBADF)?;
    let _offset = if at.is_none() { Some(file.offset_lock.lock().await) } else { None };
    let offset = at.map_or(file.offset.get(), |at| at as u64);
    let mut bytes = Vec::new();
    if let Object::Regular(regular) = &file.object {
        regular.prepare_read(&file, &buffers, offset).await?;
    }
    file.read_at(offset, buffers.len(), &mut bytes).await?;
    buffers.scatter(thread.memory, 0, &bytes)?;
    if at.is_none() {
        file.offset.set(offset + bytes.len() as u64);
    }
    Ok(bytes.len())
}

/// Writes at an offset, or else at the file offset, which advances. With `O_APPEND` both append, as on Linux.
pub(super) async fn write(thread: &Thread, number: i32, buffers: Buffers, at: Option<i64>) -> Result {
    let file = thread.file(number)?;
    require(at.is_none_or(|at| at >= 0), EINVAL)?;
    require(at.is_none() || file.stream().is_none(), ESPIPE)?;
    require(file.is_writable(), EBADF)?;
    let regular = match &file.object {
        Object::Regular(regular) => regular,
        Object::Stream(stream) => return send(thread, &file, &**stream, &buffers, 0, None).await,
        Object::ReadOnly(_) | Object::Directory(_) => return Err(EBADF),
    };
    let mut bytes = Vec::new();
    buffers.gather(thread.memory, 0, MAX_TRANSFER, &mut bytes)?;
    let _offset = if at.is_none() { Some(file.offset_lock.lock().await) } else { None };
    let offset = at.map_or(file.offset.get(), |at| at as u64);
    regular.prepare_write(&file, &buffers, offset).await?;
    let (offset, written) = regular.write(&bytes, offset, &file).await?;
    if at.is_none() && written > 0 {
        file.offset.set(offset + written as u64);
    }
    Ok(written)
}

/// Reads from a stream, with the flags of recv(2).
pub(super) async fn receive(
    thread: &Thread,
    file: &OpenFile,
    stream: &dyn Stream,
    into: &Buffers,
    flags: i32,
) -> Result<Received> {
    let limit = into.len();
    let waits_for_all = flags & (MSG_WAITALL | MSG_PEEK) == MSG_WAITALL;
    let mut bytes = thread.call.scratch.take();
    let mut all = Received { from: None, len: 0 };
    let mut attempt = || loop {
        if all.len > 0 && file.has_error() && stream.readable_bytes() == Ok(0) {
            return Ok(0);
        }
        bytes.clear();
        let part = stream.read(thread, limit - all.len, flags & MSG_PEEK != 0, &mut bytes)?;
        // With this flag TCP discards the bytes.
        if flags & libc::MSG_TRUNC == 0 || part.from.is_some() || file.socket().is_err() {
            into.scatter(thread.memory, all.len, &bytes)?;
        }
        all = Received { from: part.from, len: all.len + part.len };
        let (is_datagram, is_at_end) = (part.from.is_some(), part.len == 0);
        if !waits_for_all || is_datagram || is_at_end || all.len == limit {
            return Ok(0);
        }
    };
    let result = until_ready(thread, file, IN, flags, &mut attempt).await;
    thread.call.scratch.set(bytes);
    // A call that has transferred something returns that, even if a signal or a timeout has ended it.
    if all.len > 0 { Ok(all) } else { result.map(|_| all) }
}

/// Writes to a stream, with the flags of send(2). A call that may block returns when all is written.
pub(super) async fn send(
    thread: &Thread,
    file: &OpenFile,
    stream: &dyn Stream,
    from: &Buffers,
    flags: i32,
    to: Option<SocketAddrV4>,
) -> Result {
    let len = from.len();
    let mut sent = 0;
    let mut bytes = thread.call.scratch.take();
    let blocks = !file.has(O_NONBLOCK) && flags & MSG_DONTWAIT == 0;
    let mut attempt = || loop {
        if sent > 0 && file.has_error() {
            return Ok(sent);
        }
        from.gather(thread.memory, sent, CHUNK.min(len - sent), &mut bytes)?;
        let written = stream.write(thread, &bytes, to)?;
        sent += written;
        if sent == len || !blocks && written < bytes.len() {
            return Ok(sent);
        }
    };
    let result = until_ready(thread, file, OUT, flags, &mut attempt).await;
    thread.call.scratch.set(bytes);
    if sent == 0 && result == Err(EPIPE) && flags & MSG_NOSIGNAL == 0 {
        thread.raise(libc::SIGPIPE);
    }
    if sent > 0 { Ok(sent) } else { result }
}

/// Repeats an attempt at each of the events while it gives `EAGAIN`, unless the file or the flags forbid blocking.
pub(super) async fn until_ready(
    thread: &Thread,
    file: &OpenFile,
    events: Events,
    flags: i32,
    attempt: &mut dyn FnMut() -> Result,
) -> Result {
    let queue = file.stream().and_then(Stream::wait_queue);
    let Some(queue) = queue.filter(|_| !file.has(O_NONBLOCK) && flags & MSG_DONTWAIT == 0) else {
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
    match thread.wait(timeout.map(|timeout| thread.process.clocks.after(timeout)), &mut attempt).await {
        Ok(Some(result)) => Ok(result),
        Ok(None) => Err(EAGAIN),
        // Linux restarts no call with a timeout.
        Err(ERESTARTSYS) if timeout.is_some() => Err(EINTR),
        Err(error) => Err(error),
    }
}
