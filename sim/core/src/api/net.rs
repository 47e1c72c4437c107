//! The network: datagrams and TCP carry real bytes over directed links, each with its own latency and faults.
//!
//! # Datagrams
//!
//! A datagram arrives once, late, twice or not at all, and datagrams arrive in any order. A checksum detects altered
//! datagrams, and the receiver drops them. Sends never block and never fail. A sender that needs to know whether a
//! message arrived uses [`crate::api::rpc`].
//!
//! A crash closes the node's sockets, and loses the datagrams in their mailboxes and on loopback. Datagrams in flight
//! to other nodes still arrive. Datagrams in flight *to* the node reach the port of a later incarnation if it is bound
//! by then, as with UDP.
//!
//! With [`Order::Fifo`] each link keeps the order of sending.
//!
//! Loopback does not use a link, so no network fault affects it. A program's TCP and UDP arrive there before its call
//! returns, as on Linux. With [`LinkConfig::loopback`] they are delayed and split as between two nodes.
//!
//! # Addresses
//!
//! The n-th node has the addresses 10.0.0.n and fd00::n, counted from 1, besides 127.0.0.0/8 and `::1`. Programs can
//! use all of them, also on dual-stack sockets. The name of a node resolves to its IPv4 address. UDP has broadcast and
//! multicast within the cluster.
//!
//! # TCP
//!
//! [`TcpListener`] and [`TcpStream`] use the same TCP as programs do. Its segments travel over the links, so every
//! network fault acts on them. The seed splits one segment in 16 and shortens one long write in 16, so reads and writes
//! are short now and then; it does not on loopback, nor under [`Policy::Fifo`](crate::kernel::Policy::Fifo).
//!
//! | fault | the node's TCP |
//! |---|---|
//! | `kill`, or the end of the process | closes all sockets, still delivers what was written, and refuses connections |
//! | `crash`, `wipe` | is gone: silence until the next boot, then a reset for each segment |
//! | `pause` | still completes handshakes and acknowledges data, until its buffers are full |
//!
//! The following was measured on Linux 7.3 with its default settings, and each row has a test. Times are true time.
//!
//! | topic | behaviour |
//! |---|---|
//! | errors | An error is reported once, to the first read, write or `SO_ERROR`. Data that has arrived is read before it. Later reads give 0, and later writes EPIPE. |
//! | peer has closed | Reads give 0. The next write succeeds; a round trip later, writes fail with EPIPE. |
//! | connect | Into silence, the SYN is repeated at 1, 2, 3, 4, 5, 7, 11, 19, 35 and 67 s; ETIMEDOUT at 131 s. |
//! | retransmission | At 0.2, 0.4, 0.8 s and so on, at most 120 s apart; ETIMEDOUT after 15.5 minutes. |
//! | after a partition | Data waits for the next retransmission: for 23 s after a cut of 30 s. |
//! | keep-alive | Sends no probe while data is unacknowledged. |
//! | `TCP_USER_TIMEOUT` | Bounds unacknowledged data, connect and keep-alive. It also ends a connection to a live peer that does not read. |
//! | restarted peer | An idle connection sees nothing. Its next write succeeds, and ECONNRESET follows. |
//! | accept queue | Holds backlog + 1, and drops further SYNs. Clients whose SYN came in time are connected to nobody. |
//! | close | Unsent data is retried for 54 s. With unread data, or data that arrives later, it is dropped, and the peer is reset. |
//! | buffers | A new connection takes 46 kB into a cut link, and 497 kB for a peer that does not read. |
//! | Nagle's algorithm | Write, write, read takes 44 ms a round without `TCP_NODELAY`. |
//! | ports | `connect` picks even ports, rising; `bind` to 0 picks odd ones. TIME_WAIT holds a port for 60 s, unless `SO_REUSEADDR` is set. |
//!
//! It differs from Linux in these ways:
//!
//! - There is no ARP. A machine that is off is silent, as one behind a router is: the error is ETIMEDOUT,
//!   never EHOSTUNREACH.
//! - Up to 64 kB travel as one segment, and are lost as one.
//! - The receive buffer does not grow, so at most 126 kB are in flight unless `SO_RCVBUF` is set.
//! - Congestion control is slow start, and one segment after a loss. Throughput under loss is not that of CUBIC.
//! - There is no urgent data, and closing never blocks, whatever the time of `SO_LINGER`.

#[doc(hidden)]
pub mod socket;
mod tcp;

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

pub use tcp::{KeepAlive, TcpListener, TcpStream};

use crate::base::{Addr, codec};
use crate::devices::net::{Arrived, REPLY_PORT};
pub use crate::devices::net::{BindError, LinkConfig, LinkPatch, Order};
use crate::world::{self, World};

/// The number of TCP connections that the code of a node has accepted on a port since the run began.
///
/// The operating system completes a handshake on its own, so a `connect` succeeds even if the server never calls
/// `accept`. A workload that wants to know whether a server is alive can wait for this number to grow. No real client
/// could read it, so the code under test must not depend on it.
pub fn accepted(at: Addr) -> u64 {
    world::with(|world| world.node(at.node).accepted.get(&at.port).copied().unwrap_or(0))
}

/// A received datagram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Datagram {
    /// The sender's address.
    pub from: Addr,
    /// The bytes, with their checksum verified.
    pub payload: Vec<u8>,
}

/// A bound port that sends and receives datagrams. It belongs to the incarnation that bound it: any use after a crash,
/// or on another node, panics.
#[derive(Debug)]
pub struct UdpSocket {
    local: Addr,
    incarnation: u32,
}

impl UdpSocket {
    /// Binds `port` on the calling node. It is free again when the socket is dropped or the node crashes.
    pub fn bind(port: u16) -> Result<UdpSocket, BindError> {
        if port == REPLY_PORT {
            return Err(BindError::Reserved);
        }
        world::with(|world| {
            let here = world.kernel.here();
            let incarnation = world.kernel.current.incarnation;
            if world.kernel.current.alive {
                world.node(here).sockets.bind(port)?;
            }
            Ok(UdpSocket { local: here.port(port), incarnation })
        })
    }

    /// The bound address.
    pub fn local_addr(&self) -> Addr {
        self.local
    }

    /// Sends a datagram. Delivery is not guaranteed.
    ///
    /// # Panics
    /// If it is larger than [`codec::LIMIT`] or `to` is not a node of the cluster.
    pub fn send_to(&self, payload: impl Into<Vec<u8>>, to: Addr) {
        let payload = payload.into();
        assert!(payload.len() as u64 <= codec::LIMIT, "a datagram of {} bytes is over the limit", payload.len());
        world::try_with(|world| {
            self.check(world);
            world.send(self.local.port, to, payload);
        });
    }

    /// Receives the next datagram, in order of arrival. For one task at a time: of several waiting tasks, only the last
    /// is woken. Cancel-safe.
    pub fn recv_from(&self) -> impl Future<Output = Datagram> + '_ {
        Receive { socket: self }
    }

    /// The next datagram if one is waiting.
    ///
    /// ```
    /// use seedbed::net::{Datagram, UdpSocket};
    ///
    /// /// Drains the socket, so that one disk sync serves the whole batch.
    /// async fn batch(socket: &UdpSocket) -> Vec<Datagram> {
    ///     let first = socket.recv_from().await;
    ///     std::iter::once(first).chain(std::iter::from_fn(|| socket.try_recv_from())).collect()
    /// }
    /// ```
    pub fn try_recv_from(&self) -> Option<Datagram> {
        world::with(|world| {
            self.check(world);
            let arrived = world.node(self.local.node).sockets.mailbox(self.local.port)?.queue.pop_front()?;
            Some(take(world, arrived))
        })
    }

    /// Panics if the running code does not belong to the incarnation that bound the port.
    #[track_caller]
    #[inline]
    fn check(&self, world: &World) {
        let current = world.kernel.current;
        if (current.node, current.incarnation) != (self.local.node, self.incarnation) && current.alive {
            foreign(world, self);
        }
    }
}

#[cold]
#[track_caller]
fn foreign(world: &World, socket: &UdpSocket) -> ! {
    let name = &world.nodes[socket.local.node.index()].name;
    let UdpSocket { local, incarnation } = socket;
    panic!(
        "seedbed: the socket of port {} belongs to incarnation {incarnation} of {name}, and is used by another: a \
         socket is closed by a crash, and cannot move to another node; bind the port again",
        local.port
    );
}

impl Drop for UdpSocket {
    fn drop(&mut self) {
        let (local, incarnation) = (self.local, self.incarnation);
        world::try_with(|world| {
            if world.kernel.live_incarnation(local.node) == Some(incarnation) {
                let waker = world.node(local.node).sockets.unbind(local.port);
                world.kernel.discard(waker);
            }
        });
    }
}

struct Receive<'a> {
    socket: &'a UdpSocket,
}

impl Future for Receive<'_> {
    type Output = Datagram;

    #[inline]
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Datagram> {
        let local = self.socket.local;
        world::with(|world| {
            if !world.kernel.current.alive {
                return Poll::Pending;
            }
            self.socket.check(world);
            let Some(mailbox) = world.node(local.node).sockets.mailbox(local.port) else { return Poll::Pending };
            match mailbox.queue.pop_front() {
                Some(arrived) => Poll::Ready(take(world, arrived)),
                None => {
                    if !mailbox.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
                        let old = mailbox.waker.replace(cx.waker().clone());
                        world.kernel.discard(old);
                    }
                    Poll::Pending
                }
            }
        })
    }
}

/// The running task takes a datagram from its mailbox.
#[inline]
fn take(world: &mut World, Arrived { from, arrival, payload }: Arrived) -> Datagram {
    note_taken(world, arrival);
    Datagram { from, payload }
}

/// The record of an arrival is a cause of what the running task does next.
#[inline]
fn note_taken(world: &mut World, arrival: u32) {
    if let Some(causes) = world.kernel.recorder.as_mut().and_then(|recorder| recorder.causes()) {
        causes.took(world.kernel.current.task.cast(), arrival);
    }
}

/// Sends a datagram from a port of the running node.
pub(super) fn send_from(port: u16, to: Addr, payload: Vec<u8>) {
    world::try_with(|world| world.send(port, to, payload));
}
