//! `dst replay`: repeats and explains the run of one seed.
//!
//! The output has a header, the trace (with `--trace`), the faults, the verdict, the digest and the draws (with
//! `--verbose`). It says so if the replay is not the run that was named.
//!
//! `--break-at` has two modes. With `--node` and no flag that asks for a trace, a separate run *inspects* that node at
//! the given moment, before the replay begins. Otherwise the moment is a *breakpoint* in the replay itself, and
//! `--node` only filters the trace.

mod breakpoint;
mod debugger;
mod inspect;
mod keep;
mod names;
mod streams;
mod trace;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args};
use seedbed::boundary::isolation;
use seedbed::fs::FileSystem;
use seedbed::scenario::suggest_closest;
use seedbed::trace::Kind;
use seedbed::{BreakAt, Outcome, Report, Reseed, RunOptions, Stream, Time};
use serde_json::json;

use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::output::{self, Destination};
use crate::catalog::programs;
use crate::catalog::registry::Registry;
use crate::catalog::saved::Variant;
use crate::commands::console::Console;
use crate::commands::flags::{LimitFlags, NoPlanted, RunArgs, duration, named, stream};
use crate::commands::origin::Origin;
use crate::exec::batch::Batch;
use crate::exec::recording;
use crate::exec::worker::capture::Capture;
use crate::exec::worker::in_process::InProcess;
use crate::exec::worker::task::Task;
use crate::exec::worker::{Run, Side, Workers, death};
use crate::report::kept::Kept;
use crate::report::run;

/// `dst replay`
#[derive(Clone, Debug, Args)]
#[command(after_help = EXAMPLES)]
#[command(group = inside())]
pub(crate) struct ReplayArgs {
    #[command(flatten)]
    pub run: RunArgs,
    #[command(flatten)]
    pub no_planted: NoPlanted,
    /// Print every event except polls, timers, system calls, preemptions and states; use --kind to select those
    #[arg(long)]
    pub trace: bool,
    /// Print events from this virtual time on
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub since: Option<Duration>,
    /// Print events up to this virtual time; the run itself still finishes
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub until: Option<Duration>,
    /// Print only events on this node; with --break-at, print the node's state and stacks instead
    #[arg(long, value_name = "NAME")]
    pub node: Vec<String>,
    /// Print only events of this kind
    #[arg(long, value_name = "KIND", value_parser = named(&Kind::ALL, Kind::name))]
    pub kind: Vec<Kind>,
    /// Print only the system's events and the messages with this name, such as raft.became_leader or AppendEntries
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub named: Vec<String>,
    /// Print a backtrace at a virtual time or at the N-th occurrence of an event; under gdb or lldb, also stop there
    #[arg(long, value_name = "TIME|EVENT[:N]", value_parser = break_at)]
    pub break_at: Option<BreakAt>,
    /// At --break-at, copy the files on --node to DIR/live, and what a power loss would leave to DIR/power-loss
    #[arg(long, value_name = "DIR", group = "inside")]
    pub copy_files: Option<PathBuf>,
    /// A command to run on --node at --break-at, inside the simulation; it does not change the run
    #[arg(value_name = "COMMAND", last = true, group = "inside", conflicts_with = "json")]
    pub command: Vec<String>,
    /// Make different random choices after this virtual time; each N selects a different continuation (unstable)
    #[arg(long, value_name = "TIME:N", value_parser = reseed, conflicts_with = "keep")]
    pub reseed_at: Option<Reseed>,
    /// Restrict --reseed-at to this random stream (unstable)
    #[arg(long, value_name = "STREAM", value_parser = stream(), requires = "reseed_at")]
    pub only: Option<Stream>,
    /// Simulate this file system instead of the scenario's `[disk] model`
    #[arg(long, value_name = "NAME", value_parser = named(&FileSystem::ALL, FileSystem::name))]
    pub file_system: Option<FileSystem>,
    /// Write a regression test for the run's bug to FILE, or else save the run there; every command accepts the file
    #[arg(long, value_name = "FILE")]
    pub keep: Option<PathBuf>,
    /// With --keep, freeze the run: spell out the drawn values and the injected faults
    #[arg(long, requires = "keep")]
    pub freeze: bool,
    /// With --keep, search for the regression test in at most this many runs; 0 saves just this run [default: up to
    /// 12000, or 2500 with programs]
    #[arg(long, value_name = "N", requires = "keep", conflicts_with = "freeze")]
    pub max_runs: Option<u64>,
    #[command(flatten)]
    pub limits: LimitFlags,
    /// Allow --keep to overwrite an existing file
    #[arg(long, requires = "keep")]
    pub force: bool,
    /// Print all faults, the drawn values, and a digest covering only what the system could observe
    #[arg(short, long, conflicts_with = "json")]
    pub verbose: bool,
    /// Print JSON, one object per line; the last is the run's result
    #[arg(long)]
    pub json: bool,
}

/// The arguments that act on one node at one moment.
fn inside() -> ArgGroup {
    ArgGroup::new("inside")
        .requires_all(["break_at", "node"])
        .conflicts_with_all(["trace", "since", "until", "kind", "named"])
}

impl ReplayArgs {
    /// Whether any flag asks for a trace.
    pub(crate) fn wants_trace(&self) -> bool {
        self.trace
            || self.since.is_some()
            || self.until.is_some()
            || !self.named.is_empty()
            || !self.kind.is_empty()
            || (!self.node.is_empty() && self.break_at.is_none())
    }

    /// Whether `--break-at` is the moment at which to look inside a node.
    fn inspects(&self) -> bool {
        !self.node.is_empty() && !self.wants_trace()
    }

    /// Where the replay itself stops.
    fn breakpoint(&self) -> Option<&BreakAt> {
        self.break_at.as_ref().filter(|_| !self.inspects())
    }

    fn reseed(&self) -> Option<Reseed> {
        self.reseed_at.map(|reseed| Reseed { only: self.only, ..reseed })
    }

    /// The options that decide what happens in the run.
    fn run_options(&self, planted: &[String]) -> RunOptions {
        RunOptions::default().planted(planted).reseed(self.reseed()).model(self.file_system)
    }
}

const EXAMPLES: &str = "\
This command repeats a run exactly as it happened in the sweep, prints the faults and the verdict, and explains any \
failure. A sweep prints a replay command for each bug.

That command names the run as SEED@DIGEST, and uses the saved inputs. If the replay still differs from the original, \
it says so and exits with a nonzero code. A bare SEED runs on the current files. To test a fix, use `cargo dst \
retest`.

Examples:
  # reproduce a run
  cargo dst replay SCENARIO SEED

  # also print the settings that the seed drew
  cargo dst replay SCENARIO SEED --verbose

  # print the trace
  cargo dst replay SCENARIO SEED --trace | less

  # print one node's events during the first two seconds
  cargo dst replay SCENARIO SEED --node server-0 --until 2s

  # print only faults and client operations
  cargo dst replay SCENARIO SEED --kind fault --kind op

  # look inside a node after two seconds: print stacks, copy files, or open a shell
  cargo dst replay SCENARIO SEED --break-at 2s --node server-0
  cargo dst replay SCENARIO SEED --break-at 2s --node server-0 --copy-files files
  cargo dst replay SCENARIO SEED --break-at 2s --node server-0 -- sh

  # freeze the run to a file, and replay that file
  cargo dst replay SCENARIO SEED --keep bug.toml --freeze
  cargo dst replay bug.toml

  # write a scenario in which most seeds have the bug of this run, for the regression corpus
  cargo dst replay SCENARIO SEED --keep seeds/lost-write.toml

  # print a backtrace at the second election in the example system kv, with a scenario from a clone
  cargo dst replay scenarios/kv/crash.toml 17 --break-at raft.became_leader:2";

/// Parses `TIME`, `EVENT` or `EVENT:N`.
fn break_at(text: &str) -> Result<BreakAt, String> {
    if !text.starts_with(char::is_alphabetic) {
        return Ok(BreakAt::Time { at_ns: text.parse::<Time>()?.nanos() });
    }
    let (name, nth) = text.split_once(':').unwrap_or((text, "1"));
    let nth = nth.parse().ok().filter(|nth| *nth > 0).ok_or("expected a positive number after the colon")?;
    Ok(BreakAt::Event { name: name.to_owned(), nth })
}

/// Parses `TIME:N`.
fn reseed(text: &str) -> Result<Reseed, String> {
    let expected = "expected a time and a number, such as 2500ms:3";
    let (at, number) = text.rsplit_once(':').ok_or(expected)?;
    let number = number.trim().parse().map_err(|_| expected)?;
    Ok(Reseed { at_ns: at.parse::<Time>()?.nanos(), number, only: None })
}

/// Runs the command.
///
/// # Errors
///
/// If the scenario is wrong, a flag does not fit it, the harness fails, or something cannot be written.
pub(crate) fn run(args: &ReplayArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    if args.keep.is_some() && args.file_system.is_some() && !args.freeze {
        return Err(BadInput::error("--keep cannot record --file-system in the original scenario", "add --freeze"));
    }
    if args.since.zip(args.until).is_some_and(|(since, until)| since > until) {
        return Err(BadInput::error("--since is later than --until, so no event can be printed", "swap the times"));
    }
    // The destination is checked first, so that a wrong path does not cost a run.
    let file = match &args.keep {
        Some(file) => Some(Destination::check_or_force(file, output::Kind::Record, args.force)?),
        None => None,
    };

    let resolve = if args.keep.is_some() { Origin::resolve } else { Origin::with_logs };
    let origin = resolve(&args.run, registry, console)?;
    let origin = &if args.no_planted.is_given { origin.without_planted()? } else { origin };
    let subject = &origin.subject;
    let plan = subject.loaded.plan(origin.seed).map_err(BadScenarios::from)?;
    // A run that is inspected or debugged is made in this process, which must then be like an isolating worker.
    let may_run_here = args.break_at.is_some() || debugger::is_attached();
    if may_run_here && workers == Workers::Processes && subject.task().is_native() {
        // A debugger would lose the symbols, and has normally turned address randomisation off already.
        if !debugger::is_attached() {
            isolation::restart_with_fixed_addresses(console.raw_stdout()?);
        }
        isolation::begin();
    }
    if args.file_system.is_some() {
        origin.require_choice_of_file_system()?;
    }
    let nodes = recording::nodes(subject.loaded.entry.system, &plan)?;
    // A cluster test creates its nodes while it runs, so their names cannot be checked in advance.
    if subject.loaded.scenario.system() != programs::TEST {
        require_nodes(&args.node, &nodes, "with this seed")?;
    }

    // A command that runs inside a node has standard output to itself.
    let console = &if args.command.is_empty() { console.clone() } else { console.on_stderr() };
    inspect::run(args, subject, origin.seed, console, workers)?;

    if !args.json {
        console.print(&(run::header(&subject.loaded, origin.seed, &subject.planted) + "\n"))?;
    }
    let report = make_run(args, origin, &nodes, console, workers)?;
    if !args.json {
        print_end(args, &report, &plan.draws, console)?;
    }
    let keep = |file| keep::run(args, origin, file, &report, console, workers);
    let kept = file.as_ref().map(keep).transpose()?.flatten();

    // A bug is usually kept after its fix, which has changed the run.
    let is_fixed = kept.as_ref().is_some_and(Kept::is_regression) && report.outcome == Outcome::Pass;
    let variant = Variant { file_system: args.file_system, reseed: args.reseed() };
    let difference = if is_fixed { None } else { origin.compare_variant(variant, &report, console) };
    if args.json {
        let mut line = run::object(&report, &subject.planted);
        let frozen_file = if args.freeze { args.keep.as_ref() } else { None };
        line["frozen"] = json!(frozen_file.map(|file| file.display().to_string()));
        line["drift"] = json!(difference);
        if let Some(kept) = &kept {
            line["kept"] = kept.json();
        }
        console.json(&line)?;
    }

    // If another run passes, that says nothing about the one that was named.
    let exit: Exit = report.outcome.into();
    if difference.is_some() { Ok(exit.max(Exit::Inconclusive)) } else { Ok(exit) }
}

/// Fails if a node of `--node` is not among those that a run has.
fn require_nodes(wanted: &[String], nodes: &[String], when: &str) -> Result<()> {
    let Some(unknown) = wanted.iter().find(|node| !nodes.contains(node)) else { return Ok(()) };
    let others = "nodes are named GROUP-0, GROUP-1 and so on";
    let help = suggest_closest(unknown, "nodes", nodes.iter().map(String::as_str), others);
    Err(BadInput::error(format!("there is no node `{unknown}` {when}"), help))
}

/// Makes the run, and prints its trace as it goes.
fn make_run(
    args: &ReplayArgs,
    origin: &Origin<'_>,
    nodes: &[String],
    console: &Console,
    workers: Workers,
) -> Result<Report> {
    let reseed = args.reseed();
    let task =
        Task { reseed: reseed.map(|reseed| (origin.seed, reseed)), model: args.file_system, ..origin.subject.task() };
    // With `--reseed-at TIME:N`, the task holds the original seed, and N takes the place of the seed of the run.
    let seed = reseed.map_or(origin.seed, |reseed| reseed.number);

    let tracer = trace::Tracer::new(args, nodes, console)?;
    let capture = Capture { freeze: args.freeze, inputs: args.keep.is_some(), ..tracer.capture() };
    let receiver = tracer.clone();
    let sink = move |item| receiver.receive(&item);

    // A breakpoint needs the stack of the run, and a debugger sees only this process.
    let report = if args.breakpoint().is_some() || debugger::is_attached() {
        let (result, _) = InProcess::on(Side::Alone, &[task]).stream(Run { scenario: 0, seed }, &capture, sink);
        result.into_report().map(|report| *report)
    } else {
        let batch = Batch::new(workers, args.limits.get(), Arc::new(console.clone())).interruptible()?;
        batch.observe(&task, seed, &capture, sink)
    };
    tracer.finish(&origin.subject.loaded.entry.description)?;
    report
}

/// Prints what follows the trace.
fn print_end(args: &ReplayArgs, report: &Report, draws: &[(String, String)], console: &Console) -> Result<()> {
    let mut text = if args.wants_trace() { "\n".to_owned() } else { String::new() };
    if death::is_death(report) {
        text += &run::death(report);
    } else {
        text += &run::ending(report, args.verbose);
        if args.verbose {
            text += &run::world(report);
        }
    }
    if args.verbose && !draws.is_empty() {
        text += &format!("\n{}", run::draws(draws));
    }
    console.print(&text)
}
