//! `dst sweep`: runs many seeds of many scenarios, and reports the bugs found.
//!
//! `plan` determines the extent of the sweep, and `schedule` the order of the runs. `pool` has several threads, each
//! with a `lane` that makes runs (`verify` makes each of them twice), and delivers the results in the order of the
//! runs. `tally` counts the results (`bugs`, `planted`), and `again` makes the run of each bug once more. `summary`
//! draws conclusions (`failure`, `probes`, `cpu`). `human` prints them, and `pages` writes them for other programs
//! (`junit`, `markdown`). `bundle` writes a folder for each distinct failure. `shard` splits a sweep and merges its
//! parts. Because results are counted in a fixed order, the summary does not depend on the number of threads, except
//! for the times; neither does the run at which a sweep stops.

mod again;
mod bugs;
mod bundle;
pub(crate) mod cpu;
mod failure;
pub(crate) mod human;
mod junit;
pub(crate) mod lane;
mod markdown;
pub(crate) mod pages;
pub(crate) mod plan;
pub(crate) mod planted;
pub(crate) mod pool;
mod probes;
mod progress;
mod saturation;
pub(crate) mod schedule;
pub(crate) mod shard;
pub(crate) mod summary;
mod tally;
mod verify;

use std::ops::ControlFlow;
use std::path::Path;
use std::thread;

use anyhow::Result;
use owo_colors::OwoColorize;
use serde_json::json;
use sim::Report;
use sim::scenario::ScenarioError;

use crate::batch::Batch;
use crate::cli::SweepArgs;
use crate::console::Console;
use crate::exit::{self, BadInput, BadScenarios, Exit};
use crate::registry::Registry;
use crate::scenarios::{self, Below, Loaded};
use crate::stop::Stop;
use crate::worker::process::Side;
use crate::worker::runners::Runners;
use crate::worker::task::Task;
use crate::worker::{Run, RunResult, Workers, death};
use crate::{shrink, text};
use bundle::Out;
use lane::Lane;
use pages::Pages;
use plan::Plan;
use pool::Done;
use progress::Progress;
use schedule::{Job, Schedule};
use summary::{Cost, Summary};
use tally::{StopAfter, Tally};
use verify::Pair;

/// A scenario, and the known bugs that are on in its runs.
pub(crate) struct Target<'a> {
    pub(crate) loaded: Loaded<'a>,
    pub(crate) planted: Vec<String>,
}

impl<'a> Target<'a> {
    /// The task that a worker needs to run this scenario.
    pub(crate) fn task(&self) -> Task<'a> {
        let Target { loaded: Loaded { scenario, entry, .. }, planted } = self;
        Task::new(scenario.clone(), entry.system, planted.clone())
    }

    /// The command that replays one of its runs. A frozen run brings its seed and known bugs.
    pub(crate) fn replay_line(&self, seed: u64) -> String {
        let path = self.loaded.scenario.path();
        let line = match self.loaded.frozen {
            None => text::replay_line(path, seed, &self.planted),
            Some(_) => format!("cargo dst replay {}", text::quoted(path)),
        };
        line + &text::known_flags(&self.loaded.scenario)
    }
}

/// Sweeps.
///
/// # Errors
///
/// If there is nothing to run, a scenario is wrong, or the output cannot be written.
pub fn run(args: &SweepArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let mut planted = args.planted.clone();
    planted.sort_unstable();
    planted.dedup();
    registry.check_planted(&planted)?;
    let targets = targets(args, &planted, registry, console)?;
    let pages = Pages::check(&args.pages)?;
    let out = args.out.as_deref().map(Out::check).transpose()?;
    let jobs = match args.jobs {
        Some(jobs) => usize::from(jobs),
        None => thread::available_parallelism().map_or(1, Into::into),
    };
    let tasks: Vec<Task<'_>> = targets.iter().map(Target::task).collect();
    let runners = Runners::new(workers, &tasks, &args.limits, console)?;
    let stop = if workers == Workers::Processes { Stop::on_signals()? } else { Stop::default() };
    let frozen = targets.iter().map(|target| target.loaded.frozen.as_ref().map(|frozen| frozen.seed));
    let plan = Plan::new(args, frozen.collect());
    let cpu_before = cpu::used();
    let mut sweep = Sweep {
        tally: Tally::new(&plan, &targets, &planted, stop_after(args)),
        progress: Progress::new(console, &plan),
        targets: &targets,
        console,
        json: args.json,
        written: Ok(()),
    };
    let lane = || match args.verify {
        true => Lane::Compared(Pair::new(runners.runner(&stop), runners.runner_on(Side::Second, &stop))),
        false => Lane::new(&runners, &stop),
    };
    pool::in_order(jobs, lane, Schedule::new(&plan), &stop, &mut sweep);
    let Sweep { mut tally, written, progress, .. } = sweep;
    drop(progress);
    written?;
    again::confirm(&mut tally, &runners, &stop.renewed());

    let bad_scenario = tally.bad_scenario.as_ref().map(|(fault, error)| (fault.seed, error.clone()));
    // A signal that came after the last run has interrupted nothing.
    let interrupted = stop.is_interrupted() && tally.counts.runs + tally.broken.count < plan.total();
    let cost = Cost { jobs, cpu: cpu::used().saturating_sub(cpu_before), interrupted };
    let mut summary = Summary::new(tally, &plan, &targets, registry, &cost);
    // A write error must not hide the summary.
    let bundles = match out {
        Some(out) => {
            let stop = stop.renewed();
            let batch = Batch { workers, limits: &args.limits, jobs, stop: &stop, console };
            let shrinks = !args.no_shrink && !summary.interrupted;
            let shrink = |target: &Target<'_>, seed, file: &Path| match shrinks {
                true => shrink::minimal(target, seed, &batch, file)
                    .map_err(|why| console.say(&format!("not shrunk: {why:#}\n")))
                    .ok(),
                false => None,
            };
            out.write(&mut summary, &targets, || runners.runner(&stop), shrink)
        }
        None => Ok(Vec::new()),
    };
    let paged = pages.write(&summary);
    if args.json {
        console.json(&summary)?;
    } else {
        console.print(&human::screen(&summary, registry, console.width()))?;
    }
    paged?;
    Ok(conclude(args, &summary, &bundles?, bad_scenario, console))
}

fn stop_after(args: &SweepArgs) -> StopAfter {
    match args.max_failures {
        _ if args.expect_found => StopAfter::Found,
        _ if args.fail_fast => StopAfter::Failures(1),
        most => most.map_or(StopAfter::Never, |most| StopAfter::Failures(most.into())),
    }
}

/// Reports the runs that did not repeat and an invalid scenario, and returns the exit code.
fn conclude(
    args: &SweepArgs,
    summary: &Summary,
    differing: &[String],
    bad_scenario: Option<(u64, Box<ScenarioError>)>,
    console: &Console,
) -> Exit {
    for note in differing {
        console.say(&format!("{} {note}\n", "harness error:".red().bold()));
    }
    match bad_scenario {
        None if !differing.is_empty() => Exit::HarnessFailed,
        None if args.expect_found => summary.exit_if_found(),
        None => summary.exit(),
        Some((seed, error)) => {
            let error = exit::explain(&BadScenarios::from(*error).into(), console);
            console.say(&format!("stopped: with seed {seed} the scenario is invalid (see above)\n"));
            error.max(summary.exit())
        }
    }
}

/// Loads and validates the requested scenarios.
fn targets<'a>(
    args: &SweepArgs,
    planted: &[String],
    registry: &'a Registry<'_>,
    console: &Console,
) -> Result<Vec<Target<'a>>> {
    let loaded = scenarios::load(&scenarios::find(&args.scenarios, Below::Ordinary)?, registry)?;
    let all = loaded.len();
    let target = |mut loaded: Loaded<'a>| {
        loaded.scenario.add_known(&args.known);
        let planted = match &loaded.frozen {
            None => loaded.entry.planted(planted),
            Some(frozen) => frozen.planted.clone(),
        };
        Target { loaded, planted }
    };
    let mut targets: Vec<Target<'a>> = loaded.into_iter().map(target).collect();
    if !planted.is_empty() {
        targets.retain(|target| target.planted.iter().any(|name| planted.contains(name)));
        if let Some(name) = planted.iter().find(|name| targets.iter().all(|target| !target.planted.contains(name))) {
            let has_it = registry.entries().iter().filter(|entry| entry.planted_info(name).is_some());
            let systems: Vec<&str> = has_it.map(|entry| entry.description.name.as_str()).collect();
            let help = format!("it is a bug of {}: name a scenario of that system", systems.join(" and of "));
            return Err(BadInput::error(format!("no scenario here can show the planted bug `{name}`"), help));
        }
        if targets.len() < all {
            let left_out = text::count((all - targets.len()) as u64, "scenario");
            console.say(&format!("{left_out} left out: their systems do not have these planted bugs\n"));
        }
    }
    Ok(targets)
}

/// The calling thread's part of a sweep: adds up, shows how far it is, writes failures as they come.
struct Sweep<'a> {
    tally: Tally<'a>,
    progress: Progress<'a>,
    targets: &'a [Target<'a>],
    console: &'a Console,
    json: bool,
    written: Result<()>,
}

impl pool::Consumer<RunResult> for Sweep<'_> {
    fn take(&mut self, done: Done<RunResult>) -> ControlFlow<()> {
        let Sweep { tally, console, json, written, .. } = self;
        let flow = tally.add(done.job.run, done.result, done.took, |report, is_new| {
            if *json {
                *written = console.json(&failure_line(report));
            } else if is_new && let Some(failure) = &report.failure {
                let what = format!("{} in {} with seed {}", failure.signature, report.scenario, report.seed);
                console.say(&format!("{} {what}\n", "found".red().bold()));
            }
        });
        if self.written.is_err() { ControlFlow::Break(()) } else { flow }
    }

    fn abandons(&self, scenario: usize) -> bool {
        self.tally.rows[scenario].is_abandoned()
    }

    fn tick(&mut self, waited_for: Option<Job>) {
        self.progress.show(self.tally.counts, || {
            let Run { scenario, seed } = waited_for?.run;
            Some(format!("{} seed {seed}", self.targets[scenario].loaded.scenario.path()))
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
