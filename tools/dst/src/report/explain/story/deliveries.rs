//! The rule for *disturbed* messages: those that were lost, arrived twice, or arrived late. A message also counts as
//! late if its sender or receiver went down while it was under way.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use check::sort;
use seedbed::trace::{Kind, Message, Record};

use super::facts::Facts;
use super::groups::{Group, group_by, interleave, singletons};
use crate::report::explain::exchange;
use crate::report::explain::spans::SpanKind;

/// A message is late if it takes this many times as long as the median message. The jitter of a link stays below that.
const LATE_FACTOR: u64 = 20;
/// The factor for a message that a fault was aimed at.
const AIMED_LATE_FACTOR: u64 = 2;

/// What has happened to a disturbed message. If it is neither late nor a duplicate, it was lost.
#[derive(Default)]
pub(super) struct Fate {
    /// The event of the sending.
    pub sent: usize,
    /// Whether it took far longer than others, or one of its ends went down while it was under way.
    pub is_late: bool,
    pub is_duplicate: bool,
    /// The index of the span of a crash or a new role that began at its sender or receiver while it was under way.
    pub across: Option<usize>,
    /// How many later messages on its link arrived before it.
    pub overtaken_by: usize,
}

/// The arrivals and losses of TCP segments whose data had arrived before, and the arrivals at closed ports.
pub(super) fn unobservable(records: &[Record]) -> BTreeSet<usize> {
    // For each direction of a connection, this maps the beginning of each segment that has arrived to its end.
    let mut streams: BTreeMap<_, BTreeMap<u32, u32>> = BTreeMap::new();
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

        // A retransmission may span several of the earlier segments.
        let end = segment.seq.saturating_add(segment.len);
        let mut first_new = segment.seq;
        while let Some((_, &known_end)) = arrived.range(..=first_new).next_back()
            && first_new < known_end.min(end)
        {
            first_new = known_end;
        }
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

/// The fates of the messages up to the failure, by the events of their arrivals and losses.
pub(super) fn fates(facts: &Facts<'_>) -> BTreeMap<usize, Fate> {
    let records = &facts.run.records;
    let messages = facts.past().rev().filter_map(|(event, record)| Some((event, record.kind, record.message()?)));
    let messages = messages.filter(|(.., message)| !exchange::is_control(message));
    let messages = messages.filter(|(event, ..)| !facts.unobservable.contains(event));
    let of_kind = |wanted: Kind| messages.clone().filter(move |(_, kind, _)| *kind == wanted);
    let sent = BTreeMap::from_iter(of_kind(Kind::Send).map(|(event, _, message)| (message.number, event)));
    let lost = |sent| Fate { sent, ..Fate::default() };
    let losses = of_kind(Kind::Drop).filter_map(|(event, _, it)| Some((event, lost(*sent.get(&it.number)?))));
    let mut fates = BTreeMap::from_iter(losses);

    // A message for a closed port arrives, and is lost in the next record.
    let is_refused = |sent: usize, event: usize| fates.get(&(event + 1)).is_some_and(|next| next.sent == sent);
    let arrivals = of_kind(Kind::Recv).filter_map(|(event, _, it)| Some((*sent.get(&it.number)?, event, it)));
    let arrivals = Vec::from_iter(arrivals.filter(|(sent, event, _)| !is_refused(*sent, *event)));
    let latency = |sent: usize, arrived: usize| records[arrived].at_ns - records[sent].at_ns;
    let mut latencies = Vec::from_iter(arrivals.iter().map(|(sent, arrived, _)| latency(*sent, *arrived)));
    sort::ascending(&mut latencies);
    let median = latencies.get(latencies.len() / 2).copied().unwrap_or_default();

    // The messages that each link has delivered so far, by the events of their sending.
    let mut links: BTreeMap<_, BTreeSet<usize>> = BTreeMap::new();
    for (sent, arrived, message) in arrivals {
        let delivered = links.entry((message.from.node, message.to.node)).or_default();
        let is_duplicate = !delivered.insert(sent);
        let factor = if is_aimed_at(facts, sent, arrived) { AIMED_LATE_FACTOR } else { LATE_FACTOR };
        let is_slow = latency(sent, arrived) > median * factor;
        let across = new_epoch(facts, message, sent, arrived, is_slow);
        let is_late = is_slow || across.is_some();
        if is_late || is_duplicate {
            // TCP restores the order of its segments.
            let overtaken_by = if message.segment.is_some() { 0 } else { delivered.range(sent + 1..).count() };
            fates.insert(arrived, Fate { sent, is_late, is_duplicate, across, overtaken_by });
        }
    }
    fates
}

/// The span in which the sender or the receiver of a message went down while the message was under way. For a slow
/// message, a new role counts too. It does not for a prompt message, since some of those are under way during every
/// election.
fn new_epoch(facts: &Facts<'_>, message: &Message, sent: usize, arrived: usize, is_slow: bool) -> Option<usize> {
    let [first, end] = [sent, arrived].map(|event| facts.spans.partition_point(|span| span.event < event));
    let ends = [message.from, message.to].map(|end| Some(end.node.index()));
    let last = |kind| (first..end).rfind(|&it| facts.spans[it].kind == kind && ends.contains(&facts.spans[it].node));
    if is_slow { last(SpanKind::Down).or_else(|| last(SpanKind::Role)) } else { last(SpanKind::Down) }
}

/// The disturbed messages that may have led to the failure. A lost message may matter to its receiver, and also to its
/// sender, which gets no reply.
///
/// Messages that a fault was aimed at come first. Of the others, those of one type and with the same fate share a
/// sentence, which describes the one closest to the failure. The fates are interleaved, so that the many losses of a
/// partition do not displace a single late message.
pub(super) fn disturbed(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records;
    let (aimed_at, mut events): (Vec<usize>, _) =
        facts.fates.keys().partition(|event| is_aimed_at(facts, facts.fates[event].sent, **event));
    let message = |event: usize| records[event].message().expect("a fate is that of a message");
    events.retain(|&event| facts.nodes(event).iter().any(|node| facts.may_matter(node, event)));
    // TCP hides a loss or a delay from the application, except that it slows the operations that are under way.
    events
        .retain(|&event| message(event).segment.is_none() || facts.cited.iter().any(|&op| facts.is_during(op, event)));
    // If the failing value can be followed, the segments without it most likely belong to other operations.
    if !facts.trail.is_empty() {
        events.retain(|event| message(*event).segment.is_none() || facts.trail.contains_key(event));
    }

    events.sort_by_cached_key(|&event| {
        let is_of_write = facts.damage.as_ref().is_some_and(|damage| facts.is_during(damage.nearest, event));
        let is_at_failure = facts.node.is_some_and(|node| facts.nodes(event).contains(&node));
        let record = &records[event];
        Reverse((facts.subjects.are_in(record), is_of_write && record.kind == Kind::Drop, is_at_failure, event))
    });
    let fate = |event: usize| (records[event].kind, facts.fates[&event].is_late);
    // All TCP segments have the same type, so they are grouped by sender too.
    let groups =
        group_by(events, |&it| (fate(it), &message(it).name, message(it).segment.map(|_| message(it).from.node)));
    [singletons(aimed_at), interleave(&group_by(groups, |group| fate(group[0])), 4)].concat()
}

/// Whether a fault on this very message, or on its link and no other, began while the message was under way.
fn is_aimed_at(facts: &Facts<'_>, sent: usize, ended: usize) -> bool {
    let [sent_ns, ended_ns] = [sent, ended].map(|event| facts.run.records[event].at_ns);
    let later = &facts.spans[facts.spans.partition_point(|span| span.from < sent_ns)..];
    let mut faults = later.iter().take_while(|span| span.from <= ended_ns).filter_map(|span| span.fault(facts.run));
    faults.any(|fault| match fault.message {
        Some(number) => facts.run.records[sent].message().is_some_and(|message| message.number == number),
        None => fault.targets.len() == 2 && fault.nodes().eq(facts.nodes(sent)),
    })
}
