//! Which nodes could have done work at which times: those that were up, and were members of the cluster.

use std::cell::RefCell;
use std::ops::Range;

use seedbed_core::api::event::{Booted, Crashed, Folds, On, Scope};
use seedbed_core::base::collections::Map;
use seedbed_core::base::{NodeId, PerSecond};
use seedbed_core::world;

/// Why a node can do no work.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    Down,
    /// It is not among the members that were chosen from these candidates.
    Spare(Vec<NodeId>),
}

/// The times at which nodes did not count for the load balance, in virtual nanoseconds.
#[derive(Default)]
pub(super) struct Absences(Map<NodeId, Map<Reason, Vec<Range<u64>>>>);

thread_local! {
    // Each run has a thread of its own.
    static ABSENCES: RefCell<Absences> = RefCell::default();
}

/// Declares that from now on only these `members` of the `candidates` are expected to do work. The others, such as
/// spares and servers that have left, do not count for the load balance. By default every node counts.
///
/// A call replaces the last one with the same candidates. It has no effect on the run.
///
/// ```
/// # fn view_changed(primary: seedbed::NodeId, backup: seedbed::NodeId) {
/// seedbed::metric::set_members(&seedbed::node::of_role("server"), &[primary, backup]);
/// # }
/// ```
pub fn set_members(candidates: &[NodeId], members: &[NodeId]) {
    let reason = Reason::Spare(candidates.to_vec());
    for &node in candidates {
        if members.contains(&node) { end(node, &reason, world::now()) } else { begin(node, &reason, world::now()) }
    }
}

/// Follows the crashes and the boots of the run that is about to begin.
pub(super) fn install() {
    let mut on = On::new(Folds::<()>::new(Scope::System), "balance");
    on.fold::<Crashed>(|(), moment, _| begin(moment.node, &Reason::Down, moment.at_ns));
    on.fold::<Booted>(|(), moment, booted| {
        // A cluster test adds its nodes while it runs. Those of its first moments count from the start.
        if booted.incarnation == 1 && moment.at_ns >= PerSecond::INTERVAL_NS {
            begin(moment.node, &Reason::Down, 0);
        }
        end(moment.node, &Reason::Down, moment.at_ns);
    });
}

fn begin(node: NodeId, reason: &Reason, at_ns: u64) {
    ABSENCES.with_borrow_mut(|Absences(nodes)| {
        let spans = nodes.entry(node).or_default().entry(reason.clone()).or_default();
        if spans.last().is_none_or(|last| last.end != u64::MAX) {
            spans.push(at_ns..u64::MAX);
        }
    });
}

fn end(node: NodeId, reason: &Reason, at_ns: u64) {
    ABSENCES.with_borrow_mut(|Absences(nodes)| {
        if let Some(last) = nodes.get_mut(&node).and_then(|reasons| reasons.get_mut(reason)?.last_mut()) {
            last.end = last.end.min(at_ns);
        }
    });
}

impl Absences {
    /// Removes those of this thread's run.
    pub(super) fn take() -> Absences {
        ABSENCES.take()
    }

    pub(super) fn of(&self, node: NodeId) -> Vec<Range<u64>> {
        self.0.get(&node).into_iter().flat_map(|reasons| reasons.values().flatten()).cloned().collect()
    }
}
