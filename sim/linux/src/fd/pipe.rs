//! Pipes, and pairs of Unix stream sockets, which are two pipes.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::{Shutdown, SocketAddrV4};
use std::rc::Rc;

use seedbed_core::api::net::socket::Received;
use seedbed_core::base::wait_queue::{ANY, ERR, Events, HUP, IN, OUT, RDHUP, WaitQueue};

use super::stream::{CallingThread, Stream, announce, received};
use crate::abi::errno::*;
use crate::abi::{Result, require};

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
        if let Some(write) = writes.front_mut() {
            *write -= len;
        }
        writes.len() < before
    }
}

/// One end of a pipe, or one socket of a pair.
pub(crate) struct PipeEnd {
    incoming: Option<Rc<Pipe>>,
    outgoing: Option<Rc<Pipe>>,
    own: Rc<WaitQueue>,
    peer: Rc<WaitQueue>,
}

impl PipeEnd {
    /// The reading and the writing end of a pipe.
    pub(crate) fn pipe() -> [PipeEnd; 2] {
        PipeEnd::pair(None)
    }

    /// Two connected sockets.
    pub(crate) fn socket_pair() -> [PipeEnd; 2] {
        PipeEnd::pair(Some(Rc::default()))
    }

    /// The first end reads what the second writes. `back` is the pipe for the other direction, if there is one.
    fn pair(back: Option<Rc<Pipe>>) -> [PipeEnd; 2] {
        let forth = Some(Rc::<Pipe>::default());
        let first =
            PipeEnd { incoming: forth.clone(), outgoing: back.clone(), own: Rc::default(), peer: Rc::default() };
        let second = PipeEnd { incoming: back, outgoing: forth, own: first.peer.clone(), peer: first.own.clone() };
        [first, second]
    }

    fn is_socket(&self) -> bool {
        self.incoming.is_some() && self.outgoing.is_some()
    }

    /// Writes, however full the pipe is.
    pub(crate) fn push(&self, bytes: &[u8]) {
        if let Some(pipe) = &self.outgoing {
            pipe.bytes.borrow_mut().extend(bytes);
        }
        announce(&self.peer, IN);
    }

    /// The pending error of a socket, which is reported once.
    pub(crate) fn take_error(&self) -> Result<()> {
        require(!self.incoming.as_ref().is_some_and(|pipe| pipe.is_reset.take()), ECONNRESET)
    }

    pub(crate) fn shutdown(&self, how: Shutdown) {
        if let Some(incoming) = &self.incoming
            && how != Shutdown::Write
        {
            incoming.is_closed.set(true);
        }
        if let Some(outgoing) = &self.outgoing
            && how != Shutdown::Read
        {
            outgoing.is_closed.set(true);
        }
        announce(&self.own, ANY);
        announce(&self.peer, ANY);
    }
}

impl Drop for PipeEnd {
    fn drop(&mut self) {
        if let (Some(incoming), Some(outgoing)) = (&self.incoming, &self.outgoing) {
            outgoing.is_reset.set(!incoming.bytes.take().is_empty());
        }
        self.shutdown(Shutdown::Both);
    }
}

impl Stream for PipeEnd {
    fn read(&self, _: &dyn CallingThread, limit: usize, peek: bool, into: &mut Vec<u8>) -> Result<Received> {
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

    fn write(&self, _: &dyn CallingThread, bytes: &[u8], _: Option<SocketAddrV4>) -> Result {
        let pipe = self.outgoing.as_ref().ok_or(EBADF)?;
        require(!pipe.is_closed.get() || bytes.is_empty() && !self.is_socket(), EPIPE)?;
        if bytes.is_empty() {
            return Ok(0);
        }
        let len = bytes.len().min(CAPACITY.saturating_sub(pipe.bytes.borrow().len()));
        // A small write is atomic.
        require(len == bytes.len() || len > 0 && bytes.len() > libc::PIPE_BUF, EAGAIN)?;
        if self.is_socket() {
            pipe.writes.borrow_mut().push_back(len);
        }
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
