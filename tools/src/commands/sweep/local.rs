//! The runs that this machine makes: a whole sweep, or one shard.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use anyhow::Result;
use owo_colors::OwoColorize;
use serde_json::json;
use sim::Report;

use super::checkpoint::Checkpoint;
use super::out::Out;
use super::progress::Progress;
use crate::base::exit::BadScenarios;
use crate::base::{cpu, text};
use crate::commands::console::Console;
use crate::commands::error;
use crate::report::sweep::{Files, NOT_ENDED};
use crate::runner::batch::Batch;
use crate::runner::observer::OnlyProgress;
use crate::runner::pool::lane::Lane;
use crate::runner::pool::plan::Plan;
use crate::runner::pool::schedule::Job;
use crate::runner::pool::shard::Shard;
use crate::runner::pool::verify::Pair;
use crate::runner::pool::{self, Done};
use crate::runner::registry::Registry;
use crate::runner::results::SweepFolder;
use crate::runner::results::shards::State;
use crate::runner::subject::Subject;
use crate::runner::sweep::definition::Definition;
use crate::runner::sweep::summary::{Minimums, Summary};
use crate::runner::sweep::tally::Tally;
use crate::runner::sweep::totals::{Cost, Totals};
use crate::runner::sweep::{canary, confirm, probes};
use crate::runner::worker::process::Side;
use crate::runner::worker::task::Task;
use crate::runner::worker::{Run, RunResult, death};

/// A sweep, and where its output goes.
pub(super) struct Local<'a> {
    pub definition: &'a Definition,
    pub subjects: &'a [Subject<'a>],
    pub folder: Option<&'a SweepFolder>,
    pub batch: Batch,
    pub minimums: Minimums,
    pub registry: &'a Registry<'a>,
    pub console: &'a Console,
    pub files: &'a Files,
    pub json: bool,
    pub out: Option<&'a Out>,
}

/// The totals after an attempt.
struct Attempt {
    totals: Totals,
    is_interrupted: bool,
    errors: Vec<anyhow::Error>,
}

impl Local<'_> {
    /// Makes the runs that the folder of results does not have yet, and writes the bundles.
    ///
    /// # Errors
    ///
    /// If the runs cannot begin.
    pub(super) fn run(&self, shard: Option<Shard>) -> Result<Summary> {
        let part = shard.unwrap_or(Shard::WHOLE);
        self.console.say(&self.announcement(shard));
        if shard.is_some() && self.folder.is_none() {
            self.console.say("without --results this shard is not saved, and cannot be merged\n");
        }
        let Attempt { totals, is_interrupted, errors } = match self.saved(part)? {
            ControlFlow::Break(totals) => Attempt { totals, is_interrupted: false, errors: Vec::new() },
            ControlFlow::Continue(totals) => self.attempt(shard, totals)?,
        };
        let mut summary = Summary::new(self.definition, shard, totals);
        summary.interrupted = is_interrupted;
        summary.errors.extend(errors.iter().map(|error| format!("{error:#}")));
        summary.judge(self.minimums);
        if let Some(out) = self.out {
            out.write(&mut summary, self.subjects, &self.batch.renewed());
        }
        if let (Some(folder), None) = (self.folder, shard) {
            folder.add_to_trends(&mut summary);
        }
        Ok(summary)
    }

    /// The totals to go on from, or `Break` with those of a shard that has ended.
    fn saved(&self, Shard { index, .. }: Shard) -> Result<ControlFlow<Totals, Totals>> {
        let none = ControlFlow::Continue(Totals::new(self.definition));
        let Some(folder) = self.folder else { return Ok(none) };
        let (note, saved) = match folder.load(index)? {
            State::Missing => (String::new(), none),
            State::Damaged(why) => {
                folder.discard(index)?;
                (format!(": they are damaged ({why}), so all runs are made again"), none)
            }
            State::Partial(totals) => {
                (format!(": resuming after {}", text::count(totals.made(), "run")), ControlFlow::Continue(totals))
            }
            State::Ended(totals) => (": all runs were made before".to_owned(), ControlFlow::Break(totals)),
        };
        self.console.say(&format!("results in {}{note}\n", folder.quoted()));
        Ok(saved)
    }

    /// Searches for the canaries, and makes the remaining runs.
    fn attempt(&self, shard: Option<Shard>, mut totals: Totals) -> Result<Attempt> {
        let Local { definition, subjects, batch, console, .. } = self;
        let (part, stop, meter) = (shard.unwrap_or(Shard::WHOLE), &batch.stop, Meter::new(totals.cost, batch.jobs));
        let current = |totals: &Totals| {
            let mut never = probes::never(&totals.sometimes, subjects, &self.registry.names().collect());
            never.extend(totals.never.iter().cloned());
            Totals { cost: meter.read(), never, ..totals.clone() }
        };
        let save = |totals: &Totals, has_ended| {
            self.folder.map_or(Ok(()), |folder| folder.save(part.index, &current(totals), has_ended))
        };
        save(&totals, false)?;
        for search in totals.canaries.iter_mut().filter(|search| !search.found) {
            search.add(canary::search(&search.name, &definition.request, part, subjects, batch)?);
        }
        let tasks: Vec<Task<'_>> = subjects.iter().map(Subject::task).collect();
        let (runners, plan) = (batch.runners(&tasks)?, definition.resumed_plan(part, meter.read().wall));
        let so_far = |totals: &Totals| {
            let mut summary = Summary::new(definition, shard, current(totals));
            summary.unfinished.push(NOT_ENDED.to_owned());
            summary.judge(self.minimums);
            summary
        };
        let mut sweep = Sweep {
            local: self,
            tally: Tally::new(definition, subjects, totals),
            checkpoint: Checkpoint::new(&so_far, &save, self.files, self.out, subjects, batch.renewed()),
            progress: Progress::new(console, &plan),
            taken: 0,
            written: Ok(()),
        };
        let lane = || match definition.request.verify {
            true => Lane::Compared(Pair::new(runners.runner(stop), runners.runner_on(Side::Second, stop))),
            false => Lane::new(&runners, stop),
        };
        pool::in_order(batch.jobs, lane, sweep.tally.schedule(&plan), stop, &mut sweep);
        let Sweep { mut tally, mut checkpoint, written, progress, .. } = sweep;
        drop(progress);
        // A machine without workers has failed, and another attempt must not inherit that.
        let is_saved = !tally.has_no_worker;
        if is_saved {
            checkpoint.flush(&tally.totals);
        }
        let unconfirmed = if is_saved { save(&tally.totals, false) } else { Ok(()) };
        confirm::confirm(&mut tally, &runners, &stop.renewed());
        // What follows only adds to the verdict, and is no part of the cost of the sweep.
        meter.stop();
        let is_wanted = !stop.is_interrupted() && is_saved;
        let tried = if is_wanted { self.after_verdict(shard, &mut tally.totals, &tasks, &plan) } else { Ok(()) };
        if let (Some(error), Some(run)) = (tally.bad_scenario, &tally.totals.bad_scenario) {
            error::print(&BadScenarios::from(*error).into(), console);
            console.say(&format!("stopped: with seed {} the scenario is invalid (see above)\n", run.seed));
        }
        // A signal may have disturbed the confirmation, so the next attempt repeats that. Otherwise a signal that came
        // after the last run has interrupted nothing.
        let is_unconfirmed = self.folder.is_some() && !tally.totals.bugs.by_identity.is_empty();
        let is_interrupted = stop.is_interrupted() && (tally.totals.made() < plan.total() || is_unconfirmed);
        let saved = if is_saved && !is_interrupted { save(&tally.totals, written.is_ok()) } else { unconfirmed };
        let errors = [written, saved, tried].into_iter().filter_map(Result::err).collect();
        Ok(Attempt { totals: current(&tally.totals), is_interrupted, errors })
    }

    /// Says the verdict if the summary will take longer, and reruns the bugs under other file systems.
    fn after_verdict(&self, shard: Option<Shard>, totals: &mut Totals, tasks: &[Task<'_>], plan: &Plan) -> Result<()> {
        let has_bundles = self.out.is_some() && !totals.bugs.by_identity.is_empty();
        let next = match (totals.bugs.suspected() > 0, has_bundles) {
            (false, false) => return Ok(()),
            (true, false) => "trying other file systems",
            (false, true) => "writing the bundles",
            (true, true) => "trying other file systems, then writing the bundles",
        };
        let mut summary = Summary::new(self.definition, shard, totals.clone());
        summary.judge(self.minimums);
        self.console.say(&format!("{}; now {next}\n", summary.conclusion()));
        let Totals { bugs, rows, .. } = totals;
        let runs_of = |scenario: usize, most: usize| {
            (0..rows[scenario].counts.runs).take(most).filter_map(|nth| plan.run(scenario, nth)).collect()
        };
        let observer = Arc::new(OnlyProgress(self.batch.observer.clone()));
        bugs.try_file_systems(tasks, &runs_of, &Batch { observer, ..self.batch.renewed() })
    }

    /// What the sweep is about to run, in one line.
    fn announcement(&self, shard: Option<Shard>) -> String {
        let Definition { request, scenarios, .. } = self.definition;
        let systems: BTreeSet<&str> = scenarios.iter().map(|swept| swept.system.as_str()).collect();
        let systems = match systems.first() {
            Some(only) if systems.len() == 1 => (*only).to_owned(),
            _ => text::count(systems.len() as u64, "system"),
        };
        let plan = self.definition.plan(shard.unwrap_or(Shard::WHOLE));
        let extent = [
            request.seeds.as_ref().map(|_| text::count(plan.total(), "run")),
            request.budget.map(|budget| format!("for {}", humantime::format_duration(budget))),
            request.label.as_ref().map(|_| format!("seeds from {}", request.first_seed())),
            shard.map(|shard| shard.to_string()),
            request.verify.then(|| "each run twice".to_owned()),
        ];
        let extent: Vec<String> = extent.into_iter().flatten().collect();
        format!("sweeping {} of {systems}: {}\n", text::count(scenarios.len() as u64, "scenario"), extent.join(", "))
    }
}

/// Measures the cost of an attempt, on top of that of the earlier ones.
struct Meter {
    before: Cost,
    began: Instant,
    cpu: Duration,
    last_reading: OnceCell<Cost>,
}

impl Meter {
    fn new(before: Cost, jobs: usize) -> Meter {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        let began_ms = if before.began_ms == 0 { now } else { before.began_ms };
        Meter {
            before: Cost { began_ms, jobs, ..before },
            began: Instant::now(),
            cpu: cpu::used(),
            last_reading: OnceCell::new(),
        }
    }

    fn stop(&self) {
        let reading = self.read();
        self.last_reading.get_or_init(|| reading);
    }

    fn read(&self) -> Cost {
        if let Some(reading) = self.last_reading.get() {
            return *reading;
        }
        let cpu = self.before.cpu + cpu::used().saturating_sub(self.cpu);
        Cost { wall: self.before.wall + self.began.elapsed(), cpu, ..self.before }
    }
}

/// The calling thread's part of a sweep: adds up, shows how far it is, writes failures as they come.
struct Sweep<'a> {
    local: &'a Local<'a>,
    tally: Tally<'a>,
    checkpoint: Checkpoint<'a>,
    progress: Progress<'a>,
    /// The number of jobs that were taken.
    taken: u64,
    written: Result<()>,
}

impl pool::Consumer<RunResult> for Sweep<'_> {
    fn take(&mut self, done: Done<RunResult>) -> ControlFlow<()> {
        let Local { console, json, folder, .. } = self.local;
        // An interruption may leave a gap, and a shard resumes after the number of its runs.
        if folder.is_some() && done.job.index != self.taken {
            return ControlFlow::Break(());
        }
        self.taken += 1;
        let (mut line, mut found) = (None, None);
        let flow = self.tally.add(done.job.run, done.result, done.took, |report, is_new| {
            line = json.then(|| failure_line(report));
            found = report.failure.as_ref().filter(|_| is_new).map(|failure| {
                format!("{} in {} with seed {}", text::signature(&failure.signature), report.scenario, report.seed)
            });
        });
        // Whoever kills the sweep at the sight of a bug finds it in the files.
        if found.is_some() {
            self.checkpoint.found(&self.tally.totals);
        }
        if let Some(line) = line {
            self.written = console.json(&line);
        } else if let Some(found) = found {
            console.say(&format!("{} {found}\n", "found".red().bold()));
        }
        if self.written.is_err() { ControlFlow::Break(()) } else { flow }
    }

    fn abandons(&self, scenario: usize) -> bool {
        self.tally.totals.rows[scenario].is_abandoned()
    }

    fn tick(&mut self, waited_for: Option<Job>) {
        self.checkpoint.tick(&self.tally.totals);
        self.progress.show(self.tally.totals.counts, || {
            let Run { scenario, seed } = waited_for?.run;
            Some(format!("{} seed {seed}", self.local.definition.scenarios[scenario].path))
        });
    }
}

/// A failed run as a line of JSON. Only the summary has the replay command, because the run must be confirmed first.
fn failure_line(report: &Report) -> serde_json::Value {
    let failure = report.failure.as_ref();
    let also: Vec<&str> = report.later_failures.iter().map(|failure| failure.signature.as_str()).collect();
    json!({
        "type": "failure",
        "signature": failure.map(|failure| &failure.signature),
        "identity": failure.map(|failure| &failure.identity),
        "system": report.system,
        "scenario": report.scenario,
        "seed": report.seed,
        "verdict": report.outcome,
        "at_ns": failure.filter(|_| !death::is_death(report)).map(|failure| failure.at_ns),
        "explanation": failure.map(|failure| &failure.explanation),
        "also": also,
        "digest": report.digest,
        "events": report.events,
    })
}
