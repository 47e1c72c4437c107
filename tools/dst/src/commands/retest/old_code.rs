//! What `dst retest` learns from the code and the scenario that had the bug.

use std::time::Duration;

use anyhow::{Result, ensure};
use seedbed::Report;
use seedbed::host::{Executables, HostFiles};
use seedbed::scenario::Replay;

use super::{ENOUGH_FAILURES, Retest};
use crate::analysis::rate::{MIN_SEEDS, Rate};
use crate::base::observer::Observer;
use crate::catalog::programs;
use crate::catalog::saved::SavedRun;
use crate::catalog::saved::store::{self, Key};
use crate::catalog::scenarios::Loaded;
use crate::exec::subject::RunSubject;
use crate::report::retest::Unreached;
use crate::sweep::retest::changes::Changes;
use crate::sweep::retest::evidence::{Evidence, Goal};
use crate::sweep::retest::forbidden::ForbiddenLine;
use crate::sweep::retest::functions::Reached;
use crate::sweep::retest::{Search, scenario};
use crate::sweep::seeds::{self, Seeds};

/// The first seed with which a rate is measured. The sweep has not counted these seeds already.
const FIRST_MEASUREMENT_SEED: u64 = 1 << 52;

/// The limits of the runs whose code coverage is compared with that of the failing run: seeds and CPU time.
const MAX_COVERED_SEEDS: u64 = 200;
const COVERAGE_TIME: Duration = Duration::from_secs(3);

/// How often the old code had the bug.
pub(super) struct Before {
    pub rate: Rate,
    /// The number of seeds that must pass at that rate, if any failure is known.
    pub needed: Option<u64>,
}

/// The points of the bug's request that a search of the old code tries.
#[derive(Clone, Copy, PartialEq)]
enum Points {
    Saved,
    All,
}

impl Retest<'_> {
    /// Determines the rate of the bug. `seeds` are those of today's code.
    pub(super) fn before(&self, today: &RunSubject<'_>, bug: &mut Replay, seeds: &dyn Seeds) -> Result<Before> {
        let points = seeds.points();
        let mut rate = Rate::of_bug(bug);
        if bug.request.is_some() {
            // The sweep has mostly tried other points. The rate at the bug's own point says how many rounds it needs.
            let at_point = self.old_rate(today, bug, ENOUGH_FAILURES)?;
            return Ok(match at_point.trials_to_refute() {
                Some(rounds) => Before { rate: at_point, needed: Some((rounds * points).max(MIN_SEEDS)) },
                None => Before { rate, needed: rate.seeds_to_refute().map(|seeds| seeds.max(points)) },
            });
        }

        // Seeds that share a setup may fail together, so the statistics count them in groups: 10 of 100 seeds in groups
        // of 10 is only 1 of 10. `rate` keeps the plain counts for the user.
        let mut independent = rate.of_groups(today.loaded.scenario.draft().seeds_per_setup());
        if independent.failed < ENOUGH_FAILURES && bug.failure.is_some() {
            let measured = self.old_rate(today, bug, ENOUGH_FAILURES - independent.failed)?;
            rate += measured;
            independent += measured;
        }
        // However frequent the bug was, what remains of it may lie at a single point.
        let needed = independent.seeds_to_refute().map(|needed| needed.next_multiple_of(seeds.round()));
        Ok(Before { rate, needed })
    }

    /// As [`Retest::measure_rate`], but a complete measurement is made only once, and then taken from the store.
    fn old_rate(&self, today: &RunSubject<'_>, bug: &mut Replay, wanted: u64) -> Result<Rate> {
        let (Some(stored), Some(digest)) = (&self.origin.stored, bug.digest.clone().or(bug.frozen.clone())) else {
            return self.measure_rate(today, bug, wanted);
        };
        let key = Key::of_measurement(bug.seed, &digest, today.loaded.scenario.path());
        if let Some(SavedRun { replay: measured, .. }) = store::load(&key, self.console)? {
            let rate = Rate::of_bug(&measured);
            bug.faults = measured.faults;
            bug.other_failures = measured.other_failures;
            return Ok(rate);
        }

        let rate = self.measure_rate(today, bug, wanted)?;
        if rate.failed >= wanted {
            let replay = Replay { rate: Some([rate.failed, rate.runs]), ..bug.clone() };
            store::save(&key, &SavedRun { replay, inputs: None, ..stored.clone() }, self.console);
        }
        Ok(rate)
    }

    /// Runs the old code until `wanted` seeds have failed. That also refines the record of the bug: the faults that all
    /// its failures have needed, and the unrelated failures that the old code had too.
    fn measure_rate(&self, today: &RunSubject<'_>, bug: &mut Replay, wanted: u64) -> Result<Rate> {
        let mut rate = Rate::default();
        let purpose = "few failures are known, so the rate of the bug is measured with the old code";
        self.run_old_code(today, &bug.clone(), Points::Saved, purpose, |evidence, report| {
            if let Some(failing) = evidence.failing.as_ref().filter(|failing| failing.count > rate.failed) {
                bug.faults.retain(|name| failing.faults.contains(name));
            } else if let Some(other) = report.failure.as_ref().filter(|other| !other.kind.is_inconclusive())
                && !bug.other_failures.contains(&other.signature)
            {
                bug.other_failures.push(other.signature.clone());
            }
            rate = evidence.rate();
            // The search needs about twice as many runs, so two thirds of the budget are left for it.
            rate.failed < wanted && self.budget.share_used() < 1.0 / 3.0
        })?;
        Ok(rate)
    }

    /// Whether the old code also leaves a test or a check of the bug out of some run, within this many runs.
    pub(super) fn old_code_skips_too(&self, search: Search<'_, '_>, runs: u64) -> Result<bool> {
        let mut skips = false;
        let purpose = "some runs left out a test or a check of the bug, so the old code is tried for comparison";
        self.run_old_code(search.subject, search.bug, Points::Saved, purpose, |evidence, _| {
            skips = evidence.skipped.is_some();
            !skips && evidence.runs < runs && (evidence.runs < MIN_SEEDS || !self.budget.is_over())
        })?;
        Ok(skips)
    }

    /// How many points of the bug's request the old code has tried, and today's code skips. A fix may add and remove
    /// points, so only those count by which the skipped ones have grown and the tried ones have shrunk.
    pub(super) fn newly_skipped_points(&self, search: Search<'_, '_>, today: &Evidence<'_>) -> Result<usize> {
        let (tried, skipped) = today.tried_and_skipped_points();
        let mut newly_skipped = 0;
        let purpose = "some fault points were skipped, so the old code is tried for comparison";
        self.run_old_code(search.subject, search.bug, Points::All, purpose, |old, _| {
            let (tried_before, skipped_before) = old.tried_and_skipped_points();
            newly_skipped = tried_before.saturating_sub(tried).min(skipped.saturating_sub(skipped_before));
            !old.has_run_each_point()
        })?;
        Ok(newly_skipped)
    }

    /// Compares the functions that the failing run has reached with those that some of today's runs reach. Returns
    /// `None` unless the saved inputs have programs.
    pub(super) fn unreached_functions(&self, search: Search<'_, '_>) -> Result<Option<Unreached>> {
        let Some(stored) = self.origin.stored.as_ref().filter(|run| run.inputs.is_some()) else { return Ok(None) };
        let end = self.budget.cpu.read() + COVERAGE_TIME;
        let further = (0..MAX_COVERED_SEEDS).filter_map(|n| search.seeds.nth(search.first_seed, n));
        let seeds = Vec::from_iter([search.bug.seed].into_iter().chain(further));
        let today = Reached::by(search.subject, &seeds, self.batch, || self.budget.cpu.read_roughly() < end)?;

        let executables = Executables::provided();
        let of_old_code = || -> Result<_> {
            ensure!(self.origin.provide_saved_inputs(self.console)?, "the saved inputs are gone");
            let subject = RunSubject { loaded: self.load(&stored.scenario)?, planted: search.bug.planted.clone() };
            let old = Reached::by(&subject, &[search.bug.seed], self.batch, || true)?;
            Ok((old.functions_beyond(&today)?, old))
        };
        let measured = of_old_code();
        executables.provide();

        let (before, old) = measured?;
        let names = before.difference(&today.functions_beyond(&old)?).cloned().collect();
        Ok(Some(Unreached { names, runs: today.runs }))
    }

    /// Searches the code that had the bug, if that is available.
    fn run_old_code(
        &self,
        today: &RunSubject<'_>,
        bug: &Replay,
        points: Points,
        purpose: &str,
        mut wants_more: impl FnMut(&Evidence<'_>, &Report) -> bool,
    ) -> Result<()> {
        let text = self.origin.original_text().unwrap_or_else(|| today.loaded.scenario.source().to_owned());
        let searched = self.origin.with_old_code(&today.planted, self.batch, self.console, |batch| {
            self.console.say(format!("{purpose}\n"));
            let mut progress = self.console.search(0);
            let subject = &RunSubject { loaded: scenario::unpinned(self.load(&text)?)?, planted: bug.planted.clone() };
            let mut seeds = seeds::for_bug(subject, bug, batch)?;
            if points == Points::Saved {
                seeds.keep_point_of(bug.seed);
            }
            let first_seed = FIRST_MEASUREMENT_SEED;
            let search = Search { subject, bug, goal: Goal::Measurement, seeds: &*seeds, first_seed, batch };
            let searched = search.run(|evidence, report| {
                progress.now(format!("{} with the old bug", evidence.rate().failed));
                progress.made(1);
                wants_more(evidence, report)
            });
            searched.map(drop)
        })?;

        // Another seed may read a file that the saved run has not, and that has changed since. Or the edit may
        // have removed a parameter that the old scenario sets.
        if let Some(Err(error)) = searched {
            self.console.say(format!("note: the measurement ended early: {error:#}\n"));
        }
        Ok(())
    }

    /// How today's scenario differs from the one in which the bug was found, as far as that is known. `files` are those
    /// of a run of today's code.
    pub(super) fn changes(&self, today: &RunSubject<'_>, bug: &Replay, files: &HostFiles) -> Result<Changes> {
        // `dst test` generates its scenarios, and adapts them to the code.
        let text = self.origin.original_text().filter(|_| today.loaded.entry.description.name != programs::TEST);
        let old = text.and_then(|text| scenario::unpinned(self.load(&text).ok()?).ok());
        let Some(old) = old else { return Ok(Changes::default()) };

        let mut changes = Changes::between(&old, &today.loaded, bug);
        if let Some(line) = ForbiddenLine::of(&today.loaded, bug)
            && !line.can_be_printed(files)
            && self.old_code_has_forbidden_line(&old, bug)?
        {
            changes.why_milder = Some(format!("no program has the forbidden text `{}`, as one had", line.text));
        }
        Ok(changes)
    }

    fn old_code_has_forbidden_line(&self, old: &Loaded<'_>, bug: &Replay) -> Result<bool> {
        let Some(line) = ForbiddenLine::of(old, bug) else { return Ok(false) };
        let executables = Executables::provided();
        self.origin.provide_saved_inputs(self.console)?;
        let has_line = Executables::provided().copies.is_some_and(|saved| line.can_be_printed(&saved.files));
        executables.provide();
        Ok(has_line)
    }
}
