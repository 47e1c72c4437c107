//! The network interfaces of a node: loopback, and one Ethernet interface on the network of the cluster.

use std::net::{Ipv4Addr, Ipv6Addr};

use libc::{IFF_BROADCAST, IFF_LOOPBACK, IFF_MULTICAST, IFF_RUNNING, IFF_UP};
use seedbed_core::api::net::socket::CLUSTER_BROADCAST;
use seedbed_core::api::node;

pub(crate) struct Interface {
    pub index: i32,
    pub name: &'static str,
    /// The `IFF_` flags.
    pub flags: i32,
    /// One of the `ARPHRD_` constants.
    pub hardware_type: u16,
    pub hardware_address: [u8; 6],
    pub mtu: i32,
    /// Each address with the length of its prefix.
    pub ipv4: (Ipv4Addr, u8),
    pub ipv6: (Ipv6Addr, u8),
    pub broadcast: Option<Ipv4Addr>,
}

pub(crate) const LOOPBACK_INDEX: i32 = 1;
pub(crate) const ETHERNET_INDEX: i32 = 2;

/// The interfaces of the running node.
pub(crate) fn all() -> [Interface; 2] {
    let host = node::this().host();
    let [a, b, c, d] = host.ip().octets();
    let loopback = Interface {
        index: LOOPBACK_INDEX,
        name: "lo",
        flags: IFF_UP | IFF_LOOPBACK | IFF_RUNNING,
        hardware_type: libc::ARPHRD_LOOPBACK,
        hardware_address: [0; 6],
        mtu: 65_536,
        ipv4: (Ipv4Addr::LOCALHOST, 8),
        ipv6: (Ipv6Addr::LOCALHOST, 128),
        broadcast: None,
    };
    let ethernet = Interface {
        index: ETHERNET_INDEX,
        name: "eth0",
        flags: IFF_UP | IFF_BROADCAST | IFF_RUNNING | IFF_MULTICAST,
        hardware_type: libc::ARPHRD_ETHER,
        // The first byte marks an address as locally administered.
        hardware_address: [2, 0, a, b, c, d],
        mtu: 1500,
        ipv4: (host.ip(), 16),
        ipv6: (host.ipv6(), 64),
        broadcast: Some(CLUSTER_BROADCAST),
    };
    [loopback, ethernet]
}
