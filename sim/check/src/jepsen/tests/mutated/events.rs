//! Converts a generated history into the EDN events that a client would print, such as
//! `{:process 0, :type :ok, :f :read, :key "1", :value 3, :final? false}`.

use super::*;

/// Each unit of time is divided into this many slots. Invocations use the first half, and completions the second.
const SLOTS: usize = 100;

/// The history in order of invocation, with a time of its own for each event. A client continues as a new process if
/// its last operation is still open, or has an unknown outcome.
pub(super) fn normalized(history: &[Op]) -> Vec<Op> {
    let mut all = history.to_vec();
    all.sort_by_key(|op| op.invoked);

    let mut last_of_client: [Option<Op>; 2] = [None, None];
    for (nth, op) in all.iter_mut().enumerate() {
        // Each operation has its own slot in both halves, which breaks all ties.
        op.invoked = SLOTS * op.invoked + nth;
        op.ended = SLOTS * op.ended + SLOTS / 2 + nth;

        // The generator has stored the client, 0 or 1, as the process. A new process is named after its first
        // operation.
        let client = op.process;
        op.process = match &last_of_client[client] {
            Some(last) if matches!(last.end, End::Ok | End::Fail) && last.ended < op.invoked => last.process,
            _ => nth,
        };
        last_of_client[client] = Some(op.clone());
    }
    all
}

/// The events of the [`normalized`] history, in order of time.
pub(super) fn render(model: Model, history: &[Op]) -> Vec<String> {
    let mut events = Vec::new();
    for op in normalized(history) {
        events.push((op.invoked, event(model, &op, "invoke")));
        match op.end {
            End::Ok => events.push((op.ended, event(model, &op, "ok"))),
            End::Fail => events.push((op.ended, event(model, &op, "fail"))),
            End::Info => events.push((op.ended, event(model, &op, "info"))),
            End::Open => {}
        }
    }
    events.sort();
    events.into_iter().map(|(_, event)| event).collect()
}

/// The event of an operation whose `:type` is `kind`.
fn event(model: Model, op: &Op, kind: &str) -> String {
    let value = |step: &Step| if kind == "ok" { result(model, step) } else { argument(model, step) };
    let first = &op.steps[0];
    let fields = match model {
        Model::ListAppend | Model::RwRegister | Model::MultiRegister => {
            let micro_ops = op.steps.iter().map(|step| micro_op(step, &value(step)));
            format!(":f :txn, :value {}", vector(micro_ops))
        }
        Model::Bank => format!(":f :{}, :value {}", first.f, value(first)),
        _ => format!(":f :{}, :key \"{}\", :value {}", first.f, first.key, value(first)),
    };
    format!("{{:process {}, :type :{kind}, {fields}, :final? {}}}", op.process, op.is_final)
}

/// One step of a transaction. A scan always covers both keys.
fn micro_op(step: &Step, value: &str) -> String {
    match step.f {
        "scan" => format!("[:scan [0 2] {value}]"),
        f => format!("[:{f} {} {value}]", step.key),
    }
}

/// The `:value` of an invocation. In the format strings, `{{{key} {value}}}` gives an EDN map such as `{0 3}`.
fn argument(model: Model, step: &Step) -> String {
    let Step { f, key, value, other, .. } = *step;
    match f {
        "scan" if model == Model::Store => r#"{:from "0", :to "2"}"#.to_owned(),
        "read" | "r" | "get" | "scan" | "delete" | "pop" | "dequeue" | "drain" => "nil".to_owned(),
        "cas" | "insert" => vector([scalar(model, other), scalar(model, value)]),
        "transfer" => format!("{{:from {key}, :to {}, :amount {value}}}", 1 - key),
        "poll" => format!("{{{key} {other}}}"),
        "commit-offsets" => format!("{{{key} {value}}}"),
        "list-committed-offsets" => format!("[{key}]"),
        _ => scalar(model, value),
    }
}

/// The `:value` of an `:ok`.
fn result(model: Model, step: &Step) -> String {
    let key = step.key;
    match &step.found {
        Found::Done => argument(model, step),
        Found::Flag(flag) => flag.to_string(),
        Found::Number(offset) if step.f == "list-committed-offsets" => format!("{{{key} {offset}}}"),
        Found::Number(number) | Found::Maybe(Some(number)) => number.to_string(),
        Found::Many(items) if !items.is_empty() => collection(model, items),
        Found::Many(_) | Found::Maybe(None) => "nil".to_owned(),
        Found::Pairs(pairs) if model == Model::Bank => vector(pairs.iter().map(|(_, balance)| balance.to_string())),
        Found::Pairs(pairs) if model == Model::Kafka => {
            let messages = vector(pairs.iter().map(|(offset, msg)| format!("[{offset} {msg}]")));
            format!("{{{key} {messages}}}")
        }
        // In the remaining models, pairs are the result of a scan.
        Found::Pairs(pairs) => vector(grouped(pairs).into_iter().map(|(key, items)| {
            let key = if model == Model::Store { format!("\"{key}\"") } else { key.to_string() };
            format!("[{key} {}]", collection(model, &items))
        })),
    }
}

/// Groups the result of a scan by key: `[(0, 1), (0, 2), (1, 3)]` becomes `[(0, [1, 2]), (1, [3])]`.
pub(super) fn grouped(pairs: &[(i64, i64)]) -> Vec<(i64, Vec<i64>)> {
    let mut groups: Vec<(i64, Vec<i64>)> = Vec::new();
    for &(key, item) in pairs {
        match groups.last_mut() {
            Some((last_key, items)) if *last_key == key => items.push(item),
            _ => groups.push((key, vec![item])),
        }
    }
    groups
}

fn scalar(model: Model, item: i64) -> String {
    match model {
        Model::Kv | Model::Store => letters(&[item]),
        _ => item.to_string(),
    }
}

fn collection(model: Model, items: &[i64]) -> String {
    match model {
        Model::Kv | Model::Store => letters(items),
        _ => vector(items.iter().map(i64::to_string)),
    }
}

/// Spells numbers for the models whose values are strings: `[0, 2]` becomes `"ac"`.
fn letters(items: &[i64]) -> String {
    let text: String = items.iter().map(|item| char::from(b'a' + *item as u8)).collect();
    format!("{text:?}")
}

fn vector(items: impl IntoIterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(items).join(" "))
}
