//! The selector with which the swarm of a cluster test aims at a leader: the node that last emitted some event.

use seedbed::event::{self, On};
use seedbed::system::{LEADER_EVENT, ObligationKind, note_attempts, note_effects, note_required};
use seedbed::{Manifest, NodeId, System};

use super::TestCluster;

/// No node can have this name.
const SELECTOR: &str = "elected_leader";

/// The note that changes the selected node.
struct Elected(Option<NodeId>);

pub(in crate::test) fn declare_selector<S: System>(m: &mut Manifest<S>) {
    let subscribe = |on: &mut On<Option<NodeId>>| {
        on.note(|leader, _, Elected(node)| {
            *leader = *node;
            Ok(())
        });
    };
    m.named_selector(SELECTOR, subscribe, |leader| Vec::from_iter(*leader));
}

impl TestCluster {
    /// Lets the events of this type name the leader, including those that have been emitted already.
    pub(super) fn follow_leader(&self, event: &str) {
        self.leader_event.replace(Some(event.to_owned()));
        note_required(ObligationKind::Trigger, &format!("{LEADER_EVENT}{event}"));
        let latest = self.events.borrow().iter().rfind(|emitted| emitted.name == event).map(|emitted| emitted.id);
        match latest {
            Some(node) => self.note_if_elected(event, node),
            None => event::note(Elected(None)),
        }
    }

    /// Called for each event that a node emits.
    pub(super) fn note_if_elected(&self, event: &str, node: NodeId) {
        if self.leader_event.borrow().as_deref() == Some(event) {
            let obligation = format!("{LEADER_EVENT}{event}");
            note_attempts(ObligationKind::Trigger, &obligation, 1);
            note_effects(ObligationKind::Trigger, &obligation, 1);
            event::note(Elected(Some(node)));
        }
    }
}
