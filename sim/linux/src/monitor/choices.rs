//! Notices what the seed can vary in a test: its schedule, and the values that it draws.
//!
//! A test framework starts threads and fills hash tables for itself, which says nothing about the test. So what libtest
//! does on its main thread, and what Go's runtime and its `testing` package do, is left out. In any other program,
//! everything counts.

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
        note(|it| it.has_fixed_task_order = true);
    }
}

/// Notes what a system call that is about to be made lets the seed vary. Before the first choice of a schedule, it
/// holds the thread if that was asked for.
pub(crate) async fn before_call(thread: &Thread, test: &TestState, call: Sysno, args: [usize; 6]) {
    use Sysno::*;
    const GENERATED_CODE: usize = (libc::PROT_WRITE | libc::PROT_EXEC) as usize;
    if matches!(call, mmap | mprotect) && args[2] & GENERATED_CODE == GENERATED_CODE {
        note(|it| it.has_generated_code = true);
    }
    // A file may be `/dev/urandom`, and the latency of the disk is drawn too.
    if matches!(call, getrandom | getdents64 | openat | bind) && is_of_test(thread, test, call, args) {
        note(|it| it.has_drawn = true);
    }
    if varies_schedule(call, args) && is_of_test(thread, test, call, args) {
        note_schedule();
        if let Some(holder) = test.hold.take() {
            let (release, released) = oneshot::channel();
            drop(holder.send(release));
            _ = released.await;
        }
    }
}

/// Whether a call starts something that runs beside its thread, or waits for a timer. Runtimes probe for sockets and
/// for `poll` while they start, so those calls alone do not count.
fn varies_schedule(call: Sysno, args: [usize; 6]) -> bool {
    use Sysno::*;
    match call {
        clone | fork | vfork | connect | sendto | sendmsg => true,
        nanosleep | clock_nanosleep | alarm | setitimer | timer_settime | timerfd_settime => true,
        select | pselect6 | ppoll | epoll_pwait2 => true,
        poll => args[2] as i32 != 0,
        epoll_wait | epoll_pwait => args[3] as i32 != 0,
        // Without another thread, only a timeout can end the wait.
        futex => matches!(args[1] as i32 & libc::FUTEX_CMD_MASK, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET),
        _ => false,
    }
}

/// Whether a call is made for the test, and not for its framework.
fn is_of_test(thread: &Thread, test: &TestState, call: Sysno, args: [usize; 6]) -> bool {
    let process = &thread.process;
    let starts_thread = call == Sysno::clone && args[0] & libc::CLONE_THREAD as usize != 0;
    if process.exe().file.contents.is_go() {
        let is_of_runtime = starts_thread || matches!(call, Sysno::nanosleep | Sysno::futex | Sysno::epoll_pwait);
        return !is_of_runtime && (test.initial_goroutines.borrow().is_some() || !process.is_main());
    }
    let is_libtest = thread.id == process.id && process.memory().space().is_some_and(|space| space.has_atomic_sites());
    // With a second thread, libtest runs several tests together.
    !is_libtest || (starts_thread && test.has_thread_of_test.replace(true))
}

/// Handles the entry of a Go function that lets the seed vary something. `test` is present in the main process.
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
        let is_early = event == TestEvent::Draw && test.initial_goroutines.borrow().is_none();
        if is_of_framework || is_early {
            return;
        }
        if event == TestEvent::Draw { note(|it| it.has_drawn = true) } else { note_schedule() }
    }
    space.disarm(context.instruction());
}

fn note_schedule() {
    let work = world::with(|world| world.work());
    note(|it| _ = it.work_before_schedule.get_or_insert(work));
}

fn note(change: impl FnOnce(&mut Choices)) {
    world::with(|world| change(&mut world.host.choices));
}
