//! Finds the passing run that is most similar to a failing run.
//!
//! A candidate is the failing run with one change. It lacks one of the `preemptions` that `dst shrink` has listed, or
//! it lacks one fault, or it is *reseeded*: it has other random draws from some moment on. The preemptions are tried
//! first, because shrinking leaves only those that the bug needs. Of the other candidates, those that diverge later are
//! tried first.

use std::cmp::Reverse;
use std::ops::ControlFlow;

use anyhow::{Context, Result};
use check::sort;
use seedbed::Strike;
use seedbed::scenario::ScenarioFile;
use seedbed::{ListedPreemption, Outcome, Reseed, Time};

use crate::analysis::failing::FailingRun;
use crate::base::exit::BadInput;
use crate::base::lines::Lines;
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::Run;
use crate::exec::worker::task::Task;

/// How long before the failure a candidate is reseeded, in microseconds.
const LEAD_TIMES_US: [u64; 12] =
    [100, 1_000, 3_000, 10_000, 30_000, 100_000, 300_000, 1_000_000, 2_000_000, 4_000_000, 8_000_000, 16_000_000];

/// How many reseeded candidates are tried at each of these times.
const TRIES: u64 = 3;

/// The maximum number of listed preemptions that are left out in turn, beginning with the last.
const MAX_PREEMPTIONS: usize = 16;

/// A number of hits that no breakpoint reaches. It is the largest integer that TOML can hold.
const NEVER: u64 = i64::MAX as u64;

/// One of the two runs of a comparison.
pub(crate) struct Side<'a> {
    /// The run's name in the output.
    pub name: String,
    /// The scenario.
    pub task: Task<'a>,
    /// The seed. For a reseeded task it is the number of the branch instead: see [`Task::reseed`].
    pub seed: u64,
}

/// The failing run and the nearest one that passes.
///
/// # Errors
///
/// If no candidate passes.
pub(crate) fn find<'a>(subject: &RunSubject<'a>, failing: &FailingRun, batch: &Batch) -> Result<(Side<'a>, Side<'a>)> {
    let seed = failing.report.seed;
    let frozen = failing.frozen.to_scenario("frozen.toml").context("the frozen run is invalid")?;
    let mut timed = without_a_fault(subject, failing)?;
    timed.extend(reseeded(subject, failing));
    sort::by_key(&mut timed, |(at_ns, _)| Reverse(*at_ns));
    let mut candidates = without_a_preemption(subject, failing)?;
    candidates.extend(timed.into_iter().map(|(_, side)| side));

    let replay = subject.task().named_replay_line(&failing.report);
    let tasks: Vec<Task<'_>> = candidates.iter().map(|side| side.task.clone()).collect();
    let runs: Vec<Run> =
        candidates.iter().enumerate().map(|(scenario, side)| Run { scenario, seed: side.seed }).collect();
    let mut found = None;
    batch.run(&tasks, &runs, |nth, report| match report {
        // A run that fails as its scenario declares has passed, but is useless for the comparison.
        Some(report) if report.outcome == Outcome::Pass && report.declared.is_none() => {
            found = Some(nth);
            ControlFlow::Break(())
        }
        _ => ControlFlow::Continue(()),
    })?;
    let Some(nth) = found else {
        let explain = replay.with_subcommand("explain").words(["--likelihood", "--text"]);
        let help = Lines::from("see when the failure became inevitable: ") + explain;
        return Err(BadInput::error(format!("none of {} similar runs passes", runs.len()), help));
    };
    // A frozen candidate is compared with the frozen original, because both lack the trace lines of refused faults.
    let original = Task::new(frozen, subject.loaded.entry.system, Vec::new());
    let nearest = candidates.swap_remove(nth);
    let task = if nearest.task.reseed.is_some() { subject.task() } else { original };
    Ok((Side { name: replay.to_string(), task, seed }, nearest))
}

/// A candidate that is an edited copy of the frozen run. `lacks` says what the edit has removed.
fn edited<'a>(subject: &RunSubject<'a>, seed: u64, file: &ScenarioFile, lacks: &str) -> Result<Side<'a>> {
    let scenario = file.to_scenario("frozen.toml").context("the edited frozen run is invalid")?;
    let name = format!("{} seed {seed} without {lacks}", subject.loaded.scenario.path());
    Ok(Side { name, task: Task::new(scenario, subject.loaded.entry.system, Vec::new()), seed })
}

/// The candidates that lack one of the preemptions that the scenario lists, the last one first.
fn without_a_preemption<'a>(subject: &RunSubject<'a>, failing: &FailingRun) -> Result<Vec<Side<'a>>> {
    let Some(listed) = &failing.frozen.preemptions else { return Ok(Vec::new()) };
    let mut candidates = Vec::new();
    for (index, ListedPreemption { on, at, hit, .. }) in listed.iter().enumerate().rev().take(MAX_PREEMPTIONS) {
        // Removing the entry would remove its breakpoint too, and the runs would diverge at the first hit. So it stays,
        // with a hit that never comes.
        let mut changed = listed.clone();
        changed[index].hit = NEVER;
        let file = ScenarioFile { preemptions: Some(changed), ..failing.frozen.clone() };
        let lacks = format!("the preemption at hit {hit} of {at} on {on}");
        candidates.push(edited(subject, failing.report.seed, &file, &lacks)?);
    }
    Ok(candidates)
}

/// The candidates that lack one fault, each with the time of that fault.
fn without_a_fault<'a>(subject: &RunSubject<'a>, failing: &FailingRun) -> Result<Vec<(u64, Side<'a>)>> {
    let mut candidates = Vec::new();
    // The report and the frozen run list the faults in the same order, but a cluster test has further ones of its own.
    let strikes = failing.report.strikes.iter().flat_map(|strikes| &strikes.all);
    for (index, &Strike { at_ns, position, .. }) in strikes.take(failing.frozen.faults.len()).enumerate() {
        if at_ns > failing.failure.at_ns {
            continue;
        }
        let mut file = failing.frozen.clone();
        file.faults.remove(index);
        let line = failing.report.faults.get(position).map_or("", |line| line.trim());
        candidates.push((at_ns, edited(subject, failing.report.seed, &file, &format!("the fault {line}"))?));
    }
    Ok(candidates)
}

/// The candidates that are reseeded from some time before the failure on, each with that time.
fn reseeded<'a>(subject: &RunSubject<'a>, failing: &FailingRun) -> Vec<(u64, Side<'a>)> {
    let seed = failing.report.seed;
    let mut candidates = Vec::new();
    let replay = subject.task().named_replay_line(&failing.report);
    for earlier in LEAD_TIMES_US.map(|us| us * 1_000).into_iter().filter(|earlier| *earlier < failing.failure.at_ns) {
        let at_ns = failing.failure.at_ns - earlier;
        for number in 1..=TRIES {
            let name = replay.clone().flag("--reseed-at", format!("{}:{number}", Time::from_nanos(at_ns))).to_string();
            let task = Task { reseed: Some((seed, Reseed { at_ns, number, only: None })), ..subject.task() };
            candidates.push((at_ns, Side { name, task, seed: number }));
        }
    }
    candidates
}
