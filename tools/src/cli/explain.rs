//! `dst explain`

use std::path::PathBuf;

use clap::Args;

use super::{Limits, RunArgs};

/// `dst explain`
#[derive(Clone, Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct ExplainArgs {
    /// The run.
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
    /// The limits of a run.
    #[command(flatten)]
    pub limits: Limits,
}

const EXAMPLES: &str = "\
Examples:
  # a page for a browser: every event, what caused it, and where the run failed
  cargo dst explain scenarios/kv/crash.toml 17 -o run.html
  # the few events that explain a failure, in sentences
  cargo dst explain scenarios/kv/crash.toml 28 --planted rsm.replies-anew --text

The page is one file that needs no network. A line of the story that begins with `x` is about something that was lost. The exit \
code is 0 whether the run passes or fails.";
