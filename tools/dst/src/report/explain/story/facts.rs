//! The facts about a failure that are computed once, and from which all rules of a story select their events.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::history::Line;
use seedbed::trace::Record;
use seedbed::{Addr, Failure};

use super::deliveries::{self, Fate};
use super::subjects::Subjects;
use super::{operations, trail};
use crate::catalog::programs;
use crate::exec::recording::Recording;
use crate::report::explain::damage::Damage;
use crate::report::explain::spans::{self, Span, SpanKind};

/// A failure, and what its run shows about it. Events are indices into the run's records, and operations into
/// `history`.
pub(super) struct Facts<'a> {
    pub run: &'a Recording,
    pub failure: &'a Failure,
    pub history: &'a [Line],
    /// The index of the failure's event.
    pub at: usize,
    /// The node on which the failure was detected. A liveness failure has none.
    pub node: Option<&'a str>,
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
    /// The arrivals and losses of messages that were not ordinary, by their events.
    pub fates: BTreeMap<usize, Fate>,
    /// The operations that the failure is about, the most important first.
    pub cited: Vec<usize>,
    /// The keys, files and numbers that the failure is about.
    pub subjects: Subjects<'a>,
    /// The messages and disk writes of programs that contain a failing value, by their events, each with that value.
    pub trail: BTreeMap<usize, String>,
}

impl<'a> Facts<'a> {
    /// `None` if the run has passed.
    pub(super) fn of(run: &'a Recording) -> Option<Facts<'a>> {
        let failure = run.failure()?;
        let at = run.failed_at()?;
        let history = run.report.history.as_deref().unwrap_or_default();
        // The record of a violation has no node, so follow its latest causes back to a record that has one.
        let mut origin =
            std::iter::successors(Some(at), |event| run.records[*event].causes.last().map(|it| *it as usize));
        let node = origin.find_map(|event| run.records[event].node.as_deref());
        let node = if failure.kind.is_liveness() { None } else { node };
        let is_cause = run.causes_of(at);
        // Without a failing node, any earlier event may be a cause.
        let causes = run.records[..=at].iter().enumerate().filter(|(event, _)| is_cause[*event] || node.is_none());
        let mut facts = Facts {
            run,
            failure,
            history,
            at,
            node,
            clients: history.iter().map(|line| &*line.node).collect(),
            last_causes: causes.filter_map(|(event, record)| Some((record.node.as_deref()?, event))).collect(),
            spans: spans::of(run).into_iter().filter(|span| span.event <= at).collect(),
            damage: Damage::of(run),
            unobservable: deliveries::unobservable(&run.records[..at]),
            fates: BTreeMap::new(),
            cited: Vec::new(),
            subjects: Subjects::default(),
            trail: BTreeMap::new(),
        };
        // Each of these may use the fields that are filled in before it.
        facts.fates = deliveries::fates(&facts);
        facts.cited = operations::cited(&facts);
        facts.subjects = Subjects::of(&facts);
        facts.trail = trail::find(&facts);
        Some(facts)
    }

    /// The events before the failure with their records, the latest first.
    pub(super) fn past(&self) -> impl DoubleEndedIterator<Item = (usize, &'a Record)> + Clone + use<'a> {
        self.run.records[..self.at].iter().enumerate().rev()
    }

    /// The events before the failure whose records pass a test, the latest first.
    pub(super) fn events(&self, test: impl Fn(&'a Record) -> bool) -> impl Iterator<Item = usize> {
        self.past().filter(move |(_, record)| test(record)).map(|(event, _)| event)
    }

    /// Whether what a node has seen or missed at an event can have led to the failure.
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
    pub(super) fn name(&self, end: Addr) -> &'a str {
        &self.run.nodes[end.node.index()]
    }

    /// The nodes of an event: both ends of a message, or else its own.
    pub(super) fn nodes(&self, event: usize) -> Vec<&'a str> {
        let record = &self.run.records[event];
        record.message().map_or(Vec::from_iter(record.node.as_deref()), |it| vec![self.name(it.from), self.name(it.to)])
    }

    /// Whether a record belongs to a client, which is a node that has operations in the history.
    pub(super) fn is_of_client(&self, record: &Record) -> bool {
        record.node.as_deref().is_some_and(|node| self.clients.contains(node))
    }

    /// When the trouble began: at the missed write, or else at the earliest operation that the failure is about.
    pub(super) fn damaged_ns(&self) -> u64 {
        let ops = self.damage.as_ref().map_or(&self.cited[..], |damage| std::slice::from_ref(&damage.nearest));
        ops.iter().map(|&op| self.history[op].invoked_ns).min().unwrap_or(self.failure.at_ns)
    }

    /// Whether the run has failed, as opposed to one that was stopped or has tested nothing.
    pub(super) fn has_verdict(&self) -> bool {
        self.run.report.outcome != seedbed::Outcome::Unknown
    }

    /// Whether the run is one of `dst test`, whose only node is the test.
    pub(super) fn is_of_test(&self) -> bool {
        self.run.report.system == programs::TEST && self.run.nodes.len() == 1
    }
}
