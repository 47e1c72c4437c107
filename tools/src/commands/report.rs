//! `dst report`: what the sweeps in a folder of results say together, across commits.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;

use crate::base::exit::{BadInput, Exit};
use crate::base::files::{self, Destination};
use crate::base::text;
use crate::commands::console::Console;
use crate::report::trends::{json, markdown, page, screen};
use crate::runner::results::records;

/// `dst report`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ReportArgs {
    /// The folder that sweeps were given with --results
    #[arg(value_name = "FOLDER")]
    folder: PathBuf,
    /// Write the page to this file
    #[arg(short, long, value_name = "FILE", default_value = "report.html")]
    output: PathBuf,
    /// Replace the file of --output, even if it is not such a page
    #[arg(long)]
    force: bool,
    /// Also write the bugs as Markdown, replacing FILE
    #[arg(long, value_name = "FILE")]
    markdown: Option<PathBuf>,
    /// Print the whole report as one line of JSON
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "\
Examples:
  # each night: new seeds, into the same folder
  cargo dst sweep --fresh 2026-12-26 --for 1h --results results
  # the bugs by state, and report.html
  cargo dst report results
  # in CI: a page to publish, and a summary for the job
  cargo dst report results -o index.html --markdown trends.md

The page is one file that needs no network. It has each bug with its replay line, charts of runs, coverage and metrics \
over commits, and the scenarios that never find or reach anything.

A bug is a system and a signature. At the last commit that was swept, it is
  new      if no earlier commit showed it
  back     if it was fixed, and this commit shows it again
  fixed    if so many distinct seeds of later commits missed it that chance is ruled out at 95% confidence
  ongoing  otherwise; if it no longer shows, the report says how many seeds are missing

Each whole sweep and each merge leaves a small record in FOLDER/records, and that is all that must be kept. Sweeps in \
FOLDER/sweeps that were not merged are read too. The exit code is 0 whatever the bugs are.";

/// Reports.
///
/// # Errors
///
/// If the folder has no sweep, or the output cannot be written.
pub(crate) fn run(args: &ReportArgs, console: &Console) -> Result<Exit> {
    let file = &args.output;
    if args.markdown.as_ref() == Some(file) {
        let title = format!("`{}` is named for both reports", file.display());
        return Err(BadInput::error(title, "name a file for each"));
    }
    Destination::check(file)?;
    // A generated page can be generated again, so replacing it loses nothing.
    let force = args.force || files::begins_with(file, page::MARK);
    files::check_free(file, force)?;
    let summary = args.markdown.as_deref().map(Destination::check).transpose()?;
    let trends = records::load(&args.folder)?;
    files::create(file, page::html(&trends), force, "the page")?;
    if let Some(summary) = summary {
        summary.write(&markdown::page(&trends), true)?;
    }
    if args.json {
        console.json(&json::line(&trends))?;
    } else {
        let page = text::quoted(&file.display().to_string());
        console.print(&format!("{}\npage: {page}\n", screen::text(&trends)))?;
    }
    console.say(&screen::warnings(&trends.warnings));
    Ok(Exit::Passed)
}
