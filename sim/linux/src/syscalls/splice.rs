//! Transfers between two descriptors. Each is a read and a write, so the faults of both act on it.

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

/// One end of a transfer: an open file, and the offset that the caller has given in place of its own.
struct End {
    file: std::rc::Rc<OpenFile>,
    offset: Option<u64>,
    offset_at: Ptr<i64>,
}

impl End {
    fn new(thread: &Thread, fd: Fd, offset_at: Ptr<i64>) -> Result<End> {
        let file = thread.open_file(fd)?;
        require(offset_at.is_null() || file.pollable().is_none(), ESPIPE)?;
        let offset = thread.read_optional(offset_at)?.map(u64::try_from).transpose().map_err(|_| EINVAL)?;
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
        self.offset.map_or(Ok(()), |offset| thread.write(self.offset_at, offset as i64))
    }
}

fn ends(thread: &Thread, from: (Fd, Ptr<i64>), to: (Fd, Ptr<i64>)) -> Result<[End; 2]> {
    let [from, to] = [End::new(thread, from.0, from.1)?, End::new(thread, to.0, to.1)?];
    require(from.file.is_readable() && to.file.is_writable(), EBADF)?;
    Ok([from, to])
}

/// Copies from a file until its end, or until a write is short.
async fn copy_from_file(thread: &Thread, [from, to]: &mut [End; 2], len: usize, extra_flags: i32) -> Result {
    let (len, mut copied, mut bytes) = (len.min(MAX_TRANSFER), 0, Vec::new());
    while copied < len {
        bytes.clear();
        let step = async {
            from.file.read_at(from.position(), CHUNK.min(len - copied), &mut bytes).await?;
            if bytes.is_empty() { Ok(0) } else { to.write(thread, &bytes, extra_flags).await }
        };
        let written = match step.await {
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
    from.store_offset(thread).and(to.store_offset(thread)).map(|()| copied)
}

pub(super) async fn sendfile(thread: &Thread, to: Fd, from: Fd, offset: Ptr<i64>, len: usize) -> Result {
    let mut ends = ends(thread, (from, offset), (to, Ptr::NULL))?;
    require(isize::try_from(len).is_ok(), EINVAL)?;
    if ends[1].pipe().is_some() && len == 0 {
        return Ok(0);
    }
    if ends[1].pipe().is_some() {
        return to_pipe(thread, &mut ends, len, 0).await;
    }
    require(ends[0].file.is_file() && !ends[1].file.has(O_APPEND), EINVAL)?;
    copy_from_file(thread, &mut ends, len, 0).await
}

/// No file system of the model shares extents, so the copy has to be synced like any write.
pub(super) async fn copy_file_range(
    thread: &Thread,
    from: (Fd, Ptr<i64>),
    to: (Fd, Ptr<i64>),
    len: usize,
    flags: u32,
) -> Result {
    let files = [thread.open_file(from.0)?, thread.open_file(to.0)?];
    require(flags == 0, EINVAL)?;
    require(files.iter().all(|file| file.directory().is_err()), EISDIR)?;
    require(files.iter().all(|file| file.is_file()), EINVAL)?;
    let mut ends = ends(thread, from, to)?;
    let [from, to] = &ends;
    require(!to.file.has(O_APPEND), EBADF)?;
    require(std::mem::discriminant(&from.file.object) == std::mem::discriminant(&to.file.object), EXDEV)?;
    require(from.position().checked_add(len as u64).and(to.position().checked_add(len as u64)).is_some(), EOVERFLOW)?;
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
    require(flags & !0xF == 0, EINVAL)?;
    let mut ends = ends(thread, from, to)?;
    let flags = if flags & SPLICE_F_NONBLOCK == 0 { 0 } else { MSG_DONTWAIT };
    match [ends[0].pipe(), ends[1].pipe()] {
        [Some(first), Some(second)] if first.is_same_pipe(second) => Err(EINVAL),
        [_, Some(_)] => to_pipe(thread, &mut ends, len, flags).await,
        [Some(_), None] if !ends[1].file.has(O_APPEND) => from_pipe(thread, &mut ends, len, flags).await,
        _ => Err(EINVAL),
    }
}

/// tee(2): copies bytes from one pipe to another, and leaves them in the first.
pub(super) async fn tee(thread: &Thread, from: Fd, to: Fd, len: usize, flags: u32) -> Result {
    require(flags & !0xF == 0, EINVAL)?;
    if len == 0 {
        return Ok(0);
    }
    let [from, to] = ends(thread, (from, Ptr::NULL), (to, Ptr::NULL))?;
    let (source, target) = from.pipe().zip(to.pipe()).filter(|(one, other)| !one.is_same_pipe(other)).ok_or(EINVAL)?;
    let flags = if flags & SPLICE_F_NONBLOCK == 0 { 0 } else { MSG_DONTWAIT };
    let (room, mut bytes) = (wait_for_room(thread, &to.file, flags).await?, Vec::new());
    until_ready(thread, &from.file, IN, flags, &mut || source.peek(len.min(room), &mut bytes)).await?;
    if !bytes.is_empty() {
        target.push(&bytes);
    }
    Ok(bytes.len())
}

/// vmsplice(2), which copies as a write or a read of the pipe does.
pub(super) async fn vmsplice(thread: &Thread, fd: Fd, buffers: Buffers, flags: u32) -> Result {
    require(flags & !0xF == 0, EINVAL)?;
    let file = thread.open_file(fd)?;
    require(file.downcast::<PipeEnd>().is_some(), EBADF)?;
    let (blocks, flags) = if flags & SPLICE_F_NONBLOCK == 0 { (true, 0) } else { (false, libc::RWF_NOWAIT) };
    if file.is_writable() {
        // Unlike write(2), it returns as soon as the pipe has taken something.
        if blocks && buffers.len() > 0 {
            wait_for_room(thread, &file, 0).await?;
        }
        super::read_write::write(thread, fd, buffers, None, libc::RWF_NOWAIT).await
    } else {
        super::read_write::read(thread, fd, buffers, None, flags).await
    }
}

/// Waits until a pipe has room, and returns how many bytes it takes.
async fn wait_for_room(thread: &Thread, file: &OpenFile, flags: i32) -> Result {
    let pipe: &PipeEnd = file.downcast().expect("the caller has checked that");
    let mut room = || match pipe.events() {
        events if events & ERR != 0 => Err(EPIPE),
        events => require(events & OUT != 0, EAGAIN).map(|()| pipe.room()),
    };
    let room = until_ready(thread, file, OUT, flags, &mut room).await;
    if room == Err(EPIPE) {
        thread.raise(libc::SIGPIPE);
    }
    room
}

/// Waits for room in the pipe, and fills it with what the source has.
async fn to_pipe(thread: &Thread, ends: &mut [End; 2], len: usize, flags: i32) -> Result {
    let (source, target) = (ends[0].file.clone(), ends[1].file.clone());
    let pipe: &PipeEnd = target.downcast().expect("the caller has checked that");
    let len = len.min(wait_for_room(thread, &target, flags).await?);
    let mut bytes = Vec::new();
    let mut read = || match &source.object {
        Object::Socket(socket) => socket.receive(len, 0, &mut bytes).map(drop),
        Object::Stream(stream) => stream.read(thread, len, &mut bytes),
        _ => Err(EINVAL),
    };
    if source.is_file() {
        return copy_from_file(thread, ends, len, O_NONBLOCK).await;
    }
    until_ready(thread, &source, IN, flags | message_flags(target.flags.get()), &mut read).await?;
    if !bytes.is_empty() {
        pipe.push(&bytes);
    }
    Ok(bytes.len())
}

/// Waits for bytes in the pipe, and removes those that the target takes.
async fn from_pipe(thread: &Thread, [from, to]: &mut [End; 2], len: usize, flags: i32) -> Result {
    let (pipe, mut bytes) = (from.pipe().expect("the caller has checked that"), Vec::new());
    until_ready(thread, &from.file, IN, flags, &mut || pipe.peek(len, &mut bytes)).await?;
    if bytes.is_empty() {
        return Ok(0);
    }
    // The write may wait, and no other reader must get the same bytes meanwhile.
    pipe.consume(bytes.len());
    let written = to.write(thread, &bytes, 0).await;
    pipe.put_back(&bytes[written.unwrap_or(0)..]);
    to.store_offset(thread).and(written)
}
