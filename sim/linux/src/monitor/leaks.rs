//! Finds goroutine leaks: the goroutines that a Go test leaves blocked.
//!
//! A test executable exits as soon as its last test returns. Here its main goroutine sleeps instead, so that the others
//! can finish. A goroutine has leaked if the tests have started it, and it then still waits. Go's own profile of leaks
//! knows only the goroutines whose channel or lock is unreachable, which misses those behind a global or a live
//! goroutine.

use std::rc::Rc;
use std::time::Duration;

use loader::Goroutine;
use seedbed_core::api::{task, time};
use seedbed_core::world;

use super::goroutines::{self, is_in};
use super::rounded;
use crate::process::test::TestState;
use crate::process::{ExitStatus, Process, Thread};
use crate::time::monotonic;

/// The first interval between two checks of the goroutines, and the factor by which the intervals grow.
const FIRST_INTERVAL: Duration = Duration::from_micros(250);
const GROWTH: u32 = 4;

/// The search ends at the first check after this time, which with the intervals above is at 87 s. That outlasts the
/// usual timeouts.
const MAX_TIME: Duration = Duration::from_secs(60);

/// It also ends after this much work, about 10 ms of CPU time, which a ticker that was never stopped would soon exceed.
const MAX_WORK: u64 = 2_500;

/// Notes the goroutines that the packages have started for themselves, before any test.
#[cold]
pub(crate) fn begin_tests(process: &Process, test: &TestState) {
    test.initial_goroutines.borrow_mut().get_or_insert_with(|| goroutines::ids(process));
}

/// Handles a call of `os.Exit`. If the tests have passed and left goroutines behind, it begins the search for leaks,
/// which ends the process later.
#[cold]
pub(crate) fn end_tests(thread: &Thread, test: &TestState) {
    let process = &thread.process;
    if test.has_ended.get() || left_behind(process, test).is_empty() {
        return;
    }
    let memory = process.memory();
    // The sleep only has to outlast the search, which ends the process.
    let is_sleeping =
        memory.space().is_some_and(|space| space.sleep_instead_of_exit(&mut thread.context(), 60 * MAX_TIME));
    if is_sleeping {
        test.has_ended.set(true);
        task::spawn(search(process.clone()));
    }
}

/// The goroutines that have begun since the first test, and that belong to the program's own code.
fn left_behind(process: &Process, test: &TestState) -> Vec<Goroutine> {
    let initial = test.initial_goroutines.borrow();
    let Some(initial) = initial.as_ref() else { return Vec::new() };
    // The ids are much cheaper to read than the stacks.
    if goroutines::ids(process).is_subset(initial) {
        return Vec::new();
    }
    let mut all = goroutines::all(process);
    all.retain(|goroutine| !initial.contains(&goroutine.status.id) && goroutines::is_own(goroutine));
    all
}

/// Waits for the remaining goroutines to finish, records those that stay blocked, and then ends the process.
async fn search(process: Rc<Process>) {
    let Some(test) = &process.tree.test else { return };
    let work = || world::with(|world| world.work());
    let began = time::now();
    let work_before = work();
    let mut interval = FIRST_INTERVAL;
    loop {
        let marked_ns = monotonic();
        goroutines::mark_waiting(&process);
        time::sleep(interval).await;
        interval *= GROWTH;

        if process.has_ended() {
            return;
        }
        let mut left = left_behind(&process, test);
        let elapsed = time::now() - began;
        if left.is_empty() || elapsed >= MAX_TIME || work() - work_before >= MAX_WORK {
            // A goroutine that has run in the last interval, or that sleeps, may yet finish.
            let has_waited = |goroutine: &Goroutine| goroutine.status.waiting_since.is_some_and(|it| it <= marked_ns);
            left.retain(|goroutine| has_waited(goroutine) && !is_in(goroutine, &["time.Sleep"]));
            let leak = if left.is_empty() { None } else { Some(describe(left, elapsed)) };
            test.leak.replace(leak);
            return process.end(ExitStatus::Exited(0));
        }
    }
}

fn describe(leaked: Vec<Goroutine>, elapsed: Duration) -> String {
    let (count, verb) = match leaked.len() {
        1 => ("a goroutine".to_owned(), "is"),
        count => (format!("{count} goroutines"), "are"),
    };
    let stacks = goroutines::describe(leaked);
    format!("leaked {count}, which {verb} still blocked {} after its end{stacks}", rounded(elapsed))
}
