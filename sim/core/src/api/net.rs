//! The simulated network. Datagrams and TCP carry real bytes over directed links, each of which has its own latency and
//! faults.
//!
//! # Datagrams
//!
//! A datagram may be delayed, duplicated, reordered or lost. Sending never blocks and never fails. If a sender needs to
//! know whether a message arrived, use [`crate::api::rpc`].
//!
//! A crash closes the node's sockets, and discards the datagrams that are queued on them or in flight on loopback.
//! Datagrams in flight to other nodes still arrive. As with UDP, a datagram in flight *to* the node is delivered to a
//! later incarnation if that incarnation has bound the port by then.
//!
//! With [`Order::Fifo`], each link delivers datagrams in the order in which they were sent.
//!
//! Loopback traffic does not use a link, so network faults do not affect it. As on Linux, TCP and UDP data that a
//! program sends over loopback arrives before the call returns. With [`LinkConfig::delay_loopback`], it is delayed and
//! split like traffic between two nodes.
//!
//! # Addresses
//!
//! The n-th node, counting from 1, has the addresses 10.0.0.n and fd00::n, in addition to 127.0.0.0/8 and `::1`.
//! Programs can use all of these addresses, including on dual-stack sockets. A node's name resolves to its IPv4
//! address. UDP supports broadcast and multicast within the cluster.
//!
//! # TCP
//!
//! [`TcpListener`] and [`TcpStream`] use the same TCP implementation as programs do. Its segments travel over the
//! links, so every network fault affects them. To produce occasional short reads and writes, the simulator splits one
//! segment in 16 and shortens one long write in 16. It does not do so on loopback or under
//! [`Policy::Fifo`](crate::kernel::Policy::Fifo).
//!
//! | fault | effect on the node's TCP |
//! |---|---|
//! | `kill`, or the process exits | All sockets are closed, data that was already written is still delivered, and new connections are refused. |
//! | `crash`, `wipe` | The node is silent until it boots again, and then answers each segment of an old connection with a reset. |
//! | `pause` | The node still completes handshakes and acknowledges data until its buffers are full. |
//!
//! The behaviour in the following table was measured on Linux 7.3 with default settings, and each row is covered by a
//! test. Times are in true time, unaffected by clock skew.
//!
//! | topic | behaviour |
//! |---|---|
//! | errors | An error is reported once, to the first read, write or `SO_ERROR`. Data that has already arrived is read first. Later reads return 0, and later writes fail with EPIPE. |
//! | peer has closed | Reads return 0. The next write succeeds, and writes fail with EPIPE one round trip later. |
//! | connect | If the peer is silent, the SYN is retransmitted at 1, 2, 3, 4, 5, 7, 11, 19, 35 and 67 s. The call fails with ETIMEDOUT at 131 s. |
//! | retransmission | Data is retransmitted at 0.2, 0.4, 0.8 s and so on, at most 120 s apart. The connection fails with ETIMEDOUT after 15.5 minutes. |
//! | after a partition | Data waits for the next retransmission, which is 23 s after the end of a 30 s partition. |
//! | keep-alive | No probes are sent while data is unacknowledged. |
//! | `TCP_USER_TIMEOUT` | The timeout applies to unacknowledged data, connect and keep-alive. It also aborts a connection to a live peer that does not read. |
//! | restarted peer | An idle connection does not notice the restart. Its next write succeeds, and ECONNRESET follows. |
//! | accept queue | The queue holds backlog + 1 connections, and further SYNs are dropped. A client whose SYN arrived just before the queue filled up considers itself connected, although the server has no connection to accept. |
//! | close | Unsent data is retried for 54 s. If there is unread data, or more data arrives later, the unsent data is dropped and the peer receives a reset. |
//! | buffers | A new connection accepts 46 kB of writes if the link is cut, and 497 kB if the peer does not read. |
//! | Nagle's algorithm | Without `TCP_NODELAY`, each round of write, write, read takes 44 ms. |
//! | ports | `connect` picks even ports in ascending order, and `bind` to port 0 picks odd ones. TIME_WAIT holds a port for 60 s, unless `SO_REUSEADDR` is set. |
//!
//! The simulated TCP differs from Linux in these ways:
//!
//! - There is no ARP. A node that is powered off is silent, as if it were behind a router, so the error is ETIMEDOUT
//!   and never EHOSTUNREACH.
//! - A segment carries up to 64 kB, and is lost as a whole.
//! - The receive buffer does not grow, so at most 126 kB are in flight unless `SO_RCVBUF` is set.
//! - Congestion control consists of slow start, which restarts from one segment after a loss. Throughput under packet
//!   loss therefore differs from CUBIC's.
//! - Urgent data is not supported, and closing a socket never blocks, regardless of the `SO_LINGER` timeout.

#[doc(hidden)]
pub mod socket;
mod tcp;

use std::future::Future;
use std::task::{Context, Poll};

pub use tcp::{TcpListener, TcpStream};

use crate::base::ports::REPLY_PORT;
pub use crate::base::ports::{BindError, Datagram, KeepAlive};
use crate::base::{Addr, codec};
use crate::devices::net::Arrived;
pub use crate::devices::net::{LinkConfig, LinkPatch, Order};
use crate::trace::RecordId;
use crate::world::{self, World};

/// Returns the number of TCP connections that a node's code has accepted on a port since the run began.
///
/// The operating system completes handshakes on its own, so `connect` succeeds even if the server never calls `accept`.
/// To find out whether a server is alive, a workload can wait for this number to grow. A real client could not read the
/// number, so the code under test must not depend on it.
pub fn accepted(at: Addr) -> u64 {
    world::with(|world| world.node(at.node).accepted.get(&at.port).copied().unwrap_or(0))
}

/// A bound port that sends and receives datagrams. The socket belongs to the incarnation that bound it. Using it after
/// a crash or on another node causes a panic.
#[derive(Debug)]
pub struct UdpSocket {
    local: Addr,
    incarnation: u32,
}

impl UdpSocket {
    /// Binds `port` on the calling node. The port is released when the socket is dropped or the node crashes.
    pub fn bind(port: u16) -> Result<UdpSocket, BindError> {
        if port == REPLY_PORT {
            return Err(BindError::Reserved);
        }
        world::with(|world| {
            let here = world.kernel.here();
            let incarnation = world.kernel.current.incarnation;
            if world.kernel.current.alive {
                world.node(here).sockets.bind(port)?;
                world.note_open_port(here.port(port));
            }
            Ok(UdpSocket { local: here.port(port), incarnation })
        })
    }

    /// Returns the address to which the socket is bound.
    pub fn local_addr(&self) -> Addr {
        self.local
    }

    /// Sends a datagram. Delivery is not guaranteed.
    ///
    /// # Panics
    /// Panics if the payload is larger than [`codec::LIMIT`], or if `to` is not a node of the cluster.
    pub fn send_to(&self, payload: impl Into<Vec<u8>>, to: Addr) {
        let payload = payload.into();
        assert!(payload.len() as u64 <= codec::LIMIT, "a datagram of {} bytes is over the limit", payload.len());
        let is_watched = world::try_with(|world| {
            self.check(world);
            world.send_native(self.local.port, to, payload)
        });
        if is_watched == Some(true) {
            world::announce_sends();
        }
    }

    /// Receives the next datagram, in order of arrival. Only one task should wait at a time, because only the most
    /// recent waiter is woken. This method is cancel-safe.
    pub fn recv_from(&self) -> impl Future<Output = Datagram> + '_ {
        std::future::poll_fn(|cx| self.poll_recv(cx))
    }

    #[inline]
    fn poll_recv(&self, cx: &Context<'_>) -> Poll<Datagram> {
        world::with(|world| {
            if !world.kernel.current.alive {
                return Poll::Pending;
            }
            self.check(world);
            let Addr { node, port } = self.local;
            let Some(mailbox) = world.node(node).sockets.mailbox(port) else { return Poll::Pending };
            if let Some(arrived) = mailbox.queue.pop_front() {
                return Poll::Ready(take(world, arrived));
            }
            if !mailbox.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
                let old = mailbox.waker.replace(cx.waker().clone());
                world.kernel.discard(old);
            }
            Poll::Pending
        })
    }

    /// Returns the next datagram if one has already arrived, without waiting.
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
        "seedbed: the socket of port {} belongs to incarnation {incarnation} of {name}, but is used by another: a \
         crash closes a socket, and a socket cannot move to another node; bind the port again",
        local.port
    );
}

impl Drop for UdpSocket {
    fn drop(&mut self) {
        let local = self.local;
        let incarnation = self.incarnation;
        world::try_with(|world| {
            if world.kernel.live_incarnation(local.node) == Some(incarnation) {
                let waker = world.node(local.node).sockets.unbind(local.port);
                world.kernel.discard(waker);
            }
        });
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
fn note_taken(world: &mut World, arrival: Option<RecordId>) {
    let task = world.kernel.current.task;
    if let Some(arrival) = arrival
        && let Some(causes) = world.kernel.causes()
    {
        causes.took(task.cast(), arrival);
    }
}

/// Sends a datagram from a port of the running node.
pub(super) fn send_from(port: u16, to: Addr, payload: Vec<u8>) {
    if world::try_with(|world| world.send_native(port, to, payload)) == Some(true) {
        world::announce_sends();
    }
}
