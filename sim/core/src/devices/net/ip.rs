//! IPv4 addresses and ports, as TCP and UDP share them.

use std::net::{Ipv4Addr, SocketAddrV4};

use crate::base::Errno;
use crate::base::seed::Draw;

/// The address of a socket that is neither bound nor connected.
pub(crate) const UNBOUND: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);

/// `net.ipv4.ip_local_port_range`: 32768 to 60999.
const FIRST_EPHEMERAL: u64 = 32_768;
const EPHEMERAL: u64 = 28_232;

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

/// Checks that a socket of the node with the address `own` may bind `ip`.
pub(super) fn check_local(own: Ipv4Addr, ip: Ipv4Addr) -> Result<(), Errno> {
    if ip == own || ip.is_loopback() || ip.is_unspecified() { Ok(()) } else { Err(Errno(libc::EADDRNOTAVAIL)) }
}

/// The source address of packets to `to` from a socket that is bound to `bound`.
pub(super) fn source(own: Ipv4Addr, bound: Ipv4Addr, to: Ipv4Addr) -> Result<Ipv4Addr, Errno> {
    match bound {
        Ipv4Addr::UNSPECIFIED if to.is_loopback() => Ok(Ipv4Addr::LOCALHOST),
        Ipv4Addr::UNSPECIFIED => Ok(own),
        _ if bound.is_loopback() && !to.is_loopback() && to != own => Err(Errno(libc::EINVAL)),
        _ => Ok(bound),
    }
}
