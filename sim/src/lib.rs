//! Deterministic simulation testing: a whole distributed system runs in one thread, and one seed is one execution.
//!
//! The simulator controls time, scheduling, network, disk and randomness. Scenario files inject crashes, partitions and
//! other faults. Any failure can be replayed exactly from its seed.
//!
//! # The interface
//!
//! **Code on a node** uses these modules in place of tokio and std:
//!
//! | items | purpose |
//! |---|---|
//! | [`time`], [`task`], [`sync`], [`select!`], [`rand`] | clocks and timers, tasks, channels and locks, randomness |
//! | [`net`], [`rpc`], [`fs`], [`codec`] | datagrams, TCP, RPC, files, serialization |
//! | [`collections`] | an ordered map and set that compile fast |
//! | [`node`], [`group`], [`node_local!`], [`NodeId`], [`Addr`] | the cluster, and per-node state |
//! | [`mod@event`], [`probe`] | events, assertions, failpoints and planted bugs |
//! | [`program`] | unmodified executables, with threads and sockets |
//! | [`boundary`] | which calls of the C library are simulated, and which are refused |
//!
//! **Authors of systems** declare a system, its workloads and its checks, and write tests:
//!
//! | items | purpose |
//! |---|---|
//! | [`System`], [`Manifest`], [`Cluster`], [`system`] | roles, nodes, selectors and planted bugs |
//! | [`Client`], [`history`], [`OpError`], [`Phase`] | workloads, and the history of their operations |
//! | [`check`], [`models`], [`ensure!`] | invariants, checks of histories and of crash images |
//! | [`metric`] | consistency latency, recovery time, load balance |
//! | [`#[seedbed::test]`](test), [`scenario_tests!`], [`testing`] | functions and scenarios as tests of `cargo test` |
//! | [`simulate`], [`Simulation`], [`Sim`], [`fault`] | tests that drive a world by hand, without a scenario |
//! | [`Time`], [`Size`], [`Rate`], [`Latency`] | values with units, for settings |
//!
//! **Authors of tools** run scenarios and read the results:
//!
//! | items | purpose |
//! |---|---|
//! | [`Scenario`], [`scenario`], [`validate`], [`timeline()`] | parse, validate and plan scenario files |
//! | [`DynSystem`] | a type-erased system and its description |
//! | [`run()`], [`RunOptions`], [`Report`], [`Failure`], [`Counters`] | run a scenario with a seed |
//! | [`trace`] | record the events of a run |
//! | [`Reseed`], [`Mutation`], [`seed`] | vary a run, mutate its environment, derive random streams |
//!
//! Data flows one way: file → [`Scenario`] → [`scenario::Plan`] (with a seed) → world → trace and history → checks →
//! [`Report`].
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
//! `cargo dst new system NAME` generates a crate with such a system, ready to build and sweep. Pass a system to
//! `tools::main` to get a `dst` command with sweep, replay and the rest. One more line in `describe` measures the
//! consistency latency: see [`metric`].
//!
//! # Existing code
//!
//! Code that uses `std::fs`, threads, sockets or tokio needs no changes: it runs as a [`program`], whose system calls
//! go to the simulated disk, network and clocks of its node. `systems/adapters` tests SQLite, redb and others in this
//! way, with a kit that has the workload and the checks for any storage engine.
//!
//! # Rules for code under test
//!
//! Native code under test is ordinary async Rust. It uses `seedbed::time`, `seedbed::task`, `seedbed::net`,
//! `seedbed::rpc`, `seedbed::fs`, `seedbed::rand`, `seedbed::sync`, [`select!`] and [`node_local!`] in place of tokio
//! and std. std's `Instant::now`, `SystemTime::now` and `HashMap` order are deterministic inside a run, but show the
//! simulator's clock instead of the node's. A call that would reach the real machine (files, sockets, threads, child
//! processes, a sleep in real time) fails the run, and the failure names the call, its caller and what to use instead:
//! the table in [`boundary`] says what is virtual, what is refused, and what only a sweep with `--verify` finds.
//! `tokio::time`, `tokio::spawn` and mutable statics are not supported; `systems/clippy.toml` finds them before a run
//! does.
//!
//! # The parts
//!
//! This crate only re-exports. The code is in these crates, each of which depends only on those below it:
//!
//! | crate | contents |
//! |---|---|
//! | `seedbed-harness` | systems, scenarios, runs and their verdicts |
//! | `seedbed-linux` | the system calls of unmodified programs |
//! | `seedbed-core` | the simulator: time, tasks, network, disks and faults |
//! | `seedbed-check`, `seedbed-platform` | the checkers of histories; the loader of programs, and other unsafe code |

pub use ::check::models;
/// Makes a test of each scenario of a folder: `seedbed::scenario_tests!("scenarios", MySystem, seeds = 10);`
///
/// The folder is named as `cargo dst` is given it. It is looked for beside the source file, and then in each folder
/// above, up to the root of the workspace. If there is none with a scenario, the tests do not compile.
///
/// One or more systems follow the folder: values of types that implement [`System`], or `*boxed` for a boxed
/// [`DynSystem`]. The options `seeds` and `crate` are those of [`#[seedbed::test]`](test).
///
/// The test of `scenarios/kv/slow-leader.toml` is `scenario::kv_slow_leader`. It passes if each run passes.
/// `[expect.sweep]` is left to sweeps. A failure prints the commands that replay, shrink and explain it. [`testing`]
/// lists the variables that choose the seeds.
///
/// Cargo does not notice a new file. Until the next build, the test `scenario::added_since_the_build` runs it.
/// For several folders, call the macro in a module for each.
pub use macros::scenario_tests;
/// Makes a function a test that runs in a new world for each seed.
///
/// | function | runs |
/// |---|---|
/// | `async fn name()`, `fn name()` | on a node of its own, with a clock, a disk and a network |
/// | `fn name(sim: &Sim)` | outside of the world, and drives it: see [`Sim`] |
///
/// The test fails if the function panics, returns an `Err` or does not finish, and if the world has a [`Failure`], such
/// as a panic in any task or a violated invariant. It prints the command that repeats the failure. With
/// `#[should_panic]`, one of the seeds must fail. [`testing`] lists the variables that choose the seeds.
///
/// | option | meaning | default |
/// |---|---|---|
/// | `seeds = 100` | the number of seeds, a constant | 1 |
/// | `timeout = Duration::from_secs(5)` | the virtual time that an `async fn` may take | an hour |
/// | `world = Simulation::builder().plant(["bug"])` | the [settings](SimulationBuilder), except for the seed | the defaults |
/// | `crate = sim` | the name of this crate, if `Cargo.toml` gives it another | `seedbed` |
///
/// ```test_harness
/// use std::time::Duration;
/// use seedbed::{Sim, WaitError, fs, time};
///
/// #[seedbed::test(seeds = 10)]
/// async fn a_file_is_read_as_it_was_written() -> std::io::Result<()> {
///     fs::File::create("file").await?.write_all_at(b"text", 0).await?;
///     assert_eq!(fs::read("file").await?, b"text");
///     Ok(())
/// }
///
/// #[seedbed::test]
/// fn a_crash_ends_the_tasks_of_a_node(sim: &Sim) -> Result<(), WaitError> {
///     let second = Duration::from_secs(1);
///     let (crashes, stays) = (sim.client("a", time::sleep(second)), sim.client("b", time::sleep(2 * second)));
///     sim.crash(crashes.node());
///     sim.wait(stays, 3 * second)?;
///     assert!(!crashes.is_done());
///     Ok(())
/// }
/// ```
pub use macros::test;
pub use seedbed_core::api::local::NodeLocal;
pub use seedbed_core::api::{event, fs, group, history, net, node, probe, rand, rpc, sync, task, time};
pub use seedbed_core::base::{
    Addr, Capacity, Counters, Date, Failure, GroupId, Iops, Latency, NodeId, Offset, Phase, Rate, Size, Stamp, Time,
    codec, collections, seed,
};
pub use seedbed_core::host::job::{Job, WaitError};
pub use seedbed_core::host::simulation::{ConfigError, Simulated, Simulation, SimulationBuilder, simulate};
pub use seedbed_core::host::{Injected, Sim};
pub use seedbed_core::kernel::{CpuModel, ListedPreemption, Policy};
pub use seedbed_core::observation::history::OpError;
pub use seedbed_core::world::Mutation;
pub use seedbed_core::{
    always, boundary, buggify, check, ensure, event, fault, node_local, observe, planted, reachable, select, sometimes,
    trace,
};
pub use seedbed_harness::{
    Client, Cluster, DynSystem, Manifest, NoArgs, Outcome, Planned, Report, Reseed, RunError, RunOptions, Scenario,
    Stream, System, is_mostly_vacuous, main_begins, metric, run, scenario, system, testing, timeline, validate,
};
pub use seedbed_linux::program;

#[doc(hidden)]
pub use seedbed_harness::private;
