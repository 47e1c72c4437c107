//! UDP sockets as Linux has them. They share ports and datagrams with the mailboxes of native nodes.

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};
use std::rc::Rc;
use std::task::Waker;

use super::ip::{self, IpHeader};
use super::options::{Options, Setting};
use super::sockets::Sockets;
use crate::base::seed::Draw;
use crate::base::slab::Id;
use crate::base::wait_queue::{ANY, ERR, Events, HUP, IN, OUT, RDHUP, WaitQueue};
use crate::base::{Errno, HostNumber};
use crate::trace::RecordId;

/// `net.core.rmem_default` and `wmem_default`.
pub const DEFAULT_BUFFER: u64 = 212_992;

/// What a datagram takes of the receive buffer besides its bytes, so that 256 small ones fit.
const OVERHEAD: usize = 832;

/// The number of errors that the error queue holds.
const MAX_ERRORS: usize = 256;

/// `net.ipv4.igmp_max_memberships`.
const MAX_MEMBERSHIPS: usize = 20;

/// The multicast groups to which every node belongs.
const ALL_HOSTS: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(224, 0, 0, 1)), IpAddr::V6(Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1))];

/// The largest datagram to an address. The length of an IPv4 packet includes its header, unlike that of IPv6.
pub(crate) fn max_datagram(to: IpAddr) -> usize {
    if to.is_ipv4() { 65_507 } else { 65_527 }
}

/// A datagram in a receive buffer, and the record of its arrival.
pub(crate) struct Queued {
    pub header: IpHeader,
    pub from_port: u16,
    pub arrival: Option<RecordId>,
    pub payload: Vec<u8>,
}

/// The beginning of a datagram that was sent with `MSG_MORE`.
pub(crate) struct Corked {
    pub header: IpHeader,
    pub to_port: u16,
    pub payload: Vec<u8>,
}

/// The membership of a socket in a multicast group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Membership {
    /// The address of the group.
    pub group: IpAddr,
    /// The only sender whose datagrams are wanted, if there is one.
    pub source: Option<IpAddr>,
}

pub struct Udp {
    pub local: SocketAddr,
    pub peer: Option<SocketAddr>,
    pub options: Options,
    pub error: Option<Errno>,
    pub is_write_shut: bool,
    pub is_read_shut: bool,
    pub(crate) corked: Option<Corked>,
    /// The error queue of `IP_RECVERR`: the destinations that have refused a datagram.
    pub(crate) refused: VecDeque<SocketAddr>,
    /// The address that the caller has bound. What the kernel has chosen instead ends with the connection.
    bound_to: SocketAddr,
    /// Higher for a socket that was bound later.
    rank: u64,
    memberships: Vec<Membership>,
    queue: VecDeque<Queued>,
    used: usize,
    waiters: Rc<WaitQueue>,
}

impl Udp {
    pub(crate) fn new(waiters: Rc<WaitQueue>, options: Options) -> Udp {
        Udp {
            local: options.unbound(),
            peer: None,
            options,
            error: None,
            is_write_shut: false,
            is_read_shut: false,
            corked: None,
            refused: VecDeque::new(),
            bound_to: options.unbound(),
            rank: 0,
            memberships: Vec::new(),
            queue: VecDeque::new(),
            used: 0,
            waiters,
        }
    }

    /// Linux's `udp_poll`.
    pub(crate) fn events(&self) -> Events {
        let when = |holds: bool, events: Events| if holds { events } else { 0 };
        OUT | when(!self.queue.is_empty(), IN)
            | when(self.error.is_some() || !self.refused.is_empty(), ERR)
            | when(self.is_read_shut, IN | RDHUP)
            | when(self.is_read_shut && self.is_write_shut, HUP)
    }

    /// The header of a datagram from this socket, which belongs to `host`.
    pub(crate) fn header_to(&self, host: HostNumber, destination: IpAddr) -> Result<IpHeader, Errno> {
        if ip::is_broadcast(destination) && !self.options.is_on(Setting::Broadcast) {
            return Err(Errno(libc::EACCES));
        }
        let mut source = ip::source(host, self.local.ip(), &self.options, destination)?;
        if destination.is_multicast() && self.multicasts_on_loopback(destination) {
            source = ip::localhost(destination);
        }
        let (ttl, tos) = match (destination, destination.is_multicast()) {
            (IpAddr::V4(_), false) => (Setting::TimeToLive, Setting::TypeOfService),
            (IpAddr::V4(_), true) => (Setting::MulticastTimeToLive, Setting::TypeOfService),
            (IpAddr::V6(_), false) => (Setting::HopLimit, Setting::TrafficClass),
            (IpAddr::V6(_), true) => (Setting::MulticastHopLimit, Setting::TrafficClass),
        };
        Ok(IpHeader { source, destination, ttl: self.options[ttl] as u8, tos: self.options[tos] as u8 })
    }

    fn multicasts_on_loopback(&self, group: IpAddr) -> bool {
        match group {
            IpAddr::V4(_) => Ipv4Addr::from(self.options[Setting::MulticastInterface].to_ne_bytes()).is_loopback(),
            IpAddr::V6(_) => self.options[Setting::Ipv6MulticastInterface] == 1,
        }
    }

    /// Whether the socket takes datagrams between these addresses.
    fn takes(&self, from: SocketAddr, to: SocketAddr) -> bool {
        let mut own = self.memberships.iter().filter(|membership| membership.group == to.ip()).peekable();
        let is_wanted = own.peek().is_none() || own.any(|it| it.source.is_none_or(|source| source == from.ip()));
        self.local.port() == to.port()
            && ip::covers(self.local.ip(), &self.options, to.ip())
            && self.peer.is_none_or(|peer| peer == from)
            && is_wanted
    }

    /// Of several sockets that take a datagram, the one with the highest score gets it: Linux's `compute_score`.
    fn score(&self) -> (bool, bool, bool) {
        (!self.local.ip().is_unspecified(), self.peer.is_some(), self.options.unbound().is_ipv4())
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

    /// Nobody has bound the address to which a datagram was sent. Only some sockets are told.
    pub(crate) fn refuse(&mut self, to: SocketAddr, wake: &mut dyn FnMut(Waker)) {
        let queues = self.options.is_on(if to.is_ipv4() { Setting::ReceiveErrors } else { Setting::Ipv6ReceiveErrors });
        if queues && self.refused.len() < MAX_ERRORS {
            self.refused.push_back(to);
        }
        if queues || self.peer.is_some() {
            self.error = Some(Errno(libc::ECONNREFUSED));
            self.waiters.wake(ERR, wake);
        }
    }

    /// Takes the oldest entry of the error queue. The pending error is then that of the next entry.
    pub(crate) fn take_refused(&mut self) -> Option<SocketAddr> {
        let refused = self.refused.pop_front()?;
        self.error = self.refused.front().map(|_| Errno(libc::ECONNREFUSED));
        Some(refused)
    }

    pub(crate) fn front(&self) -> Option<&Queued> {
        self.queue.front()
    }

    pub(crate) fn pop(&mut self) {
        if let Some(datagram) = self.queue.pop_front() {
            self.used -= datagram.payload.len() + OVERHEAD;
        }
    }

    /// Takes effect even if it fails, as on Linux.
    pub(crate) fn shutdown(&mut self, how: Shutdown, wake: &mut dyn FnMut(Waker)) -> Result<(), Errno> {
        self.is_read_shut |= how != Shutdown::Write;
        self.is_write_shut |= how != Shutdown::Read;
        self.waiters.wake(ANY, wake);
        self.peer.map(drop).ok_or(Errno(libc::ENOTCONN))
    }

    /// Linux's `udp_disconnect`.
    pub(crate) fn disconnect(&mut self) {
        self.peer = None;
        self.local = self.bound_to;
    }

    pub(crate) fn join(&mut self, membership: Membership) -> Result<(), Errno> {
        if !membership.group.is_multicast() {
            return Err(Errno(libc::EINVAL));
        }
        if self.memberships.contains(&membership) {
            return Err(Errno(libc::EADDRINUSE));
        }
        if self.memberships.len() == MAX_MEMBERSHIPS {
            return Err(Errno(libc::ENOBUFS));
        }
        self.memberships.push(membership);
        Ok(())
    }

    pub(crate) fn leave(&mut self, membership: Membership) -> Result<(), Errno> {
        let index = self.memberships.iter().position(|own| *own == membership).ok_or(Errno(libc::EADDRNOTAVAIL))?;
        self.memberships.remove(index);
        Ok(())
    }
}

impl Sockets {
    pub(crate) fn udp(&mut self, id: Id<Udp>) -> &mut Udp {
        self.udp.get_mut(id).expect("a socket lives as long as its handle")
    }

    /// The sockets that get a datagram between these addresses. There is at most one unless it is for a group.
    pub(crate) fn udp_receivers(&self, from: SocketAddr, to: SocketAddr) -> Vec<Id<Udp>> {
        let mut takers: Vec<_> = self.udp.iter().filter(|(_, socket)| socket.takes(from, to)).collect();
        if takers.len() > 1 && !ip::is_group(to.ip()) {
            takers.sort_by_key(|(_, socket)| std::cmp::Reverse((socket.score(), socket.rank)));
            let (_, best) = takers[0];
            let shares = |socket: &Udp| socket.options.is_on(Setting::ReusePort) && socket.score() == best.score();
            let sharing = takers.iter().take_while(|(_, socket)| shares(socket) && socket.peer.is_none()).count();
            takers = vec![takers[Draw(from.port().into()).again().below(sharing.max(1) as u64) as usize]];
        }
        takers.into_iter().map(|(id, _)| id).collect()
    }

    /// Whether the node receives the datagrams of a multicast group.
    pub(crate) fn has_joined(&self, group: IpAddr) -> bool {
        ALL_HOSTS.contains(&group)
            || self.udp.iter().any(|(_, socket)| socket.memberships.iter().any(|it| it.group == group))
    }

    /// Binds a socket of a node. The draw picks an ephemeral port.
    pub(crate) fn bind_udp(&mut self, id: Id<Udp>, host: HostNumber, to: SocketAddr, draw: Draw) -> Result<(), Errno> {
        let Udp { options, local, .. } = *self.udp(id);
        ip::check_bindable(host, to.ip(), &options)?;
        if local.port() != 0 {
            return Err(Errno(libc::EINVAL));
        }
        let conflicts = |other: &Udp| {
            let both = |setting| to.port() != 0 && options.is_on(setting) && other.options.is_on(setting);
            ip::overlap((to.ip(), &options), (other.local.ip(), &other.options))
                && !both(Setting::ReuseAddress)
                && !both(Setting::ReusePort)
        };
        let is_free = |port| {
            !self.has_mailbox(port) && !self.udp.iter().any(|(_, other)| other.local.port() == port && conflicts(other))
        };
        let port = ip::port_to_bind(to.port(), draw, is_free)?;
        let rank = self.udp.iter().map(|(_, other)| other.rank + 1).max().unwrap_or(0);
        let socket = self.udp(id);
        socket.local = SocketAddr::new(to.ip(), port);
        socket.bound_to = to;
        socket.rank = rank;
        Ok(())
    }
}
