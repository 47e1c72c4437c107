//! `dst explain --diff`: shows the first difference between two runs.

use std::convert::Infallible;
use std::path::{Path, PathBuf};

use anyhow::Result;
use seedbed::Report;
use serde_json::json;

use super::ExplainArgs;
use crate::analysis::nearest::{self, Side};
use crate::base::exit::{BadInput, Exit};
use crate::base::files;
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
    let named = |run: &RunArgs| -> Result<Compared> {
        let origin = Origin::of(run, registry, console)?;
        let (trace, report) = trace(origin.subject.task(), origin.seed, batch)?;
        origin.compare(&report, console);
        Ok(Compared { name: format!("{} seed {}", report.scenario, origin.seed), trace, exit: origin.exit() })
    };
    let [first, second] = match other {
        Other::Nearest => {
            let origin = Origin::of(run, registry, console)?;
            let (first, second) = nearest::find(&origin.subject, &origin.failing(batch, console)?, batch)?;
            let variant = |Side { name, task, seed }| -> Result<Compared> {
                Ok(Compared { name, trace: trace(task, seed, batch)?.0, exit: origin.exit() })
            };
            [variant(first)?, variant(second)?]
        }
        Other::Seed(seed) => [named(run)?, named(&RunArgs { seed: Some(seed.clone()), ..run.clone() })?],
        Other::File(file) => match read_traces(&run.scenario, file)? {
            Some(both) => both,
            None => [named(run)?, named(&RunArgs { scenario: file.clone(), seed: None, ..run.clone() })?],
        },
    };
    let divergence = Divergence::find(&first.trace, &second.trace, CONTEXT);
    if args.json {
        console.json(&json!({ "type": "diff", "runs": [first.name, second.name], "parting": divergence }))?;
    } else {
        let text = divergence.map_or("both have the same events\n".to_owned(), |divergence| divergence.text());
        console.print(&format!("first   {}\nsecond  {}\n\n{text}", first.name, second.name))?;
    }
    Ok(first.exit.max(second.exit))
}

/// Makes a run with the executables that were chosen last, and returns its trace and its report.
fn trace(task: Task<'_>, seed: u64, batch: &Batch) -> Result<(Trace, Box<Report>)> {
    batch.with_runner(&[task], |runner| Trace::record(runner, Run { scenario: 0, seed }))
}

/// Reads two trace files. Returns `None` if neither file is a trace.
fn read_traces(first: &Path, second: &Path) -> Result<Option<[Compared; 2]>> {
    match (read_trace(first)?, read_trace(second)?) {
        (None, None) => Ok(None),
        (Some(one), Some(other)) => {
            let side = |path: &Path, text| Compared {
                name: path.display().to_string(),
                trace: Trace::read(text),
                exit: Exit::Passed,
            };
            Ok(Some([side(first, &one), side(second, &other)]))
        }
        _ => Err(BadInput::error(
            "a trace can only be compared with another trace",
            "specify either two traces or two runs",
        )),
    }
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
