//! Raft: a replicated log that survives the loss of any minority of its servers.
//!
//! This crate is example code, which the installed `dst` includes. Its API is unstable: any release may change it.
//!
//! Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm (Extended Version)", 2014 ("the paper";
//! sections and figures without a name are in the paper), and Ongaro, "Consensus: Bridging Theory and Practice", 2014
//! ("the thesis").
//!
//! # Promises
//!
//! A check in lower case is an assertion `raft.NAME` of the driver's runtime monitor, which checks each step of each
//! server.
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | The five properties of Figure 3 | [`ElectionSafety`](testing::checks::ElectionSafety), [`LeaderAppendOnly`](testing::checks::LeaderAppendOnly), [`LogMatching`](testing::checks::LogMatching), [`LeaderCompleteness`](testing::checks::LeaderCompleteness), [`StateMachineSafety`](testing::checks::StateMachineSafety), `commits-own-term`, `commits-only-matched-entries` | `figure-8` |
//! | Committed entries are on the disks of a quorum, while [a majority of the disks](testing::checks::MajorityOfDisks) is undamaged | [`CommittedOnDisks`](testing::checks::CommittedOnDisks), `match-is-acknowledged` | `power-loss` |
//! | A server votes once in a term, for an up-to-date log | [`DurableVote`](testing::checks::DurableVote), `votes-by-the-rules`, `follows-terms` | `voters` |
//! | A server keeps its entries, or finds its disk damaged and stops taking part | [`Durability`](testing::checks::Durability), `keeps-acknowledged-entries`, `truncates-only-conflicts` | `bit-rot`, `unreliable` |
//! | A server starts with the term, vote, log and membership of its disk, and with a snapshot of committed entries | [`Monotonic`](testing::checks::Monotonic), [`StateMachineSafety`](testing::checks::StateMachineSafety), `starts-with-its-disk`, `restored-log-is-contiguous`, `restored-term-covers-the-log` | `power-loss` |
//! | Reads are linearizable; with leases while clocks drift by at most [`Config::clock_drift`] | [`FreshReads`](testing::checks::FreshReads), `reads-are-confirmed`, `reads-after-own-commit`, `respects-the-lease` | `leases` |
//! | A server that has lost its log, or a snapshot that it needs, stays out | [`Durability`](testing::checks::Durability) | `lost-directories`, `lost-snapshots-swarm` |
//! | An election begins after one to two timeouts of silence | `no-early-election`, `election-in-time`, `heartbeats-in-time` | `timers` |
//! | A server that comes back deposes no leader | `pre-vote-first`, `only-voters-campaign` | `undisturbed` |
//! | A leader without a quorum steps down, and so does a removed leader | `steps-down-without-quorum`, `removed-leader-steps-down` | `isolated-leader`, `members` |
//! | A membership change ends as it was requested | [`Quorums`](testing::checks::Quorums), `membership-as-asked`, `one-change-at-a-time`, `new-voters-are-caught-up`, `leaves-joint-membership` | `members` |
//! | A transfer blocks proposals for one timeout at most | `transfer-ends`, `no-proposals-during-transfer` | `transfers` |
//! | Appends and uncommitted commands keep their limits | `appends-are-limited`, `back-pressure-is-exact` | `swarm` |
//!
//! A server that has [lost](seedbed::node::has_lost) its disk, its log or a snapshot that it needs has forgotten votes
//! or entries, so it does not start. Replace it by a new server, with a membership change: see
//! [`membership::Membership::step_to_replace`].
//!
//! # Modules
//!
//! [`messages`] defines the RPCs, [`core`] the state machine of a server. The `impl Core` blocks are split by topic
//! over `election`, `follower`, [`leader`], [`snapshot`] and [`read`]; they use [`log`], [`progress`], [`quorum`] and
//! [`membership`]. [`driver`] adds a clock, a network and a disk. Servers report [`events`] and [`notes`], which the
//! invariants in [`testing`] check. The system `raft` (in `systems/raft`) is the conformance test of this library, and
//! has the scenarios that the table names.
//!
//! # From the paper to the code
//!
//! | paper | code |
//! |---|---|
//! | Figure 2, State | [`core::Core`], [`messages::HardState`], [`log::Log`], [`progress::Progress`] |
//! | Figure 2, AppendEntries RPC | `follower`; [`log::Log::append_from_leader`] |
//! | Figure 2, RequestVote RPC | `election`; [`messages::Position::is_up_to_date`] |
//! | Figure 2, Rules for Servers | all servers: [`core::Core::step`]; candidates: `election`; leaders: [`leader`] |
//! | section 5.2, leader election | `election` |
//! | section 5.3, log replication | [`leader`], `follower`; fast backup: [`log::Log::next_index_after`] |
//! | section 5.4, safety | `election` (5.4.1); `Core::advance_commit_index` in [`leader`] (5.4.2) |
//! | section 6, membership changes | [`membership`], [`quorum::Joint`], [`leader`] |
//! | section 7 and Figure 13, InstallSnapshot RPC | [`snapshot`], [`log::Log::install`] |
//! | section 8, client interaction | [`read`]; duplicates: the library `rsm` |
//! | thesis 3.10, leadership transfer | [`leader`] |
//! | thesis 4.2.1, learners; 4.2.3, disruptive servers | [`membership`]; `Core::in_leader_lease` in `election` |
//! | thesis 6.2, check-quorum; 6.4, ReadIndex and leases | [`leader`]; [`read`] |
//! | thesis 9.6, pre-vote; 10.2.1, writing to the leader's disk in parallel | `election`; [`core::Core::wrote`] |
//!
//! # Differences from the paper
//!
//! - Replies wait in the core until the driver reports the write that they depend on ([`core::Core::wrote`]). The
//!   leader's own write runs in parallel with its messages and counts once it is durable (thesis, section 10.2.1).
//! - A refused append names the term and the first index of the conflict, so the leader skips a whole term at a time
//!   (the end of section 5.3; checked by [`FastBackup`](testing::checks::FastBackup)).
//! - The leader pipelines appends ([`progress`]), so a reply says up to which index the logs agree. A follower holds an
//!   append that overtook another one for a moment, instead of refusing it (`follower`).
//! - Memberships change by joint consensus (section 6), one change at a time, and only after the leader has committed
//!   an entry of its own term (checked by [`Quorums`](testing::checks::Quorums)). The same change adds, promotes and
//!   demotes learners.
//! - The receiver acknowledges each chunk of a snapshot, so a transfer resumes after lost messages or a change of
//!   leader.
//! - [`Config`] can switch off pre-vote, check-quorum, leader stickiness, the new leader's empty entry, forwarding and
//!   leases.
pub mod config;
pub mod core;
pub mod driver;
mod election;
pub mod events;
mod follower;
pub mod leader;
pub mod log;
pub mod membership;
pub mod messages;
pub mod notes;
pub mod progress;
pub mod quorum;
pub mod read;
pub mod snapshot;
#[cfg(not(seedbed_real))]
pub mod testing;
pub mod waiting;

pub use config::Config;
pub use messages::{Id, Index, Term};
