//! `dst sweep`: runs many seeds of many scenarios, and reports the bugs found.

mod checkpoint;
mod out;
mod progress;

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::ops::{ControlFlow, Range};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use owo_colors::OwoColorize;
use serde_json::json;
use sim::Report;

use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::{cpu, text};
use crate::commands::console::Console;
use crate::commands::error;
use crate::commands::flags::{Known, Parallel, Planted, duration, several_expected};
use crate::commands::reports::Reports;
use crate::report::sweep::{Files, NOT_ENDED};
use crate::runner::batch::Batch;
use crate::runner::pool::lane::Lane;
use crate::runner::pool::plan::Plan;
use crate::runner::pool::schedule::{Job, Schedule};
use crate::runner::pool::shard::Shard;
use crate::runner::pool::verify::Pair;
use crate::runner::pool::{self, Done};
use crate::runner::registry::Registry;
use crate::runner::scenarios::{self, Loaded, Scope};
use crate::runner::sweep::confirm;
use crate::runner::sweep::summary::{Cost, Demands, Summary};
use crate::runner::sweep::tally::{StopAfter, Tally};
use crate::runner::target::Target;
use crate::runner::worker::process::Side;
use crate::runner::worker::task::Task;
use crate::runner::worker::{Run, RunResult, Workers, death};
use checkpoint::Checkpoint;
use out::Out;
use progress::Progress;

/// `dst sweep`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct SweepArgs {
    /// Scenario files, or folders to look for them in; folders named `large` below these are left out [default:
    /// scenarios]
    #[arg(value_name = "SCENARIO|FOLDER")]
    pub scenarios: Vec<PathBuf>,
    /// The seeds of each scenario: A to B-1, or 0 to N-1
    #[arg(long, value_name = "A..B|N", value_parser = seeds)]
    pub seeds: Option<Range<u64>>,
    /// Start no run after this time; scenarios share the time equally, and each runs at least once [default: 60s,
    /// unless --seeds is given]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub lasts: Option<Duration>,
    #[command(flatten)]
    pub parallel: Parallel,
    /// Make only the I-th of every N runs; `cargo dst merge` merges the shards
    #[arg(long, value_name = "slice:I/N", requires = "seeds", conflicts_with = "lasts")]
    pub shard: Option<Shard>,
    #[command(flatten)]
    pub planted: Planted,
    #[command(flatten)]
    pub known: Known,
    /// Stop as soon as every bug of --planted is found; the exit code is 0 if each is, 1 if one is not
    #[arg(long, requires = "planted", conflicts_with_all = ["fail_fast", "max_failures", "shard"])]
    pub expect_found: bool,
    /// Judge every minimum of `[expect.sweep]`, however few runs there are
    #[arg(long, conflicts_with_all = ["expect_found", "shard"])]
    pub strict: bool,
    /// Run every seed twice, the second time in another process and environment, to detect nondeterminism
    #[arg(long)]
    pub verify: bool,
    /// Stop at the first run that does not pass
    #[arg(long, conflicts_with = "max_failures")]
    pub fail_fast: bool,
    /// Stop after N runs that did not pass
    #[arg(long, value_name = "N")]
    pub max_failures: Option<NonZeroU64>,
    #[command(flatten)]
    pub reports: Reports,
    /// Write a folder in DIR for each distinct bug, with the scenario, trace and history of its shortest run
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Do not search for the smallest failing scenario of each folder of --out
    #[arg(long, requires = "out")]
    pub no_shrink: bool,
}

const EXAMPLES: &str = "\
Examples:
  # all scenarios, for a minute
  cargo dst sweep
  # each scenario of a folder, with seeds 0 to 999
  cargo dst sweep scenarios/kv --seeds 1000
  # one scenario, with as many seeds as ten minutes allow
  cargo dst sweep scenarios/kv/crash.toml --for 10m
  # how many seeds does it take to find this planted bug?
  cargo dst sweep scenarios/kv --planted rsm.executes-again --fail-fast
  # in CI: fail unless it is found within 200 seeds
  cargo dst sweep scenarios/kv --planted rsm.executes-again --seeds 200 --expect-found
  # with every scenario, counter, percentile and probe
  cargo dst sweep scenarios/kv --seeds 200 --verbose
  # tolerate a failure that masks others
  cargo dst sweep scenarios/kv/crash.toml --seeds 100 --known liveness:final
  # a system with long runs that need much memory
  cargo dst sweep scenarios/kv --timeout 10m --memory 16GiB
  # for CI: each seed twice, with output for machines
  cargo dst sweep --seeds 200 --verify --json
  # for CI: a page, a test report, and a folder with trace and history for each distinct bug
  cargo dst sweep --seeds 200 --markdown summary.md --junit report.xml --out bugs
  # half of the runs; see `cargo dst merge --help`
  cargo dst sweep --seeds 1000 --shard slice:1/2 --json > 1.json

With --planted, the sweep skips the systems without that bug, and reports whether it is found.

A sweep runs seed 0 of every scenario, then seed 1, and so on. With --for, the scenario with the \
least time so far is next.

A minimum of `[expect.sweep]` is judged once its scenario has had 200 runs, or its own `sweep_seeds`. A shorter sweep \
only lists the minimums that it has not reached. --strict judges them all, which suits fixed seeds that are known to \
reach them. An unmet expectation is no bug of the system, but the exit code is 1.

Worker processes make the runs. A run that hangs, aborts, overflows its stack, exhausts its memory or \
exits costs one seed: the run fails, for example with `process:hang`, which names the place, and has a replay line. \
After three hangs the sweep abandons the scenario.
If another program killed a run, or memory ran out in a process that had made other runs, the run is repeated in a fresh process, \
and only that result counts. A process that has grown to half of --memory is replaced.

The shortest run of each bug is repeated in a fresh process. If the run differs there, it depends on more than its \
seed: it has no replay line, the first event that differs is shown, and the exit code is 3. With --verify the second \
process makes the runs in another order, and has another environment, locale, time zone, folder, number of threads \
and addresses. So --verify also finds state that a run leaves behind for the next one, such as a `static` counter.

Ctrl-C, SIGTERM or SIGHUP stops a sweep and prints a summary; the exit code is 3 unless a bug was found. A second Ctrl-C \
stops at once. A sweep that is killed leaves its bugs in --out, --junit and --markdown, and the two reports say that \
it has not ended.";

/// Parses a non-empty range of seeds: `A..B` or `N`.
fn seeds(text: &str) -> Result<Range<u64>, String> {
    let number = |part: &str| {
        let part = part.trim();
        part.parse().map_err(|_| format!("expected A..B or N, such as 100..200 or 1000; `{part}` is not a seed"))
    };
    let range = match text.split_once("..") {
        Some((from, to)) => number(from)?..number(to)?,
        None => 0..number(text)?,
    };
    if range.is_empty() { Err("this range has no seed".to_owned()) } else { Ok(range) }
}

/// Sweeps.
///
/// # Errors
///
/// If there is nothing to run, a scenario is wrong, or the output cannot be written.
pub(crate) fn run(args: &SweepArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    args.reports.of(registry, console, |files| sweep(args, registry, console, workers, files))
}

fn sweep(
    args: &SweepArgs,
    registry: &Registry<'_>,
    console: &Console,
    workers: Workers,
    files: &Files,
) -> Result<Summary> {
    let mut planted = args.planted.names.clone();
    planted.sort_unstable();
    planted.dedup();
    registry.check_planted(&planted)?;
    let targets = targets(args, &planted, registry, console)?;
    let out = args.out.as_deref().map(Out::check).transpose()?;
    let batch = args.parallel.batch(workers, console).interruptible()?;
    let (jobs, stop) = (batch.jobs, &batch.stop);
    let tasks: Vec<Task<'_>> = targets.iter().map(Target::task).collect();
    let runners = batch.runners(&tasks)?;
    let frozen = targets.iter().map(|target| target.loaded.frozen.as_ref().map(|frozen| frozen.seed));
    let plan = Plan::new(args.seeds.clone(), args.lasts, args.shard, frozen.collect());
    console.say(&announcement(args, &targets, &plan));
    let cpu_before = cpu::used();
    let summarize = |tally: Tally<'_>, interrupted: bool, unfinished: Vec<String>| {
        let cost = Cost { jobs, cpu: cpu::used().saturating_sub(cpu_before), interrupted };
        let mut summary = Summary::new(tally, &plan, &targets, registry, &cost);
        summary.unfinished = unfinished;
        summary.judge(Demands { expect_found: args.expect_found, strict: args.strict });
        summary
    };
    // The end of the sweep's runs must not end the runs for bundles.
    let for_bundles = || Batch { stop: stop.renewed(), observer: batch.observer.clone(), ..batch };
    let so_far = |tally: &Tally<'_>| summarize(tally.clone(), false, vec![NOT_ENDED.to_owned()]);
    let mut sweep = Sweep {
        tally: Tally::new(&plan, &targets, &planted, stop_after(args)),
        checkpoint: Checkpoint::new(&so_far, files, out.as_ref(), &targets, for_bundles()),
        progress: Progress::new(console, &plan),
        targets: &targets,
        console,
        json: args.reports.json,
        written: Ok(()),
    };
    let lane = || match args.verify {
        true => Lane::Compared(Pair::new(runners.runner(stop), runners.runner_on(Side::Second, stop))),
        false => Lane::new(&runners, stop),
    };
    pool::in_order(jobs, lane, Schedule::new(&plan), stop, &mut sweep);
    let Sweep { mut tally, mut checkpoint, written, progress, .. } = sweep;
    drop(progress);
    checkpoint.flush(&tally);
    confirm::confirm(&mut tally, &runners, &stop.renewed());

    if let Some((run, error)) = &tally.bad_scenario {
        error::print(&BadScenarios::from((**error).clone()).into(), console);
        console.say(&format!("stopped: with seed {} the scenario is invalid (see above)\n", run.seed));
    }
    // A signal that came after the last run has interrupted nothing.
    let interrupted = stop.is_interrupted() && tally.counts.runs + tally.broken.count < plan.total();
    let mut summary = summarize(tally, interrupted, Vec::new());
    let shrinks = !args.no_shrink && !interrupted;
    let bundled = out.as_ref().map_or(Ok(()), |out| out.write(&mut summary, &targets, &for_bundles(), shrinks));
    summary.errors.extend([written, bundled].into_iter().filter_map(Result::err).map(|error| format!("{error:#}")));
    Ok(summary)
}

/// What the sweep is about to run, in one line.
fn announcement(args: &SweepArgs, targets: &[Target<'_>], plan: &Plan) -> String {
    let systems: BTreeSet<&str> = targets.iter().map(|target| target.loaded.scenario.system()).collect();
    let systems = match systems.first() {
        Some(only) if systems.len() == 1 => (*only).to_owned(),
        _ => text::count(systems.len() as u64, "system"),
    };
    let extent = [
        plan.seeds().map(|_| text::count(plan.total(), "run")),
        plan.budget().map(|budget| format!("for {}", humantime::format_duration(budget))),
        plan.shard().map(|shard| shard.to_string()),
        args.verify.then(|| "each run twice".to_owned()),
    ];
    let extent: Vec<String> = extent.into_iter().flatten().collect();
    format!("sweeping {} of {systems}: {}\n", text::count(targets.len() as u64, "scenario"), extent.join(", "))
}

fn stop_after(args: &SweepArgs) -> StopAfter {
    match args.max_failures {
        _ if args.expect_found => StopAfter::Found,
        _ if args.fail_fast => StopAfter::Failures(1),
        most => most.map_or(StopAfter::Never, |most| StopAfter::Failures(most.into())),
    }
}

/// Loads and validates the requested scenarios.
fn targets<'a>(
    args: &SweepArgs,
    planted: &[String],
    registry: &'a Registry<'_>,
    console: &Console,
) -> Result<Vec<Target<'a>>> {
    let loaded = scenarios::load(&scenarios::find(&args.scenarios, Scope::Ordinary)?, registry)?;
    let all = loaded.len();
    let target = |mut loaded: Loaded<'a>| {
        loaded.scenario.add_known(&args.known.signatures);
        if let Some(replay) = loaded.replay.as_ref().filter(|replay| planted.is_empty() && !replay.planted.is_empty()) {
            let (path, flags) = (loaded.scenario.path(), text::planted_flags(&replay.planted));
            console.say(&format!("a sweep ignores `[replay]` of {path}; for its planted bugs add{flags}\n"));
        }
        let planted = match &loaded.frozen {
            None => loaded.entry.planted(planted),
            Some(frozen) => frozen.planted.clone(),
        };
        Target { loaded, planted }
    };
    let mut targets: Vec<Target<'a>> = loaded.into_iter().map(target).collect();
    if let Some(target) = targets.iter().find(|target| args.expect_found && target.planted.len() > 1) {
        return Err(several_expected(&target.planted));
    }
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
    checkpoint: Checkpoint<'a>,
    progress: Progress<'a>,
    targets: &'a [Target<'a>],
    console: &'a Console,
    json: bool,
    written: Result<()>,
}

impl pool::Consumer<RunResult> for Sweep<'_> {
    fn take(&mut self, done: Done<RunResult>) -> ControlFlow<()> {
        let (mut line, mut found) = (None, None);
        let flow = self.tally.add(done.job.run, done.result, done.took, |report, is_new| {
            line = self.json.then(|| failure_line(report));
            found = report.failure.as_ref().filter(|_| is_new).map(|failure| {
                format!("{} in {} with seed {}", text::signature(&failure.signature), report.scenario, report.seed)
            });
        });
        // Whoever kills the sweep at the sight of a bug finds it in the files.
        if found.is_some() {
            self.checkpoint.found(&self.tally);
        }
        if let Some(line) = line {
            self.written = self.console.json(&line);
        } else if let Some(found) = found {
            self.console.say(&format!("{} {found}\n", "found".red().bold()));
        }
        if self.written.is_err() { ControlFlow::Break(()) } else { flow }
    }

    fn abandons(&self, scenario: usize) -> bool {
        self.tally.rows[scenario].is_abandoned()
    }

    fn tick(&mut self, waited_for: Option<Job>) {
        self.checkpoint.tick(&self.tally);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_a_range_or_a_number() {
        assert_eq!(seeds("100"), Ok(0..100));
        assert_eq!(seeds("5..7"), Ok(5..7));
        assert_eq!(seeds("0"), Err("this range has no seed".to_owned()));
        assert!(seeds("7..5").is_err());
        assert!(seeds("-1").is_err());
        assert!(seeds("5..").unwrap_err().contains("A..B or N"));
    }
}
