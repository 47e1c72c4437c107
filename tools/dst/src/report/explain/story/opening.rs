//! Chooses the time window and the nodes that the HTML page shows when it opens, so that the story's events are in
//! view.

use std::collections::BTreeSet;

use seedbed::trace::Kind;
use serde::Serialize;

use super::facts::Facts;
use super::groups::Group;
use super::operations;

/// The part of a run that its story is about.
#[derive(Serialize)]
pub(crate) struct Opening {
    /// The event of the damage: the end of the missed write, or else the last fault or disturbed message of the story.
    damage: Option<usize>,
    /// The beginning of the window, which ends with the failure.
    from: u64,
    /// The events of the story. Their messages are drawn even where there are too many to draw all.
    events: Vec<usize>,
    /// The nodes that take part in these events. The others are folded.
    nodes: BTreeSet<usize>,
}

impl Opening {
    pub(super) fn of(facts: &Facts<'_>, groups: &[Group]) -> Opening {
        let records = &facts.run.records;
        let events = Vec::from_iter(groups.iter().map(|group| group[0]));
        let is_harm = |event: &usize| records[*event].kind == Kind::Fault || facts.fates.contains_key(event);
        let write = facts.damage.as_ref().and_then(|damage| operations::ends(facts, damage.nearest).pop());
        let damage = write.or_else(|| events.iter().copied().rfind(is_harm));
        let began = damage.map(|event| facts.fates.get(&event).map_or(event, |fate| fate.sent));
        // Only faults of a single node count, because one such as a partition also names nodes that are not involved.
        let targets = facts.faults().filter_map(|span| span.fault(facts.run)).filter(|it| it.nodes().count() == 1);
        let targets = targets.flat_map(|fault| fault.nodes());
        let nodes = events.iter().flat_map(|event| facts.nodes(*event)).chain(targets).chain(facts.node);
        Opening {
            damage,
            from: began.map_or(u64::MAX, |event| records[event].at_ns).min(facts.damaged_ns()),
            nodes: nodes.filter_map(|name| facts.run.node(name)).collect(),
            events,
        }
    }
}
