//! The exports that exist only with the simulator.

/// Generates a test for each scenario in a directory: `seedbed::scenario_tests!("scenarios", MySystem, seeds = 10);`
///
/// The first argument is the path of the directory, as you would pass it to `cargo dst`. The macro searches for it next
/// to the source file, and then in each parent directory up to the workspace root. If it finds no such directory that
/// contains a scenario, the tests fail to compile.
///
/// The path is followed by one or more systems. Each is a value of a type that implements [`System`], or `*boxed` for a
/// boxed [`DynSystem`]. The options `seeds` and `crate` have the same meaning as for [`#[seedbed::test]`](test).
///
/// The test for `scenarios/kv/slow-leader.toml` is named `scenario::kv_slow_leader`, and passes if a sweep with the
/// same seeds would pass, so it also checks `[expect.sweep]`. A failing test prints the commands that replay, shrink
/// and explain the run. See [`testing`] for the environment variables that select the seeds.
///
/// The test `scenario::planted_bugs` checks each [`found_by`](system::Planted::found_by) of the systems whose scenario,
/// `scenarios/SYSTEM/NAME.toml`, belongs in the directory. The test `scenario::regression_scenarios` runs those that
/// `dst replay --keep` has written for the systems to the directory `seeds`, beside the one of the scenarios.
///
/// Cargo does not rebuild when a file is added to the directory. Until the next build, the test
/// `scenario::added_since_the_build` runs any new files. To test several directories, call the macro in a separate
/// module for each.
pub use macros::scenario_tests;
/// Turns a function into a test that runs in a new simulated world for each seed.
///
/// | function | where it runs |
/// |---|---|
/// | `async fn name()`, `fn name()` | on its own node, with a clock, a disk and a network |
/// | `fn name(sim: &Sim)` | outside the world, which it controls through [`Sim`] |
///
/// The test fails if the function panics, returns an `Err` or does not finish. It also fails if the world reports a
/// [`Failure`], such as a panic in any task or a violated invariant. A failing test prints the command that reproduces
/// the failure. With `#[should_panic]`, at least one seed must fail. See [`testing`] for the environment variables that
/// select the seeds.
///
/// | option | meaning | default |
/// |---|---|---|
/// | `seeds = 100` | the number of seeds, a constant | 1 |
/// | `timeout = Duration::from_secs(5)` | the limit on the virtual time of an `async fn` | one hour |
/// | `world = Simulation::builder().plant(["bug"])` | the [settings](SimulationBuilder), except for the seed | the defaults |
/// | `crate = sim` | the name of this crate, if your `Cargo.toml` renames it | `seedbed` |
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
pub use seedbed_core::api::history;
pub use seedbed_core::base::failure::{FailureKind, Limit, ProcessEnd, ProgramFailure, Requirement};
pub use seedbed_core::base::{Counters, Failure, Phase};
#[doc(hidden)]
pub use seedbed_core::base::{rust, text_file};
pub use seedbed_core::driver::job::{Job, WaitError};
pub use seedbed_core::driver::simulation::{ConfigError, Simulated, Simulation, SimulationBuilder, simulate};
pub use seedbed_core::driver::{Injected, Sim};
#[doc(hidden)]
pub use seedbed_core::kernel::ListedPreemption;
pub use seedbed_core::kernel::{CpuModel, Policy};
#[doc(hidden)]
pub use seedbed_core::programs as host;
pub use seedbed_core::world::Mutation;
pub use seedbed_core::{boundary, check, fault, trace};
#[doc(hidden)]
pub use seedbed_harness::{
    Branch, BreakAt, Measured, Planned, ProgramsPlugin, Reseed, Snapshots, Stream, Strike, Strikes, Unreached, Usage,
    attempt, control, existing_tests, failpoints, fault_points, is_mostly_vacuous, main_begins, tally, timeline,
};
pub use seedbed_harness::{
    Client, DynSystem, Manifest, Obligation, Outcome, ProgramsReport, Report, RunError, RunOptions, Scenario, Stop,
    System, metric, run, scenario, system, testing, validate,
};

#[doc(hidden)]
pub use seedbed_harness::private;
