//! The planted bugs, the oracles that may report them, and the scenarios that find them.

use seedbed::{Manifest, System};

pub(super) fn declare<S: System>(m: &mut Manifest<S>) {
    // Ownership.
    m.planted("shardkv.served-before-arrival")
        .breaks(["served-by-owner"])
        .found_by("partition", 15)
        .found_by("swarm", 15);
    m.planted("shardkv.commands-after-giving-up")
        .breaks(["handover", "served-by-owner", "one-owner"])
        .found_by("partition", 15)
        .found_by("swarm", 25);
    m.planted("shardkv.reads-after-giving-up").breaks(["served-by-owner"]).found_by("reads", 20).found_by("swarm", 55);
    m.planted("shardkv.ownership-checked-when-proposed")
        .breaks(["shard-model", "served-by-owner", "handover"])
        .found_by("lost-replies", 25)
        .found_by("swarm", 100);
    m.planted("shardkv.configuration-skipped")
        .breaks(["configurations-in-order"])
        .found_by("operators", 15)
        .found_by("swarm", 15);
    m.planted("shardkv.adopted-in-the-middle")
        .breaks(["shard-model", "handover"])
        .found_by("partition", 15)
        .found_by("swarm", 15);
    m.planted("shardkv.all-shards-wait").breaks(["served-by-owner"]).found_by("group-down", 15).found_by("swarm", 15);
    // Moves.
    m.planted("shardkv.sessions-not-moved").breaks(["handover"]).found_by("lost-replies", 15).found_by("swarm", 15);
    m.planted("shardkv.deleted-before-acknowledgement")
        .breaks(["handover"])
        .found_by("partition", 15)
        .found_by("swarm", 15);
    m.planted("shardkv.behind-taken-for-installed")
        .breaks(["handover"])
        .found_by("partition", 15)
        .found_by("swarm", 15);
    m.planted("shardkv.silence-taken-for-installed")
        .breaks(["handover"])
        .found_by("long-outage", 100)
        .found_by("swarm", 720);
    m.planted("shardkv.late-part-installed")
        .breaks(["linearizable", "shard-model", "executed-once"])
        .found_by("sessions", 35)
        .found_by("swarm", 150);
    m.planted("shardkv.snapshot-without-migration")
        .breaks(["always", "same-state"])
        .found_by("snapshots", 15)
        .found_by("swarm", 80);
    m.planted("shardkv.sent-to-the-wrong-group").breaks(["held-once"]).found_by("join-leave", 15).found_by("swarm", 15);
    m.planted("shardkv.never-forgotten")
        .breaks(["shard-model", "liveness:main", "liveness:final"])
        .found_by("join-leave", 15)
        .found_by("swarm", 15);
    // The controller.
    m.planted("shardkv.moves-more-than-needed").breaks(["balanced"]).found_by("join-leave", 15).found_by("swarm", 15);
    m.planted("shardkv.replicas-balance-differently")
        .breaks(["balanced"])
        .found_by("controller-crash", 15)
        .found_by("swarm", 15);
    m.planted("shardkv.weights-ignored").breaks(["balanced"]).found_by("weights", 15).found_by("swarm", 55);
    m.planted("shardkv.lost-update")
        .breaks(["controller-model", "always"])
        .found_by("operators", 15)
        .found_by("swarm", 15);
    m.planted("shardkv.load-counted-twice").breaks(["load-counted-once"]).found_by("reports", 20).found_by("swarm", 25);
    m.planted("shardkv.moves-without-bound")
        .breaks(["controller-model", "moves-bounded"])
        .found_by("reports", 45)
        .found_by("swarm", 500);
    m.planted("shardkv.moves-while-unsettled")
        .breaks(["controller-model", "moves-bounded"])
        .found_by("reports", 100)
        .found_by("swarm", 300);
    m.planted("shardkv.pins-outlive-join").breaks(["balanced"]).found_by("operators", 15).found_by("swarm", 30);
    // Clients.
    m.planted("shardkv.refusal-empties-cache")
        .breaks(["client-rules"])
        .found_by("stale-cache", 15)
        .found_by("swarm", 15);
    // Members.
    m.planted("rsm.spare-founds-a-cluster")
        .breaks(["election-safety", "quorums"])
        .found_by("members", 30)
        .found_by("swarm", 30);
    // Sessions.
    m.planted("shardkv.floor-not-moved").breaks(["handover"]).found_by("sessions", 15).found_by("swarm", 15);
    m.planted("shardkv.floor-goes-back")
        .breaks(["shard-model", "executed-once"])
        .found_by("sessions", 15)
        .found_by("swarm", 80);
    m.planted("shardkv.new-session-elsewhere")
        .breaks(["client-rules", "linearizable"])
        .found_by("lost-replies", 15)
        .found_by("swarm", 65);
    m.planted("shardkv.ended-session-comes-back")
        .breaks(["shard-model", "executed-once"])
        .found_by("sessions", 15)
        .found_by("swarm", 30);
    // Delays.
    m.planted("retry.silence-forgotten").breaks(["expect:p90"]).found_by("follower-reads", 5);
    m.planted("retry.reads-not-hedged").breaks(["expect:p90", "expect:p99"]).found_by("follower-reads", 10);
}
