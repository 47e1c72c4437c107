//! What the nodes send to each other, and the timing on which they agree.

use std::time::Duration;

use seedbed::{Addr, NodeId, key_value, node, rpc};
use serde::{Deserialize, Serialize};

pub(crate) const CONTROL_PORT: u16 = 1;
pub(crate) const REPLICATION_PORT: u16 = 2;
pub(crate) const STORE_PORT: u16 = 3;

/// The period of heartbeats, and of everything that is repeated in case it was lost.
pub(crate) const TICK: Duration = Duration::from_millis(100);
/// The silence after which the controller takes a broker for dead.
pub(crate) const SESSION: Duration = Duration::from_millis(500);
/// How long after a heartbeat a leader may answer reads. The margin to [`SESSION`] covers the drift of clocks.
pub(crate) const LEASE: Duration = Duration::from_millis(450);

/// The controller's decision about one partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Assignment {
    /// Grows with every change, including those of the ISR.
    pub version: u64,
    /// Grows with every change of `leader` or `boot`.
    pub epoch: u64,
    pub leader: NodeId,
    /// The only boot of the leader that may lead, since a later one has forgotten which proposals are in flight.
    pub boot: u32,
    /// The brokers that have every committed record. The leader is one of them.
    pub isr: Vec<NodeId>,
}

/// A client's write, with the epoch of the leader that appended it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub epoch: u64,
    pub request: key_value::Request,
}

/// The length of a log and the epoch of its last record. Two logs with the same position are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    pub end: usize,
    pub last_epoch: u64,
}

/// From a broker to the controller.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum ControlRequest {
    /// Keeps the broker's session alive.
    Heartbeat { boot: u32 },
    /// Replaces the ISR, provided that the assignment still has this version.
    AlterIsr { partition: usize, version: u64, isr: Vec<NodeId> },
}

/// The controller answers every request with the assignments of all partitions.
pub(crate) struct Control;

impl rpc::Service for Control {
    type Request = ControlRequest;
    type Reply = Vec<Assignment>;
}

/// Returns the address of the service [`Control`].
pub(crate) fn controller() -> Addr {
    node::of_role("controller")[0].port(CONTROL_PORT)
}

/// A one-way message between two replicas of a partition. It counts only within its epoch.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Replication {
    pub partition: usize,
    pub epoch: u64,
    pub step: Step,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Step {
    /// Asks for the records after `at`, and acknowledges all that are before it.
    Fetch { at: Position },
    /// Continues the follower's log.
    Records { offset: usize, records: Vec<Record> },
    /// The log that ends `at` is no prefix of the leader's. The two can agree at most up to `common`.
    Diverged { at: Position, common: Position },
}

impl rpc::Service for Replication {
    type Request = Replication;
    type Reply = ();
}

impl Replication {
    pub(crate) fn send(self, to: NodeId) {
        rpc::send::<Replication>(to.port(REPLICATION_PORT), &self).expect("a batch is small");
    }
}

/// From a broker to a client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Value(String),
    Done,
    /// The broker cannot answer now. It names the last leader that it has heard of.
    TryAgain(Option<NodeId>),
}

/// The service that brokers offer to clients.
pub(crate) struct Store;

impl rpc::Service for Store {
    type Request = key_value::Request;
    type Reply = Answer;
}

/// Returns the partition that holds a key.
pub(crate) fn partition_of(key: &str, partitions: usize) -> usize {
    key.bytes().map(usize::from).sum::<usize>() % partitions
}
