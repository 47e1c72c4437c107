//! Encodes a run for the script of the HTML page: as JSON with an array for each field of the events, compressed with
//! gzip, in base64. `page/run.js` decodes it.
//!
//! The arrays, or *columns*, hold only numbers. Texts are stored once, in `strings`, and the columns refer to them by
//! index. The script depends on the names of all fields, and on the values that stand for "none".

use std::collections::BTreeMap;
use std::io::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use seedbed::history::Ended;
use seedbed::trace::{Kind, Message, Payload, Record};
use serde::Serialize;

use super::damage::Damage;
use super::narrative::diagram::Diagram;
use super::series::{self, Series};
use super::spans::{self, Span};
use super::{exchange, labels, losses};
use crate::base::text;
use crate::exec::recording::Recording;

/// The length limit of the result of an operation.
const MAX_OUTPUT_BYTES: usize = 500;

/// The index of a node, a string or an event that does not exist.
const NO_INDEX: i64 = -1;
/// The value of the column `message` for an event without a message. That column counts from 1.
const NO_MESSAGE: usize = 0;

/// The data of the page. In the columns from `at` to `message`, the i-th element belongs to the i-th event.
#[derive(Default, Serialize)]
struct Packed<'a> {
    nodes: &'a [String],
    /// The names of the kinds of record.
    kinds: Vec<&'static str>,
    has_programs: bool,
    /// When the run ended.
    end: u64,
    failure: Option<FailedAt>,
    diagram: Diagram,
    series: Vec<Series<'a>>,
    /// A caption for each crash that has lost data.
    losses: Vec<Caption>,
    /// Nanoseconds since the event before.
    at: Vec<u64>,
    /// The index in `nodes`, or [`NO_INDEX`].
    node: Vec<i64>,
    /// The index in `kinds`.
    kind: Vec<u8>,
    /// The index in `strings` of the event's text, or [`NO_INDEX`]. The text of a message is in `messages`, so for a
    /// message this is only the reason why it was lost.
    text: Vec<i64>,
    /// The index in `strings` of the name of a protocol event, or [`NO_INDEX`].
    name: Vec<i64>,
    /// The index in `messages` plus 1, or [`NO_MESSAGE`].
    message: Vec<usize>,
    /// For each event: the number of its causes, then the distance back to each cause. If event 9 has the causes 4
    /// and 8, it adds `2, 5, 1`.
    causes: Vec<u64>,
    messages: Messages,
    ops: Vec<Op>,
    spans: Vec<Span>,
    strings: Vec<&'a str>,
}

#[derive(Serialize)]
struct FailedAt {
    event: usize,
    at: u64,
    /// How many events led to it.
    causes: usize,
}

/// A text that is drawn beside an event.
#[derive(Serialize)]
struct Caption {
    event: usize,
    text: String,
}

/// The messages, with a column for each field. Nodes are indices in `nodes`, and texts are indices in `strings`.
#[derive(Default, Serialize)]
struct Messages {
    number: Vec<u64>,
    from: Vec<usize>,
    to: Vec<usize>,
    port: Vec<u16>,
    name: Vec<i64>,
    content: Vec<i64>,
    /// The index in `strings` of the label beside its arrow, or [`NO_INDEX`] for a segment without data.
    label: Vec<i64>,
}

/// An operation of a client.
#[derive(Serialize)]
struct Op {
    node: usize,
    from: u64,
    to: u64,
    text: String,
    outcome: Option<Ended>,
    /// Whether the operation fits no legal order, or is part of an isolation anomaly.
    blamed: bool,
    /// `lost` or `missed`, for a write that another operation does not reflect.
    fate: Option<&'static str>,
    /// Its number in the longest legal order of a history that is not linearizable.
    place: Option<usize>,
    /// Its linearization point: a time at which it may have taken effect. It has no meaning without a `place`.
    point: u64,
    /// Its invocation, or [`NO_INDEX`] if the page does not have it.
    event: i64,
}

/// A table of interned strings.
#[derive(Default)]
struct Strings<'a> {
    indices: BTreeMap<&'a str, i64>,
    all: Vec<&'a str>,
}

impl<'a> Strings<'a> {
    /// Returns the index of a string, and adds the string if it is new.
    fn intern(&mut self, text: &'a str) -> i64 {
        if let Some(&index) = self.indices.get(text) {
            return index;
        }
        let index = self.all.len() as i64;
        self.all.push(text);
        self.indices.insert(text, index);
        index
    }

    /// Like [`Strings::intern`], but returns [`NO_INDEX`] for `None`.
    fn intern_optional(&mut self, text: Option<&'a str>) -> i64 {
        match text {
            Some(text) => self.intern(text),
            None => NO_INDEX,
        }
    }
}

/// Packs a run, as base64.
pub(crate) fn pack(run: &Recording, diagram: Diagram) -> std::io::Result<String> {
    let labels = labels::by_message(run);
    let mut packer = Packer {
        run,
        labels: &labels,
        packed: overview(run, diagram),
        strings: Strings::default(),
        message_entries: BTreeMap::new(),
        previous_ns: 0,
    };
    for (event, record) in run.records.iter().enumerate() {
        packer.add_record(event, record);
    }
    let packed = Packed { strings: packer.strings.all, ..packer.packed };

    let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
    // The encoder is slow if it gets each token in a write of its own.
    gzip.write_all(&serde_json::to_vec(&packed)?)?;
    let compressed = gzip.finish()?;
    Ok(STANDARD.encode(compressed))
}

/// Fills in the fields that describe the run as a whole, and leaves the columns empty.
fn overview(run: &Recording, diagram: Diagram) -> Packed<'_> {
    let crashes = losses::crashes(run);
    let spans = spans::collect(run);
    Packed {
        nodes: &run.nodes,
        kinds: Kind::ALL.map(Kind::name).to_vec(),
        has_programs: run.has_programs(),
        end: run.report.virtual_ns,
        failure: locate_failure(run),
        diagram,
        series: series::collect(run),
        losses: crashes.iter().map(|crash| Caption { event: crash.summary, text: crash.caption() }).collect(),
        ops: operations(run),
        spans,
        ..Packed::default()
    }
}

fn locate_failure(run: &Recording) -> Option<FailedAt> {
    let failure = run.failure()?;
    let event = run.failed_at()?;
    let causes = run.causes_of(event).into_iter().filter(|is_cause| *is_cause).count();
    Some(FailedAt { event, at: failure.at_ns, causes })
}

/// Appends the records of a run to the columns of [`Packed`].
struct Packer<'a> {
    run: &'a Recording,
    /// The labels of TCP segments, by the numbers of their messages.
    labels: &'a BTreeMap<u64, String>,
    packed: Packed<'a>,
    strings: Strings<'a>,
    /// The value of the column `message` for each message so far, by the number of the message.
    message_entries: BTreeMap<u64, usize>,
    /// The time of the previous record.
    previous_ns: u64,
}

impl<'a> Packer<'a> {
    fn add_record(&mut self, event: usize, record: &'a Record) {
        // Times and causes are stored as differences, which compress better.
        self.packed.at.push(record.at_ns - self.previous_ns);
        self.previous_ns = record.at_ns;
        self.packed.causes.push(record.causes.len() as u64);
        self.packed.causes.extend(record.causes.iter().map(|cause| event as u64 - cause));

        let node = record.node.as_deref().and_then(|name| self.run.node(name));
        self.packed.node.push(node.map_or(NO_INDEX, |node| node as i64));
        let kind = Kind::ALL.iter().position(|kind| *kind == record.kind).unwrap_or(0);
        self.packed.kind.push(kind as u8);

        let text: Option<&str> = match &record.payload {
            Payload::Message(message) => message.lost.as_deref(),
            Payload::Poll(task) => Some(&task.spawned_at),
            _ => Some(&record.text),
        };
        self.packed.text.push(self.strings.intern_optional(text));
        let name = record.event().map(|emitted| emitted.name.as_str());
        self.packed.name.push(self.strings.intern_optional(name));

        let entry = match record.message() {
            Some(message) => self.intern_message(message),
            None => NO_MESSAGE,
        };
        self.packed.message.push(entry);
    }

    /// Returns the entry of a message, counted from 1. The sending and the arrival of a message share one entry.
    fn intern_message(&mut self, message: &'a Message) -> usize {
        if let Some(&entry) = self.message_entries.get(&message.number) {
            return entry;
        }
        let label = self.label(message);
        let columns = &mut self.packed.messages;
        columns.number.push(message.number);
        columns.from.push(message.from.node.index());
        columns.to.push(message.to.node.index());
        columns.port.push(message.to.port);
        columns.name.push(self.strings.intern(&message.name));
        columns.content.push(self.strings.intern(&message.content));
        columns.label.push(self.strings.intern_optional(label));

        let entry = columns.number.len();
        self.message_entries.insert(message.number, entry);
        entry
    }

    fn label(&self, message: &'a Message) -> Option<&'a str> {
        if self.run.has_programs() && exchange::is_control(message) {
            return None;
        }
        Some(self.labels.get(&message.number).unwrap_or(&message.name).as_str())
    }
}

/// The operations of the clients, with what the failed check says about each.
fn operations(run: &Recording) -> Vec<Op> {
    let damage = Damage::find(run);
    let placements = placements(run);
    let cycle = match run.failure().and_then(|failure| failure.cycle()) {
        Some(cycle) => cycle.transactions.as_slice(),
        None => &[],
    };
    // The history does not name the events of its operations, so each invocation is found by its time and its node.
    let mut events_by_time_and_node = BTreeMap::new();
    for (event, record) in run.records.iter().enumerate().filter(|(_, record)| exchange::is_invocation(record)) {
        events_by_time_and_node.entry((record.at_ns, record.node.as_deref())).or_insert(event);
    }

    let mut ops = Vec::new();
    for (index, line) in run.report.history.iter().flatten().enumerate() {
        let Some(node) = run.node(&line.node) else { continue };
        let invocation = events_by_time_and_node.get(&(line.invoked_ns, Some(line.node.as_str())));
        let text = match &line.output {
            Some(output) => format!("{} → {}", line.input, text::clipped(MAX_OUTPUT_BYTES, output)),
            None => line.input.clone(),
        };

        let placement = placements.get(&(line.process, line.invoked_ns));
        let is_illegal = placement.is_some_and(|placement| placement.place.is_none());
        let is_in_cycle = cycle.iter().any(|txn| txn.process == line.process && txn.invoked_ns == line.invoked_ns);
        let misses_write = damage.as_ref().is_some_and(|damage| damage.missed_by == index);
        let fate = match &damage {
            Some(damage) if damage.writes.binary_search(&index).is_ok() => Some(damage.fate()),
            _ => None,
        };

        ops.push(Op {
            node,
            from: line.invoked_ns,
            to: line.ended_ns.unwrap_or(run.report.virtual_ns),
            text,
            outcome: line.outcome,
            blamed: is_illegal || is_in_cycle || misses_write,
            fate,
            place: placement.and_then(|placement| placement.place),
            point: placement.map_or(0, |placement| placement.point_ns),
            event: invocation.map_or(NO_INDEX, |&event| event as i64),
        });
    }
    ops
}

/// Where the linearizability checker has put an operation.
struct Placement {
    /// Its place in the longest legal order, or `None` if it does not fit.
    place: Option<usize>,
    /// Its linearization point.
    point_ns: u64,
}

/// The placements of the operations in a violation of linearizability, by process and time of invocation.
fn placements(run: &Recording) -> BTreeMap<(u32, u64), Placement> {
    let mut placements = BTreeMap::new();
    let Some(explanation) = run.failure().and_then(|failure| failure.linearization()) else { return placements };
    let mut point_ns = 0;
    for step in &explanation.operations {
        // Each operation takes effect as early as possible: after its invocation and after its predecessor.
        point_ns = step.invoked_ns.max(point_ns);
        placements.insert((step.process, step.invoked_ns), Placement { place: step.place, point_ns });
    }
    placements
}
