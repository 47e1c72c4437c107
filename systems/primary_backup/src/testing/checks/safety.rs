//! The invariants of safety: folds over the events.

use seedbed::check::Invariant;
use seedbed::collections::Map;
use seedbed::event::On;
use seedbed::{NodeId, ensure, violation};

use crate::events::{Acked, Applied, BecamePrimary, Completed, ViewDecided};

/// In each view at most one incarnation of one server answers clients.
#[derive(Default)]
pub struct OneServerPerView(Map<u64, (NodeId, u32)>);

impl Invariant for OneServerPerView {
    const NAME: &'static str = "one-server-per-view";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Completed>(|this, moment, event| {
            let server = (moment.node, moment.incarnation);
            let first = *this.0.entry(event.view).or_insert(server);
            ensure!(
                first == server,
                view = event.view,
                "answered a client in view {}, in which {} (incarnation {}) had already answered",
                event.view,
                first.0.name(),
                first.1
            );
            Ok(())
        });
    }
}

/// View numbers have no gaps, each view is acknowledged before the next, and each primary had a role in the view
/// before. Primary and backup are on different nodes.
#[derive(Default)]
pub struct ViewOrder {
    last: Option<ViewDecided>,
    acked: u64,
}

impl Invariant for ViewOrder {
    const NAME: &'static str = "view-order";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Acked>(|this, _, event| {
            this.acked = this.acked.max(event.number);
        });
        on.event::<ViewDecided>(|this, _, event| {
            let number = event.number;
            let node = event.primary;
            ensure!(
                event.backup != Some(node),
                about = "node",
                number,
                "view {number} has both roles on {}",
                node.name()
            );
            let problem = match &this.last {
                None => None,
                // A restarted view service reports its last view again.
                Some(last) if event == last => None,
                Some(last) if event.number != last.number + 1 => Some("does not follow"),
                Some(last) if this.acked < last.number => Some("came before the acknowledgement of"),
                Some(last) if event.primary != last.primary && Some(event.primary) != last.backup => {
                    Some("has a primary that had no role in")
                }
                Some(_) => None,
            };
            if let (Some(problem), Some(last)) = (problem, &this.last) {
                return Err(violation!(number, number = last.number, "view {number} {problem} view {}", last.number));
            }
            this.last = Some(event.clone());
            Ok(())
        });
    }
}

/// A server that becomes primary has the service's state.
#[derive(Default)]
pub struct PrimaryHasState;

impl Invariant for PrimaryHasState {
    const NAME: &'static str = "primary-has-state";

    fn subscribe(on: &mut On<Self>) {
        on.event::<BecamePrimary>(|_, _, &BecamePrimary { view, initialised }| {
            // It should have received the state as the backup of the view before.
            ensure!(
                initialised,
                number = view,
                number = view - 1,
                view = view - 1,
                "became primary of view {view} without the state"
            );
            Ok(())
        });
    }
}

/// Servers apply the same operations in the same order: within a view always, and across views once the primary has
/// applied an operation.
///
/// An operation that only a backup has applied is unconfirmed: no client has an answer. If the backup crashes and the
/// primary is deposed, the next primary may put another operation at that index.
#[derive(Default)]
pub struct ReplicasAgree {
    confirmed: Map<u64, u64>,
    in_view: Map<(u64, u64), u64>,
}

impl Invariant for ReplicasAgree {
    const NAME: &'static str = "replicas-agree";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Applied>(|this, _, event| {
            let Applied { view, index, digest, confirmed } = *event;
            let here = *this.in_view.entry((view, index)).or_insert(digest);
            let ever = this.confirmed.get(&index).copied().unwrap_or(digest);
            if confirmed {
                this.confirmed.insert(index, digest);
            }
            ensure!(
                here == digest && ever == digest,
                index,
                "applied another operation {index} than another server did"
            );
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::{Server, View};

    /// The number of violations that the invariant finds in events of (view, index, digest, confirmed).
    fn violations(events: &'static [(u64, u64, u64, bool)]) -> usize {
        let run = seedbed::simulate(1, move |sim| {
            sim.watch::<ReplicasAgree>();
            sim.node("a", move || async move {
                for &(view, index, digest, confirmed) in events {
                    seedbed::observe!(Applied { view, index, digest, confirmed });
                }
            });
            sim.run_for(std::time::Duration::from_millis(1));
        });
        run.expect("the world runs").failures.len()
    }

    #[test]
    fn a_confirmed_operation_is_never_replaced() {
        assert_eq!(violations(&[(1, 1, 7, false), (1, 1, 7, true), (2, 1, 7, false)]), 0);
        assert_eq!(violations(&[(1, 1, 7, false), (1, 1, 7, true), (2, 1, 8, false)]), 1);
    }

    #[test]
    fn an_unconfirmed_operation_may_be_replaced_only_in_a_later_view() {
        assert_eq!(violations(&[(1, 1, 7, false), (2, 1, 8, false), (2, 1, 8, true)]), 0);
        assert_eq!(violations(&[(1, 1, 7, false), (1, 1, 8, true)]), 1);
    }

    #[test]
    fn primary_and_backup_are_on_different_nodes() {
        let server = |incarnation| Some(Server { node: NodeId::new(0), incarnation });
        let view = View { number: 1, primary: server(1), backup: server(2) };
        let history = vec![testkit::invariants::at(0, move || seedbed::observe!(ViewDecided::new(&view)))];
        assert_eq!(testkit::invariants::violations_of::<ViewOrder>(history), ["view-order:node"]);
    }

    #[test]
    fn a_view_event_names_both_roles() {
        let server = |index, incarnation| Server { node: NodeId::new(index), incarnation };
        let view = View { number: 3, primary: Some(server(1, 2)), backup: Some(server(2, 1)) };
        let event = ViewDecided::new(&view);
        assert_eq!((event.number, event.primary, event.backup), (3, NodeId::new(1), Some(NodeId::new(2))));
    }
}
