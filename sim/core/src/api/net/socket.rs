//! Sockets as system calls see them: no call blocks, and errors are Linux's.

#[cfg(test)]
mod tests;

use std::net::{Ipv4Addr, Shutdown, SocketAddrV4};
use std::rc::Rc;

use crate::base::slab::Id;
use crate::base::wait_queue::{Events, WaitQueue};
use crate::base::{Errno, NodeId};
use crate::devices::net::Packet;
use crate::devices::net::ip::UNBOUND;
use crate::devices::net::options::{SO_ACCEPTCONN, SO_DOMAIN, SO_ERROR, SO_PROTOCOL, SO_TYPE, Setting};
use crate::devices::net::tcp::{self, Context, Stack};
use crate::devices::net::udp::{DEFAULT_BUFFER, MAX_DATAGRAM, Udp};
use crate::world::{self, World};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Tcp,
    Udp,
}

/// The result of [`Socket::recv`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Received {
    /// The sender of a datagram.
    pub from: Option<SocketAddrV4>,
    /// The bytes that were taken from a stream, where 0 is its end; the full length of a datagram.
    pub len: usize,
}

/// A socket of the incarnation that created it. Dropping it is close(2).
///
/// After a crash no call has an effect: each fails with EAGAIN for the rest of the crashed poll, and with EBADF in the
/// code of another incarnation.
pub struct Socket {
    protocol: Protocol,
    node: NodeId,
    incarnation: u32,
    id: Id<()>,
    waiters: Rc<WaitQueue>,
}

impl Socket {
    /// A socket of the running node.
    pub fn new(protocol: Protocol) -> Socket {
        let waiters = Rc::<WaitQueue>::default();
        world::with(|world| {
            let (node, current) = (world.kernel.here(), world.kernel.current);
            let id = match protocol {
                _ if !current.alive => Id::NONE,
                Protocol::Tcp => world.tcp(node, |stack, _| stack.create(waiters.clone())).cast(),
                Protocol::Udp => world.node(node).sockets.udp.insert(Udp::new(waiters.clone())).cast(),
            };
            Socket { protocol, node, incarnation: current.incarnation, id, waiters }
        })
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

    fn udp<'a>(&self, world: &'a mut World) -> &'a mut Udp {
        world.node(self.node).sockets.udp(self.id.cast())
    }

    pub fn bind(&self, address: SocketAddrV4) -> Result<(), Errno> {
        match self.protocol {
            Protocol::Tcp => self.on_stack(|stack, cx| stack.bind(self.id.cast(), address, cx)),
            Protocol::Udp => self.call(|world| self.bind_udp(world, address)),
        }
    }

    fn bind_udp(&self, world: &mut World, address: SocketAddrV4) -> Result<(), Errno> {
        let draw = world.draw_port(self.node, self.id);
        world.node(self.node).sockets.bind_udp(self.id.cast(), self.node.ip(), address, draw)
    }

    /// Gives a UDP socket a port if it has none.
    fn ensure_port(&self, world: &mut World) -> Result<(), Errno> {
        if self.udp(world).local.port() == 0 { self.bind_udp(world, UNBOUND) } else { Ok(()) }
    }

    /// Returns the peer's node, the source address and the destination.
    fn route_udp(&self, world: &mut World, to: SocketAddrV4) -> Result<(NodeId, Ipv4Addr, SocketAddrV4), Errno> {
        let (peer, mut to) = world.route_to(self.node, to)?;
        let source = self.udp(world).source(self.node.ip(), *to.ip())?;
        // A datagram carries no address, so all of 127.0.0.0/8 is one.
        if to.ip().is_loopback() {
            to.set_ip(Ipv4Addr::LOCALHOST);
        }
        Ok((peer, source, to))
    }

    pub fn listen(&self, backlog: u32) -> Result<(), Errno> {
        self.on_stack(|stack, cx| stack.listen(self.id.cast(), backlog, cx))
    }

    pub fn accept(&self) -> Result<(Socket, SocketAddrV4), Errno> {
        let (id, waiters, peer) = self.on_stack(|stack, _| stack.accept(self.id.cast()))?;
        let port = self.local_addr().port();
        world::with(|world| *world.node(self.node).accepted.entry(port).or_default() += 1);
        Ok((Socket { id: id.cast(), waiters, ..*self }, peer))
    }

    /// For TCP: EINPROGRESS, EALREADY during the handshake, then its outcome, then EISCONN.
    pub fn connect(&self, address: SocketAddrV4) -> Result<(), Errno> {
        self.call(|world| {
            if self.protocol == Protocol::Tcp {
                let to = world.route_to(self.node, address).map(|(_, to)| to);
                return world.tcp(self.node, |stack, cx| stack.connect(self.id.cast(), to, cx));
            }
            self.ensure_port(world)?;
            let (_, source, to) = self.route_udp(world, address)?;
            let udp = self.udp(world);
            udp.local.set_ip(source);
            udp.peer = Some(to);
            Ok(())
        })
    }

    /// Returns the number of bytes that were taken. TCP ignores `to`.
    #[inline]
    pub fn send(&self, data: &[u8], to: Option<SocketAddrV4>) -> Result<usize, Errno> {
        match self.protocol {
            Protocol::Tcp => self.call(|world| match world.mutations.affect_network() {
                true => world.write_mutated(self.node, self.id.cast(), data),
                false => world.tcp(self.node, |stack, cx| stack.with(self.id.cast(), cx, |tcp, cx| tcp.send(data, cx))),
            }),
            Protocol::Udp => self.call(|world| self.send_datagram(world, data, to)),
        }
    }

    fn send_datagram(&self, world: &mut World, data: &[u8], to: Option<SocketAddrV4>) -> Result<usize, Errno> {
        // Even a send that fails binds the socket.
        self.ensure_port(world)?;
        let to = to.or(self.udp(world).peer).ok_or(Errno(libc::EDESTADDRREQ))?;
        if to.port() == 0 {
            return Err(Errno(libc::EINVAL));
        }
        let (peer, _, to) = self.route_udp(world, to)?;
        let udp = self.udp(world);
        if data.len() > MAX_DATAGRAM {
            return Err(Errno(libc::EMSGSIZE));
        }
        if let Some(error) = udp.error.take().or(udp.is_write_shut.then_some(Errno(libc::EPIPE))) {
            return Err(error);
        }
        let packet = if to.ip().is_loopback() { Packet::LocalUdp } else { Packet::Udp };
        let from = self.node.port(udp.local.port());
        world.send_packet(packet, from, peer.port(to.port()), data.to_vec(), 0);
        Ok(data.len())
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
                Protocol::Tcp => world.tcp(self.node, |stack, cx| {
                    stack.with(self.id.cast(), cx, |tcp, cx| {
                        Ok::<_, Errno>((Received { from: None, len: tcp.recv(limit, peek, take, cx)? }, tcp.arrival))
                    })
                })?,
                Protocol::Udp => recv_datagram(self.udp(world), limit, peek, take)?,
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

    pub fn local_addr(&self) -> SocketAddrV4 {
        self.look(|tcp| tcp.local, |udp| udp.local).unwrap_or(UNBOUND)
    }

    pub fn peer_addr(&self) -> Result<SocketAddrV4, Errno> {
        self.look(|tcp| tcp.peer(), |udp| udp.peer.ok_or(Errno(libc::ENOTCONN)))?
    }

    /// FIONREAD: the bytes of a stream that have arrived, or the length of the next datagram.
    pub fn readable_bytes(&self) -> usize {
        self.look(|tcp| tcp.readable_bytes(), |udp| udp.front().map_or(0, |next| next.payload.len())).unwrap_or(0)
    }

    pub fn events(&self) -> Events {
        self.look(tcp::Socket::events, |udp| udp.events()).unwrap_or(0)
    }

    /// The value of an option, by Linux's numbers. `None` if the option is not simulated.
    pub fn option(&self, level: i32, name: i32) -> Option<Result<i32, Errno>> {
        let number = |error: Option<Errno>| error.map_or(0, |Errno(number)| number);
        Some(match (level, name) {
            SO_DOMAIN => Ok(libc::AF_INET),
            SO_TYPE => self.look(|_| libc::SOCK_STREAM, |_| libc::SOCK_DGRAM),
            SO_PROTOCOL => self.look(|_| libc::IPPROTO_TCP, |_| libc::IPPROTO_UDP),
            SO_ACCEPTCONN => self.look(|tcp| tcp.is_listening().into(), |_| 0),
            SO_ERROR => self.look(|tcp| number(tcp.error.take()), |udp| number(udp.error.take())),
            name => self.setting(Setting::named(name)?),
        })
    }

    fn setting(&self, setting: Setting) -> Result<i32, Errno> {
        let of_tcp = |tcp: &mut tcp::Socket| match setting {
            Setting::SendBuffer => Ok(tcp.send_buffer() as i32),
            Setting::ReceiveBuffer => Ok(tcp.receive_buffer() as i32),
            _ => Ok(tcp.options[setting]),
        };
        let of_udp = |udp: &mut Udp| match setting {
            _ if setting.is_of_tcp() => Err(Errno(libc::EOPNOTSUPP)),
            Setting::SendBuffer | Setting::ReceiveBuffer if !udp.options.is_on(setting) => Ok(DEFAULT_BUFFER as i32),
            _ => Ok(udp.options[setting]),
        };
        self.look(of_tcp, of_udp)?
    }

    /// Sets an option, by Linux's numbers. The value of `SO_LINGER` is the seconds, or -1 for off. `None` if the option
    /// is not simulated.
    pub fn set_option(&self, level: i32, name: i32, value: i32) -> Option<Result<(), Errno>> {
        match (level, name) {
            SO_DOMAIN | SO_TYPE | SO_PROTOCOL | SO_ACCEPTCONN | SO_ERROR => Some(Err(Errno(libc::ENOPROTOOPT))),
            name => Some(self.set(Setting::named(name)?, value)),
        }
    }

    pub(super) fn set(&self, setting: Setting, value: i32) -> Result<(), Errno> {
        match self.protocol {
            Protocol::Tcp => {
                self.on_stack(|stack, cx| stack.with(self.id.cast(), cx, |tcp, cx| tcp.set_option(setting, value, cx)))
            }
            Protocol::Udp if setting.is_of_tcp() => Err(Errno(libc::ENOPROTOOPT)),
            Protocol::Udp => self.call(|world| self.udp(world).options.set(setting, value)),
        }
    }
}

/// Returns the number of the record of the arrival, too.
fn recv_datagram(
    udp: &mut Udp,
    limit: usize,
    peek: bool,
    take: &mut dyn FnMut(&[u8]),
) -> Result<(Received, u32), Errno> {
    if let Some(error) = udp.error.take() {
        return Err(error);
    }
    let next = udp.front().ok_or(Errno(libc::EAGAIN))?;
    take(&next.payload[..limit.min(next.payload.len())]);
    let received = (Received { from: Some(next.from), len: next.payload.len() }, next.arrival);
    if !peek {
        udp.pop();
    }
    Ok(received)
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
