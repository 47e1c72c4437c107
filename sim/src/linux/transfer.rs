//! Reads and writes on any descriptor, to and from the caller's buffers.

use std::net::SocketAddrV4;

use libc::{MSG_DONTWAIT, MSG_NOSIGNAL, MSG_PEEK, MSG_WAITALL, O_NONBLOCK};
use loader::Memory;

use super::descriptors::{Object, OpenFile};
use super::errno::*;
use super::streams::Stream;
use super::{Result, Thread, require};
use crate::api::net::socket::Received;
use crate::base::wait_queue::{ERR, Events, IN, OUT};

/// Linux transfers no more in one call.
const MAX_TRANSFER: usize = 0x7FFF_F000;

/// The most that is offered to a stream at once. It is more than a datagram, and than the atomic write of a pipe.
const CHUNK: usize = 128 << 10;

/// The caller's buffers, each as address and length.
pub(crate) enum Buffers {
    One([usize; 2]),
    Many(Vec<[usize; 2]>),
}

impl Buffers {
    fn parts(&self) -> &[[usize; 2]] {
        match self {
            Buffers::One(part) => std::slice::from_ref(part),
            Buffers::Many(parts) => parts,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.parts().iter().fold(0, |sum: usize, [_, len]| sum.saturating_add(*len)).min(MAX_TRANSFER)
    }

    /// Whether each address and each length is a multiple of the unit.
    pub(super) fn is_aligned(&self, unit: usize) -> bool {
        self.parts().iter().all(|&[address, len]| len == 0 || (address | len).is_multiple_of(unit))
    }

    /// The addresses and lengths of up to `limit` bytes, after the first `skip`.
    fn window(&self, mut skip: usize, mut limit: usize) -> impl Iterator<Item = (usize, usize)> {
        self.parts().iter().map(move |&[address, len]| {
            let skipped = skip.min(len);
            let taken = limit.min(len - skipped);
            (skip, limit) = (skip - skipped, limit - taken);
            (address.wrapping_add(skipped), taken)
        })
    }

    /// Replaces `into` by up to `limit` bytes, after the first `skip`.
    fn gather(&self, memory: Memory, skip: usize, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        into.clear();
        for (address, len) in self.window(skip, limit) {
            if len > CHUNK {
                // A wild length must not allocate.
                memory.read::<u8>(address.wrapping_add(len - 1))?;
            }
            memory.read_bytes(address, len, into)?;
        }
        Ok(())
    }

    /// Stores bytes, after the first `skip`.
    fn scatter(&self, memory: Memory, skip: usize, mut bytes: &[u8]) -> Result<()> {
        for (address, len) in self.window(skip, bytes.len()) {
            memory.write_bytes(address, &bytes[..len])?;
            bytes = &bytes[len..];
        }
        Ok(())
    }
}

impl OpenFile {
    /// Whether TCP has an error to report. A call that has transferred something leaves it for the next one.
    fn has_error(&self) -> bool {
        self.socket().is_ok_and(|socket| socket.events() & ERR != 0)
    }
}

impl Thread {
    /// Reads an array of `iovec`.
    pub(super) fn buffers(&self, address: usize, count: usize) -> Result<Buffers> {
        require(count as u32 <= libc::UIO_MAXIOV as u32, EINVAL)?;
        let parts = (0..count as u32 as usize).map(|index| Ok(self.memory.read(address.wrapping_add(16 * index))?));
        parts.collect::<Result<_>>().map(Buffers::Many)
    }

    /// Reads at an offset, or else at the file offset, which advances.
    pub(super) async fn read(&self, number: i32, buffers: Buffers, at: Option<i64>) -> Result {
        let file = self.file(number)?;
        require(at.is_none_or(|at| at >= 0), EINVAL)?;
        if let Some(stream) = file.stream() {
            require(at.is_none(), ESPIPE)?;
            require(file.is_readable(), EBADF)?;
            // An eventfd and its like need room for a number.
            if buffers.len() == 0 && stream.file_type() != 0 {
                return Ok(0);
            }
            return Ok(self.receive(&file, stream, &buffers, 0).await?.len.min(buffers.len()));
        }
        require(file.is_readable(), EBADF)?;
        let _offset = if at.is_none() { Some(file.offset_lock.lock().await) } else { None };
        let (offset, mut bytes) = (at.map_or(file.offset.get(), |at| at as u64), Vec::new());
        if let Object::Regular(regular) = &file.object {
            regular.prepare(&file, &buffers, offset, true).await?;
        }
        self.read_file(&file, offset, buffers.len(), &mut bytes).await?;
        buffers.scatter(self.memory, 0, &bytes)?;
        if at.is_none() {
            file.offset.set(offset + bytes.len() as u64);
        }
        Ok(bytes.len())
    }

    /// Writes at an offset, or else at the file offset, which advances. With `O_APPEND` both append, as on Linux.
    pub(super) async fn write(&self, number: i32, buffers: Buffers, at: Option<i64>) -> Result {
        let file = self.file(number)?;
        require(at.is_none_or(|at| at >= 0), EINVAL)?;
        require(at.is_none() || file.stream().is_none(), ESPIPE)?;
        require(file.is_writable(), EBADF)?;
        let regular = match &file.object {
            Object::Regular(regular) => regular,
            Object::Stream(stream) => return self.send(&file, &**stream, &buffers, 0, None).await,
            Object::ReadOnly(_) | Object::Directory(_) => return Err(EBADF),
        };
        let mut bytes = Vec::new();
        buffers.gather(self.memory, 0, MAX_TRANSFER, &mut bytes)?;
        let _offset = if at.is_none() { Some(file.offset_lock.lock().await) } else { None };
        let offset = at.map_or(file.offset.get(), |at| at as u64);
        regular.prepare(&file, &buffers, offset, false).await?;
        let (offset, written) = regular.write(&bytes, offset, &file).await?;
        if at.is_none() && written > 0 {
            file.offset.set(offset + written as u64);
        }
        Ok(written)
    }

    /// Reads from a stream, with the flags of recv(2).
    pub(super) async fn receive(
        &self,
        file: &OpenFile,
        stream: &dyn Stream,
        into: &Buffers,
        flags: i32,
    ) -> Result<Received> {
        let (limit, mut bytes) = (into.len(), self.scratch.take());
        let mut all = Received { from: None, len: 0 };
        let mut attempt = || loop {
            if all.len > 0 && file.has_error() && stream.readable_bytes() == Ok(0) {
                return Ok(0);
            }
            bytes.clear();
            let part = stream.read(self, limit - all.len, flags & MSG_PEEK != 0, &mut bytes)?;
            // With this flag TCP discards the bytes.
            if flags & libc::MSG_TRUNC == 0 || part.from.is_some() || file.socket().is_err() {
                into.scatter(self.memory, all.len, &bytes)?;
            }
            all = Received { from: part.from, len: all.len + part.len };
            if flags & (MSG_WAITALL | MSG_PEEK) != MSG_WAITALL
                || part.from.is_some()
                || part.len == 0
                || all.len == limit
            {
                return Ok(0);
            }
        };
        let result = self.until_ready(file, IN, flags, &mut attempt).await;
        self.scratch.set(bytes);
        if all.len > 0 { Ok(all) } else { result.map(|_| all) }
    }

    /// Writes to a stream, with the flags of send(2). A call that may block returns when all is written.
    pub(super) async fn send(
        &self,
        file: &OpenFile,
        stream: &dyn Stream,
        from: &Buffers,
        flags: i32,
        to: Option<SocketAddrV4>,
    ) -> Result {
        let (len, mut sent, mut bytes) = (from.len(), 0, self.scratch.take());
        let blocks = !file.has(O_NONBLOCK) && flags & MSG_DONTWAIT == 0;
        let mut attempt = || loop {
            if sent > 0 && file.has_error() {
                return Ok(sent);
            }
            from.gather(self.memory, sent, CHUNK.min(len - sent), &mut bytes)?;
            let written = stream.write(self, &bytes, to)?;
            sent += written;
            if sent == len || !blocks && written < bytes.len() {
                return Ok(sent);
            }
        };
        let result = self.until_ready(file, OUT, flags, &mut attempt).await;
        self.scratch.set(bytes);
        if sent == 0 && result == Err(EPIPE) && flags & MSG_NOSIGNAL == 0 {
            self.raise(libc::SIGPIPE);
        }
        if sent > 0 { Ok(sent) } else { result }
    }

    /// Repeats an attempt at each of the events while it gives `EAGAIN`, unless the file or the flags forbid blocking.
    pub(super) async fn until_ready(
        &self,
        file: &OpenFile,
        events: Events,
        flags: i32,
        attempt: &mut dyn FnMut() -> Result,
    ) -> Result {
        let queue = file.stream().and_then(Stream::wait_queue);
        let Some(queue) = queue.filter(|_| !file.has(O_NONBLOCK) && flags & MSG_DONTWAIT == 0) else {
            return attempt();
        };
        let timeout = file.timeouts.get()[usize::from(events == OUT)];
        let mut attempt = |waker: &_| match attempt() {
            Err(EAGAIN) => {
                queue.sleep(events, waker);
                None
            }
            result => Some(result),
        };
        match self.wait(timeout.map(|timeout| self.after(timeout)), &mut attempt).await {
            Ok(Some(result)) => Ok(result),
            Ok(None) => Err(EAGAIN),
            // Linux restarts no call with a timeout.
            Err(ERESTARTSYS) if timeout.is_some() => Err(EINTR),
            Err(error) => Err(error),
        }
    }
}
