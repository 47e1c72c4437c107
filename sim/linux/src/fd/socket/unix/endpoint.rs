//! The state of one Unix socket, which its peers can reach, and the messages in its queue.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::Shutdown;
use std::rc::{Rc, Weak};

use libc::SOCK_DGRAM;
use seedbed_core::api::net::socket::{DEFAULT_BUFFER, Family, Options, Setting};
use seedbed_core::base::Errno;
use seedbed_core::base::wait_queue::{ANY, ERR, Events, HUP, IN, OUT, RDHUP, WaitQueue};

use super::UnixSocket;
use crate::abi::socket::{Ucred, UnixName};
use crate::fd::OpenFile;
use crate::fd::stream::{announce, when};

/// `net.unix.max_dgram_qlen`, as systemd sets it.
const MAX_DATAGRAMS: usize = 512;

pub(super) enum State {
    Unconnected,
    Listening {
        backlog: usize,
        pending: VecDeque<UnixSocket>,
    },
    /// The peer may have been closed since.
    Connected(Rc<Endpoint>),
}

/// The state of a socket. Peers and unread messages refer to it, so it can outlive the [`UnixSocket`] that owns it.
pub(super) struct Endpoint {
    /// `SOCK_STREAM`, `SOCK_DGRAM` or `SOCK_SEQPACKET`.
    pub style: i32,
    pub name: RefCell<UnixName>,
    pub state: RefCell<State>,
    pub queue: RefCell<VecDeque<Message>>,
    pub is_read_shut: Cell<bool>,
    pub is_write_shut: Cell<bool>,
    pub is_closed: Cell<bool>,
    pub error: Cell<Option<Errno>>,
    pub options: Cell<Options>,
    /// `SO_PASSCRED`.
    pub passes_credentials: Cell<bool>,
    /// `SO_PEERCRED`. A listening socket stores its own credentials here, and each socket that connects gets a copy.
    pub peer_credentials: Cell<Ucred>,
    /// The bytes of the send buffer that are taken up by messages which this socket has sent and nobody has read yet:
    /// Linux's `sk_wmem_alloc`.
    pub charged: Cell<usize>,
    pub waiters: WaitQueue,
    /// The sockets that have found no room in its queue or its backlog.
    blocked: RefCell<Vec<Weak<Endpoint>>>,
}

/// One write, or a part of a long one: Linux's `struct sk_buff`. It counts against its sender's buffer until it is
/// dropped.
pub(super) struct Message {
    pub bytes: Vec<u8>,
    /// How many of the bytes have been read from a stream.
    pub consumed: usize,
    pub rights: Vec<Rc<OpenFile>>,
    /// For a message with descriptors, the token from `Namespace::admit_rights`, which counts such messages.
    pub in_flight: Option<Rc<()>>,
    pub credentials: Ucred,
    pub sender: Rc<Endpoint>,
}

impl Message {
    pub(super) fn new(sender: &Rc<Endpoint>, bytes: &[u8], rights: Vec<Rc<OpenFile>>, credentials: Ucred) -> Message {
        let message = Message {
            bytes: bytes.to_vec(),
            consumed: 0,
            rights,
            in_flight: None,
            credentials,
            sender: sender.clone(),
        };
        sender.charged.update(|charged| charged + message.charge());
        message
    }

    /// The bytes that the message takes of its sender's buffer, including the kernel's overhead: Linux's `truesize`.
    /// With these numbers the default buffer holds 278 short writes, as on Linux 7.3.
    fn charge(&self) -> usize {
        (self.bytes.len() + 576).max(768)
    }

    pub(super) fn unread(&self) -> &[u8] {
        &self.bytes[self.consumed..]
    }
}

/// Frees the message's share of its sender's buffer. Linux 7.3 signals `EPOLLOUT` to the sender for each message that
/// was read, even if the buffer was never full.
impl Drop for Message {
    fn drop(&mut self) {
        self.sender.charged.update(|charged| charged - self.charge());
        if self.sender.is_writable() {
            announce(&self.sender.waiters, OUT);
        }
    }
}

impl Endpoint {
    pub(super) fn new(style: i32) -> Rc<Endpoint> {
        Rc::new(Endpoint {
            style,
            name: RefCell::new(UnixName::Unnamed),
            state: RefCell::new(State::Unconnected),
            queue: RefCell::default(),
            is_read_shut: Cell::new(false),
            is_write_shut: Cell::new(false),
            is_closed: Cell::new(false),
            error: Cell::new(None),
            options: Cell::new(Options::new(Family::Ipv4)),
            passes_credentials: Cell::new(false),
            peer_credentials: Cell::new(Ucred::NONE),
            charged: Cell::new(0),
            waiters: WaitQueue::default(),
            blocked: RefCell::default(),
        })
    }

    /// Whether the socket is connection-oriented: `SOCK_STREAM` or `SOCK_SEQPACKET`.
    pub(super) fn has_connections(&self) -> bool {
        self.style != SOCK_DGRAM
    }

    pub(super) fn peer(&self) -> Option<Rc<Endpoint>> {
        if let State::Connected(peer) = &*self.state.borrow() { Some(peer.clone()) } else { None }
    }

    pub(super) fn is_connected_to(&self, other: &Endpoint) -> bool {
        matches!(&*self.state.borrow(), State::Connected(peer) if std::ptr::eq(&**peer, other))
    }

    pub(super) fn is_listening(&self) -> bool {
        matches!(*self.state.borrow(), State::Listening { .. })
    }

    /// The value of `SO_SNDBUF` or `SO_RCVBUF`.
    pub(super) fn buffer(&self, which: Setting) -> usize {
        self.options.get().given(which).unwrap_or(DEFAULT_BUFFER) as usize
    }

    /// Linux's `unix_writable`: three quarters of the buffer are free.
    fn is_writable(&self) -> bool {
        self.charged.get() * 4 < self.buffer(Setting::SendBuffer)
    }

    /// Whether a datagram from `sender` has to wait for room in this socket's queue. As on Linux, the limit on the
    /// queue does not apply to the socket's own peer.
    pub(super) fn is_full_for(&self, sender: &Endpoint) -> bool {
        !self.is_connected_to(sender) && self.queue.borrow().len() > MAX_DATAGRAMS
    }

    /// Registers another socket, which gets an `EPOLLOUT` event once this socket has room in its queue or its backlog.
    pub(super) fn wake_on_room(&self, other: &Rc<Endpoint>) {
        let mut blocked = self.blocked.borrow_mut();
        if blocked.iter().all(|known| known.as_ptr() != Rc::as_ptr(other)) {
            blocked.push(Rc::downgrade(other));
        }
    }

    pub(super) fn announce_room(&self) {
        for other in self.blocked.take().iter().filter_map(Weak::upgrade) {
            announce(&other.waiters, OUT);
        }
    }

    /// Linux's `unix_poll` and `unix_dgram_poll`.
    pub(super) fn events(self: &Rc<Self>) -> Events {
        let of_state = match &*self.state.borrow() {
            State::Listening { pending, .. } => when(!pending.is_empty(), IN),
            // A connection-oriented socket that was never connected reports a hang-up.
            State::Unconnected => when(self.has_connections(), HUP) | when(self.is_writable(), OUT),
            State::Connected(peer) if peer.is_full_for(self) => {
                peer.wake_on_room(self);
                0
            }
            State::Connected(_) => when(self.is_writable(), OUT),
        };
        of_state
            | when(!self.queue.borrow().is_empty(), IN)
            | when(self.error.get().is_some(), ERR)
            | when(self.is_read_shut.get(), IN | RDHUP)
            | when(self.is_read_shut.get() && self.is_write_shut.get(), HUP)
    }

    /// Checks that the socket, which is open, agrees with the other end of its connection.
    pub(super) fn assert_invariants(&self) {
        let Some(peer) = self.peer().filter(|_| self.has_connections()) else { return };
        if peer.is_closed.get() {
            assert!(self.is_read_shut.get() && self.is_write_shut.get(), "a Unix socket has missed its peer's close");
        } else {
            assert!(peer.is_connected_to(self), "the peer of a Unix socket is not connected to it");
        }
        let unread: usize = peer.queue.borrow().iter().map(Message::charge).sum();
        assert!(self.charged.get() == unread, "the send buffer of a Unix socket differs from its unread messages");
    }

    /// Shuts down one or both directions, and wakes all waiters.
    pub(super) fn shut_down(&self, how: Shutdown) {
        if how != Shutdown::Write {
            self.is_read_shut.set(true);
        }
        if how != Shutdown::Read {
            self.is_write_shut.set(true);
        }
        announce(&self.waiters, ANY);
    }

    /// Linux's `unix_release_sock`. The peer of a socket with unread data gets `ECONNRESET`.
    pub(super) fn close(&self) {
        self.is_closed.set(true);
        self.is_read_shut.set(true);
        let state = self.state.replace(State::Unconnected);
        let unread = self.queue.take();
        match &state {
            State::Connected(peer) if self.has_connections() => {
                // On Linux 7.3, a single empty message does not count as unread data.
                if unread.len() > 1 || unread.iter().any(|message| !message.unread().is_empty()) {
                    peer.error.set(Some(Errno(libc::ECONNRESET)));
                }
                peer.shut_down(Shutdown::Both);
            }
            // The connections that were never accepted are reset.
            State::Listening { pending, .. } => {
                for peer in pending.iter().filter_map(|socket| socket.endpoint.peer()) {
                    peer.error.set(Some(Errno(libc::ECONNRESET)));
                }
            }
            State::Connected(_) | State::Unconnected => {}
        }
        self.announce_room();
    }
}
