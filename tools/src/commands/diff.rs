//! `dst diff`: shows the first difference between two runs.

use std::fs;

use anyhow::{Result, anyhow};
use clap::Args;
use serde_json::json;
use sim::program::Executables;

use crate::base::exit::{BadInput, Exit};
use crate::commands::console::Console;
use crate::commands::flags::{CurrentBuild, Known, Parallel, Planted, RunArgs};
use crate::commands::origin;
use crate::runner::batch::Batch;
use crate::runner::divergence::{Divergence, Trace};
use crate::runner::nearest::{self, Side};
use crate::runner::registry::Registry;
use crate::runner::worker::{self, Run, Workers};

/// The number of lines shown before and after the divergence.
const CONTEXT_LINES: usize = 5;

/// `dst diff`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, override_usage = USAGE)]
pub(crate) struct DiffArgs {
    /// A scenario file and two seeds; or two files: frozen runs, corpus entries, traces, or folders that `sweep --out`
    /// wrote
    #[arg(value_name = "RUN", required = true, num_args = 1..=3)]
    pub runs: Vec<String>,
    /// Compare the run of one seed, which fails, with the most similar run that passes
    #[arg(long)]
    pub nearest: bool,
    #[command(flatten)]
    pub planted: Planted,
    #[command(flatten)]
    pub known: Known,
    #[command(flatten)]
    pub build: CurrentBuild,
    #[command(flatten)]
    pub parallel: Parallel,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

const USAGE: &str = "\
cargo dst diff [OPTIONS] <SCENARIO> <SEED> <SEED>
       cargo dst diff [OPTIONS] <SCENARIO> <SEED> --nearest
       cargo dst diff [OPTIONS] <FILE> <FILE>";

const EXAMPLES: &str = "\
Examples:
  # how does the run of seed 28 differ from the most similar run that passes?
  cargo dst diff scenarios/kv/crash.toml 28 --planted rsm.reply-recomputed --nearest
  # the first event that two seeds do not share
  cargo dst diff scenarios/kv/crash.toml 28 29

The nearest run has the same past as the failing one for as long as possible: without one of its faults, or with other draws from a late \
moment on.";

/// Runs the command.
///
/// # Errors
///
/// If the input does not name two runs, or a run cannot be made.
pub(crate) fn run(args: &DiffArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let batch = args.parallel.batch(workers, console).interruptible()?;
    let of = |scenario: &str, seed: Option<&String>| {
        let run = run_args(scenario, seed, args)?;
        let (target, seed) = origin::of(&run, registry, console)?;
        if run.scenario.is_dir() {
            let report =
                batch.with_runner(&[target.task()], |runner| worker::report(runner, Run { scenario: 0, seed }))?;
            origin::check_bundle(&target, &run, &report)?;
        }
        let name = format!("{} seed {seed}", target.loaded.scenario.path());
        anyhow::Ok((Side { name, task: target.task(), seed }, Executables::provided()))
    };
    let (names, divergence) = match &args.runs[..] {
        [scenario, seed @ ..] if args.nearest && seed.len() < 2 => {
            let run = run_args(scenario, seed.first(), args)?;
            let (target, seed) = origin::of(&run, registry, console)?;
            let (first, second) = nearest::find(&target, &origin::failing(&target, seed, &run, &batch)?, &batch)?;
            compare((first, Executables::provided()), (second, Executables::provided()), &batch)?
        }
        _ if args.nearest => return Err(BadInput::error("--nearest takes one scenario and one seed", FORMS)),
        [one, other] => match (trace(one)?, trace(other)?) {
            (Some(first), Some(second)) => {
                let found =
                    Divergence::find(&mut Trace::read(&first), &mut Trace::read(&second), CONTEXT_LINES, CONTEXT_LINES);
                ([one.clone(), other.clone()], found.map_err(|why| anyhow!(why))?)
            }
            (None, None) => compare(of(one, None)?, of(other, None)?, &batch)?,
            _ => return Err(BadInput::error("a trace can only be compared with another trace", FORMS)),
        },
        [scenario, a, b] => compare(of(scenario, Some(a))?, of(scenario, Some(b))?, &batch)?,
        _ => return Err(BadInput::error("expected two runs", FORMS)),
    };
    if args.json {
        console
            .json(&json!({ "type": "diff", "runs": names, "parting": divergence.as_ref().map(Divergence::json) }))?;
    } else {
        let [first, second] = &names;
        let text = divergence.map_or("both have the same events\n".to_owned(), |divergence| divergence.text());
        console.print(&format!("first   {first}\nsecond  {second}\n\n{text}"))?;
    }
    Ok(Exit::Passed)
}

const FORMS: &str = "`diff SCENARIO A B` with two seeds, `diff FILE FILE` with two frozen runs or two traces, or \
                     `diff SCENARIO SEED --nearest`";

fn run_args(scenario: &str, seed: Option<&String>, args: &DiffArgs) -> Result<RunArgs> {
    let number = |seed: &String| {
        let wrong = || BadInput::error(format!("`{seed}` is not a seed"), FORMS);
        seed.parse::<u64>().map_err(|_| wrong())
    };
    Ok(RunArgs {
        scenario: scenario.into(),
        seed: seed.map(number).transpose()?,
        planted: args.planted.clone(),
        known: args.known.clone(),
        build: args.build,
    })
}

/// The text of the file if it is a trace, which begins with a time.
fn trace(path: &str) -> Result<Option<String>> {
    let is_event = |line: &str| {
        let seconds = line.split_whitespace().next().and_then(|time| time.strip_suffix('s'));
        seconds.is_some_and(|seconds| seconds.parse::<f64>().is_ok())
    };
    let Some(text) = fs::read_to_string(path).ok().filter(|text| is_event(text)) else { return Ok(None) };
    let title = match text.lines().position(|line| !is_event(line)) {
        _ if !text.ends_with('\n') => format!("the trace `{path}` is cut off in line {}", text.lines().count()),
        Some(index) => format!("line {} of the trace `{path}` is not an event", index + 1),
        None => return Ok(Some(text)),
    };
    Err(BadInput::error(title, "`cargo dst sweep --out` writes a complete `trace.txt` for each bug"))
}

/// Makes both runs with a recorder, each with its programs.
fn compare(
    (first, of_first): (Side<'_>, Executables),
    (second, of_second): (Side<'_>, Executables),
    batch: &Batch,
) -> Result<([String; 2], Option<Divergence>)> {
    let names = [first.name, second.name];
    let (one, other) = ([first.task], [second.task]);
    let of = |seed| Run { scenario: 0, seed };
    of_first.provide();
    let found = batch.with_runner(&one, |runner| {
        let mut one = Trace::record(runner, of(first.seed)).map_err(|why| anyhow!(why))?;
        of_second.provide();
        batch.with_runner(&other, |runner| {
            let mut other = Trace::record(runner, of(second.seed)).map_err(|why| anyhow!(why))?;
            Divergence::find(&mut one, &mut other, CONTEXT_LINES, CONTEXT_LINES).map_err(|why| anyhow!(why))
        })
    })?;
    Ok((names, found))
}
