//! The system `test`: an existing test, as a program on one node. `dst test` writes its scenarios.
//!
//! | file | contents |
//! |---|---|
//! | `workloads` | runs the test, and reports its verdict |
//! | `transcript`, `excerpt` | the failures in the output of a test, and the lines that their reports show |
//! | `runner`, `places` | the arguments and verdicts of libtest and Go; the directories that a test sees |
//! | `results` | the subtests that have run, and the totals of a command's test runner |
//! | `cluster` | the nodes and faults that a cluster test adds |

mod cluster;
mod excerpt;
pub mod places;
mod results;
pub mod runner;
mod transcript;
mod workloads;

use std::collections::BTreeMap;
use std::time::Duration;

use runner::Runner;
use schemars::JsonSchema;
use seedbed::existing_tests::{MARKS, NAME, START, variables};
use seedbed::host::{Executables, Places};
use seedbed::scenario::Diagnostic;
use seedbed::{Manifest, NoArgs, Phase, System, Topology};
use seedbed_linux::program::{Executable, Program};
use serde::{Deserialize, Serialize};
use toolchains::build::GoCommand;

use crate::servers::{HistoryFitsModel, Printed, TransactionsAreIsolated};
use crate::violations;
use workloads::{Run, run, start};

/// How long a test may be busy before that counts as a livelock. A test may well be busy for seconds, and libtest too
/// warns about one only after a minute.
const LIVELOCK: Duration = Duration::from_secs(60);

/// Commands are started through `env`, which looks them up in the `PATH` of the test as a shell would.
const ENV: &str = "/usr/bin/env";

/// The keys of [`Params`] that determine the executable. It is built before any run, so they cannot be drawn.
#[derive(Debug, Default, Deserialize, PartialEq)]
#[serde(default)]
pub(crate) struct Test {
    runner: Runner,
    project: String,
    flags: Vec<String>,
    plain_build: bool,
    built_as: Option<String>,
    target: String,
    helpers: Vec<String>,
    env: BTreeMap<String, String>,
}

/// The settings of the system `test`, which runs an existing test. `dst test` generates them. In paths, `{project}`
/// stands for the working directory of `dst`, and `{home}` for the user's home directory.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "TestParams")]
pub(crate) struct Params {
    /// The kind of test, which determines how it is built and how its verdict is read.
    runner: Runner,
    /// The directory in which `cargo test` or `go test` builds the test.
    project: String,
    /// The build options for `cargo test` or `go test`, one word per element.
    flags: Vec<String>,
    /// Whether a Rust test is built as by `cargo test`, and so without counted atomics.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    plain_build: bool,
    /// The path of the executable of a plain build whose profile is unknown. The test is built with the profile for
    /// which Cargo reports this path, or not at all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    built_as: Option<String>,
    /// The Cargo target as `PACKAGE/KIND/NAME`, the import path of the Go package, or the name of the command.
    target: String,
    /// The absolute paths of the commands and plugins that a Go test starts. Each is built from the Go file with the
    /// same stem, and the test sees the result at this path.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    helpers: Vec<String>,
    /// The names of the tests that the arguments select. There are several with `--together`.
    tests: Vec<String>,
    /// The arguments of the executable, which select the test. For a command, this is the whole command line.
    args: Vec<String>,
    /// The working directory of the test.
    directory: String,
    /// The number of processors that the test sees.
    #[schemars(range(min = 1, max = 64))]
    cpus: usize,
    /// The directories on the host that the test can access. Its writes affect only simulated copies.
    overlays: Vec<String>,
    /// The test's environment variables. Some, such as `PATH` and `GO111MODULE`, also apply to the build of a Go test.
    env: BTreeMap<String, String>,
    /// Additional environment variables, whose values are taken from the environment of `dst` and masked in its output.
    #[serde(default)]
    pass_env: Vec<String>,
    /// The number of events and hits of breakpoints for which the test may stay blocked while other threads run, before
    /// that counts as a deadlock. By default only its timeout ends such a test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    patience: Option<u64>,
    /// The number of events and hits of breakpoints for which a cluster test may wait for an answer that could still
    /// come, before that counts as a hang. The default is 200,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hang_patience: Option<u64>,
    /// Whether computation takes the CPU time that it takes on the host, instead of none. Such a run cannot be
    /// replayed. `dst test` uses it only to recognize a test that times a computation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    real_cpu_time: bool,
    /// Whether a Go test passes although it leaves goroutines blocked. Each such run counts as an excuse.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    allow_leaks: bool,
    /// Whether the seeds try the fault points of a cluster test. This needs `seeds_per_setup = 100_000`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    fault_points: bool,
}

impl System for Test {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name(NAME, "An existing test, for `dst test`").client_role(NAME);
        // The test runs in the final phase, because only that phase lasts until its workload has ended.
        m.workload("idle", async |_, _: NoArgs| {}).workload("run", run).suggest(Phase::Final, "run");
        m.workload(START, start).allow_snapshots();

        // Only cluster tests have events, and a history to check.
        for event in MARKS {
            m.named_event(event, &[], false);
        }
        m.named_event(cluster::EVENT, &["name".to_owned(), "with".to_owned()], false);
        cluster::declare_selector(m);
        m.ops::<Printed>()
            .check::<cluster::HistoryHasOperations>()
            .check::<cluster::TestIsLinearizable>()
            .check::<TransactionsAreIsolated>()
            .check::<HistoryFitsModel>();

        m.ops::<Run>().named_invariant(NAME, violations::oracle);
    }

    fn declare(&self, m: &mut Manifest<Self>) {
        let Test { runner, project, flags, plain_build, built_as, target, helpers, env } = self;
        let expand = expander();
        let project = &expand(project);
        let flags = &Vec::from_iter(flags.iter().map(&expand));
        let target = &expand(target);
        let env = env.iter().map(|(name, value)| (name.clone(), expand(value)));
        let go = GoCommand::new(project, flags, env);

        if *runner == Runner::Cargo {
            m.mark_end_of_setup().failpoints_in_programs();
        }
        for helper in helpers {
            m.executable(Executable::go_helper(go.clone(), &expand(helper)));
        }
        // The default system, which stands for no particular scenario, has no target to build.
        if !target.is_empty() {
            m.executable(match runner {
                Runner::Cargo if *plain_build => match built_as {
                    Some(earlier) => Executable::cargo_test_built_as(project, flags, target, &expand(earlier)),
                    None => Executable::plain_cargo_test(project, flags, target),
                },
                Runner::Cargo => Executable::cargo_test(project, flags, target),
                Runner::Go => Executable::go_test(go, target),
                Runner::Command => Executable::installed(ENV).named(target),
            });
        }
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        // `self` has the keys as the file states them, and `params` has them after the draws of this seed. They differ
        // only if one of them is drawn.
        let Params { runner, project, flags, plain_build, built_as, target, helpers, env, .. } = params.clone();
        let drawn = Test { runner, project, flags, plain_build, built_as, target, helpers, env };
        if drawn != *self {
            cluster.refuse(Diagnostic::error(
                "`runner`, `project`, `flags`, `plain_build`, `built_as`, `target`, `helpers` and `env` \
                 cannot be drawn",
            ));
        }
        if let Some(name) = params.pass_env.iter().find(|name| variables::get(name).is_none()) {
            cluster.refuse(Diagnostic::error(format!(
                "`pass_env` lists the environment variable `{name}`, which is not set; set it and try again"
            )));
        }
        cluster.nodes(NAME, 1);
    }
}

/// Returns a function that replaces `{project}` and `{home}` in a setting.
fn expander() -> impl Fn(&String) -> String {
    let provided = Executables::provided();
    // Preparing the first executable records both directories, and all runs use those recorded values. Until then,
    // the directories of this process apply.
    let places = if provided.paths.is_empty() { Places::current() } else { provided.places_of_programs().clone() };
    move |text| places::expand(text, &places)
}

/// The program that runs the test.
fn program(params: &Params) -> Program {
    let expand = expander();
    let program = Program::new(expand(&params.target)).args(params.args.iter().map(&expand));
    equip(program, params).as_test(params.patience).allow_panics()
}

/// Gives a program the files and the environment of the test.
fn equip(mut program: Program, params: &Params) -> Program {
    let Params { helpers, directory, cpus, overlays, env, pass_env, .. } = params;
    let expand = expander();
    program = program.current_dir(&expand(directory)).cpus(*cpus).livelock_after(LIVELOCK);
    program = program.real_cpu_time(params.real_cpu_time);

    for directory in overlays {
        program = program.overlay(expand(directory));
    }
    let built = Executables::provided().paths;
    for helper in helpers.iter().map(&expand) {
        program = program.mount(&built[&helper], &helper);
    }

    for (name, value) in env {
        program = program.env(name, expand(value));
    }
    for name in pass_env {
        program = program.secret_env(name, &variables::get(name).expect("`build` has found the variable"));
    }
    program
}
