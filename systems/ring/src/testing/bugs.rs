//! The planted bugs, the oracles that may report them, and the scenarios that find them.

use sim::{Manifest, System};

pub(super) fn declare<S: System>(m: &mut Manifest<S>) {
    m.planted("ring.write-replaces-all").breaks(["nothing-lost"]).found_by("partition", 15).found_by("swarm", 15);
    m.planted("ring.repair-replaces")
        .breaks(["nothing-lost", "always"])
        .found_by("partition", 15)
        .found_by("swarm", 15);
    m.planted("ring.virtual-nodes-counted").breaks(["always"]).found_by("partition", 15).found_by("swarm", 15);
    m.planted("ring.acknowledged-before-sync")
        .breaks(["nothing-lost"])
        .found_by("power-loss", 15)
        .found_by("swarm", 30);
    m.planted("ring.unknown-reported-as-done").breaks(["nothing-lost"]).found_by("partition", 15).found_by("swarm", 30);
    m.planted("ring.non-monotonic-reads")
        .breaks(["session-guarantees"])
        .found_by("partition", 30)
        .found_by("swarm", 300);
    m.planted("ring.own-writes-forgotten")
        .breaks(["session-guarantees"])
        .found_by("partition", 15)
        .found_by("swarm", 15);
    m.planted("ring.reads-up-to-a-loss")
        .breaks(["nothing-lost", "session-guarantees"])
        .found_by("power-loss", 60)
        .found_by("rot-swarm", 300);
    m.planted("ring.hint-dropped").breaks(["nothing-lost"]).found_by("hinted-handoff", 15).found_by("swarm", 100);
    m.planted("ring.dots-reused")
        .breaks(["nothing-lost", "always"])
        .found_by("hinted-handoff", 60)
        .found_by("swarm", 100);
    m.planted("ring.executes-again").breaks(["no-resurrection"]).found_by("deletes", 15).found_by("swarm", 100);
    m.planted("ring.tombstones-purged-early")
        .breaks(["no-resurrection"])
        .found_by("deletes", 15)
        .found_by("swarm", 300);
    m.planted("ring.strict-quorum-counts-fallbacks")
        .breaks(["fresh-reads"])
        .found_by("strict", 15)
        .found_by("swarm", 1_500);
    m.planted("ring.suspicion-never-refuted").breaks(["liveness"]).found_by("partition", 15).found_by("swarm", 15);
    m.planted("ring.leaves-with-its-keys").breaks(["nothing-lost"]).found_by("members", 15).found_by("swarm", 100);
}
