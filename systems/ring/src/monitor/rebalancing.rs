//! The rules of joins, leaves and removals.

use seedbed::{NodeId, always};

use crate::members::Status;
use crate::messages::Request;
use crate::server::Node;

/// A node goes through the statuses in order, and each has its condition.
pub(crate) fn sets_status(node: &Node, of: NodeId, status: Status) {
    let from = node.status_of(of);
    let sloppy = node.params.sloppy;
    let is_due = match (of == node.me, from, status) {
        (true, Status::Left, Status::Joining) | (true, Status::Draining, Status::Left) => node.store.keys().is_empty(),
        (true, Status::Up, Status::Leaving) => true,
        (false, Status::Up, Status::Left) => sloppy,
        (false, Status::Up, Status::Removing) => !sloppy,
        (true, Status::Joining, Status::Up)
        | (true, Status::Leaving, Status::Draining)
        | (false, Status::Removing, Status::Left) => {
            let is_transferred = if sloppy { has_quorums(node) } else { all_have_transferred(node, of) };
            is_transferred && node.view.is_current(&node.monitor.step().rings)
        }
        _ => false,
    };
    always!(
        is_due,
        "ring.status-changes-when-due",
        "changes the status of {} from {from:?} to {status:?} before that is due",
        of.name()
    );
}

/// Whether the node has fetched each partition that it gains from an owner of every write quorum, and has sent each
/// that it loses to a write quorum.
fn has_quorums(node: &Node) -> bool {
    let step = node.monitor.step();
    (0..node.params.partitions).all(|partition| {
        let [now, next] = step.rings.owners(partition);
        let done = |of: &[NodeId]| of.iter().filter(|other| step.has_synchronized(**other, partition)).count();
        let quorum = |of: &[NodeId]| node.params.write_quorum().min(of.len());
        match (now.contains(&node.me), next.contains(&node.me), node.status()) {
            (false, true, Status::Joining) => done(now) + quorum(now) > now.len(),
            (true, false, Status::Leaving) => done(next) >= quorum(next),
            _ => true,
        }
    })
}

/// Whether all members have reported their transfers in this view, but for one that is removed.
fn all_have_transferred(node: &Node, changing: NodeId) -> bool {
    let step = node.monitor.step();
    let calls = step.calls.borrow();
    let reports = || calls.iter().filter(|call| matches!(call.request, Request::Transferred) && call.is_fenced);
    let mut due =
        step.members.iter().filter(|(of, it)| it.status < Status::Draining && ![node.me, changing].contains(of));
    reports_transfer(node);
    due.all(|(of, _)| reports().any(|call| call.to == of && call.is_ok()))
}

/// An owner has synchronized each partition that changes owners with all of the next ones, in their common view.
pub(crate) fn has_transferred(node: &Node) {
    let step = node.monitor.step();
    for partition in 0..node.params.partitions {
        let [now, next] = step.rings.owners(partition);
        let is_due = now.contains(&node.me) && now != next;
        let lacks = next.iter().find(|of| is_due && **of != node.me && !step.has_synchronized(**of, partition));
        always!(
            lacks.is_none(),
            "ring.transfer-reaches-next-owners",
            partition,
            "has not transferred partition {partition} to its next owner {}",
            lacks.unwrap().name()
        );
    }
    always!(
        step.calls.borrow().iter().all(|call| call.is_fenced),
        "ring.transfer-is-fenced",
        "sends a request of a transfer without its view"
    );
    node.monitor.records.transferred.replace(Some(step.rings.clone()));
}

/// A node reports a transfer only if it has completed one in its present view.
pub(super) fn reports_transfer(node: &Node) {
    let transferred = node.monitor.records.transferred.borrow();
    always!(
        transferred.as_ref().is_some_and(|rings| node.view.is_current(rings)),
        "ring.reported-transfer-is-done",
        "reports a transfer that it has not completed in its present view"
    );
}
