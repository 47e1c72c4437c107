//! A sequencer: it hands out consecutive numbers. It is the conformance test of [`rsm`], as `journal` is that of
//! `storage`.
//!
//! Every other system uses a part of that library, and often hides a bug of the library by a retry of its own. The
//! sequencer uses all of the library, and checks each call against its documentation.
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | Each request gets one number, with a session or without | `linearizable`, `sequencer.executed-once` | `swarm` |
//! | A reply of any length belongs to its request | `sequencer.reply-fits` | `swarm` |
//! | A command gets the index and the time of its entry | [`LogTime`](rsm::testing::checks::LogTime) | `swarm` |
//! | A replica has one copy of its state | `sequencer.one-copy` | `swarm` |
//! | The leader's task runs in each term, once, and its commands are executed | `sequencer.leader-*` | `swarm` |
//! | Calls and watches outside the leader's task end as documented | `sequencer.watch-is-right`, `sequencer.calls-end-when-due`, `sequencer.only-leaders-execute` | `swarm` |
//! | A replica runs with its options | `sequencer.options-arrive` | `swarm` |
//! | Each request has its documented reply | `sequencer.replies-conform` | `conformance` |
//! | A reply "not executed" is certain | `linearizable`, `rsm.errors-have-reasons` | `single-attempts`, `deposed-leader` |
//! | Queries are answered during a snapshot | `[expect]` | `stalled-snapshot` |
//! | Neither hundreds of requests at once nor hours of the log time make a difference | all | `bursts`, `hours` |
//! | A replica starts again soon after a disk error, with no client's help | `[expect]` | `disk-errors` |
//! | A dead leader costs a client one timeout, or the election if that takes longer | `[[expect.window]]` | `failover-time` |
//! | A read at any server does not wait for the timeout of a dead follower | `[[expect.window]]` | `follower-reads` |
//!
//! Balakrishnan et al., "CORFU: A Shared Log Design for Flash Clusters", 2012, has such a service, without replicas.

mod callers;
mod params;
mod server;
mod state;
mod system;
#[cfg(not(seedbed_real))]
pub mod testing;

pub use params::Params;
pub use system::Sequencer;
#[cfg(not(seedbed_real))]
pub use testing::system;
