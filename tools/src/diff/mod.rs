//! `dst diff`: shows the first difference between two runs.
//!
//! `divergence` compares two traces, also for `sweep --verify`. `nearest` finds the passing run that shares the longest
//! prefix with a failing run.

pub mod divergence;
mod nearest;

use std::fs;

use anyhow::{Result, anyhow};
use serde_json::json;

use crate::batch::{Batch, jobs};
use crate::cli::{DiffArgs, RunArgs};
use crate::console::Console;
use crate::exit::{BadInput, Exit};
use crate::origin;
use crate::registry::Registry;
use crate::stop::Stop;
use crate::worker::task::Task;
use crate::worker::{self, Run, Workers};
use divergence::{Divergence, Trace};

/// The number of lines shown before and after the divergence.
const CONTEXT_LINES: usize = 5;

/// One of the two runs.
struct Side<'a> {
    /// The run's name in the output.
    name: String,
    task: Task<'a>,
    seed: u64,
}

/// Runs the command.
///
/// # Errors
///
/// If the input does not name two runs, or a run cannot be made.
pub fn run(args: &DiffArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let stop = if workers == Workers::Processes { Stop::on_signals()? } else { Stop::default() };
    let batch = Batch { workers, limits: &args.limits, jobs: jobs(args.jobs), stop: &stop, console };
    let of = |scenario: &str, seed: Option<&String>| {
        let run = run_args(scenario, seed, &args.planted)?;
        let (target, seed) = origin::of(&run, registry)?;
        if run.scenario.is_dir() {
            let report =
                batch.with_runner(&[target.task()], |runner| worker::report(runner, Run { scenario: 0, seed }))?;
            origin::check_bundle(&target, &run, &report)?;
        }
        let name = format!("{} seed {seed}", target.loaded.scenario.path());
        anyhow::Ok(Side { name, task: target.task(), seed })
    };
    let (names, divergence) = match &args.runs[..] {
        [scenario, seed @ ..] if args.nearest && seed.len() < 2 => {
            let run = run_args(scenario, seed.first(), &args.planted)?;
            let (target, seed) = origin::of(&run, registry)?;
            let (first, second) = nearest::find(&target, seed, &run, &batch)?;
            compare(first, second, &batch)?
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

fn run_args(scenario: &str, seed: Option<&String>, planted: &[String]) -> Result<RunArgs> {
    let number = |seed: &String| {
        let wrong = || BadInput::error(format!("`{seed}` is not a seed"), FORMS);
        seed.parse::<u64>().map_err(|_| wrong())
    };
    Ok(RunArgs {
        scenario: scenario.into(),
        seed: seed.map(number).transpose()?,
        planted: planted.to_vec(),
        known: Vec::new(),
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

/// Makes both runs with a recorder.
fn compare(first: Side<'_>, second: Side<'_>, batch: &Batch<'_>) -> Result<([String; 2], Option<Divergence>)> {
    let names = [first.name, second.name];
    let (one, other) = ([first.task], [second.task]);
    let of = |seed| Run { scenario: 0, seed };
    let found = batch.with_runner(&one, |runner| {
        let mut one = Trace::record(runner, of(first.seed)).map_err(|why| anyhow!(why))?;
        batch.with_runner(&other, |runner| {
            let mut other = Trace::record(runner, of(second.seed)).map_err(|why| anyhow!(why))?;
            Divergence::find(&mut one, &mut other, CONTEXT_LINES, CONTEXT_LINES).map_err(|why| anyhow!(why))
        })
    })?;
    Ok((names, found))
}
