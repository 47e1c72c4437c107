//! `dst explain`: shows what happened in a run, as a page for a browser or as a story for a terminal.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Result;
use clap::Args;

use crate::base::exit::Exit;
use crate::base::{files, text};
use crate::commands::console::Console;
use crate::commands::flags::{LimitFlags, RunArgs};
use crate::commands::{likelihood, origin};
use crate::report::explain::{page, story};
use crate::report::file_systems::paragraph;
use crate::runner::batch::Batch;
use crate::runner::file_systems;
use crate::runner::observer::OnlyProgress;
use crate::runner::recording::RecordOptions;
use crate::runner::registry::Registry;
use crate::runner::worker::Workers;

/// `dst explain`
#[derive(Clone, Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ExplainArgs {
    #[command(flatten)]
    pub run: RunArgs,
    /// Write the page to this file [default: run.html]
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Replace an existing file, even if it is not such a page
    #[arg(long, conflicts_with = "text")]
    pub force: bool,
    /// Print the story of the failure, in at most 60 lines, instead of writing a page
    #[arg(long, conflicts_with = "output")]
    pub text: bool,
    /// Add the chart of `dst likelihood` to the page; this repeats the run about 150 times
    #[arg(long, conflicts_with = "text")]
    pub likelihood: bool,
    #[command(flatten)]
    pub limits: LimitFlags,
}

const EXAMPLES: &str = "\
Examples:
  # a page for a browser: every event, what caused it, and where the run failed
  cargo dst explain scenarios/kv/crash.toml 17 -o run.html
  # the few events that explain a failure, in sentences
  cargo dst explain scenarios/kv/crash.toml 28 --planted rsm.reply-recomputed --text

The page is one file that needs no network. A line of the story that begins with `x` is about something that was lost. The exit \
code is 0 whether the run passes or fails.";

/// Runs the command. The exit code is 0 whatever the run's verdict is.
///
/// # Errors
///
/// If the scenario is wrong, the run cannot be made, or the page cannot be written.
pub(crate) fn run(args: &ExplainArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let (target, seed) = origin::of(&args.run, registry, console)?;
    let file = args.output.clone().unwrap_or_else(|| "run.html".into());
    // A generated page can be generated again, so replacing it loses nothing.
    let force = args.force || page::is_page(&file);
    if !args.text {
        files::check_free(&file, force)?;
    }
    let options = RecordOptions { last: Some(page::MAX_EVENTS), ..RecordOptions::default() };
    let run = origin::record(&target, seed, &args.run, (workers, args.limits.get()), options)?;
    let batch = Batch::new(workers, args.limits.get(), Arc::new(console.clone()));
    if args.text {
        console.print(&story::Story::of(&run).text())?;
    } else {
        let chart = args.likelihood.then(|| likelihood::html(&target, &run, &batch)).transpose()?;
        files::create(&file, page::html(&run, chart)?, force, "the page")?;
        console.print(&format!("page: {}\n", text::quoted(&file.display().to_string())))?;
    }
    let observer = Arc::new(OnlyProgress(batch.observer.clone()));
    let found = file_systems::of(&run.report, &target.task(), &Batch { observer, ..batch })?;
    console.print(&paragraph(found.as_ref()))?;
    Ok(Exit::Passed)
}
