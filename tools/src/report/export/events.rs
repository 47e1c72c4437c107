//! The system's protocol events, one JSON object per line.

use check::lines::parse_debug;
use serde_json::json;
use sim::trace::Kind;

use crate::runner::recording::Recording;

/// `{"at_ns":1000,"event":"raft.became_leader","fields":{"term":1},"node":"server-0"}`
pub(crate) fn lines(run: &Recording) -> String {
    let events = run.records.iter().filter(|record| record.kind == Kind::Event);
    let line = |record: &sim::trace::Record| {
        let (name, fields) = record.text.split_once(' ').unwrap_or((&record.text, ""));
        // An event about another group than the node's own names it before its fields.
        let (group, fields) = match fields.strip_prefix("of ").and_then(|rest| rest.split_once(' ')) {
            Some((group, fields)) => (Some(group), fields),
            None => (None, fields),
        };
        let fields = if fields.is_empty() { json!({}) } else { parse_debug(fields) };
        let mut line = json!({ "at_ns": record.at_ns, "node": record.node, "event": name, "fields": fields });
        if let Some(group) = group {
            line["group"] = json!(group);
        }
        format!("{line}\n")
    };
    events.map(line).collect()
}
