//! The system `test`: an existing test, as a program on one node. `dst test` writes its scenarios.

mod cluster;
mod excerpt;
mod transcript;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::history::{self, Op};
use seedbed::host::{Executables, Places};
use seedbed::scenario::Diagnostic;
use seedbed::sync::oneshot;
use seedbed::{Client, Cluster, Manifest, NoArgs, Phase, System};
use seedbed_linux::program::{Child, Executable, Program};
use serde::{Deserialize, Serialize};
use toolchains::build::GoCommand;
use toolchains::test::runner::{Ending, Judge, Runner, Verdict};
use toolchains::test::{CLUSTER_BEGAN, FAILED, LEAKED, NAME, PANICKED, START, name_of_tests, places, variables};

use crate::programs::{HistoryFitsModel, HistoryIsLinearizable, Printed, TransactionsAreIsolated};
use crate::violations::{self, report_violation, report_violation_at};
use cluster::TestCluster;
use transcript::{Bug, Transcript};

/// How long a test may be busy before that counts as a livelock. A test may well be busy for seconds, and libtest too
/// warns about one only after a minute.
const LIVELOCK: Duration = Duration::from_secs(60);

/// It starts a command as a shell would, by the name and the PATH that the user has given.
const ENV: &str = "/usr/bin/env";

/// The executable of a scenario, which is the same for all seeds.
#[derive(Debug, Default, Deserialize, PartialEq)]
#[serde(default)]
pub(crate) struct Test {
    runner: Runner,
    project: String,
    flags: Vec<String>,
    plain_build: bool,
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
}

impl System for Test {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name(NAME, "An existing test, for `dst test`").client_role(NAME);
        // Only the last phase ends with its workload, however long that takes.
        m.workload("idle", async |_, _: NoArgs| {}).workload("run", run).suggest(Phase::Final, "run");
        m.workload(START, start).allow_snapshots();
        m.named_event(CLUSTER_BEGAN, &[], false).named_event(
            cluster::EVENT,
            &["name".to_owned(), "with".to_owned()],
            false,
        );
        m.ops::<Printed>()
            .check::<HistoryIsLinearizable>()
            .check::<TransactionsAreIsolated>()
            .check::<HistoryFitsModel>();
        m.ops::<Run>().named_invariant(NAME, violations::oracle);
    }

    fn declare(&self, m: &mut Manifest<Self>) {
        let Test { runner, project, flags, plain_build, target, helpers, env } = self;
        let expand = expander();
        let project = &expand(project);
        let flags = &Vec::from_iter(flags.iter().map(&expand));
        let target = &expand(target);
        let go = GoCommand::new(project, flags, env.iter().map(|(name, value)| (name.clone(), expand(value))));
        for helper in helpers {
            m.executable(Executable::go_helper(go.clone(), &expand(helper)));
        }
        if !target.is_empty() {
            m.executable(match runner {
                Runner::Cargo if *plain_build => Executable::plain_cargo_test(project, flags, target),
                Runner::Cargo => Executable::cargo_test(project, flags, target),
                Runner::Go => Executable::go_test(go, target),
                Runner::Command => Executable::installed(ENV).named(target),
            });
        }
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        let Params { runner, project, flags, plain_build, target, helpers, env, .. } = params.clone();
        if *self != (Test { runner, project, flags, plain_build, target, helpers, env }) {
            cluster.refuse(Diagnostic::error(
                "`runner`, `project`, `flags`, `plain_build`, `target`, `helpers` and `env` cannot be drawn",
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

/// The one operation of a run: the test with this name.
#[derive(Clone, Debug, Hash, Serialize)]
struct Run(String);

impl Op for Run {
    /// The exit code.
    type Ret = i32;
    const KINDS: &'static [&'static str] = &["test"];
}

/// Returns the function that replaces the placeholders in a setting.
fn expander() -> impl Fn(&String) -> String {
    let provided = Executables::provided();
    // The directories are noted with the first executable, and thus before any run.
    let places = if provided.paths.is_empty() { Places::current() } else { provided.places_of_programs().clone() };
    move |text| places::expand(text, &places)
}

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

/// A test executable that is running.
struct Started {
    child: Child,
    seen: Rc<RefCell<(Box<dyn Judge>, Transcript)>>,
    /// The test is held for as long as this exists.
    hold: Option<oneshot::Sender<()>>,
}

seedbed::node_local! {
    /// The test that the setup phase has started.
    static STARTED: Cell<Option<Started>> = Cell::new(None);
}

impl Started {
    fn new(params: &Params) -> Started {
        let seen = Rc::new(RefCell::new((params.runner.judge(&params.tests), Transcript::new(params.runner))));
        let by_output = seen.clone();
        let by_failures = seen.clone();
        let mut child = program(params).spawn();
        child.close_stdin();
        child.watch(move |line, _| {
            let (judge, transcript) = &mut *by_output.borrow_mut();
            judge.read(line);
            transcript.push(line);
        });
        child.watch_failures(move || by_failures.borrow_mut().1.mark_failure());
        Started { child, seen, hold: None }
    }
}

/// The workload `start`: it runs the test for as long as all seeds would give it the same schedule.
async fn start(cx: Client<Params>, _: NoArgs) {
    let mut started = Started::new(&cx.params);
    started.hold = started.child.hold_before_schedule().await;
    STARTED.with(|kept| kept.set(Some(started)));
}

/// The workload `run`: it runs the test, or the rest of it, and reports the verdict of its runner.
async fn run(cx: Client<Params>, _: NoArgs) {
    let Params { target, tests, .. } = &*cx.params;
    let test = name_of_tests(tests);
    let call = history::invoke(Run(test.clone()));
    let cluster = TestCluster::new(cx.params.clone());
    if cx.params.runner == Runner::Cargo {
        cluster.clone().serve();
    }

    let Started { mut child, seen, hold } = STARTED.with(Cell::take).unwrap_or_else(|| Started::new(&cx.params));
    drop(hold);
    let code = child.wait().await;

    let (judge, transcript) = &*seen.borrow();
    // Only the runner can fail the run. A panic alone does not, because a test may be expected to panic.
    let verdict = judge.verdict(Ending { code, is_by_main_thread: child.has_main_thread_exited() });
    // Without an operation that has succeeded the run is vacuous, so that no command counts it as a pass.
    if let Verdict::Skipped(why) = verdict {
        call.note_error(why);
        return call.fail();
    }
    call.ok(code);

    match (verdict, child.leak()) {
        (Verdict::Passed, Some(leak)) => report_violation(LEAKED, format!("the test {leak}")),
        (Verdict::Passed | Verdict::Skipped(_), _) => {}
        (Verdict::Missing, _) => report_violation("missing", format!("`{target}` has no test `{test}`")),
        (Verdict::Failed(about, what), _) => {
            let bugs = match about {
                FAILED => transcript.bugs(),
                PANICKED => vec![transcript.whole()],
                // Where a test is at its time limit is a matter of chance.
                _ => vec![Bug { place: None, ..transcript.whole() }],
            };
            for Bug { place, test, output } in bugs {
                let named = test.map_or(String::new(), |test| format!(" after {test} had failed"));
                report_violation_at(
                    about,
                    place.as_deref(),
                    format!("the test {what}{named}\n{output}{}", cluster.last_output()),
                );
            }
        }
    }
}
