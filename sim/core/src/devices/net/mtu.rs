//! The sizes of packets on the wire, for links that lose the large ones (a path MTU black hole, RFC 2923).

use std::ops::Range;

use super::tcp::Header;
use super::{Message, Packet};
use crate::base::{Problem, Size};

/// The limits that a link can have: from the minimum of IPv4 up to the MTU of the nodes' interfaces.
const LIMITS: Range<u64> = 68..1500;

const IPV4_HEADER: usize = 20;
const IPV6_HEADER: usize = 40;
const UDP_HEADER: usize = 8;
/// This includes the timestamp option, which Linux sends by default.
const TCP_HEADER: usize = 32;

/// Why a link cannot have this limit, if it cannot.
pub(super) fn problem(mtu: Size) -> Option<Problem> {
    let expected = "expected 68B to 1499B, since no node sends a packet of more than 1500B";
    (!LIMITS.contains(&mtu.bytes())).then(|| Problem { key: "mtu", title: format!("mtu is {mtu}"), expected })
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
