//! `dst explain --diff`: shows the first difference between two runs.

use std::convert::Infallible;
use std::path::{Path, PathBuf};

use anyhow::Result;
use seedbed::Report;
use serde_json::json;

use super::{ExplainArgs, trace_files};
use crate::analysis::nearest;
use crate::base::exit::Exit;
use crate::base::lines::Lines;
use crate::catalog::registry::Registry;
use crate::catalog::saved::name::RunName;
use crate::commands::console::Console;
use crate::commands::flags::RunArgs;
use crate::commands::origin::Origin;
use crate::exec::batch::Batch;
use crate::exec::divergence::{Context, Divergence, Trace};
use crate::exec::worker::Run;
use crate::exec::worker::task::Task;

/// The lines that are shown around the divergence.
const CONTEXT: Context = Context { before: 5, after: 5, has_steps: false };

/// The run to compare with.
#[derive(Clone, Debug)]
pub(super) enum Other {
    /// The most similar run that passes.
    Nearest,
    /// Another seed of the same scenario.
    Seed(RunName),
    /// A file that names one run, a bundle, or a trace.
    File(PathBuf),
}

impl Other {
    /// Parses the value of `--diff`. A file that is named like one of the other forms needs a `./` in front.
    pub(super) fn parse(text: &str) -> Result<Other, Infallible> {
        if text == "nearest" {
            return Ok(Other::Nearest);
        }
        Ok(text.parse().map_or_else(|_| Other::File(text.into()), Other::Seed))
    }
}

/// One side of the comparison.
struct Compared {
    name: String,
    trace: Trace,
    /// The exit code as far as this side is concerned.
    exit: Exit,
}

/// Compares the run that `args` name with `other`, and prints the first difference.
///
/// # Errors
///
/// If the input does not name two runs, or a run cannot be made.
pub(super) fn print(
    args: &ExplainArgs,
    other: &Other,
    registry: &Registry<'_>,
    console: &Console,
    batch: &Batch,
) -> Result<Exit> {
    let run = &args.run;
    let [first, second] = match other {
        Other::Nearest => trace_with_nearest(run, registry, console, batch)?,
        Other::Seed(seed) => {
            let other_run = RunArgs { seed: Some(seed.clone()), ..run.clone() };
            trace_both(run, &other_run, registry, console, batch)?
        }
        Other::File(file) => match trace_files::read_both(&run.scenario, file)? {
            Some([first, second]) => [of_file(&run.scenario, first), of_file(file, second)],
            None => {
                let other_run = RunArgs { scenario: file.clone(), seed: None, ..run.clone() };
                trace_both(run, &other_run, registry, console, batch)?
            }
        },
    };

    let divergence = Divergence::find(&first.trace, &second.trace, CONTEXT);
    if args.json {
        console.json(&json!({ "type": "diff", "runs": [first.name, second.name], "divergence": divergence }))?;
    } else {
        let text = divergence.map_or("both have the same events\n".to_owned(), |divergence| divergence.text());
        // The name of the nearest run may be the command that replays it.
        let names = Lines::from("first   ") + Lines::command(first.name) + "\nsecond  " + Lines::command(second.name);
        console.print(names + "\n\n" + text)?;
    }
    Ok(first.exit.max(second.exit))
}

fn of_file(file: &Path, trace: Trace) -> Compared {
    Compared { name: file.display().to_string(), trace, exit: Exit::Passed }
}

/// Traces two runs that the command line names.
fn trace_both(
    first: &RunArgs,
    second: &RunArgs,
    registry: &Registry<'_>,
    console: &Console,
    batch: &Batch,
) -> Result<[Compared; 2]> {
    let first = trace_named(first, registry, console, batch)?;
    let second = trace_named(second, registry, console, batch)?;
    Ok([first, second])
}

fn trace_named(run: &RunArgs, registry: &Registry<'_>, console: &Console, batch: &Batch) -> Result<Compared> {
    let origin = Origin::resolve(run, registry, console)?;
    let (trace, report) = record_trace(origin.subject.task(), origin.seed, batch)?;
    origin.compare(&report, console);
    Ok(Compared { name: format!("{} seed {}", report.scenario, origin.seed), trace, exit: origin.exit() })
}

/// Traces a failing run and the most similar run that passes.
fn trace_with_nearest(
    run: &RunArgs,
    registry: &Registry<'_>,
    console: &Console,
    batch: &Batch,
) -> Result<[Compared; 2]> {
    let origin = Origin::resolve(run, registry, console)?;
    let failing = origin.failing(batch, console)?;
    let (first, second) = nearest::find(&origin.subject, &failing, batch)?;

    let (first_trace, _) = record_trace(first.task, first.seed, batch)?;
    let (second_trace, _) = record_trace(second.task, second.seed, batch)?;
    Ok([
        Compared { name: first.name, trace: first_trace, exit: origin.exit() },
        Compared { name: second.name, trace: second_trace, exit: origin.exit() },
    ])
}

/// Makes a run, and returns its trace and its report. [`Origin::resolve`] selects the executables for the whole
/// process, so a run must be traced before the next one is resolved.
fn record_trace(task: Task<'_>, seed: u64, batch: &Batch) -> Result<(Trace, Box<Report>)> {
    batch.with_runner(&[task], |runner| Trace::record(runner, Run { scenario: 0, seed }))
}
