//! Tests a distributed system in one Rust function, on the code that ships.
//!
//! A *cluster test* starts nodes, injects faults, and calls your own client library. It runs in Seedbed's deterministic
//! simulator, with unmodified tokio and std, real threads and files, and virtual time. This crate contains no
//! simulator: `cargo test` hands the test to the installed command `dst`.
//!
//! ```
//! use std::net::{TcpListener, TcpStream};
//!
//! use seedbed_test::Cluster;
//!
//! fn serve() {
//!     TcpListener::bind("0.0.0.0:7000").unwrap().incoming().for_each(drop);
//! }
//!
//! #[seedbed_test::cluster]
//! fn a_server_comes_back(cluster: Cluster) {
//!     let a = cluster.node("a", serve);
//!     cluster.kill(a);
//!     assert!(TcpStream::connect("a:7000").is_err());
//!     cluster.boot(a);
//!     assert!(TcpStream::connect("a:7000").is_ok());
//! }
//! # fn main() {}
//! ```
//!
//! | item | purpose |
//! |---|---|
//! | [`Cluster`] | adds nodes, runs swarms, waits for events, and checks invariants |
//! | [`Injector`], [`Trigger`] | the faults, and the moments at which they strike |
//! | [`History`] | records operations for the checkers |
//! | [`Window`] | bounds latency, throughput and outages around a fault |
//! | [`emit`] | reports an event of a node |
//! | [`always!`] | an assertion that names its subjects for `dst explain` |
//!
//! A misuse, such as booting a running node, panics at the caller's line. See "Writing cluster tests" in the Seedbed
//! book.

#[doc(hidden)]
pub mod assertion;
mod cancel;
mod channel;
mod cluster;
mod entry;
mod events;
mod faults;
mod history;
mod host;
mod marks;
mod node;
mod panics;
mod settings;
mod trigger;
mod window;

pub use cancel::{Cancelled, cancellable};
pub use cluster::Cluster;
pub use entry::Outcome;
#[doc(hidden)]
pub use entry::Test;
pub use events::emit;
pub use faults::{Fault, Injector};
pub use history::{History, Model, Operation};
pub use marks::PartError;
pub use node::{Node, Nodes};
/// Turns a function that takes a [`Cluster`] into a test. It may be `async`, and may return a `Result`.
///
/// `cargo test` runs one seed, or as many as `#[cluster(seeds = 20)]` says. The variable `DST_SEEDS` replaces that
/// number, `DST_SEED` chooses the first seed, and `DST` is the path of `dst` if that is not in `PATH`. On other hosts
/// than x86-64 Linux with glibc, the test is ignored.
pub use seedbed_test_macros::cluster;
pub use settings::{Disk, DnsAnswer, FaultPoints, Link, MessageFault, Swarm};
pub use trigger::Trigger;
pub use window::{Limit, Times, Window};
