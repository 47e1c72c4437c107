//! The disk watchdog: a leader whose disk stalls transfers its leadership.
//!
//! Raft commits without the leader's disk (thesis, section 10.2.1), but a replica applies nothing while it writes or
//! loads a snapshot. Its heartbeats go on, so no follower would take over. TiKV likewise evicts the leaders of a store
//! whose disk is slow.

use std::pin::pin;

use raft::driver::Raft;
use seedbed::{planted, reachable, time};

/// Awaits disk work that blocks the state machine. After each election timeout, a leader transfers its leadership if
/// its log has fallen behind too. Otherwise the snapshot is merely large, or the other disks are no better.
pub(crate) async fn watch<T>(raft: &Raft, work: impl Future<Output = T>) -> T {
    let election_timeout = raft.config().tick.duration() * raft.config().election_ticks as u32;
    let mut work = pin!(work);
    if planted!("rsm.stalled-leader-stays") {
        return work.await;
    }
    loop {
        if let Ok(result) = time::timeout(election_timeout, work.as_mut()).await {
            return result;
        }
        if let Some(voter) = raft.faster_voter() {
            reachable!("rsm: a leader whose disk stalls transfers its leadership");
            raft.transfer_leadership(voter);
        }
    }
}
