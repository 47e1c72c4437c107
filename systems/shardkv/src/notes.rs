//! What servers, clients and operators report to the metrics and to the reference models in
//! [`checks`](super::testing::checks). These are [notes](seedbed::event::note), so they are in no trace.

use std::rc::Rc;
use std::time::Duration;

use rsm::{At, Data};
use seedbed::event::note;
use seedbed::models::StoreRet;
use seedbed::time::Instant;
use seedbed::{OpError, always, codec};

use crate::config::Config;
use crate::load::Report;
use crate::{ClientId, Gid, Params, ShardId, controller, group};

/// A server of the controller boots. The models read limits and policy from the parameters, and do not trust the copies
/// in the servers' states.
pub(crate) struct Booted(pub Rc<Params>);

/// A replica of a group has applied a command.
pub(crate) struct GroupStep {
    pub at: At,
    pub gid: Gid,
    pub command: group::Command,
    pub reply: group::Reply,
    /// After a client's command on a served shard: the number of sessions, and their floor.
    pub sessions: Option<(usize, u64)>,
    /// After a client's command on a served shard: the hash of its keys and values.
    pub contents: Option<u64>,
}

/// What a replica of a group holds after a step of a migration.
pub(crate) struct Holding {
    pub gid: Gid,
    pub config: u64,
    /// Each shard, with the group that it is held for: this one, or the new owner of a shard that leaves.
    pub held: Vec<(ShardId, Gid)>,
}

/// A replica of the controller has applied a command.
pub(crate) struct ControllerStep {
    pub at: At,
    pub command: controller::Command,
    pub reply: controller::Reply,
    /// The new configuration, if the command made one.
    pub made: Option<Config>,
}

/// The controller's leader has checked whether load balancing should move a shard.
#[derive(Default)]
pub(crate) struct BalanceChecked {
    /// The last applied entry.
    pub applied: u64,
    pub is_due: bool,
    /// The rate of each shard.
    pub rates: Vec<u64>,
    /// The move that this state would make, now and at later moments of the log time. So a short run tests rounds and
    /// the budget.
    pub moves: Vec<(Duration, Option<(ShardId, Gid)>)>,
    /// The answers of this state to some queries.
    pub answers: Vec<(controller::Query, controller::Answer)>,
}

/// A leader sends a chunk of a shard, at this moment of its log time.
pub(crate) struct Sending(pub Duration);

/// A new leader begins to count its load, at this time of its clock.
pub(crate) struct Counting(pub Instant);

/// A server sends a report.
pub(crate) struct Reporting {
    pub report: Report,
    pub now: Instant,
    /// The last applied entry.
    pub applied: u64,
    pub leads: bool,
}

/// A step of a client.
pub(crate) enum ClientStep {
    /// A client has taken this id.
    Created(ClientId),
    /// A client looks for an owner, and has the configuration of this number.
    Routes { client: ClientId, config: u64 },
    /// A client has numbered a command, at these times of its clocks.
    Numbered { client: ClientId, number: u64, wall_us: i128, now: Instant },
    /// An operation has returned. `is_early`: before its deadline.
    Returned { client: ClientId, result: Result<StoreRet, OpError>, is_early: bool },
}

/// A step of an operator's action, which has a number of its own.
pub(crate) enum OperatorStep {
    /// The action sends a command to the controller.
    Sends(u64, controller::Command),
    /// The action ends before its deadline.
    Finished(u64),
}

/// A client begins a command.
pub(crate) struct Begun(pub u64);

/// A replica executes a command, in the entry that it reports next as applied.
pub(crate) struct Executes(pub u64);

/// The key of a command: a hash, since the id of a client and the number of its command do not fit into one number.
fn key(client: ClientId, number: u64) -> u64 {
    kit::hash::with_seed(number, &client.to_le_bytes())
}

/// Notes that a client begins a command.
pub(crate) fn begun(client: ClientId, number: u64) {
    note(Begun(key(client, number)));
}

/// Notes that a replica executes a command.
pub(crate) fn executed(client: ClientId, number: u64) {
    note(Executes(key(client, number)));
}

/// Asserts that a snapshot would restore this state. Real restarts meet few of the states.
pub(crate) fn survives_snapshot<S: Data>(state: &S) {
    let restored: Option<S> = codec::encode(state).ok().and_then(|bytes| codec::decode(&bytes).ok());
    always!(restored.as_ref() == Some(state), "shardkv.snapshot-is-whole", "{state:?} comes back as {restored:?}");
}
