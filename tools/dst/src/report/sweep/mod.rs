//! The summary of a sweep: as text for a terminal, as JUnit, Markdown and LCOV files, and with a bundle for each bug.

pub(crate) mod bundles;
mod junit;
mod lcov;
mod markdown;
pub mod screen;

use std::path::Path;

use anyhow::Result;
use owo_colors::OwoColorize;
use seedbed::Stamp;

use crate::base::command_line::CommandLine;
use crate::base::lines::Lines;
use crate::base::output::{self, Destination, Kind};
use crate::base::text;
use crate::report::bundle::{MINIMAL, PAGE};
use crate::sweep::failure::Failure;
use crate::sweep::summary::{NOT_ENDED, Summary};
use crate::sweep::verdict::SweepVerdict;

/// The destinations of the requested reports.
pub struct Files {
    junit: Option<Destination>,
    markdown: Option<Destination>,
    lcov: Option<Destination>,
}

impl Files {
    /// Checks the destinations, and writes placeholder reports which say that the sweep has not ended. If the sweep is
    /// killed, CI thus finds those instead of the reports of an earlier sweep.
    ///
    /// # Errors
    ///
    /// If a file cannot be written. The error is then written to the other reports.
    pub fn begin(junit: Option<&Path>, markdown: Option<&Path>, lcov: Option<&Path>) -> Result<Files> {
        let mut refused = None;
        let mut check = |file: Option<&Path>, kind| match Destination::check(file?, kind) {
            Ok(destination) => Some(destination),
            Err(error) => {
                refused = Some(error);
                None
            }
        };
        let mut files = Files {
            junit: check(junit, Kind::Junit),
            markdown: check(markdown, Kind::Markdown),
            lcov: check(lcov, Kind::Lcov),
        };
        if let Err(error) = output::check_distinct(files.junit.iter().chain(&files.markdown).chain(&files.lcov)) {
            refused = Some(error);
            files.markdown = None;
            files.lcov = None;
        }

        if let Some(error) = refused {
            files.write_notice(SweepVerdict::BadInput, &error.to_string())?;
            return Err(error);
        }
        files.write_notice(SweepVerdict::Incomplete, NOT_ENDED)?;
        Ok(files)
    }

    /// Whether no report is requested that lists the bugs.
    pub(crate) fn is_empty(&self) -> bool {
        self.junit.is_none() && self.markdown.is_none()
    }

    /// Writes the reports of a summary.
    ///
    /// # Errors
    ///
    /// If a file cannot be written. The others are written all the same.
    pub fn write(&self, summary: &Summary) -> Result<()> {
        let lcov = || lcov::tracefile(summary.code_coverage.as_deref().unwrap_or_default());
        self.write_all(|| junit::report(summary), || markdown::page(summary), lcov)
    }

    /// Writes the reports of a sweep that has no summary.
    ///
    /// # Errors
    ///
    /// As [`Files::write`].
    pub(crate) fn write_notice(&self, verdict: SweepVerdict, why: &str) -> Result<()> {
        self.write_all(|| junit::notice(verdict, why), || markdown::notice(verdict, why), String::new)
    }

    /// Generates and writes each requested report. It tries all of them, and then returns the first error.
    fn write_all(
        &self,
        junit: impl FnOnce() -> Result<String>,
        markdown: impl FnOnce() -> String,
        lcov: impl FnOnce() -> String,
    ) -> Result<()> {
        let junit = self.junit.as_ref().map(|place| place.write(junit()?)).transpose();
        let markdown = self.markdown.as_ref().map(|place| place.write(markdown())).transpose();
        let lcov = self.lcov.as_ref().map(|place| place.write(lcov())).transpose();
        junit.and(markdown).and(lcov).map(drop)
    }
}

/// The line that announces a new bug.
pub fn announcement(signature: &str, seed: u64, replay: &CommandLine) -> Lines {
    Lines::from(format!("{} {} with seed {seed}: ", "found".red().bold(), text::signature(signature))) + replay + "\n"
}

/// The files of a failure's bundle that the reports link to: the minimal scenario and the page of the run.
fn attachments(failure: &Failure) -> Vec<String> {
    let Some(bundle) = &failure.bundle else { return Vec::new() };
    let has_page = !failure.kind.ends_process();
    let files = [failure.minimal.is_some().then_some(MINIMAL), has_page.then_some(PAGE)];
    files.into_iter().flatten().map(|file| format!("{bundle}/{file}")).collect()
}

/// The time of the failure, if known.
fn at(failure: &Failure) -> String {
    failure.at_ns.map_or(String::new(), |at_ns| format!(", at {}", Stamp(at_ns)))
}
