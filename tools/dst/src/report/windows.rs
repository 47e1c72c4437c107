//! The figures of a run's windows as a table.

use comfy_table::Table;
use seedbed::metric::WindowFigures;

use super::metrics::time;
use super::table;

/// Returns the line of the titles, and one line for each window.
pub(super) fn text(windows: &[WindowFigures]) -> String {
    let mut rows = Table::new();
    rows.add_row(["windows", "operations", "ok", "throughput", "p50", "p90", "p99", "latency", "outage"]);
    for window in windows {
        rows.add_row(cells(window));
    }
    table::lines(rows, 1, usize::MAX)
}

fn cells(window: &WindowFigures) -> Vec<String> {
    let ok = match window.succeeded + window.failed {
        0 => "-".to_owned(),
        // Rounding down keeps a single failure visible.
        decided => format!("{:.1}%", (1000 * window.succeeded / decided) as f64 / 10.0),
    };
    let latencies = [window.p50_ns, window.p90_ns, window.p99_ns, window.max_ns].map(|latency| match latency {
        Some(ns) => time(ns, false),
        None if window.operations == 0 => "-".to_owned(),
        None => "failed".to_owned(),
    });

    let mut cells = vec![format!("  {}", window.name), window.operations.to_string(), ok];
    cells.push(format!("{:.1}/s", window.throughput()));
    cells.extend(latencies);
    cells.push(time(window.outage_ns, window.is_outage_open));
    cells
}
