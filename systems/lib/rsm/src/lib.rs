//! Replicated state machines on Raft: everything between the commands of a system and the log.
//!
//! This crate is example code, which the installed `dst` includes. Its API is unstable: any release may change it.
//!
//! A library, not a system. A system defines its state and its commands ([`StateMachine`]). The library adds replicas
//! ([`Replica`]), a service for clients and operators ([`service`]), clients that find the leader and retry
//! ([`Client`]), and a watch on leadership ([`Leadership`]). [`testing::ExecutedByAll`] measures the time until a
//! command is executed everywhere. A system with one group of replicas begins with [`Params`] and
//! [`testing::declare()`]: see the system `lock`. [`testing::operator::declare`] adds leadership transfers and
//! membership changes to a system with any groups. [`replacement`] replaces a server that has lost its data.
//!
//! # Guarantees
//!
//! - Every replica executes the same commands in the same order, each after it is committed. A restarted replica
//!   continues from its snapshot.
//! - A command of a session is executed at most once, however often and to whichever servers it is sent, across crashes
//!   and snapshots. A repeated request gets the reply of the first execution, as long as the command is the session's
//!   latest. If the session has expired, or a later command of it was executed, the command is not executed and the
//!   client gets an error.
//! - [`Client::execute`] has one of three results: executed (with the reply), not executed, or unknown.
//! - A command without a session ([`Client::command`]) is executed as often as it arrives. This is for state machines
//!   that detect duplicates themselves, such as those whose sessions move from one group of replicas to
//!   another.
//! - Queries are linearizable with each of the three [`Reads`].
//! - A task on the leader ([`Leadership`]) sees each loss of leadership, and stops as soon as its server can know that
//!   the term is over.
//! - A state of any size is written to snapshots and sent to other replicas in chunks. A replica makes a snapshot when
//!   the log has outgrown the last one. So snapshots at most double the bytes that a replica writes, unless
//!   [`Options::expansion_percent`] is changed. The entries of the log are in memory, and take about as much as the
//!   state at most.
//! - A replica applies nothing while it writes a snapshot. If that takes a leader longer than an election timeout, and
//!   its disk is behind those of a quorum, it transfers its leadership.
//!
//! | promise | check | scenario of `kv` |
//! |---|---|---|
//! | The same commands everywhere | [`SameState`](raft::testing::checks::SameState) | `snapshots` |
//! | A snapshot restores the whole state, with sessions and replies | [`SameState`](raft::testing::checks::SameState) | `snapshots` |
//! | At most once; sessions end neither early nor late in the log time | [`SessionRules`](testing::checks::SessionRules) | `sessions` |
//! | "Executed" and "not executed" are certain | [`CertainOutcomes`](raft::testing::checks::CertainOutcomes), `linearizable` | `partitions` |
//! | Queries are linearizable | [`FreshQueries`](testing::checks::FreshQueries), `rsm.reads-at-its-index`, `linearizable` | `reads` |
//! | The log time follows the leader's monotonic clock | [`LogTime`](testing::checks::LogTime) | `swarm` |
//! | A client retries the same request, at other servers, until its deadline and no longer | `rsm.retries-*`, `rsm.results-follow-replies`, `rsm.tries-other-servers` | `deadlines`, `failover` |
//! | Clients make progress although they outnumber the sessions | `liveness` | `few-sessions` |
//! | Without faults every request is answered at once | `[expect]` | `calm` |
//! | A replica fails a request only for a documented reason | `rsm.errors-have-reasons`, `[expect]` | `swarm`, `deadlines` |
//! | Snapshots bound the log and the writes | `rsm.log-is-bounded`, `rsm.snapshots-are-due` | `snapshots` |
//! | A replica whose disk fails stops, and starts again if it has lost nothing | `rsm.applies-while-raft-runs`, `liveness` | `disks`, `bit-rot` |
//! | Tasks stop with the leadership | `rsm.works-only-as-leader`, `tests/it/leadership.rs` | those of `sequencer` |
//! | No second copy of the state is in memory | `sequencer.one-copy`, `tests/snapshots` | those of `sequencer` |
//! | A dead leader costs a client one timeout, or the election if that takes longer | `[[expect.window]]` | `failover-time` |
//! | A read at any server does not wait for the timeout of a dead follower | `[[expect.window]]` | `follower-reads` |
//! | Writes resume while the leader's disk stalls | `[[expect.window]]` | `leader-stall` |
//!
//! # Log time
//!
//! Each entry has a time, which the leader computes when it proposes the entry. The state machine gets this *log time*
//! as [`At::now`], the same at every replica. Leases, timeouts and deadlock detection of replicated systems use this
//! time, and never a clock.
//!
//! The log time promises:
//!
//! - It begins at zero with the log and never goes back. Snapshots contain it, so it survives restarts and changes of
//!   the leader.
//! - It never runs faster than clocks. Between two entries of one leader it advances by the leader's monotonic clock;
//!   between the last entry of one leader and the first entry of the next it does not advance. So a lease of ten
//!   seconds of the log time lasts *at least* ten seconds of real time, up to the drift of the leader's clock. Steps
//!   of wall clocks have no effect.
//!
//! It does not promise:
//!
//! - That it advances by itself. It does not advance while no entry is proposed. The next entry of the same leader
//!   makes up for the pause; the first entry of a new leader does not. A lease ends with the first entry whose time is
//!   past its end, so it may end late, and never early.
//! - That all replicas see a time at the same moment. A replica that lags behind sees it later.
//!
//! A state machine sees the time only when a command is applied. If an action is due at a time without a client's
//! request, the leader proposes it: a task on each server submits a command periodically while its replica leads
//! ([`Replica::while_leading`], [`Replica::submit`]). A submitted query also advances the time, without a session.
//!
//! # Sources
//!
//! Sessions, their expiry by the log time, and queries without log entries: Ongaro, "Consensus: Bridging Theory and
//! Practice", 2014, sections 6.3 and 6.4; the size of the log at which to make a snapshot: section 5.1.3. Stored
//! replies to repeated requests: Liskov and Cowling, "Viewstamped Replication Revisited", 2012, section 4.

mod client;
mod clients;
mod cluster;
pub mod events;
mod leadership;
mod monitor;
mod notes;
mod options;
pub mod replacement;
mod replica;
pub mod service;
mod session;
mod session_table;
#[cfg(not(seedbed_real))]
pub mod testing;
mod watchdog;

use std::fmt::Debug;
use std::time::Duration;

pub use client::{Client, Timeouts};
pub use clients::Clients;
pub use cluster::{PORT, Params, SERVER, servers};
pub use leadership::{Leadership, Stopped};
pub use notes::Executed;
pub use options::{Options, Reads};
pub use raft::Id;
use raft::Index;
pub use replica::{MAX_COMMAND_BYTES, Replica, SubmitError};
use serde::Serialize;
use serde::de::DeserializeOwned;
pub use session::{Limits, Outcome, Request, Sessions};
pub use session_table::{Session, SessionTable};

/// For [`params!`]; not part of the interface.
#[doc(hidden)]
pub mod private {
    pub use kit::args;
    pub use raft::Config;

    pub use crate::options::conflict;
}

/// A value for the log, the network and snapshots.
pub trait Data: Clone + Debug + Eq + Serialize + DeserializeOwned + 'static {}

impl<T: Clone + Debug + Eq + Serialize + DeserializeOwned + 'static> Data for T {}

/// The index and the time of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct At {
    /// The index of the command's entry. It is unique and ascends from command to command, so it can be an id or a
    /// fencing token.
    pub index: Index,
    /// The time since the beginning of the log. It never decreases: see the [module](self).
    pub now: Duration,
}

/// A replicated state.
///
/// The state may be of any size: snapshots divide it into [`Chunks`](seedbed::codec::Chunks). No command is applied
/// while a snapshot is written; queries are answered. A loaded state must have the `Debug` text of the saved one: a
/// check compares the two, to find fields that a snapshot loses.
pub trait StateMachine: Data {
    /// A command changes the state.
    type Command: Data;
    /// The reply to a command.
    type Reply: Data;
    /// A query reads the state.
    type Query: Data;
    /// The answer to a query.
    type Answer: Data;

    /// Executes a command. The new state and the reply must depend on nothing but the old state, `at` and the command:
    /// no clock except [`At::now`], no random draws, no order of hash maps.
    fn apply(&mut self, at: &At, command: Self::Command) -> Self::Reply;

    /// Answers a query.
    fn query(&self, query: &Self::Query) -> Self::Answer;

    /// The leader's reply to a command without a session that needs no entry, because the applied state would refuse
    /// it. By default every command gets an entry.
    ///
    /// This is an optimisation. A command that is refused here may be accepted when it is sent again, and
    /// [`StateMachine::apply`] must judge each command anew, since other commands come before it.
    fn refuses(&self, command: &Self::Command) -> Option<Self::Reply> {
        let _ = command;
        None
    }

    /// A hash of the state, which is compared between replicas after each command. So it should be cheap. By default
    /// only the executed commands are compared. For a small state, use [`digest_of`].
    fn digest(&self) -> u64 {
        0
    }
}

/// A [digest](StateMachine::digest) of a whole state. It hashes the fields and not their encoding, so a field that a
/// snapshot omits makes a difference.
pub fn digest_of(state: &impl std::hash::Hash) -> u64 {
    std::hash::BuildHasher::hash_one(&rustc_hash::FxBuildHasher, state)
}
