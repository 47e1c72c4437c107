//! The trends as JSON. This is a stable interface: fields may be added, but are never renamed.

use serde_json::{Value, json};

use crate::sweep::trends::Trends;
use crate::sweep::trends::commits::Commit;
use crate::sweep::trends::evidence::CONFIDENCE;
use crate::sweep::trends::record::Record;

/// The whole report. Commits are listed from the oldest.
pub(crate) fn line(trends: &Trends) -> Value {
    let probes = trends.idle_probes.iter().map(|(name, at)| json!({ "name": name, "at": at }));
    json!({
        "type": "report",
        "confidence": f64::from(CONFIDENCE) / 100.0,
        "bugs": trends.bugs,
        "commits": trends.commits.iter().map(commit).collect::<Value>(),
        "idle_scenarios": trends.idle_scenarios,
        "idle_probes": probes.collect::<Value>(),
        "warnings": trends.warnings,
    })
}

fn commit(commit: &Commit) -> Value {
    json!({
        "commit": commit.id,
        "time": commit.id.time,
        "sweeps": commit.sweeps.iter().map(sweep_to_json).collect::<Value>(),
        "systems": commit.measured(),
    })
}

fn sweep_to_json(sweep: &Record) -> Value {
    json!({
        "name": sweep.sweep,
        "began_ms": sweep.began_ms,
        "label": sweep.label,
        "runs": sweep.runs(),
        "partial": sweep.partial,
        "stopped": sweep.stopped,
        "harness_failures": sweep.harness_failures,
        "planted": sweep.planted,
        "missed_canaries": sweep.missed_canaries().collect::<Value>(),
    })
}
