//! Sockets as system calls see them: no call blocks, and errors are Linux's.

mod datagrams;
#[cfg(test)]
mod tests;

use std::net::{Shutdown, SocketAddr};
use std::rc::Rc;

pub use datagrams::SendOptions;

use crate::base::slab::Id;
use crate::base::wait_queue::{Events, WaitQueue};
use crate::base::{Errno, NodeId};
use crate::devices::net::ip::UNBOUND;
pub use crate::devices::net::ip::{CLUSTER_BROADCAST, IpHeader};
pub use crate::devices::net::options::{Family, Options, Setting};
pub use crate::devices::net::tcp::TcpInfo;
use crate::devices::net::tcp::{self, Context, Stack};
use crate::devices::net::udp::Udp;
pub use crate::devices::net::udp::{DEFAULT_BUFFER, Membership};
use crate::world::{self, World};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Tcp,
    Udp,
}

/// The result of [`Socket::recv`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Received {
    /// The IP header of a datagram, and the port of its sender.
    pub origin: Option<(IpHeader, u16)>,
    /// The bytes that were taken from a stream, where 0 is its end; the full length of a datagram.
    pub len: usize,
}

impl Received {
    /// The sender of a datagram.
    pub fn from(&self) -> Option<SocketAddr> {
        self.origin.map(|(header, port)| SocketAddr::new(header.source, port))
    }
}

/// A socket of the incarnation that created it. Dropping it is close(2).
///
/// After a crash no call has an effect: each fails with EAGAIN for the rest of the crashed poll, and with EBADF in the
/// code of another incarnation.
pub struct Socket {
    family: Family,
    protocol: Protocol,
    node: NodeId,
    incarnation: u32,
    id: Id<()>,
    waiters: Rc<WaitQueue>,
}

impl Socket {
    /// A socket of the running node.
    pub fn new(family: Family, protocol: Protocol) -> Socket {
        let waiters = Rc::<WaitQueue>::default();
        let options = Options::new(family);
        world::with(|world| {
            let node = world.kernel.here();
            let current = world.kernel.current;
            let id = match protocol {
                _ if !current.alive => Id::NONE,
                Protocol::Tcp => world.tcp(node, |stack, _| stack.create(waiters.clone(), options)).cast(),
                Protocol::Udp => world.node(node).sockets.udp.insert(Udp::new(waiters.clone(), options)).cast(),
            };
            Socket { family, protocol, node, incarnation: current.incarnation, id, waiters }
        })
    }

    pub fn family(&self) -> Family {
        self.family
    }

    pub fn protocol(&self) -> Protocol {
        self.protocol
    }

    pub(super) fn node(&self) -> NodeId {
        self.node
    }

    /// Gets a wake at each edge: each arrival, room after a write that found none, each change of state.
    pub fn wait_queue(&self) -> &WaitQueue {
        &self.waiters
    }

    /// Calls `act` unless the incarnation has crashed.
    #[inline]
    fn call<R>(&self, act: impl FnOnce(&mut World) -> Result<R, Errno>) -> Result<R, Errno> {
        let result = world::try_with(|world| {
            if world.kernel.live_incarnation(self.node) == Some(self.incarnation) && self.id != Id::NONE {
                act(world)
            } else {
                Err(Errno(if world.kernel.current.alive { libc::EBADF } else { libc::EAGAIN }))
            }
        });
        result.unwrap_or(Err(Errno(libc::EBADF)))
    }

    /// A call that only TCP has.
    fn on_stack<R>(&self, act: impl FnOnce(&mut Stack, &mut Context<'_>) -> Result<R, Errno>) -> Result<R, Errno> {
        match self.protocol {
            Protocol::Tcp => self.call(|world| world.tcp(self.node, act)),
            Protocol::Udp => Err(Errno(libc::EOPNOTSUPP)),
        }
    }

    /// A call that sends nothing and moves no timer.
    fn look<R>(&self, tcp: impl FnOnce(&mut tcp::Socket) -> R, udp: impl FnOnce(&mut Udp) -> R) -> Result<R, Errno> {
        match self.protocol {
            Protocol::Tcp => self.on_stack(|stack, _| Ok(tcp(stack.socket(self.id.cast())))),
            Protocol::Udp => self.call(|world| Ok(udp(self.udp(world)))),
        }
    }

    pub fn bind(&self, address: SocketAddr) -> Result<(), Errno> {
        match self.protocol {
            Protocol::Tcp => self.on_stack(|stack, cx| stack.bind(self.id.cast(), address, cx)),
            Protocol::Udp => self.call(|world| self.bind_udp(world, address)),
        }
    }

    pub fn listen(&self, backlog: u32) -> Result<(), Errno> {
        self.on_stack(|stack, cx| stack.listen(self.id.cast(), backlog, cx))
    }

    pub fn accept(&self) -> Result<(Socket, SocketAddr), Errno> {
        let (id, waiters, peer) = self.on_stack(|stack, _| stack.accept(self.id.cast()))?;
        let port = self.local_addr().port();
        world::with(|world| *world.node(self.node).accepted.entry(port).or_default() += 1);
        Ok((Socket { id: id.cast(), waiters, ..*self }, peer))
    }

    /// For TCP: EINPROGRESS, EALREADY during the handshake, then its outcome, then EISCONN.
    pub fn connect(&self, address: SocketAddr) -> Result<(), Errno> {
        let bound = self.local_addr().ip();
        self.call(|world| match self.protocol {
            Protocol::Tcp => {
                let to = world.route_to(bound, address);
                world.tcp(self.node, |stack, cx| stack.connect(self.id.cast(), to, cx))
            }
            Protocol::Udp => self.connect_udp(world, address),
        })
    }

    /// Dissolves the association with a peer, as connect(2) does with `AF_UNSPEC`. It resets a TCP connection.
    pub fn disconnect(&self) -> Result<(), Errno> {
        self.call(|world| {
            match self.protocol {
                Protocol::Tcp => world.tcp(self.node, |stack, cx| stack.reset(self.id.cast(), cx)),
                Protocol::Udp => self.udp(world).disconnect(),
            }
            Ok(())
        })
    }

    /// Ends a TCP connection, so that the next read or write fails with this error. The peer gets a reset.
    pub fn break_with(&self, error: Errno) -> Result<(), Errno> {
        self.on_stack(|stack, cx| {
            stack.with(self.id.cast(), cx, |tcp, cx| tcp.break_with(error, cx));
            Ok(())
        })
    }

    /// Returns the number of bytes that were taken. TCP ignores `to`.
    #[inline]
    pub fn send(&self, data: &[u8], to: Option<SocketAddr>) -> Result<usize, Errno> {
        self.send_with(data, &SendOptions { to, ..SendOptions::default() })
    }

    /// As [`Socket::send`]. TCP ignores the options.
    #[inline]
    pub fn send_with(&self, data: &[u8], options: &SendOptions) -> Result<usize, Errno> {
        let mut is_watched = false;
        let taken = self.call(|world| {
            is_watched = world.watches_messages() || world.has_tap();
            match self.protocol {
                Protocol::Tcp if world.mutations.affect_network() => {
                    world.write_mutated(self.node, self.id.cast(), data)
                }
                Protocol::Tcp => {
                    world.tcp(self.node, |stack, cx| stack.with(self.id.cast(), cx, |tcp, cx| tcp.send(data, cx)))
                }
                Protocol::Udp => self.send_datagram(world, data, options),
            }
        })?;
        match self.protocol {
            Protocol::Tcp if is_watched && taken > 0 => {
                world::announce_write(self.node, self.id.cast(), &data[..taken])
            }
            Protocol::Udp if is_watched => world::announce_sends(),
            _ => {}
        }
        Ok(taken)
    }

    /// Appends at most `limit` bytes to `into`. The rest of a longer datagram is lost, unless this is a peek.
    pub fn recv(&self, limit: usize, peek: bool, into: &mut Vec<u8>) -> Result<Received, Errno> {
        self.recv_with(limit, peek, &mut |part| into.extend_from_slice(part))
    }

    /// As [`Socket::recv`], with the bytes handed to `take` in parts. It is called while the world is borrowed.
    #[inline]
    pub(crate) fn recv_with(&self, limit: usize, peek: bool, take: &mut dyn FnMut(&[u8])) -> Result<Received, Errno> {
        self.call(|world| {
            let (received, arrival) = match self.protocol {
                Protocol::Tcp => {
                    let (len, arrival) = world.tcp(self.node, |stack, cx| {
                        stack.with(self.id.cast(), cx, |tcp, cx| (tcp.recv(limit, peek, take, cx), tcp.arrival))
                    });
                    (Received { origin: None, len: len? }, arrival)
                }
                Protocol::Udp => datagrams::receive(self.udp(world), limit, peek, take)?,
            };
            super::note_taken(world, arrival);
            Ok(received)
        })
    }

    pub fn shutdown(&self, how: Shutdown) -> Result<(), Errno> {
        match self.protocol {
            Protocol::Tcp => self.on_stack(|stack, cx| stack.shutdown(self.id.cast(), how, cx)),
            Protocol::Udp => self.call(|world| {
                let udp = world.nodes[self.node.index()].sockets.udp(self.id.cast());
                udp.shutdown(how, &mut |waker| world.kernel.wake_or_defer(waker))
            }),
        }
    }

    pub fn local_addr(&self) -> SocketAddr {
        self.look(|tcp| tcp.local, |udp| udp.local).unwrap_or(UNBOUND)
    }

    pub fn peer_addr(&self) -> Result<SocketAddr, Errno> {
        self.look(|tcp| tcp.peer(), |udp| udp.peer.ok_or(Errno(libc::ENOTCONN)))?
    }

    /// FIONREAD: the bytes of a stream that have arrived, or the length of the next datagram.
    pub fn readable_bytes(&self) -> usize {
        self.look(|tcp| tcp.readable_bytes(), |udp| udp.front().map_or(0, |next| next.payload.len())).unwrap_or(0)
    }

    pub fn events(&self) -> Events {
        self.look(tcp::Socket::events, |udp| udp.events()).unwrap_or(0)
    }

    /// `SO_ERROR`: the pending error, which is reported once.
    pub fn take_error(&self) -> Option<Errno> {
        self.look(|tcp| tcp.error.take(), |udp| udp.error.take()).ok().flatten()
    }

    pub fn is_listening(&self) -> bool {
        self.look(|tcp| tcp.is_listening(), |_| false).unwrap_or(false)
    }

    /// The state of a TCP socket.
    pub fn tcp_info(&self) -> Result<TcpInfo, Errno> {
        self.on_stack(|stack, _| Ok(stack.socket(self.id.cast()).info()))
    }

    /// Whether a socket of this family and protocol has a setting.
    fn has(&self, setting: Setting) -> bool {
        (!setting.is_of_tcp() || self.protocol == Protocol::Tcp)
            && (!setting.is_of_ipv6() || self.family == Family::Ipv6)
    }

    /// The value of an option. That of `SO_LINGER` is the seconds, or -1 for off.
    pub fn get(&self, setting: Setting) -> Result<i32, Errno> {
        if !self.has(setting) {
            return Err(Errno(if self.family == Family::Ipv4 { libc::EOPNOTSUPP } else { libc::ENOPROTOOPT }));
        }
        let of_udp = |udp: &mut Udp| match setting {
            Setting::SendBuffer | Setting::ReceiveBuffer if !udp.options.is_on(setting) => DEFAULT_BUFFER as i32,
            _ => udp.options[setting],
        };
        self.look(|tcp| tcp.option(setting), of_udp)
    }

    pub fn set(&self, setting: Setting, value: i32) -> Result<(), Errno> {
        if !self.has(setting) {
            return Err(Errno(libc::ENOPROTOOPT));
        }
        if setting == Setting::Ipv6Only && self.local_addr().port() != 0 {
            return Err(Errno(libc::EINVAL));
        }
        match self.protocol {
            Protocol::Tcp => {
                self.on_stack(|stack, cx| stack.with(self.id.cast(), cx, |tcp, cx| tcp.set_option(setting, value, cx)))
            }
            Protocol::Udp => self.call(|world| self.udp(world).options.set(setting, value)),
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        // A crash has closed the socket already.
        let _ = self.call(|world| {
            match self.protocol {
                Protocol::Tcp => world.tcp(self.node, |stack, cx| stack.close(self.id.cast(), cx)),
                Protocol::Udp => drop(world.node(self.node).sockets.udp.remove(self.id.cast())),
            }
            Ok(())
        });
    }
}
