//! `dst compare`: runs a scenario with two systems, and shows what clients of each saw before, during and after a
//! partition.
//!
//! | module | contents |
//! |---|---|
//! | `partitions` | when the network was partitioned, and which clients were on which side |
//! | `reads` | which reads were stale, and which writes are lost |
//! | `table` | the result, for a terminal |

mod partitions;
mod reads;
mod table;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::mpsc;

use anyhow::Result;
use clap::Args;
use seedbed::history::Ended;
use seedbed::metric::Histogram;
use seedbed::trace::{Kind, Recorder};
use seedbed::{Outcome, RunOptions};
use serde::Serialize;

use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::seeds::SeedSet;
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Loaded};
use crate::catalog::{executables, omitted};
use crate::commands::console::Console;
use crate::exec::worker::task::{self, Task};
use partitions::{Partitions, Place};

/// `dst compare`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CompareArgs {
    /// The scenario file
    #[arg(value_name = "SCENARIO")]
    pub scenario: PathBuf,
    /// The second system to run the scenario with
    #[arg(long, value_name = "SYSTEM")]
    pub with: String,
    /// The seeds to run with each system: A to B-1, 0 to N-1, or a list such as 3,17,40..50
    #[arg(long, value_name = "A..B|N|LIST", default_value = "10")]
    pub seeds: SeedSet,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

impl CompareArgs {
    /// The number of runs of each system.
    fn runs(&self) -> u64 {
        self.seeds.len()
    }
}

const EXAMPLES: &str = "\
This command runs one scenario with two native systems, and reports the availability, latency, stale reads and lost \
writes that clients saw before, during and after a partition. The scenario must use only workloads, parameters and \
nodes that both systems have.

An operation with a key and a value counts as a write; one with only a key is a read. A read is stale if everything it \
returned had been replaced by an acknowledged write before the read began. A write is lost if the last read of that \
key returned only older values.

Examples:
  # compare the example systems ring and kv while a zone is cut off; this needs a clone of Seedbed
  cargo dst compare scenarios/ring/cap.toml --with kv

The exit code is 1 if a run fails, and otherwise 4 if a run has no verdict.";

/// The results of one system.
pub(crate) struct Side {
    /// The system.
    pub system: String,
    /// How many runs failed.
    pub failed: u64,
    /// The exit code for the worst result of any run.
    pub exit: Exit,
    /// The statistics for each phase, and for each side of a partition.
    pub seen: BTreeMap<Place, Stats>,
}

/// The statistics of the operations in one phase and on one side of the partition.
#[derive(Default, Serialize)]
pub(crate) struct Stats {
    /// Operations that were invoked.
    pub ops: u64,
    /// The number of successful operations.
    pub ok: u64,
    /// The latencies of successful operations, in virtual nanoseconds.
    #[serde(skip)]
    pub latency_ns: Histogram,
    /// Reads that returned only values which had been replaced before.
    pub stale: u64,
    /// Acknowledged writes that were lost.
    pub lost: u64,
}

/// Runs the scenario with both systems, and prints the comparison.
///
/// # Errors
///
/// If the scenario does not fit both systems, or a run cannot be made.
pub(crate) fn run(args: &CompareArgs, registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    let own = scenarios::load_one(&args.scenario, registry).map_err(BadScenarios::from)?;
    omitted::prefer(&args.with)?;
    if registry.get(&args.with).is_none() {
        let known = seedbed::scenario::suggest(&args.with, "systems", registry.names_on_demand());
        return Err(BadInput::error(format!("unknown system `{}`", args.with), known));
    }
    if own.entry.description.name == args.with {
        let title = format!("`{}` is already a scenario of `{}`", args.scenario.display(), args.with);
        return Err(BadInput::error(title, "pass a different system to --with"));
    }

    let other = scenarios::load_as(&args.scenario, &args.with, registry).map_err(BadScenarios::from)?;
    executables::prepare([own.entry.system, other.entry.system], console)?;
    let sides = [measure(&own, args)?, measure(&other, args)?];
    if let Some(side) = sides.iter().find(|side| !side.seen.keys().any(|place| matches!(place, Place::During(_)))) {
        let title = format!(
            "no client of `{}` read or wrote a key during a partition, so there is nothing to compare",
            side.system
        );
        return Err(BadInput::error(
            title,
            "use a scenario with a `partition` fault, such as scenarios/ring/cap.toml in a clone of Seedbed",
        ));
    }

    if args.json {
        console.json(&table::json(&sides, args))?;
    } else {
        console.print(table::text(&sides, args.runs(), console.width()))?;
    }
    Ok(sides[0].exit.max(sides[1].exit))
}

/// Runs a system with all seeds.
fn measure(loaded: &Loaded<'_>, args: &CompareArgs) -> Result<Side> {
    let task = Task::new(loaded.scenario.clone(), loaded.entry.system, Vec::new());
    let mut side =
        Side { system: loaded.entry.description.name.clone(), failed: 0, exit: Exit::Passed, seen: BTreeMap::new() };
    for seed in args.seeds.iter() {
        let (sender, faults) = mpsc::channel();
        let recorder = Recorder::new(Box::new(move |record| _ = sender.send(record))).only([Kind::Fault]);
        let options = RunOptions::default().recorder(recorder).history(true);
        let report = task::run(&task, seed, options).into_report()?;
        if report.outcome != Outcome::Pass && !report.is_only_vacuous() {
            side.failed += 1;
            side.exit = side.exit.max(report.outcome.into());
        }

        let history = report.history.unwrap_or_default();
        let mut partitions = Partitions::default();
        for record in faults.try_iter() {
            partitions.note(record.at_ns, record.payload);
        }
        let anomalies = reads::anomalies(&history);
        for (at, line) in history.iter().enumerate().filter(|(_, line)| reads::key(line).is_some()) {
            let seen = side.seen.entry(partitions.place(line, &history)).or_default();
            seen.ops += 1;
            if let (Some(Ended::Ok), Some(ended)) = (line.outcome, line.ended_ns) {
                seen.ok += 1;
                seen.latency_ns.record(ended - line.arrived_ns.unwrap_or(line.invoked_ns));
            }
            seen.stale += u64::from(anomalies.stale.contains(&at));
            seen.lost += u64::from(anomalies.lost.contains(&at));
        }
    }
    Ok(side)
}
