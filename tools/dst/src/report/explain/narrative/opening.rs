//! Chooses the time window and the nodes that the HTML page shows when it opens, so that the narrative's events are in
//! view.

use std::collections::BTreeSet;

use seedbed::trace::Kind;
use serde::Serialize;

use super::facts::Facts;
use super::groups::Group;
use super::operations;

/// The part of a run that its narrative is about.
#[derive(Serialize)]
pub(crate) struct Opening {
    /// The event of the damage: the end of the missed write, or else the last fault or disturbed message of the
    /// narrative.
    damage: Option<usize>,
    /// The beginning of the window, which ends with the failure.
    from: u64,
    /// The events of the narrative. Their messages are drawn even where there are too many to draw all.
    events: Vec<usize>,
    /// The nodes that take part in these events. The others are folded.
    nodes: BTreeSet<usize>,
}

impl Opening {
    /// Chooses the view for a narrative with these groups of events.
    pub(super) fn choose(facts: &Facts<'_>, groups: &[Group]) -> Opening {
        let events = Vec::from_iter(groups.iter().map(|group| group[0]));
        let damage = damage_event(facts, &events);

        let mut from = facts.damaged_ns();
        if let Some(event) = damage {
            // A lost or late message is shown from its sending on.
            let start = facts.disturbances.get(&event).map_or(event, |disturbance| disturbance.sent);
            from = from.min(facts.run.records[start].at_ns);
        }
        Opening { damage, from, nodes: involved_nodes(facts, &events), events }
    }
}

/// The end of the missed write, or else the last fault or disturbed message among `events`.
fn damage_event(facts: &Facts<'_>, events: &[usize]) -> Option<usize> {
    if let Some(damage) = &facts.damage
        && let Some(&end) = operations::boundaries(facts, damage.main_write).last()
    {
        return Some(end);
    }
    let is_harmful =
        |event: &usize| facts.run.records[*event].kind == Kind::Fault || facts.disturbances.contains_key(event);
    events.iter().copied().rfind(is_harmful)
}

/// The indices of the failing node, the nodes of `events`, and the targets of faults.
fn involved_nodes(facts: &Facts<'_>, events: &[usize]) -> BTreeSet<usize> {
    let mut names = Vec::from_iter(facts.failing_node);
    for &event in events {
        names.extend(facts.nodes_of(event));
    }
    for fault in facts.faults().filter_map(|span| span.fault(facts.run)) {
        // A fault with several targets, such as a partition, also names nodes that are not involved.
        if fault.nodes().count() == 1 {
            names.extend(fault.nodes());
        }
    }
    names.into_iter().filter_map(|name| facts.run.node(name)).collect()
}
