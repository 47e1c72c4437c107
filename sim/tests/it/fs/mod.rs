//! Disks: the guarantees of files, crash outcomes, latencies, and faults.

mod blocking;
mod budget;
mod c_files;
mod crash;
mod damage;
mod extremes;
mod faults;
mod file_systems;
mod files;
mod model;
mod names;
mod outside;
mod queue;
mod ranges;
mod real;
mod recorded;
mod space;
mod status;
mod std_files;
mod survives;
mod syncs;
mod units;
