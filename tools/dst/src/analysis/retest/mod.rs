//! Searches for the bug of a saved run in code that has changed.
//!
//! That the run itself passes says little. Any edit shifts the schedule, and a shrunk or frozen run names its
//! preemptions and its faults by offsets and times that no longer fit. So the search tries further seeds of the
//! scenario in which the bug was found, which draw these anew, and checks that the faults still take effect.
//!
//! This file prepares the scenario and runs its seeds, and `evidence` judges the results.
//!
//! The swarm of an application has two kinds of seed. With `points = 3`, for example, the seeds 0, 1 and 2 each try one
//! *point*, which is a single fault at a single call. Seed 3 draws random faults, seed 4 tries the next point, and so
//! on.

mod evidence;

use std::ops::ControlFlow;
use std::path::Path;

use anyhow::Result;
use seedbed::Report;
use seedbed::attempt::Points;
use seedbed::scenario::{Draft, Replay, ScenarioFile, Source};

use crate::analysis::shrink::passes::firings;
use crate::base::exit::BadScenarios;
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Loaded};
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::Run;
pub(crate) use evidence::{Evidence, Goal};

/// The number of runs that are handed to the workers at once.
const RUNS_PER_BATCH: usize = 1_000;

/// Returns today's version of the scenario from which a saved run was made, if it names one that still exists.
///
/// # Errors
///
/// If that file is invalid.
pub(crate) fn original<'a>(bug: &Replay, registry: &'a Registry<'_>) -> Result<Option<Loaded<'a>>> {
    let Some(path) = bug.from.as_deref().map(Path::new).filter(|path| path.is_file()) else { return Ok(None) };
    let loaded = scenarios::load_one(path, registry).map_err(BadScenarios::from)?;
    Ok(Some(loaded))
}

/// Whether a scenario fixes what its seeds would otherwise draw: everything, or its preemptions.
pub(crate) fn is_pinned(loaded: &Loaded<'_>) -> bool {
    if loaded.frozen().is_some() {
        return true;
    }
    let Ok(file) = ScenarioFile::read("", loaded.scenario.source()) else { return false };
    file.preemptions.is_some() || file.run.contains_key(firings::KEY)
}

/// Returns a [pinned](is_pinned) scenario with drawn preemptions and schedules, and any other as it is.
///
/// # Errors
///
/// If the result is invalid.
pub(crate) fn unpinned<'a>(loaded: Loaded<'a>, registry: &'a Registry<'_>) -> Result<Loaded<'a>> {
    if !is_pinned(&loaded) {
        return Ok(loaded);
    }
    let path = loaded.scenario.path();
    let mut file = ScenarioFile::read(path, loaded.scenario.source())?;
    file.preemptions = None;
    file.replay = None;
    file.run.remove(firings::KEY);
    let draft = Draft::new(Source::new(path, &file.to_string()));
    Ok(scenarios::load_draft(&draft, registry).map_err(BadScenarios::from)?)
}

/// Returns the name of a table in which the conditions of a bug have changed, given the old and the new text of its
/// scenario. `[system]` is not compared, because its settings may be a part of the fix. Neither are the triggers of
/// faults, which may have to change with the code.
pub(crate) fn changed_conditions(old: &str, new: &str) -> Option<&'static str> {
    let old = conditions(old)?;
    let new = conditions(new)?;
    ["fault", "swarm", "crash_states", "workload", "network", "disk", "run"]
        .into_iter()
        .find(|name| old.get(*name) != new.get(*name))
}

/// Parses a scenario, and removes the triggers of its faults.
fn conditions(scenario: &str) -> Option<toml::Table> {
    let mut tables: toml::Table = scenario.parse().ok()?;
    let faults = tables.get_mut("fault").and_then(toml::Value::as_array_mut);
    for fault in faults.into_iter().flatten().filter_map(toml::Value::as_table_mut) {
        fault.remove("when");
        fault.remove("until");
    }
    Some(tables)
}

/// Passes the reports of the seeds from `first` on to `on_report`, until that breaks or a signal arrives. No two of
/// these seeds share their setup, so that their runs are independent. The seeds that try points are left out.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn sample(
    subject: &RunSubject<'_>,
    first: u64,
    batch: &Batch,
    on_report: impl FnMut(Box<Report>) -> ControlFlow<()>,
) -> Result<()> {
    // A period consists of the seeds that try points and one last seed with random faults. With `points = 3` its length
    // is 4, and the wanted seeds are 3, 7, 11 and so on. If 10 seeds share a setup, the stride is 12, which gives 3, 15
    // and 27. Without points, the length of a period is 1.
    let period = points_per_swarm(subject) + 1;
    let stride = subject.loaded.scenario.draft().seeds_per_setup().next_multiple_of(period);
    let first = first.next_multiple_of(period) + period - 1;
    run_seeds(subject, (first..).step_by(stride as usize), batch, on_report)
}

/// The value of `points` in the swarm of an application, and 0 for any other scenario.
fn points_per_swarm(subject: &RunSubject<'_>) -> u64 {
    let task = subject.task();
    let tries_point = |seed: u64| task.plan(seed).is_ok_and(|plan| plan.run.point.is_some());
    // With `points = N`, the seeds below N try points, so N is the first seed that tries none.
    (0..=u64::from(u8::MAX)).find(|&seed| !tries_point(seed)).unwrap_or(0)
}

/// Returns a seed for each point of the requests with the given name. The seed of the saved run is of no use, because
/// an edit renumbers the points.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn seeds_of_request(subject: &RunSubject<'_>, name: &str, batch: &Batch) -> Result<Vec<u64>> {
    let per_swarm = points_per_swarm(subject);
    if per_swarm == 0 {
        return Ok(Vec::new());
    }

    // The report of seed 0 lists all points.
    let mut points = Points::default();
    run_seeds(subject, 0..1, batch, |report| {
        points = report.programs.points.unwrap_or_default();
        ControlFlow::Continue(())
    })?;

    let mut seeds = Vec::new();
    for (point, &request) in (0_u64..).zip(&points.request_of) {
        if points.requests[request].name == name {
            // One random seed follows every `per_swarm` points. With `points = 3`, point 7 has the seed 7 + 2.
            let earlier_random_seeds = point / per_swarm;
            seeds.push(point + earlier_random_seeds);
        }
    }
    Ok(seeds)
}

/// Passes the reports of some seeds to `on_report`, until that breaks or a signal arrives.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn run_seeds(
    subject: &RunSubject<'_>,
    seeds: impl IntoIterator<Item = u64>,
    batch: &Batch,
    mut on_report: impl FnMut(Box<Report>) -> ControlFlow<()>,
) -> Result<()> {
    let tasks = [subject.task()];
    let mut seeds = seeds.into_iter().peekable();
    let mut flow = ControlFlow::Continue(());
    while flow.is_continue() && seeds.peek().is_some() && !batch.stop.is_interrupted() {
        let runs = Vec::from_iter(seeds.by_ref().take(RUNS_PER_BATCH).map(|seed| Run { scenario: 0, seed }));
        let mut invalid = None;
        batch.run(&tasks, &runs, |index, report| {
            flow = match report {
                Some(report) => on_report(report),
                // A run has no report if the scenario is invalid with its seed.
                None => {
                    invalid = Some(runs[index].seed);
                    ControlFlow::Break(())
                }
            };
            flow
        })?;
        if let Some(seed) = invalid {
            // A batch does not keep the error, so the run is made again.
            batch.observe(&tasks[0], seed, &Default::default(), drop)?;
        }
    }
    Ok(())
}

/// Lets a search go on while a condition holds.
pub(crate) fn continue_if(condition: bool) -> ControlFlow<()> {
    if condition { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
}

/// Whether a run has the failure of a saved run, even if the scenario now lists it as known or expected.
pub(crate) fn shows(bug: &Replay, report: &Report) -> bool {
    report.violations().chain(&report.known).any(|failure| bug.failure.as_ref() == Some(&failure.signature))
}
