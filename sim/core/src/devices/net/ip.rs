//! Addresses and ports, as TCP and UDP share them over IPv4 and IPv6.
//!
//! An IPv4-mapped address (RFC 4291, section 2.5.5.2) never appears here: the caller of a dual-stack socket converts
//! it.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::options::{Options, Setting};
use crate::base::seed::Draw;
use crate::base::{Errno, HostNumber};

/// The address of an IPv4 socket that is neither bound nor connected.
pub(crate) const UNBOUND: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

/// The broadcast addresses of the cluster's network, 10.0.0.0/16, and of the loopback interface.
pub const CLUSTER_BROADCAST: Ipv4Addr = Ipv4Addr::new(10, 0, 255, 255);
const LOOPBACK_BROADCAST: Ipv4Addr = Ipv4Addr::new(127, 255, 255, 255);

/// `net.ipv4.ip_local_port_range`: 32768 to 60999.
const FIRST_EPHEMERAL: u64 = 32_768;
const EPHEMERAL: u64 = 28_232;

/// The fields of an IP header that the receiver of a datagram can see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IpHeader {
    /// The address of the sender.
    pub source: IpAddr,
    /// The address to which the datagram was sent. It may be a broadcast or a multicast address.
    pub destination: IpAddr,
    /// The time to live, or the hop limit of IPv6. The network has no routers that would lower it.
    pub ttl: u8,
    /// The type of service, or the traffic class of IPv6.
    pub tos: u8,
}

impl IpHeader {
    /// A header with Linux's defaults.
    pub(crate) fn new(source: IpAddr, destination: IpAddr) -> IpHeader {
        IpHeader { source, destination, ttl: 64, tos: 0 }
    }
}

/// All ephemeral ports: from the `start`-th on those of its parity, rising and wrapping around, then the others.
pub(super) fn ephemeral_ports(start: u64) -> impl Iterator<Item = u16> {
    (0..EPHEMERAL).map(move |i| (FIRST_EPHEMERAL + (start + 2 * i + 2 * i / EPHEMERAL) % EPHEMERAL) as u16)
}

/// The port for `bind`: the wanted one, or for 0 an odd one at random.
pub(super) fn port_to_bind(wanted: u16, draw: Draw, is_free: impl Fn(u16) -> bool) -> Result<u16, Errno> {
    let port = match wanted {
        0 => ephemeral_ports(draw.below(EPHEMERAL) | 1).find(|&port| is_free(port)),
        _ => is_free(wanted).then_some(wanted),
    };
    port.ok_or(Errno(libc::EADDRINUSE))
}

/// The loopback address in the family of another address.
pub(crate) fn localhost(like: IpAddr) -> IpAddr {
    if like.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() }
}

/// The address of a node in the family of another address.
fn own(host: HostNumber, like: IpAddr) -> IpAddr {
    if like.is_ipv4() { host.ip().into() } else { host.ipv6().into() }
}

pub(crate) fn is_broadcast(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(Ipv4Addr::BROADCAST | CLUSTER_BROADCAST | LOOPBACK_BROADCAST))
}

/// Whether a datagram to this address may have several receivers.
pub(crate) fn is_group(ip: IpAddr) -> bool {
    ip.is_multicast() || is_broadcast(ip)
}

/// Whether one of the node's two interfaces has this address.
pub(crate) fn is_local(host: HostNumber, ip: IpAddr) -> bool {
    ip.is_loopback() || ip == own(host, ip)
}

/// Checks that a socket with these options may bind an address.
pub(super) fn check_bindable(host: HostNumber, ip: IpAddr, options: &Options) -> Result<(), Errno> {
    if ip.is_ipv4() && options.is_on(Setting::Ipv6Only) {
        return Err(Errno(libc::EINVAL));
    }
    let is_allowed = is_local(host, ip) || ip.is_unspecified() || is_group(ip) || options.is_on(Setting::FreeBind);
    if is_allowed { Ok(()) } else { Err(Errno(libc::EADDRNOTAVAIL)) }
}

/// Whether a socket with these options that is bound to `bound` takes packets for `ip`.
pub(super) fn covers(bound: IpAddr, options: &Options, ip: IpAddr) -> bool {
    let is_dual_stack = bound.is_ipv6() && !options.is_on(Setting::Ipv6Only);
    bound == ip || bound.is_unspecified() && (bound.is_ipv4() == ip.is_ipv4() || is_dual_stack)
}

/// Whether two sockets on one port would take packets for the same address.
pub(super) fn overlap(first: (IpAddr, &Options), second: (IpAddr, &Options)) -> bool {
    covers(first.0, first.1, second.0) || covers(second.0, second.1, first.0)
}

/// The source address of packets to `to` from a socket of a node that is bound to `bound`.
pub(crate) fn source(host: HostNumber, bound: IpAddr, options: &Options, to: IpAddr) -> Result<IpAddr, Errno> {
    let is_wildcard = bound.is_unspecified() || is_group(bound);
    if to.is_ipv4() && bound.is_ipv6() && (!is_wildcard || options.is_on(Setting::Ipv6Only)) {
        return Err(Errno(libc::ENETUNREACH));
    }
    if to.is_ipv6() && bound.is_ipv4() {
        return Err(Errno(libc::EAFNOSUPPORT));
    }
    if is_wildcard {
        return Ok(if to.is_loopback() { localhost(to) } else { own(host, to) });
    }
    if !is_local(host, bound) {
        return Err(Errno(libc::ENETUNREACH));
    }
    if bound.is_loopback() && !is_local(host, to) && !is_group(to) { Err(Errno(libc::EINVAL)) } else { Ok(bound) }
}

/// A unicast address of the simulation in 32 bits. Two addresses of one family never have the same number.
#[inline]
pub(super) fn pack(ip: IpAddr) -> u32 {
    match ip {
        IpAddr::V4(ip) => ip.to_bits(),
        IpAddr::V6(_) => HostNumber::of(ip).map_or(Ipv4Addr::LOCALHOST, HostNumber::ip).to_bits(),
    }
}

/// The IPv6 address that [`pack`] has turned into this number.
pub(super) fn unpack_ipv6(bits: u32) -> IpAddr {
    HostNumber::of(Ipv4Addr::from_bits(bits).into()).map_or(Ipv6Addr::LOCALHOST, HostNumber::ipv6).into()
}
