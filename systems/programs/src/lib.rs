//! Key/value servers that run as unmodified programs: those in `apps`. See the README.

mod apps;
mod clients;
mod disk;
mod workload;

use apps::{Axum, Sqlite, Threads, Tonic, Udp};

/// A system for each example.
pub fn systems() -> Vec<Box<dyn sim::DynSystem>> {
    vec![Box::new(Threads), Box::new(Axum), Box::new(Tonic), Box::new(Udp), Box::new(Sqlite), Box::new(disk::Disk)]
}
