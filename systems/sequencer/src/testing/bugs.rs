//! The planted bugs of `rsm` and its clients, the oracles that may report them, and the scenarios that find them.

use seedbed::{Manifest, System};

pub(super) fn declare<S: System>(m: &mut Manifest<S>) {
    m.planted("rsm.leader-gives-up-when-busy").breaks(["always:sequencer.leader-executes"]).found_by("swarm", 20);
    m.planted("rsm.old-state-kept-while-loading").breaks(["always:sequencer.one-copy"]).found_by("swarm", 80);
    m.planted("rsm.any-replica-answers").breaks(["fresh-queries", "linearizable"]).found_by("swarm", 15);
    m.planted("rsm.short-term-ends-the-watch").breaks(["always:sequencer.leader-task-stays"]).found_by("swarm", 50);
    // Delays.
    m.planted("retry.silence-forgotten").breaks(["expect:latency"]).found_by("failover-time", 30);
    m.planted("retry.reads-not-hedged").breaks(["expect:p90", "expect:p99"]).found_by("follower-reads", 10);
}
