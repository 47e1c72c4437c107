//! The calls that transfer data between two descriptors: sendfile(2), copy_file_range(2), splice(2), tee(2) and
//! vmsplice(2).
//!
//! Linux shares pages between the two sides where it can. Here each transfer is a read followed by a write, so the
//! faults of both affect it.

use std::rc::Rc;

use libc::{MSG_DONTWAIT, O_APPEND, O_NONBLOCK, SPLICE_F_NONBLOCK};
use seedbed_core::base::wait_queue::{ERR, IN, OUT};

use super::read_write::{CHUNK, message_flags, until_ready, write_to};
use crate::abi::errno::*;
use crate::abi::iovec::{Buffers, Bytes, MAX_TRANSFER};
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::pipe::PipeEnd;
use crate::fd::stream::Pollable;
use crate::fd::{Object, OpenFile};
use crate::process::Thread;

/// `SPLICE_F_MOVE`, `SPLICE_F_NONBLOCK`, `SPLICE_F_MORE` and `SPLICE_F_GIFT`. Only the second has an effect.
const SPLICE_FLAGS: u32 = 0xF;

/// The source or the destination of a transfer.
struct End {
    file: std::rc::Rc<OpenFile>,
    /// The offset that the caller has passed. If there is one, the file offset is neither used nor changed.
    offset: Option<u64>,
    /// Where that offset was read, and where it is stored after the transfer.
    offset_at: Ptr<i64>,
}

impl End {
    fn new(thread: &Thread, fd: Fd, offset_at: Ptr<i64>) -> Result<End> {
        let file = thread.open_file(fd)?;
        require(offset_at.is_null() || file.pollable().is_none(), ESPIPE)?;
        let offset = match thread.read_optional(offset_at)? {
            Some(offset) => Some(u64::try_from(offset).map_err(|_| EINVAL)?),
            None => None,
        };
        Ok(End { file, offset, offset_at })
    }

    fn position(&self) -> u64 {
        self.offset.unwrap_or(self.file.offset.get())
    }

    fn pipe(&self) -> Option<&PipeEnd> {
        self.file.downcast()
    }

    /// Writes, and advances the offset.
    async fn write(&mut self, thread: &Thread, bytes: &[u8], extra_flags: i32) -> Result {
        let written =
            write_to(thread, &self.file, Bytes::Own(bytes), self.offset, self.file.flags.get() | extra_flags).await?;
        self.offset = self.offset.map(|offset| offset + written as u64);
        Ok(written)
    }

    fn store_offset(&self, thread: &Thread) -> Result<()> {
        match self.offset {
            Some(offset) => thread.write(self.offset_at, offset as i64),
            None => Ok(()),
        }
    }
}

/// Looks up the source and the destination, each given as a descriptor and a pointer to an offset.
fn ends(thread: &Thread, (from, from_offset): (Fd, Ptr<i64>), (to, to_offset): (Fd, Ptr<i64>)) -> Result<[End; 2]> {
    let from = End::new(thread, from, from_offset)?;
    let to = End::new(thread, to, to_offset)?;
    require(from.file.is_readable() && to.file.is_writable(), EBADF)?;
    Ok([from, to])
}

/// Copies up to `len` bytes from a regular file. It stops early at the end of that file, or after a short write.
async fn copy_from_file(thread: &Thread, [from, to]: &mut [End; 2], len: usize, extra_flags: i32) -> Result {
    let len = len.min(MAX_TRANSFER);
    let mut copied = 0;
    let mut bytes = Vec::new();
    while copied < len {
        bytes.clear();
        let step = async {
            from.file.read_at(from.position(), CHUNK.min(len - copied), &mut bytes).await?;
            if bytes.is_empty() { Ok(0) } else { to.write(thread, &bytes, extra_flags).await }
        };
        let written = match step.await {
            // A call that has copied something returns that count instead of the error.
            Err(_) if copied > 0 => break,
            written => written?,
        };
        match &mut from.offset {
            Some(offset) => *offset += written as u64,
            None => from.file.offset.update(|offset| offset + written as u64),
        }
        copied += written;
        if written < CHUNK {
            break;
        }
    }

    // Both offsets are stored, even if the first store fails.
    let stored_from = from.store_offset(thread);
    let stored_to = to.store_offset(thread);
    stored_from.and(stored_to)?;
    Ok(copied)
}

pub(super) async fn sendfile(thread: &Thread, to: Fd, from: Fd, offset: Ptr<i64>, len: usize) -> Result {
    let mut ends = ends(thread, (from, offset), (to, Ptr::NULL))?;
    require(isize::try_from(len).is_ok(), EINVAL)?;
    let [from, to] = &ends;
    // With a pipe as its destination, the call behaves as splice(2) does.
    if to.pipe().is_some() {
        return if len == 0 { Ok(0) } else { to_pipe(thread, &mut ends, len, 0).await };
    }
    // sendfile(2) documents `EINVAL` for a source that cannot be mapped, and for a destination with `O_APPEND`.
    require(from.file.is_file() && !to.file.has(O_APPEND), EINVAL)?;
    copy_from_file(thread, &mut ends, len, 0).await
}

/// copy_file_range(2). No simulated file system shares extents between files, so the copy has to be synced like any
/// other write.
pub(super) async fn copy_file_range(
    thread: &Thread,
    from: (Fd, Ptr<i64>),
    to: (Fd, Ptr<i64>),
    len: usize,
    flags: u32,
) -> Result {
    let (from_fd, _) = from;
    let (to_fd, _) = to;
    let files = [thread.open_file(from_fd)?, thread.open_file(to_fd)?];
    require(flags == 0, EINVAL)?;
    require(files.iter().all(|file| file.directory().is_err()), EISDIR)?;
    require(files.iter().all(|file| file.is_file()), EINVAL)?;

    let mut ends = ends(thread, from, to)?;
    let [from, to] = &ends;
    require(!to.file.has(O_APPEND), EBADF)?;
    // Each kind of object stands for one file system, and the call does not copy between file systems.
    require(std::mem::discriminant(&from.file.object) == std::mem::discriminant(&to.file.object), EXDEV)?;
    let can_advance = |end: &End| end.position().checked_add(len as u64).is_some();
    require(can_advance(from) && can_advance(to), EOVERFLOW)?;

    // Within one file the ranges must not overlap. That is checked after the length is cut to the end of the source.
    let source = from.file.metadata().await?;
    let len = (len as u64).min(source.len.saturating_sub(from.position()));
    let overlaps = source.inode == to.file.metadata().await?.inode && from.position().abs_diff(to.position()) < len;
    require(!overlaps, EINVAL)?;
    copy_from_file(thread, &mut ends, len as usize, 0).await
}

pub(super) async fn splice(
    thread: &Thread,
    from: (Fd, Ptr<i64>),
    to: (Fd, Ptr<i64>),
    len: usize,
    flags: u32,
) -> Result {
    if len == 0 {
        return Ok(0);
    }
    require(flags & !SPLICE_FLAGS == 0, EINVAL)?;
    let mut ends = ends(thread, from, to)?;
    let flags = if flags & SPLICE_F_NONBLOCK == 0 { 0 } else { MSG_DONTWAIT };
    // At least one end must be a pipe.
    let [from, to] = &ends;
    match (from.pipe(), to.pipe()) {
        (Some(source), Some(target)) if source.is_same_pipe(target) => Err(EINVAL),
        (_, Some(_)) => to_pipe(thread, &mut ends, len, flags).await,
        (Some(_), None) if !to.file.has(O_APPEND) => from_pipe(thread, &mut ends, len, flags).await,
        _ => Err(EINVAL),
    }
}

/// tee(2): copies bytes from one pipe to another, and leaves them in the first.
pub(super) async fn tee(thread: &Thread, from: Fd, to: Fd, len: usize, flags: u32) -> Result {
    require(flags & !SPLICE_FLAGS == 0, EINVAL)?;
    if len == 0 {
        return Ok(0);
    }
    let [from, to] = ends(thread, (from, Ptr::NULL), (to, Ptr::NULL))?;
    let (Some(source), Some(target)) = (from.pipe(), to.pipe()) else { return Err(EINVAL) };
    require(!source.is_same_pipe(target), EINVAL)?;

    let flags = if flags & SPLICE_F_NONBLOCK == 0 { 0 } else { MSG_DONTWAIT };
    let room = wait_for_room(thread, &to.file, flags).await?;
    let mut bytes = Vec::new();
    until_ready(thread, &from.file, IN, flags, &mut || source.peek(len.min(room), &mut bytes)).await?;
    if !bytes.is_empty() {
        target.push(&bytes);
    }
    Ok(bytes.len())
}

/// vmsplice(2), which copies as a write or a read of the pipe does.
pub(super) async fn vmsplice(thread: &Thread, fd: Fd, buffers: Buffers, flags: u32) -> Result {
    require(flags & !SPLICE_FLAGS == 0, EINVAL)?;
    let file = thread.open_file(fd)?;
    require(file.downcast::<PipeEnd>().is_some(), EBADF)?;
    let blocks = flags & SPLICE_F_NONBLOCK == 0;
    if file.is_writable() {
        // Unlike write(2), it returns as soon as the pipe has taken something.
        if blocks && buffers.len() > 0 {
            wait_for_room(thread, &file, 0).await?;
        }
        super::read_write::write(thread, fd, buffers, None, libc::RWF_NOWAIT).await
    } else {
        let flags = if blocks { 0 } else { libc::RWF_NOWAIT };
        super::read_write::read(thread, fd, buffers, None, flags).await
    }
}

/// Waits until a pipe has room, and returns the number of bytes that fit. Like a write, it raises `SIGPIPE` if the pipe
/// has no reader.
async fn wait_for_room(thread: &Thread, file: &Rc<OpenFile>, flags: i32) -> Result {
    let pipe: &PipeEnd = file.downcast().expect("the caller has checked that");
    let mut attempt = || {
        let events = pipe.events();
        require(events & ERR == 0, EPIPE)?;
        require(events & OUT != 0, EAGAIN)?;
        Ok(pipe.room())
    };
    let room = until_ready(thread, file, OUT, flags, &mut attempt).await;
    if room == Err(EPIPE) {
        thread.raise(libc::SIGPIPE);
    }
    room
}

/// Waits for room in the pipe, and fills it with what the source has.
async fn to_pipe(thread: &Thread, ends: &mut [End; 2], len: usize, flags: i32) -> Result {
    let [from, to] = &*ends;
    let source = from.file.clone();
    let target = to.file.clone();
    let pipe: &PipeEnd = target.downcast().expect("the caller has checked that");
    let len = len.min(wait_for_room(thread, &target, flags).await?);
    if source.is_file() {
        return copy_from_file(thread, ends, len, O_NONBLOCK).await;
    }

    let mut bytes = Vec::new();
    let mut read = || match &source.object {
        Object::Socket(socket) => socket.receive(len, 0, &mut bytes).map(drop),
        Object::Stream(stream) => stream.read(thread, len, &mut bytes),
        _ => Err(EINVAL),
    };
    // `O_NONBLOCK` on the pipe also makes the read from the source non-blocking.
    until_ready(thread, &source, IN, flags | message_flags(target.flags.get()), &mut read).await?;
    if !bytes.is_empty() {
        pipe.push(&bytes);
    }
    Ok(bytes.len())
}

/// Waits for bytes in the pipe, and removes those that the target takes.
async fn from_pipe(thread: &Thread, [from, to]: &mut [End; 2], len: usize, flags: i32) -> Result {
    let pipe = from.pipe().expect("the caller has checked that");
    let mut bytes = Vec::new();
    until_ready(thread, &from.file, IN, flags, &mut || pipe.peek(len, &mut bytes)).await?;
    if bytes.is_empty() {
        return Ok(0);
    }

    // The write may block, and no other reader must get the same bytes meanwhile. So they are removed first, and those
    // that were not written are put back.
    pipe.consume(bytes.len());
    let written = to.write(thread, &bytes, 0).await;
    pipe.put_back(&bytes[written.unwrap_or(0)..]);
    to.store_offset(thread)?;
    written
}
