//! Deadlocks: of a whole process, and of a test beside threads that keep running.
//!
//! | rule | is it certain? |
//! |---|---|
//! | All threads wait for futexes, without timeouts. | Yes. |
//! | When a Go test times out, it has been blocked for most of that time. | The test has failed in any case. |
//! | A test stays blocked while the run does much work, and no thread or goroutine begins or ends. | No: it may be waiting for a long job. |
//!
//! The last rule is for a deadlock beside a fast ticker, which would take hours of CPU time to reach a timeout. It
//! applies only if the caller sets a limit, and that caller must confirm the verdict with a higher one.

use std::collections::BTreeSet;
use std::time::Duration;

use platform::loader::Goroutine;
use seedbed_core::api::node;
use seedbed_core::base::FailureKind;
use seedbed_core::world;

use super::backtraces::describe_threads;
use super::failures::fail_run;
use super::goroutines::{self, is_in};
use super::rounded;
use crate::process::Process;
use crate::process::test::{Moment, Standstill, TestState};
use crate::time::{UPTIME, monotonic};

/// The work between two looks at a test, of which each costs about as much as 50 units.
const WORK_BETWEEN_LOOKS: u64 = 25_000;

/// A test that does little work is looked at whenever its age has grown by this fraction, and by at least a second.
const AGE_DIVISOR: u64 = 4;
const MIN_INTERVAL_NS: u64 = 1_000_000_000;

/// The functions of Go's `testing` package that call a test.
const TEST_RUNNERS: [&str; 2] = ["testing.tRunner", "testing.runExample"];

/// The functions in which a goroutine waits for something other than a goroutine.
const OTHER_WAITS: [&str; 2] = ["time.Sleep", "runtime.netpollblock"];

/// Fails the run if nothing can ever wake a thread of the process.
pub(crate) fn check(process: &Process) {
    if process.is_deadlocked() {
        fail(process, "all threads are waiting for each other without a timeout");
    }
}

/// Looks at the test in a main process if that is due, and fails the run if the test has been blocked for too long.
#[inline]
pub(crate) fn watch(process: &Process, test: &TestState) {
    let (now, due) = (now(), test.next_look.get());
    if (now.work >= due.work || now.clock_ns >= due.clock_ns) && process.is_main() && !test.has_ended.get() {
        look(process, test, now);
    }
}

/// Fails the run if the Go test whose time is over has been blocked for at least half of that time.
#[cold]
pub(crate) fn check_at_timeout(process: &Process) {
    let now = monotonic();
    let began = process.started.as_nanos() as u64;
    if let Some(since) = tests_blocked_since(process).filter(|since| *since <= began.midpoint(now)) {
        fail(process, &format!("the test has been blocked for {} until its timeout", span(since, now)));
    }
}

fn now() -> Moment {
    Moment { clock_ns: monotonic(), work: world::with(|world| world.work()) }
}

#[cold]
fn look(process: &Process, test: &TestState, now: Moment) {
    let interval = ((now.clock_ns - UPTIME) / AGE_DIVISOR).max(MIN_INTERVAL_NS);
    test.next_look.set(Moment { clock_ns: now.clock_ns + interval, work: now.work + WORK_BETWEEN_LOOKS });

    let is_go_test = test.initial_goroutines.borrow().is_some();
    let main_thread = process.thread(process.id).ok().filter(|_| !is_go_test);
    let main_steps = main_thread.as_ref().map(|thread| thread.cpu.steps.get());
    let members: BTreeSet<u64> = if is_go_test {
        goroutines::mark_waiting(process)
    } else {
        process.threads().iter().map(|thread| thread.id as u64).collect()
    };
    // The stacks of goroutines are expensive to read, so this question comes last.
    let is_blocked_since = |since: Moment| match &main_thread {
        Some(thread) => process.futexes.awaited_by(thread).is_some(),
        None => tests_blocked_since(process).is_some_and(|blocked| blocked <= since.clock_ns),
    };
    let earlier = test.standstill.take().filter(|it| it.members == members && it.main_steps == main_steps);
    let since = earlier.map(|it| it.since).filter(|since| is_blocked_since(*since)).unwrap_or(now);
    test.standstill.replace(Some(Standstill { since, members, main_steps }));

    if process.program().patience.is_some_and(|patience| now.work - since.work >= patience) {
        let span = span(since.clock_ns, now.clock_ns);
        fail(process, &format!("the test has been blocked for {span}, while others keep running without waking it"));
    }
}

/// The reading of the monotonic clock since which all goroutines that run Go tests have waited for other goroutines.
fn tests_blocked_since(process: &Process) -> Option<u64> {
    let blocked_since = |test: &Goroutine| test.status.waiting_since.filter(|_| !is_in(test, &OTHER_WAITS));
    let all = goroutines::all(process);
    let tests = all.iter().filter(|goroutine| is_in(goroutine, &TEST_RUNNERS));
    tests.map(blocked_since).collect::<Option<Vec<u64>>>()?.into_iter().max()
}

/// The time between two readings of the clock. The first is only that of a look, so the test has waited longer.
fn span(since_ns: u64, now_ns: u64) -> String {
    format!("at least {}", rounded(Duration::from_nanos(now_ns - since_ns)))
}

fn fail(process: &Process, why: &str) {
    goroutines::record(process);
    let text = format!("is deadlocked: {why}{}", describe_threads(process));
    let (program, node) = (process.name().to_string(), node::this().name().to_string());
    fail_run(process, FailureKind::ProgramDeadlock { program, node }, &text);
}
