//! `dst merge --trends`: what the sweeps in a results directory say together, across commits.

use std::path::Path;

use anyhow::Result;

use crate::base::exit::Exit;
use crate::base::output::{self, Destination, Kind};
use crate::base::text;
use crate::commands::console::Console;
use crate::commands::reports::Reports;
use crate::report::trends::{json, markdown, page, screen};
use crate::sweep::results::records;

/// Writes the page of the trends to `file`, and prints their summary.
///
/// # Errors
///
/// If the directory has no sweep, or the output cannot be written.
pub(super) fn run(results: &Path, file: &Path, reports: &Reports, console: &Console) -> Result<Exit> {
    let page_file = Destination::check(file, Kind::Trends)?;
    let markdown_file = reports.markdown.as_deref().map(|file| Destination::check(file, Kind::Markdown)).transpose()?;
    output::check_distinct(markdown_file.iter().chain([&page_file]))?;
    let trends = records::load(results)?;
    page_file.write(page::html(&trends))?;
    if let Some(markdown_file) = markdown_file {
        markdown_file.write(markdown::page(&trends))?;
    }
    if reports.json {
        console.json(&json::line(&trends))?;
    } else {
        let page = text::quoted(&file.display().to_string());
        console.print(format!("{}\npage: {page}\n", screen::text(&trends)))?;
    }
    console.say(screen::warnings(&trends.warnings));
    Ok(Exit::Passed)
}
