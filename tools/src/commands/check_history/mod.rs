//! `dst check-history`: checks histories that other programs have recorded.

mod edn;
mod models;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, ValueEnum};
use serde_json::json;
use sim::check::linearizable::{self, Operation};
use sim::check::transactions::{self, Level, Report, Transaction};
use sim::models::{Kv, Register};

use crate::base::exit::{BadInput, Exit};
use crate::commands::console::Console;

/// `dst check-history`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CheckHistoryArgs {
    /// The history, in Jepsen's EDN: a map for each invocation and for each completion
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// The data that the operations read and write
    #[arg(long, value_enum)]
    pub model: Model,
    /// The isolation that transactions must have, such as `serializable` or `strong-snapshot-isolation`
    #[arg(long, value_name = "LEVEL", default_value = "strictly-serializable")]
    pub level: String,
    /// The most steps that the search may take
    #[arg(long, value_name = "N", default_value_t = 10_000_000)]
    pub budget: u64,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

/// The data type of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Model {
    /// Transactions that append to lists and read them: `[[:append 3 1] [:r 4 [1 2]]]`, `[[:scan [3 5] [[4 [1 2]]]]]`
    ListAppend,
    /// Transactions that write registers and read them: `[[:w 3 1] [:r 4 2]]`
    RwRegister,
    /// One register: `:read`, `:write` and `:cas`
    Register,
    /// Keys with texts: `:get`, `:put` and `:append`, with `:key` and `:value`
    Kv,
}

const EXAMPLES: &str = "\
Examples:
  # the transactions of a run
  cargo dst export scenarios/txn/snapshot.toml 1 --history history.edn
  # is this history, which Jepsen has recorded, linearizable?
  cargo dst check-history etcd.edn --model register
  # which isolation did a database keep?
  cargo dst check-history history.edn --model list-append --level snapshot-isolation

The exit code is 0 if the history is correct, and 1 if it is not, or if the search gave up. For transactions, the last line names the \
strongest levels that hold.";

/// Judges a history.
///
/// # Errors
///
/// If the history is unreadable or does not fit the model.
pub(crate) fn run(args: &CheckHistoryArgs, console: &Console) -> Result<Exit> {
    let events = edn::read(&args.file)?;
    let judged = match args.model {
        Model::ListAppend | Model::RwRegister => {
            let level = level(&args.level)?;
            transactions(&events.read(models::transaction(args.model))?, level, args.budget)
        }
        Model::Register => linearizable::<Register>(&events.read(models::register)?, args.budget),
        Model::Kv => linearizable::<Kv>(&events.read(models::kv)?, args.budget),
    };
    match args.json {
        true => console.json(&judged.json)?,
        false => console.print(&judged.text)?,
    }
    Ok(if judged.holds { Exit::Passed } else { Exit::BugFound })
}

/// The verdict, as text and as JSON.
struct Judged {
    holds: bool,
    text: String,
    json: serde_json::Value,
}

fn level(name: &str) -> Result<Level> {
    let spelled = |level: &Level| level.to_string().replace(' ', "-");
    Level::all().find(|level| spelled(level) == name).ok_or_else(|| {
        let all: Vec<String> = Level::all().map(|level| format!("`{}`", spelled(&level))).collect();
        BadInput::error(format!("unknown isolation level `{name}`"), format!("levels: {}", all.join(", ")))
    })
}

fn linearizable<M: linearizable::Model>(history: &[Operation<M::Op, M::Ret>], budget: u64) -> Judged {
    let (verdict, text) = match linearizable::check::<M>(history, budget) {
        linearizable::Verdict::Linearizable { .. } => ("pass", "linearizable".to_owned()),
        linearizable::Verdict::Violation(found) => ("fail", found.explanation),
        linearizable::Verdict::Exhausted { part, steps } => {
            ("unknown", format!("{steps} steps on {part} were not enough to decide: see --budget"))
        }
    };
    let json = json!({ "verdict": verdict, "operations": history.len(), "explanation": text });
    Judged { holds: verdict == "pass", text: format!("{} operations\n{text}\n", history.len()), json }
}

fn transactions(history: &[Transaction], level: Level, budget: u64) -> Judged {
    let report = transactions::check(history, budget);
    let mut text = format!("{} transactions\n", history.len());
    for anomaly in &report.anomalies {
        text += &format!("\n{}: {}\n", anomaly.name(), anomaly.explanation);
    }
    let holds = report.holds(level);
    let strongest: Vec<String> = strongest(&report).iter().map(Level::to_string).collect();
    let strongest = if strongest.is_empty() { "no level".to_owned() } else { strongest.join(", ") };
    text += &format!("\n{}{level}. The strongest that holds: {strongest}\n", if holds { "" } else { "not " });
    let anomalies: Vec<_> = report
        .anomalies
        .iter()
        .map(|anomaly| json!({ "name": anomaly.name(), "at_ns": anomaly.at, "explanation": anomaly.explanation }))
        .collect();
    let held: Vec<String> = Level::all().filter(|level| report.holds(*level)).map(|level| level.to_string()).collect();
    let verdict = if holds { "pass" } else { "fail" };
    let json = json!({ "verdict": verdict, "operations": history.len(), "anomalies": anomalies, "holds": held });
    Judged { holds, text, json }
}

/// The strongest levels that hold.
fn strongest(report: &Report) -> Vec<Level> {
    let held: Vec<Level> = Level::all().filter(|level| report.holds(*level)).collect();
    let is_implied = |level: &Level| held.iter().any(|other| other != level && other.common(*level) == *level);
    held.iter().filter(|level| !is_implied(level)).copied().collect()
}

#[cfg(test)]
mod tests {
    use sim::check::transactions::{Isolation, Order};

    use super::*;

    #[test]
    fn levels_are_named_as_they_are_printed() {
        assert_eq!(level("strictly-serializable").unwrap(), Isolation::Serializable.with(Order::RealTime));
        assert_eq!(level("read-committed").unwrap(), Isolation::ReadCommitted.with(Order::Any));
        let error = level("serialisable").unwrap_err().to_string();
        assert_eq!(error, "unknown isolation level `serialisable`");
    }
}
