//! The last step of `sweep`, `merge` and `test`. It prints the summary as text or JSON, writes the report files, and
//! derives the exit code.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;

use crate::base::exit::Exit;
use crate::base::lines::Lines;
use crate::catalog::registry::Registry;
use crate::commands::console::Console;
use crate::commands::error;
use crate::commands::kind;
use crate::report::sweep::{Files, screen};
use crate::report::trends;
use crate::sweep::summary::Summary;
use crate::sweep::verdict::SweepVerdict;

/// The reports of a sweep.
#[derive(Debug, Args)]
pub struct Reports {
    /// Print JSON, one object per line; the last is the summary
    #[arg(long)]
    pub json: bool,
    /// Print all scenarios, counters, percentiles, probes and tolerated failures
    #[arg(short, long, conflicts_with = "json")]
    verbose: bool,
    /// Write a JUnit report to FILE, with one test case per scenario
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Write the summary to FILE as Markdown
    #[arg(long, value_name = "FILE")]
    pub markdown: Option<PathBuf>,
}

impl Reports {
    /// Reports the summary that `work` returns, and returns the exit code of its verdict. Until then the files say that
    /// the sweep has not ended. `lcov` is the file for the code coverage.
    ///
    /// # Errors
    ///
    /// If a file cannot be written at the start, or `work` fails. The files then have the error.
    pub(crate) fn of(
        &self,
        registry: &Registry<'_>,
        console: &Console,
        lcov: Option<&Path>,
        work: impl FnOnce(&Files) -> Result<Summary>,
    ) -> Result<Exit> {
        let files = Files::begin(self.junit.as_deref(), self.markdown.as_deref(), lcov)?;
        let summary = work(&files).inspect_err(|error| write_error(&files, error))?;
        Ok(finish(summary, &files, lcov, console, |summary| {
            if self.json {
                console.json(&summary.line())
            } else {
                let remarks = Vec::from_iter(kind::all().flat_map(|kind| kind.remarks(summary)));
                console.print(screen::text(summary, &remarks, registry, console.width(), self.verbose))
            }
        }))
    }
}

/// Writes the reports of a command that has ended without a summary. If that fails too, the files still say that the
/// sweep has not ended.
pub fn write_error(files: &Files, error: &anyhow::Error) {
    let (text, exit) = error::describe(error, None);
    let verdict = if exit == Exit::BadInput { SweepVerdict::BadInput } else { SweepVerdict::HarnessFailed };
    let _ = files.write_notice(verdict, text.as_str());
}

/// Writes the files, lets `print` show the summary, and returns the exit code of its verdict.
pub fn finish(
    mut summary: Summary,
    files: &Files,
    lcov: Option<&Path>,
    console: &Console,
    print: impl FnOnce(&Summary) -> Result<()>,
) -> Exit {
    let fail = |summary: &mut Summary, error: anyhow::Error| {
        summary.errors.push(format!("{error:#}"));
        // The error changes the verdict, so what can still be written is written again.
        let _ = files.write(summary);
    };
    if let Err(error) = files.write(&summary) {
        fail(&mut summary, error);
    }
    if let Err(error) = print(&summary) {
        fail(&mut summary, error);
    }

    for line in &summary.unfinished {
        console.say(Lines::from("not complete: ") + line.clone() + "\n");
    }
    let has_line_tables = summary.code_coverage.iter().flatten().any(|executable| !executable.by_file.is_empty());
    if let Some(file) = lcov
        && !has_line_tables
    {
        console.say(format!("`{}` has no records, because no executable has line tables\n", file.display()));
    }
    if let Some(context) = &summary.trends {
        console.say(trends::screen::warnings(&context.warnings));
    }
    for error in &summary.errors {
        error::print(&anyhow::Error::msg(error.clone()), console);
    }
    summary.verdict().exit()
}
