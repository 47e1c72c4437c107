//! The planted bugs, the oracles that may report them, and the scenarios that find them.

use seedbed::{Manifest, System};

pub(super) fn declare<S: System>(m: &mut Manifest<S>) {
    m.planted("pb.no-backup-ack")
        .breaks(["linearizable", "replicas-agree", "always:pb.backup-misses-nothing"])
        .found_by("crash-primary", 5)
        .found_by("swarm", 5);
    m.planted("kit.sessions-count-boots")
        .breaks(["linearizable", "liveness"])
        .found_by("wiped-clients", 20)
        .found_by("swarm", 300);
    m.planted("pb.view-before-ack")
        .breaks(["view-order", "primary-has-state", "linearizable"])
        .found_by("view-service-crash", 5)
        .found_by("swarm", 5);
    m.planted("pb.ready-before-transfer")
        .breaks(["primary-has-state", "linearizable", "replicas-agree"])
        .found_by("new-backup", 45)
        .found_by("swarm", 150);
    m.planted("pb.transfer-without-sessions")
        .breaks(["state-restored", "linearizable"])
        .found_by("new-backup", 5)
        .found_by("swarm", 10);
    m.planted("pb.transfer-beside-operations")
        .breaks(["state-restored", "linearizable", "replicas-agree", "always:pb.backup-misses-nothing"])
        .found_by("new-backup", 6)
        .found_by("swarm", 20);
    m.planted("pb.operations-side-by-side")
        .breaks(["linearizable", "replicas-agree", "always:pb.backup-misses-nothing"])
        .found_by("concurrent-clients", 5)
        .found_by("swarm", 5);
    m.planted("pb.stale-read").breaks(["linearizable"]).found_by("deposed-primary", 5).found_by("swarm", 800);
    m.planted("pb.read-only-after-failover").breaks(["liveness"]).found_by("crash-primary", 5).found_by("swarm", 10);
    m.planted("pb.backup-serves")
        .breaks(["one-server-per-view", "linearizable", "replicas-agree"])
        .found_by("concurrent-clients", 41)
        .found_by("swarm", 50);
    m.planted("pb.empty-keeps-role")
        .breaks(["failover", "linearizable", "replicas-agree", "primary-has-state"])
        .found_by("rolling-restarts", 10)
        .found_by("swarm", 20);
    m.planted("pb.downtime-is-silence").breaks(["failover"]).found_by("undisturbed", 5).found_by("swarm", 15);
    m.planted("pb.old-ping-deposes").breaks(["failover"]).found_by("swarm", 1500);
    m.planted("pb.view-not-durable")
        .breaks(["state-restored", "view-order", "one-server-per-view", "linearizable", "primary-has-state"])
        .found_by("view-service-crash", 5)
        .found_by("swarm", 20);
    m.planted("pb.trusts-read-only").breaks(["state-restored", "view-order"]).found_by("aborts-swarm", 40);
    m.planted("pb.ready-not-saved").breaks(["state-restored"]).found_by("view-service-crash", 5).found_by("swarm", 15);
}
