//! Finds the *disturbed* messages of a run: those that were lost, arrived twice, or arrived late. A message also counts
//! as late if its sender or receiver went down while it was under way.
//!
//! Each message has a record for its sending, and one for each arrival or loss; an *event* is the index of such a
//! record. There are two stages. [`unobservable`] first finds the TCP events that no program can notice. [`find`] then
//! reads that result from the facts, and ignores those events.

use std::collections::{BTreeMap, BTreeSet};

use check::sort;
use seedbed::trace::{Kind, Message, Record};
use seedbed::{Addr, NodeId};

use super::facts::Facts;
use crate::report::explain::exchange;
use crate::report::explain::spans::SpanKind;

/// A message is late if it takes this many times as long as the median message. The jitter of a link stays below that.
const LATE_FACTOR: u64 = 20;
/// The factor for a message that a fault was aimed at.
const TARGETED_LATE_FACTOR: u64 = 2;

/// What has happened to a disturbed message. If it is neither late nor a duplicate, it was lost.
#[derive(Default)]
pub(super) struct Disturbance {
    /// The event of the sending.
    pub sent: usize,
    /// Whether it took far longer than others, or one of its ends went down while it was under way.
    pub is_late: bool,
    pub is_duplicate: bool,
    /// A crash or a new role of its sender or receiver while it was under way, as an index into [`Facts::spans`].
    pub change_in_transit: Option<usize>,
    /// How many later messages on its link arrived before it.
    pub overtaken_by: usize,
}

/// A message that has arrived, with the events of its sending and its arrival.
struct Arrival<'a> {
    message: &'a Message,
    sent: usize,
    arrived: usize,
    latency_ns: u64,
}

/// Finds the disturbed messages before the failure, and returns them by the event of their loss or arrival.
pub(super) fn find(facts: &Facts<'_>) -> BTreeMap<usize, Disturbance> {
    let records = &facts.run.records;
    let mut sendings = BTreeMap::new();
    for (event, message) in observable_messages(facts, Kind::Send) {
        sendings.insert(message.number, event);
    }

    let mut disturbances = BTreeMap::new();
    for (event, message) in observable_messages(facts, Kind::Drop) {
        let Some(&sent) = sendings.get(&message.number) else { continue };
        disturbances.insert(event, Disturbance { sent, ..Disturbance::default() });
    }

    let mut arrivals = Vec::new();
    for (arrived, message) in observable_messages(facts, Kind::Recv) {
        let Some(&sent) = sendings.get(&message.number) else { continue };
        // A message for a closed port arrives, and is lost in the next record.
        let is_refused = disturbances.get(&(arrived + 1)).is_some_and(|loss| loss.sent == sent);
        if !is_refused {
            let latency_ns = records[arrived].at_ns - records[sent].at_ns;
            arrivals.push(Arrival { message, sent, arrived, latency_ns });
        }
    }
    disturbances.extend(find_late_and_duplicate(facts, &arrivals));
    disturbances
}

/// The sendings, arrivals or losses that can make a difference to a node, with their events.
fn observable_messages<'a>(facts: &Facts<'a>, kind: Kind) -> Vec<(usize, &'a Message)> {
    let mut messages = Vec::new();
    for (event, record) in facts.records_in_order() {
        let Some(message) = record.message() else { continue };
        if record.kind == kind && !exchange::is_control(message) && !facts.unobservable.contains(&event) {
            messages.push((event, message));
        }
    }
    messages
}

fn find_late_and_duplicate(facts: &Facts<'_>, arrivals: &[Arrival<'_>]) -> BTreeMap<usize, Disturbance> {
    let mut latencies = Vec::from_iter(arrivals.iter().map(|arrival| arrival.latency_ns));
    sort::ascending(&mut latencies);
    let median_ns = latencies.get(latencies.len() / 2).copied().unwrap_or_default();

    let mut disturbances = BTreeMap::new();
    // The messages that each link has delivered so far, by the events of their sending.
    let mut links: BTreeMap<(NodeId, NodeId), BTreeSet<usize>> = BTreeMap::new();
    for arrival in arrivals {
        let Arrival { message, sent, arrived, latency_ns } = *arrival;
        let delivered = links.entry((message.from.node, message.to.node)).or_default();
        let is_duplicate = !delivered.insert(sent);

        let factor = if is_targeted(facts, sent, arrived) { TARGETED_LATE_FACTOR } else { LATE_FACTOR };
        let is_slow = latency_ns > median_ns * factor;
        let mut change_in_transit = last_span_in_transit(facts, arrival, SpanKind::Down);
        // A new role counts only for a slow message, since some prompt messages are under way during every election.
        if is_slow && change_in_transit.is_none() {
            change_in_transit = last_span_in_transit(facts, arrival, SpanKind::Role);
        }

        let is_late = is_slow || change_in_transit.is_some();
        if is_late || is_duplicate {
            // Count the messages that were sent later but delivered earlier. TCP restores the order of its segments.
            let overtaken_by = if message.segment.is_some() { 0 } else { delivered.range(sent + 1..).count() };
            disturbances.insert(arrived, Disturbance { sent, is_late, is_duplicate, change_in_transit, overtaken_by });
        }
    }
    disturbances
}

/// The index of the last span of a kind that began at the sender or the receiver while a message was under way.
fn last_span_in_transit(facts: &Facts<'_>, arrival: &Arrival<'_>, kind: SpanKind) -> Option<usize> {
    let spans = &facts.spans;
    let first = spans.partition_point(|span| span.event < arrival.sent);
    let end = spans.partition_point(|span| span.event < arrival.arrived);
    let nodes = [Some(arrival.message.from.node.index()), Some(arrival.message.to.node.index())];
    (first..end).rfind(|&index| spans[index].kind == kind && nodes.contains(&spans[index].node))
}

/// Whether a fault on this very message, or on its link and no other, began between the events `sent` and `ended`.
pub(super) fn is_targeted(facts: &Facts<'_>, sent: usize, ended: usize) -> bool {
    let records = &facts.run.records;
    let first = facts.spans.partition_point(|span| span.from < records[sent].at_ns);
    let in_transit = facts.spans[first..].iter().take_while(|span| span.from <= records[ended].at_ns);
    let mut faults = in_transit.filter_map(|span| span.fault(facts.run));
    faults.any(|fault| match fault.message {
        Some(number) => records[sent].message().is_some_and(|message| message.number == number),
        // A fault on a single link has the sender and the receiver as its only targets.
        None => fault.targets.len() == 2 && fault.nodes().eq(facts.nodes_of(sent)),
    })
}

/// Finds the events that no program can notice: the arrivals and losses of TCP segments whose data had arrived before,
/// and the arrivals at closed ports.
pub(super) fn unobservable(records: &[Record]) -> BTreeSet<usize> {
    // For each direction of a connection, this maps the beginning of each segment that has arrived to its end.
    let mut streams: BTreeMap<(Addr, Addr), BTreeMap<u32, u32>> = BTreeMap::new();
    let mut events = BTreeSet::new();
    for (event, record) in records.iter().enumerate() {
        let Some(message) = record.message() else { continue };
        let Some(segment) = message.segment else { continue };
        let arrived = streams.entry((message.from, message.to)).or_default();
        // A later connection may have the same ports.
        if record.kind == Kind::Send && segment.is_syn() {
            arrived.clear();
        }
        if record.kind == Kind::Send || segment.len == 0 {
            continue;
        }

        let end = segment.seq.saturating_add(segment.len);
        let first_new = first_missing_byte(arrived, segment.seq, end);

        // A segment for a closed port arrives, and is lost in the next record.
        let next_loss = records.get(event + 1).filter(|next| next.kind == Kind::Drop).and_then(Record::message);
        let is_refused = next_loss.is_some_and(|lost| lost.number == message.number);
        if first_new >= end || is_refused {
            events.insert(event);
        } else if record.kind == Kind::Recv {
            arrived.insert(first_new, end);
        }
    }
    events
}

/// The first sequence number from `start` on that has not arrived. It is at least `end` if all of `start..end` has.
///
/// `arrived` maps the beginning of each range of bytes to its end. A retransmission may span several ranges: after
/// 0..10 and 10..20, the first missing byte of 5..30 is 20.
fn first_missing_byte(arrived: &BTreeMap<u32, u32>, start: u32, end: u32) -> u32 {
    let mut position = start;
    while let Some((_, &range_end)) = arrived.range(..=position).next_back()
        && position < range_end.min(end)
    {
        position = range_end;
    }
    position
}
