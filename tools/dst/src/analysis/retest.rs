//! Searches for the bug of a saved run in code that has changed.
//!
//! That the run itself passes says little. Any edit shifts the schedule, and a shrunk or frozen run names its
//! preemptions and its faults by offsets and times that no longer fit. So the search tries further seeds of the
//! scenario in which the bug was found, which draw these anew, and checks that the faults still take effect.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::path::Path;

use anyhow::Result;
use seedbed::attempt::Points;
use seedbed::scenario::{Draft, Replay, ScenarioFile, Source};
use seedbed::system::ObligationKind;
use seedbed::{Outcome, Report};
use toolchains::test::suite::{EFFECT, WRONG_EFFECT};

use crate::analysis::rate::MIN_SEEDS;
use crate::analysis::shrink::passes::firings;
use crate::analysis::work::is_presumed_deadlock;
use crate::base::exit::BadScenarios;
use crate::base::observer::Observer;
use crate::base::text::count;
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Loaded};
use crate::catalog::{programs, saved};
use crate::exec::batch::Batch;
use crate::exec::subject::Subject;
use crate::exec::worker::{Run, death};

/// The number of runs that are handed to the workers at once.
const RUNS_OF_BATCH: u64 = 1_000;
/// The search ends after this many runs that have hung or reached a limit, since each costs a whole timeout.
const MAX_CUT_SHORT: u64 = 3;

/// Returns today's version of the scenario from which a saved run was made, if it names one that still exists.
///
/// # Errors
///
/// If that file is invalid.
pub(crate) fn original<'a>(bug: &Replay, registry: &'a Registry<'_>) -> Result<Option<Loaded<'a>>> {
    let Some(path) = bug.from.as_deref().map(Path::new).filter(|path| path.is_file()) else { return Ok(None) };
    Ok(Some(scenarios::load_one(path, registry).map_err(BadScenarios::from)?))
}

/// Whether a scenario fixes what its seeds would otherwise draw: everything, or its preemptions.
pub(crate) fn is_pinned(loaded: &Loaded<'_>) -> bool {
    loaded.frozen().is_some()
        || ScenarioFile::read("", loaded.scenario.source())
            .is_ok_and(|file| file.preemptions.is_some() || file.run.contains_key(firings::KEY))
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
    let mut file =
        ScenarioFile { preemptions: None, replay: None, ..ScenarioFile::read(path, loaded.scenario.source())? };
    file.run.remove(firings::KEY);
    let draft = Draft::new(Source::new(path, &file.to_string()));
    Ok(scenarios::load_draft(&draft, registry).map_err(BadScenarios::from)?)
}

/// Returns the name of a table in which the conditions of a bug have changed, given the old and the new text of its
/// scenario. The settings of the system may be a part of the fix, and triggers have to follow the code.
pub(crate) fn changed_conditions(old: &str, new: &str) -> Option<&'static str> {
    let old = conditions(old)?;
    let new = conditions(new)?;
    ["fault", "swarm", "crash_states", "workload", "network", "disk", "run"]
        .into_iter()
        .find(|name| old.get(*name) != new.get(*name))
}

fn conditions(scenario: &str) -> Option<toml::Table> {
    let mut tables: toml::Table = scenario.parse().ok()?;
    let faults = tables.get_mut("fault").and_then(toml::Value::as_array_mut);
    for fault in faults.into_iter().flatten().filter_map(toml::Value::as_table_mut) {
        fault.remove("when");
        fault.remove("until");
    }
    Some(tables)
}

/// Passes the reports of the seeds from `first` on to `take`, until that breaks or a signal arrives. No two of these
/// seeds share their setup, so that their runs are independent. The seeds that try points are left out.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn sample(
    subject: &Subject<'_>,
    first: u64,
    batch: &Batch,
    take: impl FnMut(Box<Report>) -> ControlFlow<()>,
) -> Result<()> {
    let period = points_per_swarm(subject) + 1;
    let stride = subject.loaded.scenario.draft().seeds_per_setup().next_multiple_of(period);
    let first = first.next_multiple_of(period) + period - 1;
    run_seeds(subject, (first..).step_by(stride as usize), batch, take)
}

/// The value of `points` in the swarm of an application, and 0 for any other scenario.
fn points_per_swarm(subject: &Subject<'_>) -> u64 {
    let task = subject.task();
    (0..=u64::from(u8::MAX)).find(|seed| !task.plan(*seed).is_ok_and(|plan| plan.run.point.is_some())).unwrap_or(0)
}

/// Returns the first seeds that try the points of the requests with a name. An edit changes the numbers of the points.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn seeds_of_request(subject: &Subject<'_>, name: &str, batch: &Batch) -> Result<Vec<u64>> {
    let per_swarm @ 1.. = points_per_swarm(subject) else { return Ok(Vec::new()) };
    let mut points = Points::default();
    run_seeds(subject, 0..1, batch, |report| {
        points = report.programs.points.unwrap_or_default();
        ControlFlow::Continue(())
    })?;
    let numbers = (0..).zip(&points.request_of).filter(|(_, request)| points.requests[**request].name == name);
    Ok(numbers.map(|(number, _)| number + number / per_swarm).collect())
}

/// Passes the reports of some seeds to `take`, until that breaks or a signal arrives.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn run_seeds(
    subject: &Subject<'_>,
    seeds: impl IntoIterator<Item = u64>,
    batch: &Batch,
    mut take: impl FnMut(Box<Report>) -> ControlFlow<()>,
) -> Result<()> {
    let tasks = [subject.task()];
    let mut seeds = seeds.into_iter().peekable();
    let mut flow = ControlFlow::Continue(());
    while flow.is_continue() && seeds.peek().is_some() && !batch.stop.is_interrupted() {
        let runs = Vec::from_iter(seeds.by_ref().take(RUNS_OF_BATCH as usize).map(|seed| Run { scenario: 0, seed }));
        let mut invalid = None;
        batch.run(&tasks, &runs, |index, report| {
            flow = match report {
                Some(report) => take(report),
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

/// Whether a run has the failure of a saved run. To list that as known or expected does not fix it.
pub(crate) fn shows(bug: &Replay, report: &Report) -> bool {
    report.violations().chain(&report.known).any(|failure| bug.failure.as_ref() == Some(&failure.signature))
}

/// What a search counts as a failure.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Goal {
    /// The bug, even if the scenario tolerates it, and any failure that is new.
    OneBug,
    /// Whatever fails a sweep.
    AnyFailure,
}

/// What the runs of a search have shown.
pub(crate) struct Evidence<'a> {
    bug: &'a Replay,
    goal: Goal,
    pub runs: u64,
    /// The runs that could have shown the bug, and have not.
    pub passed: u64,
    /// The runs that a declared failure has ended, or one of the other failures of the original sweep.
    pub failed_otherwise: u64,
    cut_short: u64,
    /// The first run with the bug, or with a failure that is new.
    pub failing: Option<Box<Report>>,
    /// The faults that must take effect.
    required: BTreeSet<String>,
    /// The number of passing runs in which each fault has taken effect.
    effective: BTreeMap<String, u64>,
    /// How often the check that has found the bug was evaluated, if the runs count that.
    evaluations: Option<u64>,
    /// Whether any run has tried a point of the request that had the bug.
    has_disturbed_request: bool,
}

impl<'a> Evidence<'a> {
    pub(crate) fn new(bug: &'a Replay, goal: Goal) -> Evidence<'a> {
        Evidence {
            bug,
            goal,
            runs: 0,
            passed: 0,
            failed_otherwise: 0,
            cut_short: 0,
            failing: None,
            required: bug.faults.iter().cloned().collect(),
            effective: BTreeMap::new(),
            evaluations: None,
            has_disturbed_request: false,
        }
    }

    /// Adds a run. Breaks if further runs would be of no use.
    pub(crate) fn add(&mut self, report: Box<Report>) -> ControlFlow<()> {
        self.runs += 1;
        self.has_disturbed_request |= self.could_show_bug_of_request(&report);
        self.cut_short += u64::from(death::is_cut_short(&report));
        let signature = self.bug.failure.as_deref().unwrap_or_default();
        let without_kind = signature.split_once(':').map_or(signature, |(_, name)| name);
        for check in &report.obligations {
            if check.kind == ObligationKind::Check && [signature, without_kind].contains(&check.name.as_str()) {
                *self.evaluations.get_or_insert(0) += check.effects;
            }
        }
        if self.bug.faults.is_empty() {
            // It is unknown which faults the bug needs, so all count that a sweep would require.
            let faults = report.obligations.iter().filter(|it| it.kind == ObligationKind::Fault && !it.is_optional);
            self.required.extend(faults.map(|it| it.name.clone()));
        }
        let is_other = report.failure.as_ref().is_some_and(|it| self.bug.other_failures.contains(&it.signature));
        match (self.goal, report.outcome) {
            (Goal::OneBug, _) if shows(self.bug, &report) => self.failing = Some(report),
            (Goal::OneBug, _) if is_other || report.declared.is_some() => self.failed_otherwise += 1,
            // The test may only have waited for a long job.
            (_, Outcome::Fail)
                if is_presumed_deadlock(&report) && report.system == programs::TEST && !shows(self.bug, &report) => {}
            (_, Outcome::Fail) => self.failing = Some(report),
            (_, Outcome::Pass) => {
                self.passed += 1;
                for fault in saved::effective_faults(&report) {
                    *self.effective.entry(fault).or_default() += 1;
                }
            }
            (_, Outcome::Unknown) => {}
        }
        if self.failing.is_some() || self.cut_short >= MAX_CUT_SHORT {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    /// Whether a run has tried a point of the bug's request, with the check that has found the bug.
    fn could_show_bug_of_request(&self, report: &Report) -> bool {
        let request = report.programs.points.as_ref().map(|points| &points.disturbed_request().name);
        let needs_effect = self.bug.failure.as_ref().is_some_and(|signature| signature.contains(WRONG_EFFECT));
        let has_effect = report.obligations.iter().any(|it| it.kind == ObligationKind::Check && it.name == EFFECT);
        request == self.bug.request.as_ref() && (has_effect || !needs_effect)
    }

    /// Why these runs say nothing about the bug, however many they are.
    pub(crate) fn why_inconclusive(&self) -> Option<String> {
        if let Some(request) = self.bug.request.as_ref().filter(|_| !self.has_disturbed_request) {
            return Some(format!(
                "no run has checked `{request}` as before; restore its test, the swarm and the dumps"
            ));
        }
        let runs = count(self.runs, "run");
        let without_verdict = self.runs - self.passed - self.failed_otherwise;
        if self.cut_short >= MAX_CUT_SHORT {
            return Some(format!("{MAX_CUT_SHORT} runs have hung or reached a limit; see --timeout and --memory"));
        }
        if seedbed::is_mostly_vacuous(without_verdict, self.runs) {
            return Some(format!("{without_verdict} of {runs} tested nothing, or had no verdict"));
        }
        if self.passed <= self.failed_otherwise {
            return Some(format!(
                "{} of {runs} had other failures, which may hide this one; fix these first",
                self.failed_otherwise
            ));
        }
        if self.evaluations == Some(0) {
            return Some(format!("the check that has found the bug was evaluated in none of {runs}"));
        }
        // A frozen run lists every fault that was injected, including those that hit nothing even then.
        if self.bug.frozen.is_some() && self.bug.faults.is_empty() && !self.effective.is_empty() {
            return None;
        }
        let silent = self.required.iter().find(|fault| !self.effective.contains_key(*fault))?;
        Some(format!("the fault `{silent}` took effect in none of {runs}; adapt its trigger to the changed code"))
    }

    /// A fault of the bug that too few passing runs have had. An edit may have made the fault rare, and not the bug.
    pub(crate) fn rare_fault(&self) -> Option<&String> {
        // Points are enumerated, and not drawn.
        if self.bug.request.is_some() {
            return None;
        }
        self.bug.faults.iter().find(|fault| self.effective.get(*fault).is_none_or(|runs| *runs < MIN_SEEDS))
    }

    /// Saves the failing run, if there is one, and returns it with the command that replays it.
    pub(crate) fn save_failing(&self, subject: &Subject<'_>, observer: &dyn Observer) -> Option<(&Report, String)> {
        let report = self.failing.as_deref()?;
        let task = subject.task();
        let mut replay = saved::replay_table(report, &subject.planted);
        replay.other_failures = self.bug.other_failures.clone();
        replay.rate = self.bug.rate.filter(|_| shows(self.bug, report)).or(Some([1, self.runs]));
        task.save(replay, report, observer);
        Some((report, task.named_replay_line(report)))
    }
}
