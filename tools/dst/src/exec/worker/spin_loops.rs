//! Decides whether a run that hangs in a loop is repeated with a breakpoint there, and which result then counts.
//!
//! The simulator cannot preempt a loop that counts its rounds, so a thread that waits in one for another thread hangs
//! the run. With the breakpoint the other threads run, and may end the wait. If they do not, the hang is a real one.

use std::collections::BTreeSet;

use seedbed::existing_tests::is_test_timeout;
use seedbed::host::LoopEnd;
use seedbed::system::Excuse;
use seedbed::{FailureKind, ProcessEnd, Report};

use super::{RunResult, death};
use crate::catalog::spin_loops;

/// The most repetitions of one run. Each may take `--timeout`.
const MAX_REPETITIONS: usize = 4;

/// The executions of one run so far.
#[derive(Default)]
pub(super) struct Repetitions {
    /// The loops whose breakpoints have been added or removed.
    tried: BTreeSet<String>,
    /// The latest hang, with its loop.
    hang: Option<(String, Box<Report>)>,
}

/// What follows an execution.
pub(super) enum Next {
    /// Its result counts.
    Accept(RunResult),
    /// The hang of an earlier execution counts.
    KeepHang(Box<Report>),
    /// The run must be made again, because the loops with breakpoints have changed.
    Repeat,
}

impl Repetitions {
    /// Judges an execution in which the loops in `watched` had breakpoints, and changes these for the next one.
    pub(super) fn judge(&mut self, result: RunResult, watched: &mut BTreeSet<String>) -> Next {
        // A server that still does not start with the breakpoint has no report that says what became of its loop.
        if matches!(result, RunResult::BadScenario(_))
            && let Some((name, hang)) = self.hang.take()
        {
            watched.remove(&name);
            return Next::KeepHang(hang);
        }
        let RunResult::Ended(mut report) = result else { return Next::Accept(result) };

        if let Some(name) = loop_of_hang(&report)
            && self.tried.len() < MAX_REPETITIONS
            && self.tried.insert(name.clone())
        {
            watched.insert(name.clone());
            self.hang = Some((name, report));
            return Next::Repeat;
        }

        let endless = watched.iter().find(|name| is_endless(name, &report)).cloned();
        if let Some((name, hang)) = self.hang.take()
            && (endless.as_ref() == Some(&name) || death::is_cut_short(&report))
        {
            watched.remove(&name);
            return Next::KeepHang(hang);
        }
        // The loop was known from another run. Only an execution without its breakpoint has the report of the hang.
        if let Some(name) = endless {
            watched.remove(&name);
            self.tried.insert(name);
            return Next::Repeat;
        }

        let waits = Vec::from_iter(watched.iter().filter(|name| report.programs.spin_loops.contains_key(*name)));
        if !waits.is_empty() {
            report.excuses.insert(Excuse::SpinLoop, 1);
            spin_loops::remember(waits);
        }
        Next::Accept(RunResult::Ended(report))
    }
}

/// The loop in which a run has hung, even if its scenario expects a hang.
fn loop_of_hang(report: &Report) -> Option<String> {
    report.violations().chain(&report.known).find_map(|failure| match &failure.kind {
        FailureKind::Process(ProcessEnd::Hang { spin_loop, .. }) => spin_loop.clone(),
        _ => None,
    })
}

/// Whether a loop has gone on until the run or its test ran out of time.
fn is_endless(name: &str, report: &Report) -> bool {
    let is_timeout = |kind: &FailureKind| kind.is_livelock() || kind.is_liveness() || is_test_timeout(kind);
    match report.programs.spin_loops.get(name) {
        Some(LoopEnd::Endless) => true,
        Some(LoopEnd::Cut) => report.violations().any(|failure| is_timeout(&failure.kind)),
        _ => false,
    }
}
