//! The planted bugs, the oracles that may report them, and the scenarios that find them. Each protocol has a swarm of
//! its own, since they promise different things.

use seedbed::{Manifest, System};

pub(super) fn declare<S: System>(m: &mut Manifest<S>) {
    // The decision.
    m.planted("txn.aborts-unilaterally")
        .breaks(["atomic-commit"])
        .found_by("coordinator-crash", 15)
        .found_by("swarm", 15);
    m.planted("txn.undecided-is-aborted").breaks(["atomic-commit"]).found_by("leaders", 20).found_by("swarm", 15);
    m.planted("txn.decision-sent-before-logged")
        .breaks(["atomic-commit"])
        .found_by("coordinator-crash", 15)
        .found_by("swarm", 15);
    m.planted("txn.silence-is-a-yes")
        .breaks(["atomic-commit", "isolation", "always"])
        .found_by("participant-crash", 20)
        .found_by("swarm", 80);
    m.planted("txn.forgotten-too-early")
        .breaks(["atomic-commit"])
        .found_by("participant-crash", 15)
        .found_by("swarm", 150);
    m.planted("txn.forgotten-is-aborted").breaks(["isolation"]).found_by("coordinator-crash", 25).found_by("swarm", 80);
    m.planted("txn.deposed-commits").breaks(["atomic-commit"]).found_by("elected-again", 20).found_by("swarm", 1_500);
    // Locks.
    m.planted("txn.prepared-is-wounded").breaks(["locks-held"]).found_by("wound-wait", 15).found_by("swarm", 30);
    m.planted("txn.read-locks-released-at-prepare")
        .breaks(["locks-held", "isolation"])
        .found_by("leaders", 40)
        .found_by("swarm", 100);
    m.planted("txn.read-only-releases-early")
        .breaks(["isolation", "atomic-commit"])
        .found_by("leaders", 50)
        .found_by("swarm", 40);
    m.planted("txn.scan-locks-what-it-found")
        .breaks(["locks-held", "isolation"])
        .found_by("phantoms", 15)
        .found_by("swarm", 60);
    m.planted("txn.own-writes-not-read").breaks(["isolation"]).found_by("wound-wait", 15).found_by("swarm", 50);
    m.planted("txn.retry-loses-its-age").breaks(["oldest-first"]).found_by("wait-die", 15).found_by("swarm", 80);
    m.planted("txn.wounded-is-forgotten")
        .breaks(["two-phase-locking"])
        .found_by("late-requests", 20)
        .found_by("swarm", 150);
    // State without a symptom.
    m.planted("txn.all-keys-at-one-participant").breaks(["placement"]).found_by("wound-wait", 15).found_by("swarm", 15);
    m.planted("txn.snapshot-without-read-locks")
        .breaks(["same-state"])
        .found_by("participant-crash", 15)
        .found_by("swarm", 150);
    m.planted("txn.readers-never-expire").breaks(["liveness"]).found_by("swarm", 60);
    m.planted("txn.earlier-commits-never-end")
        .breaks(["liveness"])
        .found_by("coordinator-crash", 15)
        .found_by("swarm", 50);
    // Snapshots.
    m.planted("txn.last-committer-wins").breaks(["isolation"]).found_by("snapshot", 15).found_by("swarm", 150);
    m.planted("txn.snapshot-ignores-prepared").breaks(["isolation"]).found_by("long-fork", 15).found_by("swarm", 100);
    m.planted("txn.snapshot-from-any-leader")
        .breaks(["isolation"])
        .found_by("deposed-coordinator", 15)
        .found_by("swarm", 5_000);
    m.planted("txn.needed-version-forgotten")
        .breaks(["always", "isolation"])
        .found_by("old-versions", 15)
        .found_by("swarm", 80);
    m.planted("txn.horizon-goes-back").breaks(["always"]).found_by("old-versions", 30).found_by("swarm", 50);
    m.planted("txn.no-commit-wait").breaks(["isolation"]).found_by("clocks", 20).found_by("swarm", 200);
    // Three-phase commit.
    m.planted("txn.no-pre-commit")
        .breaks(["atomic-commit", "isolation"])
        .found_by("last-to-fail", 50)
        .found_by("three-phase-swarm", 50);
    m.planted("txn.pre-committed-aborts")
        .breaks(["atomic-commit", "isolation", "non-blocking"])
        .found_by("decided-and-gone", 40)
        .found_by("three-phase-swarm", 50);
    m.planted("txn.crash-forgotten")
        .breaks(["atomic-commit", "non-blocking", "isolation"])
        .found_by("last-to-fail", 15)
        .found_by("three-phase-swarm", 150);
    m.planted("txn.takeover-commits-at-once")
        .breaks(["non-blocking"])
        .found_by("partly-pre-committed", 50)
        .found_by("three-phase-swarm", 400);
    m.planted("txn.earlier-coordinator-obeyed")
        .breaks(["non-blocking"])
        .found_by("rivals", 100)
        .found_by("three-phase-swarm", 1_500);
    // Delays.
    m.planted("txn.leaders-forgotten").breaks(["expect:throughput"]).found_by("dead-follower", 10);
}
