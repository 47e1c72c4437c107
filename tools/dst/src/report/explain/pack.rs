//! Encodes a run for the script of the HTML page: as JSON with an array for each field of the events, compressed with
//! gzip, in base64. `page/run.js` decodes it.

use std::collections::BTreeMap;
use std::io::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use seedbed::history::{Ended, Line};
use seedbed::trace::{Kind, Payload};
use serde::Serialize;

use super::damage::Damage;
use super::spans::{self, Span};
use super::story::opening::Opening;
use super::story::times::with_short_durations;
use super::{exchange, labels, losses};
use crate::base::text;
use crate::exec::recording::Recording;

/// The data of the page. In the columns from `at` to `message`, the i-th element belongs to the i-th event.
#[derive(Default, Serialize)]
struct Packed<'a> {
    nodes: &'a [String],
    kinds: Vec<&'static str>,
    has_programs: bool,
    /// When the run ended.
    end: u64,
    failure: Option<FailedAt>,
    /// What the page of a failure shows first.
    opening: Option<&'a Opening>,
    /// What crashes have lost, for the lanes.
    losses: Vec<Caption>,
    /// Nanoseconds since the event before.
    at: Vec<u64>,
    /// The index in `nodes`, or -1.
    node: Vec<i32>,
    kind: Vec<u8>,
    /// The index in `strings` of the event's text, or -1. The text of a message is in `messages`, so for a message this
    /// is only the reason why it was lost.
    text: Vec<i64>,
    /// The index in `strings` of the name of a protocol event, or -1.
    name: Vec<i64>,
    /// The index in `messages` plus 1, or 0 if the event has no message.
    message: Vec<usize>,
    /// For each event: the number of its causes, then the distance back to each cause.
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

#[derive(Serialize)]
struct Caption {
    event: usize,
    text: String,
}

/// Columns of messages.
#[derive(Default, Serialize)]
struct Messages {
    number: Vec<u64>,
    from: Vec<usize>,
    to: Vec<usize>,
    port: Vec<u16>,
    name: Vec<i64>,
    content: Vec<i64>,
    /// The index in `strings` of the label beside its arrow, or -1 for a segment without data.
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
    /// Its place in the longest legal order.
    place: Option<usize>,
    /// A moment at which it may have taken effect.
    point: u64,
    /// Its invocation, or -1 if the page does not have it.
    event: i64,
}

/// A table of interned strings.
#[derive(Default)]
struct Strings<'a> {
    places: BTreeMap<&'a str, i64>,
    all: Vec<&'a str>,
}

impl<'a> Strings<'a> {
    /// Returns the index of a string, and adds the string if it is new.
    fn place(&mut self, text: &'a str) -> i64 {
        *self.places.entry(text).or_insert_with(|| {
            self.all.push(text);
            self.all.len() as i64 - 1
        })
    }
}

/// Packs a run, as base64.
pub(crate) fn pack(run: &Recording, opening: Option<&Opening>) -> std::io::Result<String> {
    let labels = labels::of(run);
    let damage = Damage::of(run);
    let mut strings = Strings::default();
    let mut packed = Packed {
        nodes: &run.nodes,
        kinds: Kind::ALL.map(Kind::name).to_vec(),
        has_programs: run.has_programs(),
        end: run.report.virtual_ns,
        opening,
        losses: losses::of(run).iter().map(|crash| Caption { event: crash.summary, text: crash.caption() }).collect(),
        ops: operations(run, damage.as_ref()),
        spans: spans::of(run).into_iter().map(|span| Span { text: with_short_durations(&span.text), ..span }).collect(),
        ..Packed::default()
    };
    if let (Some(event), Some(failure)) = (run.failed_at(), run.failure()) {
        let causes = run.causes_of(event).into_iter().filter(|led| *led).count();
        packed.failure = Some(FailedAt { event, at: failure.at_ns, causes });
    }

    // Each field of the records is a column. Times and causes are differences, which compress better.
    let mut last = 0;
    let mut known = BTreeMap::new();
    for (event, record) in run.records.iter().enumerate() {
        packed.at.push(record.at_ns - last);
        last = record.at_ns;
        packed.node.push(record.node.as_deref().and_then(|name| run.node(name)).map_or(-1, |node| node as i32));
        packed.kind.push(Kind::ALL.iter().position(|kind| *kind == record.kind).unwrap_or(0) as u8);
        packed.causes.push(record.causes.len() as u64);
        packed.causes.extend(record.causes.iter().map(|cause| event as u64 - cause));
        packed.text.push(match &record.payload {
            Payload::Message(message) => message.lost.as_deref().map_or(-1, |why| strings.place(why)),
            Payload::Poll(task) => strings.place(&task.spawned_at),
            _ => strings.place(&record.text),
        });
        packed.name.push(record.event().map_or(-1, |event| strings.place(&event.name)));

        // The records of one message share its entry. Entries count from 1, and 0 stands for none.
        packed.message.push(record.message().map_or(0, |message| {
            *known.entry(message.number).or_insert_with(|| {
                let Messages { number, from, to, port, name, content, label } = &mut packed.messages;
                number.push(message.number);
                from.push(message.from.node.index());
                to.push(message.to.node.index());
                port.push(message.to.port);
                name.push(strings.place(&message.name));
                content.push(strings.place(&message.content));
                let words = labels.get(&message.number).unwrap_or(&message.name);
                label.push(if run.has_programs() && exchange::is_control(message) { -1 } else { strings.place(words) });
                number.len()
            })
        }));
    }
    packed.strings = strings.all;
    let mut gzip = GzEncoder::new(Vec::new(), Compression::best());
    serde_json::to_writer(&mut gzip, &packed)?;
    gzip.flush()?;
    Ok(STANDARD.encode(gzip.finish()?))
}

fn operations(run: &Recording, damage: Option<&Damage>) -> Vec<Op> {
    let details = run.failure().and_then(|failure| failure.linearization());
    let steps = details.map_or(&[][..], |details| &details.operations);
    let mut invoked = BTreeMap::new();
    for (event, record) in run.records.iter().enumerate().filter(|(_, record)| record.kind == Kind::Op) {
        invoked.entry((record.at_ns, record.node.as_deref())).or_insert(event);
    }
    let mut points = BTreeMap::new();
    let mut earliest = 0;
    for step in steps {
        // Each operation takes effect as early as possible: after its invocation and after its predecessor.
        earliest = earliest.max(step.invoked_ns);
        points.insert((step.process, step.invoked_ns), (step.place, earliest));
    }
    let cycle = run.failure().and_then(|failure| failure.cycle()).map_or(&[][..], |cycle| &cycle.transactions);
    let op = |(op, line): (usize, &Line)| {
        let node = run.node(&line.node)?;
        let step = points.get(&(line.process, line.invoked_ns));
        let is_in_cycle = cycle.iter().any(|txn| (txn.process, txn.invoked_ns) == (line.process, line.invoked_ns));
        let answer = line.output.as_ref().map_or(String::new(), |output| format!(" → {}", text::clipped(500, output)));
        Some(Op {
            node,
            from: line.invoked_ns,
            to: line.ended_ns.unwrap_or(run.report.virtual_ns),
            text: format!("{}{answer}", line.input),
            outcome: line.outcome,
            blamed: is_in_cycle
                || damage.is_some_and(|damage| damage.by == op)
                || step.is_some_and(|(place, _)| place.is_none()),
            fate: damage.filter(|damage| damage.writes.binary_search(&op).is_ok()).map(Damage::fate),
            place: step.and_then(|(place, _)| *place),
            point: step.map_or(0, |(_, point)| *point),
            event: invoked.get(&(line.invoked_ns, Some(&*line.node))).map_or(-1, |event| *event as i64),
        })
    };
    run.report.history.iter().flatten().enumerate().filter_map(op).collect()
}
