//! The run on a timeline: Chrome's trace-event format as JSON, which ui.perfetto.dev opens.
//!
//! A node is shown as a process, each of its tasks as a thread, and each poll as a slice. Messages are flows from the
//! poll that sends them to the thread `network` of the receiver. Operations and faults are slices, and events are
//! instants.
//!
//! The field `ph` is the type of a trace event: `X` for a slice, `i` for an instant, `s` and `f` for the start and the
//! end of a flow, and `M` for metadata.

use std::collections::BTreeMap;

use seedbed::trace::{Kind, Payload, Record};
use serde_json::{Value, json};

use crate::exec::recording::Recording;
use crate::report::explain::spans::{self, SpanKind};

/// The id of the process that shows the faults. The ids of nodes begin at 1.
const FAULTS: usize = 0;
/// The ids of the two threads of a node that are not tasks.
const NETWORK: u64 = 0;
const OPERATIONS: u64 = 1;
/// The length in microseconds of a slice that has no duration of its own. It is the time that a poll takes by default.
const SHORT: f64 = 0.5;

/// The trace. Times are microseconds, as the format has them, with nanoseconds behind the point.
pub(crate) fn trace(run: &Recording) -> serde_json::Result<Vec<u8>> {
    let mut events = Vec::new();
    name(&mut events, FAULTS, None, "faults");
    for (node, title) in run.nodes.iter().enumerate() {
        name(&mut events, node + 1, None, title);
        name(&mut events, node + 1, Some(NETWORK), "network");
    }

    // The thread id of each task, by process, incarnation and task number.
    let mut threads: BTreeMap<(usize, u32, u32), u64> = BTreeMap::new();
    // The process and the thread of the current poll. Events outside polls belong to the node's `network` thread.
    let mut running: Option<(usize, u64)> = None;
    for record in &run.records {
        let ts = micros(record.at_ns);
        let pid = record.node.as_deref().and_then(|node| run.node(node)).map_or(FAULTS, |node| node + 1);
        if let Payload::Poll(task) = &record.payload {
            let next = OPERATIONS + 1 + threads.len() as u64;
            let tid = *threads.entry((pid, task.incarnation, task.number)).or_insert(next);
            if tid == next {
                let title = format!("task {} of incarnation {}, {}", task.number, task.incarnation, task.spawned_at);
                name(&mut events, pid, Some(tid), &title);
            }
            running = Some((pid, tid));
            events.push(json!({ "ph": "X", "name": "poll", "pid": pid, "tid": tid, "ts": ts, "dur": SHORT }));
            continue;
        }
        let tid = running.filter(|(of, _)| *of == pid).map_or(NETWORK, |(_, tid)| tid);
        match (record.kind, record.message()) {
            (Kind::Timer, _) => {}
            (Kind::Send, Some(message)) => {
                let id = message.number;
                events.push(json!({ "ph": "s", "name": "message", "cat": "message", "id": id, "pid": pid, "tid": tid, "ts": ts }));
                events.push(instant(record, pid, tid, "send"));
            }
            (Kind::Recv, Some(message)) => {
                running = None;
                let id = message.number;
                let title = if message.name.is_empty() { "message" } else { &message.name };
                events.push(json!({
                    "ph": "X", "name": title, "pid": pid, "tid": NETWORK, "ts": ts, "dur": 0.1, "args": { "text": record.text },
                }));
                events.push(json!({
                    "ph": "f", "bp": "e", "name": "message", "cat": "message", "id": id, "pid": pid, "tid": NETWORK, "ts": ts,
                }));
            }
            // These faults become slices below.
            _ if record.kind == Kind::Fault && record.node.is_none() => {}
            _ => events.push(instant(record, pid, tid, record.kind.name())),
        }
    }

    // Slices of one thread must not overlap, so each fault takes the first free row. `rows` has the time at which each
    // row becomes free.
    let mut rows: Vec<u64> = Vec::new();
    for span in spans::collect(run).iter().filter(|span| span.kind == SpanKind::Fault) {
        let row = rows.iter().position(|end| *end <= span.from).unwrap_or(rows.len());
        rows.resize(rows.len().max(row + 1), 0);
        rows[row] = span.to.max(span.from + 1);
        let lasts = micros(span.to - span.from).max(SHORT);
        events.push(json!({ "ph": "X", "name": span.text, "pid": FAULTS, "tid": row + 1, "ts": micros(span.from), "dur": lasts }));
    }

    for line in run.report.history.iter().flatten() {
        let pid = run.node(&line.node).map_or(FAULTS, |node| node + 1);
        let lasts = micros(line.ended_ns.unwrap_or(run.report.virtual_ns) - line.invoked_ns);
        let args = json!({ "outcome": line.outcome, "output": line.output });
        events.push(json!({
            "ph": "X", "name": line.input, "pid": pid, "tid": OPERATIONS, "ts": micros(line.invoked_ns), "dur": lasts, "args": args,
        }));
    }
    serde_json::to_vec(&json!({ "displayTimeUnit": "ns", "traceEvents": events }))
}

fn micros(ns: u64) -> f64 {
    ns as f64 / 1000.0
}

fn instant(record: &Record, pid: usize, tid: u64, category: &str) -> Value {
    let title = record.event().map_or(category, |event| &event.name);
    let args = json!({ "text": record.text });
    json!({ "ph": "i", "s": "t", "name": title, "cat": category, "pid": pid, "tid": tid, "ts": micros(record.at_ns), "args": args })
}

/// Names a process, or a thread of it.
fn name(events: &mut Vec<Value>, pid: usize, tid: Option<u64>, title: &str) {
    let what = if tid.is_some() { "thread_name" } else { "process_name" };
    events.push(json!({ "ph": "M", "name": what, "pid": pid, "tid": tid.unwrap_or(0), "args": { "name": title } }));
}
