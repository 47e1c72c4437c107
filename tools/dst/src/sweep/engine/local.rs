//! Runs a whole sweep, or one shard, on this host.
//!
//! An *attempt* is one process's work on a shard. If the sweep has a results directory, an attempt continues from the
//! totals that the previous one has saved.
//!
//! An attempt has these stages:
//!
//! 1. Search for the *canaries*, the planted bugs that the sweep must be able to find.
//! 2. Make the runs. A [`Collector`] adds them up, and saves the totals from time to time. A scenario whose runs turn
//!    out to need isolation starts again, while the others keep their runs.
//! 3. Confirm each bug by repeating its run, and run further seeds for the corpus entries whose digests have changed.
//! 4. Rerun the bugs that need a power loss under other file systems.
//! 5. Save the totals: as *final* if nothing is left to do, and otherwise as *partial*, for the next attempt.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use seedbed::Report;
use seedbed::boundary::isolation::Diagnosis;

use super::checkpoint::Checkpoints;
use super::listener::{Listener, Novelty};
use super::meter::Meter;
use super::progress::Progress;
use super::symbols::{self, Store};
use crate::base::command_line::DST;
use crate::base::exit::BadInput;
use crate::base::observer::OnlyProgress;
use crate::base::text;
use crate::catalog::registry::Registry;
use crate::exec::batch::Batch;
use crate::exec::pool::lane::Lane;
use crate::exec::pool::plan::Plan;
use crate::exec::pool::sample::SamplingLane;
use crate::exec::pool::schedule::Job;
use crate::exec::pool::shard::Shard;
use crate::exec::pool::verify::{Pair, SecondSide};
use crate::exec::pool::{self, Done};
use crate::exec::subject::RunSubject;
use crate::exec::worker::runners::Runners;
use crate::exec::worker::task::Task;
use crate::exec::worker::{Run, RunResult};
use crate::sweep::announcement::Announcement;
use crate::sweep::definition::{DEFAULT_TIME, Definition, Swept, first_seed_of};
use crate::sweep::drift::{Drift, FurtherSeeds};
use crate::sweep::results::SweepDirectory;
use crate::sweep::results::missed::Missed;
use crate::sweep::results::shards::State;
use crate::sweep::retest::corpus::{self, Effort};
use crate::sweep::summary::{Minimums, Summary};
use crate::sweep::tally::Tally;
use crate::sweep::totals::Totals;
use crate::sweep::{canary, confirm};

/// A sweep or a shard on this host.
pub(super) struct Local<'a> {
    pub definition: &'a Definition,
    pub subjects: &'a [RunSubject<'a>],
    pub registry: &'a Registry<'a>,
    /// Where the totals are saved, if anywhere.
    pub directory: Option<&'a SweepDirectory>,
    /// `None` for the whole sweep.
    pub shard: Option<Shard>,
    pub minimums: Minimums,
    pub batch: &'a Batch,
    pub listener: &'a dyn Listener,
}

/// The totals after an attempt.
struct Attempt {
    totals: Totals,
    is_interrupted: bool,
    errors: Vec<anyhow::Error>,
}

/// The state of an attempt's runs that its final steps still need.
struct RunPhase<'a> {
    tasks: &'a [Task<'a>],
    runners: &'a Runners<'a>,
    plan: &'a Plan,
    meter: &'a Meter,
    /// The result of reporting the failing runs.
    reported: Result<()>,
}

impl Local<'_> {
    /// Makes the runs that the results directory does not have yet, and writes the bundles.
    ///
    /// # Errors
    ///
    /// If the runs cannot begin.
    pub(super) fn run(&self) -> Result<Summary> {
        self.say(&self.announcement());
        if self.shard.is_some() && self.directory.is_none() {
            self.say("without --results this shard is not saved, and cannot be merged\n");
        }
        let Attempt { totals, is_interrupted, errors } = match self.load_saved()? {
            State::Ended(totals) => Attempt { totals, is_interrupted: false, errors: Vec::new() },
            State::Partial(totals) => self.attempt(totals)?,
            State::Missing | State::Damaged(_) => self.attempt(Totals::new(self.definition))?,
        };

        let mut summary = Summary::new(self.definition, self.shard, totals);
        summary.interrupted = is_interrupted;
        summary.errors.extend(errors.iter().map(|error| format!("{error:#}")));
        symbols::add_code_coverage(&mut summary, self.definition, self.directory.map_or(Store::None, Store::Shard));
        summary.judge(self.minimums);
        self.listener.write_bundles(&mut summary, self.subjects, &self.batch.renewed());
        if let Some(directory) = self.directory
            && self.shard.is_none()
        {
            directory.add_to_trends(&mut summary);
        }
        Ok(summary)
    }

    /// The part of the sweep that this host runs.
    pub(super) fn part(&self) -> Shard {
        self.shard.unwrap_or(Shard::WHOLE)
    }

    fn say(&self, text: &str) {
        self.batch.observer.say(text);
    }

    /// Loads the totals of earlier attempts, and removes their file if it is damaged or out of date.
    fn load_saved(&self) -> Result<State<Totals>> {
        let Some(directory) = self.directory else { return Ok(State::Missing) };
        let mut saved = directory.load(self.part().index)?;
        if let State::Partial(totals) | State::Ended(totals) = &saved
            && let Some(path) = totals.host_files.changed()
        {
            self.say(&format!("`{}` has changed since the saved runs, so all runs are repeated\n", path.display()));
            directory.discard(self.part().index)?;
            saved = State::Missing;
        }
        let note = match &saved {
            State::Missing => String::new(),
            State::Damaged(why) => {
                directory.discard(self.part().index)?;
                format!(": they are damaged ({why}), so all runs are repeated")
            }
            State::Partial(totals) => format!(": resuming after {}", text::count(totals.made(), "run")),
            State::Ended(_) => ": all runs are already complete".to_owned(),
        };
        self.say(&format!("results in {}{note}\n", directory.quoted()));
        Ok(saved)
    }

    /// Searches for the canaries, and makes the remaining runs.
    fn attempt(&self, mut totals: Totals) -> Result<Attempt> {
        let Local { definition, subjects, batch, listener, .. } = *self;
        let meter = Meter::new(totals.cost, batch.jobs);
        let checkpoints = Checkpoints::new(self, &meter);
        checkpoints.save_partial(&totals)?;
        for search in totals.canaries.iter_mut().filter(|search| !search.found) {
            search.add(canary::search(&search.name, &definition.request, self.part(), subjects, batch)?);
        }

        let tasks: Vec<Task<'_>> = subjects.iter().map(RunSubject::task).collect();
        let mut runners = batch.runners(&tasks)?;
        let plan = definition.resumed_plan(self.part(), meter.read().wall);
        let mut collector = Collector {
            local: self,
            tally: Tally::new(definition, subjects, totals),
            checkpoints,
            progress: Progress::new(listener, &plan),
            taken: 0,
            announced: Vec::new(),
            uncopied_file: None,
            has_restarted: false,
            reported: Ok(()),
        };
        self.make_runs(&mut runners, &plan, &mut collector);
        let Collector { mut tally, checkpoints, reported, progress, uncopied_file, announced, .. } = collector;
        // This removes the progress bar from the screen.
        drop(progress);
        for announcement in &announced {
            tally.save_again(announcement, &*batch.observer);
            if tally.has_no_worker {
                tally.prefer_announced(announcement);
            }
        }

        if let Some(missed) = uncopied_file
            && let Some(directory) = self.directory
        {
            checkpoints.save_partial(&tally.totals)?;
            return Err(self.request_missed_file(&missed, directory));
        }

        let phase = RunPhase { tasks: &tasks, runners: &runners, plan: &plan, meter: &meter, reported };
        Ok(self.finish_attempt(phase, tally, checkpoints))
    }

    /// Confirms and investigates the bugs after the last run, and saves the totals. An error in one of these steps does
    /// not prevent the others.
    fn finish_attempt(&self, phase: RunPhase<'_>, mut tally: Tally<'_>, mut checkpoints: Checkpoints<'_>) -> Attempt {
        let RunPhase { tasks, runners, plan, meter, reported } = phase;
        let Local { batch, listener, .. } = *self;
        let stop = &batch.stop;

        // If this host could not start a worker, the totals contain that failure of the harness. They are then not
        // saved, so that another attempt does not inherit it.
        let may_save = !tally.has_no_worker;
        let saved_before_confirming = if may_save {
            checkpoints.flush(&tally.totals);
            checkpoints.save_partial(&tally.totals)
        } else {
            Ok(())
        };

        // The bugs are confirmed even after Ctrl-C, which a renewed `Stop` has forgotten.
        confirm::confirm(&mut tally, runners, &stop.renewed(), &*batch.observer);
        let searched = self.search_drifted(&mut tally.totals, plan);

        // The verdict is known now, so the reruns are not counted in the cost of the sweep.
        meter.stop();
        let is_wanted = !stop.is_interrupted() && may_save;
        let rerun = if is_wanted { self.try_file_systems(&mut tally.totals, tasks, plan) } else { Ok(()) };
        if let Some(error) = tally.bad_scenario
            && let Some(run) = &tally.totals.bad_scenario
        {
            listener.bad_scenario(*error, run.seed);
        }

        let is_interrupted = stop.is_interrupted() && self.has_work_left(&tally.totals, plan);
        let saved = if !may_save || is_interrupted {
            // Nothing more is written, so the next attempt starts from totals in which no bug is confirmed yet.
            saved_before_confirming
        } else if reported.is_ok() {
            checkpoints.save_final(&tally.totals)
        } else {
            // An error in printing a failure has ended the runs early.
            checkpoints.save_partial(&tally.totals)
        };
        let errors = [reported, saved, searched, rerun].into_iter().filter_map(Result::err).collect();
        Attempt { totals: checkpoints.current(&tally.totals), is_interrupted, errors }
    }

    /// Whether a signal has left anything for the next attempt. A signal that came after the last run may have
    /// interrupted nothing.
    fn has_work_left(&self, totals: &Totals, plan: &Plan) -> bool {
        // The signal may have disturbed the confirmation of the bugs, so the next attempt repeats that step.
        let is_unconfirmed = self.directory.is_some() && !totals.bugs.by_identity.is_empty();
        let is_unsearched = totals.drifted.values().any(|drift| drift.further_seeds == FurtherSeeds::NotRun);
        is_unconfirmed || is_unsearched || totals.made() < plan.total()
    }

    /// Makes the runs of the plan that the collector does not have yet, and repeats them in a second process to detect
    /// nondeterminism: all of them with `--verify`, and otherwise a sample.
    fn make_runs(&self, runners: &mut Runners<'_>, plan: &Plan, collector: &mut Collector<'_>) {
        loop {
            // A corpus entry is a replay, so it is isolated from the start.
            let rows = &collector.tally.totals.rows;
            let scenarios = &self.definition.scenarios;
            runners.isolate_only(|scenario| rows[scenario].is_isolated || scenarios[scenario].is_single_run());

            collector.taken = 0;
            self.run_pool(runners, plan, collector);
            if !std::mem::take(&mut collector.has_restarted) {
                return;
            }
        }
    }

    /// Makes runs until none is left, or the collector ends the pool.
    fn run_pool(&self, runners: &Runners<'_>, plan: &Plan, collector: &mut Collector<'_>) {
        let jobs = self.batch.jobs;
        let stop = &self.batch.stop.for_part();
        let schedule = collector.tally.schedule(plan);
        let first = self.definition.request.side();
        let second = || SecondSide::new(runners, stop);
        if self.definition.request.verify {
            pool::in_order(jobs, || Pair::new(runners.runner_on(first, stop), second()), schedule, stop, collector);
        } else {
            let sample = self.definition.sample();
            let lane = || SamplingLane::new(Lane::on(first, runners, stop), second(), &sample, plan);
            pool::in_order(jobs, lane, schedule, stop, collector);
        }
    }

    /// Gives further seeds to the corpus entries whose runs have changed. They share the time that is left.
    fn search_drifted(&self, totals: &mut Totals, plan: &Plan) -> Result<()> {
        let left = plan.budget().map_or(DEFAULT_TIME, |budget| budget.saturating_sub(plan.elapsed()));
        let share = left / totals.drifted.len().max(1) as u32;
        totals.drifted.iter_mut().try_for_each(|(scenario, drift)| self.search_entry(*scenario, drift, share))
    }

    fn search_entry(&self, scenario: usize, drift: &mut Drift, time: Duration) -> Result<()> {
        if drift.further_seeds != FurtherSeeds::NotRun || self.batch.stop.is_interrupted() {
            return Ok(());
        }
        let request = &self.definition.request;
        let effort = if request.is_budget_chosen { Effort::All(time) } else { Effort::AtMost(time) };
        let first_seed = request.label.as_deref().map_or(0, first_seed_of);
        corpus::search(drift, &self.subjects[scenario], first_seed, effort, self.registry, self.batch)
            .with_context(|| format!("cannot run further seeds for `{}`", drift.scenario))
    }

    /// Asks for a file that was not copied for the shards, and returns the error with which the shard stops.
    fn request_missed_file(&self, missed: &Missed, directory: &SweepDirectory) -> anyhow::Error {
        let scenario = &self.definition.scenarios[missed.scenario].path;
        let file = missed.file.display();
        let title = format!("seed {} of `{scenario}` reads `{file}`, which was not copied for the shards", missed.seed);
        let help = format!("rerun the `{DST} sweep` command, which copies the file and resumes the shard");
        match directory.save_missed(self.part().index, missed) {
            Ok(()) => BadInput::error(title, help),
            Err(error) => error,
        }
    }

    /// Reruns the bugs under other file systems. If that or the bundles will delay the summary, prints the verdict
    /// first.
    fn try_file_systems(&self, totals: &mut Totals, tasks: &[Task<'_>], plan: &Plan) -> Result<()> {
        let has_bundles = self.listener.wants_bundles() && !totals.bugs.by_identity.is_empty();
        let next = match (totals.bugs.suspected() > 0, has_bundles) {
            (false, false) => return Ok(()),
            (true, false) => "trying other file systems",
            (false, true) => "writing the bundles",
            (true, true) => "trying other file systems, then writing the bundles",
        };
        let mut summary = Summary::new(self.definition, self.shard, totals.clone());
        summary.judge(self.minimums);
        self.say(&format!("{}; now {next}\n", summary.conclusion()));

        let Totals { bugs, rows, .. } = totals;
        let runs_of = |scenario: usize, most: usize| {
            (0..rows[scenario].counts.runs).take(most).filter_map(|nth| plan.run(scenario, nth)).collect()
        };
        let observer = Arc::new(OnlyProgress(self.batch.observer.clone()));
        bugs.try_file_systems(tasks, &runs_of, &Batch { observer, ..self.batch.renewed() })
    }

    /// What the sweep is about to run, in one line.
    fn announcement(&self) -> String {
        let Definition { request, scenarios, .. } = self.definition;
        let systems: BTreeSet<&str> = scenarios.iter().map(|swept| swept.system.as_str()).collect();
        let systems = match systems.first() {
            Some(only) if systems.len() == 1 => (*only).to_owned(),
            _ => text::count(systems.len() as u64, "system"),
        };
        let plan = self.definition.plan(self.part());
        let mut extent = Vec::new();
        if request.seeds.is_some() || request.budget.is_none() {
            extent.push(text::count(plan.total(), "run"));
        }
        if let Some(budget) = request.budget {
            extent.push(format!("for {}", humantime::format_duration(budget)));
        }
        if request.label.is_some() {
            extent.push(format!("seeds from {}", request.first_seed()));
        }
        if let Some(shard) = self.shard {
            extent.push(shard.to_string());
        }
        if request.verify {
            extent.push("each run twice".to_owned());
        }
        format!("sweeping {} of {systems}: {}\n", text::count(scenarios.len() as u64, "scenario"), extent.join(", "))
    }
}

/// Takes the results of the runs in order: adds them up, shows the progress, and reports failures as they come.
struct Collector<'a> {
    local: &'a Local<'a>,
    tally: Tally<'a>,
    checkpoints: Checkpoints<'a>,
    progress: Progress<'a>,
    /// The number of jobs that were taken from the current pool.
    taken: u64,
    announced: Vec<Announcement<'a>>,
    /// A shard on a cluster runs from copies of the host's files. This is the run, if any, that has stopped the shard
    /// by reading a file that was not copied.
    uncopied_file: Option<Missed>,
    /// Whether the current pool was ended because a scenario has to start again.
    has_restarted: bool,
    /// The result of reporting the last failing run. An error ends the sweep.
    reported: Result<()>,
}

impl Collector<'_> {
    /// Saves a bug before it is shown, so that nothing is lost if the user kills the sweep on seeing it.
    fn save_new_bug(&mut self, scenario: usize, report: &Report) -> Novelty {
        let Local { subjects, batch, .. } = *self.local;
        let announcement = Announcement { subject: subjects[scenario].clone(), scenario, report: report.clone() };
        let replay = announcement.save(self.tally.totals.rows[scenario].counts.runs, &*batch.observer);
        self.announced.push(announcement);
        self.checkpoints.found(&self.tally.totals);
        Novelty::New { replay }
    }

    /// Discards the runs of a scenario that needs isolation. The user is told once for each system.
    fn restart_isolated(&mut self, Run { scenario, seed }: Run, diagnosis: Option<Diagnosis>, has_failed: bool) {
        let scenarios = &self.local.definition.scenarios;
        let Swept { path, system, .. } = &scenarios[scenario];
        let mut rows = scenarios.iter().zip(&self.tally.totals.rows);
        if !rows.any(|(other, row)| other.system == *system && row.is_isolated) {
            let cause = diagnosis.map(|diagnosis| format!("\n{}", diagnosis.why_isolation_is_needed()));
            self.local.say(&format!(
                "note: two runs of {path} seed {seed} differ, so the scenario starts again, with each run isolated in \
                 a new process{}\n",
                cause.unwrap_or_default().replace('\n', "\n  ")
            ));
        }
        self.tally.restart_isolated(scenario, has_failed);
        self.has_restarted = true;
    }

    /// Gives a corpus entry that has drifted its share of the time at once, if other scenarios will use up the rest.
    fn search_if_drifted(&mut self, scenario: usize) {
        let Definition { request, scenarios, .. } = self.local.definition;
        if let Some(drift) = self.tally.totals.drifted.get_mut(&scenario)
            && let Some(budget) = request.budget
            && scenarios.iter().any(|swept| swept.frozen_seed.is_none())
        {
            // After an error the entry is searched again at the end, which reports it.
            _ = self.local.search_entry(scenario, drift, budget / scenarios.len() as u32);
        }
    }
}

impl pool::Consumer<RunResult> for Collector<'_> {
    fn take(&mut self, done: Done<RunResult>) -> ControlFlow<()> {
        // An interruption may leave a gap in the jobs. A shard is resumed from the number of its runs alone, so no run
        // after a gap may be counted.
        if self.local.directory.is_some() && done.job.index != self.taken {
            return ControlFlow::Break(());
        }
        if let RunResult::NotCopied { file, .. } = done.result {
            self.uncopied_file = Some(Missed { scenario: done.job.run.scenario, seed: done.job.run.seed, file });
            return ControlFlow::Break(());
        }
        if let RunResult::NeedsIsolation { diagnosis, has_failed } = done.result {
            self.restart_isolated(done.job.run, diagnosis, has_failed);
            return ControlFlow::Break(());
        }
        self.taken += 1;

        // Saved totals are valid only while the files that their runs have used stay the same.
        if self.local.directory.is_some()
            && let RunResult::Ended(report) | RunResult::Differs { first: report, .. } = &done.result
        {
            self.tally.totals.host_files.add_run(report);
        }

        // The callback only keeps the report, because the checkpoint needs the tally, which is still borrowed there.
        let mut failed = None;
        let flow =
            self.tally.add(done.job.run, done.result, done.took, |report, is_new| failed = Some((report, is_new)));
        if let Some((report, is_new)) = failed {
            let novelty = if is_new { self.save_new_bug(done.job.run.scenario, &report) } else { Novelty::Repeated };
            self.reported = self.local.listener.failed(&report, novelty);
        }
        self.search_if_drifted(done.job.run.scenario);
        if self.reported.is_err() { ControlFlow::Break(()) } else { flow }
    }

    fn abandons(&self, scenario: usize) -> bool {
        self.tally.totals.rows[scenario].is_abandoned()
    }

    fn tick(&mut self, waited_for: Option<Job>) {
        self.checkpoints.tick(&self.tally.totals);
        self.progress.show(self.tally.totals.counts, || {
            let Run { scenario, seed } = waited_for?.run;
            Some(format!("{} seed {seed}", self.local.definition.scenarios[scenario].path))
        });
    }
}
