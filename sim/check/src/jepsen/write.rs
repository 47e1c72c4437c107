//! Writes histories as EDN.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::lines::{Ended, Line, parse_debug};

/// Numbers the processes as Jepsen does. Client `i` of `n` begins as process `i`. After each unknown outcome it
/// continues as a new process, whose number is higher by `n`. A client is a [node](Line::node).
pub fn renumbered(lines: &[Line]) -> Vec<Line> {
    let mut clients: Vec<&str> = lines.iter().map(|line| &*line.node).collect();
    clients.sort_unstable();
    clients.dedup();
    let mut crashes = vec![0; clients.len()];
    let number = |line: &Line| {
        let client = clients.binary_search(&&*line.node).unwrap_or(0);
        let process = (client + crashes[client] * clients.len()) as u32;
        crashes[client] += usize::from(matches!(line.outcome, None | Some(Ended::Unknown)));
        Line { process, ..line.clone() }
    };
    lines.iter().map(number).collect()
}

/// The history as EDN: an event for each invocation and each completion, in order of time, one in each line.
///
/// `:value` is the operation or its result as [data](parse_debug). The fields `:input` and `:output` keep the original
/// text, so that [`History::lines`](super::History::lines) loses nothing.
pub fn write(lines: &[Line]) -> String {
    let invocations = lines.iter().enumerate().map(|(op, line)| (line.invoked_ns, false, op));
    let ends = lines.iter().enumerate().filter_map(|(op, line)| Some((line.ended_ns?, true, op)));
    let mut events: Vec<_> = invocations.chain(ends).collect();
    // At equal times invocations come first, so the operations count as concurrent: the weaker claim.
    events.sort_unstable();
    let (mut out, mut index) = (String::new(), 0);
    let mut pending: BTreeMap<u32, usize> = BTreeMap::new();
    let mut put = |op: usize, is_end: bool| {
        out += &event(&lines[op], index, is_end);
        index += 1;
    };
    for (_, is_end, op) in events {
        // A process has one operation at a time: the last one ends before the next one begins, if at the same moment.
        let last = pending.remove(&lines[op].process);
        if !is_end {
            last.into_iter().filter(|last| lines[*last].ended_ns.is_some()).for_each(|last| put(last, true));
            pending.insert(lines[op].process, op);
            put(op, false);
        } else if last == Some(op) {
            put(op, true);
        } else if let Some(last) = last {
            // This response was already written, before the process's current invocation.
            pending.insert(lines[op].process, last);
        }
    }
    out
}

/// `{:index 0, :time 500, :type :invoke, :process 3, :f :put, :value {:key "k"}, :node "client-3", :input "Put { key:
/// \"k\" }"}`
fn event(line: &Line, index: usize, is_end: bool) -> String {
    let Line { process, kind, node, input, output, .. } = line;
    let (at, what, key, text) = match (is_end, line.outcome) {
        (false, _) => (line.invoked_ns, "invoke", "input", input),
        (true, Some(Ended::Ok)) => (line.ended_ns.unwrap_or(0), "ok", "output", output.as_ref().unwrap_or(input)),
        (true, Some(Ended::Failed)) => (line.ended_ns.unwrap_or(0), "fail", "input", input),
        (true, _) => (line.ended_ns.unwrap_or(0), "info", "input", input),
    };
    let value = parse_debug(text);
    let value = transaction(&value).unwrap_or_else(|| edn_of(&value));
    let (node, text) = (Value::from(&**node), Value::from(&**text));
    format!(
        "{{:index {index}, :time {at}, :type :{what}, :process {process}, :f :{kind}, :value {value}, :node {node}, :{key} {text}}}\n"
    )
}

/// What Elle reads: `[[:append 3 1] [:r 4 [1 2]]]`. `None` if the value is not a list of accesses (see
/// [`crate::transactions::Access`]).
fn transaction(value: &Value) -> Option<String> {
    let access = |access: &Value| {
        let [Value::String(what), key, value] = &access.as_array()?[..] else { return None };
        let is_access = ["append", "r", "w", "scan"].contains(&&**what);
        is_access.then(|| format!("[:{what} {} {}]", edn_of(key), edn_of(value)))
    };
    let accesses: Vec<String> = value.as_array()?.iter().map(access).collect::<Option<_>>()?;
    (!accesses.is_empty()).then(|| format!("[{}]", accesses.join(" ")))
}

/// A value as EDN.
pub(super) fn edn_of(value: &Value) -> String {
    let joined = |items: Vec<String>, with: &str| items.join(with);
    match value {
        Value::Null => "nil".to_owned(),
        Value::Array(items) => format!("[{}]", joined(items.iter().map(edn_of).collect(), " ")),
        Value::Object(fields) => {
            let is_word = |key: &str| !key.is_empty() && key.chars().all(|c| c.is_alphanumeric() || "_-.".contains(c));
            let key = |key: &str| if is_word(key) { format!(":{key}") } else { Value::from(key).to_string() };
            let fields = fields.iter().map(|(name, value)| format!("{} {}", key(name), edn_of(value)));
            format!("{{{}}}", joined(fields.collect(), ", "))
        }
        // Strings and numbers are as in JSON.
        other => other.to_string(),
    }
}
