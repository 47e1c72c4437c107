//! Deterministic simulation testing for distributed systems.
//!
//! Seedbed runs a whole cluster in one thread, and simulates its clocks, scheduling, network, disks and randomness. A
//! scenario file describes the workloads and the faults to inject, such as crashes and partitions. A seed determines
//! the entire execution, so any failure can be replayed exactly.
//!
//! Use this crate to write a system in Rust against the simulator, or to run simulations from `cargo test`. To test an
//! unmodified executable, you need only the `dst` command, and to test a service on tokio from `cargo test`, the crate
//! `seedbed-test`. The Seedbed book has a tutorial for each.
//!
//! # Setup
//!
//! For the simulator, this crate must be compiled with `--cfg madsim`, which enables the parts of the `madsim`
//! crate that make the standard library's clocks and hash keys deterministic. Without the flag, the build stops with an
//! error. Set it in the file `.cargo/config.toml` of your package or workspace:
//!
//! ```toml
//! [target.'cfg(any(true, seedbed))']
//! rustflags = "--cfg madsim"
//!
//! [build]
//! rustdocflags = ["--cfg", "madsim"]
//! ```
//!
//! That condition always holds, and lets Cargo join the flag with those of your other `[target]` tables. If the
//! environment variable `RUSTFLAGS` is set, Cargo ignores them all, so add the flag there instead:
//!
//! ```sh
//! RUSTFLAGS="$RUSTFLAGS --cfg madsim" cargo test
//! ```
//!
//! `dst new system NAME` generates a crate that already has this configuration.
//!
//! To run unmodified executables on the nodes of your system, add the crate `seedbed-programs`.
//!
//! # Overview
//!
//! **Code that runs on a node** uses these modules instead of tokio and std:
//!
//! | items | purpose |
//! |---|---|
//! | [`time`], [`task`], [`sync`], [`select!`], [`rand`] | clocks and timers, tasks, channels and locks, randomness |
//! | [`net`], [`rpc`], [`fs`], [`codec`] | datagrams, TCP, RPC, files, serialization |
//! | [`collections`] | an ordered map and an ordered set that compile quickly |
//! | [`node`], [`group`], [`node_local!`], [`NodeId`], [`Addr`] | the cluster, and per-node state |
//! | [`mod@event`], [`probe`] | events, assertions, failpoints and planted bugs |
//! | [`boundary`] | which C library calls are simulated, and which are refused |
//!
//! **To define a system**, declare its roles, workloads and checks, and write tests for it:
//!
//! | items | purpose |
//! |---|---|
//! | [`System`], [`Manifest`], [`Topology`], [`system`] | roles, nodes, selectors and planted bugs |
//! | [`Client`], [`history`], [`OpError`], [`Phase`] | workloads, and the history of their operations |
//! | [`key_value`] | ready-made workloads and retries for a key/value store |
//! | [`check`], [`models`], [`ensure!`], [`violation!`] | invariants, checks of histories and of crash states |
//! | [`metric`] | consistency latency, recovery time, load balance |
//! | [`#[seedbed::test]`](test), [`scenario_tests!`], [`testing`] | running functions and scenarios in `cargo test` |
//! | [`simulate`], [`Simulation`], [`Sim`], [`fault`] | tests that control a simulation directly, without a scenario |
//! | [`Time`], [`Size`], [`Rate`], [`Latency`] | values with units, for settings |
//!
//! **To build a tool**, run scenarios and read their results:
//!
//! | items | purpose |
//! |---|---|
//! | [`Scenario`], [`scenario`], [`validate`] | parse and validate scenario files |
//! | [`DynSystem`] | a type-erased system and its description |
//! | [`run()`], [`RunOptions`], [`Report`], [`Failure`], [`FailureKind`], [`Counters`] | run a scenario with a seed |
//! | [`trace`] | record the events of a run |
//! | [`Mutation`], [`seed`] | mutate the environment of a run, derive random streams |
//!
//! A scenario file is parsed into a [`Scenario`], which a seed turns into a plan. The simulator executes the plan in a
//! *world* (the simulated cluster), and records a trace and a history of client operations. The checks then evaluate
//! the history, and the result is a [`Report`].
//!
//! # A first system
//!
//! In the following example, a server keeps a register in memory, and clients read and write it. The scenario
//! (`examples/register.toml` in this crate) crashes the server. The server loses acknowledged writes, and the
//! linearizability check reports the bug.
//!
//! ```
#![doc = include_str!("../examples/register.rs")]
//! ```
//!
//! `dst new system NAME` generates a crate with a similar system, ready to build and sweep. Pass a system to
//! `seedbed_tools::main` to get your own `dst` command, with `sweep`, `replay` and the other subcommands. To measure
//! consistency latency as well, add one line to `describe`; see [`metric`].
//!
//! # Real processes
//!
//! The code on a node also runs outside the simulator, on tokio, with real clocks, sockets and files. Compile it with
//! `--cfg seedbed_real`, as the alias `cargo real` does, and pass the system to `seedbed::real::Executable`. That build
//! has the modules in the first table above, [`key_value`], and the part of [`System`] that declares settings and
//! roles. Put workloads and checks behind `#[cfg(not(seedbed_real))]`. See "Running a system for real" in the book.
//!
//! # Existing code
//!
//! Code that uses `std::fs`, threads, sockets or tokio needs no changes. With the crate `seedbed-programs`, it runs as
//! a *program*, whose system calls are redirected to the simulated disk, network and clocks of its node. The directory
//! `systems/adapters` of Seedbed's repository tests SQLite, redb and other libraries in this way, and contains a
//! reusable workload and checks for storage engines.
//!
//! # Rules for code under test
//!
//! Native code under test is ordinary async Rust. It uses `seedbed::time`, `seedbed::task`, `seedbed::net`,
//! `seedbed::rpc`, `seedbed::fs`, `seedbed::rand`, `seedbed::sync`, [`select!`] and [`node_local!`] instead of tokio
//! and std. `Instant::now`, `SystemTime::now` and the iteration order of `HashMap` are deterministic inside a run, but
//! the two functions return the simulator's clock rather than the node's. The order of a `HashMap` is
//! not the same on x86-64 and on ARM, so a system that depends on it replays a seed only on the same architecture. The
//! types of [`collections`] have the same order everywhere.
//!
//! A call that would reach the host (files, sockets, threads, child processes, or a sleep in real time) fails the run.
//! The failure reports the call, its caller and what to use instead. The table in [`boundary`] lists which calls are
//! simulated, which are refused, and which a sweep can only detect.
//!
//! `tokio::time` and `tokio::spawn` are not supported. Statics work, but all nodes share them, and runs that depend on
//! them must be isolated, which is slower. The Clippy configuration `systems/clippy.toml` in Seedbed's repository
//! detects several such calls at compile time.
//!
//! # Crate structure
//!
//! This crate only re-exports items. They are implemented in the following crates, each of which depends only on crates
//! further down in the table:
//!
//! | crate | contents |
//! |---|---|
//! | `seedbed-harness` | systems, scenarios, runs and their verdicts |
//! | `seedbed-core` | the simulator: time, tasks, network, disks and faults |
//! | `seedbed-check`, `seedbed-platform` | the history checkers; safe interfaces to the operating system |

#[cfg(seedbed_real)]
#[path = "real.rs"]
mod backend;
#[cfg(not(seedbed_real))]
#[path = "simulated.rs"]
mod backend;

pub use ::check::models;
pub use backend::*;
pub use seedbed_core::api::local::NodeLocal;
pub use seedbed_core::api::{event, fs, group, net, node, probe, rand, rpc, sync, task, time};
pub use seedbed_core::base::{
    Addr, Capacity, Date, GroupId, Iops, Latency, NodeId, Offset, OpError, Rate, Size, Stamp, Time, codec, collections,
    seed,
};
pub use seedbed_core::{
    always, buggify, ensure, event, node_local, observe, planted, reachable, select, sometimes, violation,
};
pub use seedbed_harness::{NoArgs, Topology, key_value};
