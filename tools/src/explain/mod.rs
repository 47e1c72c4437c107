//! `dst explain`: shows what happened in a run, as a page for a browser or as a story for a terminal.
//!
//! | file | contents |
//! |---|---|
//! | `page` | the page, from the files in `page/`: its text, style and scripts |
//! | `pack` | the run as data for the page's script |
//! | `spans` | faults, crashes and roles, from their beginnings to their ends |
//! | `linearization` | the picture of a history that is not linearizable |
//! | `cycle` | the picture of transactions that are not isolated |
//! | `story` | the few events that explain a failure, in sentences |

mod cycle;
mod linearization;
mod pack;
pub(crate) mod page;
pub(crate) mod spans;
mod story;

pub(crate) use linearization::escaped;

use anyhow::Result;

use crate::batch::{Batch, jobs};
use crate::cli::ExplainArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::files;
use crate::likelihood;
use crate::origin;
use crate::recording::RecordOptions;
use crate::registry::Registry;
use crate::stop::Stop;
use crate::text;
use crate::worker::Workers;

/// Runs the command. The exit code is 0 whatever the run's verdict is.
///
/// # Errors
///
/// If the scenario is wrong, the run cannot be made, or the page cannot be written.
pub fn run(args: &ExplainArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let (target, seed) = origin::of(&args.run, registry)?;
    let file = args.output.clone().unwrap_or_else(|| "run.html".into());
    // A generated page can be generated again, so replacing it loses nothing.
    let force = args.force || page::is_page(&file);
    if !args.text {
        files::check_free(&file, force)?;
    }
    let options = RecordOptions { last: Some(page::MAX_EVENTS), ..RecordOptions::default() };
    let run = origin::record(&target, seed, &args.run, (workers, &args.limits), options)?;
    if args.text {
        console.print(&story::Story::of(&run).text())?;
        return Ok(Exit::Passed);
    }
    let batch = Batch { workers, limits: &args.limits, jobs: jobs(None), stop: &Stop::default(), console };
    let chart = args.likelihood.then(|| likelihood::html(&target, &run, &batch)).transpose()?;
    files::create(&file, page::html(&run, chart)?, force, "the page")?;
    console.print(&format!("page: {}\n", text::quoted(&file.display().to_string())))?;
    Ok(Exit::Passed)
}
