//! `dst mutate`: mutates the environment, one [`Mutation`] at a time, and reports whether a scenario notices.

use std::ops::Range;
use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use seedbed::system::PlantedInfo;
use seedbed::{Failure, FailureKind, Mutation, Report};
use serde::Serialize;

use crate::analysis::detection::{MAX_SEEDS, is_reached, reject_frozen, search};
use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::text;
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Loaded};
use crate::commands::console::Console;
use crate::commands::flags::{self, Parallel};
use crate::exec::batch::Batch;
use crate::exec::worker::Workers;
use crate::exec::worker::task::Task;
use crate::report::table;

/// `dst mutate`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct MutateArgs {
    /// The scenario file
    #[arg(value_name = "SCENARIO")]
    pub scenario: PathBuf,
    /// The seeds to try for each mutation: A to B-1, or 0 to N-1
    #[arg(long, value_name = "A..B|N", default_value = "100", value_parser = flags::seeds)]
    pub seeds: Range<u64>,
    #[command(flatten)]
    pub parallel: Parallel,
    /// Print one JSON object per mutation
    #[arg(long)]
    pub json: bool,
}

const EXAMPLES: &str = "\
This command runs a scenario with each mutation in turn. A mutation violates one assumption about disks, the network \
or time, until the faults heal. If the system relies on that assumption and the mutation goes unnoticed, then the \
scenario is missing a fault or the system is missing a check.

A mutation is reported as `noticed` if a check, an invariant or an assertion failed, and as `liveness only` if runs \
made too little progress but nothing else failed. Any other failure, such as an unmet `[expect.run]` or a check that \
gave up, is `inconclusive`.

Examples:
  # try every mutation on a scenario
  cargo dst mutate SCENARIO

  # enable one mutation in another command, in the same way as a planted bug
  cargo dst sweep SCENARIO --seeds 20 --planted world.sync-does-nothing

The exit code is 0 unless the scenario does not pass without any mutation: then it is 1 if a run fails, and 4 if \
the runs have no verdict.";

/// How far a scenario has noticed a mutation. A mutation gets the greatest value that any of its runs has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Detection {
    /// No run had an occasion for the mutation.
    NotReached,
    /// All runs passed.
    Unnoticed,
    /// Runs made too little progress, and nothing else failed.
    LivenessOnly,
    /// Runs failed without a verdict: an unmet expectation, an undecided or broken check, or an ended process.
    Inconclusive,
    /// A check, an invariant or an assertion failed.
    Noticed,
}

/// The result of a mutation: one line of `--json`.
#[derive(Serialize)]
struct Row {
    mutation: &'static str,
    assumption: &'static str,
    verdict: Detection,
    /// The first run with this verdict, if that run failed.
    #[serde(flatten)]
    first: Option<FailedRun>,
}

#[derive(Serialize)]
struct FailedRun {
    /// The number of seeds up to and including this run.
    seeds: u64,
    signature: String,
    replay: String,
}

impl FailedRun {
    fn new(task: &Task<'_>, report: &Report, failure: &Failure, first_seed: u64) -> FailedRun {
        let replay = task.replay_line(report.seed);
        FailedRun { seeds: report.seed - first_seed + 1, signature: failure.signature.clone(), replay }
    }
}

/// Tries all mutations, and prints the table.
pub(crate) fn run(args: &MutateArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let seed_count = args.seeds.end - args.seeds.start;
    if seed_count > MAX_SEEDS {
        let title = format!("expected at most {MAX_SEEDS} seeds for each mutation, found {seed_count}");
        return Err(BadInput::error(title, "lower --seeds"));
    }
    let loaded = scenarios::load_one(&args.scenario, registry).map_err(BadScenarios::from)?;
    reject_frozen(&loaded)?;
    let batch = args.parallel.batch(workers, console).interruptible()?;

    // The scenario must pass without any mutation, since every mutation would otherwise seem to cause its failure.
    let baseline = Task::new(loaded.scenario.clone(), loaded.entry.system, Vec::new());
    let mut vacuous = 0;
    let failed = |report: &Report| {
        // As in a sweep, vacuous runs matter only once they are the majority.
        if report.is_only_vacuous() {
            vacuous += 1;
            if !seedbed::is_mostly_vacuous(vacuous, seed_count) {
                return None;
            }
        }
        let failure = report.failure.as_ref()?;
        Some((FailedRun::new(&baseline, report, failure, args.seeds.start), Exit::from(report.outcome)))
    };
    if let Some((FailedRun { signature, replay, .. }, exit)) = search(&batch, &baseline, args.seeds.clone(), failed)? {
        let verdict = if exit == Exit::BugFound { "fails" } else { "has no verdict" };
        console.say(&format!("the scenario {verdict} without any mutation, with {signature}:\n  {replay}\n"));
        return Ok(exit);
    }

    let rows = Mutation::ALL.iter().map(|&mutation| try_mutation(mutation, &loaded, &args.seeds, &batch));
    let rows: Vec<Row> = rows.collect::<Result<_>>()?;
    if args.json {
        for row in &rows {
            console.json(row)?;
        }
    } else {
        console.print(&table::plain(
            ["mutation", "result", "seeds", "signature"],
            rows.iter().map(Row::cells),
            console.columns().unwrap_or(usize::MAX),
        ))?;
        console.print(&conclusions(&rows, seed_count))?;
    }
    Ok(Exit::Passed)
}

fn try_mutation(mutation: Mutation, loaded: &Loaded<'_>, seeds: &Range<u64>, batch: &Batch) -> Result<Row> {
    let task = Task::new(loaded.scenario.clone(), loaded.entry.system, vec![mutation.name().to_owned()]);
    let bug = loaded.entry.planted_info(mutation.name()).expect("every system has all mutations");
    let mut row = Row {
        mutation: mutation.name(),
        assumption: mutation.assumption(),
        verdict: Detection::NotReached,
        first: None,
    };
    search(batch, &task, seeds.clone(), |report| {
        let (verdict, failure) = judge(bug, &loaded.expect.fails, report);
        if verdict > row.verdict {
            row.verdict = verdict;
            row.first = failure.map(|failure| FailedRun::new(&task, report, failure, seeds.start));
        }
        // The search ends at the first run that notices the mutation.
        (verdict == Detection::Noticed).then_some(())
    })?;
    Ok(row)
}

/// Classifies one run with a mutation, and returns the failure that decides. The `declared` failures of the scenario
/// are ignored, because they occur without the mutation too.
fn judge<'r>(mutation: &PlantedInfo, declared: &[String], report: &'r Report) -> (Detection, Option<&'r Failure>) {
    let failures = || report.violations().filter(|failure| !failure.matches_any(declared));
    let lacks_progress =
        |kind: &FailureKind| kind.is_liveness() || kind.is_deadlock() || kind.is_livelock() || kind.is_vacuous();
    if let Some(failure) = failures().find(|failure| mutation.is_broken_by(&failure.signature)) {
        (Detection::Noticed, Some(failure))
    } else if let Some(failure) = failures().find(|failure| !lacks_progress(&failure.kind)) {
        (Detection::Inconclusive, Some(failure))
    } else if let Some(failure) = failures().next() {
        (Detection::LivenessOnly, Some(failure))
    } else {
        (if is_reached(report) { Detection::Unnoticed } else { Detection::NotReached }, None)
    }
}

impl Row {
    fn cells(&self) -> [String; 4] {
        let verdict = match self.verdict {
            Detection::NotReached => "not reached",
            Detection::Unnoticed => "unnoticed",
            Detection::Inconclusive => "inconclusive",
            Detection::LivenessOnly => "liveness only",
            Detection::Noticed => "noticed",
        };
        let first = self.first.as_ref().map(|run| (run.seeds.to_string(), text::one_line(60, &run.signature)));
        let (seeds, signature) = first.unwrap_or_default();
        [self.mutation.to_owned(), verdict.to_owned(), seeds, signature]
    }
}

fn conclusions(rows: &[Row], seeds: u64) -> String {
    let section = |title: String, lines: Vec<&str>| {
        if lines.is_empty() { String::new() } else { format!("\n{title}\n  {}\n", lines.join("\n  ")) }
    };
    let unnoticed = rows.iter().filter(|row| row.verdict == Detection::Unnoticed).map(|row| row.assumption);
    let replays = rows.iter().filter_map(|row| Some(row.first.as_ref()?.replay.as_str()));
    let title = format!(
        "Either the system does not rely on these assumptions, or {} of this scenario did not reveal it:",
        text::count(seeds, "seed")
    );
    section(title, unnoticed.collect()) + &section("The failing runs:".to_owned(), replays.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lack_of_progress_is_liveness() {
        let breaks = ["linearizable", "durable"].map(str::to_owned).into();
        let mutation = PlantedInfo { name: "world.duplicates".to_owned(), breaks, found_by: Vec::new() };
        let violation = |oracle: &str| FailureKind::Violation { oracle: oracle.to_owned(), about: String::new() };
        let late = || FailureKind::Unfinished { phase: seedbed::Phase::Final, clients: Vec::new() };
        let deadlock = FailureKind::Deadlock { clients: Vec::new() };
        let vacuous = FailureKind::Vacuous(seedbed::Requirement::Operation);
        let undecided = FailureKind::Undecided { check: "linearizable".to_owned() };
        let error = FailureKind::CheckError { check: "durable".to_owned() };
        let too_few = FailureKind::BelowMinimum { counter: "ops_ok".to_owned() };
        let abort = FailureKind::Process(seedbed::ProcessEnd::Abort);
        for (kinds, verdict, by) in [
            (&[][..], Detection::Unnoticed, None),
            (&[late(), violation("linearizable")], Detection::Noticed, Some("linearizable")),
            (&[deadlock, vacuous], Detection::LivenessOnly, Some("deadlock")),
            (&[late(), undecided], Detection::Inconclusive, Some("unknown:linearizable")),
            (&[late(), error], Detection::Inconclusive, Some("check-error:durable")),
            (&[too_few], Detection::Inconclusive, Some("expect:ops_ok")),
            (&[abort], Detection::Inconclusive, Some("process:abort")),
            (&[violation("durable"), late()], Detection::LivenessOnly, Some("liveness:final")),
        ] {
            let mut report = Report::new("a.toml", "kv", 1);
            report.counters.insert("planted".to_owned(), 1);
            let mut failures = kinds.iter().map(|kind| Failure::new(kind.clone(), 0, ""));
            report.failure = failures.next();
            report.later_failures = failures.collect();
            let (found, failure) = judge(&mutation, &["durable".to_owned()], &report);
            assert_eq!((found, failure.map(|failure| failure.signature.as_str())), (verdict, by), "{kinds:?}");
        }
    }
}
