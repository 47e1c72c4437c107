//! The planted bugs, the oracles that may report it, and the scenarios that find
//! it.

use seedbed::{Manifest, System};

pub(super) fn declare<S: System>(m: &mut Manifest<S>) {
    votes_and_terms(m);
    replication(m);
    snapshots(m);
    memberships(m);
    reads(m);
    // Delays.
    m.planted("retry.silence-forgotten").breaks(["expect:outage"]).found_by("failover-time", 30);
    m.planted("retry.reads-not-hedged").breaks(["expect:p90", "expect:p99"]).found_by("follower-reads", 10);
}

fn votes_and_terms<S: System>(m: &mut Manifest<S>) {
    m.planted("raft.wiped-server-is-new")
        .breaks(["durability", "durable-vote", "monotonic"])
        .found_by("wipe", 5)
        .found_by("swarm", 300);
    m.planted("raft.server-without-log-is-new")
        .breaks(["durability", "durable-vote", "monotonic"])
        .found_by("lost-directories", 25)
        .found_by("swarm", 1_200);
    m.planted("raft.vote-not-persisted")
        .breaks(["durable-vote", "election-safety"])
        .found_by("voters", 5)
        .found_by("swarm", 10);
    m.planted("raft.vote-before-sync")
        .breaks(["durable-vote", "monotonic", "election-safety"])
        .found_by("voters", 5)
        .found_by("swarm", 50);
    m.planted("raft.candidate-before-sync")
        .breaks(["durable-vote", "monotonic", "election-safety"])
        .found_by("voters", 5)
        .found_by("swarm", 55);
    m.planted("raft.term-not-persisted")
        .breaks(["monotonic", "durable-vote"])
        .found_by("power-loss", 8)
        .found_by("swarm", 200);
    m.planted("raft.votes-twice")
        .breaks(["always:raft.votes-by-the-rules", "durable-vote", "election-safety"])
        .found_by("elections", 8)
        .found_by("swarm", 14);
    m.planted("raft.vote-forgotten-on-step-down")
        .breaks(["always:raft.votes-by-the-rules", "durable-vote", "election-safety"])
        .found_by("elections", 15)
        .found_by("swarm", 17);
    m.planted("raft.vote-ignores-last-term")
        .breaks(["always:raft.votes-by-the-rules", "leader-completeness", "state-machine-safety"])
        .found_by("figure-8", 24)
        .found_by("swarm", 150);
    m.planted("raft.vote-ignores-last-index")
        .breaks(["always:raft.votes-by-the-rules", "leader-completeness", "state-machine-safety"])
        .found_by("flapping", 130)
        .found_by("swarm", 50);
    m.planted("raft.denied-vote-resets-the-timer")
        .breaks(["always:raft.election-in-time"])
        .found_by("timers", 7)
        .found_by("swarm", 25);
    m.planted("raft.stale-append-resets-the-timer")
        .breaks(["always:raft.election-in-time"])
        .found_by("timers", 18)
        .found_by("swarm", 70);
    m.planted("raft.grant-keeps-the-timer")
        .breaks(["always:raft.no-early-election"])
        .found_by("timers", 6)
        .found_by("swarm", 20);
    m.planted("raft.candidate-ignores-the-leader")
        .breaks(["always:raft.follows-the-leader", "always:raft.accepts-matching-appends"])
        .found_by("timers", 36)
        .found_by("swarm", 50);
    m.planted("raft.reply-terms-ignored")
        .breaks(["always:raft.follows-terms", "liveness"])
        .found_by("timers", 11)
        .found_by("swarm", 30);
    m.planted("raft.stale-vote-counts")
        .breaks(["quorums:elected", "election-safety"])
        .found_by("long-delays", 230)
        .found_by("swarm", 500);
    m.planted("raft.half-is-a-quorum")
        .breaks(["always:raft.pre-vote-first", "quorums:elected", "election-safety", "committed-on-disks"])
        .found_by("even", 5)
        .found_by("swarm", 30);
}

fn replication<S: System>(m: &mut Manifest<S>) {
    m.planted("raft.restored-log-counts-as-committed")
        .breaks(["always:raft.starts-with-its-disk"])
        .found_by("power-loss", 5)
        .found_by("swarm", 15);
    m.planted("raft.append-before-sync")
        .breaks(["committed-on-disks", "leader-completeness", "monotonic", "transfer-target-up-to-date"])
        .found_by("slow-disk", 5)
        .found_by("swarm", 5);
    m.planted("raft.leader-counts-unsynced")
        .breaks(["committed-on-disks", "leader-completeness"])
        .found_by("slow-disk", 5)
        .found_by("swarm", 10);
    m.planted("raft.commits-earlier-terms")
        .breaks(["always:raft.commits-own-term", "leader-completeness", "state-machine-safety"])
        .found_by("figure-8", 30)
        .found_by("swarm", 50);
    m.planted("raft.late-append-truncates")
        .breaks([
            "always:raft.truncates-only-conflicts",
            "committed-on-disks",
            "leader-completeness",
            "panic",
            "liveness",
        ])
        .found_by("unreliable", 30)
        .found_by("swarm", 18);
    m.planted("raft.acks-unmatched-entries")
        .breaks(["committed-on-disks", "leader-completeness", "ordering", "liveness", "panic"])
        .found_by("figure-8-unreliable", 150)
        .found_by("swarm", 500);
    m.planted("raft.early-append-acked")
        .breaks(["always:raft.keeps-acknowledged-entries", "committed-on-disks"])
        .found_by("unreliable", 5)
        .found_by("swarm", 70);
    m.planted("raft.match-index-from-next-index")
        .breaks(["always:raft.match-is-acknowledged", "committed-on-disks", "leader-completeness"])
        .found_by("unreliable", 5)
        .found_by("swarm", 7);
    m.planted("raft.heartbeat-without-log-check")
        .breaks(["always:raft.keeps-acknowledged-entries", "committed-on-disks", "state-machine-safety", "ordering"])
        .found_by("partitions", 9)
        .found_by("swarm", 30);
    m.planted("raft.inherited-entries-block-proposals")
        .breaks(["always:raft.back-pressure-is-exact"])
        .found_by("swarm", 200);
    m.planted("raft.no-fast-backup").breaks(["fast-backup"]).found_by("figure-8", 63).found_by("swarm", 620);
    m.planted("raft.proposes-during-transfer")
        .breaks(["always:raft.no-proposals-during-transfer"])
        .found_by("transfers", 5)
        .found_by("swarm", 35);
    m.planted("raft.transfer-before-caught-up")
        .breaks(["transfer-target-up-to-date"])
        .found_by("transfers", 6)
        .found_by("swarm", 50);
    m.planted("raft.stale-leader-accepted")
        .breaks([
            "leader-completeness",
            "state-machine-safety",
            "log-matching",
            "panic",
            "always:raft.election-in-time",
        ])
        .found_by("long-delays", 38)
        .found_by("swarm", 3_000);
}

fn snapshots<S: System>(m: &mut Manifest<S>) {
    m.planted("raft.snapshot-after-failed-sync")
        .breaks(["always:raft.restored-term-covers-the-log", "durability"])
        .found_by("failed-syncs-swarm", 110);
    m.planted("raft.lost-snapshot-unnoticed").breaks(["durability"]).found_by("lost-snapshots-swarm", 100);
    m.planted("raft.log-cut-before-snapshot")
        .breaks(["durability"])
        .found_by("snapshot-crash", 670)
        .found_by("swarm", 1500);
    m.planted("raft.snapshot-acked-before-sync")
        .breaks(["durability"])
        .found_by("lagging-follower", 14)
        .found_by("swarm", 450);
    m.planted("raft.snapshot-forgets-term")
        .breaks(["always:raft.reads-after-own-commit", "log-matching", "durability", "liveness"])
        .found_by("restarts", 17)
        .found_by("swarm", 25);
    m.planted("raft.snapshot-forgets-members")
        .breaks(["quorums:snapshot"])
        .found_by("members", 30)
        .found_by("swarm", 1_500);
    m.planted("raft.snapshot-index-off-by-one").breaks(["same-state"]).found_by("restarts", 12).found_by("swarm", 80);
    m.planted("raft.snapshot-state-ignored").breaks(["same-state"]).found_by("restarts", 12).found_by("swarm", 50);
    m.planted("raft.snapshot-reply-echoes-old-round")
        .breaks(["always:raft.replies-echo-rounds"])
        .found_by("snapshot-across-terms", 200)
        .found_by("swarm", 1_500);
    m.planted("raft.snapshot-part-stored-twice")
        .breaks(["always:raft.snapshots-arrive-whole"])
        .found_by("lagging-follower", 30)
        .found_by("swarm", 800);
    m.planted("raft.stale-snapshot-taken")
        .breaks(["state-machine-safety:back"])
        .found_by("lagging-follower", 14)
        .found_by("swarm", 300);
}

fn memberships<S: System>(m: &mut Manifest<S>) {
    m.planted("raft.joint-is-one-majority")
        .breaks(["quorums:elected", "committed-on-disks"])
        .found_by("members-half-sent", 17)
        .found_by("swarm", 300);
    m.planted("raft.members-change-in-one-step")
        .breaks(["quorums:disjoint"])
        .found_by("members", 11)
        .found_by("swarm", 150);
    m.planted("raft.members-not-rolled-back")
        .breaks(["always:raft.memberships-are-in-the-log", "quorums", "committed-on-disks", "liveness"])
        .found_by("members-half-sent", 100)
        .found_by("swarm", 480);
    m.planted("raft.learners-count").breaks(["committed-on-disks"]).found_by("learners", 6).found_by("swarm", 120);
}

fn reads<S: System>(m: &mut Manifest<S>) {
    m.planted("raft.read-without-quorum")
        .breaks(["always:raft.reads-are-confirmed", "fresh-reads", "ordered:stale"])
        .found_by("isolated-leader", 8)
        .found_by("swarm", 30);
    m.planted("raft.read-before-own-commit")
        .breaks(["always:raft.reads-after-own-commit", "fresh-reads", "ordered:stale"])
        .found_by("new-leader-reads", 43)
        .found_by("swarm", 25);
    m.planted("raft.read-joins-an-earlier-round")
        .breaks(["always:raft.reads-are-confirmed", "fresh-reads", "ordered:stale"])
        .found_by("transfers", 8)
        .found_by("swarm", 30);
    m.planted("raft.read-numbers-reused")
        .breaks(["fresh-reads", "ordered:stale"])
        .found_by("long-delays", 900)
        .found_by("swarm", 1400);
    m.planted("raft.lease-ignores-drift")
        .breaks(["always:raft.reads-are-confirmed", "fresh-reads", "ordered:stale"])
        .found_by("leases", 30)
        .found_by("swarm", 300);
    m.planted("raft.lease-survives-transfer")
        .breaks(["always:raft.reads-are-confirmed", "fresh-reads", "ordered:stale"])
        .found_by("transfers", 8)
        .found_by("swarm", 80);
    m.planted("raft.lease-from-reply-time")
        .breaks(["always:raft.reads-are-confirmed", "fresh-reads", "ordered:stale"])
        .found_by("leases", 30)
        .found_by("swarm", 300);
    m.planted("raft.lease-forgotten-by-restart")
        .breaks(["always:raft.respects-the-lease", "fresh-reads", "ordered:stale"])
        .found_by("forgotten-leases", 11)
        .found_by("swarm", 30);
    m.planted("raft.missed-ticks-ignored")
        .breaks(["always:raft.reads-are-confirmed", "fresh-reads", "ordered:stale"])
        .found_by("leases", 30)
        .found_by("swarm", 500);
}
