//! Decides the status of a test after its last seed.
//!
//! A failing seed normally means a bug. But if no seed passes, the test may need something that is not simulated, so it
//! is run once on the host. A failure that needs a long stall of a thread, or a leak of goroutines, is only a warning.

use std::time::Duration;

use anyhow::Result;
use seedbed::system::Excuse;
use seedbed::{FailureKind, ProgramFailure, Report};
use toolchains::test::CLUSTER_BEGAN;

use super::blame::{TestBug, write_scenario};
use super::driver::{TestDriver, build_executable};
use super::result::TestStatus;
use super::suite::{Case, HostOutcome};
use super::tally::{TestTally, failure_of};
use crate::analysis::work::is_presumed_deadlock;
use crate::base::exit::BadInput;
use crate::base::text;
use crate::exec::worker::death;
use crate::exec::worker::task::Task;

/// The real time for which a test is run on the host if it deadlocks with every seed.
const DEADLOCK_ON_HOST: Duration = Duration::from_secs(5);

/// What the failing seeds of a test amount to.
enum Judgement {
    /// They show these bugs, of which there is at least one.
    Bugs(Vec<TestBug>),
    /// They do not prove a bug, for this reason.
    Unknown(String),
}

impl TestDriver<'_> {
    /// Returns the status of a test, and its warnings.
    pub(super) fn decide(&self, case: Case<'_>, tally: &mut TestTally) -> Result<(TestStatus, Vec<TestBug>)> {
        let mut failed_seeds = tally.failed.len();
        let mut bugs = Vec::new();
        if failed_seeds > 0 {
            match self.judge_failures(case, tally)? {
                Judgement::Bugs(confirmed) => bugs = confirmed,
                Judgement::Unknown(why) => return Ok((TestStatus::Unknown(why), Vec::new())),
            }
        }

        let mut warnings = self.blame_stalls(case, &tally.need_stall, &bugs)?;
        // Leaks are reported only for a test that passes, since a failing test may skip its cleanup.
        if bugs.is_empty() {
            warnings.extend(self.blame_leak(case, &tally.leaked)?);
        }
        for warning in &mut warnings {
            warning.save(tally.runs, &*self.batch.observer);
        }

        // A warning becomes a bug with --strict, or if its stall need be no longer than an ordinary preemption.
        for bug in warnings.extract_if(.., |warning| self.is_strict || warning.needs_only_a_preemption()) {
            failed_seeds = (failed_seeds + bug.count).min(tally.runs);
            bugs.push(bug);
        }

        // The remaining warnings are counted as excuses, which show the user what was tolerated.
        for warning in &warnings {
            let excuse = if warning.shortest_stall.is_some() { Excuse::LongStall } else { Excuse::LeakedGoroutines };
            tally.excuse(excuse, warning.count);
        }
        if !bugs.is_empty() {
            return Ok((TestStatus::Failed { seeds: failed_seeds, bugs }, warnings));
        }

        let status = match tally.unknown.take() {
            Some(why) => TestStatus::Unknown(why),
            None if self.batch.stop.is_interrupted() => {
                TestStatus::Unknown(format!("interrupted after {}", text::count(tally.runs as u64, "seed")))
            }
            None if tally.passed > 0 => tally.why_untested().map_or(TestStatus::Passed, TestStatus::Unknown),
            // The test has skipped itself with every seed.
            None => TestStatus::Ignored,
        };
        Ok((status, warnings))
    }

    /// Takes the failing runs out of the tally, which must have some, and decides whether they prove a bug.
    fn judge_failures(&self, case: Case<'_>, tally: &mut TestTally) -> Result<Judgement> {
        let may_be_unsupported = tally.may_be_unsupported();
        let failed = std::mem::take(&mut tally.failed);
        let first = &failed[0];
        let task = &self.task(case.with_stall_of(first))?;
        if matches!(failure_of(first).kind, FailureKind::Program { how: ProgramFailure::CannotLoad, .. }) {
            let help = "see \"Supported software\" in the Seedbed book";
            return Err(BadInput::error(&failure_of(first).explanation, help));
        }

        // The bugs are saved first, because a run on the host may change files that the failing runs have read.
        let mut bugs = self.blame(case, &failed)?;
        for bug in &mut bugs {
            bug.save(tally.runs, &*self.batch.observer);
        }

        // If no seed has passed, only a run on the host can tell a bug from a shortcoming of the simulator.
        let needs_host = tally.passed == 0 && can_host_decide(case, &failed) && !self.batch.stop.is_interrupted();
        let on_host = if needs_host { self.try_on_host(case, task, &failed)? } else { HostOutcome::NotRun };
        let passes_on_host = on_host == HostOutcome::Passed;

        // A deadlock is only presumed if the test was blocked for longer than its `patience` while other threads ran.
        // If such a test passes on the host, it is probably just too long for the simulator.
        if passes_on_host && case.patience.is_some() && failed.iter().all(is_presumed_deadlock) {
            tally.excuse(Excuse::NotSimulated, failed.len());
            let why = "it did not end within --timeout, although it passes on the host; raise that limit";
            return Ok(Judgement::Unknown(format!("seed {}: {why}", first.seed)));
        }
        if may_be_unsupported && let Some(why) = why_unsupported(task, &failed, on_host) {
            tally.excuse(Excuse::NotSimulated, failed.len());
            write_scenario(task)?;
            return Ok(Judgement::Unknown(why));
        }

        // The list is empty only if all failures were hangs that did not repeat.
        if bugs.is_empty() {
            tally.excuse(Excuse::UnrepeatedHang, 1);
            let why = death::unconfirmed_hang().explanation;
            return Ok(Judgement::Unknown(format!("seed {}: {why}", first.seed)));
        }
        for bug in &mut bugs {
            bug.passes_on_host = passes_on_host;
        }
        Ok(Judgement::Bugs(bugs))
    }

    /// Runs a test once without the simulator.
    fn try_on_host(&self, case: Case<'_>, task: &Task<'_>, failed: &[Report]) -> Result<HostOutcome> {
        let mut limit = self.batch.limits.run_time();
        if failed.iter().all(|report| failure_of(report).kind.is_deadlock()) {
            limit = limit.min(DEADLOCK_ON_HOST);
        }
        self.batch.observer.say(&format!("no seed passed, so `{}` is run once on the host\n", case.name()));

        // The test may change files, of which idle workers would keep the old contents.
        self.batch.end_idle_workers();
        let executable = build_executable(task)?;
        case.run_on_host(&executable, limit, &self.batch.stop)
    }
}

/// Whether a run on the host would say anything about these failures.
fn can_host_decide(case: Case<'_>, failed: &[Report]) -> bool {
    // A sanitizer has seen the bug itself, whereas the host might miss it.
    let has_sanitizer_report = failed.iter().any(|report| failure_of(report).kind.is_sanitizer_report());
    // The helpers of a Go test and the nodes of a cluster test exist only in the simulator.
    let needs_simulator =
        !case.suite.helpers.is_empty() || failed[0].counters.contains_key(CLUSTER_BEGAN) || case.suite.is_plain_build;
    !has_sanitizer_report && !needs_simulator
}

/// For a test whose seeds have all failed after requests that the simulator declined, returns the message that blames
/// these requests. Returns `None` unless the run on the host supports that conclusion.
fn why_unsupported(task: &Task<'_>, failed: &[Report], on_host: HostOutcome) -> Option<String> {
    // A request that only probes for a feature is usually harmless, so it does not excuse a hang on the host.
    let has_needed_feature = failed.iter().all(|report| !report.programs.declined.is_empty());
    let host = match on_host {
        HostOutcome::Passed => "passed".to_owned(),
        HostOutcome::Unfinished { limit } if has_needed_feature => {
            format!("did not finish within {}", humantime::format_duration(limit))
        }
        HostOutcome::Unfinished { .. } | HostOutcome::Failed | HostOutcome::NotRun => return None,
    };

    let first = &failed[0];
    let requests = first.programs.probed.iter().chain(&first.programs.declined);
    Some(format!(
        "{} failed after requests that are not simulated: {}\n    a run on the host {host}; to see the failure: {}",
        text::count(failed.len() as u64, "seed"),
        Vec::from_iter(requests.map(String::as_str)).join(", "),
        task.replay_line(first.seed)
    ))
}
