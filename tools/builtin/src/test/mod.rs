//! The system `test`: an existing test, as a program on one node. `dst test` writes its scenarios.

pub(crate) mod output;
pub(crate) mod runner;
pub(crate) mod variables;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::history::{self, Op};
use seedbed::host::Executables;
use seedbed::program::{Executable, GoCommand, Program};
use seedbed::scenario::Diagnostic;
use seedbed::{Client, Cluster, FailureKind, Manifest, NoArgs, Phase, System};
use serde::{Deserialize, Serialize};

use crate::violations::{self, report_violation};
use output::Excerpt;
use runner::{Ending, Runner, Verdict};

pub(crate) const NAME: &str = "test";

/// The last parts of the signatures `test:failed`, `test:timeout` and `test:leak`.
const FAILED: &str = "failed";
const TIMED_OUT: &str = "timeout";
const LEAKED: &str = "leak";

/// Whether the runner of a test has reported an ordinary failure, as opposed to a panic or a timeout.
pub fn is_test_failure(kind: &FailureKind) -> bool {
    matches!(kind, FailureKind::Violation { oracle, about } if oracle == NAME && about == FAILED)
}

/// Whether the runner of a test has ended it at its own time limit.
pub fn is_test_timeout(kind: &FailureKind) -> bool {
    matches!(kind, FailureKind::Violation { oracle, about } if oracle == NAME && about == TIMED_OUT)
}

/// Whether a test has passed, but has left goroutines blocked.
pub fn is_test_leak(kind: &FailureKind) -> bool {
    matches!(kind, FailureKind::Violation { oracle, about } if oracle == NAME && about == LEAKED)
}

/// Returns the name under which reports show the tests of one run.
pub fn name_of_tests(tests: &[String]) -> String {
    match tests {
        [test] => test.clone(),
        tests => format!("{} tests together", tests.len()),
    }
}

/// How long a test may be busy before that counts as a livelock. A test may well be busy for seconds, and libtest too
/// warns about one only after a minute.
const LIVELOCK: Duration = Duration::from_secs(60);

/// The executable of a scenario, which is the same for all seeds.
#[derive(Debug, Default, Deserialize, PartialEq)]
#[serde(default)]
pub(crate) struct Test {
    runner: Runner,
    project: String,
    flags: Vec<String>,
    target: String,
    helpers: Vec<String>,
    env: BTreeMap<String, String>,
}

/// The settings of the system `test`, which runs an existing test. `dst test` generates them.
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
        m.ops::<Run>().named_invariant(NAME, violations::oracle);
    }

    fn declare(&self, m: &mut Manifest<Self>) {
        let Test { runner, project, flags, target, helpers, env } = self;
        let go = GoCommand::new(project, flags, env.clone());
        for helper in helpers {
            m.executable(Executable::go_helper(go.clone(), helper));
        }
        if !target.is_empty() {
            m.executable(match runner {
                Runner::Cargo => Executable::cargo_test(project, flags, target),
                Runner::Go => Executable::go_test(go, target),
                // It starts the command as a shell would, by the name and the PATH that the user has given.
                Runner::Command => Executable::installed("/usr/bin/env").named(target),
            });
        }
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        let Params { runner, project, flags, target, helpers, env, .. } = params.clone();
        if *self != (Test { runner, project, flags, target, helpers, env }) {
            cluster.refuse(Diagnostic::error(
                "`runner`, `project`, `flags`, `target`, `helpers` and `env` cannot be drawn",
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

fn program(params: &Params) -> Program {
    let Params { target, helpers, args, directory, cpus, overlays, env, pass_env, patience, .. } = params;
    let mut program = Program::new(target).args(args).current_dir(directory).cpus(*cpus).as_test(*patience);
    program = program.allow_panics().livelock_after(LIVELOCK);
    for directory in overlays {
        program = program.overlay(directory);
    }
    let built = Executables::provided().paths;
    for helper in helpers {
        program = program.mount(&built[helper], helper);
    }
    for (name, value) in env {
        program = program.env(name, value);
    }
    for name in pass_env {
        program = program.secret_env(name, &variables::get(name).expect("`build` has found the variable"));
    }
    program
}

/// The workload `run`: it runs the test, and reports the verdict of its runner.
async fn run(cx: Client<Params>, _: NoArgs) {
    let Params { runner, target, tests, .. } = &*cx.params;
    let program = program(&cx.params);
    let test = name_of_tests(tests);
    let call = history::invoke(Run(test.clone()));

    let seen = Rc::new(RefCell::new((runner.judge(tests), Excerpt::default())));
    let watched = seen.clone();
    let mut child = program.spawn();
    child.close_stdin();
    child.watch(move |line, _| {
        let (judge, excerpt) = &mut *watched.borrow_mut();
        judge.read(line);
        excerpt.push(line);
    });
    let code = child.wait().await;

    let (judge, excerpt) = &*seen.borrow();
    // Only the runner can fail the run. A panic alone does not, because a test may be expected to panic.
    let (about, text) = match judge.verdict(Ending { code, is_by_main_thread: child.has_main_thread_exited() }) {
        Verdict::Passed => match child.leak() {
            Some(leak) => (LEAKED, format!("the test {leak}")),
            None => return call.ok(code),
        },
        // Without an operation that has succeeded the run is vacuous, so that no command counts it as a pass.
        Verdict::Skipped(why) => {
            call.note_error(why);
            return call.fail();
        }
        Verdict::Missing => ("missing", format!("`{target}` has no test `{test}`")),
        Verdict::Failed(about, what) => (about, format!("the test {what}\n{excerpt}")),
    };
    call.ok(code);
    report_violation(about, text);
}
