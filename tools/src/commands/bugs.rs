//! `dst bugs`: the seeds and the CPU time that each planted bug takes to find.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use serde::Serialize;
use sim::Report;
use sim::scenario::suggest;
use sim::system::PlantedInfo;

use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::{cpu, text};
use crate::commands::console::Console;
use crate::commands::flags::{Known, Parallel};
use crate::report::table;
use crate::runner::batch::Batch;
use crate::runner::corpus::search as declared;
use crate::runner::detection::{MAX_SEEDS, is_reached, reject_frozen, search};
use crate::runner::registry::{Entry, Registry};
use crate::runner::scenarios;
use crate::runner::sweep::planted::shown_by;
use crate::runner::target::Target;
use crate::runner::worker::Workers;
use crate::runner::worker::task::Task;

/// `dst bugs`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct BugsArgs {
    /// Planted bugs, or systems for all their bugs [default: all]
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
    /// Search with this scenario, of any system, instead of the declared scenarios
    #[arg(long, value_name = "FILE")]
    pub scenario: Option<PathBuf>,
    /// Switch off all other checks, invariants and `always!`
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    pub checks: Vec<String>,
    /// The number of searches for each row, from the seeds 0, 1000000, and so on
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub starts: u64,
    /// The most seeds of one search
    #[arg(long, value_name = "N", default_value_t = 3000, value_parser = clap::value_parser!(u64).range(1..=MAX_SEEDS))]
    pub seeds: u64,
    #[command(flatten)]
    pub known: Known,
    #[command(flatten)]
    pub parallel: Parallel,
    /// Print one JSON object for each row
    #[arg(long)]
    pub json: bool,
}

const EXAMPLES: &str = "\
Examples:
  # how soon do the scenarios of a system find its bugs?
  cargo dst bugs lock
  # would the end-to-end check of a system on Raft alone find a bug of Raft?
  cargo dst bugs raft.votes-twice --scenario scenarios/kv/swarm.toml --checks linearizable

Seeds and CPU time are medians of the searches. The CPU time includes starting workers and their runs ahead of the find; \
`--jobs 1` keeps that small. A signature names the cause if it comes from an invariant or an assertion. The exit code is 1 if \
the median search of any row finds nothing.";

/// A bug, with the oracles that count, and a scenario to find it with.
struct Pair<'a> {
    bug: PlantedInfo,
    target: Target<'a>,
}

/// The result of a pair: one line of `--json`.
#[derive(Serialize)]
struct Row {
    bug: String,
    scenario: String,
    /// The number of seeds that each search took; `None` if it used up its budget.
    seeds: Vec<Option<u64>>,
    /// `None` if the median search used up its budget: the bug is not found.
    median_seeds: Option<u64>,
    median_cpu_seconds: f64,
    /// The signature of the first find.
    signature: Option<String>,
    /// Whether an invariant or an assertion gave the signature. Such an oracle names a broken rule at its moment.
    names_cause: bool,
    /// Whether any run reached the bug's line.
    reached: bool,
}

/// Searches for the bugs, and prints the table.
pub(crate) fn run(args: &BugsArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let pairs = pairs(args, registry)?;
    let batch = args.parallel.batch(workers, console).interruptible()?;
    let mut rows = Vec::new();
    let ended: Result<()> = pairs.iter().try_for_each(|pair| {
        let row = measure(pair, args, &batch)?;
        if args.json {
            console.json(&row)?;
        }
        rows.push(row);
        Ok(())
    });
    // An interrupted command still shows its finished rows.
    if !args.json {
        let titles = ["bug", "scenario", "seeds", "signature", "names", "CPU"];
        console.print(&table::plain(
            titles,
            rows.iter().map(|row| row.cells(args.seeds)),
            console.columns().unwrap_or(usize::MAX),
        ))?;
        console.print(&totals(&rows, args.seeds))?;
    }
    ended?;
    Ok(if rows.iter().all(|row| row.median_seeds.is_some()) { Exit::Passed } else { Exit::BugFound })
}

/// The bugs that the names select: each name is a bug or a system. No name selects all bugs.
fn select<'a>(names: &[String], registry: &'a Registry<'_>) -> Result<Vec<&'a PlantedInfo>> {
    let of = |entry: &'a Entry<'_>| entry.description.planted.iter().map(|bug| (&entry.description.name, bug));
    let all: Vec<_> = registry.entries().iter().flat_map(of).collect();
    let known = || registry.names().chain(all.iter().map(|(_, bug)| bug.name.as_str()));
    if let Some(name) = names.iter().find(|name| known().all(|known| known != *name)) {
        return Err(BadInput::error(
            format!("no such system or planted bug: `{name}`"),
            suggest(name, "names", known()),
        ));
    }
    let selected =
        all.iter().filter(|(system, bug)| names.is_empty() || names.contains(system) || names.contains(&bug.name));
    Ok(selected.map(|(_, bug)| *bug).collect())
}

fn pairs<'a>(args: &BugsArgs, registry: &'a Registry<'_>) -> Result<Vec<Pair<'a>>> {
    let mut pairs = Vec::new();
    for bug in select(&args.names, registry)? {
        let planted = vec![bug.name.clone()];
        registry.check_planted(&planted)?;
        let targets = match &args.scenario {
            Some(path) => {
                vec![Target { loaded: scenarios::load_one(path, registry).map_err(BadScenarios::from)?, planted }]
            }
            None => declared::of_bug(&bug.name, registry)?
                .iter()
                .map(|search| search.ready(registry))
                .collect::<Result<_>>()?,
        };
        for mut target in targets {
            target.loaded.scenario.add_known(&args.known.signatures);
            reject_frozen(&target.loaded)?;
            let breaks = oracles(bug, target.loaded.entry, &args.checks)?;
            pairs.push(Pair { bug: PlantedInfo { breaks, ..bug.clone() }, target });
        }
    }
    if pairs.is_empty() {
        return Err(BadInput::error("there is no planted bug to search for", "`cargo dst mutate` needs none"));
    }
    Ok(pairs)
}

/// The oracles whose failures count as finding a bug under a system.
fn oracles(bug: &PlantedInfo, entry: &Entry<'_>, only: &[String]) -> Result<Vec<String>> {
    let system = &entry.description;
    let known = || system.checks.iter().map(String::as_str).chain(["always"]);
    if let Some(name) = only.iter().find(|name| known().all(|known| known != *name)) {
        return Err(BadInput::error(
            format!("`{}` has no check `{name}`", system.name),
            suggest(name, "its checks", known()),
        ));
    }
    Ok(match entry.planted_info(&bug.name) {
        _ if !only.is_empty() => only.to_vec(),
        Some(_) => bug.breaks.clone(),
        // The declaration of a library's bug does not know the checks of the systems above the library.
        None => [&bug.breaks[..], &system.checks].concat(),
    })
}

fn measure(Pair { bug, target }: &Pair<'_>, args: &BugsArgs, batch: &Batch) -> Result<Row> {
    let task = Task { checks: args.checks.clone(), ..target.task() };
    let (mut seeds, mut times, mut signature, mut reached) = (Vec::new(), Vec::<Duration>::new(), None, false);
    for start in (0..args.starts).map(|n| n * MAX_SEEDS) {
        let before = cpu::used();
        seeds.push(search(batch, &task, start..start + args.seeds, |report: &Report| {
            reached |= is_reached(report);
            // A declared failure happens without the bug, too.
            let failure = shown_by(bug, report).filter(|_| report.declared.is_none() || args.scenario.is_none())?;
            signature.get_or_insert_with(|| failure.signature.clone());
            Some(report.seed - start + 1)
        })?);
        times.push(cpu::used().saturating_sub(before));
    }
    times.sort_unstable();
    let oracle = signature.as_deref().and_then(|signature| signature.split(':').next()).unwrap_or_default();
    Ok(Row {
        bug: bug.name.clone(),
        scenario: task.scenario.path().to_owned(),
        median_seeds: median(&seeds),
        median_cpu_seconds: times[times.len() / 2].as_secs_f64(),
        names_cause: ["always", "panic"].contains(&oracle)
            || target.loaded.entry.description.invariants.iter().any(|name| name == oracle),
        seeds,
        signature,
        reached,
    })
}

/// The upper median. A search without a find counts as the longest.
fn median(seeds: &[Option<u64>]) -> Option<u64> {
    let mut found: Vec<u64> = seeds.iter().flatten().copied().collect();
    found.sort_unstable();
    found.get(seeds.len() / 2).copied()
}

fn seeds_text(seeds: Option<u64>, budget: u64) -> String {
    seeds.map_or(format!("> {budget}"), |seeds| seeds.to_string())
}

impl Row {
    fn cells(&self, budget: u64) -> [String; 6] {
        let (signature, names) = match &self.signature {
            Some(signature) => (signature.as_str(), if self.names_cause { "cause" } else { "symptom" }),
            None if self.reached => ("NOT FOUND", "-"),
            None => ("NOT REACHED", "-"),
        };
        let scenario = self.scenario.trim_start_matches("scenarios/").trim_end_matches(".toml");
        let (seeds, cpu) = (seeds_text(self.median_seeds, budget), format!("{:.2}s", self.median_cpu_seconds));
        [&self.bug, scenario, &seeds, &text::one_line(48, signature), names, &cpu].map(str::to_owned)
    }
}

fn totals(rows: &[Row], budget: u64) -> String {
    let mut text = String::from("\n");
    for (title, is_swarm) in [("swarms", true), ("other scenarios", false)] {
        let of_kind = rows.iter().filter(|row| row.scenario.ends_with("swarm.toml") == is_swarm);
        let seeds: Vec<_> = of_kind.map(|row| row.median_seeds).collect();
        if let Some(worst) = seeds.iter().max_by_key(|seeds| seeds.unwrap_or(u64::MAX)) {
            let (found, all) = (seeds.iter().flatten().count(), seeds.len());
            let (median, worst) = (seeds_text(median(&seeds), budget), seeds_text(*worst, budget));
            text += &format!("{title}: {found} of {all} found; seeds: median {median}, worst {worst}\n");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::median;

    #[test]
    fn a_search_without_a_find_is_the_longest() {
        assert_eq!(median(&[None, Some(9), Some(2)]), Some(9));
        assert_eq!(median(&[None, Some(1), None]), None);
    }
}
