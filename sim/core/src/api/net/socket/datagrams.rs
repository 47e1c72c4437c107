//! The calls that only a UDP socket has, and its side of those that TCP has too.

use std::net::{IpAddr, SocketAddr};

use super::{Protocol, Received, Socket};
use crate::base::Errno;
use crate::devices::net::ip::{self, IpHeader};
use crate::devices::net::options::Setting;
use crate::devices::net::udp::{Corked, Membership, Udp, max_datagram};
use crate::trace::RecordId;
use crate::world::World;

/// What the arguments and the control messages of sendmsg(2) say about one datagram.
#[derive(Clone, Copy, Debug, Default)]
pub struct SendOptions {
    /// The destination, in place of the peer.
    pub to: Option<SocketAddr>,
    /// The source address, which must be one of the node.
    pub source: Option<IpAddr>,
    /// The time to live or the hop limit, in place of the socket's.
    pub ttl: Option<u8>,
    /// The type of service or the traffic class, in place of the socket's.
    pub tos: Option<u8>,
    /// `MSG_MORE`: the next send continues the datagram.
    pub has_more: bool,
}

impl Socket {
    pub(super) fn udp<'a>(&self, world: &'a mut World) -> &'a mut Udp {
        world.node(self.node).sockets.udp(self.id.cast())
    }

    fn on_udp<R>(&self, act: impl FnOnce(&mut Udp) -> Result<R, Errno>) -> Result<R, Errno> {
        match self.protocol {
            Protocol::Tcp => Err(Errno(libc::EPROTO)),
            Protocol::Udp => self.call(|world| act(self.udp(world))),
        }
    }

    pub(super) fn bind_udp(&self, world: &mut World, address: SocketAddr) -> Result<(), Errno> {
        let draw = world.draw_port(self.node, self.id);
        let node = world.node(self.node);
        node.sockets.bind_udp(self.id.cast(), node.host, address, draw)?;
        world.note_open_port(self.node.port(address.port()));
        Ok(())
    }

    /// Gives the socket a port if it has none.
    fn ensure_port(&self, world: &mut World) -> Result<(), Errno> {
        let local = self.udp(world).local;
        if local.port() == 0 { self.bind_udp(world, local) } else { Ok(()) }
    }

    fn route_udp(&self, world: &mut World, to: SocketAddr) -> Result<IpHeader, Errno> {
        let bound = self.udp(world).local.ip();
        let to = if ip::is_group(to.ip()) { to } else { world.route_to(bound, to)? };
        let host = world.node(self.node).host;
        self.udp(world).header_to(host, to.ip())
    }

    pub(super) fn connect_udp(&self, world: &mut World, address: SocketAddr) -> Result<(), Errno> {
        self.ensure_port(world)?;
        let header = self.route_udp(world, address)?;
        let udp = self.udp(world);
        udp.local.set_ip(header.source);
        udp.peer = Some(SocketAddr::new(header.destination, address.port()));
        Ok(())
    }

    /// An empty datagram with the addresses that a send asks for.
    fn begin_datagram(&self, world: &mut World, options: &SendOptions) -> Result<Corked, Errno> {
        let to = options.to.or(self.udp(world).peer).ok_or(Errno(libc::EDESTADDRREQ))?;
        if to.port() == 0 {
            return Err(Errno(libc::EINVAL));
        }
        let mut header = self.route_udp(world, to)?;
        if let Some(source) = options.source.filter(|source| source.is_ipv4() == to.is_ipv4()) {
            header.source =
                ip::source(world.node(self.node).host, source, &self.udp(world).options, header.destination)?;
        }
        header.ttl = options.ttl.unwrap_or(header.ttl);
        header.tos = options.tos.unwrap_or(header.tos);
        Ok(Corked { header, to_port: to.port(), payload: Vec::new() })
    }

    pub(super) fn send_datagram(&self, world: &mut World, data: &[u8], options: &SendOptions) -> Result<usize, Errno> {
        // Even a send that fails binds the socket.
        self.ensure_port(world)?;
        let mut datagram = match self.udp(world).corked.take() {
            Some(begun) => begun,
            None => self.begin_datagram(world, options)?,
        };
        let udp = self.udp(world);
        if datagram.payload.len() + data.len() > max_datagram(datagram.header.destination) {
            return Err(Errno(libc::EMSGSIZE));
        }
        if let Some(error) = udp.error.take().or(udp.is_write_shut.then_some(Errno(libc::EPIPE))) {
            return Err(error);
        }
        datagram.payload.extend(data);
        if options.has_more {
            udp.corked = Some(datagram);
            return Ok(data.len());
        }
        let Corked { header, to_port, payload } = datagram;
        let loops = if header.destination.is_ipv4() { Setting::MulticastLoop } else { Setting::Ipv6MulticastLoop };
        let from = self.node.port(udp.local.port());
        let skips_self = !udp.options.is_on(loops);
        let mut receivers = world.receivers(self.node, &header);
        receivers.retain(|node| !(*node == self.node && header.destination.is_multicast() && skips_self));
        for (node, payload) in receivers.iter().zip(std::iter::repeat_n(payload, receivers.len())) {
            world.send_udp(from, node.port(to_port), header, payload);
        }
        Ok(data.len())
    }

    /// Joins a multicast group.
    pub fn join(&self, membership: Membership) -> Result<(), Errno> {
        self.on_udp(|udp| udp.join(membership))
    }

    /// Leaves a multicast group.
    pub fn leave(&self, membership: Membership) -> Result<(), Errno> {
        self.on_udp(|udp| udp.leave(membership))
    }

    /// Takes the oldest entry of the error queue: an address that has refused a datagram.
    pub fn take_refused(&self) -> Option<SocketAddr> {
        self.on_udp(|udp| Ok(udp.take_refused())).ok().flatten()
    }
}

/// Returns the record of the arrival, too.
pub(super) fn receive(
    udp: &mut Udp,
    limit: usize,
    peek: bool,
    take: &mut dyn FnMut(&[u8]),
) -> Result<(Received, Option<RecordId>), Errno> {
    if let Some(error) = udp.error.take() {
        return Err(error);
    }
    let next = udp.front().ok_or(Errno(libc::EAGAIN))?;
    take(&next.payload[..limit.min(next.payload.len())]);
    let received = Received { len: next.payload.len(), origin: Some((next.header, next.from_port)) };
    let arrival = next.arrival;
    if !peek {
        udp.pop();
    }
    Ok((received, arrival))
}
