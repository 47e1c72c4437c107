//! `dst export`: a run in the formats of other tools.
//!
//! | file | contents |
//! |---|---|
//! | `pcap` | messages as UDP packets, for Wireshark |
//! | `perfetto` | tasks, messages and faults on a timeline, for Perfetto |
//! | `history` | the operations of clients, for other checkers: JSON lines and Jepsen's EDN |
//! | `events` | what the system reported about itself, as JSON lines |
//! | `value` | `Debug` text as data |

mod events;
pub mod history;
mod pcap;
mod perfetto;
pub(crate) mod value;

use std::path::Path;

use anyhow::{Context, Result};

use crate::cli::ExportArgs;
use crate::console::Console;
use crate::exit::{BadInput, Exit};
use crate::recording::RecordOptions;
use crate::registry::Registry;
use crate::worker::Workers;
use crate::{files, origin, text};

/// Runs the command.
///
/// # Errors
///
/// If the scenario or the history is wrong, the run cannot be made, or a file cannot be written.
pub fn run(args: &ExportArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let wanted = [&args.pcap, &args.perfetto, &args.history, &args.events];
    for file in wanted.into_iter().flatten() {
        files::check_free(file, args.force)?;
    }
    let write = |file: &Path, bytes: &[u8], what: &str| -> Result<()> {
        files::create(file, bytes, args.force, what)?;
        console.print(&format!("{what}: {}\n", text::quoted(&file.display().to_string())))
    };
    if history::is_history(&args.run.scenario) {
        let lines = history::read(&args.run.scenario)?;
        return match (&args.history, args.pcap.is_some() || args.perfetto.is_some() || args.events.is_some()) {
            (Some(file), false) => {
                write(file, history::serialize(&lines, file).as_bytes(), "history").map(|()| Exit::Passed)
            }
            _ => {
                let title =
                    format!("`{}` is a history: only --history can be made from it", args.run.scenario.display());
                Err(BadInput::error(title, "name a scenario and a seed for the others"))
            }
        };
    }
    let (target, seed) = origin::of(&args.run, registry)?;
    let payloads = args.pcap.is_some();
    let options = RecordOptions { payloads, ..RecordOptions::default() };
    let run = origin::record(&target, seed, &args.run, (workers, &args.limits), options)?;
    if let Some(file) = &args.pcap {
        write(file, &pcap::capture(&run), "packets")?;
    }
    if let Some(file) = &args.perfetto {
        write(file, &perfetto::trace(&run).context("cannot write the trace")?, "trace")?;
    }
    if let Some(file) = &args.history {
        let lines = history::renumbered(run.report.history.as_deref().unwrap_or_default());
        write(file, history::serialize(&lines, file).as_bytes(), "history")?;
    }
    if let Some(file) = &args.events {
        write(file, events::lines(&run).as_bytes(), "events")?;
    }
    Ok(Exit::Passed)
}
