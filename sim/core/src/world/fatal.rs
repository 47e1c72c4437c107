//! Failures that end the process of a run. No report can follow, so each goes to a receiver, or else to stderr.

use std::sync::OnceLock;

use super::caller::{caller, caller_of};
use super::panics::Panic;
use super::progress::{self, Work};
use super::{Passthrough, World, with_if_released};
use crate::base::failure::{Limit, ProcessEnd};
use crate::base::{Failure, FailureKind, NodeId};
use crate::programs::HostFiles;

/// The help text for a read of a real clock.
pub(crate) const CLOCK_HELP: &str =
    "this clock measures real time: use `seedbed::time::Instant::now` or `seedbed::time::SystemTime::now`";

type Receiver = Box<dyn Fn(Failure, HostFiles) + Send + Sync>;

static RECEIVER: OnceLock<Receiver> = OnceLock::new();

static HANG_SIGNAL: OnceLock<i32> = OnceLock::new();

/// The signal that asks where a run hangs, if this process has one.
pub fn hang_signal() -> Option<i32> {
    HANG_SIGNAL.get().copied()
}

pub(crate) fn set_hang_signal(signal: i32) {
    HANG_SIGNAL.get_or_init(|| signal);
}

impl World {
    /// The running node and task, as the subject of a sentence.
    pub(crate) fn describe_running(&self) -> String {
        let current = self.kernel.current;
        if current.node == NodeId::HOST {
            return "the test driver".to_owned();
        }
        let name = self.name_of(current.node);
        match self.kernel.describe_task(current.task) {
            Some(task) => format!("{name}, in {task},"),
            None => format!("{name}, in a destructor,"),
        }
    }
}

/// As [`World::describe_running`], but safe to call while the world is borrowed.
pub(crate) fn running() -> String {
    with_if_released(|world| world.describe_running()).unwrap_or_else(|| "the run".to_owned())
}

/// Passes failures that end the process to `receiver`, instead of printing them. Only the first call has an effect.
///
/// The receiver is called on the thread of the run, possibly from a signal handler, just before the process ends. The
/// failure has no virtual time. It comes with the files of the host that the run has used so far.
pub fn report_fatal_failures_to(receiver: impl Fn(Failure, HostFiles) + Send + Sync + 'static) {
    RECEIVER.get_or_init(|| Box::new(receiver));
}

/// The failure of a run that ends its process.
pub fn failure(how: ProcessEnd, text: String) -> Failure {
    Failure::new(FailureKind::Process(how), 0, text)
}

/// Reports why the process is about to end. Without a receiver it writes to stderr, bypassing all locks and buffers.
pub(crate) fn report(failure: Failure) {
    let _passthrough = Passthrough::begin();
    // The run of a snapshot that dies is repeated from its start, and reports then.
    if platform::snapshot::is_child() {
        return;
    }
    if let Some(receiver) = RECEIVER.get() {
        let files = with_if_released(|world| world.host.files.clone());
        return receiver(failure, files.unwrap_or_default());
    }
    // Earlier output may have stopped in the middle of a line.
    let line = format!(" \nfatal[{}] {}\n", failure.signature, failure.explanation);
    platform::fatal::write_to_stderr(line.as_bytes());
}

/// Reports, and ends the process with code 1 without running any handler.
pub fn exit(failure: Failure) -> ! {
    let _passthrough = Passthrough::begin();
    report(failure);
    platform::fatal::exit(1)
}

/// Ends the process from the handler of the hang signal, and says who has kept the run from making progress.
///
/// Only the code under test can hang. If the simulator has taken that long, the run has merely run out of time.
pub(crate) fn exit_hanging() -> ! {
    let _passthrough = Passthrough::begin();
    let node = with_if_released(|world| world.name_of(world.kernel.current.node));
    let what = match progress::work() {
        Work::Trap(Some(call)) => format!("the system call `{call}`"),
        Work::Trap(None) => "a fault or a signal of a program".to_owned(),
        // Only the simulator borrows the world. The driver also calls selectors and checks, with the world released.
        Work::Simulator if node.is_none() => "an event of the network, a disk or a fault".to_owned(),
        Work::Simulator | Work::UnderTest | Work::Program => {
            let text = format!("{} does not return to the simulator: it is {}", running(), caller());
            exit(failure(ProcessEnd::Hang { spin_loop: None, is_in_start: false }, text))
        }
    };
    let place = node.map(|node| format!(" on {node}")).unwrap_or_default();
    exit(Failure::new(FailureKind::Limit(Limit::Time), 0, format!("it was handling {what}{place}")))
}

/// Reports a read of a clock for which madsim aborts the process.
#[cold]
pub(super) fn report_clock_abort(text: &str) {
    let _passthrough = Passthrough::begin();
    let caller = caller_of(|file| file.ends_with("/time/system_time.rs"));
    let text = format!("{} called clock_gettime {caller}: {text}: {CLOCK_HELP}", running());
    let how = ProcessEnd::After(Box::new(caller.refused("clock_gettime")));
    report(failure(how, text).refined(caller.line()));
}

/// Reports a double panic: a destructor panicked during unwinding, and the process aborts.
#[cold]
pub(super) fn report_double_panic(first: &Panic, second: &Panic) {
    let _passthrough = Passthrough::begin();
    let text = format!("{} panicked at {first}; then a destructor panicked during unwinding, at {second}", running());
    let abort = failure(ProcessEnd::Abort, text);
    report(match first.location() {
        Some((file, line)) => abort.reported_at(file, line),
        None => abort,
    });
}
