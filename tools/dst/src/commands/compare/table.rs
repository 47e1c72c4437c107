//! Formats the result of `dst compare` as a table or as JSON.

use comfy_table::Table;
use serde_json::{Value, json};

use super::partitions::Place;
use super::{CompareArgs, Side, Stats};
use crate::base::text::{count, short};
use crate::report::table;

/// The comparison as a table for a terminal.
pub(crate) fn text(sides: &[Side], seeds: u64, width: usize) -> String {
    let mut table = Table::new();
    table.set_header(["system", "", "available", "p50", "p99", "stale reads", "lost writes"]);
    for side in sides {
        let mut name = side.system.as_str();
        for (place, seen) in &side.seen {
            let [available, p50, p99] = figures(seen);
            let cells = [available, p50, p99, seen.stale.to_string(), seen.lost.to_string()];
            table.add_row([name.to_owned(), words(place)].into_iter().chain(cells));
            name = "";
        }
    }
    let mut text = format!("{}\n{} of each system", table::lines(table, 2, width), count(seeds, "run"));
    for side in sides.iter().filter(|side| side.failed > 0) {
        text += &format!(", {} of {} failed", side.failed, side.system);
    }
    text + "\n"
}

fn words(place: &Place) -> String {
    match place {
        Place::Before => "before the partition".to_owned(),
        Place::During(clients) => format!("cut off with {}", clients.join(", ")),
        Place::After => "after it".to_owned(),
    }
}

/// The share of operations that ended with a result, and how long these took.
fn figures(seen: &Stats) -> [String; 3] {
    let at = |percent| seen.latency_ns.percentile(percent).map_or("-".to_owned(), short);
    [format!("{:.1} %", 100.0 * seen.ok as f64 / seen.ops as f64), at(50), at(99)]
}

/// The comparison as JSON.
pub(crate) fn json(sides: &[Side], args: &CompareArgs) -> Value {
    let row = |(place, seen): (&Place, &Stats)| {
        let (phase, clients) = match place {
            Place::Before => ("before", None),
            Place::During(clients) => ("partition", Some(clients)),
            Place::After => ("after", None),
        };
        let at = |percent| seen.latency_ns.percentile(percent);
        let mut row = json!({ "phase": phase, "clients": clients, "p50_ns": at(50), "p99_ns": at(99) });
        let counts = json!(seen);
        for (name, value) in counts.as_object().into_iter().flatten() {
            row[name] = value.clone();
        }
        row
    };
    let side = |side: &Side| {
        let seen: Vec<Value> = side.seen.iter().map(row).collect();
        json!({ "system": side.system, "failed": side.failed, "seen": seen })
    };
    json!({
        "type": "comparison",
        "scenario": args.scenario.display().to_string(),
        "seeds": args.runs(),
        "systems": sides.iter().map(side).collect::<Vec<_>>(),
    })
}
