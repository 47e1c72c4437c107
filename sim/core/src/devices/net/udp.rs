//! UDP sockets as Linux has them. They share ports and datagrams with the mailboxes of native nodes.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, Shutdown, SocketAddrV4};
use std::rc::Rc;
use std::task::Waker;

use super::ip::{self, UNBOUND};
use super::options::{Options, Setting};
use super::sockets::Sockets;
use crate::base::Errno;
use crate::base::seed::Draw;
use crate::base::slab::Id;
use crate::base::wait_queue::{ANY, ERR, Events, HUP, IN, OUT, RDHUP, WaitQueue};

/// The largest datagram: an IP packet without the headers.
pub(crate) const MAX_DATAGRAM: usize = 65_507;

/// `net.core.rmem_default` and `wmem_default`.
pub(crate) const DEFAULT_BUFFER: u64 = 212_992;

/// What a datagram takes of the receive buffer besides its bytes, so that 256 small ones fit.
const OVERHEAD: usize = 832;

/// A datagram in a receive buffer, and the record of its arrival.
pub(crate) struct Queued {
    pub from: SocketAddrV4,
    pub arrival: u32,
    pub payload: Vec<u8>,
}

pub struct Udp {
    pub local: SocketAddrV4,
    pub peer: Option<SocketAddrV4>,
    pub options: Options,
    pub error: Option<Errno>,
    pub is_write_shut: bool,
    pub is_read_shut: bool,
    queue: VecDeque<Queued>,
    used: usize,
    waiters: Rc<WaitQueue>,
}

impl Udp {
    pub(crate) fn new(waiters: Rc<WaitQueue>) -> Udp {
        Udp {
            local: UNBOUND,
            peer: None,
            options: Options::default(),
            error: None,
            is_write_shut: false,
            is_read_shut: false,
            queue: VecDeque::new(),
            used: 0,
            waiters,
        }
    }

    /// Linux's `udp_poll`.
    pub(crate) fn events(&self) -> Events {
        let when = |holds: bool, events: Events| if holds { events } else { 0 };
        OUT | when(!self.queue.is_empty(), IN)
            | when(self.error.is_some(), ERR)
            | when(self.is_read_shut, IN | RDHUP)
            | when(self.is_read_shut && self.is_write_shut, HUP)
    }

    /// The source address of a datagram to `to`, on the node with the address `own`.
    pub(crate) fn source(&self, own: Ipv4Addr, to: Ipv4Addr) -> Result<Ipv4Addr, Errno> {
        ip::source(own, *self.local.ip(), to)
    }

    /// Whether the socket takes datagrams between these addresses.
    pub(crate) fn takes(&self, from: SocketAddrV4, to: SocketAddrV4) -> bool {
        let bound = self.local.ip();
        self.local.port() == to.port()
            && (bound.is_unspecified() || bound.is_loopback() == to.ip().is_loopback())
            && self.peer.is_none_or(|peer| peer == from)
    }

    /// Queues a datagram. Gives its bytes back if the buffer is full.
    pub(crate) fn receive(&mut self, datagram: Queued, wake: &mut dyn FnMut(Waker)) -> Result<(), Vec<u8>> {
        if self.used as u64 >= self.options.given(Setting::ReceiveBuffer).unwrap_or(DEFAULT_BUFFER) {
            return Err(datagram.payload);
        }
        self.used += datagram.payload.len() + OVERHEAD;
        self.queue.push_back(datagram);
        self.waiters.wake(IN, wake);
        Ok(())
    }

    /// Nobody has bound the port of the peer.
    pub(crate) fn refuse(&mut self, wake: &mut dyn FnMut(Waker)) {
        self.error = Some(Errno(libc::ECONNREFUSED));
        self.waiters.wake(ERR, wake);
    }

    pub(crate) fn front(&self) -> Option<&Queued> {
        self.queue.front()
    }

    pub(crate) fn pop(&mut self) {
        self.used -= self.queue.pop_front().map_or(0, |datagram| datagram.payload.len() + OVERHEAD);
    }

    /// Takes effect even if it fails, as on Linux.
    pub(crate) fn shutdown(&mut self, how: Shutdown, wake: &mut dyn FnMut(Waker)) -> Result<(), Errno> {
        self.is_read_shut |= how != Shutdown::Write;
        self.is_write_shut |= how != Shutdown::Read;
        self.waiters.wake(ANY, wake);
        self.peer.map(drop).ok_or(Errno(libc::ENOTCONN))
    }
}

impl Sockets {
    pub(crate) fn udp(&mut self, id: Id<Udp>) -> &mut Udp {
        self.udp.get_mut(id).expect("a socket lives as long as its handle")
    }

    /// The socket that takes datagrams between these addresses.
    pub(crate) fn udp_for(&mut self, from: SocketAddrV4, to: SocketAddrV4) -> Option<&mut Udp> {
        let (id, _) = self.udp.iter().find(|(_, socket)| socket.takes(from, to))?;
        self.udp.get_mut(id)
    }

    /// Binds a socket of the node with the address `own`. The draw picks an ephemeral port.
    pub(crate) fn bind_udp(&mut self, id: Id<Udp>, own: Ipv4Addr, to: SocketAddrV4, draw: Draw) -> Result<(), Errno> {
        ip::check_local(own, *to.ip())?;
        if self.udp(id).local.port() != 0 {
            return Err(Errno(libc::EINVAL));
        }
        let port = ip::port_to_bind(to.port(), draw, |port| !self.is_bound(port))?;
        self.udp(id).local = SocketAddrV4::new(*to.ip(), port);
        Ok(())
    }
}
