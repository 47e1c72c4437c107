//! `dst explain --diff`: shows the first difference between two runs.

use std::convert::Infallible;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};
use seedbed::host::Executables;
use serde_json::json;

use super::ExplainArgs;
use crate::analysis::nearest::{self, Side};
use crate::base::exit::BadInput;
use crate::base::files;
use crate::catalog::registry::Registry;
use crate::commands::console::Console;
use crate::commands::flags::RunArgs;
use crate::commands::origin;
use crate::exec::batch::Batch;
use crate::exec::divergence::{Context, Divergence, Trace};
use crate::exec::worker::{self, Run};

/// The lines that are shown around the divergence.
const CONTEXT: Context = Context { before: 5, after: 5, has_steps: false };

/// The run to compare with.
#[derive(Clone, Debug)]
pub(super) enum Other {
    /// The most similar run that passes.
    Nearest,
    /// Another seed of the same scenario.
    Seed(u64),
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

/// The result of comparing two runs.
struct Comparison {
    names: [String; 2],
    /// `None` if both runs have the same events.
    divergence: Option<Divergence>,
}

/// One of the two runs, with the executables that it must be made with. Two bundles may keep different builds.
struct Prepared<'a> {
    side: Side<'a>,
    executables: Executables,
}

impl<'a> Prepared<'a> {
    /// Pairs a run with the executables that were chosen last.
    fn new(side: Side<'a>) -> Prepared<'a> {
        Prepared { side, executables: Executables::provided() }
    }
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
) -> Result<()> {
    let run = &args.run;
    let with_run = |second: RunArgs| {
        let first = prepare(run, registry, console, batch)?;
        compare_runs(first, prepare(&second, registry, console, batch)?, batch)
    };
    let Comparison { names, divergence } = match other {
        Other::Nearest => {
            let (subject, seed) = origin::of(run, registry, console)?;
            let failing = origin::failing(&subject, seed, run, batch)?;
            let (first, second) = nearest::find(&subject, &failing, batch)?;
            compare_runs(Prepared::new(first), Prepared::new(second), batch)?
        }
        Other::Seed(seed) => with_run(RunArgs { seed: Some(*seed), ..run.clone() })?,
        Other::File(file) => match compare_traces(&run.scenario, file)? {
            Some(comparison) => comparison,
            None => with_run(RunArgs { scenario: file.clone(), seed: None, ..run.clone() })?,
        },
    };

    if args.json {
        return console.json(&json!({ "type": "diff", "runs": names, "parting": divergence }));
    }
    let [first, second] = &names;
    let text = divergence.map_or("both have the same events\n".to_owned(), |divergence| divergence.text());
    console.print(&format!("first   {first}\nsecond  {second}\n\n{text}"))
}

/// Loads a run and chooses its executables. A bundle must still reproduce its recorded run.
fn prepare<'a>(run: &RunArgs, registry: &'a Registry<'_>, console: &Console, batch: &Batch) -> Result<Prepared<'a>> {
    let (subject, seed) = origin::of(run, registry, console)?;
    if run.scenario.is_dir() {
        let report =
            batch.with_runner(&[subject.task()], |runner| worker::report(runner, Run { scenario: 0, seed }))?;
        origin::check_bundle(&subject, run, &report)?;
    }
    let name = format!("{} seed {seed}", subject.loaded.scenario.path());
    Ok(Prepared::new(Side { name, task: subject.task(), seed }))
}

/// Makes both runs with a recorder, and compares their events.
fn compare_runs(first: Prepared<'_>, second: Prepared<'_>, batch: &Batch) -> Result<Comparison> {
    let run_of = |seed| Run { scenario: 0, seed };
    first.executables.provide();
    let divergence = batch.with_runner(&[first.side.task], |runner| {
        let mut one = Trace::record(runner, run_of(first.side.seed)).map_err(|why| anyhow!(why))?;
        second.executables.provide();
        batch.with_runner(&[second.side.task], |runner| {
            let mut other = Trace::record(runner, run_of(second.side.seed)).map_err(|why| anyhow!(why))?;
            first_difference(&mut one, &mut other)
        })
    })?;
    Ok(Comparison { names: [first.side.name, second.side.name], divergence })
}

/// Compares two trace files. Returns `None` if neither file is a trace.
fn compare_traces(first: &Path, second: &Path) -> Result<Option<Comparison>> {
    match (read_trace(first)?, read_trace(second)?) {
        (None, None) => Ok(None),
        (Some(one), Some(other)) => {
            let divergence = first_difference(&mut Trace::read(&one), &mut Trace::read(&other))?;
            Ok(Some(Comparison { names: [first, second].map(|path| path.display().to_string()), divergence }))
        }
        _ => Err(BadInput::error(
            "a trace can only be compared with another trace",
            "specify either two traces or two runs",
        )),
    }
}

fn first_difference(one: &mut Trace<'_>, other: &mut Trace<'_>) -> Result<Option<Divergence>> {
    Divergence::find(one, other, CONTEXT).map_err(|why| anyhow!(why))
}

/// Returns the text of the file if it is a trace, that is, if it begins with a time. A damaged trace is an error.
fn read_trace(path: &Path) -> Result<Option<String>> {
    let is_event = |line: &str| {
        let seconds = line.split_whitespace().next().and_then(|time| time.strip_suffix('s'));
        seconds.is_some_and(|seconds| seconds.parse::<f64>().is_ok())
    };
    let Some(text) = files::read_text(path).ok().filter(|text| is_event(text)) else { return Ok(None) };
    let path = path.display();
    let title = if !text.ends_with('\n') {
        format!("the trace `{path}` is truncated at line {}", text.lines().count())
    } else if let Some(index) = text.lines().position(|line| !is_event(line)) {
        format!("line {} of the trace `{path}` is not an event", index + 1)
    } else {
        return Ok(Some(text));
    };
    Err(BadInput::error(title, "`cargo dst sweep --bundles` writes a complete `trace.txt` for each bug"))
}
