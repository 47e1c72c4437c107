//! `dst replay --keep`: writes a regression scenario for the bug of a run, or else the run itself.

use std::num::NonZeroU64;
use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use seedbed::scenario::{Draft, Replay, Source};
use seedbed::{Outcome, Report, Scenario};

use super::ReplayArgs;
use crate::analysis::failing::FailingRun;
use crate::analysis::generalize::{self, Regression};
use crate::analysis::rate::Rate;
use crate::base::exit::BadScenarios;
use crate::base::observer::OnlyProgress;
use crate::base::output::Destination;
use crate::base::text;
use crate::catalog::inputs::Inputs;
use crate::catalog::saved::file::in_project;
use crate::catalog::saved::{self, SavedRun, name};
use crate::catalog::scenarios;
use crate::commands::console::Console;
use crate::commands::origin::Origin;
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::Workers;
use crate::exec::worker::capture::Capture;
use crate::report::kept::{self, Kept, WhySingle};
use crate::sweep::retest::corpus;

/// Writes the file, and says what it has. Returns `None` if there was nothing to write.
///
/// # Errors
///
/// If the file cannot be written.
pub(super) fn run(
    args: &ReplayArgs,
    origin: &Origin<'_>,
    file: &Destination,
    report: &Report,
    console: &Console,
    workers: Workers,
) -> Result<Option<Kept>> {
    let mut run = origin.saved_run(report);
    if run.replay.digest.is_none() {
        console.say("the run was stopped before its end, so it has no digest and is not kept\n");
        return Ok(None);
    }

    let kept = if args.freeze {
        let Some(frozen) = run.frozen(report) else {
            console.say("the run terminates its process, so there is nothing to freeze; omit --freeze\n");
            return Ok(None);
        };
        origin.write(file, frozen, console)?;
        Kept::Frozen
    } else {
        let batch = Batch::new(workers, args.limits.get(), Arc::new(OnlyProgress(Arc::new(console.clone()))));
        let batch = &batch.interruptible()?;
        let has_bug = run.replay.failure.is_some() && args.max_runs != Some(0);
        match has_bug.then(|| search(origin, report, args.max_runs, batch, console)) {
            Some(Ok(found)) => write_regression(*found, run, origin, file, &batch.renewed(), console)?,
            searched => {
                let comment = text::toml_comment(&format!("Kept from {}.", in_project(&report.scenario)));
                run.scenario = format!("{comment}\n{}", run.scenario.trim_start());
                let rate = Rate::of_bug(&run.replay);
                origin.write(file, run, console)?;
                Kept::Run { why: searched.and_then(Result::err), rate }
            }
        }
    };

    if !args.json {
        console.print(kept.text(file.path()))?;
    }
    let has_planted = !origin.subject.planted.is_empty();
    console.say(kept.warning(file.path(), report.outcome == Outcome::Pass, has_planted));
    Ok(Some(kept))
}

/// Searches the code that has the bug: today's, or else the one that was saved with the run.
fn search(
    origin: &Origin<'_>,
    report: &Report,
    limit: Option<u64>,
    batch: &Batch,
    console: &Console,
) -> Result<Box<Regression>, WhySingle> {
    let in_code = |subject: &RunSubject<'_>, batch: &Batch| {
        let failing = FailingRun::of(&subject.task(), origin.seed, batch)?;
        console.say("searching for a scenario in which most seeds have this bug; Ctrl-C keeps the best so far\n");
        generalize::search(failing, subject, original_scenario(origin).as_ref(), batch, limit)
    };
    let searched = match &origin.record {
        Some(bug) if report.outcome != Outcome::Fail && report.declared.is_none() => {
            let subject = RunSubject { planted: bug.planted.clone(), ..origin.subject.clone() };
            let searched = origin.with_old_code(&origin.subject.planted, batch, console, |old| in_code(&subject, old));
            searched.and_then(Option::transpose)
        }
        _ => in_code(&origin.subject, batch).map(Some),
    };

    match searched {
        Ok(Some(generalize::Outcome::Found(found))) => Ok(found),
        Ok(Some(generalize::Outcome::TooRare(rate))) => Err(WhySingle::TooRare(rate)),
        Ok(Some(generalize::Outcome::Unsuitable(why))) => Err(WhySingle::Unsuitable(why)),
        Ok(None) => Err(WhySingle::NoCode),
        // The run itself is still worth keeping.
        Err(error) => Err(WhySingle::Failed(error)),
    }
}

/// The scenario in which the bug was found, if the run was derived from it and it still exists.
fn original_scenario(origin: &Origin<'_>) -> Option<Scenario> {
    let from = origin.record.as_ref()?.from.as_ref()?;
    match origin.original_text() {
        Some(text) => Scenario::of(&Draft::new(Source::new(from, &text))).ok(),
        None => scenarios::read(Path::new(from)).ok(),
    }
}

/// Writes the scenario as a saved run of its first failing seed, and runs its seeds on today's code.
fn write_regression(
    found: Regression,
    mut run: SavedRun,
    origin: &Origin<'_>,
    file: &Destination,
    batch: &Batch,
    console: &Console,
) -> Result<Kept> {
    let RunSubject { loaded, planted } = &origin.subject;
    let planted = Vec::from_iter(found.planted.iter().filter(|name| planted.contains(name)).cloned());
    let seeds = found.rate.seeds_to_refute().and_then(NonZeroU64::new);
    let shrunk_rate = Some([found.rate.failed, found.rate.runs]);
    run.derive(loaded.scenario.path(), String::new());
    let mut replay =
        Replay { seed: found.seed, seeds, planted: planted.clone(), frozen: None, shrunk_rate, ..run.replay };
    let scenario = kept::scenario(&found, &replay);

    let path = file.path().display().to_string();
    let draft = Draft::new(Source::new(&path, &saved::file::with_replay(&scenario, &replay)));
    let subject =
        RunSubject { loaded: scenarios::load_derived(&draft, loaded.clone()).map_err(BadScenarios::from)?, planted };
    let report = batch.observe(&subject.task(), found.seed, &Capture { inputs: true, ..Capture::default() }, drop)?;
    replay.digest = name::digest(&report);
    let inputs = Inputs::of_run(loaded.entry.system, &report);
    origin.write(file, SavedRun { scenario, replay, outline: saved::outline(&report), inputs, ..run }, console)?;

    let today = corpus::run_regression(&subject, batch)?;
    Ok(Kept::Regression { found: Box::new(found), seeds: seeds.map_or(1, u64::from), today })
}
