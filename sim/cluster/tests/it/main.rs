//! Cluster tests of a small server. They need `dst`, which `.ci/run cluster` builds and names.

mod fault_points;
mod faults;
mod liveness;
mod nodes;
mod panics;
mod reports;
mod server;
mod swarms;
mod transports;
mod windows;
