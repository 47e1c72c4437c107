//! The planted bugs, the oracles that may report them, and the scenarios that find them.

use seedbed::{Manifest, System};

pub(super) fn declare<S: System>(m: &mut Manifest<S>) {
    m.planted("ring.write-replaces-all")
        .breaks(["always:ring.write-replaces-what-was-seen"])
        .found_by("partition", 15)
        .found_by("swarm", 15);
    m.planted("ring.repair-replaces")
        .breaks(["always:ring.merge-is-a-join"])
        .found_by("partition", 15)
        .found_by("swarm", 15);
    m.planted("ring.virtual-nodes-counted").breaks(["placement"]).found_by("partition", 15).found_by("swarm", 25);
    m.planted("ring.load-bound-exceeded").breaks(["placement:load"]).found_by("members-swarm", 50);
    m.planted("ring.acknowledged-before-sync")
        .breaks(["always:ring.synced-before-applied"])
        .found_by("power-loss", 15)
        .found_by("swarm", 15);
    m.planted("ring.unknown-reported-as-done").breaks(["nothing-lost"]).found_by("partition", 15).found_by("swarm", 30);
    m.planted("retry.refusal-resets-backoff").breaks(["expect:ops_failed"]).found_by("slow-swarm", 5);
    m.planted("ring.non-monotonic-reads")
        .breaks(["session-guarantees"])
        .found_by("partition", 30)
        .found_by("swarm", 500);
    m.planted("ring.own-writes-forgotten")
        .breaks(["session-guarantees"])
        .found_by("partition", 15)
        .found_by("swarm", 20);
    m.planted("ring.reads-up-to-a-loss")
        .breaks(["restored-state", "unique-writes", "acknowledged-on-quorum"])
        .found_by("power-loss", 100)
        .found_by("rot-swarm", 30);
    m.planted("ring.snapshot-forgets-requests").breaks(["restored-state:requests"]).found_by("swarm", 80);
    m.planted("ring.hint-dropped").breaks(["safe-deletion:hint"]).found_by("hinted-handoff", 15).found_by("swarm", 30);
    m.planted("ring.dots-reused").breaks(["unique-writes:dot"]).found_by("hinted-handoff", 15).found_by("swarm", 30);
    m.planted("ring.executes-again").breaks(["unique-writes:request"]).found_by("deletes", 15).found_by("swarm", 200);
    m.planted("ring.tombstones-purged-early")
        .breaks(["safe-deletion:tombstone"])
        .found_by("deletes", 15)
        .found_by("swarm", 80);
    m.planted("ring.purge-overtakes-hints").breaks(["safe-deletion:tombstone"]).found_by("catch-up-swarm", 60);
    m.planted("ring.anti-entropy-only-pulls").breaks(["anti-entropy"]).found_by("swarm", 15);
    m.planted("ring.strict-quorum-counts-fallbacks")
        .breaks(["always:ring.fallbacks-replace-silent-owners", "always:ring.write-has-quorum"])
        .found_by("strict", 15)
        .found_by("swarm", 40);
    m.planted("ring.suspicion-never-refuted")
        .breaks(["always:ring.later-entries-win"])
        .found_by("partition", 15)
        .found_by("swarm", 15);
    m.planted("ring.old-suspicion-counts").breaks(["always:ring.suspects-die-at-the-timeout"]).found_by("swarm", 20);
    m.planted("ring.leaves-with-its-keys")
        .breaks(["safe-deletion:all", "always:ring.status-changes-when-due"])
        .found_by("members", 15)
        .found_by("members-swarm", 15);
    m.planted("ring.reads-skip-next-owners")
        .breaks([
            "always:ring.all-owners-are-asked",
            "always:ring.read-has-quorum",
            "always:ring.complete-read-has-all-owners",
        ])
        .found_by("strict-members", 15)
        .found_by("members-swarm", 15);
    m.planted("ring.counts-after-data-loss")
        .breaks(["acknowledged-on-quorum"])
        .found_by("strict-wipe", 5)
        .found_by("catch-up-swarm", 15);
    m.planted("ring.restart-forgets-data-loss").breaks(["acknowledged-on-quorum"]).found_by("catch-up-swarm", 60);
    m.planted("ring.catches-up-from-one-owner")
        .breaks(["acknowledged-on-quorum"])
        .found_by("strict-wipe", 15)
        .found_by("catch-up-swarm", 60);
    m.planted("ring.forgotten-requests-executed").breaks(["unique-writes:request"]).found_by("catch-up-swarm", 80);
    m.planted("ring.snapshots-keep-purged-values")
        .breaks(["no-resurrection"])
        .found_by("lost-log", 15)
        .found_by("catch-up-swarm", 600);
    m.planted("ring.reads-wait-for-all").breaks(["expect:p90"]).found_by("slow-replica", 5);
    m.planted("ring.writes-wait-for-all").breaks(["expect:p50"]).found_by("slow-replica", 5);
    m.planted("ring.admits-everything").breaks(["expect:ok"]).found_by("../large/ring/overload", 10);
    m.planted("ring.old-views-accepted")
        .breaks(["always:ring.other-views-are-refused"])
        .found_by("strict-members", 15)
        .found_by("members-swarm", 30);
    m.planted("ring.only-the-changing-node-transfers")
        .breaks(["always:ring.transfer-reaches-next-owners", "acknowledged-on-quorum"])
        .found_by("strict-members", 15)
        .found_by("members-swarm", 15);
}
