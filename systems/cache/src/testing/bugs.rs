//! The planted bugs, the oracles that may report them, and the scenarios that find them.

use seedbed::{Manifest, System};

pub(super) fn declare<S: System>(m: &mut Manifest<S>) {
    m.planted("cache.sharer-forgotten")
        .breaks(["copies-listed", "latest-value", "single-writer"])
        .found_by("contention", 15)
        .found_by("swarm", 15);
    m.planted("cache.recalls-not-awaited")
        .breaks(["copies-listed", "latest-value", "single-writer"])
        .found_by("overtaken", 15)
        .found_by("swarm", 30);
    m.planted("cache.recalled-grant-taken")
        .breaks(["copies-listed", "latest-value", "single-writer", "always"])
        .found_by("overtaken", 15)
        .found_by("swarm", 60);
    m.planted("cache.duplicate-recall-not-detected")
        .breaks(["latest-value", "single-writer", "always"])
        .found_by("overtaken", 15)
        .found_by("swarm", 60);
    m.planted("cache.stale-write-back-accepted")
        .breaks(["copies-listed", "latest-value", "valid-reads"])
        .found_by("evictions", 15)
        .found_by("swarm", 60);
    m.planted("cache.lease-from-reply")
        .breaks(["copies-listed", "latest-value", "single-writer"])
        .found_by("leases", 15)
        .found_by("swarm", 15);
    m.planted("cache.lease-ignored")
        .breaks(["latest-value", "single-writer", "always"])
        .found_by("leases", 15)
        .found_by("swarm", 60);
    m.planted("cache.dirty-line-dropped").breaks(["latest-value"]).found_by("evictions", 15).found_by("swarm", 15);
    m.planted("cache.restarts-at-once")
        .breaks(["copies-listed", "latest-value", "single-writer"])
        .found_by("directory-crash", 15)
        .found_by("swarm", 60);
    m.planted("cache.room-made-only-at-request").breaks(["always"]).found_by("swarm", 60);

    m.planted("cache.released-before-flushed")
        .breaks(["locks-cover", "linearizable"])
        .found_by("write-back-contention", 15)
        .found_by("write-back-swarm", 15);
    m.planted("cache.locks-end-with-leases")
        .breaks(["locks-cover", "linearizable"])
        .found_by("write-back-crashes", 15)
        .found_by("write-back-swarm", 60);
    m.planted("cache.late-records-taken")
        .breaks(["locks-cover", "linearizable"])
        .found_by("write-back-leases", 30)
        .found_by("write-back-lease-swarm", 30);
    m.planted("cache.versions-ignored")
        .breaks(["always", "linearizable"])
        .found_by("write-back-crashes", 15)
        .found_by("write-back-swarm", 80);
    m.planted("cache.trimmed-before-flushed")
        .breaks(["always", "linearizable"])
        .found_by("write-back-crashes", 15)
        .found_by("write-back-swarm", 60);
    m.planted("cache.unknown-append-ignored")
        .breaks(["locks-cover", "linearizable"])
        .found_by("write-back-unknown", 15)
        .found_by("write-back-lease-swarm", 60);
    m.planted("cache.session-from-reply")
        .breaks(["locks-cover", "linearizable", "single-writer"])
        .found_by("write-back-lease-swarm", 15);
    m.planted("cache.replayed-log-is-kept")
        .breaks(["locks-cover"])
        .found_by("write-back-crashes", 15)
        .found_by("write-back-swarm", 15);
    m.planted("cache.session-without-locks-is-kept").breaks(["liveness"]).found_by("write-back-swarm", 15);
    m.planted("cache.snapshot-rounds-leases").breaks(["same-state"]).found_by("write-back-swarm", 100);

    m.planted("cache.delete-at-another-server")
        .breaks(["one-server"])
        .found_by("gutter", 15)
        .found_by("look-aside-swarm", 15);
    m.planted("cache.stale-fill")
        .breaks(["bounded-staleness"])
        .found_by("stale-fills", 15)
        .found_by("look-aside-swarm", 500);
    m.planted("cache.hits-renew-values")
        .breaks(["bounded-staleness", "valid-reads"])
        .found_by("gutter", 15)
        .found_by("look-aside-swarm", 300);
    m.planted("cache.old-copy-taken")
        .breaks(["bounded-staleness"])
        .found_by("cold-cluster", 15)
        .found_by("look-aside-swarm", 500);
    m.planted("cache.tokens-repeat")
        .breaks(["unique-numbers", "bounded-staleness"])
        .found_by("restarts", 15)
        .found_by("look-aside-swarm", 50);
    m.planted("cache.restart-unnoticed")
        .breaks(["liveness"])
        .found_by("restarts", 150)
        .found_by("look-aside-swarm", 500);
    // Delays.
    m.planted("retry.silence-forgotten").breaks(["expect:latency"]).found_by("failover-time", 30);
}
