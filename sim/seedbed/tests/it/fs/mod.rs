//! Disks: the guarantees of files, crash outcomes, latencies, and faults.

mod budget;
mod crash;
mod damage;
mod extremes;
mod faults;
mod file_systems;
mod files;
mod model;
mod names;
mod program;
mod queue;
mod ranges;
mod real;
mod recorded;
mod snapshots;
mod space;
mod status;
mod survives;
mod syncs;
mod units;
mod wipes;
