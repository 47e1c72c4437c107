//! TCP and UDP sockets as open files. The protocols are implemented in [`seedbed_core::api::net`]. This module
//! translates addresses, control messages and options between that API and Linux's formats.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};

use libc::{SOL_IP, SOL_IPV6, SOL_TCP};
use seedbed_core::api::net::socket::{self as net, Family, IpHeader, Membership, Protocol, SendOptions, Setting};
use seedbed_core::api::node;
use seedbed_core::base::Errno;
use seedbed_core::base::wait_queue::{Events, OUT, WaitQueue};
use zerocopy::IntoBytes;

use super::interfaces::{ETHERNET_INDEX, LOOPBACK_INDEX};
use super::{Envelope, OptionName, Received, Socket, SocketKind, Target, name_server};
use crate::abi::errno::*;
use crate::abi::socket::{Address, Control, Ucred, bytes_at};
use crate::abi::{Result, require};
use crate::fd::stream::{Pollable, announce};
use crate::host::declined::decline;

/// The only algorithm of congestion control, in the 16 bytes that Linux has for its name.
const CONGESTION_CONTROL: [u8; 16] = *b"reno\0\0\0\0\0\0\0\0\0\0\0\0";

pub(crate) struct InetSocket(pub net::Socket);

/// Returns a function for `map_err` that lists the address as declined, if the error means that it is outside the
/// simulated network.
fn note_outside(address: Option<SocketAddr>) -> impl Fn(Errno) -> Errno {
    move |error| match (error, address) {
        (ENETUNREACH | EADDRNOTAVAIL, Some(address)) => decline(format_args!("the address {}", address.ip()), error),
        _ => error,
    }
}

fn integer(value: &[u8]) -> Result<i32> {
    bytes_at(value, 0).map(i32::from_ne_bytes)
}

fn ipv4_at(value: &[u8], offset: usize) -> Result<IpAddr> {
    Ok(Ipv4Addr::from(bytes_at::<4>(value, offset)?).into())
}

fn ipv6_at(value: &[u8], offset: usize) -> Result<IpAddr> {
    Ok(Ipv6Addr::from(bytes_at::<16>(value, offset)?).to_canonical())
}

/// Parses the time to live or the type of service in a control message. It is an `int` from `least` to 255.
fn header_byte(data: &[u8], least: i32) -> Result<Option<u8>> {
    // Only `IP_TOS`, whose least value is 0, may also be given as one byte.
    if least == 0
        && let [byte] = data
    {
        return Ok(Some(*byte));
    }
    require(data.len() == size_of::<i32>(), EINVAL)?;
    let value = integer(data)?;
    require((least..=255).contains(&value), EINVAL)?;
    // For IPv6, -1 selects the socket's own value.
    Ok(u8::try_from(value).ok())
}

impl InetSocket {
    fn is_udp(&self) -> bool {
        self.0.protocol() == Protocol::Udp
    }

    /// Converts an address that the caller has passed. An IPv4-mapped IPv6 address becomes the plain IPv4 address.
    fn incoming(&self, address: &Address) -> Result<SocketAddr> {
        match (self.0.family(), address) {
            (Family::Ipv4, Address::Inet(address @ SocketAddr::V4(_))) => Ok(*address),
            (Family::Ipv6, Address::Inet(address @ SocketAddr::V6(_))) => {
                Ok(SocketAddr::new(address.ip().to_canonical(), address.port()))
            }
            // Linux checks the length before the family, and a `sockaddr_in` is too short for an IPv6 socket.
            (Family::Ipv6, Address::Inet(_)) => Err(EINVAL),
            _ => Err(EAFNOSUPPORT),
        }
    }

    /// Like [`InetSocket::incoming`], for the address of a peer. As on Linux, an IPv6 UDP socket also accepts a
    /// `sockaddr_in` here.
    fn destination(&self, address: &Address) -> Result<SocketAddr> {
        let destination = match address {
            Address::Inet(address @ SocketAddr::V4(_)) if self.is_udp() => *address,
            address => self.incoming(address)?,
        };
        name_server::start_for(destination);
        Ok(destination)
    }

    /// Converts an address for the caller. An IPv6 socket shows an IPv4 address in its IPv4-mapped form.
    fn outgoing(&self, address: SocketAddr) -> Address {
        Address::Inet(match (self.0.family(), address.ip()) {
            (Family::Ipv6, IpAddr::V4(ip)) => SocketAddr::new(ip.to_ipv6_mapped().into(), address.port()),
            _ => address,
        })
    }

    /// Translates the destination, the flags and the control messages of a datagram: see ip(7) and ipv6(7).
    fn send_options(&self, envelope: &Envelope) -> Result<SendOptions> {
        let to = envelope.to.as_ref().map(|to| self.destination(&to.address)).transpose()?;
        let mut options = SendOptions { to, has_more: envelope.flags & libc::MSG_MORE != 0, ..SendOptions::default() };
        // An unspecified source address leaves the choice to the kernel.
        let given = |ip: IpAddr| if ip.is_unspecified() { None } else { Some(ip) };
        for Control { level, kind, data } in &envelope.control {
            match (*level, *kind) {
                // In `struct in_pktinfo`, the source `ipi_spec_dst` follows the index of the interface.
                (SOL_IP, libc::IP_PKTINFO) => options.source = given(ipv4_at(data, 4)?),
                (SOL_IP, libc::IP_TTL) => options.ttl = header_byte(data, 1)?,
                (SOL_IP, libc::IP_TOS) => options.tos = header_byte(data, 0)?,
                (SOL_IPV6, libc::IPV6_PKTINFO) => options.source = given(ipv6_at(data, 0)?),
                (SOL_IPV6, libc::IPV6_HOPLIMIT) => options.ttl = header_byte(data, -1)?,
                (SOL_IPV6, libc::IPV6_TCLASS) => options.tos = header_byte(data, -1)?,
                (SOL_IP | SOL_IPV6 | libc::SOL_UDP, _) => {
                    return Err(decline(format_args!("the control message {kind} of level {level}"), EINVAL));
                }
                // Linux skips the messages of other levels.
                _ => {}
            }
        }
        Ok(options)
    }

    /// The control messages that accompany a received datagram. The socket's options determine which of them it gets.
    fn describe(&self, header: IpHeader) -> Vec<Control> {
        let ttl = i32::from(header.ttl);
        let tos = i32::from(header.tos);
        let is_looped_back = header.source.is_loopback() || header.destination.is_loopback();
        let interface = if is_looped_back { LOOPBACK_INDEX } else { ETHERNET_INDEX };

        let mut control = Vec::new();
        let mut add = |setting: Setting, kind: i32, parts: &[&[u8]]| {
            if self.0.get(setting).is_ok_and(|value| value != 0) {
                let (level, _) = setting.name();
                control.push(Control::new(level, kind, &parts.concat()));
            }
        };

        // An IPv6 socket gets `IPV6_PKTINFO` for IPv4 datagrams too, with a mapped address.
        let mapped = match header.destination {
            IpAddr::V4(destination) => destination.to_ipv6_mapped(),
            IpAddr::V6(destination) => destination,
        };
        add(Setting::Ipv6ReceivePacketInfo, libc::IPV6_PKTINFO, &[&mapped.octets(), interface.as_bytes()]);
        if let IpAddr::V4(destination) = header.destination {
            let local = if destination.is_loopback() { destination } else { node::this().host().ip() };
            let information = [interface.as_bytes(), &local.octets(), &destination.octets()];
            add(Setting::ReceivePacketInfo, libc::IP_PKTINFO, &information);
            add(Setting::ReceiveTimeToLive, libc::IP_TTL, &[ttl.as_bytes()]);
            add(Setting::ReceiveTypeOfService, libc::IP_TOS, &[&[header.tos]]);
        } else {
            add(Setting::ReceiveHopLimit, libc::IPV6_HOPLIMIT, &[ttl.as_bytes()]);
            add(Setting::ReceiveTrafficClass, libc::IPV6_TCLASS, &[tos.as_bytes()]);
        }
        control
    }

    /// Takes the next entry of the error queue (`MSG_ERRQUEUE`). Unlike on Linux, it lacks the payload of the datagram
    /// that caused the error.
    fn receive_error(&self) -> Result<Received> {
        let refused = self.0.take_refused().ok_or(EAGAIN)?;
        // The origin, the type and the code of "port unreachable" in ICMP and in ICMPv6.
        let icmp =
            if refused.is_ipv4() { [libc::SO_EE_ORIGIN_ICMP, 3, 3, 0] } else { [libc::SO_EE_ORIGIN_ICMP6, 1, 4, 0] };
        let offender = self.outgoing(SocketAddr::new(refused.ip(), 0)).to_bytes();
        // A `struct sock_extended_err`, followed by the address of the node that reported the error.
        let error = [ECONNREFUSED.0.as_bytes(), &icmp, &[0; 8], &offender].concat();
        let control = match self.0.family() {
            Family::Ipv4 => Control::new(SOL_IP, libc::IP_RECVERR, &error),
            Family::Ipv6 => Control::new(SOL_IPV6, libc::IPV6_RECVERR, &error),
        };
        Ok(Received { from: Some(self.outgoing(refused)), control: vec![control], ..Received::default() })
    }

    /// A `struct tcp_info` as Linux 2.6 had it. Its counters are zero.
    fn tcp_info(&self) -> Result<Vec<u8>> {
        // The indices of `tcpi_snd_mss`, `tcpi_rcv_mss` and `tcpi_rtt`, in 32-bit words.
        const SEND_MSS: usize = 4;
        const RECEIVE_MSS: usize = 5;
        const ROUND_TRIP: usize = 17;

        let info = self.0.tcp_info()?;
        let mut words = [0u32; 26];
        words[0] = info.state.into();
        words[SEND_MSS] = info.mss as u32;
        words[RECEIVE_MSS] = info.mss as u32;
        // Linux reports microseconds.
        words[ROUND_TRIP] = (info.round_trip / 1000) as u32;
        Ok(words.as_bytes().to_vec())
    }

    /// Joins or leaves a multicast group. The interface that the caller names makes no difference.
    fn change_membership(&self, (level, name): OptionName, value: &[u8]) -> Result<()> {
        let membership = match name {
            _ if level == SOL_IPV6 => {
                require(value.len() >= size_of::<libc::ipv6_mreq>(), EINVAL)?;
                Membership { group: ipv6_at(value, 0)?, source: None }
            }
            // A `struct ip_mreq_source` has the group, the interface and the source.
            libc::IP_ADD_SOURCE_MEMBERSHIP | libc::IP_DROP_SOURCE_MEMBERSHIP => {
                Membership { group: ipv4_at(value, 0)?, source: Some(ipv4_at(value, 8)?) }
            }
            _ => {
                require(value.len() >= size_of::<libc::ip_mreq>(), EINVAL)?;
                Membership { group: ipv4_at(value, 0)?, source: None }
            }
        };
        match name {
            libc::IP_ADD_MEMBERSHIP | libc::IP_ADD_SOURCE_MEMBERSHIP | libc::IPV6_ADD_MEMBERSHIP => {
                self.0.join(membership)
            }
            _ => self.0.leave(membership),
        }
    }

    /// `IP_MULTICAST_IF`, from a `struct in_addr`, `struct ip_mreq` or `struct ip_mreqn`.
    fn set_multicast_interface(&self, value: &[u8]) -> Result<()> {
        // The length tells the structures apart. Only `ip_mreqn` has the index of an interface, at offset 8. The
        // address is at offset 4, except in a bare `in_addr`.
        let address = match bytes_at(value, 8).map(i32::from_ne_bytes) {
            Ok(LOOPBACK_INDEX) => Ipv4Addr::LOCALHOST,
            _ => Ipv4Addr::from(bytes_at::<4>(value, 4).or(bytes_at(value, 0))?),
        };
        require(
            address.is_unspecified() || address.is_loopback() || address == node::this().host().ip(),
            EADDRNOTAVAIL,
        )?;
        self.0.set(Setting::MulticastInterface, i32::from_ne_bytes(address.octets()))
    }
}

impl Pollable for InetSocket {
    #[inline]
    fn events(&self) -> Events {
        self.0.events()
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(self.0.wait_queue())
    }

    fn readable_bytes(&self) -> Result {
        require(!self.0.is_listening(), EINVAL)?;
        Ok(self.0.readable_bytes())
    }
}

impl Socket for InetSocket {
    fn kind(&self) -> SocketKind {
        let family = if self.0.family() == Family::Ipv4 { libc::AF_INET } else { libc::AF_INET6 };
        match self.0.protocol() {
            Protocol::Tcp => SocketKind { family, style: libc::SOCK_STREAM, protocol: libc::IPPROTO_TCP },
            Protocol::Udp => SocketKind { family, style: libc::SOCK_DGRAM, protocol: libc::IPPROTO_UDP },
        }
    }

    fn bind(&self, to: Target) -> Result<()> {
        let address = self.incoming(&to.address)?;
        self.0.bind(address).map_err(note_outside(Some(address)))
    }

    fn listen(&self, backlog: u32, _: Ucred) -> Result<()> {
        self.0.listen(backlog)
    }

    fn accept(&self) -> Result<(Box<dyn Socket>, Address)> {
        let (socket, peer) = self.0.accept()?;
        Ok((Box::new(InetSocket(socket)), self.outgoing(peer)))
    }

    fn connect(&self, to: &Target, _: Ucred) -> Result<()> {
        if to.address == Address::Unspecified {
            return self.0.disconnect();
        }
        let address = self.destination(&to.address)?;
        self.0.connect(address).map_err(note_outside(Some(address)))
    }

    fn shutdown(&self, how: Shutdown) -> Result<()> {
        self.0.shutdown(how)
    }

    fn name(&self) -> Address {
        self.outgoing(self.0.local_addr())
    }

    fn peer(&self) -> Result<Address> {
        Ok(self.outgoing(self.0.peer_addr()?))
    }

    fn send(&self, bytes: &[u8], envelope: &mut Envelope) -> Result {
        if !self.is_udp() {
            return self.0.send(bytes, None);
        }
        let options = self.send_options(envelope)?;
        let sent = self.0.send_with(bytes, &options).map_err(note_outside(options.to))?;
        // Linux 7.3 signals `EPOLLOUT` after each datagram that has left, even if the send buffer was never full.
        // Edge-triggered epoll makes that visible.
        if !options.has_more {
            announce(self.0.wait_queue(), OUT);
        }
        Ok(sent)
    }

    fn receive(&self, limit: usize, flags: i32, into: &mut Vec<u8>) -> Result<Received> {
        if flags & libc::MSG_ERRQUEUE != 0 {
            return self.receive_error();
        }
        let received = self.0.recv(limit, flags & libc::MSG_PEEK != 0, into)?;
        Ok(Received {
            len: received.len,
            from: received.from().map(|from| self.outgoing(from)),
            rights: Vec::new(),
            control: received.origin.map_or_else(Vec::new, |(header, _)| self.describe(header)),
        })
    }

    fn take_error(&self) -> Option<Errno> {
        self.0.take_error()
    }

    fn is_listening(&self) -> bool {
        self.0.is_listening()
    }

    fn unsent_bytes(&self) -> usize {
        self.0.tcp_info().map_or(0, |info| info.unacknowledged)
    }

    fn get(&self, setting: Setting) -> Result<i32> {
        self.0.get(setting)
    }

    fn set(&self, setting: Setting, value: i32) -> Result<()> {
        self.0.set(setting, value)
    }

    fn get_other(&self, option: OptionName) -> Option<Result<Vec<u8>>> {
        Some(match option {
            (SOL_TCP, libc::TCP_INFO) => self.tcp_info(),
            (SOL_TCP, libc::TCP_CONGESTION) => self.0.tcp_info().map(|_| CONGESTION_CONTROL.to_vec()),
            // No packet has IP options.
            (SOL_IP, libc::IP_OPTIONS) => Ok(Vec::new()),
            _ => return None,
        })
    }

    fn set_other(&self, option: OptionName, value: &[u8]) -> Option<Result<()>> {
        Some(match option {
            (SOL_TCP, libc::TCP_CONGESTION) if !self.is_udp() => match value.split(|byte| *byte == 0).next() {
                Some(b"reno") => Ok(()),
                _ => Err(decline("setsockopt(SOL_TCP, TCP_CONGESTION)", ENOENT)),
            },
            (SOL_IP, libc::IP_MULTICAST_IF) => self.set_multicast_interface(value),
            (SOL_IP, libc::IP_ADD_MEMBERSHIP | libc::IP_DROP_MEMBERSHIP)
            | (SOL_IP, libc::IP_ADD_SOURCE_MEMBERSHIP | libc::IP_DROP_SOURCE_MEMBERSHIP) => {
                self.change_membership(option, value)
            }
            (SOL_IPV6, libc::IPV6_ADD_MEMBERSHIP | libc::IPV6_DROP_MEMBERSHIP) if self.0.family() == Family::Ipv6 => {
                self.change_membership(option, value)
            }
            _ => return None,
        })
    }
}
