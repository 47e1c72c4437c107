//! The summary of a sweep: as text for a terminal, and as JUnit and Markdown files.

mod junit;
mod markdown;
pub(crate) mod screen;

use std::path::Path;

use anyhow::Result;

use crate::base::files::Destination;
use crate::report::bundle::{MINIMAL, PAGE};
use crate::runner::sweep::failure::Failure;
use crate::runner::sweep::summary::Summary;

/// The destinations of the requested reports.
pub(crate) struct Files {
    junit: Option<Destination>,
    markdown: Option<Destination>,
}

impl Files {
    /// Makes sure that each can be written, before anything runs.
    ///
    /// # Errors
    ///
    /// If a file cannot be written.
    pub(crate) fn check(junit: Option<&Path>, markdown: Option<&Path>) -> Result<Files> {
        let place = |file: Option<&Path>| file.map(Destination::check).transpose();
        Ok(Files { junit: place(junit)?, markdown: place(markdown)? })
    }

    /// Writes the requested reports.
    ///
    /// # Errors
    ///
    /// If a file cannot be written.
    pub(crate) fn write(&self, summary: &Summary) -> Result<()> {
        if let Some(place) = &self.junit {
            place.write(&junit::report(summary)?, true)?;
        }
        if let Some(place) = &self.markdown {
            place.write(&markdown::page(summary), true)?;
        }
        Ok(())
    }
}

/// The files of a failure's bundle that the reports link to: the minimal scenario and the page of the run.
fn attachments(failure: &Failure) -> Vec<String> {
    let Some(bundle) = &failure.bundle else { return Vec::new() };
    let has_page = failure.seed.is_some() && !failure.signature.starts_with("process:");
    let files = [failure.minimal.is_some().then_some(MINIMAL), has_page.then_some(PAGE)];
    files.into_iter().flatten().map(|file| format!("{bundle}/{file}")).collect()
}
