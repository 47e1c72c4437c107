//! Events, paired into operations.
//!
//! The checkers get *positions* in place of times: the offset of an event in the file, plus [`START`].

use serde::Serialize;

use super::syntax::{self, Place};
use super::{Model, Value, write};
use crate::hash::FixedMap;
use crate::lines::{self, Ended, Line};
use crate::violation::seconds;
use crate::{Operation, Outcome, ParseError};

/// The position of the file's first byte. The operations that make the initial state come before it.
pub(super) const START: u64 = 1 << 32;

/// The process of those operations.
pub(super) const INITIAL_PROCESS: u32 = u32::MAX;

/// A parsed history, in which each invocation is paired with its completion.
#[derive(Clone, Debug, Default)]
pub struct History {
    pairs: Vec<Pair>,
    /// One for each event of a client, in order.
    marks: Vec<Mark>,
    /// The name of each process, by its number.
    processes: Vec<Value>,
    /// The number of events that are not operations of clients.
    skipped: usize,
    /// Whether the file has invocations, and not only completions.
    pub(super) has_invocations: bool,
    /// Whether it is that of a [`Recorder`](super::Recorder), and has no file.
    pub(super) is_recorded: bool,
}

/// The number of operations in a history with each outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// The total number of operations, which is the sum of `ok`, `failed` and `unknown`.
    pub operations: usize,
    /// Operations that completed with `:ok`.
    pub ok: usize,
    /// Operations that completed with `:fail`.
    pub failed: usize,
    /// Operations that completed with `:info`, or never completed.
    pub unknown: usize,
    /// Events that were not checked, because they belong to the nemesis or to an operation with a different `:model`.
    pub skipped: usize,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Mark {
    position: u64,
    pub line: u32,
    column: u32,
    pub time: Option<u64>,
}

#[derive(Clone, Debug)]
pub(super) struct Pair {
    pub process: u32,
    f: Box<str>,
    /// The position of the invocation; without one, just after the last completion of the process.
    pub invoked: u64,
    /// The invocation, or else a copy of the completion.
    invocation: Event,
    completion: Option<(Ended, Event)>,
}

#[derive(Clone, Debug)]
struct Event {
    position: u64,
    value: Value,
    /// A map of the fields that are not in every event.
    rest: Value,
}

/// An error in the event at a position.
pub(super) struct BadEvent(pub u64, pub String);

/// An operation, as a model reads it.
#[derive(Clone, Copy)]
pub(super) struct Call<'h> {
    pub pair: &'h Pair,
    /// The `:value` of the invocation.
    pub input: &'h Value,
    /// The `:value` of an `:ok`; otherwise `nil`.
    pub output: &'h Value,
}

impl<'h> Call<'h> {
    pub(super) fn f(&self) -> &'h str {
        &self.pair.f
    }

    /// A further field of the invocation or the completion.
    pub(super) fn field(&self, name: &str) -> Option<&'h Value> {
        let Pair { invocation, completion, .. } = self.pair;
        invocation.rest.field(name).or_else(|| completion.as_ref()?.1.rest.field(name))
    }

    /// The field `:key` of the invocation or the completion, unless it is `nil`.
    pub(super) fn key(&self) -> Option<&'h Value> {
        self.further_fields().find(|(name, key)| name.name() == Some("key") && !key.is_nil()).map(|(_, key)| key)
    }

    /// Whether the operation has `:final? true`.
    pub(super) fn is_final(&self) -> bool {
        self.field("final?") == Some(&Value::Bool(true))
    }

    /// The `:model` of an exported operation.
    pub(super) fn model(&self) -> Option<Model> {
        self.field("model").and_then(Value::name).and_then(Model::named)
    }

    /// The names and values of all further fields of both events.
    pub(super) fn further_fields(&self) -> impl Iterator<Item = &'h (Value, Value)> + use<'h> {
        let Pair { invocation, completion, .. } = self.pair;
        let events = [invocation].into_iter().chain(completion.iter().map(|(_, event)| event));
        events.flat_map(|event| if let Value::Map(fields) = &event.rest { &fields[..] } else { &[] })
    }

    pub(super) fn outcome(&self) -> Outcome<()> {
        match &self.pair.completion {
            Some((Ended::Ok, event)) => Outcome::Ok { at: event.position, ret: () },
            Some((Ended::Failed, event)) => Outcome::Failed { at: event.position },
            _ => Outcome::Unknown,
        }
    }

    /// The position of an `:ok`.
    pub(super) fn ok(&self) -> Option<u64> {
        self.outcome().ok_at()
    }

    /// The argument. Some clients choose it themselves, and report it only in the completion.
    pub(super) fn argument(&self) -> &'h Value {
        if self.input.is_nil() { self.output } else { self.input }
    }

    /// The number of events in the file, if it has invocations.
    pub(super) fn events(&self) -> usize {
        1 + usize::from(self.pair.completion.is_some())
    }

    /// An error in the invocation.
    pub(super) fn bad_input(&self, message: String) -> BadEvent {
        BadEvent(self.pair.invocation.position, message)
    }

    /// An error in the `:ok`, if there is one.
    pub(super) fn bad_output(&self, message: String) -> BadEvent {
        BadEvent(self.ok().unwrap_or(self.pair.invocation.position), message)
    }

    /// The error for a function that is none of `names`.
    pub(super) fn is_not(&self, names: &str) -> String {
        let found = if self.f().is_empty() { "none".to_owned() } else { format!("`:{}`", self.f()) };
        format!("expected `:f` to be {names}, found {found}")
    }
}

/// The operations of a model: `op` reads an invocation, and `ret` its `:ok`.
pub(super) fn operations<'h, O, R>(
    calls: &[Call<'h>],
    op: impl Fn(&Call<'h>) -> Result<O, String>,
    ret: impl Fn(&O, &Call<'h>) -> Result<R, String>,
) -> Result<Vec<Operation<O, R>>, BadEvent> {
    let mut operations = Vec::with_capacity(calls.len() + 1);
    for call in calls {
        let op = op(call).map_err(|message| call.bad_input(message))?;
        let outcome = match call.outcome() {
            Outcome::Ok { at, .. } => Outcome::Ok { at, ret: ret(&op, call).map_err(|why| call.bad_output(why))? },
            Outcome::Failed { at } => Outcome::Failed { at },
            Outcome::Unknown => Outcome::Unknown,
        };
        operations.push(Operation { process: call.pair.process, op, invoked: call.pair.invoked, outcome });
    }
    Ok(operations)
}

/// The history so far, and the state of each process.
#[derive(Default)]
pub(super) struct Pairing {
    pub history: History,
    current: FixedMap<Value, ProcessState>,
}

struct ProcessState {
    number: u32,
    /// The index of its open operation.
    open: Option<usize>,
    /// The earliest position of its next invocation.
    idle_from: u64,
}

/// The fields of an event, as the file has them.
#[derive(Default)]
struct Fields {
    kind: Value,
    process: Value,
    f: Value,
    time: Value,
    value: Value,
    rest: Vec<(Value, Value)>,
}

impl Fields {
    fn of(event: Value) -> Result<Fields, String> {
        let event = if let Value::Tagged(record) = event { record.1 } else { event };
        let Value::Map(all) = event else { return Err(event.is_not("an event: a map with `:type`")) };
        let mut fields = Fields::default();
        for (key, field) in all {
            match key.name() {
                Some("type") => fields.kind = field,
                Some("process") => fields.process = field,
                Some("f") => fields.f = field,
                Some("time") => fields.time = field,
                Some("value") => fields.value = field,
                Some("index" | "error" | "exception") => {}
                _ => fields.rest.push((key, field)),
            }
        }
        Ok(fields)
    }
}

impl Pairing {
    /// Adds the next event of the file.
    pub(super) fn add(&mut self, place: Place, event: Value) -> Result<(), String> {
        let Pairing { history, current } = self;
        let Fields { kind, process: name, f, time, value, rest } = Fields::of(event)?;
        let ended = match kind.name() {
            Some("invoke") => None,
            Some("ok") => Some(Ended::Ok),
            Some("fail") => Some(Ended::Failed),
            Some("info") => Some(Ended::Unknown),
            _ => return Err(kind.is_not("`:type` to be `:invoke`, `:ok`, `:fail` or `:info`")),
        };
        if name.name() == Some("nemesis") {
            history.skipped += 1;
            return Ok(());
        }
        let f: Box<str> = if f.is_nil() { "".into() } else { f.name().map_or_else(|| f.to_string().into(), Box::from) };
        let position = START + place.offset as u64;
        let line = place.line as u32;
        let column = place.column as u32;
        history.marks.push(Mark { position, line, column, time: time.natural().ok() });
        let event = Event { position, value, rest: Value::Map(rest.into()) };
        let process = current.entry(name.clone()).or_insert_with(|| {
            history.processes.push(name.clone());
            ProcessState { number: history.processes.len() as u32 - 1, open: None, idle_from: START - 1 }
        });
        match (ended, process.open.take()) {
            (None, Some(open)) => {
                let since = history.place(history.pairs[open].invoked);
                return Err(format!(
                    "process {} invokes an operation while its operation from {since} is open; give concurrent \
                     operations different `:process`es",
                    name.short()
                ));
            }
            (None, None) => {
                history.has_invocations = true;
                process.open = Some(history.pairs.len());
                let process = process.number;
                history.pairs.push(Pair { process, f, invoked: position, invocation: event, completion: None });
            }
            (Some(ended), Some(open)) => {
                history.check_completion(&history.pairs[open], &f, &event)?;
                history.pairs[open].completion = Some((ended, event));
            }
            (Some(ended), None) => {
                let invocation = event.clone();
                let completion = Some((ended, event));
                history.pairs.push(Pair {
                    process: process.number,
                    f,
                    invoked: process.idle_from,
                    invocation,
                    completion,
                });
            }
        }
        process.idle_from = position + 1;
        // The operation may still take effect, so what follows under this name is not in its session.
        if ended == Some(Ended::Unknown) {
            current.remove(&name);
        }
        Ok(())
    }

    /// A file has no invocations at all, or one for each completion of a client.
    fn finish(self) -> Result<History, ParseError> {
        let mut history = self.history;
        if history.has_invocations {
            let is_alone = |pair: &mut Pair| pair.invoked != pair.invocation.position;
            for pair in history.pairs.extract_if(.., is_alone).collect::<Vec<_>>() {
                // As in Jepsen, a process that is not a number may report events, as the nemesis does.
                let is_named = history.processes[pair.process as usize].name().is_some();
                if !is_named || !matches!(pair.completion, Some((Ended::Unknown, _))) {
                    let message = "a completion without an invocation".to_owned();
                    return Err(history.error(BadEvent(pair.invocation.position, message)));
                }
                history.skipped += 1;
            }
        }
        Ok(history)
    }
}

impl History {
    /// Parses a history in any of the supported [formats](super), and pairs invocations with completions. This takes
    /// linear time.
    ///
    /// # Errors
    ///
    /// Fails at a syntax error, a value that is not an event, an invocation by a process that already has an open
    /// operation, or a completion that does not match an invocation.
    pub fn parse(text: &str) -> Result<History, ParseError> {
        let first = text.trim_start().lines().next().and_then(|line| line.parse::<Value>().ok());
        if first.is_some_and(|first| first.field("invoked_ns").is_some() && first.field("type").is_none()) {
            return History::of_lines(text);
        }
        let mut pairing = Pairing::default();
        syntax::events(text, &mut |place, event| pairing.add(place, event).map_err(|why| place.error(why)))?;
        pairing.finish()
    }

    /// Checks that a completion has the function and the key of its invocation, as far as both have them.
    fn check_completion(&self, open: &Pair, f: &str, completion: &Event) -> Result<(), String> {
        if !f.is_empty() && !open.f.is_empty() && *f != *open.f {
            let since = self.place(open.invoked);
            return Err(format!("expected the completion of `:{}` from {since}, found `:{f}`", open.f));
        }
        match (open.invocation.rest.field("key"), completion.rest.field("key")) {
            (Some(key), Some(other)) if key != other && !key.is_nil() => {
                Err(other.is_not(&format!("the `:key` `{}` of the invocation", key.short())))
            }
            _ => Ok(()),
        }
    }

    /// The history in a file of [`Line`]s. Each event has the place of its line.
    fn of_lines(text: &str) -> Result<History, ParseError> {
        let lines = lines::from_json(text)?;
        let numbers = (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()).map(|(number, _)| number);
        let numbers: Vec<u32> = numbers.collect();
        let mut history = History::parse(&write(&lines))?;
        for (mark, (op, _)) in history.marks.iter_mut().zip(write::order(&write::renumbered(&lines))) {
            mark.line = numbers[op];
        }
        Ok(history)
    }

    /// Converts the history into operations for [`linearizable::check`](crate::linearizable::check), so that it can be
    /// checked against a custom model. `op` parses the `:f` and `:value` of an invocation, and `ret` parses the
    /// `:value` of its `:ok`. The times of the operations are positions in the file, which [`History::place`] converts
    /// to line numbers.
    ///
    /// # Errors
    ///
    /// Returns the first error from `op` or `ret`, with the location of its event.
    pub fn operations<O, R>(
        &self,
        op: impl Fn(&str, &Value) -> Result<O, String>,
        ret: impl Fn(&O, &Value) -> Result<R, String>,
    ) -> Result<Vec<Operation<O, R>>, ParseError> {
        operations(&self.calls(), |call| op(call.f(), call.input), |op, call| ret(op, call.output))
            .map_err(|bad| self.error(bad))
    }

    /// Returns the operations of an exported history. This is the inverse of [`write()`].
    ///
    /// # Errors
    ///
    /// Fails at the first operation that was not written by [`write()`].
    pub fn lines(&self) -> Result<Vec<Line>, ParseError> {
        let line = |call: &Call<'_>| {
            let text = |name| match call.field(name) {
                Some(Value::String(text) | Value::Keyword(text)) => Some(text.to_string()),
                _ => None,
            };
            let Pair { process, invoked, completion, .. } = call.pair;
            Some(Line {
                process: self.processes[*process as usize].natural().ok()?.try_into().ok()?,
                node: text("node")?,
                kind: call.f().to_owned(),
                model: text("model"),
                level: text("level"),
                key: call.key().map(Value::to_json),
                argument: call.input.to_json(),
                input: text("input")?,
                outcome: completion.as_ref().map(|(ended, _)| *ended),
                result: call.ok().map(|_| call.output.to_json()).unwrap_or_default(),
                output: text("output"),
                invoked_ns: self.mark(*invoked)?.time?,
                ended_ns: completion.as_ref().and_then(|(_, event)| self.mark(event.position)?.time),
            })
        };
        let foreign = "expected an exported operation, with `:process`, `:time`, `:node` and `:input`";
        self.calls().iter().map(|call| line(call).ok_or_else(|| self.error(call.bad_input(foreign.into())))).collect()
    }

    /// Describes a position in the file, as in `line 7`, or `line 1:95` if several events share a line.
    pub fn place(&self, position: u64) -> String {
        let Some(index) = self.index(position) else { return "the start".to_owned() };
        let Mark { line, column, time, .. } = self.marks[index];
        if self.is_recorded
            && let Some(time) = time
        {
            return seconds(time);
        }
        let before = index.checked_sub(1).map(|before| self.marks[before]);
        let is_shared = before.is_some_and(|before| before.line == line && before.column != column);
        if is_shared { format!("line {line}:{column}") } else { format!("line {line}") }
    }

    /// The place with the event's `:time`, if it has one: `line 7 at 0.000000120s`.
    pub(super) fn moment(&self, position: u64) -> String {
        match self.mark(position).and_then(|mark| mark.time) {
            Some(time) if !self.is_recorded => format!("{} at {}", self.place(position), seconds(time)),
            _ => self.place(position),
        }
    }

    /// The recorded event with this number, from 1: `the event at 0.000000120s`.
    pub(super) fn event(&self, number: usize) -> String {
        format!("the event at {}", self.place(self.marks[number - 1].position))
    }

    /// The number of the operation that is invoked at a position.
    pub(super) fn invocation_at(&self, position: u64) -> Option<usize> {
        self.pairs.iter().position(|pair| pair.invoked == position)
    }

    /// The number of the last event at or before a position.
    pub(super) fn index(&self, position: u64) -> Option<usize> {
        self.marks.partition_point(|mark| mark.position <= position).checked_sub(1)
    }

    /// The position of the first event whose `:time` is less than that of the event before it.
    pub(super) fn first_step_back(&self) -> Option<u64> {
        let steps_back = |pair: &&[Mark]| pair[0].time.zip(pair[1].time).is_some_and(|(before, time)| time < before);
        self.marks.windows(2).find(steps_back).map(|pair| pair[1].position)
    }

    pub(super) fn mark(&self, position: u64) -> Option<Mark> {
        self.index(position).map(|index| self.marks[index])
    }

    pub(super) fn error(&self, BadEvent(position, message): BadEvent) -> ParseError {
        let (line, column) = self.mark(position).map_or((1, 1), |mark| (mark.line as usize, mark.column as usize));
        ParseError { line, column, message }
    }

    /// The name of a process in explanations. The process of the initial state has no number in the file.
    pub(super) fn process(&self, number: u32) -> String {
        match self.processes.get(number as usize) {
            Some(Value::Seq(name)) if self.is_recorded => name[0].to_string(),
            Some(Value::Nil) => "the process".to_owned(),
            Some(name) => format!("process {}", name.short()),
            None => "initially".to_owned(),
        }
    }

    pub(super) fn calls(&self) -> Vec<Call<'_>> {
        fn call(pair: &Pair) -> Call<'_> {
            let output = match &pair.completion {
                Some((Ended::Ok, event)) => &event.value,
                _ => &Value::Nil,
            };
            Call { pair, input: &pair.invocation.value, output }
        }
        self.pairs.iter().map(call).collect()
    }

    /// The counts of `calls`. `left_out` is the number of events of the other operations.
    pub(super) fn counts(&self, calls: &[Call<'_>], left_out: usize) -> Counts {
        let ok = calls.iter().filter(|call| call.ok().is_some()).count();
        let unknown = calls.iter().filter(|call| call.outcome() == Outcome::Unknown).count();
        let operations = calls.len();
        Counts { operations, ok, failed: operations - ok - unknown, unknown, skipped: self.skipped + left_out }
    }
}
