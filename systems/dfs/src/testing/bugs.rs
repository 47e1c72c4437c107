//! The planted bugs, the oracles that may report them, and the scenarios that find them.

use seedbed::{Manifest, System};

pub(super) fn declare<S: System>(m: &mut Manifest<S>) {
    m.planted("dfs.writes-after-its-lease").breaks(["one-primary"]).found_by("leases", 15).found_by("swarm", 20);
    m.planted("dfs.leases-forgotten").breaks(["one-primary"]).found_by("leases", 15).found_by("swarm", 30);
    m.planted("dfs.stale-replicas-served")
        .breaks(["records-stay", "regular-reads", "liveness"])
        .found_by("cut-off", 60)
        .found_by("cut-off-swarm", 150);
    m.planted("dfs.checksums-not-verified")
        .breaks(["records-stay", "regular-reads"])
        .found_by("rot", 15)
        .found_by("swarm", 300);
    m.planted("dfs.acked-before-sync")
        .breaks(["replicas-recover", "records-stay", "regular-reads"])
        .found_by("power-loss", 15)
        .found_by("swarm", 80);
    m.planted("dfs.acked-without-a-member").breaks(["on-all-members"]).found_by("crashes", 15).found_by("swarm", 150);
    m.planted("dfs.lost-replica-recreated-empty")
        .breaks(["regular-reads", "records-stay", "liveness"])
        .found_by("lost-disks", 300)
        .found_by("swarm", 1_500);
    m.planted("dfs.lost-records-ignored")
        .breaks(["replicas-recover", "regular-reads", "records-stay"])
        .found_by("log-rot", 300)
        .found_by("swarm", 600);
    m.planted("dfs.copy-on-write-forgotten")
        .breaks(["regular-reads", "liveness"])
        .found_by("snapshots", 15)
        .found_by("swarm", 80);
    m.planted("dfs.snapshot-without-revoking")
        .breaks(["regular-reads"])
        .found_by("snapshots", 15)
        .found_by("swarm", 300);
    m.planted("dfs.snapshot-not-counted")
        .breaks(["regular-reads", "liveness"])
        .found_by("snapshots", 15)
        .found_by("swarm", 60);
    m.planted("dfs.stale-copy-joins")
        .breaks(["nothing-stale-served", "regular-reads", "records-stay"])
        .found_by("lost-disks", 150)
        .found_by("swarm", 5_000);
    m.planted("dfs.copies-while-written")
        .breaks(["nothing-stale-served", "regular-reads", "records-stay"])
        .found_by("lost-disks", 60)
        .found_by("swarm", 150);
    m.planted("dfs.heartbeat-lease-from-reply")
        .breaks(["nothing-stale-served", "records-stay", "regular-reads"])
        .found_by("late-answers", 15)
        .found_by("cut-off-swarm", 300);
    m.planted("dfs.too-few-members-left")
        .breaks(["always:dfs.enough-members-stay"])
        .found_by("copies", 15)
        .found_by("swarm", 150);
    m.planted("dfs.copies-never-given-up").breaks(["always:dfs.replicas-are-restored"]).found_by("dead-swarm", 15);
    m.planted("dfs.replayed-not-synced")
        .breaks(["replicas-recover", "damage-has-a-cause"])
        .found_by("power-loss", 150)
        .found_by("swarm", 1_500);
    m.planted("dfs.write-error-is-damage").breaks(["damage-has-a-cause"]).found_by("full-swarm", 15);
    m.planted("dfs.location-cache-never-expires")
        .breaks(["regular-reads"])
        .found_by("snapshots", 300)
        .found_by("swarm", 800);
    m.planted("dfs.copies-without-the-source").breaks(["liveness"]).found_by("copy-on-write-swarm", 400);
    m.planted("dfs.readded-member-stays-excluded").breaks(["liveness"]).found_by("new-chunks-swarm", 250);
    m.planted("dfs.appends-without-its-replica")
        .breaks(["records-stay", "regular-reads", "on-all-members"])
        .found_by("moves-swarm", 450);
    m.planted("dfs.placement-never-repaired").breaks(["placement"]).found_by("zones", 30).found_by("swarm", 300);
    m.planted("dfs.surplus-ignores-zones")
        .breaks(["always:dfs.only-surplus-is-dropped"])
        .found_by("zones", 60)
        .found_by("swarm", 150);
    m.planted("dfs.version-not-logged").breaks(["replicas-recover"]).found_by("power-loss", 15).found_by("swarm", 80);
    m.planted("dfs.lost-log-ignored").breaks(["replicas-recover"]).found_by("lost-directories-swarm", 100);
    m.planted("dfs.lost-files-ignored")
        .breaks(["replicas-recover", "damage-has-a-cause"])
        .found_by("lost-directories-swarm", 100);
    // Delays.
    m.planted("retry.silence-forgotten").breaks(["expect:latency"]).found_by("failover-time", 30);
}
