//! A client whose command is a test suite. It must pass in the setup, provides the load during the faults, and must
//! pass again after the heal.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use seedbed::history::{self, Op};
use seedbed::scenario::Diagnostic;
use seedbed::system::{
    Excuse, ObligationKind, extend_quiet, fault_free_since, note_attempts, note_effects, note_excuse, quiet_time_left,
    refuse, setup_time_left, time_out_setup,
};
use seedbed::{Client, NoArgs, fs, rand, time};
use seedbed_linux::program::Child;
use serde::Serialize;
use toolchains::test::suite::TEST;

use super::junit::{self, Test};
use super::read_all::within_quiet;
use crate::programs::base::PAUSE;
use crate::programs::base::template::CLIENT;
use crate::programs::config::events;
use crate::programs::config::params::Params;
use crate::programs::config::suite::Suite;
use crate::programs::setup;
use crate::violations::report_failed_test;

/// How many lines of output explain a suite that has no proper result.
const LAST_LINES: usize = 8;

/// The bound of the pause after each execution during the faults, in milliseconds. The last one is repeated. They grow
/// because the start of a test runner costs a second of CPU time and hardly any virtual time.
const MAX_PAUSES_MS: [u64; 7] = [500, 500, 500, 1000, 2000, 4000, 8000];

thread_local! {
    /// When the setup has ended, in virtual nanoseconds. Each run has a thread of its own.
    static SET_UP_NS: Cell<u64> = const { Cell::new(0) };
}

/// One execution of the suite, as an operation. It succeeds if any test passes, and its result says how many have.
#[derive(Clone, Debug, Hash, Serialize)]
pub(crate) struct Tests;

impl Op for Tests {
    type Ret = String;
    const KINDS: &'static [&'static str] = &["tests"];
}

/// Why an execution is no pass, although no test is known to have failed.
struct Incomplete {
    /// The end of the signature.
    kind: &'static str,
    why: String,
}

fn suite(params: &Params) -> &Suite {
    params.roles[CLIENT].tests.as_ref().expect("the workload is declared only for a test suite")
}

/// Runs both selections of tests at the end of the setup. If they are the same, the second execution shows that the
/// suite can be repeated on the data that it has left, so that no fault is blamed if it cannot.
pub(crate) async fn try_without_faults(params: &Rc<Params>) {
    let suite = suite(params);
    for args in [&suite.during_faults, &suite.after_heal] {
        let tests = match execute(params, args).await {
            Ok(tests) => tests,
            Err(Incomplete { why, .. }) => {
                let error = Diagnostic::error("the test suite has no result, even without faults");
                return time_out_setup(error.key("roles.client.tests").help(why));
            }
        };
        let lacks_tolerant = suite.tolerant.is_some() && !tests.iter().any(|test| suite.is_tolerant(&test.name));
        if lacks_tolerant && *args == suite.during_faults {
            let error = Diagnostic::error("`tolerant` matches none of the tests that run during the faults");
            let help = format!("they have names such as `{}`", tests[0].name);
            return refuse(error.key("roles.client.tests.tolerant").help(help));
        }
        judge(suite, Ok(tests), When::WithoutFaults);
    }
    SET_UP_NS.set(history::now_ns());
}

/// The workload `tests`: it repeats the suite until its phase ends. The last execution may finish, and so clean up.
pub(crate) async fn during_faults(cx: Client<Params>, _: NoArgs) {
    let suite = suite(&cx.params);
    let mut bounds = MAX_PAUSES_MS.into_iter().map(Duration::from_millis);
    let mut bound = Duration::ZERO;
    while cx.running() && cx.params.is_set_up() {
        let result = execute(&cx.params, &suite.during_faults).await;
        judge(suite, result, When::DuringFaults);

        bound = bounds.next().unwrap_or(bound);
        let end_of_phase = async {
            while cx.running() {
                time::sleep(PAUSE).await;
            }
        };
        _ = time::timeout(rand::duration(Duration::ZERO, bound), end_of_phase).await;
    }
}

/// The workload `tests-after-heal`. It makes only one attempt, since a test may repair what it has found.
pub(crate) async fn after_heal(cx: Client<Params>, _: NoArgs) {
    let suite = suite(&cx.params);
    extend_quiet(suite.recovery.duration());
    time::sleep(suite.recovery.duration()).await;
    judge(suite, execute(&cx.params, &suite.after_heal).await, When::AfterHeal);
}

/// Runs the suite once. A result has at least one test.
async fn execute(params: &Rc<Params>, args: &[String]) -> Result<Vec<Test>, Incomplete> {
    // The report of an earlier execution must not pass for that of this one.
    let path = &suite(params).report;
    _ = fs::remove_file(path).await;
    let call = history::invoke(Tests);
    note_attempts(ObligationKind::ClientProgram, CLIENT, 1);

    // The runner reports the panics and crashes of its tests itself.
    let mut child = params.program().args(args).allow_crashes().spawn();
    let last_lines = Rc::new(RefCell::new(VecDeque::new()));
    let (lines, shared) = (last_lines.clone(), params.clone());
    child.close_stdin();
    child.watch(move |line, _| {
        events::observe(&shared.events, line);
        let mut lines = lines.borrow_mut();
        lines.push_back(format!("\n    {line}"));
        if lines.len() > LAST_LINES {
            lines.pop_front();
        }
    });

    let result = match await_exit(child).await {
        Ok(code) => read_report(path, code).await,
        Err(key) => {
            Err(Incomplete { kind: "timeout", why: format!("the command did not end within `{key}` of [run]") })
        }
    };
    let tests = result.as_deref().unwrap_or_default();
    match tests.iter().filter(|test| test.failure.is_none()).count() {
        0 => call.unknown(),
        passed => {
            note_effects(ObligationKind::ClientProgram, CLIENT, 1);
            call.ok(format!("{passed} of {} passed", tests.len()));
        }
    }
    result.map_err(|it| Incomplete { why: it.why + &String::from_iter(last_lines.take()), ..it })
}

/// Returns the exit code of the suite, or else kills it and returns the key of the limit that it has exceeded.
async fn await_exit(mut child: Child) -> Result<i32, &'static str> {
    if setup_time_left().is_some() {
        return time::timeout_at(setup::deadline(), child.wait()).await.map_err(|_| "setup_timeout");
    }
    while quiet_time_left().is_none() {
        if let Ok(code) = time::timeout(PAUSE, child.wait()).await {
            return Ok(code);
        }
    }
    within_quiet(child.wait()).await.ok_or("quiet")
}

/// Reads the report of a suite that has exited with `code`.
async fn read_report(path: &str, code: i32) -> Result<Vec<Test>, Incomplete> {
    let incomplete = |kind, what: &str| Incomplete {
        kind,
        why: format!("the command exited with code {code}, and its report {path} {what}"),
    };
    let bytes = fs::read(path).await.map_err(|error| incomplete("no-report", &format!("cannot be read: {error}")))?;
    let tests = junit::parse(&String::from_utf8_lossy(&bytes))
        .map_err(|error| incomplete("bad-report", &format!("is invalid: {error}")))?;
    if tests.is_empty() {
        return Err(incomplete("no-tests", "has no test that was run"));
    }
    // Runners leave out some failures, such as that of a file which does not load.
    if code != 0 && tests.iter().all(|test| test.failure.is_none()) {
        return Err(incomplete("exit", "has no failure"));
    }
    Ok(tests)
}

/// When an execution has taken place.
#[derive(Clone, Copy, PartialEq)]
enum When {
    WithoutFaults,
    DuringFaults,
    AfterHeal,
}

/// Reports each failure of an execution that the faults do not excuse.
fn judge(suite: &Suite, result: Result<Vec<Test>, Incomplete>, when: When) {
    // A run may have no fault, or none yet. The restart of a server in the setup does not count as one.
    let is_unharmed = fault_free_since().is_some_and(|since| since <= SET_UP_NS.get());
    let when = if is_unharmed { When::WithoutFaults } else { when };
    let (suffix, moment) = match when {
        When::WithoutFaults => (":without-faults", "without any fault"),
        When::DuringFaults => ("", "during the faults"),
        When::AfterHeal => ("", "after the heal"),
    };
    let fail = |about: String, subject: &str, message: &str, is_tolerant: bool| {
        if when == When::DuringFaults && !is_tolerant {
            return note_excuse(Excuse::TestDuringFaults);
        }
        report_failed_test(&(about + suffix), message, format!("{subject} failed {moment}: {message}"));
    };
    match result {
        // The tolerant tests have not passed then.
        Err(Incomplete { kind, why }) => fail(format!("suite:{kind}"), "the suite", &why, suite.tolerant.is_some()),
        Ok(tests) => {
            for Test { name, failure } in tests {
                if let Some(message) = failure {
                    fail(format!("{TEST}{name}"), &name, &message, suite.is_tolerant(&name));
                }
            }
        }
    }
}
