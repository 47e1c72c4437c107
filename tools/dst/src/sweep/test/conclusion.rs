//! Settles the failing runs of a test after its last seed.
//!
//! A failing seed normally means a bug. But if no seed passes, the test may need something that is not simulated, so it
//! is run once on the host. A failure that needs a long stall of a thread, or a leak of goroutines, is only a warning.

use std::time::Duration;

use anyhow::Result;
use seedbed::system::Excuse;
use seedbed::{FailureKind, Outcome, ProgramFailure, Report};
use toolchains::test::{CLUSTER_BEGAN, NAME};

use super::driver::{Test, TestDriver};
use super::runs::{Runs, failure_of};
use super::suite::{Case, HostOutcome};
use crate::analysis::work::is_presumed_deadlock;
use crate::base::exit::BadInput;
use crate::base::text;
use crate::exec::worker::Run;
use crate::sweep::bugs::Example;
use crate::sweep::failure::Failure;
use crate::sweep::summary::Summary;
use crate::sweep::tally::Tally;

/// The real time for which a test is run on the host if it deadlocks with every seed.
const DEADLOCK_ON_HOST: Duration = Duration::from_secs(5);

const PASSES_ON_HOST: &str = "no seed passed, but one run on the host passed, so the simulator may be the cause";

impl<'a> TestDriver<'a> {
    /// Hands the runs that were kept to the tally: as bugs, or as runs without a verdict.
    pub(super) fn settle_failures(&self, test: &Test<'a>, case: Case<'_>, runs: &mut Runs<'_>) -> Result<()> {
        if !runs.failed.is_empty() {
            self.count_failures(test, case, runs)?;
        }
        if let Some(report) = runs.undecided.take() {
            let subject = self.write_scenario(Case { extension: "unknown.toml", ..case.with_stall_of(&report) })?;
            let identity = failure_of(&report).identity.clone();
            runs.tally.count(report);
            for (_, bug) in runs.tally.totals.bugs.by_identity.iter_mut().filter(|(key, _)| key.identity == identity) {
                bug.best.path = subject.loaded.scenario.path().to_owned();
                bug.best.replay = subject.replay_line(bug.best.seed);
            }
        }
        Ok(())
    }

    fn count_failures(&self, test: &Test<'a>, case: Case<'_>, runs: &mut Runs<'_>) -> Result<()> {
        let may_be_unsupported = runs.may_be_unsupported();
        let failed = std::mem::take(&mut runs.failed);
        let first = failure_of(&failed[0]);
        if matches!(first.kind, FailureKind::Program { how: ProgramFailure::CannotLoad, .. }) {
            return Err(BadInput::error(&first.explanation, "see \"Supported software\" in the Seedbed book"));
        }

        // The bugs are saved first, because a run on the host may change files that the failing runs have read.
        let mut with_bugs = runs.tally.clone();
        self.count_as_bugs(test, case, &mut with_bugs, &failed);

        // If no seed has passed, only a run on the host can tell a bug from a shortcoming of the simulator.
        let needs_host = runs.passed == 0 && can_host_decide(case, &failed) && !self.batch.stop.is_interrupted();
        let on_host = if needs_host { self.try_on_host(case, &failed)? } else { HostOutcome::NotRun };
        let passes_on_host = on_host == HostOutcome::Passed;

        // A deadlock is only presumed if the test was blocked for longer than its `patience` while other threads ran.
        // If such a test passes on the host, it is probably just too long for the simulator.
        let why_excused = if passes_on_host && case.patience.is_some() && failed.iter().all(is_presumed_deadlock) {
            Some("it did not end within --timeout, although it passes on the host; raise that limit".to_owned())
        } else {
            why_unsupported(&failed, on_host).filter(|_| may_be_unsupported)
        };
        if let Some(why) = why_excused {
            runs.excuse(Excuse::NotSimulated, failed.len());
            count_as_undecided(&mut runs.tally, failed, &why, &with_bugs);
            return Ok(());
        }

        for bug in with_bugs.totals.bugs.by_identity.values_mut().filter(|_| passes_on_host) {
            bug.best.notes.push(PASSES_ON_HOST.to_owned());
        }
        runs.tally = with_bugs;
        Ok(())
    }

    /// Counts failing runs, and reduces their bugs. If no further run can be made, the announced runs stand for them.
    fn count_as_bugs(&self, test: &Test<'a>, case: Case<'_>, tally: &mut Tally<'_>, failed: &[Report]) {
        failed.iter().for_each(|report| tally.count(report.clone()));
        let announced = test.announced.borrow();
        announced.iter().for_each(|announcement| tally.prefer_announced(announcement));

        if let Err(error) = self.blame(test, case, tally, failed) {
            let run = Run { scenario: 0, seed: failed[0].seed };
            tally.add_broken(run, format!("it could not be repeated: {error:#}"));
        }
        for announcement in announced.iter() {
            tally.save_again(announcement, &*self.batch.observer);
        }
    }

    /// Returns the failures that need a stall, and the leak. They are grouped and confirmed like bugs, but in tallies
    /// of their own, which have no part in the verdict.
    pub(super) fn warnings(&self, test: &Test<'a>, case: Case<'_>, runs: &mut Runs<'_>) -> Result<Vec<Failure>> {
        let mut warnings = Vec::new();
        if runs.tally.totals.broken.count > 0 {
            return Ok(warnings);
        }

        let mut stalled = std::mem::take(&mut runs.need_stall);
        let bugs = &runs.tally.totals.bugs.by_identity;
        stalled.retain(|report| bugs.keys().all(|bug| bug.identity != failure_of(report).identity));
        if !stalled.is_empty() {
            runs.excuse(Excuse::LongStall, stalled.len());
            let mut tally = test.tally();
            stalled.iter().for_each(|report| tally.count(report.clone()));
            self.blame(test, Case { extension: "stall.toml", ..case }, &mut tally, &stalled)?;
            warnings.extend(tally.summary(self.minimums, &self.batch.stop).failures);
        }

        // Leaks are reported only for a test that passes, since a failing test may skip its cleanup.
        if let Some(leaked) = runs.leaked.take().filter(|_| runs.tally.totals.counts.failed == 0) {
            let case = Case { extension: "leak.toml", allows_leaks: false, ..case.with_stall_of(&leaked) };
            let report = self.run_once(case, leaked.seed)?;
            let mut tally = test.tally();
            tally.count(report.clone());

            // This one run stands for all that have leaked, so that the leak is saved with its rate.
            tally.totals.rows[0].counts.runs = runs.seeds as u64;
            for bug in tally.totals.bugs.by_identity.values_mut() {
                bug.count = runs.uses_of(Excuse::LeakedGoroutines);
                bug.scenarios.insert(0, bug.count);
            }
            self.blame(test, case, &mut tally, &[report])?;
            warnings.extend(tally.summary(self.minimums, &self.batch.stop).failures);
        }
        Ok(warnings)
    }

    /// Writes the scenario that the commands in a summary's findings name, unless that file belongs to a bug.
    pub(super) fn write_plain_scenario(&self, case: Case<'_>, summary: &Summary) -> Result<()> {
        if summary.failures.iter().all(|failure| failure.scenario != summary.scenarios[0].path) {
            self.write_scenario(case)?;
        }
        Ok(())
    }

    /// Runs a test once without the simulator.
    fn try_on_host(&self, case: Case<'_>, failed: &[Report]) -> Result<HostOutcome> {
        let mut limit = self.batch.limits.run_time();
        if failed.iter().all(|report| failure_of(report).kind.is_deadlock()) {
            limit = limit.min(DEADLOCK_ON_HOST);
        }
        self.batch.observer.say(&format!("no seed passed, so `{}` is run once on the host\n", case.name()));

        // The test may change files, of which idle workers would keep the old contents.
        self.batch.end_idle_workers();
        let executable = case.build(self.registry)?;
        case.run_on_host(&executable, limit, &self.batch.stop)
    }
}

/// Counts failing runs as runs without a verdict. Their example is the run of a bug in `confirmed`.
fn count_as_undecided(tally: &mut Tally<'_>, failed: Vec<Report>, why: &str, confirmed: &Tally<'_>) {
    for mut report in failed {
        let kind = FailureKind::Undecided { check: NAME.to_owned() };
        report.outcome = Outcome::Unknown;
        report.failure = Some(seedbed::Failure::new(kind, report.virtual_ns, why));
        report.later_failures.clear();
        tally.count(report);
    }
    for (undecided, bug) in tally.totals.bugs.by_identity.values_mut().zip(confirmed.totals.bugs.by_identity.values()) {
        let Example { path, seed, replay, .. } = bug.best.clone();
        undecided.best = Example { path, seed, replay, ..undecided.best.clone() };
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
fn why_unsupported(failed: &[Report], on_host: HostOutcome) -> Option<String> {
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
        "{} failed after requests that are not simulated: {}\na run on the host {host}",
        text::count(failed.len() as u64, "seed"),
        Vec::from_iter(requests.map(String::as_str)).join(", "),
    ))
}
