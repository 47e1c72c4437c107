//! The rule for what the faults have interrupted. Without a subject, as after a plain `assert_eq!`, that is the best
//! lead: a shrunk run has only the faults that its failure needs, however long before it they struck.
//!
//! A rule returns [`Group`]s of events, the most informative first. An event is an index into the records of the run,
//! and each group becomes one sentence.

use seedbed::trace::{FaultClass, Kind, Payload, Record};

use super::facts::Facts;
use super::groups::{Group, group_by, interleave, shape};
use super::steps::{has_contents, is_disk_operation, is_step};
use super::values::content;
use super::{faults, logs};
use crate::report::explain::spans::{Span, SpanKind};

/// The maximum number of sentences for each kind of event on each side of a fault.
const MAX_PER_KIND: usize = 8;
/// The number of events of each kind, on each side of a fault, from which those are chosen.
const NEARBY: usize = 16;

/// What the targets of the nearest faults did last before each, first after it, and first after its end.
pub(super) fn around_faults(facts: &Facts<'_>) -> Vec<Group> {
    let nearest = faults::by_distance(facts).into_iter().take(faults::FEW_FAULTS);
    let by_fault = Vec::from_iter(nearest.map(|fault| around(facts, fault)));
    interleave(&by_fault, by_fault.iter().map(Vec::len).max().unwrap_or(0))
}

fn around(facts: &Facts<'_>, span: &Span) -> Vec<Group> {
    let records = &facts.run.records;
    let Some(fault) = span.fault(facts.run) else { return Vec::new() };
    let targets = Vec::from_iter(fault.nodes());
    let stops_a_node = facts.spans.iter().any(|other| other.kind == SpanKind::Down && other.from == span.from);
    let affects_disk = stops_a_node || matches!(fault.class, FaultClass::Disk | FaultClass::Terminate);

    let is_affected = |&event: &usize| {
        let record = &records[event];
        let is_shown = is_activity(facts, record) || (affects_disk && is_disk_operation(record));
        if !is_shown || facts.unobservable.contains(&event) {
            return false;
        }
        match (&fault.targets[..], &facts.nodes_of(event)[..]) {
            // A fault between nodes affects only the messages that cross it.
            (sides @ [_, _, ..], [from, to]) => crosses(sides, from, to),
            (_, nodes) => nodes.iter().any(|node| targets.contains(node)),
        }
    };
    let before = (0..span.event).rev().filter(is_affected);
    let after = (span.event..facts.failure_event).filter(is_affected);

    let mut lists = nearest_of_each_kind(facts, before);
    lists.extend(nearest_of_each_kind(facts, after));
    let end = records.partition_point(|record| record.at_ns < span.to).max(span.event);
    lists.extend(nearest_of_each_kind(facts, (end..facts.failure_event).filter(is_affected)));
    interleave(&lists, MAX_PER_KIND)
}

/// Whether two nodes are on different sides. The ends of a fault on links may overlap, and may even be equal.
fn crosses(sides: &[Vec<String>], from: &str, to: &str) -> bool {
    let sides_of =
        |node: &str| Vec::from_iter((0..sides.len()).filter(|&side| sides[side].iter().any(|it| it == node)));
    sides_of(from).iter().any(|one| sides_of(to).iter().any(|other| one != other))
}

/// Whether a record is an event, a line of output, or the arrival or the loss of data.
fn is_activity(facts: &Facts<'_>, record: &Record) -> bool {
    match record.kind {
        Kind::Recv | Kind::Event => is_step(facts, record),
        Kind::Drop => {
            record.message().is_some_and(|message| has_contents(facts, message)) && !facts.routine.contains(record)
        }
        _ => matches!(&record.payload, Payload::Output { line, .. } if logs::is_own_line(facts, record, line)),
    }
}

/// One list for each kind of record. `events` begin next to the fault.
fn nearest_of_each_kind(facts: &Facts<'_>, events: impl Iterator<Item = usize>) -> Vec<Vec<Group>> {
    let shape_of = |&event: &usize| (facts.nodes_of(event), shape(&facts.run.records[event].text));
    let mut lists = Vec::new();
    for mut of_kind in group_by(events, |&event| facts.run.records[event].kind) {
        of_kind.truncate(NEARBY);
        lists.push(match facts.run.records[of_kind[0]].kind {
            // The order of disk operations decides what survives a crash, so only neighbours share a sentence.
            Kind::Disk => of_kind.chunk_by(|one, next| shape_of(one) == shape_of(next)).map(<[_]>::to_vec).collect(),
            // TCP sends the same data again.
            Kind::Drop => group_by(of_kind, |&event| facts.nodes_of(event)),
            Kind::Recv => {
                group_by(of_kind, |&event| (facts.nodes_of(event), content(facts, &facts.run.records[event])))
            }
            _ => group_by(of_kind, shape_of),
        });
    }
    lists
}

#[cfg(test)]
mod tests {
    use super::crosses;

    #[test]
    fn a_fault_on_all_links_affects_each_and_a_partition_only_those_across_it() {
        let sides = |lists: [&str; 2]| lists.map(|list| Vec::from_iter(list.split(' ').map(str::to_owned)));
        assert!(crosses(&sides(["a b", "a b"]), "a", "b"));
        assert_eq!(["b", "c", "d"].map(|to| crosses(&sides(["a b", "c"]), "a", to)), [false, true, false]);
    }
}
