//! Replays a corpus entry and checks its expectation.

use anyhow::Result;
use owo_colors::OwoColorize;
use serde_json::{Value, json};
use sim::Report;

use super::ReplayArgs;
use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::commands::console::Console;
use crate::commands::flags::Planted;
use crate::runner::corpus::check::{self, Status};
use crate::runner::corpus::entry::{Entry, Unready};
use crate::runner::registry::Registry;
use crate::runner::worker::Workers;

/// The expectation of a corpus entry.
pub(crate) struct Expectation<'a>(&'a Entry);

/// Whether the expectation held.
pub(crate) struct Judgement {
    entry: String,
    status: Status,
    what: String,
}

/// Replays the run that an entry is about.
pub(crate) fn run(args: &ReplayArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let entry = Entry::load(&args.scenario).map_err(BadScenarios::from)?;
    if args.seed.is_some() || !args.planted.names.is_empty() {
        let title = format!("`{}` is an entry of the corpus: it takes no seed and no --planted", entry.path);
        let help = format!("leave them out, or give them to the scenario: cargo dst replay {} SEED", entry.scenario());
        return Err(BadInput::error(title, help));
    }
    let target = entry.ready(registry).map_err(Unready::into_error).map_err(BadScenarios::from)?;
    let args = ReplayArgs {
        scenario: entry.scenario().into(),
        seed: Some(entry.seed),
        planted: Planted { names: target.planted.clone() },
        ..args.clone()
    };
    super::replay(&args, Some(&Expectation(&entry)), registry, (console, workers))
}

impl Expectation<'_> {
    /// Compares the run with the expectation.
    pub(crate) fn judge(&self, report: &Report) -> Judgement {
        let (status, what) = check::judge(self.0, report);
        Judgement { entry: self.0.path.clone(), status, what }
    }
}

impl Judgement {
    /// The judgement as text.
    pub(crate) fn text(&self) -> String {
        let Judgement { entry, status, what } = self;
        match status {
            Status::Held => format!("\n{} {entry}: {what}\n", "held".green().bold()),
            Status::Drifted => format!(
                "\n{} {entry}: {what}\n  if that is intended: cargo dst corpus add --refresh {entry}\n",
                "DRIFTED".yellow().bold()
            ),
            Status::Broken => format!("\n{} {entry}: {what}\n", "BROKEN".red().bold()),
            Status::Unknown => format!("\n{} {entry}: {what}\n", "UNKNOWN".yellow().bold()),
        }
    }

    /// Adds the judgement to the run's JSON object.
    pub(crate) fn add_to(&self, line: &mut Value) {
        line["entry"] = json!(self.entry);
        line["status"] = json!(self.status);
        line["what"] = json!(self.what);
    }

    /// The exit code. An expected failure is a success.
    pub(crate) fn exit(&self) -> Exit {
        if matches!(self.status, Status::Broken | Status::Unknown) { Exit::BugFound } else { Exit::Passed }
    }
}
