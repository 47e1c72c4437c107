//! Identifiers of nodes and groups, and network addresses.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use serde::{Deserialize, Serialize};

/// Identifies a node of the cluster by its index. Nodes are numbered in the order in which they were added.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(transparent)]
pub struct NodeId(#[doc(hidden)] pub u16);

impl Serialize for NodeId {
    /// Formats see the index. The name of the newtype lets a trace tell a node from other numbers.
    #[inline]
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_newtype_struct(super::data::NODE_ID, &self.0)
    }
}

impl NodeId {
    /// A placeholder for the test code that drives the simulation from outside. It is not a node.
    #[doc(hidden)]
    pub const HOST: NodeId = NodeId(u16::MAX);

    /// The `index`-th node of the cluster.
    pub const fn new(index: u16) -> NodeId {
        NodeId(index)
    }

    /// The node's index, in the order in which nodes were added.
    pub fn index(self) -> usize {
        usize::from(self.0)
    }

    /// The node's first address, 10.0.x.y. Only the fault `readdress` gives it another one.
    pub fn ip(self) -> Ipv4Addr {
        HostNumber::first_of(self).ip()
    }

    /// The node's first IPv6 address: `fd00::1` for the first node, and so on.
    pub fn ipv6(self) -> Ipv6Addr {
        HostNumber::first_of(self).ipv6()
    }

    /// The address of `port` on this node.
    pub fn port(self, port: u16) -> Addr {
        Addr { node: self, port }
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {}", self.0)
    }
}

/// The part that tells the addresses of the cluster's network apart. It is the same in IPv4 and in IPv6.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostNumber(pub(crate) u16);

impl HostNumber {
    /// The number with which a node begins.
    pub(crate) fn first_of(node: NodeId) -> HostNumber {
        HostNumber(node.0 + 1)
    }

    /// The number in an address of the cluster's network.
    #[inline]
    pub(crate) fn of(ip: IpAddr) -> Option<HostNumber> {
        let host = match ip {
            IpAddr::V4(ip) => ip.octets().strip_prefix(&[10, 0]).map(|_| ip.to_bits() as u16),
            IpAddr::V6(ip) => ip.segments().strip_prefix(&[0xfd00, 0, 0, 0, 0, 0, 0]).map(|host| host[0]),
        };
        host.filter(|host| *host != 0).map(HostNumber)
    }

    /// Its address in 10.0.0.0/16.
    pub fn ip(self) -> Ipv4Addr {
        Ipv4Addr::new(10, 0, (self.0 >> 8) as u8, self.0 as u8)
    }

    /// Its address in `fd00::/64`.
    pub fn ipv6(self) -> Ipv6Addr {
        Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, self.0)
    }
}

/// Identifies a group of nodes by its index. Groups are numbered in the order in which their first nodes were added.
/// See [`group`](mod@crate::api::group).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct GroupId(#[doc(hidden)] pub u16);

impl GroupId {
    /// The `index`-th group of the cluster.
    pub const fn new(index: u16) -> GroupId {
        GroupId(index)
    }

    /// The group's index.
    pub fn index(self) -> usize {
        usize::from(self.0)
    }
}

impl fmt::Debug for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group {}", self.0)
    }
}

/// The source or destination of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Addr {
    /// The node.
    pub node: NodeId,
    /// The port of a service on the node.
    pub port: u16,
}

impl fmt::Display for Addr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.node.ip(), self.port)
    }
}
