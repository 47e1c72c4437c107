//! What `--verbose` adds: the scenarios, the counters, and the percentiles of the metrics.

use std::collections::BTreeSet;

use comfy_table::{Cell, Color};
use owo_colors::OwoColorize;
use seedbed::fault::Fault as Kind;
use seedbed::scenario::{DECLARED, KNOWN};
use seedbed::tally::RATED;

use super::{colored, numbers};
use crate::base::text;
use crate::catalog::registry::Registry;
use crate::report::metrics;
use crate::sweep::definition::Swept;
use crate::sweep::summary::OPERATIONS;
use crate::sweep::summary::{ScenarioRow, Summary};

/// The column in which the lists of counters begin.
const COLUMN: usize = 14;

/// The sections, of which some may be empty.
pub(super) fn sections(summary: &Summary, registry: &Registry<'_>, width: usize) -> [String; 3] {
    [scenarios(&summary.scenarios, width), counters(summary, registry, width), percentiles(summary)]
}

fn scenarios(rows: &[ScenarioRow], width: usize) -> String {
    let rows = rows.iter().map(|ScenarioRow { swept: Swept { path, .. }, counts, .. }| {
        vec![
            Cell::new(path),
            Cell::new(text::grouped(counts.runs)),
            colored(counts.passed, Color::Green),
            colored(counts.failed, Color::Red),
            colored(counts.unknown, Color::Yellow),
        ]
    });
    numbers(&["scenario", "runs", "pass", "fail", "unknown"], rows, width)
}

fn counters(summary: &Summary, registry: &Registry<'_>, width: usize) -> String {
    let descriptions = registry.entries().iter().map(|entry| &entry.description);
    let event_names: BTreeSet<&str> =
        descriptions.flat_map(|description| &description.events).map(|event| event.name.as_str()).collect();
    let mut faults = Vec::new();
    let mut effects = Vec::new();
    let mut operations = Vec::new();
    let mut events = Vec::new();
    for (name, times) in &summary.counters {
        let group = match name.as_str() {
            name if Kind::<()>::NAMES.contains(&name) => &mut faults,
            name if event_names.contains(name) => &mut events,
            name if ["program.", "antithesis.", "maelstrom."].iter().any(|start| name.starts_with(start)) => {
                &mut events
            }
            name if OPERATIONS.contains(&name) => &mut operations,
            // These are already included in the faults and in `ops_ok`. `--json` lists them separately.
            name if name.starts_with("op.") || name.starts_with("rule.") => continue,
            name if summary.sometimes.contains_key(name) => continue,
            // Declared and known failures have their own section.
            name if name == DECLARED || name.starts_with(KNOWN) || name.starts_with(RATED) => continue,
            _ => &mut effects,
        };
        group.push(format!("{name} {times}"));
    }
    if faults.is_empty() {
        faults.push("none".to_owned());
    }

    let mut text = format!("{}\n", "counters".bold());
    let groups = [("faults", faults), ("effects", effects), ("operations", operations), ("events", events)];
    for (title, words) in groups.into_iter().filter(|(_, words)| !words.is_empty()) {
        text += &text::list(width, title, COLUMN, words, ", ");
    }
    text
}

/// The table of metrics.
fn percentiles(summary: &Summary) -> String {
    let groups = summary.systems.iter().map(|(name, row)| (name.as_str(), row.metrics.lines()));
    let table = metrics::table(groups);
    if table.is_empty() { table } else { format!("{}\n{table}", metrics::head("metrics").bold()) }
}
