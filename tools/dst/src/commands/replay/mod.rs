//! `dst replay`: repeats and explains the run of one seed.
//!
//! The output has a header, the trace (with `--trace`), the faults, the verdict, the digest and the draws (with
//! `--verbose`). A note tells if a frozen run or corpus entry no longer has its digest.

mod breakpoint;
mod debugger;
mod drift;
mod inspect;
mod streams;
mod trace;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::{ArgGroup, Args};
use owo_colors::OwoColorize;
use seedbed::fs::FileSystem;
use seedbed::scenario::suggest;
use seedbed::trace::Kind;
use seedbed::{BreakAt, Outcome, Report, Reseed, RunError, RunOptions, Stream, Time};
use serde_json::json;

use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::output::{self, Destination};
use crate::base::text;
use crate::catalog::bundled;
use crate::catalog::inputs;
use crate::catalog::kept_run;
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Loaded};
use crate::commands::console::Console;
use crate::commands::flags::{CurrentBuild, LimitFlags, Planted, duration, named, stream};
use crate::commands::preflight::{self, Trial};
use crate::exec::recording;
use crate::exec::worker::Workers;
use crate::exec::worker::task::Task;
use crate::report::run;

/// `dst replay`
#[derive(Clone, Debug, Args)]
#[command(after_help = EXAMPLES)]
#[command(group = inside())]
pub(crate) struct ReplayArgs {
    /// A scenario file or a frozen run
    #[arg(value_name = "SCENARIO")]
    pub scenario: PathBuf,
    /// The seed of the run; not needed for a shrunk scenario, a frozen run or a corpus entry, which contain their seed
    #[arg(value_name = "SEED")]
    pub seed: Option<u64>,
    #[command(flatten)]
    pub planted: Planted,
    #[command(flatten)]
    pub build: CurrentBuild,
    /// Print every event except polls, timers, system calls and preemptions; use --kind to select those
    #[arg(long)]
    pub trace: bool,
    /// Print events up to this virtual time; the run itself continues to its end
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub until: Option<Duration>,
    /// Print only events on this node; with --break-at, print the stacks of its threads instead
    #[arg(long, value_name = "NAME")]
    pub node: Vec<String>,
    /// Print only events of this kind
    #[arg(long, value_name = "KIND", value_parser = named(&Kind::ALL, Kind::name))]
    pub kind: Vec<Kind>,
    /// Print a backtrace at a virtual time or at the N-th occurrence of an event; under gdb or lldb, also stop there
    #[arg(long, value_name = "TIME|EVENT[:N]", value_parser = break_at)]
    pub break_at: Option<BreakAt>,
    /// At --break-at, copy the files of --node to DIR/live, and as a power loss would leave them to DIR/power-loss
    #[arg(long, value_name = "DIR", group = "inside")]
    pub copy_files: Option<PathBuf>,
    /// A command to run on --node at --break-at, inside the simulation; it does not change the run
    #[arg(value_name = "COMMAND", last = true, group = "inside", conflicts_with = "json")]
    pub command: Vec<String>,
    /// Make different random choices after this virtual time; each N selects a different continuation (unstable)
    #[arg(long, value_name = "TIME:N", value_parser = reseed, conflicts_with = "freeze")]
    pub reseed_at: Option<Reseed>,
    /// Restrict --reseed-at to this random stream (unstable)
    #[arg(long, value_name = "STREAM", value_parser = stream(), requires = "reseed_at")]
    pub only: Option<Stream>,
    /// Simulate this file system instead of the scenario's `[disk] model`
    #[arg(long, value_name = "NAME", value_parser = named(&FileSystem::ALL, FileSystem::name))]
    pub file_system: Option<FileSystem>,
    /// Save the run as a frozen run, in which all draws are fixed; replay it with `dst replay FILE`
    #[arg(long, value_name = "FILE", group = "written")]
    pub freeze: Option<PathBuf>,
    /// Save the scenario, the seed and the digest as a regression corpus entry; run it with `dst sweep FILE`
    #[arg(long, value_name = "FILE", group = "written", conflicts_with_all = ["reseed_at", "file_system"])]
    pub keep: Option<PathBuf>,
    #[command(flatten)]
    pub limits: LimitFlags,
    /// Allow --freeze or --keep to overwrite an existing file
    #[arg(long, requires = "written")]
    pub force: bool,
    /// Print all faults, the values that the seed has drawn, and the digest of only what the system could observe
    #[arg(short, long, conflicts_with = "json")]
    pub verbose: bool,
    /// Print JSON, one object per line; the last object is the result of the run
    #[arg(long)]
    pub json: bool,
}

/// The arguments that act on one node at one moment.
fn inside() -> ArgGroup {
    ArgGroup::new("inside").requires_all(["break_at", "node"]).conflicts_with_all(["trace", "until", "kind"])
}

impl ReplayArgs {
    /// Whether any flag asks for a trace.
    pub(crate) fn wants_trace(&self) -> bool {
        self.trace
            || self.until.is_some()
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
    fn run_options(&self) -> RunOptions {
        RunOptions::default().planted(&self.planted.names).reseed(self.reseed()).model(self.file_system)
    }
}

const EXAMPLES: &str = "\
This command executes one run again, exactly as it ran in the sweep, and prints its faults, its verdict and the \
explanation of any failure. A sweep prints the replay command for each bug that it finds.

Examples:
  # reproduce a run
  cargo dst replay SCENARIO SEED

  # also print the settings that the seed has drawn
  cargo dst replay SCENARIO SEED --verbose

  # print its trace
  cargo dst replay SCENARIO SEED --trace | less

  # print the events of one node during the first two seconds
  cargo dst replay SCENARIO SEED --node server-0 --until 2s

  # print only faults and client operations
  cargo dst replay SCENARIO SEED --kind fault --kind op

  # look inside a node after two seconds: print its stacks, copy its files, or open a shell
  cargo dst replay SCENARIO SEED --break-at 2s --node server-0
  cargo dst replay SCENARIO SEED --break-at 2s --node server-0 --copy-files files
  cargo dst replay SCENARIO SEED --break-at 2s --node server-0 -- sh

  # freeze the run to a file, and replay that file
  cargo dst replay SCENARIO SEED --freeze bug.toml
  cargo dst replay bug.toml

  # add the run to the regression corpus
  cargo dst replay SCENARIO SEED --keep seeds/lost-write.toml

  # print a backtrace at the second election in the example system kv, which needs a clone of Seedbed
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
    let parts = text.rsplit_once(':').and_then(|(at, number)| Some((at, number.trim().parse().ok()?)));
    let (at, number) = parts.ok_or("expected a time and a number, such as 2500ms:3")?;
    Ok(Reseed { at_ns: at.parse::<Time>()?.nanos(), number, only: None })
}

/// Runs the command.
///
/// # Errors
///
/// If the scenario is wrong, a flag does not fit it, the harness fails, or something cannot be written.
pub(crate) fn run(args: &ReplayArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    preflight::set_up_copy()?;
    if args.scenario.is_dir() {
        let title = format!("`{}` is a directory", args.scenario.display());
        return Err(BadInput::error(
            title,
            "specify a scenario file; `cargo dst list PATH` lists the scenarios in a directory",
        ));
    }
    registry.check_planted(&args.planted.names)?;
    let loaded = scenarios::load_one(&args.scenario, registry).map_err(BadScenarios::from)?;
    // A shrunk scenario or a corpus entry supplies the seed and the planted bugs that the arguments leave out.
    let (named_seed, names) = loaded.named_run(args.seed, &args.planted.names);
    let args = &ReplayArgs { seed: named_seed, planted: Planted { names }, ..args.clone() };
    let seed = seed(args, &loaded)?;
    check_planted(args, &loaded)?;
    if args.keep.is_some() && loaded.frozen().is_some() {
        let title = format!("--keep needs a scenario and a seed, but `{}` is a frozen run", args.scenario.display());
        return Err(BadInput::error(title, "copy the file instead; a sweep runs a frozen run exactly once"));
    }

    let file = args.freeze.as_deref().or(args.keep.as_deref());
    let file = file.map(|file| Destination::check_or_force(file, output::Kind::Record, args.force)).transpose()?;
    let plan = loaded.plan(seed).map_err(BadScenarios::from)?;
    let nodes = recording::nodes(loaded.entry.system, &plan)?;
    if let Some(unknown) = args.node.iter().find(|node| !nodes.contains(node)) {
        let help = suggest(unknown, "nodes", nodes.iter().map(String::as_str));
        return Err(BadInput::error(format!("there is no node `{unknown}` with this seed"), help));
    }
    bundled::choose(&args.scenario, loaded.entry.system, args.build.is_current, console)?;

    // A command has standard output to itself.
    let console = &if args.command.is_empty() { console.clone() } else { console.on_stderr() };
    inspect::run(args, &loaded, seed, console, workers)?;

    let planted = loaded.frozen().map_or(&args.planted.names, |frozen| &frozen.planted);
    let reseed = args.reseed();
    let task = Task {
        reseed: reseed.map(|reseed| (seed, reseed)),
        model: args.file_system,
        ..Task::new(loaded.scenario.clone(), loaded.entry.system, planted.clone())
    };
    // For a reseeded task, the seed of a run selects the new draws.
    let task_seed = reseed.map_or(seed, |reseed| reseed.number);
    let header = run::header(&loaded, seed, planted) + "\n";

    // A debugger must see a hang or an abort in its own process.
    let trial = match args.breakpoint() {
        Some(_) => Trial::Incomplete,
        None => preflight::try_run(task.clone(), task_seed, workers, args.limits.get())?,
    };
    if let Trial::Died(report) = &trial {
        return report_death(args, report, &header, &plan.draws, planted, console);
    }

    if !args.json {
        console.print(&header)?;
    }
    // A native run is always repeated. That costs little, and lets any debugger or profiler see it.
    let is_watched = args.wants_trace() || args.freeze.is_some() || debugger::is_attached();
    let report = match trial {
        Trial::Finished(report) if report.has_programs() && !is_watched => *report,
        _ => run_here(args, &task, seed, &nodes, console)?,
    };
    report_end(args, file.as_ref(), &report, &loaded, &task, console)
}

/// Makes the run in this process, and prints its trace.
fn run_here(args: &ReplayArgs, task: &Task<'_>, seed: u64, nodes: &[String], console: &Console) -> Result<Report> {
    let tracer = trace::Tracer::new(args, nodes, console)?;
    let options = args.run_options().recorder(tracer.recorder()).freeze(args.freeze.is_some());
    let report = seedbed::run(task.system, &task.scenario, seed, options);
    tracer.finish()?;
    report.map_err(|error| match error {
        RunError::Scenario(error) => BadScenarios::from(*error).into(),
        error => anyhow::Error::new(error),
    })
}

/// Writes the file of `--freeze` or `--keep`.
fn save(args: &ReplayArgs, file: &Destination, report: &Report, task: &Task<'_>, console: &Console) -> Result<()> {
    let path = text::quoted(&file.path().display().to_string());
    let (content, next_step) = match &report.frozen {
        Some(frozen) => (inputs::append(frozen, task.system, report), format!("frozen: cargo dst replay {path}\n")),
        None if args.keep.is_none() => return Ok(()),
        None => (
            kept_run::text(&task.scenario, task.system, &task.planted, report),
            format!("kept: cargo dst sweep {path}\n"),
        ),
    };
    file.write(content)?;
    if !args.json {
        console.print(&next_step)?;
    }
    if args.keep.is_some() && report.outcome != Outcome::Pass {
        let remedy = if task.planted.is_empty() {
            "fix the cause, or declare the failure with `fails` in [expect]"
        } else {
            "the entry keeps its planted bugs, so remove `planted` from its [replay] table"
        };
        let warning = "warning:".yellow().bold().to_string();
        console.say(&format!("{warning} the kept run does not pass, so a sweep of {path} will not either; {remedy}\n"));
    }
    Ok(())
}

/// Reports a run that has finished, and saves it to `file`.
fn report_end(
    args: &ReplayArgs,
    file: Option<&Destination>,
    report: &Report,
    loaded: &Loaded<'_>,
    task: &Task<'_>,
    console: &Console,
) -> Result<Exit> {
    if !args.json {
        let after_trace = if args.wants_trace() { "\n" } else { "" };
        console.print(&format!("{after_trace}{}", run::ending(report, args.verbose)))?;
    }
    if args.verbose {
        console.print(&run::world(report))?;
        print_draws(&report.draws, console)?;
    }

    if let Some(file) = file {
        save(args, file, report, task, console)?;
    }
    let drift = drift::note(args, loaded, report);
    if args.json {
        let mut line = run::object(report, &task.planted);
        line["frozen"] = json!(args.freeze.as_ref().map(|file| file.display().to_string()));
        line["drift"] = json!(drift);
        console.json(&line)?;
    }
    if let Some(drift) = drift {
        console.say(&format!("{} {drift}\n", "note:".bold()));
    }
    Ok(report.outcome.into())
}

/// Reports a run that ends its process: the cause, and the trace up to that point.
fn report_death(
    args: &ReplayArgs,
    report: &Report,
    header: &str,
    draws: &[(String, String)],
    planted: &[String],
    console: &Console,
) -> Result<Exit> {
    if args.freeze.is_some() {
        console.say("the run terminates its process, so there is nothing to freeze\n");
    }
    if args.keep.is_some() {
        console.say("the run terminates its process, so it has no digest and is not kept\n");
    }
    if args.wants_trace() {
        preflight::show_trace(args.limits.get(), console)?;
    } else if !args.json {
        console.print(header)?;
    }
    if args.json {
        console.json(&run::object(report, planted))?;
    } else {
        console.print(&run::death(report))?;
    }
    if args.verbose {
        print_draws(draws, console)?;
    }
    Ok(report.outcome.into())
}

fn print_draws(draws: &[(String, String)], console: &Console) -> Result<()> {
    if draws.is_empty() { Ok(()) } else { console.print(&format!("\n{}", run::draws(draws))) }
}

/// The seed of the run. An ordinary scenario needs one as an argument, whereas a frozen run has its own and takes none.
fn seed(args: &ReplayArgs, loaded: &Loaded<'_>) -> Result<u64> {
    let path = text::quoted(loaded.scenario.path());
    match (args.seed, loaded.frozen()) {
        (Some(seed), None) => Ok(seed),
        (None, Some(frozen)) => Ok(frozen.seed),
        (Some(_), Some(frozen)) => Err(BadInput::error(
            format!("`{path}` is a frozen run of seed {}, so it takes no seed", frozen.seed),
            format!("omit the seed: cargo dst replay {path}; or use the original scenario"),
        )),
        (None, None) => Err(BadInput::error(
            format!("expected a seed after the scenario `{path}`, found none"),
            format!("for example: cargo dst replay {path} 17; to find a failing seed: cargo dst sweep {path}"),
        )),
    }
}

fn check_planted(args: &ReplayArgs, loaded: &Loaded<'_>) -> Result<()> {
    if loaded.frozen().is_some() && !args.planted.names.is_empty() {
        let help = "the file's `planted` key lists the enabled bugs; to enable others, freeze a new run";
        return Err(BadInput::error("a frozen run takes no --planted", help));
    }
    loaded.entry.check_planted(&args.planted.names)
}
