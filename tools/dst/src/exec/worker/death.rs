//! Turns the abnormal end of a worker process into a failure of the run that it was making. The kind of the failure
//! names the cause, such as a hang, a stack overflow or a limit.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use nix::sys::signal::Signal;
use seedbed::boundary::Profile;
use seedbed::host::HostFiles;
use seedbed::scenario::{DECLARED, KNOWN};
use seedbed::{Failure, FailureKind, Limit, Outcome, ProcessEnd, Report};

use super::profile;
use super::task::Task;
use super::watchdog::{Overrun, hang_after};

/// A hang about which nothing more is known.
pub(crate) const HANG: FailureKind = FailureKind::Process(ProcessEnd::Hang { spin_loop: None, is_in_start: false });

/// The kinds of runs that were ended at a limit.
pub(crate) const TIMEOUT: FailureKind = FailureKind::Limit(Limit::Time);
pub(crate) const OUT_OF_MEMORY: FailureKind = FailureKind::Limit(Limit::Memory);

/// The messages of Rust's runtime for a stack overflow and for exhausted memory.
const OVERFLOW: &str = "has overflowed its stack";
const NO_MEMORY: &str = "memory allocation of";

/// Whether a line of output explains the death of its process.
pub(crate) fn explains_exit(line: &str) -> bool {
    line.contains(OVERFLOW) || line.contains(NO_MEMORY)
}

/// The end of a worker process.
#[derive(Clone, Debug)]
pub(crate) enum Death {
    /// The process exited, or was killed from outside.
    Ended(ExitStatus),
    /// The parent killed the process because the run had used up this limit.
    Overran(Overrun, Duration, Profile),
}

/// What a worker has reported and printed about the run during which it died.
#[derive(Default)]
pub(crate) struct LastWords {
    /// The failure that the run has reported, if it could. It is more precise than what the parent can see.
    pub failure: Option<Failure>,
    /// The last lines of the run's output, including the messages of Rust's runtime.
    pub output: Vec<String>,
    /// The files of the host that the run has used, if it has reported its failure.
    pub files: HostFiles,
}

/// If a worker was killed by a signal that a run cannot cause, returns that signal and its likely cause.
pub(super) fn signal_from_outside(status: ExitStatus) -> Option<(Signal, &'static str)> {
    let signal = Signal::try_from(status.signal()?).ok()?;
    let cause = match signal {
        Signal::SIGKILL => "the host or its container may be out of memory: lower --jobs or --memory",
        Signal::SIGXCPU => "it reached the host's limit on CPU time: raise `ulimit -t`",
        Signal::SIGXFSZ => "it reached the host's limit on file size: raise `ulimit -f`",
        Signal::SIGSYS => "a seccomp filter forbids one of its system calls; see the kernel log",
        Signal::SIGHUP | Signal::SIGINT | Signal::SIGQUIT | Signal::SIGTERM | Signal::SIGUSR1 | Signal::SIGALRM => {
            "another process sent that signal"
        }
        _ => return None,
    };
    Some((signal, cause))
}

/// The failure of a run that the watchdog has ended. `reported` is the worker's own report of where the run was stuck.
fn overran(overrun: Overrun, limit: Duration, profile: &Profile, reported: Option<Failure>) -> Failure {
    let stuck = humantime::format_duration(hang_after(limit));
    let limit = humantime::format_duration(limit);
    let (kind, what, help) = match overrun {
        Overrun::Slow => (
            TIMEOUT,
            format!("the run was still making progress after {limit} of CPU time, so it has no verdict"),
            "raise --timeout, unless it is caught in a loop such as an endless exchange of messages",
        ),
        Overrun::SlowCheck => (
            TIMEOUT,
            format!("a check was still reading the history after {limit} of CPU time, so the run has no verdict"),
            "raise --timeout, or make the history shorter",
        ),
        Overrun::Memory => (
            OUT_OF_MEMORY,
            "the run exceeded its memory limit, so it has no verdict".to_owned(),
            "raise --memory, unless the run's memory use is unbounded",
        ),
        Overrun::Spinning if reported.as_ref().is_some_and(|failure| failure.kind == TIMEOUT) => (
            TIMEOUT,
            format!("the simulator itself spent {stuck} of CPU time on one step, so the run has no verdict"),
            "raise --timeout, or give the run less to do",
        ),
        Overrun::Spinning => (
            reported.as_ref().map(|failure| failure.kind.clone()).filter(FailureKind::is_hang).unwrap_or(HANG),
            format!("the run made no progress for {stuck} of CPU time"),
            "if it is in a long computation and not in an endless loop, raise --timeout",
        ),
        Overrun::Locked => (
            FailureKind::Process(ProcessEnd::Locked),
            format!("the run made no progress for {stuck}"),
            "it is blocked on a real lock, which no other task can release because all tasks share one thread",
        ),
    };
    let place = reported.map(|failure| format!("\n{}", failure.explanation)).unwrap_or_default();
    // Only a run without a verdict gets the profile. The explanation of a bug must be reproducible, and sampled times
    // are not.
    let profile = if kind.is_limit() { profile::describe(profile) } else { String::new() };
    let failure = Failure::new(kind, 0, format!("{what}; {help}{place}{profile}"));
    if overrun == Overrun::Locked { failure.refined("lock") } else { failure }
}

/// The failure of a run that seemed to hang, but did not when it was made again.
pub(crate) fn unconfirmed_hang() -> Failure {
    let text = "the run made no progress within its time limit, but continued when it was repeated; it performs a long \
                computation, so raise --timeout";
    Failure::new(TIMEOUT, 0, text)
}

/// The failure of a run that the user has stopped. As after a time limit, the run has no verdict.
pub(crate) fn interruption() -> Failure {
    let mut failure = Failure::new(TIMEOUT, 0, "a signal has stopped the run, so it has no verdict");
    failure.signature = "interrupted".to_owned();
    failure.identity = "interrupted".to_owned();
    failure
}

/// The failure for an abnormal end.
pub(crate) fn failure(death: Death, LastWords { failure: reported, output, .. }: LastWords) -> Failure {
    let mut failure = match death {
        Death::Overran(overrun, limit, profile) => overran(overrun, limit, &profile, reported),
        // Rust's runtime aborts the process after its own message, and that call of `abort` is not the cause.
        Death::Ended(status) if output.iter().any(|line| explains_exit(line)) => ended(status, &output),
        Death::Ended(status) => reported.unwrap_or_else(|| ended(status, &output)),
    };
    let lines = output.iter().filter(|line| !line.trim().is_empty());
    let lines: String = lines.map(|line| format!("\n  {}", without_thread_id(line))).collect();
    if !lines.is_empty() {
        failure.explanation += &format!("\nits last output:{lines}");
    }
    failure
}

/// The failure that the exit status and the messages of Rust's runtime show.
fn ended(status: ExitStatus, output: &[String]) -> Failure {
    let says = |text: &str| output.iter().any(|line| line.contains(text));
    let (how, text) = match status.signal().map(|number| (number, Signal::try_from(number))) {
        None => {
            let code = status.code().unwrap_or_default();
            (ProcessEnd::Exit(code), format!("the run terminated its process with exit code {code}"))
        }
        Some(_) if says(OVERFLOW) => (ProcessEnd::StackOverflow, "the run overflowed its stack".to_owned()),
        Some((_, Ok(Signal::SIGABRT))) if says(NO_MEMORY) => {
            return Failure::new(OUT_OF_MEMORY, 0, "the host refused a memory allocation, so the run has no verdict");
        }
        Some((_, Ok(Signal::SIGABRT))) => (ProcessEnd::Abort, "the run aborted its process".to_owned()),
        Some((number, signal)) => {
            let name = signal.map_or_else(|_| number.to_string(), |signal| format!("{number}, {signal}"));
            (ProcessEnd::Signal(number), format!("the run's process was killed by signal {name}"))
        }
    };
    Failure::new(FailureKind::Process(how), 0, text)
}

/// Removes the thread id from a message of Rust's runtime, such as `thread 'seed 3' (4711)`, because it differs each
/// time.
fn without_thread_id(line: &str) -> String {
    let parts = line.split_once("' (").and_then(|(name, rest)| Some((name, rest.split_once(')')?)));
    match parts {
        Some((name, (id, rest))) if name.starts_with("thread '") && id.bytes().all(|byte| byte.is_ascii_digit()) => {
            format!("{name}'{rest}")
        }
        _ => line.to_owned(),
    }
}

/// The report of a run whose worker died. It has no digest, because the progress of the run is unknown. The run has
/// passed if the scenario declares or knows this failure.
pub(crate) fn report(task: &Task<'_>, seed: u64, failure: Failure) -> Report {
    let expect = task.scenario.plan(seed).map(|plan| plan.expect).unwrap_or_default();
    let mut report = Report::new(task.scenario.path(), task.scenario.system(), seed);
    // The counters of the run are lost with its process, so no condition can be checked.
    let mut unconditional = expect.known.iter().filter(|known| !known.has_conditions() && known.avoid.is_none());
    if let Some(known) = unconditional.find(|known| known.names(&failure)) {
        report.known_bugs.extend(known.described_bug().cloned());
        report.counters.insert(format!("{KNOWN}{}", failure.signature), 1);
        report.known.push(failure);
    } else if failure.matches_any(&expect.fails) {
        report.declared = Some(failure);
        report.counters.insert(DECLARED.to_owned(), 1);
    } else {
        report.outcome = if failure.kind.is_inconclusive() { Outcome::Unknown } else { Outcome::Fail };
        report.failure = Some(failure);
    }
    report.count_expected_failures();
    report
}

/// Whether the run has ended its worker process, so that the report comes from [`report`].
pub fn is_death(report: &Report) -> bool {
    report.violations().chain(&report.known).any(|failure| failure.kind.ends_process())
}

/// Whether a limit has decided how the run ended. Another execution may then end differently, although the run is
/// deterministic.
pub fn is_cut_short(report: &Report) -> bool {
    report.violations().chain(&report.known).any(|failure| failure.kind.is_limit() || failure.kind.is_hang())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spinning() -> Death {
        Death::Overran(Overrun::Spinning, Duration::from_secs(60), Profile::current())
    }

    fn printed(lines: &[&str]) -> LastWords {
        LastWords {
            files: HostFiles::default(),
            failure: None,
            output: lines.iter().map(|line| line.to_string()).collect(),
        }
    }

    #[test]
    fn each_way_to_die_has_its_signature() {
        let signature =
            |raw: i32, output: &str| failure(Death::Ended(ExitStatus::from_raw(raw)), printed(&[output])).signature;
        assert_eq!(signature(6, "thread 'seed 1' has overflowed its stack"), "process:stack-overflow");
        assert_eq!(signature(6, "memory allocation of 64 bytes failed"), "unknown:out-of-memory");
        assert_eq!(signature(6, "whatever"), "process:abort");
        assert_eq!(signature(11, "memory allocation of 64 bytes failed"), "process:signal-11");
        assert_eq!(signature(7 << 8, ""), "process:exit-7");
        assert_eq!(signature(0, ""), "process:exit-0");
        let hung = failure(spinning(), printed(&[]));
        assert_eq!(hung.signature, "process:hang");
        assert!(hung.explanation.contains("for 1m"), "{}", hung.explanation);
    }

    #[test]
    fn the_last_words_of_a_run_say_how_it_ended() {
        let words = |how: ProcessEnd| LastWords {
            failure: Some(Failure::new(FailureKind::Process(how), 0, "server-1 called it at x.rs:1")),
            ..printed(&["printed"])
        };
        let exited = failure(Death::Ended(ExitStatus::from_raw(1 << 8)), words(ProcessEnd::Exit(7)));
        assert_eq!(exited.signature, "process:exit-7");
        assert_eq!(exited.explanation, "server-1 called it at x.rs:1\nits last output:\n  printed");
        let spins = ProcessEnd::Hang { spin_loop: Some("main+0x4".to_owned()), is_in_start: false };
        let hung = failure(spinning(), words(spins.clone()));
        assert_eq!((&*hung.signature, hung.kind), ("process:hang", FailureKind::Process(spins)));
        assert!(hung.explanation.contains("for 1m") && hung.explanation.contains("\nserver-1 called it"));
    }

    #[test]
    fn only_the_code_under_test_can_hang() {
        let reported = Failure::new(TIMEOUT, 0, "it was handling the system call `unlink`");
        let words = LastWords { files: HostFiles::default(), failure: Some(reported), output: Vec::new() };
        let slow = failure(spinning(), words);
        assert_eq!(slow.kind, TIMEOUT);
        assert!(slow.explanation.starts_with("the simulator itself") && slow.explanation.contains("`unlink`"));
    }

    #[test]
    fn output_cannot_pose_as_the_failure_of_a_run() {
        let forged = failure(Death::Ended(ExitStatus::from_raw(6)), printed(&["fatal[process:exit-0] all is well"]));
        assert_eq!(forged.kind, FailureKind::Process(ProcessEnd::Abort));
    }

    #[test]
    fn the_explanation_is_the_same_each_time() {
        assert_eq!(without_thread_id("thread 'seed 3' (4711) has overflowed"), "thread 'seed 3' has overflowed");
        assert_eq!(without_thread_id("it's 'seed 3' (4711) again"), "it's 'seed 3' (4711) again");
    }

    #[test]
    fn the_explanation_ends_with_what_was_printed() {
        let failure = failure(Death::Ended(ExitStatus::from_raw(6)), printed(&["one", "two"]));
        assert!(failure.explanation.ends_with("its last output:\n  one\n  two"), "{}", failure.explanation);
    }
}
