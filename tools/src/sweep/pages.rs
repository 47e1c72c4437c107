//! Reports of a sweep for other programs: JUnit and Markdown.

use anyhow::Result;

use super::bundle::MINIMAL;
use super::summary::{Failure, Summary};
use super::{junit, markdown};
use crate::cli;
use crate::files::Place;
use crate::worker::bundle::PAGE;

/// The destinations of the requested reports.
pub struct Pages {
    junit: Option<Place>,
    markdown: Option<Place>,
}

impl Pages {
    /// Makes sure that each can be written, before anything runs.
    ///
    /// # Errors
    ///
    /// If a file cannot be written.
    pub fn check(args: &cli::Pages) -> Result<Pages> {
        let place = |file: &Option<std::path::PathBuf>| file.as_deref().map(Place::check).transpose();
        Ok(Pages { junit: place(&args.junit)?, markdown: place(&args.markdown)? })
    }

    /// Writes the requested reports.
    ///
    /// # Errors
    ///
    /// If a file cannot be written.
    pub fn write(&self, summary: &Summary) -> Result<()> {
        if let Some(place) = &self.junit {
            place.write(&junit::report(summary)?, true)?;
        }
        if let Some(place) = &self.markdown {
            place.write(&markdown::page(summary), true)?;
        }
        Ok(())
    }
}

/// The files of a failure's bundle that the pages link to: the minimal scenario and the page of the run.
pub(super) fn attachments(failure: &Failure) -> Vec<String> {
    let Some(bundle) = &failure.bundle else { return Vec::new() };
    let has_page = failure.seed.is_some() && !failure.signature.starts_with("process:");
    let files = [failure.minimal.is_some().then_some(MINIMAL), has_page.then_some(PAGE)];
    files.into_iter().flatten().map(|file| format!("{bundle}/{file}")).collect()
}
