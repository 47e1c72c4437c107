//! Jepsen's histories: a map for each invocation and for each completion, one after another or in a vector.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::Result;
use clojure_reader::edn::{self, Edn};
use sim::check::linearizable::Outcome;

use crate::base::exit::BadInput;

/// The operations of a history.
pub(crate) struct History {
    file: String,
    operations: Vec<Invoked>,
}

/// An operation as read from the file.
pub(crate) struct Invoked {
    /// The line of its invocation.
    line: usize,
    process: u32,
    at: u64,
    /// The map of the invocation.
    pub invoke: Edn<'static>,
    /// The time, the type and the map of the completion.
    ended: Option<(u64, String, Edn<'static>)>,
}

/// An operation of a model, with its time, process and outcome.
pub(crate) struct Read<R> {
    /// The process.
    pub process: u32,
    /// The time of the invocation.
    pub invoked: u64,
    /// The map of the invocation.
    pub invoke: Edn<'static>,
    /// The outcome, with the map of the completion.
    pub outcome: Outcome<R>,
}

/// The value of a key such as `:type`.
pub(crate) fn get<'a>(map: &'a Edn<'static>, key: &str) -> Option<&'a Edn<'static>> {
    match map {
        Edn::Map(entries) => {
            entries.iter().find(|(name, _)| matches!(name, Edn::Key(name) if *name == key)).map(|(_, value)| value)
        }
        // `#jepsen.history.Op{..}`
        Edn::Tagged(_, map) => get(map, key),
        _ => None,
    }
}

/// The name of a keyword or a string.
pub(crate) fn name(value: &Edn<'_>) -> Option<String> {
    match value {
        Edn::Key(name) | Edn::Str(name) | Edn::Symbol(name) => Some(name.trim_start_matches(':').to_owned()),
        _ => None,
    }
}

/// Reads a file.
///
/// # Errors
///
/// If the file is unreadable, is not EDN, or has values other than maps with `:type`.
pub(crate) fn read(file: &Path) -> Result<History> {
    let name = file.display().to_string();
    let text = fs::read_to_string(file)
        .map_err(|error| BadInput::error(format!("cannot read `{name}`: {error}"), "name a history in Jepsen's EDN"))?;
    let mut maps = Vec::new();
    let mut rest = &text[..];
    loop {
        rest = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        if rest.is_empty() {
            break;
        }
        let line = 1 + text[..text.len() - rest.len()].matches('\n').count();
        let (value, after) = edn::read(rest).map_err(|error| {
            // The reader counts from where it began.
            let line = line + error.line.unwrap_or(1) - 1;
            BadInput::error(format!("{name}:{line}: {:?}", error.code), "it must be EDN, as Jepsen writes it")
        })?;
        rest = after;
        match value.into_owned() {
            Edn::Vector(ref all) => maps.extend(all.iter().map(|value| (line, value.clone()))),
            value => maps.push((line, value)),
        }
    }
    paired(name, maps)
}

/// Pairs each invocation with the next completion of its process.
fn paired(file: String, maps: Vec<(usize, Edn<'static>)>) -> Result<History> {
    let mut history = History { file, operations: Vec::new() };
    let mut open: BTreeMap<Option<i64>, usize> = BTreeMap::new();
    for (index, (line, map)) in maps.into_iter().enumerate() {
        let number = |key: &str| match get(&map, key) {
            Some(Edn::Int(number)) => Some(*number),
            _ => None,
        };
        let Some(what) = get(&map, "type").and_then(name) else {
            return Err(history.wrong(line, "expected a map with `:type`"));
        };
        // The nemesis is no client.
        if get(&map, "process").is_some_and(|process| !matches!(process, Edn::Int(_))) {
            continue;
        }
        let process = number("process");
        let at = number("time").map_or(index as u64, |time| time as u64);
        if what == "invoke" {
            open.insert(process, history.operations.len());
            // Without processes nothing is known of the order.
            let (process, at) = process.map_or((index as u32, 0), |process| (process as u32, at));
            history.operations.push(Invoked { line, process, at, invoke: map, ended: None });
        } else if let Some(operation) = open.remove(&process) {
            history.operations[operation].ended = Some((at, what, map));
        } else {
            return Err(history.wrong(line, "a completion without an invocation"));
        }
    }
    Ok(history)
}

impl History {
    fn wrong(&self, line: usize, what: &str) -> anyhow::Error {
        let title = format!("{}:{line}: {what}", self.file);
        BadInput::error(title, "see the examples of `dst check-history --help` for what each model reads")
    }

    /// All operations, each as `model` reads it: from its invocation and the map of its completion.
    ///
    /// # Errors
    ///
    /// The error of `model` for an unknown operation.
    pub(crate) fn read<T>(&self, model: impl Fn(&Read<Edn<'static>>) -> Result<T, String>) -> Result<Vec<T>> {
        let read = |operation: &Invoked| {
            let outcome = match &operation.ended {
                Some((at, what, map)) if what == "ok" => Outcome::Ok { at: *at, ret: map.clone() },
                Some((at, what, _)) if what == "fail" => Outcome::Failed { at: *at },
                _ => Outcome::Unknown,
            };
            let Invoked { line, process, at, ref invoke, .. } = *operation;
            model(&Read { process, invoked: at, invoke: invoke.clone(), outcome })
                .map_err(|what| self.wrong(line, &what))
        };
        self.operations.iter().map(read).collect()
    }
}
