//! Deterministic simulation testing: a whole distributed system runs in one thread, and one seed is one execution.
//!
//! The simulator controls time, scheduling, network, disk and randomness. Scenario files inject crashes, partitions and
//! other faults. Any failure can be replayed exactly from its seed.
//!
//! # The map
//!
//! | module | contents |
//! |---|---|
//! | [`Simulation`], [`simulate`], [`host`] | a world that a test drives from outside |
//! | [`lab`] | experiments in such a world: run test code on nodes, wait for its value, cut nodes off |
//! | [`run()`], [`timeline`] | run a scenario with a seed, which gives a [`Report`]; print the plan of a seed |
//! | [`system`] | the interface of a system under test |
//! | [`time`], [`task`], [`net`], [`rpc`], [`fs`], [`rand`], [`sync`], [`node`], [`group`] | the world, for the code on a node |
//! | [`mod@event`], [`probe`] | events and assertions, reported by the code on a node |
//! | [`history`], [`check`], [`models`] | the history of client operations, and the checks of history and events |
//! | [`metric`] | consistency latency, recovery time, load balance |
//! | [`scenario`], [`fault`] | scenario files, and faults as data |
//! | [`Mutation`] | ways to weaken the world, which test the checks |
//! | [`trace`] | the digest, and the recorder of a run |
//! | [`Time`], [`Rate`], [`NodeId`], [`Phase`] .. | the vocabulary shared by all modules |
//! | [`seed`] | independent random streams from one seed |
//! | [`codec`] | encodes values as bytes and decodes them |
//! | [`boundary`] | what code under test can reach of the machine |
//!
//! Data flows one way: file → [`Scenario`] → [`scenario::Plan`] (with a seed) → world → trace and history → checks →
//! [`Report`].
//!
//! The folders of `sim/src` are floors. A folder imports only from the floors below it, and a test holds that.
//!
//! | floor | folders | contents |
//! |---|---|---|
//! | 9 | `run`, `host` | the programs that drive a world: a scenario's run, or a test |
//! | 8 | `scenario` | scenario files |
//! | 7 | `system` | the interface of a system under test |
//! | 6 | `metric` | the metrics of a run |
//! | 5 | `check`, `fault`, `boundary` | oracles; faults; the thread of a run and its C library |
//! | 4 | `api` | the modules that code on a node calls |
//! | 3 | `world` | joins the floor below into the state of one run |
//! | 2 | `kernel`, `devices`, `observation` | plain values: executor; network and disks; events, probes and history |
//! | 1 | `trace` | digest and recorder |
//! | 0 | `base` | vocabulary |
//!
//! # A first system
//!
//! The example below has a server with a register in memory, and clients that read and write it. Its scenario
//! (`sim/examples/register.toml`) crashes the server, which loses acknowledged writes, and the harness reports the bug.
//!
//! ```
#![doc = include_str!("../examples/register.rs")]
//! ```
//!
//! `cargo dst new system NAME` writes a crate of such a system, which builds and sweeps as it is. Pass a system to
//! `tools::main` to get a `dst` command with sweep, replay and the rest. One more line in `describe` measures the
//! consistency latency: see [`metric`].
//!
//! # Put your crate under test
//!
//! A crate that reads and writes files need not be changed: a storage engine, a log, a cache on disk, in Rust or in C.
//! Call it in [`task::blocking`]. There `std::fs` and the C library's file calls are answered by the disk of the node,
//! which loses power, is slow, runs full and fails as scenarios say, also in the middle of a call. [`task::block_on`]
//! waits there for the rest of the simulator. The table in [`boundary`] says which calls are answered, and which fail
//! the run by their names.
//!
//! 1. Write a system around the crate: a role that opens it in [`task::blocking`] and serves requests, and clients that
//!    send them.
//! 2. Say what must hold: that it opens after every crash, that nothing is lost that was acknowledged. Here a check of
//!    linearizability says so.
//! 3. Write a scenario that crashes the node (`sim/examples/number.toml`), and run it with many seeds.
//!
//! ```
#![doc = include_str!("../examples/number.rs")]
//! ```
//!
//! `systems/adapters` does the same for SQLite, redb and others, with a kit that has the node, the workload and the
//! checks for any storage crate. What does not fit: threads, and memory that is mapped from files.
//!
//! # Rules for code under test
//!
//! Other code under test is ordinary async Rust. It uses `sim::time`, `sim::task`, `sim::net`, `sim::rpc`, `sim::fs`,
//! `sim::rand`, `sim::sync`, [`select!`] and [`node_local!`] in place of tokio and std. std's `Instant::now`,
//! `SystemTime::now` and `HashMap` order are deterministic inside a run, but show the simulator's clock instead of the
//! node's. What would reach the machine itself (files, sockets, threads, child processes, a sleep in real time) fails
//! the run, and the failure names the call, its caller and what to use instead: the table in [`boundary`] says what is
//! virtual, what is refused, and what only a sweep with `--verify` finds. `tokio::time`, `tokio::spawn` and mutable
//! statics are not supported; the `clippy.toml` of the crate `systems` finds them before a run does.

#[cfg(not(madsim))]
compile_error!(
    "`sim` needs `--cfg madsim`. The workspace's .cargo/config.toml sets it, but RUSTFLAGS in the environment replaces \
     that: unset RUSTFLAGS, or add `--cfg madsim` to it."
);

// `event!` names the crate in an attribute, where `$crate` cannot stand.
extern crate self as sim;

mod api;
mod base;
pub mod boundary;
pub mod check;
mod devices;
pub mod fault;
mod host;
mod kernel;
pub mod metric;
mod observation;
mod run;
pub mod scenario;
pub mod system;
pub mod trace;
mod world;

pub use api::{event, fs, group, history, local, net, node, probe, rand, rpc, sync, task, time};
pub use base::{
    Addr, Capacity, Counters, Failure, GroupId, Iops, Latency, NodeId, Offset, Phase, Rate, Size, Stamp, Time, codec,
    seed,
};
pub use check::linearizable::models;
pub use history::OpError;
pub use host::lab::{Job, WaitError};
pub use host::simulation::{ConfigError, Simulated, Simulation, SimulationBuilder, simulate};
pub use host::{Injected, Sim};
pub use kernel::{CpuModel, LIVELOCK_POLLS, Policy};
pub use run::report::{Outcome, Report};
pub use run::reseed::{Reseed, Stream};
pub use run::timeline::{Planned, main_begins, timeline};
pub use run::{HistorySink, RunError, RunOptions, run, validate};
pub use scenario::parse::Scenario;
pub use system::{Client, Cluster, DynSystem, Manifest, NoArgs, System};
pub use world::Mutation;

/// For the macros of this crate; not part of its interface.
#[doc(hidden)]
pub mod private {
    pub use {linkme, serde, tokio};
}
