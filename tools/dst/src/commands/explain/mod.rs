//! `dst explain`: shows what happened in a run, when its failure became inevitable, or how it differs from another.

mod diff;
mod likelihood;
mod trace_files;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Result;
use clap::{ArgGroup, Args};

use crate::analysis::file_systems::{self, Loss};
use crate::base::exit::Exit;
use crate::base::observer::OnlyProgress;
use crate::base::output::{Destination, Kind};
use crate::base::text;
use crate::catalog::registry::Registry;
use crate::commands::console::Console;
use crate::commands::flags::{Parallel, RunArgs};
use crate::commands::origin::Origin;
use crate::exec::batch::Batch;
use crate::exec::worker::Workers;
use crate::report::explain::narrative::Narrative;
use crate::report::explain::page;
use crate::report::file_systems::{LOSS_IS_IRRELEVANT, paragraph};

/// `dst explain`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("analysis").args(["diff", "likelihood"]))]
pub(crate) struct ExplainArgs {
    #[command(flatten)]
    run: RunArgs,
    /// Write the HTML page to FILE [default: run.html]
    #[arg(short, long, value_name = "FILE", conflicts_with_all = WITHOUT_PAGE)]
    output: Option<PathBuf>,
    /// Overwrite the output file even if you edited it or `dst` did not write it
    #[arg(long, conflicts_with_all = WITHOUT_PAGE)]
    force: bool,
    /// Print a timeline of at most 80 events instead of writing an HTML page; with --likelihood, print the chart
    #[arg(long)]
    text: bool,
    /// Print the result of --diff or --likelihood as one JSON object
    #[arg(long, requires = "analysis", conflicts_with = "text")]
    json: bool,
    /// Print the first difference from another run. Give a seed, a saved run, a bundle, a trace, or `nearest` for the
    /// most similar passing run
    #[arg(long, value_name = "nearest|SEED|FILE", value_parser = diff::Other::parse)]
    diff: Option<diff::Other>,
    #[command(flatten)]
    parallel: Parallel,
    #[command(flatten)]
    likelihood: likelihood::LikelihoodArgs,
}

/// The flags with which no page is written.
const WITHOUT_PAGE: [&str; 3] = ["text", "json", "diff"];

const EXAMPLES: &str = "\
By default, this command writes a self-contained HTML page that shows every event, what caused it, and where the run \
failed. With --text, it prints only the events that explain the failure; `x` marks something that was lost.

Examples:
  # write an HTML page for a run
  cargo dst explain SCENARIO SEED -o run.html

  # print the events that explain a failure
  cargo dst explain SCENARIO SEED --text

  # find where the run first differs from seed 29
  cargo dst explain SCENARIO SEED --diff 29

  # compare a failing run with the most similar passing run
  cargo dst explain scenarios/kv/crash.toml 50 --planted rsm.reply-recomputed --diff nearest

  # estimate when the failure became inevitable
  cargo dst explain scenarios/kv/crash.toml 50 --planted rsm.reply-recomputed --likelihood --text

The last two examples enable a planted bug in the example system kv. Their scenario is in a clone of Seedbed.

`--diff nearest` looks for a passing run by dropping one listed preemption or one fault, or by reseeding shortly \
before the failure. It prefers dropping a preemption, and otherwise picks the run that diverges last. In the \
--likelihood chart, a rise in the failure rate marks an event that the failure depends on. Use `dst replay \
--reseed-at` to reproduce a reseeded run.

The exit code is 0 whether the run passes or fails, and 4 if it differs from the run you named. A run that hangs, \
aborts or is interrupted is shown up to that point.";

/// Runs the command. The exit code is 0 whatever the run's verdict is.
///
/// # Errors
///
/// If the scenario is wrong, a run cannot be made, or the page cannot be written.
pub(crate) fn run(args: &ExplainArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let batch = args.parallel.batch(workers, console);
    if let Some(other) = &args.diff {
        let batch = batch.interruptible()?;
        diff::print(args, other, registry, console, &batch)
    } else if args.likelihood.is_wanted && (args.text || args.json) {
        let batch = batch.interruptible()?;
        likelihood::print(args, registry, console, &batch)
    } else {
        show_run(args, registry, console, batch)
    }
}

/// Writes the page, or prints the narrative.
fn show_run(args: &ExplainArgs, registry: &Registry<'_>, console: &Console, batch: Batch) -> Result<Exit> {
    // Check the output file first, since the run may take long.
    let path = args.output.as_deref().unwrap_or(Path::new("run.html"));
    let file = if args.text { None } else { Some(Destination::check_or_force(path, Kind::Page, args.force)?) };

    let origin = Origin::with_logs(&args.run, registry, console)?;
    let batch = batch.interruptible()?;
    let run = origin.recording(&batch, console)?;

    if let Some(file) = file {
        let chart = if args.likelihood.is_wanted {
            Some(likelihood::html(&args.likelihood, &origin, &run, &batch)?)
        } else {
            None
        };
        let html = page::html(&run, chart)?;
        file.write(html)?;
        console.print(format!("page: {}\n", text::quoted(&path.display().to_string())))?;
    } else {
        console.print(Narrative::new(&run).text())?;
    }

    // If the failure follows a power loss, report the file systems on which it still occurs.
    let observer = Arc::new(OnlyProgress(batch.observer.clone()));
    let batch = Batch { observer, ..batch };
    match file_systems::of(&run.report, &origin.subject.task(), &batch)? {
        Some(Loss::Irrelevant) => console.print(LOSS_IS_IRRELEVANT)?,
        Some(Loss::Needed(found)) => console.print(paragraph(&found))?,
        None => {}
    }
    Ok(origin.exit())
}
