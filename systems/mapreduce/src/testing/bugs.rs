//! The planted bugs, the oracles that may report them, and the scenarios that find them.

use seedbed::{Manifest, System};

pub(super) fn declare<S: System>(m: &mut Manifest<S>) {
    m.planted("mapreduce.lost-outputs-ignored")
        .breaks(["liveness"])
        .found_by("lost-outputs", 15)
        .found_by("swarm", 300);
    m.planted("mapreduce.missing-outputs-left-out")
        .breaks(["same-as-sequential"])
        .found_by("lost-outputs", 15)
        .found_by("swarm", 150);
    m.planted("mapreduce.counters-added-again")
        .breaks(["same-as-sequential"])
        .found_by("lost-outputs", 150)
        .found_by("swarm", 1_500);
    m.planted("mapreduce.both-attempts-committed")
        .breaks(["committed-once"])
        .found_by("late-workers", 60)
        .found_by("swarm", 80);
    m.planted("mapreduce.dead-workers-trusted")
        .breaks(["always:mapreduce.work-counts", "expect", "liveness"])
        .found_by("dead-worker", 15)
        .found_by("swarm", 300);
    m.planted("mapreduce.damaged-outputs-used")
        .breaks(["same-as-sequential"])
        .found_by("rot", 15)
        .found_by("swarm", 1_500);
    m.planted("mapreduce.records-cut").breaks(["same-as-sequential"]).found_by("crashes", 15).found_by("swarm", 15);
    m.planted("mapreduce.newest-attempt-named")
        .breaks(["committed-once", "same-as-sequential", "liveness"])
        .found_by("late-workers", 150)
        .found_by("swarm", 300);
    m.planted("mapreduce.output-shared").breaks(["same-as-sequential"]).found_by("same-output-swarm", 150);
    m.planted("mapreduce.late-files-stay").breaks(["liveness"]).found_by("late-workers", 60).found_by("swarm", 80);
    m.planted("mapreduce.unknown-is-failed")
        .breaks(["always:mapreduce.failed-is-without-effect"])
        .found_by("lost-answers", 15)
        .found_by("swarm", 1_500);
    m.planted("mapreduce.temp-files-leak")
        .breaks(["always:mapreduce.one-draft"])
        .found_by("disks", 15)
        .found_by("swarm", 1_500);
    m.planted("mapreduce.slow-workers-used").breaks(["expect:latency"]).found_by("slow-worker", 15);
    m.planted("mapreduce.locality-ignored").breaks(["locality"]).found_by("no-failure", 15).found_by("swarm", 30);
    m.planted("mapreduce.outputs-not-synced").breaks(["outputs-stay"]).found_by("power-loss", 5).found_by("swarm", 5);
}
