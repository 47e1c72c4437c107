//! The fault `forget`: a stateful firewall or a NAT loses its table of TCP connections.
//!
//! It then drops the segments of those connections without a word, so an end finds out only from a timer of its own.

use super::World;
use crate::base::collections::Map;
use crate::base::{Addr, NodeId};
use crate::devices::net::Message;
use crate::devices::net::tcp::Header;

/// The connections that each active fault has forgotten, by the id of the fault.
#[derive(Default)]
pub(crate) struct Forgotten(Map<u32, Vec<(Addr, Addr)>>);

impl Forgotten {
    /// Undoes a fault, so that the segments of its connections pass again.
    pub(crate) fn remember(&mut self, id: u32) {
        self.0.remove(&id);
    }

    /// Whether the connection between two ports is forgotten.
    pub(super) fn contains(&self, one: Addr, other: Addr) -> bool {
        self.0.values().flatten().any(|&ends| ends == (one, other) || ends == (other, one))
    }

    /// Whether the firewall drops a segment. A SYN passes, and begins a new connection even if it reuses the ports of a
    /// forgotten one.
    #[inline]
    pub(super) fn drops(&mut self, segment: &Message) -> bool {
        let Message { from, to, .. } = *segment;
        if self.0.is_empty() || !self.contains(from, to) {
            return false;
        }
        let (header, _) = Header::decode(from.port, to.port, &segment.payload);
        if header.opens_connection() {
            for connections in self.0.values_mut() {
                connections.retain(|&ends| ends != (from, to) && ends != (to, from));
            }
        }
        !header.opens_connection()
    }
}

impl World {
    /// Forgets the present connections between two sets of nodes, until the fault `id` is undone.
    pub(crate) fn forget_connections(&mut self, id: u32, from: &[NodeId], to: &[NodeId]) {
        // After a power loss, only one of the two sides knows of a connection.
        let mut connections = Vec::new();
        for (nodes, peers) in [(from, to), (to, from)] {
            let all = nodes.iter().flat_map(|&node| self.connections_of(node));
            connections.extend(all.filter(|(_, peer)| peers.contains(&peer.node)));
        }
        self.faults.forgotten.0.insert(id, connections);
    }
}
