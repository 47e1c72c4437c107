//! Turns a failing run into a *regression scenario*, which has the same bug with most seeds.
//!
//! A shrunk run fails by a coincidence of its seed: a certain node leads, and a fault meets a certain message. The next
//! edit of the code ends that. So this search edits the shrunk scenario until the coincidence is the rule. It maximises
//! the failures per CPU second over fresh seeds, with a penalty for each fault.
//!
//! | module | contents |
//! |---|---|
//! | `climb` | the search: generations of candidates, each derived from the best one so far |
//! | `moves` | the edits from which candidates are made |
//! | `course` | one failing run of the best candidate, which suggests the edits |
//! | `lab` | runs candidates, within a budget |
//! | `candidate` | a scenario with its results, and its score |
//! | `rules` | what no edit may change, so that a failure still shows a bug |
//! | `timers` | varies the timing, so that a high rate is no coincidence of timers |
//! | `dice` | the random choices of the search |
//!
//! All choices are seeded, and results are counted in order. The outcome thus depends neither on the number of jobs nor
//! on the speed of the host.

mod candidate;
mod climb;
mod course;
mod dice;
mod lab;
mod moves;
mod rules;
mod timers;

use anyhow::Result;
use seedbed::scenario::ScenarioFile;
use seedbed::{Failure, Report, Scenario};

use super::failing::FailingRun;
use super::rate::Rate;
use super::shrink::case::Case;
use super::shrink::{self, repeats_in_one_process};
use super::work::work;
use crate::catalog::programs;
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use candidate::{Candidate, FULL_RATE};
use climb::Climb;
use lab::{Lab, Seeds};
use rules::Rules;

/// The most runs of a search, and their total [`work`]. On a fast core, that is about a minute for a native system, and
/// two and a half for programs.
const NATIVE_BUDGET: (u64, u64) = (12_000, 60_000_000);
const PROGRAM_BUDGET: (u64, u64) = (2_500, 30_000_000);

/// The fewest runs with which a search can raise a rate.
const MIN_RUNS: u64 = 300;

/// The number of unused seeds on which the result is measured, unless its runs are too slow for that.
const FINAL_SEEDS: u64 = 200;

/// The number of seeds for a rough rate.
const FEW_SEEDS: u64 = 20;

/// A scenario with a lower rate would need too many seeds in each sweep of the corpus.
const MIN_RATE: f64 = 0.05;

/// What a search has found.
pub(crate) enum Outcome {
    Found(Box<Regression>),
    /// No scenario had a useful rate. This is the best one that was measured.
    TooRare(Rate),
    /// The failure does not allow a search, for this reason.
    Unsuitable(&'static str),
}

/// A scenario that has a bug with many seeds.
pub(crate) struct Regression {
    /// The scenario, without `[replay]`.
    pub file: ScenarioFile,
    /// The planted bugs that its failure needs.
    pub planted: Vec<String>,
    /// The first seed that fails.
    pub seed: u64,
    /// The share of the seeds that fail, measured on some that the search has not used.
    pub rate: Rate,
    /// The same without each fault. The list is empty after an interruption.
    pub without: Vec<Rate>,
    /// Whether the seeds draw the timeouts of the system.
    pub draws_timers: bool,
    /// The number of runs that the search has made.
    pub runs: u64,
}

/// Shrinks a run, and searches for a regression scenario in at most `limit` further runs, or a default number.
/// `original` is the scenario in which the bug was found, if the run was frozen or shrunk from that.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn search(
    failing: FailingRun,
    subject: &RunSubject<'_>,
    original: Option<&Scenario>,
    batch: &Batch,
    limit: Option<u64>,
) -> Result<Outcome> {
    if let Some(why) = why_unsuitable(&failing, subject) {
        return Ok(Outcome::Unsuitable(why));
    }
    let rules = Rules::of(&failing, subject, original, batch)?;
    let task = subject.task();
    let unisolated = batch.without_isolation();
    let can_share_workers = task.is_native() && repeats_in_one_process(&task, &failing.report, &unisolated)?;

    let (whole, shrunk) = shrink::smallest(failing, subject, batch, None, None)?;
    let rules = rules.with_settings_of(whole.case, &shrunk.case, subject.loaded.entry);
    let start = rules.applied_to(shrunk.case, subject.loaded.entry);

    let (most_runs, total_work) = if task.is_native() { NATIVE_BUDGET } else { PROGRAM_BUDGET };
    let default_limit = (total_work / work(&shrunk.report)).clamp(MIN_RUNS, most_runs);
    let limit = limit.unwrap_or(default_limit);
    let work_per_run = (total_work / default_limit).max(work(&shrunk.report));
    let climbing_batch = if can_share_workers { &unisolated } else { batch };
    let lab = Lab::new(subject.loaded.entry, &whole.failure, &rules, climbing_batch, limit, work_per_run);
    let (finalists, runs) = Climb::from(start, lab)?;

    // An interrupted search still measures its best scenario, but only roughly.
    let is_interrupted = batch.stop.is_interrupted();
    let seeds = if is_interrupted { FEW_SEEDS } else { (limit / 20).clamp(FEW_SEEDS, FINAL_SEEDS) };
    let batch = &batch.renewed();
    let mut lab = Lab::new(subject.loaded.entry, &whole.failure, &rules, batch, u64::MAX, work_per_run);
    let Some(best) = choose(finalists, seeds, &mut lab)? else { return Ok(Outcome::TooRare(Rate::default())) };
    if best.measured.share() < MIN_RATE || best.measured.failing.len() < 2 {
        return Ok(Outcome::TooRare(best.measured.rate()));
    }

    let without = if is_interrupted { Vec::new() } else { rates_without_each_fault(&best, &mut lab)? };
    Ok(Outcome::Found(Box::new(Regression {
        draws_timers: best.draws_timers,
        seed: best.measured.failing[0],
        rate: best.measured.rate(),
        planted: best.measured.case.planted,
        file: best.file,
        without,
        runs,
    })))
}

fn why_unsuitable(failing: &FailingRun, subject: &RunSubject<'_>) -> Option<&'static str> {
    let FailingRun { report, failure, frozen } = failing;
    let is_plain_test = subject.loaded.scenario.system() == programs::TEST && frozen.faults.is_empty();
    if report.programs.has_points() {
        Some("its seed chooses a fault point")
    } else if is_plain_test {
        Some("the test draws no faults")
    } else if is_expected_by_scenario(report, failure) || !frozen.expect.fails.is_empty() {
        Some("its failure depends on `[expect]`, which other faults would meet or miss without any bug")
    } else {
        None
    }
}

fn is_expected_by_scenario(report: &Report, failure: &Failure) -> bool {
    report.failure.is_none() || failure.kind.is_broken_bound() || failure.kind.counter().is_some()
}

/// A scenario of the search, as it would be kept, with its results on unused seeds.
struct Finalist {
    file: ScenarioFile,
    draws_timers: bool,
    measured: Candidate,
    /// The candidate as the search had it, with the names of all faults.
    named: Case,
    is_varied: bool,
}

/// Measures the best candidates of the search, from the last phase to its input, and returns the one to keep.
///
/// One that has survived varied timers will also survive edits of the code. It is therefore preferred to one with fixed
/// timers and up to three times its rate, but not to an input that fails more often. Rates from [`FULL_RATE`] on are
/// equal, since a sweep runs as many seeds for each.
fn choose(finalists: Vec<Candidate>, seeds: u64, lab: &mut Lab<'_>) -> Result<Option<Finalist>> {
    let input = finalists.len().saturating_sub(1);
    let mut best: Option<Finalist> = None;
    for (position, candidate) in finalists.into_iter().enumerate() {
        let margin = if position < input && best.as_ref().is_some_and(|best| best.is_varied) { 3.0 } else { 1.0 };
        let to_beat = best.as_ref().map_or(0.0, |best| best.measured.share() * margin);
        if best.as_ref().is_some_and(|best| candidate.share() <= to_beat || best.measured.share() >= FULL_RATE) {
            continue;
        }

        let is_varied = candidate.is_varied;
        let plain = moves::without_unused_names(candidate.case.clone());
        let kept = if is_varied { lab.with_drawn_timers(&plain) } else { plain.clone() };
        let file = lab.file_of(&kept);
        let Some(mut measured) = lab.candidate(kept.clone()) else { continue };
        lab.measure(&mut measured, Seeds::Unused, seeds)?;
        let is_better = best.is_none() || measured.share() > to_beat;
        if is_better && measured.is_sound() && lab.passes_without_bug(&measured, 0..seeds)? {
            best = Some(Finalist { file, draws_timers: kept != plain, measured, named: candidate.case, is_varied });
        }
    }
    Ok(best)
}

/// Measures how much each fault contributes.
fn rates_without_each_fault(best: &Finalist, lab: &mut Lab<'_>) -> Result<Vec<Rate>> {
    let named = if best.is_varied { lab.with_drawn_timers(&best.named) } else { best.named.clone() };
    let Some(whole) = lab.candidate(named.clone()) else { return Ok(Vec::new()) };
    let Some(course) = lab.course(&whole, best.measured.failing[0], Seeds::Unused)? else { return Ok(Vec::new()) };

    let mut rates = Vec::new();
    for index in 0..named.file.faults.len() {
        let mut case = named.clone();
        let fewer = moves::remove(&mut case.file.faults, index, &course).and_then(|()| lab.candidate(case));
        let Some(mut fewer) = fewer else { return Ok(Vec::new()) };
        lab.measure(&mut fewer, Seeds::Unused, FEW_SEEDS)?;
        rates.push(fewer.rate());
    }
    Ok(if lab.is_interrupted() { Vec::new() } else { rates })
}
