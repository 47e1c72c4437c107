//! Detects deadlocks, both of a whole process, and of a test that is blocked while other threads keep running.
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

use loader::Goroutine;
use seedbed_core::api::node;
use seedbed_core::base::FailureKind;
use seedbed_core::world;

use super::backtraces::describe_threads;
use super::failures::fail_run;
use super::goroutines::{self, is_in};
use super::rounded;
use crate::process::Process;
use crate::process::test::{Moment, Standstill, TestState};
use crate::time::monotonic;

/// The work of the run between two checks of a test. A check costs about as much as 50 units of work, or 0.2% of this.
const WORK_BETWEEN_CHECKS: u64 = 25_000;

/// A test that does little work is also checked whenever the virtual time of the run has grown by a quarter, and by at
/// least a second.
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

/// Checks the test in a main process if a check is due, and fails the run if the test has been blocked for too long.
#[inline]
pub(crate) fn watch(process: &Process, test: &TestState) {
    let now = now();
    let due = test.next_check.get();
    let is_due = now.work >= due.work || now.clock_ns >= due.clock_ns;
    if is_due && process.is_main() && !test.has_ended.get() {
        check_test(process, test, now);
    }
}

/// Handles the timeout of a Go test: fails the run if the test has been blocked for at least half of its lifetime.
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

/// Extends the test's [`Standstill`] if nothing has changed since the last check, and otherwise begins a new one. Fails
/// the run if the standstill has exceeded the limit.
#[cold]
fn check_test(process: &Process, test: &TestState, now: Moment) {
    let interval = (seedbed_core::api::time::now().as_nanos() / AGE_DIVISOR).max(MIN_INTERVAL_NS);
    test.next_check.set(Moment { clock_ns: now.clock_ns + interval, work: now.work + WORK_BETWEEN_CHECKS });

    let is_go_test = test.initial_goroutines.borrow().is_some();
    // In Go the goroutines of the tests are watched, and in any other language the main thread.
    let main_thread = if is_go_test { None } else { process.thread(process.id).ok() };
    let main_steps = main_thread.as_ref().map(|thread| thread.cpu.steps.get());
    let members: BTreeSet<u64> = if is_go_test {
        goroutines::mark_waiting(process)
    } else {
        process.threads().iter().map(|thread| thread.id as u64).collect()
    };

    // The stacks of goroutines are expensive to read, so this condition is evaluated last.
    let is_blocked_since = |since: Moment| match &main_thread {
        Some(thread) => process.futexes.awaited_by(thread).is_some(),
        None => tests_blocked_since(process).is_some_and(|blocked| blocked <= since.clock_ns),
    };
    let continues = |earlier: &Standstill| {
        earlier.members == members && earlier.main_steps == main_steps && is_blocked_since(earlier.since)
    };
    let since = match test.standstill.take() {
        Some(earlier) if continues(&earlier) => earlier.since,
        _ => now,
    };
    test.standstill.replace(Some(Standstill { since, members, main_steps }));

    if process.program().patience.is_some_and(|patience| now.work - since.work >= patience) {
        let span = span(since.clock_ns, now.clock_ns);
        fail(process, &format!("the test has been blocked for {span}, while others keep running without waking it"));
    }
}

/// The reading of the monotonic clock since which all goroutines that run Go tests have waited for other goroutines.
/// Returns `None` if there is no such goroutine, or if any of them is running, sleeping or waiting for the network.
fn tests_blocked_since(process: &Process) -> Option<u64> {
    let blocked_since = |test: &Goroutine| {
        let since = test.status.waiting_since?;
        if is_in(test, &OTHER_WAITS) { None } else { Some(since) }
    };
    let all = goroutines::all(process);
    let tests = all.iter().filter(|goroutine| is_in(goroutine, &TEST_RUNNERS));
    tests.map(blocked_since).collect::<Option<Vec<u64>>>()?.into_iter().max()
}

/// Formats how long a test has been blocked. This is a lower bound, because `since_ns` is only the time of the first
/// check that found it blocked.
fn span(since_ns: u64, now_ns: u64) -> String {
    format!("at least {}", rounded(Duration::from_nanos(now_ns - since_ns)))
}

fn fail(process: &Process, why: &str) {
    // The failure halts the process, so the check at the end of the run would no longer find a lost wake-up there.
    if world::with(|world| world.kernel.current.alive) {
        world::assert_in_poll(|| process.table().assert_invariants());
    }
    goroutines::record(process);
    let text = format!("is deadlocked: {why}{}", describe_threads(process));
    let program = process.name().to_string();
    let node = node::this().name().to_string();
    fail_run(process, FailureKind::ProgramDeadlock { program, node }, &text);
}
