//! The *course* of one failing run: when and where its faults struck, and what else happened before its failure.
//!
//! Moves take their ideas from it. If a fault hit the leader 3 ms after a vote, then "the leader" and "after a vote"
//! are worth a try.

use std::collections::BTreeMap;

use anyhow::Result;
use seedbed::scenario::FaultEntry;
use seedbed::trace::{Event, Kind, Payload, Record};
use seedbed::{NodeId, Report, Strike, Strikes};
use toml::{Table, Value};

use crate::exec::worker::capture::Capture;
use crate::exec::worker::{self, Run, Runner};

/// The event of a cluster test, whose field `name` has the type that the test has emitted.
const TEST_EVENT: &str = "test.event";

pub(super) struct Course {
    pub strikes: Strikes,
    /// All that a trigger could have waited for, in order.
    pub marks: Vec<Mark>,
    /// The triggers of these marks, each with its number of matches.
    pub triggers: Vec<(Table, u64)>,
    /// The messages that were sent, by their numbers.
    pub messages: BTreeMap<u64, Journey>,
    pub failed_ns: u64,
    /// The names of the nodes that have sent a message.
    pub senders: BTreeMap<NodeId, String>,
    pub has_programs: bool,
}

/// An event, an operation or a message.
pub(super) struct Mark {
    pub at_ns: u64,
    /// Its position in [`Course::triggers`].
    pub trigger: usize,
    pub node: String,
}

/// What has become of a message.
pub(super) struct Journey {
    /// The position of its sending in [`Course::marks`].
    pub mark: usize,
    pub to: NodeId,
    /// The time from its sending to each arrival.
    pub latencies_ns: Vec<u64>,
}

impl Course {
    /// Makes a run with a recorder, and returns its course and its report. `ops` are the kinds of operations that
    /// triggers know.
    ///
    /// # Errors
    ///
    /// If the run cannot be made.
    pub(super) fn record(run: Run, runner: &mut dyn Runner, ops: &[String]) -> Result<(Course, Box<Report>)> {
        let mut marks: Vec<Mark> = Vec::new();
        let mut triggers: Vec<(Table, u64)> = Vec::new();
        let mut positions = BTreeMap::new();
        let mut messages = BTreeMap::new();
        let mut senders = BTreeMap::new();
        let capture = Capture { freeze: true, ..Capture::of_kinds([Kind::Event, Kind::Op, Kind::Send, Kind::Recv]) };
        let mut report = worker::traced(runner, run, &capture, |record| {
            let Some(awaited) = awaited(&record, ops) else { return };
            let trigger = *positions.entry(awaited).or_insert_with_key(|awaited| {
                triggers.push((awaited.trigger(), 0));
                triggers.len() - 1
            });
            triggers[trigger].1 += 1;
            let Some(node) = record.node else { return };
            if let Payload::Message(message) = &record.payload {
                if record.kind == Kind::Send {
                    senders.entry(message.from.node).or_insert_with(|| node.clone());
                    let journey = Journey { mark: marks.len(), to: message.to.node, latencies_ns: Vec::new() };
                    messages.insert(message.number, journey);
                } else if let Some(journey) = messages.get_mut(&message.number) {
                    journey.latencies_ns.push(record.at_ns - marks[journey.mark].at_ns);
                }
            }
            marks.push(Mark { at_ns: record.at_ns, trigger, node });
        })?;

        let strikes = report.strikes.take().unwrap_or_default();
        let failed_ns = report.failure.as_ref().map_or(report.virtual_ns, |failure| failure.at_ns);
        Ok((
            Course { strikes, marks, triggers, messages, senders, failed_ns, has_programs: report.has_programs() },
            report,
        ))
    }

    /// The first firing of a fault, if it has fired.
    pub(super) fn strike(&self, fault: &FaultEntry) -> Option<&Strike> {
        self.strikes.all.iter().find(|strike| Some(&strike.rule) == fault.name.as_ref())
    }

    /// The faults that fired before the one at `index` did, with their first firings. They also precede it in the
    /// file, so that references to them form no cycle.
    pub(super) fn earlier<'f>(&self, faults: &'f [FaultEntry], index: usize) -> Vec<(&'f FaultEntry, &Strike)> {
        let Some(own) = self.strike(&faults[index]) else { return Vec::new() };
        let mut earlier = self.fired(&faults[..index], faults[index].call);
        earlier.retain(|(_, strike)| strike.position < own.position);
        earlier
    }

    /// Those faults of a call that have fired, in the order of their first firings.
    pub(super) fn fired<'f>(&self, faults: &'f [FaultEntry], call: Option<u64>) -> Vec<(&'f FaultEntry, &Strike)> {
        let of_call = faults.iter().filter(|fault| fault.call == call);
        let mut fired = Vec::from_iter(of_call.filter_map(|fault| Some((fault, self.strike(fault)?))));
        check::sort::by_key(&mut fired, |(_, strike)| strike.position);
        fired
    }
}

/// The key and the value of a trigger, and the type of a cluster test's event.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Awaited {
    key: &'static str,
    name: String,
    emitted: Option<String>,
}

impl Awaited {
    fn trigger(&self) -> Table {
        let mut trigger = Table::from_iter([(self.key.to_owned(), self.name.as_str().into())]);
        if let Some(name) = self.emitted.clone() {
            trigger.insert("where".to_owned(), toml::toml! { name = name }.into());
        }
        trigger
    }
}

fn awaited(record: &Record, ops: &[String]) -> Option<Awaited> {
    let (key, name) = match (&record.payload, record.kind) {
        (Payload::Event(event), _) => {
            return Some(Awaited { key: "event", name: event.name.clone(), emitted: emitted(event) });
        }
        (Payload::Invocation { kind }, _) if ops.iter().any(|op| op == kind) => ("op", *kind),
        // The segments of a TCP connection have no types that a trigger could name.
        (Payload::Message(message), _) if message.segment.is_some() || message.name.is_empty() => return None,
        (Payload::Message(message), Kind::Send) => ("sent", message.name.as_str()),
        (Payload::Message(message), Kind::Recv) => ("delivered", message.name.as_str()),
        _ => return None,
    };
    Some(Awaited { key, name: name.to_owned(), emitted: None })
}

fn emitted(event: &Event) -> Option<String> {
    let (_, name) = event.data.fields().first().filter(|_| event.name == TEST_EVENT)?;
    Some(Value::try_from(name).ok()?.as_str()?.to_owned())
}
