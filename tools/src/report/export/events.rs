//! The system's protocol events, one JSON object per line.

use seedbed::trace::{Data, Record};
use serde_json::json;

use crate::exec::recording::Recording;

/// `{"at_ns":1000,"event":"raft.became_leader","fields":{"term":1},"node":"server-0"}`
pub(crate) fn lines(run: &Recording) -> String {
    let line = |record: &Record| {
        let event = record.event()?;
        let mut fields = event.data.clone();
        fields.rewrite(&mut |value| {
            if let Data::Node(node) = value
                && let Some(name) = run.nodes.get(node.index())
            {
                *value = Data::Str(name.clone());
            }
        });
        let mut line = json!({ "at_ns": record.at_ns, "node": record.node, "event": event.name, "fields": fields });
        if let Some(group) = &event.group {
            line["group"] = json!(group);
        }
        Some(format!("{line}\n"))
    };
    run.records.iter().filter_map(line).collect()
}
