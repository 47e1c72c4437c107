//! The planted bugs, the oracles that may report them, and the scenarios that find them: those of the store itself, and
//! those of `rsm`, which this system tests.

use seedbed::{Manifest, System};

pub(super) fn declare<S: System>(m: &mut Manifest<S>) {
    m.planted("kv.scan-in-pages").breaks(["linearizable"]).found_by("scans", 15).found_by("swarm", 800);
    m.planted("kv.swap-in-two-steps").breaks(["linearizable"]).found_by("scans", 15).found_by("swarm", 150);
    m.planted("kv.unknown-reported-as-failed").breaks(["linearizable"]).found_by("sessions", 15).found_by("swarm", 80);
    m.planted("kv.delete-keeps-overhead").breaks(["always:kv.size-is-exact"]).found_by("swarm", 20);
    m.planted("raft.server-without-log-is-new")
        .breaks(["durability", "durable-vote", "monotonic"])
        .found_by("lost-directories", 25)
        .found_by("swarm", 2_000);
    rsm(m);
    // Delays.
    m.planted("retry.silence-forgotten").breaks(["expect:latency"]).found_by("failover-time", 30);
    m.planted("retry.reads-not-hedged").breaks(["expect:p90", "expect:p99"]).found_by("follower-reads", 10);
    m.planted("rsm.stalled-leader-stays").breaks(["expect:latency"]).found_by("leader-stall", 10);
}

fn rsm<S: System>(m: &mut Manifest<S>) {
    // At-most-once execution.
    m.planted("rsm.executes-again")
        .breaks(["session-rules", "linearizable"])
        .found_by("one-key", 15)
        .found_by("swarm", 30);
    m.planted("rsm.reply-recomputed").breaks(["linearizable"]).found_by("lost-replies", 30).found_by("swarm", 80);
    m.planted("rsm.late-command-executed")
        .breaks(["session-rules", "linearizable"])
        .found_by("sessions", 40)
        .found_by("swarm", 500);
    m.planted("rsm.new-leader-forgets-replies")
        .breaks(["session-rules", "linearizable", "same-state"])
        .found_by("lost-replies", 15)
        .found_by("swarm", 80);
    m.planted("rsm.snapshot-without-replies")
        .breaks(["session-rules", "linearizable", "same-state"])
        .found_by("snapshots", 15)
        .found_by("swarm", 50);
    m.planted("rsm.client-counts-attempts")
        .breaks(["always:rsm.retries-are-repetitions", "linearizable"])
        .found_by("one-key", 15)
        .found_by("swarm", 15);
    // Sessions.
    m.planted("rsm.sessions-end-by-local-clock")
        .breaks(["session-rules", "same-state", "linearizable"])
        .found_by("sessions", 15)
        .found_by("swarm", 9);
    m.planted("rsm.ended-session-comes-back")
        .breaks(["session-rules", "linearizable"])
        .found_by("sessions", 15)
        .found_by("swarm", 50);
    m.planted("rsm.session-ids-reused")
        .breaks(["session-rules", "linearizable"])
        .found_by("sessions", 15)
        .found_by("swarm", 16);
    // Replies.
    m.planted("rsm.reply-before-commit")
        .breaks(["always:rsm.replies-come-from-the-log", "fresh-queries", "linearizable"])
        .found_by("partitions", 15)
        .found_by("swarm", 7);
    m.planted("rsm.replies-by-index")
        .breaks(["certain-outcomes", "linearizable", "always"])
        .found_by("reads", 30)
        .found_by("swarm", 150);
    // Queries.
    m.planted("rsm.any-replica-answers")
        .breaks(["fresh-queries", "linearizable"])
        .found_by("reads", 15)
        .found_by("swarm", 15);
    m.planted("rsm.leader-skips-read-index")
        .breaks(["fresh-queries", "linearizable"])
        .found_by("reads", 60)
        .found_by("swarm", 240);
    m.planted("rsm.answers-before-it-has-applied")
        .breaks(["always:rsm.reads-at-its-index", "linearizable"])
        .found_by("reads", 30)
        .found_by("swarm", 30);
    // Members.
    m.planted("rsm.spare-founds-a-cluster")
        .breaks(["election-safety", "quorums"])
        .found_by("members", 30)
        .found_by("swarm", 30);
    // Snapshots.
    m.planted("rsm.loaded-snapshot-is-under-way")
        .breaks(["always:rsm.log-is-bounded"])
        .found_by("snapshots", 15)
        .found_by("swarm", 80);
    m.planted("rsm.loaded-sessions-not-indexed")
        .breaks(["same-state:loaded"])
        .found_by("snapshots", 5)
        .found_by("swarm", 50);
    m.planted("rsm.disk-error-ends-applying")
        .breaks(["always:rsm.applies-while-raft-runs"])
        .found_by("slow-loads", 35)
        .found_by("swarm", 3_000);
    m.planted("rsm.stale-snapshot-state")
        .breaks(["session-rules", "same-state", "linearizable"])
        .found_by("snapshots", 15)
        .found_by("swarm", 50);
    m.planted("rsm.installed-state-ignored")
        .breaks(["session-rules", "same-state", "linearizable"])
        .found_by("snapshots", 15)
        .found_by("swarm", 50);
}
