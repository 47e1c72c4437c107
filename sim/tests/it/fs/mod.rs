//! Disks: what files promise, what a crash leaves, how long operations take, and how disks fail.

mod blocking;
mod budget;
mod c_files;
mod crash;
mod damage;
mod faults;
mod files;
mod model;
mod queue;
mod real;
mod space;
mod std_files;
mod survives;
mod syncs;
mod units;
