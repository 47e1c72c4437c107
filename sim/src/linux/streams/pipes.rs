//! Pipes, and pairs of Unix stream sockets, which are two pipes.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::{Shutdown, SocketAddrV4};
use std::rc::Rc;

use libc::{O_CLOEXEC, O_NONBLOCK, O_RDONLY, O_RDWR, O_WRONLY};

use super::{Stream, announce, received};
use crate::api::net::socket::Received;
use crate::base::Errno;
use crate::base::wait_queue::{ANY, ERR, Events, HUP, IN, OUT, RDHUP, WaitQueue};
use crate::linux::descriptors::Object;
use crate::linux::errno::*;
use crate::linux::{Result, Thread, require};

/// The capacity of a pipe in bytes: see pipe(7).
const CAPACITY: usize = 64 << 10;

/// One direction.
#[derive(Default)]
struct Pipe {
    bytes: RefCell<VecDeque<u8>>,
    /// Between sockets: what is unread of each write.
    writes: RefCell<VecDeque<usize>>,
    is_closed: Cell<bool>,
    /// Whether the writing socket was closed with unread data, and the reader has not been told.
    is_reset: Cell<bool>,
}

impl Pipe {
    /// Notes that bytes were read. Returns whether that has freed the buffer of a write.
    fn free(&self, mut len: usize) -> bool {
        let mut writes = self.writes.borrow_mut();
        let before = writes.len();
        while let Some(write) = writes.pop_front_if(|write| *write <= len) {
            len -= write;
        }
        writes.iter_mut().take(1).for_each(|write| *write -= len);
        writes.len() < before
    }
}

/// One end of a pipe, or one socket of a pair.
pub(crate) struct End {
    incoming: Option<Rc<Pipe>>,
    outgoing: Option<Rc<Pipe>>,
    own: Rc<WaitQueue>,
    peer: Rc<WaitQueue>,
}

impl End {
    /// The reading and the writing end of a pipe, or two sockets.
    pub(crate) fn pair(is_duplex: bool) -> [End; 2] {
        let (forth, back) = (Some(Rc::<Pipe>::default()), is_duplex.then(Rc::<Pipe>::default));
        let (first, second) = (Rc::<WaitQueue>::default(), Rc::<WaitQueue>::default());
        let reader = End { incoming: forth.clone(), outgoing: back.clone(), own: first.clone(), peer: second.clone() };
        [reader, End { incoming: back, outgoing: forth, own: second, peer: first }]
    }

    pub(super) fn is_socket(&self) -> bool {
        self.incoming.is_some() && self.outgoing.is_some()
    }

    /// Writes, however full the pipe is.
    pub(crate) fn push(&self, bytes: &[u8]) {
        self.outgoing.iter().for_each(|pipe| pipe.bytes.borrow_mut().extend(bytes));
        announce(&self.peer, IN);
    }

    /// The pending error of a socket, which is reported once.
    pub(super) fn take_error(&self) -> Result<()> {
        require(!self.incoming.iter().any(|pipe| pipe.is_reset.take()), Errno(libc::ECONNRESET))
    }

    pub(super) fn shutdown(&self, how: Shutdown) {
        let closed = [(&self.incoming, how != Shutdown::Write), (&self.outgoing, how != Shutdown::Read)];
        closed
            .iter()
            .filter(|(_, closes)| *closes)
            .flat_map(|(pipe, _)| *pipe)
            .for_each(|pipe| pipe.is_closed.set(true));
        [&self.own, &self.peer].into_iter().for_each(|queue| announce(queue, ANY));
    }
}

impl Drop for End {
    fn drop(&mut self) {
        if let (Some(incoming), Some(outgoing)) = (&self.incoming, &self.outgoing) {
            outgoing.is_reset.set(!incoming.bytes.take().is_empty());
        }
        self.shutdown(Shutdown::Both);
    }
}

impl Stream for End {
    fn read(&self, _: &Thread, limit: usize, peek: bool, into: &mut Vec<u8>) -> Result<Received> {
        let pipe = self.incoming.as_ref().ok_or(EBADF)?;
        let mut bytes = pipe.bytes.borrow_mut();
        if bytes.is_empty() {
            self.take_error()?;
            require(pipe.is_closed.get(), EAGAIN)?;
        }
        let (len, was_full) = (limit.min(bytes.len()), bytes.len() + libc::PIPE_BUF > CAPACITY);
        if peek {
            return received(bytes.range(..len).copied(), into);
        }
        // Linux 7.3 gives a socket an edge for each write that its peer has read to the end, though it never was full.
        if pipe.free(len) || was_full {
            announce(&self.peer, OUT);
        }
        let (front, back) = bytes.as_slices();
        into.extend(&front[..len.min(front.len())]);
        into.extend(&back[..len.saturating_sub(front.len())]);
        bytes.drain(..len);
        Ok(Received { from: None, len })
    }

    fn write(&self, _: &Thread, bytes: &[u8], _: Option<SocketAddrV4>) -> Result {
        let pipe = self.outgoing.as_ref().ok_or(EBADF)?;
        require(!pipe.is_closed.get() || bytes.is_empty() && !self.is_socket(), EPIPE)?;
        if bytes.is_empty() {
            return Ok(0);
        }
        let len = bytes.len().min(CAPACITY.saturating_sub(pipe.bytes.borrow().len()));
        // A small write is atomic.
        require(len == bytes.len() || len > 0 && bytes.len() > libc::PIPE_BUF, EAGAIN)?;
        pipe.writes.borrow_mut().extend(self.is_socket().then_some(len));
        self.push(&bytes[..len]);
        Ok(len)
    }

    fn events(&self) -> Events {
        let when = |holds, events| if holds { events } else { 0 };
        let [at_end, is_broken] =
            [&self.incoming, &self.outgoing].map(|pipe| pipe.iter().any(|pipe| pipe.is_closed.get()));
        let has_room = self.outgoing.iter().any(|pipe| pipe.bytes.borrow().len() + libc::PIPE_BUF <= CAPACITY);
        let closed = match self.is_socket() {
            true => when(at_end, IN | RDHUP) | when(at_end && is_broken, HUP),
            false => when(at_end, HUP) | when(is_broken, ERR),
        };
        let incoming = |pipe: &Rc<Pipe>| when(!pipe.bytes.borrow().is_empty(), IN) | when(pipe.is_reset.get(), ERR);
        self.incoming.as_ref().map_or(0, incoming) | when(has_room, OUT) | closed
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.own)
    }

    /// Both ends of a pipe tell what it holds.
    fn readable_bytes(&self) -> Result {
        Ok(self.incoming.as_ref().or(self.outgoing.as_ref()).map_or(0, |pipe| pipe.bytes.borrow().len()))
    }

    fn file_type(&self) -> u32 {
        if self.is_socket() { libc::S_IFSOCK } else { libc::S_IFIFO }
    }
}

impl Thread {
    pub(crate) fn pipe(&self, address: usize, flags: i32) -> Result {
        require(flags & !(O_CLOEXEC | O_NONBLOCK) == 0, EINVAL)?;
        self.open_pair(address, [flags | O_RDONLY, flags | O_WRONLY])
    }

    pub(crate) fn socketpair(&self, domain: i32, kind: i32, address: usize) -> Result {
        let flags = kind & (O_CLOEXEC | O_NONBLOCK);
        require(domain == libc::AF_UNIX, EOPNOTSUPP)?;
        if kind & !flags != libc::SOCK_STREAM {
            return Err(self.refuse("only pairs of stream sockets are simulated"));
        }
        self.open_pair(address, [flags | O_RDWR; 2])
    }

    fn open_pair(&self, address: usize, flags: [i32; 2]) -> Result {
        self.memory.write(address, [-1i32; 2])?;
        let [first, second] = End::pair(flags[0] & O_RDWR != 0).map(|end| Object::Stream(Box::new(end)));
        let first = self.install(first, flags[0])? as i32;
        let second = self.install(second, flags[1]).inspect_err(|_| _ = self.close(first))? as i32;
        self.put(address, [first, second])
    }
}
