//! Writes histories as EDN.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::Model;
use crate::lines::{Ended, Line};
use crate::meaning::Meaning;
use crate::sort;

/// The field of a completion that holds the result of a successful operation, if `:type` and `:value` do not show it.
pub(super) const RESULT: &str = "seedbed/result";

/// Renumbers the processes as Jepsen does, so that each process has one operation at a time and is not reused after an
/// unknown outcome. Client `i` of `n` starts as process `i`, and its process number increases by `n` whenever it needs
/// a new process. A client is a [node](Line::node).
pub fn renumbered(lines: &[Line]) -> Vec<Line> {
    let mut clients: Vec<&str> = lines.iter().map(|line| &*line.node).collect();
    sort::ascending(&mut clients);
    clients.dedup();
    let mut used = vec![0; clients.len()];
    // For each process of `lines`: the new processes that it may use again, and from when.
    let mut idle: BTreeMap<(usize, u32), Vec<(u32, u64)>> = BTreeMap::new();
    let mut renumbered = lines.to_vec();
    let mut order = (0..lines.len()).collect::<Vec<_>>();
    sort::by_key(&mut order, |op| lines[*op].invoked_ns);
    for op in order {
        let line = &lines[op];
        let client = clients.binary_search(&&*line.node).expect("each node is a client");
        let idle = idle.entry((client, line.process)).or_default();
        let process = match idle.iter().position(|(_, from)| *from <= line.invoked_ns) {
            Some(place) => idle.remove(place).0,
            None => {
                used[client] += 1;
                (client + (used[client] - 1) * clients.len()) as u32
            }
        };
        if let (Some(Ended::Ok | Ended::Failed), Some(ended)) = (line.outcome, line.ended_ns) {
            idle.push((process, ended));
        }
        renumbered[op].process = process;
    }
    renumbered
}

/// Formats the history as EDN, with [renumbered] processes. Each invocation and each completion is written as one event
/// on its own line.
///
/// A completion precedes an invocation in the file only if it did so in the run, even when their times are equal. For
/// this to hold, `lines` with equal times must be in the order of their invocations.
///
/// `:value` holds the [argument](Line::argument) or the [result](Line::result). The fields `:input` and `:output`
/// preserve their text, so that [`History::lines`](super::History::lines) can restore the history without loss.
///
/// Knossos's models take every `:ok` as an operation that has happened, and read its argument from the completion. So a
/// refusal, such as a `cas` that returns `false`, is written as `:fail`, and an addition that returns a flag repeats
/// its argument. The field `:seedbed/result` then has the result. The contents of a set are written as a set.
pub fn write(lines: &[Line]) -> String {
    let lines = renumbered(lines);
    order(&lines).into_iter().enumerate().map(|(index, (op, is_end))| event(&lines[op], index, is_end)).collect()
}

/// The events of renumbered lines in the order of the file: the index of the line, and whether it is the completion.
pub(super) fn order(lines: &[Line]) -> Vec<(usize, bool)> {
    let invocations = lines.iter().enumerate().map(|(op, line)| (line.invoked_ns, false, op));
    let ends = lines.iter().enumerate().filter_map(|(op, line)| Some((line.ended_ns?.max(line.invoked_ns), true, op)));
    let mut events: Vec<_> = invocations.chain(ends).collect();
    // At equal times invocations come first, so the operations count as concurrent: the weaker claim.
    sort::ascending(&mut events);
    let mut order = Vec::new();
    let mut open = BTreeMap::new();
    for (_, is_end, op) in events {
        if !is_end {
            // But the last operation of the same process has ended before, if at the same time.
            if let Some(last) = open.insert(lines[op].process, op) {
                order.push((last, true));
            }
            order.push((op, false));
        } else if open.get(&lines[op].process) == Some(&op) {
            open.remove(&lines[op].process);
            order.push((op, true));
        }
    }
    order
}

/// What the `:value` of an event holds.
#[derive(Clone, Copy, PartialEq)]
enum Form<'a> {
    Argument,
    /// The argument of an operation that has answered that it has no effect.
    Refusal,
    Result,
    /// The result, as a set of these elements.
    Set(&'a [Value]),
}

impl Form<'_> {
    /// The form of the completion of a successful operation.
    fn of_result(line: &Line) -> Form<'_> {
        let model = line.model.as_deref().and_then(Model::named);
        let (Some(model), Some(meaning)) = (model, Meaning::named(&line.kind)) else { return Form::Result };
        match (meaning, &line.result) {
            (_, result) if !meaning.took_effect(result) => Form::Refusal,
            (Meaning::Write | Meaning::Cas | Meaning::Add, result) if *result != line.argument => Form::Argument,
            (Meaning::Read, Value::Null) if model == Model::Set => Form::Set(&[]),
            // A set of EDN cannot have an element twice, and the checker must see that.
            (Meaning::Read, Value::Array(elements)) if model == Model::Set && are_distinct(elements) => {
                Form::Set(elements)
            }
            _ => Form::Result,
        }
    }
}

fn are_distinct(elements: &[Value]) -> bool {
    BTreeSet::from_iter(elements.iter().map(Value::to_string)).len() == elements.len()
}

/// `{:index 0, :time 500, :type :invoke, :process 3, :f :put, :key "k", :value "v", :model :kv, :node "client-3", ..}`
fn event(line: &Line, index: usize, is_end: bool) -> String {
    let is_ok = is_end && line.outcome == Some(Ended::Ok);
    let form = if is_ok { Form::of_result(line) } else { Form::Argument };
    let (what, at) = match (is_end, line.outcome) {
        (false, _) => ("invoke", Some(line.invoked_ns)),
        (true, Some(Ended::Ok)) if form != Form::Refusal => ("ok", line.ended_ns),
        (true, Some(Ended::Ok | Ended::Failed)) => ("fail", line.ended_ns),
        (true, _) => ("info", line.ended_ns),
    };
    let quoted = |text: &str| Value::from(text).to_string();
    let mut fields = vec![("index", index.to_string())];
    fields.extend(at.map(|at| ("time", at.to_string())));
    fields.extend([("type", keyword(what)), ("process", line.process.to_string()), ("f", keyword(&line.kind))]);
    fields.extend(line.key.as_ref().map(|key| ("key", to_edn(key))));
    let edn = |value: &Value| transaction(value).unwrap_or_else(|| to_edn(value));
    let value = match form {
        Form::Argument | Form::Refusal => edn(&line.argument),
        Form::Result => edn(&line.result),
        Form::Set(elements) => format!("#{{{}}}", elements.iter().map(to_edn).collect::<Vec<_>>().join(" ")),
    };
    fields.push(("value", value));
    if is_ok && matches!(form, Form::Argument | Form::Refusal) {
        fields.push((RESULT, edn(&line.result)));
    }
    if !is_end {
        fields.extend(line.model.as_deref().map(|model| ("model", keyword(model))));
        fields.extend(line.level.as_deref().map(|level| ("level", keyword(level))));
    }
    fields.push(("node", quoted(&line.node)));
    if !is_end {
        fields.push(("input", quoted(&line.input)));
    } else if is_ok && let Some(output) = &line.output {
        fields.push(("output", quoted(output)));
    }
    let fields: Vec<String> = fields.iter().map(|(name, value)| format!(":{name} {value}")).collect();
    format!("{{{}}}\n", fields.join(", "))
}

/// A name as a keyword, or as a string if it has other characters.
fn keyword(name: &str) -> String {
    let is_word =
        name.starts_with(char::is_alphabetic) && name.chars().all(|c| c.is_alphanumeric() || "_-.".contains(c));
    if is_word { format!(":{name}") } else { Value::from(name).to_string() }
}

/// What Elle reads: `[[:append 3 1] [:r 4 [1 2]]]`. `None` if the value is not a list of accesses (see
/// [`crate::transactions::Access`]).
fn transaction(value: &Value) -> Option<String> {
    let access = |access: &Value| {
        let [Value::String(what), key, value] = &access.as_array()?[..] else { return None };
        let is_access =
            matches!(Meaning::named(what), Some(Meaning::Append | Meaning::Read | Meaning::Write | Meaning::Scan));
        is_access.then(|| format!("[:{what} {} {}]", to_edn(key), to_edn(value)))
    };
    let accesses: Vec<String> = value.as_array()?.iter().map(access).collect::<Option<_>>()?;
    (!accesses.is_empty()).then(|| format!("[{}]", accesses.join(" ")))
}

/// Formats a value as EDN. The names of fields become keywords.
pub fn to_edn(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::Array(items) => format!("[{}]", items.iter().map(to_edn).collect::<Vec<_>>().join(" ")),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| format!("{} {}", keyword(name), to_edn(value)));
            format!("{{{}}}", fields.collect::<Vec<_>>().join(", "))
        }
        // Strings and numbers are as in JSON.
        other => other.to_string(),
    }
}
