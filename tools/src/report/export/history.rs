//! Writes and reads client histories in the formats of other checkers.
//!
//! JSON lines have an operation a line. Jepsen's EDN has two maps for it, `:invoke` and `:ok`, `:fail` or `:info`, in
//! order of time; `:value` is data, and `:input` and `:output` are the texts that it was made from, so that nothing is
//! lost on the way back. Histories of Jepsen's own have no such texts.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use serde_json::Value;
use sim::history::{Ended, Line};

use super::value;
use crate::base::exit::BadInput;

/// Whether a file is a history, by its name.
pub(crate) fn is_history(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "edn" || extension == "jsonl")
}

fn is_edn(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "edn")
}

/// Serializes a history in the format that the file's extension names.
pub(crate) fn serialize(lines: &[Line], file: &Path) -> String {
    if is_edn(file) {
        edn(lines)
    } else {
        lines.iter().map(|line| serde_json::json!(line).to_string() + "\n").collect()
    }
}

/// Reads a history in the format that the name of the file says.
///
/// # Errors
///
/// If the file is unreadable or malformed. The error has the line and the column.
pub(crate) fn read(file: &Path) -> Result<Vec<Line>> {
    let name = file.display();
    let text = fs::read_to_string(file).with_context(|| format!("cannot read `{name}`"));
    let text = text.map_err(|error| BadInput::error(format!("{error:#}"), "name a history that `dst export` wrote"))?;
    let lines = if is_edn(file) { from_edn(&text) } else { from_json(&text) };
    lines.map_err(|ParseError { line, column, what }| {
        BadInput::error(
            format!("{name}:{line}:{column}: {what}"),
            "it must be a history as `dst export --history` writes it",
        )
    })
}

/// Numbers processes as Jepsen does: client `i` of `n` is process `i`, and after each unknown outcome a new one, `n`
/// further on.
pub(crate) fn renumbered(lines: &[Line]) -> Vec<Line> {
    let mut clients: Vec<&str> = lines.iter().map(|line| &*line.node).collect();
    clients.sort_unstable();
    clients.dedup();
    let mut lost = vec![0; clients.len()];
    let number = |line: &Line| {
        let client = clients.binary_search(&&*line.node).unwrap_or(0);
        let process = (client + lost[client] * clients.len()) as u32;
        lost[client] += usize::from(matches!(line.outcome, None | Some(Ended::Unknown)));
        Line { process, ..line.clone() }
    };
    lines.iter().map(number).collect()
}

// ---- writing EDN -----------------------------------------------------------------------------------------------

fn edn(lines: &[Line]) -> String {
    let invocations = lines.iter().enumerate().map(|(op, line)| (line.invoked_ns, false, op));
    let ends = lines.iter().enumerate().filter_map(|(op, line)| Some((line.ended_ns?, true, op)));
    let mut moments: Vec<_> = invocations.chain(ends).collect();
    // At equal times invocations come first, so the operations count as concurrent: the weaker claim.
    moments.sort_unstable();
    let (mut out, mut index) = (String::new(), 0);
    let mut under_way: BTreeMap<u32, usize> = BTreeMap::new();
    let mut put = |op: usize, is_end: bool| {
        out += &moment(&lines[op], index, is_end);
        index += 1;
    };
    for (_, is_end, op) in moments {
        // A process has one operation at a time: the last one ends before the next one begins, if at the same moment.
        let last = under_way.remove(&lines[op].process);
        if !is_end {
            last.into_iter().filter(|last| lines[*last].ended_ns.is_some()).for_each(|last| put(last, true));
            under_way.insert(lines[op].process, op);
            put(op, false);
        } else if last == Some(op) {
            put(op, true);
        } else if let Some(last) = last {
            // This response was already written, before the process's current invocation.
            under_way.insert(lines[op].process, last);
        }
    }
    out
}

/// `{:index 0, :time 500, :type :invoke, :process 3, :f :put, :value {:key "k"}, :node "client-3", :input "Put { key:
/// \"k\" }"}`
fn moment(line: &Line, index: usize, is_end: bool) -> String {
    let Line { process, kind, node, input, output, .. } = line;
    let (at, what, key, text) = match (is_end, line.outcome) {
        (false, _) => (line.invoked_ns, "invoke", "input", input),
        (true, Some(Ended::Ok)) => (line.ended_ns.unwrap_or(0), "ok", "output", output.as_ref().unwrap_or(input)),
        (true, Some(Ended::Failed)) => (line.ended_ns.unwrap_or(0), "fail", "input", input),
        (true, _) => (line.ended_ns.unwrap_or(0), "info", "input", input),
    };
    let value = value::parse(text);
    let value = transaction(&value).unwrap_or_else(|| edn_of(&value));
    let (node, text) = (Value::from(&**node), Value::from(&**text));
    format!(
        "{{:index {index}, :time {at}, :type :{what}, :process {process}, :f :{kind}, :value {value}, :node {node}, :{key} {text}}}\n"
    )
}

/// What Elle reads: `[[:append 3 1] [:r 4 [1 2]]]`. `None` if the value is not a list of accesses (see
/// [`sim::check::transactions::Access`]).
fn transaction(value: &Value) -> Option<String> {
    let access = |access: &Value| {
        let [Value::String(what), key, value] = &access.as_array()?[..] else { return None };
        let is_access = ["append", "r", "w", "scan"].contains(&&**what);
        is_access.then(|| format!("[:{what} {} {}]", edn_of(key), edn_of(value)))
    };
    let accesses: Vec<String> = value.as_array()?.iter().map(access).collect::<Option<_>>()?;
    (!accesses.is_empty()).then(|| format!("[{}]", accesses.join(" ")))
}

fn edn_of(value: &Value) -> String {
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

// ---- reading ---------------------------------------------------------------------------------------------------

/// A syntax error. Lines and columns count from 1.
#[derive(Debug, PartialEq)]
struct ParseError {
    line: usize,
    column: usize,
    what: String,
}

fn from_json(text: &str) -> Result<Vec<Line>, ParseError> {
    let numbered = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    let read = |(place, line): (usize, &str)| {
        serde_json::from_str(line).map_err(|error| {
            let what = error.to_string();
            let what = what.split(" at line ").next().unwrap_or_default().to_owned();
            ParseError { line: place + 1, column: error.column().max(1), what }
        })
    };
    numbered.map(read).collect()
}

fn from_edn(text: &str) -> Result<Vec<Line>, ParseError> {
    let mut edn = Edn { text, at: 0 };
    let mut lines: Vec<Line> = Vec::new();
    let mut under_way: BTreeMap<u32, usize> = BTreeMap::new();
    // The whole history may be one vector.
    let is_vector = edn.eat('[');
    while !(edn.is_at_end() || is_vector && edn.eat(']')) {
        let at = edn.at;
        let Value::Object(op) = edn.value()? else { return Err(edn.error(at, "expected an operation: a map")) };
        let number = |key: &str| {
            let found = op.get(key).and_then(Value::as_u64);
            found
                .ok_or_else(|| edn.error(at, &format!("expected `:{key}` with a number, 0 or more, in this operation")))
        };
        let text = |key: &str| op.get(key).and_then(Value::as_str).map(str::to_owned);
        let shown = |key: &str| text(key).unwrap_or_else(|| op.get("value").unwrap_or(&Value::Null).to_string());
        if op.get("process").is_some_and(Value::is_string) {
            // Jepsen's nemesis is no client.
            continue;
        }
        let process = number("process")? as u32;
        let outcome = match text("type").as_deref() {
            Some("invoke") => {
                under_way.insert(process, lines.len());
                lines.push(Line {
                    process,
                    node: text("node").unwrap_or_else(|| format!("process {process}")),
                    kind: text("f")
                        .ok_or_else(|| edn.error(at, "expected `:f`, what the operation is, in this operation"))?,
                    input: shown("input"),
                    outcome: None,
                    output: None,
                    invoked_ns: number("time")?,
                    ended_ns: None,
                });
                continue;
            }
            Some("ok") => Ended::Ok,
            Some("fail") => Ended::Failed,
            Some("info") => Ended::Unknown,
            _ => {
                return Err(
                    edn.error(at, "expected `:type` with `:invoke`, `:ok`, `:fail` or `:info` in this operation")
                );
            }
        };
        let Some(op) = under_way.remove(&process) else {
            return Err(edn.error(at, &format!("process {process} ends an operation that it did not begin")));
        };
        lines[op].outcome = Some(outcome);
        lines[op].ended_ns = Some(number("time")?);
        lines[op].output = (outcome == Ended::Ok).then(|| shown("output"));
    }
    Ok(lines)
}

/// The part of EDN that histories consist of. Keywords become strings.
struct Edn<'a> {
    text: &'a str,
    at: usize,
}

impl Edn<'_> {
    fn error(&self, at: usize, what: &str) -> ParseError {
        let before = &self.text[..at];
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
        ParseError { line, column, what: what.to_owned() }
    }

    /// Skips space, commas and comments.
    fn skip(&mut self) {
        loop {
            let rest = &self.text[self.at..];
            let token = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
            self.at += rest.len() - token.len();
            if !token.starts_with(';') {
                return;
            }
            self.at += token.find('\n').unwrap_or(token.len());
        }
    }

    fn is_at_end(&mut self) -> bool {
        self.skip();
        self.at == self.text.len()
    }

    fn eat(&mut self, token: char) -> bool {
        self.skip();
        let found = self.text[self.at..].starts_with(token);
        self.at += if found { token.len_utf8() } else { 0 };
        found
    }

    fn value(&mut self) -> Result<Value, ParseError> {
        self.skip();
        let begin = self.at;
        for (open, close) in [('[', ']'), ('(', ')')] {
            if self.eat(open) {
                let mut items = Vec::new();
                while !self.eat(close) {
                    items.push(self.value()?);
                }
                return Ok(Value::Array(items));
            }
        }
        if self.eat('{') {
            let mut fields = serde_json::Map::new();
            while !self.eat('}') {
                let key = self.value()?;
                let key = key.as_str().map_or_else(|| key.to_string(), str::to_owned);
                fields.insert(key, self.value()?);
            }
            return Ok(Value::Object(fields));
        }
        let rest = &self.text[begin..];
        if rest.starts_with('"') {
            // As in JSON.
            let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
            let found =
                strings.next().and_then(Result::ok).ok_or_else(|| self.error(begin, "a string that does not end"))?;
            self.at += strings.byte_offset();
            return Ok(Value::String(found));
        }
        let end = rest.find(|c: char| c.is_whitespace() || "[](){}\",;".contains(c)).unwrap_or(rest.len());
        let word = &rest[..end];
        self.at += end;
        match word {
            "" => Err(self.error(begin, "expected a value; the file may have been cut off")),
            "nil" => Ok(Value::Null),
            "true" | "false" => Ok(Value::Bool(word == "true")),
            _ if word.starts_with('#') => {
                Err(self.error(begin, &format!("a tagged value, `{word}`, is not known here")))
            }
            _ => Ok(match word.strip_prefix(':') {
                Some(keyword) => keyword.into(),
                None => serde_json::from_str::<serde_json::Number>(word).map_or_else(|_| word.into(), Value::Number),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(client: u32, input: &str, times: (u64, Option<u64>), outcome: Option<Ended>, output: Option<&str>) -> Line {
        Line {
            process: client,
            node: format!("client-{client}"),
            kind: "put".to_owned(),
            input: input.to_owned(),
            outcome,
            output: output.map(str::to_owned),
            invoked_ns: times.0,
            ended_ns: times.1,
        }
    }

    fn history() -> Vec<Line> {
        vec![
            line(0, r#"Put { key: "k", value: 1 }"#, (5, Some(10)), Some(Ended::Ok), Some("Done")),
            line(1, r#"Cas("k", None, "\"")"#, (5, Some(12)), Some(Ended::Unknown), None),
            line(0, "Get", (10, Some(20)), Some(Ended::Failed), None),
            line(1, "Get", (13, None), None, None),
            line(1, "Get", (14, Some(15)), Some(Ended::Ok), Some("Value(Some(1))")),
        ]
    }

    #[test]
    fn a_process_is_retired_when_an_outcome_is_unknown() {
        let processes: Vec<u32> = renumbered(&history()).iter().map(|line| line.process).collect();
        assert_eq!(processes, [0, 1, 0, 3, 5]);
    }

    #[test]
    fn the_edn_is_as_jepsen_has_it() {
        insta::assert_snapshot!("edn", edn(&renumbered(&history()[..3])));
    }

    #[test]
    fn both_formats_are_read_as_they_were_written() {
        let history = renumbered(&history()[..4]);
        assert_eq!(from_edn(&edn(&history)).unwrap(), history);
        assert_eq!(from_edn(&format!("; made by hand\n[{}]", edn(&history))).unwrap(), history);
        assert_eq!(from_json(&serialize(&history, Path::new("history.jsonl"))).unwrap(), history);
    }

    #[test]
    fn a_history_of_jepsens_own_is_read() {
        let text = "{:type :invoke, :f :read, :value nil, :process 0, :time 7, :index 0}\n\
                    {:type :info, :f :start, :process :nemesis, :time 8, :index 1}\n\
                    {:type :ok, :f :read, :value [[:r 1 nil]], :process 0, :time 9, :index 2}";
        let lines = from_edn(text).unwrap();
        assert_eq!(lines.len(), 1);
        assert_eq!((&*lines[0].kind, lines[0].output.as_deref()), ("read", Some(r#"[["r",1,null]]"#)));
    }

    #[test]
    fn what_is_wrong_is_named_with_its_place() {
        for (text, expected) in [
            (
                "{:type :invoke, :f :put, :process 0, :time 1}\n {:type :ok, :process 1, :time 2}",
                (2, 2, "process 1 ends an operation that it did not begin"),
            ),
            ("{:type :invoke, :f :put, :process 0, :time", (1, 43, "expected a value; the file may have been cut off")),
            ("{:type :invoke, :f \"put", (1, 20, "a string that does not end")),
            ("\n17", (2, 1, "expected an operation: a map")),
        ] {
            let (line, column, what) = expected;
            assert_eq!(from_edn(text).unwrap_err(), ParseError { line, column, what: what.to_owned() }, "{text}");
        }
        let ParseError { line, what, .. } = from_json("\n{\"process\": 1}").unwrap_err();
        assert_eq!((line, &*what), (2, "missing field `node`"));
    }
}
