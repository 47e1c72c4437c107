//! A lock service: leases in the log time, with fencing tokens.
//!
//! A lock is granted for a *lease*. It is free again when its holder releases it or the lease expires, so a holder that
//! crashes does not block the lock for ever. Each grant has a *fencing token*, larger than all before it. The protected
//! resource must reject a token that is smaller than one that it has seen: a holder that was paused may act on an
//! expired lease.
//!
//! This system is the template of a system on [`rsm`]: a state machine, a client, a workload, a check, planted bugs, a
//! swarm and a scenario.
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | No client believes in a lease while another does, if clocks run within [`table::CLOCK_DRIFT`] | [`checks::MutualExclusion`](testing::checks::MutualExclusion) | `expiry` |
//! | Tokens of a lock ascend in the order of its grants | [`checks::MutualExclusion`](testing::checks::MutualExclusion) | `expiry` |
//! | No token is given twice, and tokens ascend in real-time order | [`checks::TokensAscend`](testing::checks::TokensAscend) | `swarm` |
//! | A lease lasts its time although the clocks of servers start again after a power loss | `rsm::testing::checks::LogTime` | `reboots` |
//! | All replicas end a lease at the same entry | `raft::testing::checks::SameState` | `swarm` |
//! | A lock whose holder crashed is granted again | [`workload::each`](testing::workload::each), the final workload: it ends when the client has held each lock | `swarm` |
//! | A dead leader costs a client one timeout, or the election if that takes longer | `[[expect.window]]` | `failover-time` |
//! | Writes resume while the leader's disk stalls | `[[expect.window]]` | `leader-stall` |
//!
//! Gray and Cheriton, "Leases: An Efficient Fault-Tolerant Mechanism for Distributed File Cache Consistency", 1989;
//! Burrows, "The Chubby Lock Service for Loosely-Coupled Distributed Systems", 2006, section 2.4 (sequencers).

pub mod client;
pub mod events;
mod system;
pub mod table;
#[cfg(not(seedbed_real))]
pub mod testing;

pub use rsm::Params;
pub use system::Lock;
#[cfg(not(seedbed_real))]
pub use testing::system;
