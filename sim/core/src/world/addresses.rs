//! The addresses of nodes, and the faults that change them or the answers about them.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::World;
use crate::base::collections::Map;
use crate::base::{HostNumber, NodeId};
use crate::trace::Kind;

/// New addresses are taken in turn from a pool that begins at 10.0.128.1.
const POOL_START: u16 = 0x8001;
const POOL_SIZE: u16 = 0x7000;

/// How a faulty name server treats a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DnsAnswer {
    /// It answers `SERVFAIL`, so `getaddrinfo` fails with `EAI_AGAIN`.
    Fail,
    /// It does not answer, so the resolver waits for its timeout.
    Stall,
    /// It answers with the address that a node had before its latest `readdress`.
    Stale,
}

impl DnsAnswer {
    /// Returns its name in a scenario.
    pub fn name(self) -> &'static str {
        match self {
            DnsAnswer::Fail => "fail",
            DnsAnswer::Stall => "stall",
            DnsAnswer::Stale => "stale",
        }
    }
}

/// The addresses that the fault `readdress` has assigned.
#[derive(Default)]
pub(super) struct AddressPool {
    next: u16,
    owners: Map<HostNumber, NodeId>,
}

impl World {
    /// The node that has this address, or has had it. Packets for a former address still reach it, and are refused.
    #[inline]
    pub fn node_at(&self, ip: IpAddr) -> Option<NodeId> {
        let host = HostNumber::of(ip)?;
        // Node N begins with the host number N + 1. All other addresses come from the pool.
        let first_owner = NodeId(host.0 - 1);
        if first_owner.index() < self.nodes.len() {
            return Some(first_owner);
        }
        self.addresses.owners.get(&host).copied()
    }

    /// Gives a new address to a node whose processes have ended.
    pub(crate) fn readdress(&mut self, node: NodeId) {
        let new = HostNumber(POOL_START + self.addresses.next);
        self.addresses.next = (self.addresses.next + 1) % POOL_SIZE;
        self.addresses.owners.insert(new, node);

        let old = std::mem::replace(&mut self.node(node).host, new);
        self.node(node).former_host = Some(old);
        self.tcp(node, |stack, _| stack.host = new);
        self.record(node, Kind::Fault, |_| format!("its address changes from {} to {}", old.ip(), new.ip()));
    }

    /// The latest fault of the running node's name server, if it has one.
    pub fn dns_fault(&self) -> Option<DnsAnswer> {
        self.nodes[self.kernel.here().index()].dns_faults.values().next_back().copied()
    }
}
