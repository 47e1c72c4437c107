//! The facts about a failure that are computed once, and from which all rules of a narrative select their events.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::history::Line;
use seedbed::trace::Record;
use seedbed::{Addr, Failure};

use super::assertion::Assertion;
use super::disturbances::{self, Disturbance};
use super::routine::Routine;
use super::subjects::Subjects;
use super::{cited, trail};
use crate::catalog::programs;
use crate::exec::recording::Recording;
use crate::report::explain::damage::Damage;
use crate::report::explain::exchange::{self, RequestOrReply};
use crate::report::explain::spans::{self, Span, SpanKind};

/// A failure, and what its run shows about it. Events are indices into the run's records, and operations into
/// `history`.
pub(super) struct Facts<'a> {
    pub run: &'a Recording,
    pub failure: &'a Failure,
    pub history: &'a [Line],
    /// The requests and replies of the cited operations. They are kept, since a whole test may be one operation.
    pub exchanged: Vec<RequestOrReply<'a>>,
    /// The index of the failure's event.
    pub failure_event: usize,
    /// The node on which the failure was detected. A liveness failure has none.
    pub failing_node: Option<&'a str>,
    /// The nodes that have operations.
    pub clients: BTreeSet<&'a str>,
    /// For each node, its last event among the causes of the failure. Whatever it did before may have mattered too.
    last_causes: BTreeMap<&'a str, usize>,
    /// The faults, crashes and roles that began before the failure.
    pub spans: Vec<Span>,
    /// The writes that an operation has missed.
    pub damage: Option<Damage>,
    /// The arrivals and losses of TCP segments that make no difference to any program.
    pub unobservable: BTreeSet<usize>,
    /// The messages that were lost, late or duplicated, by the event of their loss or arrival.
    pub disturbances: BTreeMap<usize, Disturbance>,
    /// The operations that the failure is about, the most important first.
    pub cited: Vec<usize>,
    /// The last request of the thread that has failed a cluster test.
    pub assertion: Option<Assertion<'a>>,
    /// The keys, shards or transactions that the failure is about.
    pub subjects: Subjects,
    /// The traffic that has nothing to do with them.
    pub routine: Routine<'a>,
    /// The messages and disk writes of programs that contain a failing value, by their events, each with that value.
    pub trail: BTreeMap<usize, String>,
}

impl<'a> Facts<'a> {
    /// Gathers the facts about the failure of a run. Returns `None` if the run has passed.
    pub(super) fn gather(run: &'a Recording) -> Option<Facts<'a>> {
        let failure = run.failure()?;
        let failure_event = run.failed_at()?;
        let history = run.report.history.as_deref().unwrap_or_default();
        let failing_node = if failure.kind.is_liveness() { None } else { detecting_node(run, failure_event) };
        let mut facts = Facts {
            run,
            failure,
            history,
            exchanged: Vec::new(),
            failure_event,
            failing_node,
            clients: history.iter().map(|line| &*line.node).collect(),
            last_causes: last_causes(run, failure_event, failing_node),
            spans: spans::collect(run).into_iter().filter(|span| span.event <= failure_event).collect(),
            damage: Damage::find(run),
            unobservable: disturbances::unobservable(&run.records[..failure_event]),
            disturbances: BTreeMap::new(),
            cited: Vec::new(),
            assertion: None,
            subjects: Subjects::default(),
            routine: Routine::default(),
            trail: BTreeMap::new(),
        };

        // Each of these fields is computed from those before it.
        facts.disturbances = disturbances::find(&facts);
        facts.cited = cited::operations(&facts);
        facts.subjects = Subjects::find(&facts);
        facts.routine = Routine::find(&facts);
        facts.trail = trail::find(&facts);

        facts.exchanged =
            facts.cited.iter().flat_map(|&op| exchange::requests_and_replies(run, &history[op])).collect();
        facts.assertion = Assertion::find(&facts);
        Some(facts)
    }

    /// The events before the failure with their records, the earliest first.
    pub(super) fn records_in_order(&self) -> impl DoubleEndedIterator<Item = (usize, &'a Record)> + use<'a> {
        self.run.records[..self.failure_event].iter().enumerate()
    }

    /// Those of them from the first fault on, or all if the run has no fault.
    pub(super) fn after_first_fault(&self) -> impl Iterator<Item = (usize, &'a Record)> + use<'a> {
        self.records_in_order().skip(self.faults().next().map_or(0, |fault| fault.event))
    }

    /// The events before the failure whose records satisfy a predicate, the latest first.
    pub(super) fn latest_events(&self, predicate: impl Fn(&'a Record) -> bool) -> impl Iterator<Item = usize> {
        self.records_in_order().rev().filter(move |(_, record)| predicate(record)).map(|(event, _)| event)
    }

    /// Whether `node` could still influence the failure at the time of `event`.
    pub(super) fn may_matter(&self, node: &str, event: usize) -> bool {
        self.last_causes.get(node).is_some_and(|last| *last >= event)
    }

    /// Whether an event has happened while an operation was under way.
    pub(super) fn is_during(&self, op: usize, event: usize) -> bool {
        let line = &self.history[op];
        let at_ns = self.run.records[event].at_ns;
        line.invoked_ns <= at_ns && line.ended_ns.is_none_or(|ended_ns| at_ns <= ended_ns)
    }

    /// The faults before the failure, in order.
    pub(super) fn faults(&self) -> impl DoubleEndedIterator<Item = &Span> {
        self.spans.iter().filter(|span| span.kind == SpanKind::Fault)
    }

    /// The name of the node at one end of a message.
    pub(super) fn node_name(&self, end: Addr) -> &'a str {
        &self.run.nodes[end.node.index()]
    }

    /// The nodes of an event: both ends of a message, or else the node on which it has happened.
    pub(super) fn nodes_of(&self, event: usize) -> Vec<&'a str> {
        let record = &self.run.records[event];
        match record.message() {
            Some(message) => vec![self.node_name(message.from), self.node_name(message.to)],
            None => Vec::from_iter(record.node.as_deref()),
        }
    }

    /// Whether a record belongs to a client, which is a node that has operations in the history.
    pub(super) fn is_on_client(&self, record: &Record) -> bool {
        record.node.as_deref().is_some_and(|node| self.clients.contains(node))
    }

    /// When the trouble began: at the missed write, at the request before a failed assertion, or else at the earliest
    /// operation that the failure is about.
    pub(super) fn damaged_ns(&self) -> u64 {
        if let Some(damage) = &self.damage {
            return self.history[damage.main_write].invoked_ns;
        }
        if let Some(assertion) = &self.assertion {
            return self.run.records[assertion.request].at_ns;
        }
        self.cited.iter().map(|&op| self.history[op].invoked_ns).min().unwrap_or(self.failure.at_ns)
    }

    /// Whether a checker of the clients' history has reported the failure, with details about the operations.
    pub(super) fn is_from_history_checker(&self) -> bool {
        self.failure.details.is_some()
    }

    /// Whether the run has failed, as opposed to one that was stopped or has tested nothing.
    pub(super) fn has_verdict(&self) -> bool {
        matches!(self.run.report.outcome, seedbed::Outcome::Pass | seedbed::Outcome::Fail)
    }

    /// Whether an operation is the whole body of a cluster test, which says nothing about where its failure lies.
    pub(super) fn is_test_body(&self, op: usize) -> bool {
        self.run.report.system == programs::TEST
            && !self.is_single_node_test()
            && self.history[op].kind == programs::TEST
    }

    /// Whether the failure cites particular operations of clients.
    pub(super) fn has_witnesses(&self) -> bool {
        self.cited.iter().any(|&op| !self.is_test_body(op))
    }

    /// Whether the run is one of `dst test`, whose only node is the test.
    pub(super) fn is_single_node_test(&self) -> bool {
        self.run.report.system == programs::TEST && self.run.nodes.len() == 1
    }
}

/// The node on which a failure was detected. The record of a violation has no node, so this follows the latest causes
/// back to a record that has one.
fn detecting_node(run: &Recording, failure_event: usize) -> Option<&str> {
    let mut record = &run.records[failure_event];
    while record.node.is_none() {
        let latest_cause = *record.causes.last()?;
        record = &run.records[latest_cause as usize];
    }
    record.node.as_deref()
}

/// Finds the last event of each node among the causes of the failure.
fn last_causes<'a>(run: &'a Recording, failure_event: usize, failing_node: Option<&str>) -> BTreeMap<&'a str, usize> {
    let is_cause = run.causes_of(failure_event);
    let mut last_causes = BTreeMap::new();
    for (event, record) in run.records[..=failure_event].iter().enumerate() {
        let Some(node) = record.node.as_deref() else { continue };
        // Without a failing node, any earlier event may be a cause.
        if is_cause[event] || failing_node.is_none() {
            last_causes.insert(node, event);
        }
    }
    last_causes
}
