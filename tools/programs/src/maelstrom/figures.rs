//! What the summary of a sweep says about Maelstrom scenarios.

use seedbed_tools::seam::text::short;
use seedbed_tools::seam::{ScenarioRow, Summary};

use super::NAME;

/// The figures by which the Gossip Glomers challenges are graded, under Maelstrom's names for them.
pub(super) fn grades(summary: &Summary) -> Option<String> {
    let rows = summary.scenarios.iter().filter(|row| row.system == NAME);
    // Maelstrom's Kafka client commits the offsets of a poll within the same operation.
    let commits = |row: &ScenarioRow| row.counters.get("op.commit_offsets.ok").copied().unwrap_or(0);
    let operations: u64 = rows.map(|row| row.operations() - commits(row)).sum();
    if operations == 0 {
        return None;
    }
    let sent = summary.counters.get("maelstrom.sent")?;
    let mut text = format!("msgs-per-op {:.2} among the servers", *sent as f64 / operations as f64);
    if let Some(system) = summary.systems.get(NAME)
        && let Some(consistency) = &system.metrics.consistency
        && consistency.latency_ns.count > 0
    {
        let latency = &consistency.latency_ns;
        text += &format!("; stable-latencies: median {}, maximum {}", short(latency.p50), short(latency.max));
    }
    Some(text + "\n")
}

/// Notes that the partitions of a Maelstrom scenario have had no effect, which is no mistake of its nodes.
pub(super) fn idle_partitions(summary: &Summary) -> Option<String> {
    let is_idle = |row: &ScenarioRow| {
        let has_occurred = |counter: &str| row.counters.get(counter).is_some_and(|count| *count > 0);
        row.system == NAME && has_occurred("rule.partition") && !has_occurred("net.partitioned")
    };
    summary.scenarios.iter().any(is_idle).then(|| "the partitions stopped no message\n".to_owned())
}
