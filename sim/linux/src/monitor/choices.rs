//! Records whether a test depends on the seed, in the run's [`Choices`].
//!
//! The seed can vary a test in two ways. It decides the *schedule* once the test has several threads or timers, and it
//! provides the random values that the test *draws*.
//!
//! A test framework also starts threads and fills hash tables for itself, which says nothing about the test. So this
//! file ignores the main thread of Rust's libtest, Go's runtime, and Go's `testing` package. In any other program, all
//! calls count.

use loader::TestEvent;
use seedbed_core::api::sync::oneshot;
use seedbed_core::programs::Choices;
use seedbed_core::world;

use crate::abi::Sysno;
use crate::process::Thread;
use crate::process::test::TestState;

/// The packages of Go that start goroutines, set timers or draw for every test.
const GO_FRAMEWORK: [&str; 5] = ["runtime.", "testing.", "context.(*cancelCtx).", "flag.", "unique."];

/// The module of tokio's single-threaded scheduler.
const CURRENT_THREAD_SCHEDULER: &str = "tokio::runtime::scheduler::current_thread::";

/// Notes whether the site of a counted atomic shows that a test runs on a single-threaded tokio runtime. The symbols of
/// the executable cannot tell, since every runtime links that scheduler.
pub(crate) fn before_atomic(thread: &Thread, site: &str) {
    // The name of a method may begin with `<`.
    if thread.process.tree.test.is_some() && site.trim_start_matches('<').starts_with(CURRENT_THREAD_SCHEDULER) {
        note(|choices| choices.has_fixed_task_order = true);
    }
}

/// Notes whether the system call that a test is about to make depends on the seed.
///
/// If `Child::hold_before_schedule` has asked for it, the thread waits here before the first call that can vary the
/// schedule.
pub(crate) async fn before_call(thread: &Thread, test: &TestState, call: Sysno, args: [usize; 6]) {
    use Sysno::*;

    // Memory that is both writable and executable indicates a just-in-time compiler.
    const GENERATED_CODE: usize = (libc::PROT_WRITE | libc::PROT_EXEC) as usize;
    if matches!(call, mmap | mprotect) && args[2] & GENERATED_CODE == GENERATED_CODE {
        note(|choices| choices.has_generated_code = true);
    }

    // A file may be `/dev/urandom`, and the latency of the disk is drawn too.
    if matches!(call, getrandom | getdents64 | openat | bind) && is_of_test(thread, test, call, args) {
        note(|choices| choices.has_drawn = true);
    }

    if !varies_schedule(call, args) {
        return;
    }
    if is_of_test(thread, test, call, args) {
        note_schedule();
        wait_if_held(test).await;
    } else if starts_thread(call, args) && !thread.process.exe().file.contents.is_go() {
        // libtest has started the thread on which the test will run.
        test.has_thread_of_test.set(true);
    }
}

/// Pauses the thread if a caller of `Child::hold_before_schedule` is waiting for this moment. That caller is sent a
/// handle, and lets the thread continue by dropping it.
async fn wait_if_held(test: &TestState) {
    let Some(holder) = test.hold.take() else { return };
    let (handle, released) = oneshot::channel();
    drop(holder.send(handle));
    _ = released.await;
}

/// Whether a call starts something that runs beside its thread, or waits for a timer. Runtimes probe for sockets and
/// for `poll` while they start, so those calls alone do not count.
fn varies_schedule(call: Sysno, args: [usize; 6]) -> bool {
    use Sysno::*;
    match call {
        clone | fork | vfork | connect | sendto | sendmsg => true,
        nanosleep | clock_nanosleep | alarm | setitimer | timer_settime | timerfd_settime => true,
        select | pselect6 | ppoll | epoll_pwait2 => true,
        // These calls wait only if their timeout is not 0.
        poll => args[2] as i32 != 0,
        epoll_wait | epoll_pwait => args[3] as i32 != 0,
        // A wait for a futex needs either another thread or a timeout to end it.
        futex => matches!(args[1] as i32 & libc::FUTEX_CMD_MASK, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET),
        _ => false,
    }
}

/// Whether a call is made for the test, and not for its framework.
fn is_of_test(thread: &Thread, test: &TestState, call: Sysno, args: [usize; 6]) -> bool {
    let process = &thread.process;
    if process.exe().file.contents.is_go() {
        // Go's runtime starts threads and waits whatever the test does. The test's own goroutines and timers are
        // noticed by `before_go_function` instead.
        let waits = matches!(call, Sysno::nanosleep | Sysno::futex | Sysno::epoll_pwait);
        let is_of_runtime = waits || starts_thread(call, args);
        let is_initializing = process.is_main() && !has_begun_go_tests(test);
        return !is_of_runtime && !is_initializing;
    }

    // An executable with counted atomics was built by Cargo, so its main thread runs libtest.
    let is_main_thread = thread.id == process.id;
    let is_libtest = is_main_thread && process.memory().space().is_some_and(|space| space.has_atomic_sites());
    if is_libtest {
        // If libtest starts a second thread, it runs several tests together, and their schedule matters.
        return starts_thread(call, args) && test.has_thread_of_test.get();
    }
    true
}

fn starts_thread(call: Sysno, [flags, ..]: [usize; 6]) -> bool {
    call == Sysno::clone && flags & libc::CLONE_THREAD as usize != 0
}

fn has_begun_go_tests(test: &TestState) -> bool {
    // The search for leaks records these goroutines when the first test begins.
    test.initial_goroutines.borrow().is_some()
}

/// Handles the entry of a Go function that varies the schedule or draws. `test` is `None` outside of the main process
/// of a test, where the breakpoint is only removed.
///
/// The breakpoint is needed only until the test has been seen to make such a call. It is charged nothing, so its
/// removal does not change the run.
#[cold]
pub(crate) fn before_go_function(thread: &Thread, test: Option<&TestState>, event: TestEvent) {
    let memory = thread.process.memory();
    let Some(space) = memory.space() else { return };
    let context = thread.context();
    if let Some(test) = test {
        let caller = space.go_caller(&context).unwrap_or_default();
        let is_of_framework = GO_FRAMEWORK.iter().any(|package| caller.starts_with(package.as_bytes()));
        // The standard library iterates over maps while its packages are initialised.
        let is_early = event == TestEvent::Draw && !has_begun_go_tests(test);
        if is_of_framework || is_early {
            // The breakpoint stays, since the test itself may still call the function.
            return;
        }
        if event == TestEvent::Draw {
            note(|choices| choices.has_drawn = true);
        } else {
            note_schedule();
        }
    }
    space.disarm(context.instruction());
}

/// Notes how much work the run had done when its schedule could first vary.
fn note_schedule() {
    let work = world::with(|world| world.work());
    note(|choices| {
        choices.work_before_schedule.get_or_insert(work);
    });
}

fn note(change: impl FnOnce(&mut Choices)) {
    world::with(|world| change(&mut world.host.choices));
}
