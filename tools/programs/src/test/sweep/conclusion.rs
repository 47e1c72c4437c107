//! Settles the failing runs of a test after its last seed.
//!
//! A failing seed normally means a bug. But if no seed passes, the test may need something that is not simulated, such
//! as the time that its computation takes. The test is never run on the host to find out, since it could change real
//! files and servers there. A failure that needs a long stall of a thread, or a leak of goroutines, is only a warning.

use anyhow::Result;
use seedbed::existing_tests::{CLUSTER_BEGAN, NAME};
use seedbed::system::Excuse;
use seedbed::{FailureKind, Outcome, ProgramFailure, Report};
use seedbed_tools::seam::{BadInput, Example, Failure, Run, Summary, Tally, is_presumed_deadlock, text};

use super::driver::{Test, TestDriver};
use super::runs::{Runs, failure_of};
use super::suite::Case;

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
        let doubt = self.why_undecided(case, runs);
        let failed = std::mem::take(&mut runs.failed);
        let first = failure_of(&failed[0]);
        if matches!(first.kind, FailureKind::Program { how: ProgramFailure::CannotLoad, .. }) {
            return Err(BadInput::error(&first.explanation, "see \"Supported software\" in the Seedbed book"));
        }

        let mut with_bugs = runs.tally.clone();
        self.count_as_bugs(test, case, &mut with_bugs, &failed);
        let comparison = how_to_compare(case, &failed).filter(|_| runs.passed == 0);

        if let Some(mut why) = doubt {
            why.extend(comparison.map(|comparison| format!("\nnote: {comparison}")));
            runs.excuse(Excuse::NotSimulated, failed.len());
            count_as_undecided(&mut runs.tally, failed, &why, &with_bugs);
            return Ok(());
        }
        for bug in with_bugs.totals.bugs.by_identity.values_mut() {
            bug.best.notes.extend(comparison.clone());
        }
        runs.tally = with_bugs;
        Ok(())
    }

    /// Says why the failures of a test may be the simulator's fault, if they may, and what the first of them was. If
    /// no further run can be made to find out, the failures count.
    fn why_undecided(&self, case: Case<'_>, runs: &Runs<'_>) -> Option<String> {
        let first = &runs.failed[0];
        let seeds = text::count(runs.failed.len() as u64, "seed");
        let why = if runs.may_be_unsupported() {
            let requests = Vec::from_iter(first.programs.declined.iter().map(String::as_str)).join(", ");
            format!("{seeds} failed after requests that are not simulated: {requests}")
        } else if runs.passed == 0 && runs.has_outlasted_timeout && runs.failed.iter().all(is_presumed_deadlock) {
            "it was still blocked at --timeout, while other threads ran; raise that limit if it is only slow".to_owned()
        } else if self.times_a_computation(case, runs).unwrap_or(false) {
            format!("{seeds} failed because computation takes no virtual time: the test passes if it takes real time")
        } else {
            return None;
        };
        Some(format!("{why}\nwith seed {}, {}", first.seed, failure_of(first).explanation.trim_end()))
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

/// Tells the user how to run a test without the simulator, if that would say anything about these failures.
fn how_to_compare(case: Case<'_>, failed: &[Report]) -> Option<String> {
    // A sanitizer has seen the bug itself, whereas the host might miss it.
    let has_sanitizer_report = failed.iter().any(|report| failure_of(report).kind.is_sanitizer_report());
    // The helpers of a Go test and the nodes of a cluster test exist only in the simulator.
    let needs_simulator =
        !case.suite.helpers.is_empty() || failed[0].counters.contains_key(CLUSTER_BEGAN) || case.suite.is_plain_build;
    if has_sanitizer_report || needs_simulator {
        return None;
    }
    let words = case.framework.host_command(case.suite, case.tests);
    let command = Vec::from_iter(words.iter().map(|word| text::quoted(word))).join(" ");
    Some(format!("no seed passed; to compare, run it on the host, where it can change real data: {command}"))
}
