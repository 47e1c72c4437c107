//! Tests a distributed system in one Rust function, on the code that ships.
//!
//! A *cluster test* starts nodes, injects faults, and calls your own client library. It runs in Seedbed's deterministic
//! simulator, with unmodified tokio and std, real threads and files, and virtual time. Any failure replays exactly from
//! its seed.
//!
//! # Setup
//!
//! This crate contains no simulator, so it builds quickly. `cargo test` hands each test to the command `dst`, which
//! must be in `PATH`, or be named by the variable `DST`. In a copy of Seedbed's source at `SEEDBED`:
//!
//! ```text
//! cargo install --locked --profile dev --path SEEDBED/tools/cli
//! cargo add --dev seedbed-test --path SEEDBED/sim/cluster
//! ```
//!
//! The tests run on x86-64 Linux with glibc, and are ignored on other hosts.
//!
//! # A first test
//!
//! A test is a function with the attribute [`#[cluster]`](macro@cluster). Its body runs on a node of its own, and acts
//! as the client.
//!
//! ```
//! use seedbed_test::{Cluster, cluster};
//! use tokio::net::{TcpListener, TcpStream};
//!
//! async fn serve() -> std::io::Result<()> {
//!     let listener = TcpListener::bind("0.0.0.0:7000").await?;
//!     loop {
//!         listener.accept().await?;
//!     }
//! }
//!
//! #[cluster]
//! async fn a_server_comes_back(cluster: Cluster) {
//!     let a = cluster.node("a", serve);
//!     let outage = cluster.kill(a);
//!     assert!(TcpStream::connect("a:7000").await.is_err());
//!     outage.heal();
//!     assert!(TcpStream::connect("a:7000").await.is_ok());
//! }
//! # fn main() {}
//! ```
//!
//! # Nodes
//!
//! A [`Node`] is a simulated computer with its own memory, disk and clock. [`Cluster::node`] starts the test's
//! executable again on it, at the given function, and [`Cluster::command`] starts any other program, such as
//! PostgreSQL. Nodes reach each other by name, so a server must listen on `0.0.0.0`, and not on `127.0.0.1`.
//!
//! A node shares no memory with the test. Its function therefore cannot capture variables, and gets its settings from
//! [`Cluster::node_with`]. A crash destroys its statics, and the next boot calls the function again.
//!
//! # Faults
//!
//! There are three ways to inject faults. Each returns a [`Fault`], which lasts until it is [healed](Fault::heal).
//!
//! **One fault at each point** suits a short test of the happy path, and is the best way to begin.
//! [`Cluster::fault_points`] lists the messages, the calls on files and the [`cancellable`] awaits of a marked part. It
//! then repeats the test with one fault at each of them. The marked part may fail, and the assertions after it judge
//! what is left.
//!
//! ```
//! # use seedbed_test::{Cluster, FaultPoints, cluster};
//! # async fn serve() {}
//! # async fn deposit(amount: u64) -> std::io::Result<()> { Ok(()) }
//! # async fn balance() -> u64 { 0 }
//! # async fn a_deposit_counts_once(cluster: Cluster) {
//! cluster.node("bank", serve);
//! let faults = cluster.fault_points(FaultPoints::new());
//! match faults.during(async { Ok(deposit(10).await?) }).await {
//!     Some(()) => assert_eq!(balance().await, 10),
//!     None => assert!(balance().await <= 10),
//! }
//! # }
//! ```
//!
//! **A swarm** finds the bugs that need several faults. [`Cluster::swarm`] injects a different random mix for each
//! seed, so the test must keep its clients working for several seconds, and needs many seeds:
//! `#[cluster(seeds = 100)]`.
//!
//! **A named fault** tests a situation that you have in mind. Each is a
//! [method of `Cluster`](Cluster#named-faults), and begins at once, after a delay, or at a [`Trigger`]:
//!
//! ```
//! # use seedbed_test::{Cluster, Node, Trigger};
//! # fn test(cluster: Cluster, a: Node, b: Node, c: Node) {
//! let split = cluster.partition(a, [b, c]);
//! cluster.when(Trigger::syscall_exit("rename").on(b)).crash_restart(b);
//! # }
//! ```
//!
//! # Thresholds and rare paths
//!
//! A seed makes few operations, so it never reaches code behind a large threshold. [`knob!`] lowers one in some seeds,
//! and [`buggify!`] takes an unusual path now and then. Code that ships takes both from the crate `seedbed-buggify`,
//! which has no dependencies, and no effect outside a cluster test.
//!
//! # Checks
//!
//! A test fails if it returns an error, if any of its threads or tasks panics, or if a node panics or exits. So
//! `assert!` works on nodes too, except right after the disk error of a fault point. Beyond that:
//!
//! | item | checks |
//! |---|---|
//! | [`History`] | that concurrent operations fit a [`Model`], such as a linearizable store or serializable transactions |
//! | [`Window`] | the latency, the throughput and the outages around a fault |
//! | [`Cluster::invariant`] | a property of the events that all nodes [`emit`] |
//! | [`always!`] | a condition, with the keys that `dst explain` should follow if it is false |
//! | [`sometimes!`] | that some run reaches the situation that the test is written for |
//!
//! With the feature `check`, `Model::custom` checks a history against a model of your own.
//!
//! A test that has checked nothing does not pass, for example if no operation of its history succeeds, or if a trigger
//! never fires. A misuse, such as booting a running node, panics at the caller's line.
//!
//! # Reaching into a node
//!
//! A node can [`expose`] a handle to its state, with which the test can [call](Cluster::call) functions there. Such a
//! call bypasses the network and its faults.
//!
//! ```
//! # use std::sync::Arc;
//! # use std::sync::atomic::{AtomicU64, Ordering};
//! # use seedbed_test::{Cluster, expose};
//! # async fn serve(requests: Arc<AtomicU64>) {}
//! # async fn test(cluster: Cluster) -> std::io::Result<()> {
//! let a = cluster.node("a", || async {
//!     let requests = Arc::new(AtomicU64::new(0));
//!     expose(requests.clone());
//!     serve(requests).await
//! });
//! let count = cluster.call(a, (), |requests: Arc<AtomicU64>, ()| requests.load(Ordering::SeqCst)).await?;
//! assert_eq!(count, 0);
//! # Ok(())
//! # }
//! ```
//!
//! [`Cluster::client`] runs a function on a further node and returns its result, [`Cluster::watch`] waits for a message
//! or a system call, and [`Cluster::wait_for`] waits for an event.
//!
//! # Running and debugging
//!
//! | to do this | use |
//! |---|---|
//! | run one other seed, or more seeds | `DST_SEED=7 cargo test`, `DST_SEEDS=500 cargo test` |
//! | see the output of all nodes and the faults, with virtual times | `cargo test -- --nocapture` |
//! | turn on the logs of the nodes | `RUST_LOG=debug cargo test -- --nocapture` |
//! | pass further variables to the test and its nodes | `DST_ENV=REGION,TOKEN cargo test` |
//! | raise the limits of a run, in CPU time or in virtual time | `DST_TIMEOUT=5m cargo test`, `DST_VIRTUAL_TIMEOUT=3h cargo test` |
//! | limit the parallel runs of each test | `DST_JOBS=2 cargo test` |
//! | search in parallel, try all fault points, and preempt threads at locks | `dst test` |
//!
//! A failure prints a line that begins with `dst replay`. With `explain` in place of `replay`, the command shows the
//! events that led to the failure. With `shrink`, it removes needless faults, and with `retest`, it tells whether a
//! change has fixed the bug.
//!
//! The Seedbed book, in `SEEDBED/tools/book`, has a tutorial ("Testing a service in Rust"), a longer guide ("Writing
//! cluster tests"), and a comparison of the calls ("Coming from turmoil or madsim").

// A new field or variant must not break users, so each exception states its reason.
#![warn(clippy::exhaustive_enums, clippy::exhaustive_structs)]

#[doc(hidden)]
pub mod assertion;
mod calls;
mod cancel;
mod channel;
mod cluster;
#[allow(clippy::exhaustive_enums, clippy::exhaustive_structs, reason = "only the macro names these types")]
mod entry;
mod events;
mod failpoints;
mod faults;
mod history;
mod host;
mod json;
mod marks;
mod node;
mod panics;
mod portable;
#[doc(hidden)]
pub mod probe;
mod settings;
mod trigger;
#[allow(clippy::exhaustive_structs, reason = "a quantity is one number")]
mod units;

pub use calls::{Call, CallError, Reply, expose};
pub use cancel::{Cancelled, cancellable};
pub use cluster::Cluster;
pub use entry::Outcome;
#[doc(hidden)]
pub use entry::Test;
pub use events::emit;
pub use faults::{Fault, Injector};
pub use history::{History, Limit, Model, Operation, Window, model};
pub use marks::PartError;
pub use node::{Node, Nodes};
pub use seedbed_buggify::{buggify, knob};
#[cfg(feature = "check")]
pub use seedbed_check::linearizable;
/// Turns a function that takes a [`Cluster`] into a test. It may be `async`, and may return a `Result`.
///
/// `cargo test` runs one seed, or as many as `#[cluster(seeds = 20)]` says. The variable `DST_SEEDS` replaces that
/// number, `DST_SEED` chooses the first seed, and `DST` is the path of `dst` if that is not in `PATH`. On other hosts
/// than x86-64 Linux with glibc, the test is ignored.
///
/// ```
/// #[seedbed_test::cluster(seeds = 20)]
/// fn a_client_has_a_result(cluster: seedbed_test::Cluster) -> std::io::Result<()> {
///     assert_eq!(cluster.client("adder", || 1 + 2).blocking_wait()?, 3);
///     Ok(())
/// }
/// # fn main() {}
/// ```
pub use seedbed_test_macros::cluster;
pub use settings::{Affected, Clock, Disk, DnsAnswer, FaultPoints, FileSystem, Link, MessageFault, Swarm};
pub use trigger::{Message, Syscall, Trigger, Watch};
pub use units::{Bytes, BytesPerSecond, PerSecond, Sectors, Times};
