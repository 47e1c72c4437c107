//! Searches for the bug of a corpus entry that has [drifted](crate::sweep::drift).
//!
//! An entry may be a frozen or shrunk version of an *original* scenario, which its key `from` names.

use std::time::{Duration, Instant};

use anyhow::Result;
use seedbed::scenario::Replay;

use super::evidence::{Evidence, Failing, Goal};
use super::{Search, scenario};
use crate::analysis::rate::{MIN_SEEDS, Rate};
use crate::base::command_line::CommandLine;
use crate::catalog::registry::Registry;
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::capture::Capture;
use crate::sweep::drift::{Drift, FurtherSeeds};
use crate::sweep::seeds::{self, RandomSeeds};

/// How long an entry is searched. It always gets [`MIN_SEEDS`] seeds, and one for each point of its request.
#[derive(Clone, Copy)]
pub(crate) enum Effort {
    /// For all of this time.
    All(Duration),
    /// Until as many seeds have passed as the rate of its bug requires, but at most for this time.
    AtMost(Duration),
}

/// Runs the further seeds of an entry, unless a signal arrives first.
///
/// # Errors
///
/// If the original scenario is invalid, or a run cannot be made.
pub(crate) fn search<'a>(
    drift: &mut Drift,
    entry: &RunSubject<'a>,
    first_seed: u64,
    effort: Effort,
    registry: &'a Registry<'_>,
    batch: &Batch,
) -> Result<()> {
    let began = Instant::now();
    let mut bug = entry.loaded.saved_run().expect("only a saved run drifts").clone();
    let original = scenario::original(&bug, registry)?;
    if original.is_none() && bug.from.is_some() {
        // The names of the faults refer to the original scenario, which no longer exists.
        bug.faults.clear();
    }
    let bug = &bug;

    // An entry that has an original was derived from it by freezing, by keeping one request of a test suite, or else by
    // shrinking. A shrunk entry often shows its bug far more frequently than the original.
    let is_shrunk = original.is_some() && entry.loaded.frozen().is_none() && bug.request.is_none();
    // Unpinning removes a fixed schedule, so that the seeds can vary it.
    let unpinned = |loaded| anyhow::Ok(RunSubject { loaded: scenario::unpinned(loaded)?, ..entry.clone() });
    let subject = &unpinned(original.unwrap_or_else(|| entry.loaded.clone()))?;
    if is_shrunk && let Some(failed) = search_shrunk(&unpinned(entry.loaded.clone())?, subject, bug, first_seed, batch)?
    {
        drift.further_seeds = failed;
        return Ok(());
    }

    // The saved seed draws the faults of the bug, even if few other seeds do.
    let mut of_saved_seed = Evidence::new(bug, Goal::AnyFailure, 0);
    of_saved_seed.add(&batch.observe(&subject.task(), bug.seed, &Capture::default(), drop)?);
    if let Some(failed) = save_failure(&of_saved_seed, subject, None, batch) {
        drift.further_seeds = failed;
        return Ok(());
    }

    let seeds = &*seeds::for_bug(subject, bug, batch)?;
    let needed = Rate::of_bug(bug).seeds_to_refute().unwrap_or(MIN_SEEDS);
    let search = Search { subject, bug, goal: Goal::AnyFailure, seeds, first_seed, batch };
    let searched = search.run(|evidence, _| match effort {
        _ if evidence.failing.is_some() => false,
        _ if evidence.runs < MIN_SEEDS.max(seeds.points()) => true,
        Effort::All(time) => began.elapsed() < time,
        Effort::AtMost(time) => began.elapsed() < time && !evidence.is_futile(needed) && !evidence.suffices(needed),
    })?;

    let evidence = &searched.evidence;
    drift.passed_seeds = evidence.passed;
    drift.trials = evidence.trials();
    drift.further_seeds =
        match (save_failure(evidence, subject, Some(evidence.rate()), batch), searched.why_inconclusive()) {
            (Some(failed), _) => failed,
            _ if batch.stop.is_interrupted() => FurtherSeeds::NotRun,
            (None, Some(reason)) => FurtherSeeds::Inconclusive { reason },
            (None, None) => FurtherSeeds::Passed,
        };
    Ok(())
}

/// Runs the seeds of a regression scenario, as a sweep of the corpus does.
///
/// # Errors
///
/// If a run cannot be made.
pub fn run_regression(subject: &RunSubject<'_>, batch: &Batch) -> Result<FurtherSeeds> {
    let replay = subject.loaded.regression().expect("the caller has a regression scenario");
    let runs = replay.seeds.map_or(1, u64::from);
    // The faults of the record are those of the original scenario.
    let bug = &Replay { faults: Vec::new(), ..replay.clone() };
    let seeds = &RandomSeeds::ALL;
    let search = Search { subject, bug, goal: Goal::AnyFailure, seeds, first_seed: bug.seed, batch };
    let searched = search.run(|evidence, _| evidence.failing.is_none() && evidence.runs < runs)?;

    if let Some(failing) = &searched.evidence.failing {
        return Ok(failed(failing, failing.save(subject, bug, None, &*batch.observer)));
    }
    Ok(match searched.why_inconclusive() {
        _ if batch.stop.is_interrupted() => FurtherSeeds::NotRun,
        Some(reason) => FurtherSeeds::Inconclusive { reason },
        None => FurtherSeeds::Passed,
    })
}

/// Gives a shrunk entry a few seeds. Shrinking has removed settings that other seeds may need to pass, so any other
/// failure than the bug is ignored.
fn search_shrunk(
    subject: &RunSubject<'_>,
    original: &RunSubject<'_>,
    bug: &Replay,
    first_seed: u64,
    batch: &Batch,
) -> Result<Option<FurtherSeeds>> {
    let seeds = &*seeds::for_bug(subject, bug, batch)?;
    let search = Search { subject, bug, goal: Goal::OnlyBug, seeds, first_seed, batch };
    let evidence = search.run(|evidence, _| evidence.failing.is_none() && evidence.runs < MIN_SEEDS)?.evidence;
    Ok(evidence.failing.map(|failing| failed(&failing, failing.save_derived(subject, original, bug, &*batch.observer))))
}

fn save_failure(
    evidence: &Evidence<'_>,
    subject: &RunSubject<'_>,
    rate: Option<Rate>,
    batch: &Batch,
) -> Option<FurtherSeeds> {
    let failing = evidence.failing.as_ref()?;
    Some(failed(failing, failing.save(subject, evidence.bug, rate, &*batch.observer)))
}

fn failed(failing: &Failing, replay: CommandLine) -> FurtherSeeds {
    FurtherSeeds::Failed { seed: failing.report.seed, signature: failing.failure.signature.clone(), replay }
}
