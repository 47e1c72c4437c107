//! The table with a row for each system: its runs, its faults and operations, and the metrics that it declares.

use comfy_table::{Cell, Color};
use owo_colors::OwoColorize;

use super::{colored, numbers};
use crate::base::text::grouped;
use crate::report::metrics::Headline;
use crate::sweep::summary::{ScenarioRow, Summary};

const LEGEND: &str = "metrics: median/p99, in virtual time; balance is the busiest node over the mean";

/// The table, and the notes on its metrics. The column of failed runs is there only if there are any.
pub(super) fn text(summary: &Summary, width: usize) -> String {
    let has_failed = summary.scenarios.iter().any(|row| row.counts.failed > 0);
    let has_metrics = summary.systems.values().any(|system| system.metrics.are_declared());
    let metrics: &[Headline] = if has_metrics { &Headline::ALL } else { &[] };

    let mut titles = vec!["system", "runs"];
    titles.extend(has_failed.then_some("failed"));
    titles.extend(["faults", "operations"]);
    titles.extend(metrics.iter().map(|metric| metric.name()));

    let rows = summary.systems.iter().map(|(name, system)| {
        let scenarios = Vec::from_iter(summary.scenarios.iter().filter(|row| row.system == *name));
        let total = |figure: fn(&ScenarioRow) -> u64| scenarios.iter().copied().map(figure).sum::<u64>();
        let mut cells = vec![Cell::new(name), Cell::new(grouped(total(|row| row.counts.runs)))];
        cells.extend(has_failed.then(|| colored(total(|row| row.counts.failed), Color::Red)));
        cells.push(Cell::new(grouped(total(ScenarioRow::faults))));
        cells.push(Cell::new(grouped(total(ScenarioRow::operations))));
        for metric in metrics {
            let [p50, _, p99, _] = metric.cells(&system.metrics);
            let is_measured = metric.maximum(&system.metrics) > 0.0;
            cells.push(Cell::new(if is_measured { format!("{p50}/{p99}") } else { p50 }));
        }
        cells
    });

    let mut text = numbers(&titles, rows, width);
    let legend = has_metrics.then(|| LEGEND.to_owned());
    for note in legend.into_iter().chain(metrics.iter().filter_map(|metric| worst(*metric, &summary.scenarios))) {
        text += &format!("{}\n", note.dimmed());
    }
    text
}

/// Names the scenario with the worst value of a metric, if there are several scenarios.
fn worst(metric: Headline, scenarios: &[ScenarioRow]) -> Option<String> {
    let maximum = |row: &ScenarioRow| metric.maximum(&row.metrics);
    let worst = scenarios.iter().max_by(|a, b| maximum(a).total_cmp(&maximum(b)))?;
    let [.., value] = metric.cells(&worst.metrics);
    (scenarios.len() > 1 && maximum(worst) > 0.0).then(|| format!("worst {}: {value} in {}", metric.name(), worst.path))
}
