//! The planted bugs, the oracles that may report them, and the scenarios that find them.

use seedbed::{Manifest, System};

pub(super) fn declare<S: System>(m: &mut Manifest<S>) {
    m.planted("lock.anyone-releases").breaks(["mutual-exclusion"]).found_by("expiry", 100).found_by("swarm", 1_500);
    m.planted("lock.lease-from-reply").breaks(["mutual-exclusion"]).found_by("expiry", 5).found_by("swarm", 150);
    m.planted("rsm.log-time-is-uptime")
        .breaks(["log-time", "mutual-exclusion"])
        .found_by("reboots", 10)
        .found_by("swarm", 40);
    m.planted("lock.tokens-reused")
        .breaks(["mutual-exclusion", "tokens-ascend"])
        .found_by("expiry", 5)
        .found_by("swarm", 5);
    // Delays.
    m.planted("retry.silence-forgotten").breaks(["expect:latency"]).found_by("failover-time", 30);
    m.planted("rsm.stalled-leader-stays").breaks(["expect:latency"]).found_by("leader-stall", 10);
}
