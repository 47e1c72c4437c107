//! The kinds of failure. The signature and the classification of a failure derive from its kind.
//!
//! Reports travel as bincode, so these enums must keep serde's default, externally tagged form.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

use crate::base::Phase;

/// What went wrong in a run. It is displayed as its signature, which the comment of each variant begins with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FailureKind {
    /// `ORACLE` or `ORACLE:ABOUT`: a check or an invariant found a violation.
    Violation {
        /// The name of the check or the invariant.
        oracle: String,
        /// The [subject](check::Violation::about) of the violation, which may be empty.
        about: String,
    },
    /// `always:NAME`: an assertion of native code or of a program does not hold.
    Assertion {
        /// The name of the assertion.
        name: String,
        /// The [subject](check::Violation::about) of the violation. Unless it is empty, it ends the signature.
        about: String,
    },
    /// `panic:FILE:MESSAGE`, or `check-panic:CHECK:FILE:MESSAGE`: native code panicked.
    Panic {
        /// The check that panicked, if it was one.
        check: Option<String>,
        /// The source file, or `?` if it is unknown.
        file: String,
        /// The part of the message that is the same in all runs.
        message: String,
    },
    /// `boundary:CALL:FILE`: native code made a call that would reach the host.
    RefusedCall {
        /// The name of the call.
        call: String,
        /// The source file of its caller, or `?` if it is unknown.
        file: String,
    },
    /// `program:NAME:HOW`: a program died, or could not be started.
    Program {
        /// The name of the program.
        name: String,
        /// What happened to it.
        how: ProgramFailure,
    },
    /// `program:not-ready`: a server did not become ready within the setup phase.
    NotReady,
    /// `liveness:PHASE`: the workloads of a phase did not finish in time.
    Unfinished {
        /// The phase.
        phase: Phase,
        /// The clients that were still running.
        clients: Vec<String>,
    },
    /// `liveness:no-progress`: after the heal, a client, a key or a kind of operation did not succeed again.
    NoProgress {
        /// The names of these clients.
        clients: Vec<String>,
    },
    /// `deadlock`: workloads have not finished, and nothing can happen any more.
    Deadlock {
        /// The clients that were waiting.
        clients: Vec<String>,
    },
    /// `deadlock:PROGRAM`: all threads of a process wait for each other, or a test stays blocked.
    ProgramDeadlock {
        /// The name of the program.
        program: String,
        /// The node that it runs on.
        node: String,
    },
    /// `livelock:NAME`: code runs without ever waiting.
    Livelock {
        /// The role of the node, or the name of the program.
        name: String,
    },
    /// `runaway`: the run exceeded its budget of events for one virtual second.
    Runaway,
    /// `expect:COUNTER`: a bound in `[expect.run]` that describes the system is violated: a maximum, or a minimum of
    /// availability.
    Guarantee {
        /// The name of the counter.
        counter: String,
    },
    /// `expect:COUNTER`: another minimum in `[expect.run]` is not reached, so the run tested too little.
    BelowMinimum {
        /// The name of the counter.
        counter: String,
    },
    /// `expect:FIGURE`: a bound on the performance in a window of time is broken.
    BrokenBound {
        /// The name of the figure, such as `p99`.
        figure: String,
        /// The bound with its window, as in `p99.max = 50ms during crash`.
        bound: String,
    },
    /// `vacuous:REQUIREMENT`: the run tested too little to count.
    Vacuous(Requirement),
    /// `unknown:CHECK`: a check could not reach a verdict.
    Undecided {
        /// The name of the check.
        check: String,
    },
    /// `check-error:CHECK`: a check returned an error.
    CheckError {
        /// The name of the check.
        check: String,
    },
    /// `crash_states:nondeterministic`: a second execution did not reach the crash point that the first one had found.
    MissedCrashPoint,
    /// `process:HOW`: the run ended or hung the process that executed it.
    Process(ProcessEnd),
    /// `unknown:LIMIT`: the run was ended at a limit. What a run uses depends on the host, so this is not a bug.
    Limit(Limit),
    /// `host`: the host has failed the simulator. This only halts the run, which then has no report.
    #[doc(hidden)]
    Host,
    /// `scenario`: the run has revealed an error in its scenario. This too only halts the run.
    #[doc(hidden)]
    Scenario,
}

/// How a program failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ProgramFailure {
    /// `cannot-load`: its executable cannot be loaded.
    CannotLoad,
    /// `exit-CODE` or `exit-CODE:CAUSE`: it exited although nothing had asked it to.
    Exited {
        /// The exit code.
        code: u8,
        /// The declared cause that its last output matches, if any.
        cause: Option<String>,
    },
    /// `SIGNAL`: the signal with this name, such as `SIGSEGV`, terminated it.
    Signaled(String),
    /// `stack-overflow`: a thread overflowed its stack.
    StackOverflow,
    /// `panic:FILE` or `panic`: Rust or Go code panicked, in this source file if that is known.
    Panicked(Option<String>),
    /// `fatal:MESSAGE`: Go's runtime reported a fatal error. The words of the message are joined by hyphens.
    FatalError(String),
    /// `exception:CLASS`: a thread of the JVM threw an uncaught exception of this class.
    Exception(String),
    /// `race:FILE` or `race`: Go's race detector reported a data race, with an access in this source file if that is
    /// known.
    DataRace(Option<String>),
    /// `sanitizer:KIND`: another sanitizer reported an error of this kind, such as `heap-use-after-free`.
    Sanitizer(String),
    /// `bad-assertion`: it wrote a malformed line to the file for assertions.
    BadAssertion,
}

/// What a vacuous run lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Requirement {
    /// `no-operation-completed`: any successful operation.
    Operation,
    /// `only-setup`: a successful operation after the setup phase.
    OperationAfterSetup,
    /// `no-operation-after-heal`: a successful operation that was invoked after the heal.
    OperationAfterHeal,
    /// `no-write`: a successful write.
    Write,
    /// `no-write-after-heal`: a successful write that was invoked after the heal.
    WriteAfterHeal,
    /// `no-read`: a successful read.
    Read,
    /// `CHECK`: what the check with this name needs in order to examine the run.
    OfCheck(String),
    /// `skipped`: a test that has run, and has not skipped itself.
    Test,
}

/// How a run ended or hung its process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ProcessEnd {
    /// `exit-CODE`: it called `exit` with this code.
    Exit(i32),
    /// `abort`: it called `abort`, or panicked during unwinding.
    Abort,
    /// `stack-overflow`: it overflowed its stack.
    StackOverflow,
    /// `signal-NUMBER`: it caused another fatal signal.
    Signal(i32),
    /// `hang`: the code under test kept computing, and did not return to the simulator.
    Hang {
        /// The entry for `spin_loops` in `[run]` that would put a breakpoint into the loop of a program.
        spin_loop: Option<String>,
        /// Whether a program hung before the setup phase was complete.
        is_in_start: bool,
    },
    /// `hang`: the code under test waited for a real lock.
    Locked,
    /// `SIGNATURE`: the process could not continue after this failure.
    After(Box<FailureKind>),
}

/// A limit on the resources of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Limit {
    /// `timeout`: its CPU time.
    Time,
    /// `out-of-memory`: its memory.
    Memory,
}

/// The first part of the signature of a vacuous run.
pub const VACUOUS: &str = "vacuous";

impl FailureKind {
    /// Whether the failure shows no bug, but leaves the run without a verdict. The outcome of such a run is unknown.
    pub fn is_inconclusive(&self) -> bool {
        matches!(self, Self::Vacuous(_) | Self::BelowMinimum { .. } | Self::Undecided { .. } | Self::Limit(_))
    }

    /// Whether the run tested too little to count.
    pub fn is_vacuous(&self) -> bool {
        matches!(self, Self::Vacuous(_))
    }

    /// Whether the run was ended at its limit of time or memory.
    pub fn is_limit(&self) -> bool {
        matches!(self, Self::Limit(_))
    }

    /// Whether the run seemed to be in an endless computation. It might have continued with a longer time limit.
    pub fn is_hang(&self) -> bool {
        matches!(self, Self::Process(ProcessEnd::Hang { .. }))
    }

    /// Whether the process of the run has ended with it. Such a run has no digest, no counters and no virtual time.
    pub fn ends_process(&self) -> bool {
        matches!(self, Self::Process(_) | Self::Limit(_))
    }

    /// Whether clients did not finish, or did not complete an operation, within a bound on virtual time.
    pub fn is_liveness(&self) -> bool {
        matches!(self, Self::Unfinished { .. } | Self::NoProgress { .. })
    }

    /// Whether the system was too slow or unavailable in a window of time.
    pub fn is_broken_bound(&self) -> bool {
        matches!(self, Self::BrokenBound { .. })
    }

    /// Whether nothing can wake the clients, or the threads of a process.
    pub fn is_deadlock(&self) -> bool {
        matches!(self, Self::Deadlock { .. } | Self::ProgramDeadlock { .. })
    }

    /// Whether a race detector or another sanitizer has reported an error.
    pub fn is_sanitizer_report(&self) -> bool {
        matches!(self, Self::Program { how: ProgramFailure::DataRace(_) | ProgramFailure::Sanitizer(_), .. })
    }

    /// Whether the system was busy without end, while the simulator kept control.
    pub fn is_livelock(&self) -> bool {
        matches!(self, Self::Livelock { .. } | Self::Runaway)
    }

    /// The nodes that were waiting, if the failure is a lack of liveness or a deadlock.
    pub fn waiting_nodes(&self) -> &[String] {
        match self {
            Self::Unfinished { clients, .. } | Self::NoProgress { clients } | Self::Deadlock { clients } => clients,
            Self::ProgramDeadlock { node, .. } => std::slice::from_ref(node),
            _ => &[],
        }
    }

    /// The counter that is out of its bounds, if the failure is an unmet expectation.
    pub fn counter(&self) -> Option<&str> {
        match self {
            Self::Guarantee { counter } | Self::BelowMinimum { counter } => Some(counter),
            _ => None,
        }
    }
}

/// Signatures are a stable interface, and enter the digest of a failing run.
impl Display for FailureKind {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Violation { oracle, about } if about.is_empty() => f.write_str(oracle),
            Self::Violation { oracle, about } => write!(f, "{oracle}:{about}"),
            Self::Assertion { name, about } if about.is_empty() => write!(f, "always:{name}"),
            Self::Assertion { name, about } => write!(f, "always:{name}:{about}"),
            Self::Panic { check: None, file, message } => write!(f, "panic:{file}:{message}"),
            Self::Panic { check: Some(check), file, message } => write!(f, "check-panic:{check}:{file}:{message}"),
            Self::RefusedCall { call, file } => write!(f, "boundary:{}:{file}", call.replace(' ', "-")),
            Self::Program { name, how } => write!(f, "program:{name}:{how}"),
            Self::NotReady => f.write_str("program:not-ready"),
            Self::Unfinished { phase, .. } => write!(f, "liveness:{phase}"),
            Self::NoProgress { .. } => f.write_str("liveness:no-progress"),
            Self::Deadlock { .. } => f.write_str("deadlock"),
            Self::ProgramDeadlock { program, .. } => write!(f, "deadlock:{program}"),
            Self::Livelock { name } => write!(f, "livelock:{name}"),
            Self::Runaway => f.write_str("runaway"),
            Self::Guarantee { counter } | Self::BelowMinimum { counter } => write!(f, "expect:{counter}"),
            Self::BrokenBound { figure, .. } => write!(f, "expect:{figure}"),
            Self::Vacuous(requirement) => write!(f, "{VACUOUS}:{requirement}"),
            Self::Undecided { check } => write!(f, "unknown:{check}"),
            Self::CheckError { check } => write!(f, "check-error:{check}"),
            Self::MissedCrashPoint => f.write_str("crash_states:nondeterministic"),
            Self::Process(how) => write!(f, "process:{how}"),
            Self::Limit(Limit::Time) => f.write_str("unknown:timeout"),
            Self::Limit(Limit::Memory) => f.write_str("unknown:out-of-memory"),
            Self::Host => f.write_str("host"),
            Self::Scenario => f.write_str("scenario"),
        }
    }
}

impl Display for ProgramFailure {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::CannotLoad => f.write_str("cannot-load"),
            Self::Exited { code, cause: None } => write!(f, "exit-{code}"),
            Self::Exited { code, cause: Some(cause) } => write!(f, "exit-{code}:{cause}"),
            Self::Signaled(signal) => f.write_str(signal),
            Self::StackOverflow => f.write_str("stack-overflow"),
            Self::Panicked(None) => f.write_str("panic"),
            Self::Panicked(Some(file)) => write!(f, "panic:{file}"),
            Self::FatalError(message) => write!(f, "fatal:{message}"),
            Self::Exception(class) => write!(f, "exception:{class}"),
            Self::DataRace(None) => f.write_str("race"),
            Self::DataRace(Some(file)) => write!(f, "race:{file}"),
            Self::Sanitizer(kind) => write!(f, "sanitizer:{kind}"),
            Self::BadAssertion => f.write_str("bad-assertion"),
        }
    }
}

impl Display for Requirement {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Operation => "no-operation-completed",
            Self::OperationAfterSetup => "only-setup",
            Self::OperationAfterHeal => "no-operation-after-heal",
            Self::Write => "no-write",
            Self::WriteAfterHeal => "no-write-after-heal",
            Self::Read => "no-read",
            Self::OfCheck(check) => check,
            Self::Test => "skipped",
        })
    }
}

impl Display for ProcessEnd {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exit(code) => write!(f, "exit-{code}"),
            Self::Abort => f.write_str("abort"),
            Self::StackOverflow => f.write_str("stack-overflow"),
            Self::Signal(number) => write!(f, "signal-{number}"),
            Self::Hang { .. } | Self::Locked => f.write_str("hang"),
            Self::After(failure) => failure.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_does_not_change_the_class_of_a_failure() {
        // These pairs have the same signature.
        let violation =
            |oracle: &str, about: &str| FailureKind::Violation { oracle: oracle.into(), about: about.into() };
        let slow_check = FailureKind::Undecided { check: "timeout".into() };
        assert_eq!(slow_check.to_string(), FailureKind::Limit(Limit::Time).to_string());
        assert!(slow_check.is_inconclusive() && !slow_check.ends_process());
        for (found, other) in [
            (violation("unknown", "timeout"), FailureKind::Limit(Limit::Time)),
            (violation("vacuous", "no-read"), FailureKind::Vacuous(Requirement::Read)),
            (violation("process", "abort"), FailureKind::Process(ProcessEnd::Abort)),
        ] {
            assert_eq!(found.to_string(), other.to_string());
            assert!(!found.is_inconclusive() && !found.ends_process(), "{found:?}");
            assert!(other.is_inconclusive() || other.ends_process(), "{other:?}");
        }
    }
}
