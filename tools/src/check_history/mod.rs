//! `dst check-history`: checks histories that other programs have recorded.

mod edn;
mod models;

use anyhow::Result;
use serde_json::json;
use sim::check::linearizable::{self, Operation};
use sim::check::transactions::{self, Level, Report, Transaction};
use sim::models::{Kv, Register};

use crate::cli::{CheckHistoryArgs, HistoryModel};
use crate::console::Console;
use crate::exit::{BadInput, Exit};

/// Judges a history.
///
/// # Errors
///
/// If the history is unreadable or does not fit the model.
pub fn run(args: &CheckHistoryArgs, console: &Console) -> Result<Exit> {
    let events = edn::read(&args.file)?;
    let judged = match args.model {
        HistoryModel::ListAppend | HistoryModel::RwRegister => {
            let level = level(&args.level)?;
            transactions(&events.read(models::transaction(args.model))?, level, args.budget)
        }
        HistoryModel::Register => linearizable::<Register>(&events.read(models::register)?, args.budget),
        HistoryModel::Kv => linearizable::<Kv>(&events.read(models::kv)?, args.budget),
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
