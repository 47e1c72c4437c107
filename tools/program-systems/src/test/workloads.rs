//! The workloads of the system `test`.
//!
//! `run` executes the test and reports its verdict. If `start` precedes it in the setup phase, the test is started
//! there and suspended before its schedule depends on the seed, so that many seeds can share that work.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use crate::test::runner::{Ending, ExitingThread, Judge, Runner, Verdict};
use seedbed::existing_tests::{FAILED, LEAKED, PANICKED, name_of_tests};
use seedbed::history::{self, Op};
use seedbed::sync::oneshot;
use seedbed::system::{Excuse, Witness, note_excuse, note_skipped, with_evidence};
use seedbed::{Client, NoArgs};
use seedbed_linux::program::Child;
use serde::Serialize;

use super::cluster::TestCluster;
use super::results::Results;
use super::transcript::{Bug, Transcript};
use super::{Params, program};
use crate::violations::{report_violation, report_violation_at};

/// The one operation of a run: the test with this name.
#[derive(Clone, Debug, Hash, Serialize)]
pub(super) struct Run(String);

impl Op for Run {
    /// The exit code.
    type Ret = i32;
    const KINDS: &'static [&'static str] = &["test"];
}

/// A test executable that is running.
struct RunningTest {
    child: Child,
    readers: Rc<RefCell<Readers>>,
    /// The test stays suspended until this sender is dropped.
    hold: Option<oneshot::Sender<()>>,
}

/// The consumers of the output of a test.
struct Readers {
    /// Decides whether the test has passed.
    judge: Box<dyn Judge>,
    /// Keeps the lines for the report of a failure.
    transcript: Transcript,
    results: Results,
}

seedbed::node_local! {
    /// The test that the setup phase has started.
    static STARTED: Cell<Option<RunningTest>> = Cell::new(None);
}

impl RunningTest {
    fn spawn(params: &Params) -> RunningTest {
        let judge = params.runner.judge(&params.tests);
        let transcript = Transcript::new(params.runner);
        let readers = Rc::new(RefCell::new(Readers { judge, transcript, results: Results::default() }));

        let mut child = program(params).spawn();
        child.close_stdin();

        let for_output = readers.clone();
        let runner = params.runner;
        child.watch(move |line, _| {
            let Readers { judge, transcript, results } = &mut *for_output.borrow_mut();
            judge.read(line);
            transcript.push(line);
            with_evidence(|evidence| results.read(runner, line, evidence));
        });
        let for_failures = readers.clone();
        child.watch_failures(move || for_failures.borrow_mut().transcript.mark_failure());
        RunningTest { child, readers, hold: None }
    }
}

/// The workload `start`: it runs the test for as long as all seeds would give it the same schedule.
pub(super) async fn start(cx: Client<Params>, _: NoArgs) {
    let mut started = RunningTest::spawn(&cx.params);
    started.hold = started.child.hold_before_schedule().await;
    STARTED.with(|kept| kept.set(Some(started)));
}

/// The workload `run`: it runs the test, or the rest of it, and reports the verdict of its runner.
pub(super) async fn run(cx: Client<Params>, _: NoArgs) {
    let Params { target, tests, .. } = &*cx.params;
    let test = name_of_tests(tests);
    let call = history::invoke(Run(test.clone()));

    // Any Rust test may turn out to be a cluster test.
    let cluster = TestCluster::new(cx.params.clone());
    if cx.params.runner == Runner::Cargo {
        cluster.clone().serve();
    }

    // Resume the test that `start` has suspended, by dropping its `hold`. Without that workload, start the test now.
    let RunningTest { mut child, readers, hold } =
        STARTED.with(Cell::take).unwrap_or_else(|| RunningTest::spawn(&cx.params));
    drop(hold);
    let code = child.wait().await;

    if code == 0 {
        cluster.check_liveness().await;
    }

    let Readers { judge, transcript, results } = &*readers.borrow();
    let thread = match child.has_main_thread_exited() {
        Some(true) => ExitingThread::Main,
        Some(false) => ExitingThread::Other,
        None => ExitingThread::Unknown,
    };
    // Only the runner can fail the run. A panic alone does not, because a test may be expected to panic.
    let verdict = match judge.verdict(Ending { code, thread }) {
        Verdict::Passed if results.counts().is_some_and(|counts| counts.run == 0) => {
            Verdict::Skipped("the command ran no test")
        }
        verdict => verdict,
    };
    with_evidence(|evidence| {
        evidence.given.extend(results.counts().map(Witness::Tests));
        evidence.of_failure.extend(results.counts().map(Witness::Tests));
    });
    cluster.count_evaluations();

    if let Verdict::Skipped(why) = verdict {
        note_skipped(why);
        call.note_error(why);
        call.fail();
        return;
    }
    call.ok(code);

    let leak = child.leak();
    match verdict {
        Verdict::Passed => match leak {
            Some(_) if cx.params.allow_leaks => note_excuse(Excuse::LeakedGoroutines),
            Some(leak) => report_violation(LEAKED, format!("the test {leak}")),
            None => {}
        },
        Verdict::Skipped(_) => unreachable!("a skipped test has returned above"),
        Verdict::Missing => report_violation("missing", format!("`{target}` has no test `{test}`")),
        Verdict::Failed { kind, description } => report_failure(kind, &description, transcript, &cluster),
    }
}

/// Reports each bug in the output of a failed test. `kind` and `description` are the fields of [`Verdict::Failed`].
fn report_failure(kind: &str, description: &str, transcript: &Transcript, cluster: &TestCluster) {
    let bugs = match kind {
        FAILED => transcript.bugs(),
        PANICKED => vec![transcript.as_one_bug()],
        // The remaining kind is a timeout. The line that a test has reached by then is a matter of chance, and does not
        // identify the bug.
        _ => vec![Bug { place: None, ..transcript.as_one_bug() }],
    };
    for Bug { place, test, output } in bugs {
        let headline = match test {
            Some(test) => format!("the test {description} after {test} had failed"),
            None => format!("the test {description}"),
        };
        report_violation_at(kind, place.as_deref(), format!("{headline}\n{output}{}", cluster.last_output()));
    }
}
