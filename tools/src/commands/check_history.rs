//! `dst check-history`: checks histories that other programs have recorded.

use std::fs;
use std::path::PathBuf;

use anyhow::Result;
use check::jepsen::{Decode, History, Workload};
use check::models::{Counter, Keyed, Kv, List, Lock, Queue, Register, Set};
use check::transactions::{self, Level, Report, Transaction};
use check::{ParseError, linearizable};
use clap::{Args, ValueEnum};
use serde_json::json;

use crate::base::exit::{BadInput, Exit};
use crate::commands::console::Console;

/// `dst check-history`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CheckHistoryArgs {
    /// The history, in Jepsen's EDN or JSON: a map for each invocation and for each completion
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// The data that the operations read and write
    #[arg(long, value_enum)]
    pub model: Model,
    /// Check one object for each key: each `:value` is `[key value]`
    #[arg(long)]
    pub independent: bool,
    /// The isolation that transactions must have, such as `serializable` or `strong-snapshot-isolation`
    #[arg(long, value_name = "LEVEL", default_value = "strictly-serializable")]
    pub level: String,
    /// The most steps that the search may take
    #[arg(long, value_name = "N", default_value_t = check::BUDGET)]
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
    /// A key/value store of strings: `:get`, `:put` and `:append`, with `:key` and `:value`
    Kv,
    /// One counter: `:read` and `:add`
    Counter,
    /// One set of integers: `:read`, `:add`, `:remove` and `:contains`
    Set,
    /// One list of integers: `:read`, `:append`, `:insert [index value]` and `:pop`
    List,
    /// One FIFO queue of integers: `:enqueue` and `:dequeue`
    Queue,
    /// One lock: `:acquire` and `:release`, with or without the owner's number as `:value`
    Lock,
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
    let name = args.file.display();
    if args.independent && matches!(args.model, Model::ListAppend | Model::RwRegister | Model::Kv) {
        return Err(BadInput::error("the operations of this model have keys already", "leave out --independent"));
    }
    let text = fs::read_to_string(&args.file).map_err(|error| {
        BadInput::error(format!("cannot read `{name}`: {error}"), "name a history in Jepsen's format")
    })?;
    let level = level(&args.level)?;
    let judged = History::parse(&text).and_then(|history| judge(&history, level, args)).map_err(|error| {
        BadInput::error(format!("{name}:{error}"), "`dst check-history --help` says what each model reads")
    })?;
    match args.json {
        true => console.json(&judged.json)?,
        false => console.print(&judged.text)?,
    }
    Ok(if judged.holds { Exit::Passed } else { Exit::BugFound })
}

fn judge(history: &History, level: Level, args: &CheckHistoryArgs) -> Result<Judged, ParseError> {
    let isolation = |workload| Ok(transactions(&history.transactions(workload)?, level, args.budget));
    match args.model {
        Model::ListAppend => isolation(Workload::ListAppend),
        Model::RwRegister => isolation(Workload::RwRegister),
        Model::Kv => linearizable::<Kv>(history, args.budget),
        Model::Register => objects::<Register>(history, args),
        Model::Counter => objects::<Counter>(history, args),
        Model::Set => objects::<Set>(history, args),
        Model::List => objects::<List>(history, args),
        Model::Queue => objects::<Queue>(history, args),
        Model::Lock => objects::<Lock>(history, args),
    }
}

/// One object of the model `M`, or with `--independent` one for each key.
fn objects<M: Decode>(history: &History, args: &CheckHistoryArgs) -> Result<Judged, ParseError> {
    match args.independent {
        true => linearizable::<Keyed<M>>(history, args.budget),
        false => linearizable::<M>(history, args.budget),
    }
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

fn linearizable<M: Decode>(history: &History, budget: u64) -> Result<Judged, ParseError> {
    let operations = history.operations::<M>()?;
    Ok(linearizability(&linearizable::check::<M>(&operations, budget), operations.len()))
}

fn linearizability(found: &linearizable::Verdict, operations: usize) -> Judged {
    let (verdict, text) = match found {
        linearizable::Verdict::Linearizable { .. } => ("pass", found.to_string()),
        linearizable::Verdict::Violation(_) => ("fail", found.to_string()),
        linearizable::Verdict::Exhausted { .. } => ("unknown", format!("{found}: see --budget")),
    };
    let json = json!({ "verdict": verdict, "operations": operations, "explanation": text });
    Judged { holds: found.is_linearizable(), text: format!("{operations} operations\n{text}\n"), json }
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
    use check::transactions::{Isolation, Order};

    use super::*;

    #[test]
    fn levels_are_named_as_they_are_printed() {
        assert_eq!(level("strictly-serializable").unwrap(), Isolation::Serializable.with(Order::RealTime));
        assert_eq!(level("read-committed").unwrap(), Isolation::ReadCommitted.with(Order::Any));
        let error = level("serialisable").unwrap_err().to_string();
        assert_eq!(error, "unknown isolation level `serialisable`");
    }
}
