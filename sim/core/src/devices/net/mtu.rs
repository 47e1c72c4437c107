//! The sizes of packets on the wire: the fragments of a large datagram, and links that lose the large packets (a path
//! MTU black hole, RFC 2923).

use std::ops::Range;

use super::tcp::Header;
use super::{Message, Packet};
use crate::base::{Problem, Size};

/// The MTU of the nodes' interfaces.
const ETHERNET: usize = 1500;

/// The limits that a link can have: from the minimum of IPv4 up to the MTU of the nodes' interfaces.
const LIMITS: Range<u64> = 68..ETHERNET as u64;

const IPV4_HEADER: usize = 20;
const IPV6_HEADER: usize = 40;
const IPV6_FRAGMENT_HEADER: usize = 8;
const UDP_HEADER: usize = 8;
/// This includes the timestamp option, which Linux sends by default.
const TCP_HEADER: usize = 32;

/// Why a link cannot have this limit, if it cannot.
pub(super) fn problem(mtu: Size) -> Option<Problem> {
    let expected = "expected 68B to 1499B, since no node sends a packet of more than 1500B";
    (!LIMITS.contains(&mtu.bytes())).then(|| Problem { key: "mtu", title: format!("mtu is {mtu}"), expected })
}

/// The number of packets that must all arrive for a message to arrive. Only a program's UDP datagram has several: TCP
/// sends segments that fit, and a native datagram stands for a message of any transport.
#[inline]
pub(super) fn fragments(message: &Message) -> usize {
    if message.packet != Packet::Udp || message.from.node == message.to.node {
        return 1;
    }
    let len = UDP_HEADER + message.payload.len();
    let is_ipv6 = message.header.as_ref().is_some_and(|header| header.destination.is_ipv6());
    // A fragment's data is a multiple of 8 bytes (RFC 791 and RFC 8200).
    match is_ipv6 {
        false => len.div_ceil(ETHERNET - IPV4_HEADER),
        true if IPV6_HEADER + len <= ETHERNET => 1,
        true => len.div_ceil((ETHERNET - IPV6_HEADER - IPV6_FRAGMENT_HEADER) / 8 * 8),
    }
}

/// Whether a message needs a larger IP packet than `mtu` allows. If it needs several packets, the first one is full,
/// and exceeds any of the [`LIMITS`].
#[cold]
pub(super) fn exceeds(message: &Message, mtu: Size) -> bool {
    let ip_header = |is_ipv6| if is_ipv6 { IPV6_HEADER } else { IPV4_HEADER };
    let len = if message.packet == Packet::Tcp {
        let (header, data) = Header::decode(message.from.port, message.to.port, &message.payload);
        ip_header(header.to.is_ipv6()) + TCP_HEADER + data.len() + usize::from(message.split_off)
    } else {
        let is_ipv6 = message.header.as_ref().is_some_and(|header| header.destination.is_ipv6());
        ip_header(is_ipv6) + UDP_HEADER + message.payload.len()
    };
    len as u64 > mtu.bytes()
}
