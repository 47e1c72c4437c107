//! Operations as the events that a client prints.

use super::*;

/// The history in order of invocation, with a time of its own for each event. A client continues as a new process if
/// its last operation is still open, or has an unknown outcome.
pub(super) fn normalized(history: &[Op]) -> Vec<Op> {
    let mut all = history.to_vec();
    all.sort_by_key(|op| op.invoked);
    let mut last: [Option<Op>; 2] = [None, None];
    for (nth, op) in all.iter_mut().enumerate() {
        op.invoked = 100 * op.invoked + nth;
        op.ended = 100 * op.ended + 50 + nth;
        let last = &mut last[op.process];
        let idle = last.as_ref().filter(|last| matches!(last.end, End::Ok | End::Fail) && last.ended < op.invoked);
        op.process = idle.map_or(nth, |last| last.process);
        *last = Some(op.clone());
    }
    all
}

/// The events of a normalized history, in EDN.
pub(super) fn of(model: Model, history: &[Op]) -> Vec<String> {
    let mut events = Vec::new();
    for op in history {
        let event = |kind: &str| {
            let Op { process, is_final, .. } = op;
            let fields = fields(model, &op.steps, kind == "ok");
            format!("{{:process {process}, :type :{kind}, {fields}, :final? {is_final}}}")
        };
        events.push((op.invoked, event("invoke")));
        events.extend((op.end != End::Open).then(|| (op.ended, event(&format!("{:?}", op.end).to_lowercase()))));
    }
    events.sort();
    events.into_iter().map(|(_, event)| event).collect()
}

fn fields(model: Model, steps: &[Step], is_ok: bool) -> String {
    let value = |step| if is_ok { result(model, step) } else { argument(model, step) };
    let Step { f, key, .. } = steps[0];
    match model {
        Model::ListAppend | Model::RwRegister | Model::MultiRegister => {
            let key = |step: &Step| if step.f == "scan" { "[0 2]".to_owned() } else { step.key.to_string() };
            format!(
                ":f :txn, :value {}",
                vector(steps.iter().map(|it| format!("[:{} {} {}]", it.f, key(it), value(it))))
            )
        }
        Model::Bank => format!(":f :{f}, :value {}", value(&steps[0])),
        _ => format!(":f :{f}, :key \"{key}\", :value {}", value(&steps[0])),
    }
}

fn argument(model: Model, &Step { f, key, value, other, .. }: &Step) -> String {
    match f {
        "scan" if model == Model::Store => r#"{:from "0", :to "2"}"#.to_owned(),
        "read" | "r" | "get" | "scan" | "delete" | "pop" | "dequeue" | "drain" => "nil".to_owned(),
        "cas" | "insert" => vector([other, value].map(|it| values(model, &[it], false))),
        "transfer" => format!("{{:from {key}, :to {}, :amount {value}}}", 1 - key),
        "poll" => format!("{{{key} {other}}}"),
        "commit-offsets" => format!("{{{key} {value}}}"),
        "list-committed-offsets" => format!("[{key}]"),
        _ => values(model, &[value], false),
    }
}

fn result(model: Model, step: &Step) -> String {
    let key = step.key;
    match &step.found {
        Found::Done => argument(model, step),
        Found::Flag(flag) => flag.to_string(),
        Found::Number(offset) if step.f == "list-committed-offsets" => format!("{{{key} {offset}}}"),
        Found::Number(number) | Found::Maybe(Some(number)) => number.to_string(),
        Found::Many(items) if !items.is_empty() => values(model, items, true),
        Found::Many(_) | Found::Maybe(None) => "nil".to_owned(),
        Found::Pairs(pairs) if model == Model::Bank => vector(pairs.iter().map(|(_, balance)| balance.to_string())),
        Found::Pairs(pairs) if model == Model::Kafka => {
            format!("{{{key} {}}}", vector(pairs.iter().map(|(offset, msg)| format!("[{offset} {msg}]"))))
        }
        Found::Pairs(pairs) => vector(grouped(pairs).into_iter().map(|(key, items)| {
            let key = if model == Model::Store { format!("\"{key}\"") } else { key.to_string() };
            format!("[{key} {}]", values(model, &items, true))
        })),
    }
}

/// The result of a scan: each key with its elements.
pub(super) fn grouped(pairs: &[(i64, i64)]) -> Vec<(i64, Vec<i64>)> {
    pairs.chunk_by(|a, b| a.0 == b.0).map(|run| (run[0].0, run.iter().map(|(_, item)| *item).collect())).collect()
}

/// Numbers as the model has them: as the letters of a string, as a vector, or alone.
fn values(model: Model, items: &[i64], is_collection: bool) -> String {
    match model {
        Model::Kv | Model::Store => {
            format!("{:?}", String::from_iter(items.iter().map(|it| char::from(b'a' + *it as u8))))
        }
        _ if is_collection => vector(items.iter().map(i64::to_string)),
        _ => items[0].to_string(),
    }
}

fn vector(items: impl IntoIterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(items).join(" "))
}
