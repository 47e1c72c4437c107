//! Builds a history event by event, and pairs each completion with the open invocation of its process.
//!
//! A file may also have only completions. Each operation is then assumed to begin as soon as its process is idle.

use super::{BadEvent, Completion, Event, History, Location, Pair, START};
use crate::ParseError;
use crate::hash::FixedMap;
use crate::jepsen::syntax::Place;
use crate::jepsen::{Value, write};
use crate::lines::Ended;
use crate::meaning::Meaning;

/// The functions with which Jepsen's nemeses end their faults.
const HEALS: [&str; 4] = ["stop", "stop-partition", "heal", "resume"];

/// The history so far, and the state of each process.
#[derive(Default)]
pub(in crate::jepsen) struct Pairing {
    pub history: History,
    /// The state of each process, by its `:process`.
    processes: FixedMap<Value, ProcessState>,
}

struct ProcessState {
    number: u32,
    /// The index of its open operation.
    open: Option<usize>,
    /// The earliest position of its next invocation.
    idle_from: u64,
}

/// The `:type` of an event.
#[derive(Clone, Copy, PartialEq)]
enum EventType {
    Invocation,
    Completion(Ended),
}

impl EventType {
    fn parse(kind: &Value) -> Result<EventType, String> {
        match kind.name() {
            Some("invoke") => Ok(EventType::Invocation),
            Some("ok") => Ok(EventType::Completion(Ended::Ok)),
            Some("fail") => Ok(EventType::Completion(Ended::Failed)),
            Some("info") => Ok(EventType::Completion(Ended::Unknown)),
            _ => Err(kind.expected("`:type` to be `:invoke`, `:ok`, `:fail` or `:info`")),
        }
    }
}

/// The fields of an event, as the file has them.
#[derive(Default)]
struct Fields {
    kind: Value,
    process: Value,
    f: Value,
    time: Value,
    index: Value,
    value: Option<Value>,
    rest: Vec<(Value, Value)>,
}

impl Fields {
    fn parse(event: Value) -> Result<Fields, String> {
        // Clojure prints a record as a map with a tag.
        let event = if let Value::Tagged(record) = event { record.1 } else { event };
        let Value::Map(all) = event else { return Err(event.expected("an event: a map with `:type`")) };

        if let Some(name) = repeated_name(&all) {
            return Err(format!("the event has the field `{name}` twice"));
        }

        let mut fields = Fields::default();
        for (key, field) in all {
            match key.name() {
                Some("type") => fields.kind = field,
                Some("process") => fields.process = field,
                Some("f") => fields.f = field,
                Some("time") => fields.time = field,
                Some("index") => fields.index = field,
                Some("value") => fields.value = Some(field),
                _ => fields.rest.push((key, field)),
            }
        }

        // An export has adapted this completion to Jepsen's conventions.
        if let Some(index) = fields.rest.iter().position(|(key, _)| key.name() == Some(write::RESULT)) {
            fields.kind = Value::Keyword("ok".into());
            fields.value = Some(fields.rest.remove(index).1);
        }
        Ok(fields)
    }
}

/// A name that two fields have in different spellings, such as `:value` and `"value"`.
fn repeated_name(fields: &[(Value, Value)]) -> Option<&str> {
    let mut names = Vec::from_iter(fields.iter().filter_map(|(key, _)| key.name()));
    names.sort_unstable();
    names.windows(2).find(|two| two[0] == two[1]).map(|two| two[0])
}

impl Pairing {
    /// Adds the next event of the file.
    pub(in crate::jepsen) fn add(&mut self, place: Place, event: Value) -> Result<(), String> {
        let Pairing { history, processes } = self;
        let Fields { kind, process: name, f, time, index, value, mut rest } = Fields::parse(event)?;
        let kind = EventType::parse(&kind)?;
        let position = START + place.offset as u64;
        if name.name() == Some("nemesis") {
            history.skipped += 1;
            history.healed = f.name().is_some_and(|f| HEALS.contains(&f)).then_some(position);
            return Ok(());
        }

        history.times.add(position, &time);
        history.indexes.add(position, &index);
        let time = time.natural().ok();
        history.locations.push(Location { position, line: place.line as u32, column: place.column as u32, time });

        let f: Box<str> = if f.is_nil() { Box::default() } else { f.to_plain_text().into() };
        // The reason for a failure does not matter. In any other event, such a field is noted as ignored.
        if matches!(kind, EventType::Completion(Ended::Failed | Ended::Unknown)) {
            rest.retain(|(key, _)| !matches!(key.name(), Some("error" | "exception")));
        }
        let has_value = value.is_some();
        let event = Event { position, value: value.unwrap_or_default(), rest: Value::Map(rest.into()) };
        let process = processes.entry(name.clone()).or_insert_with(|| history.add_process(&name));
        let pair = process.open.unwrap_or(history.pairs.len());
        match kind {
            EventType::Invocation => history.add_invocation(process, f, event)?,
            EventType::Completion(ended) => history.add_completion(process, f, Completion { ended, event })?,
        }
        history.pairs[pair].has_value |= has_value;
        process.idle_from = position + 1;

        // An unknown operation may still take effect, so later events with this name belong to a new process.
        if kind == EventType::Completion(Ended::Unknown) {
            processes.remove(&name);
        }
        Ok(())
    }

    /// Returns the history, after checking that either all completions of clients have an invocation or none has.
    pub(super) fn finish(self) -> Result<History, ParseError> {
        let mut history = self.history;
        if !history.has_invocations {
            return Ok(history);
        }

        let unpaired: Vec<Pair> = history.pairs.extract_if(.., |pair| !pair.has_invocation()).collect();
        for pair in unpaired {
            // As in Jepsen, a process that is not a number may report `:info` events, as the nemesis does.
            let is_named = history.processes[pair.process as usize].name().is_some();
            let is_info = matches!(pair.completion, Some(Completion { ended: Ended::Unknown, .. }));
            if !is_named || !is_info {
                let message = "a completion without an invocation".to_owned();
                return Err(history.error(BadEvent { position: pair.invocation.position, message }));
            }
            history.skipped += 1;
        }
        Ok(history)
    }
}

impl History {
    fn add_process(&mut self, name: &Value) -> ProcessState {
        let number = self.processes.len() as u32;
        self.processes.push(name.clone());
        // A new process has been idle since just before the first event of the file.
        ProcessState { number, open: None, idle_from: START - 1 }
    }

    fn add_invocation(&mut self, process: &mut ProcessState, f: Box<str>, invocation: Event) -> Result<(), String> {
        if let Some(open) = process.open.take() {
            let name = self.processes[process.number as usize].short();
            let since = self.place(self.pairs[open].invoked);
            return Err(format!(
                "process {name} invokes an operation while its operation from {since} is open; give concurrent \
                 operations different `:process`es"
            ));
        }

        self.has_invocations = true;
        process.open = Some(self.pairs.len());
        let invoked = invocation.position;
        self.pairs.push(Pair {
            process: process.number,
            meaning: Meaning::named(&f),
            has_value: false,
            f,
            invoked,
            invocation,
            completion: None,
        });
        Ok(())
    }

    fn add_completion(
        &mut self,
        process: &mut ProcessState,
        f: Box<str>,
        completion: Completion,
    ) -> Result<(), String> {
        if let Some(open) = process.open.take() {
            self.check_completion(&self.pairs[open], &f, &completion.event)?;
            self.pairs[open].completion = Some(completion);
        } else {
            // Assume that the file has only completions. If it has invocations too, `finish` deals with this pair.
            self.pairs.push(Pair {
                process: process.number,
                meaning: Meaning::named(&f),
                has_value: false,
                f,
                invoked: process.idle_from,
                invocation: completion.event.clone(),
                completion: Some(completion),
            });
        }
        Ok(())
    }

    /// Checks that a completion has the function and the key of its invocation, as far as both have them.
    fn check_completion(&self, open: &Pair, f: &str, completion: &Event) -> Result<(), String> {
        if !f.is_empty() && !open.f.is_empty() && *f != *open.f {
            let since = self.place(open.invoked);
            return Err(format!("expected the completion of `:{}` from {since}, found `:{f}`", open.f));
        }
        match (open.invocation.rest.field("key"), completion.rest.field("key")) {
            (Some(key), Some(other)) if key != other && !key.is_nil() => {
                Err(other.expected(&format!("the `:key` `{}` of the invocation", key.short())))
            }
            _ => Ok(()),
        }
    }
}
