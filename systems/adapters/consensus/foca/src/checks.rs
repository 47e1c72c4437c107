//! The invariants of a member. No member is Byzantine, and the network corrupts no packet.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::check::{Invariant, Violation};
use seedbed::event::On;
use seedbed::{NodeId, event};
use serde::Serialize;

use crate::Id;

/// The longest exchange of the protocol, an indirect probe, has four messages. Gossip about suspects and new identities
/// adds some.
const MAX_HOPS: u8 = 50;

/// A notification about another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
pub enum Change {
    Up(Id),
    Down(Id),
    Renamed(Id, Id),
}

event! {
    /// The active members have changed, or Foca says so.
    "foca.changed" => pub struct Changed {
        /// The notifications of the step.
        pub changes: Vec<Change>,
        /// The active members after the step.
        pub active: BTreeSet<Id>,
    }
    /// A member sends a packet.
    "foca.sent" => pub struct Sent {
        /// The receiver.
        pub to: Id,
        /// The kind of the message.
        pub kind: &'static str,
        /// The length of the chain of packets that has led to this packet.
        pub hops: u8,
        /// The kind of the message that Foca was handling, or another cause.
        pub cause: &'static str,
    }
    /// The time that a member has given a suspect to refute the suspicion is over.
    "foca.suspicion_expired" => pub struct SuspicionExpired {}
    /// A member has a new identity, after a restart, a renaming, or the news that it is down.
    "foca.renewed" => pub struct Renewed {}
    /// Foca has returned an error.
    "foca.failed" => pub struct Failed {
        /// The variant of the error.
        pub error: String,
        /// The kind of the message that Foca was handling, or another cause.
        pub cause: &'static str,
    }
}

/// One incarnation's view of the others, according to its notifications.
#[derive(Default)]
struct View {
    active: BTreeSet<Id>,
    down: BTreeSet<Id>,
    replaced: BTreeSet<Id>,
}

impl View {
    fn change(&mut self, node: NodeId, event: &Changed) -> Result<(), Violation> {
        let mut consistent = true;
        for change in &event.changes {
            consistent &= match *change {
                Change::Up(id) => self.active.insert(id),
                Change::Down(id) => self.active.remove(&id) && self.down.insert(id),
                Change::Renamed(old, new) => {
                    self.replaced.insert(old) && (!self.active.remove(&old) || self.active.insert(new))
                }
            };
        }
        let (about, text) = if !consistent || self.active != event.active {
            ("notifications", "has other members than its notifications say")
        } else if self.active.iter().any(|id| id.node == node) {
            ("own-address", "lists an identity with its own address as another member")
        } else if !self.active.is_disjoint(&self.down) || !self.active.is_disjoint(&self.replaced) {
            ("resurrected", "resurrects an identity that was down or replaced")
        } else {
            return Ok(());
        };
        Err(Violation::about(about, format!("{text}: {event:?}")))
    }

    fn send(&self, event: &Sent) -> Result<(), Violation> {
        let (about, text) = match event.kind {
            _ if event.hops >= MAX_HOPS => ("message-storm".into(), "continues an unbounded exchange of messages"),
            "TurnUndead" if self.active.contains(&event.to) => {
                (format!("active-declared-down:{}", event.cause), "tells an active member that it is down")
            }
            "Ack" | "Feed" if self.replaced.contains(&event.to) => {
                ("answers-replaced".into(), "answers a replaced identity")
            }
            _ => return Ok(()),
        };
        Err(Violation::about(about, format!("{text}: {event:?}")))
    }
}

/// Notifications, members and packets are consistent, and no call fails.
#[derive(Default)]
pub struct Membership(BTreeMap<(NodeId, u32), View>);

impl Invariant for Membership {
    const NAME: &'static str = "membership";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Changed>(|this, at, event| {
            this.0.entry((at.node, at.incarnation)).or_default().change(at.node, event)
        });
        on.event::<Sent>(|this, at, event| this.0.entry((at.node, at.incarnation)).or_default().send(event));
        on.event::<Failed>(|_, _, Failed { error, cause }| {
            Err(Violation::about(format!("{error}:{cause}"), format!("fails with {error} at: {cause}")))
        });
    }
}

#[cfg(test)]
mod tests {
    use super::Change::{Down, Renamed, Up};
    use super::*;

    const OWN: Id = Id { node: NodeId::new(0), generation: 1 };
    const OLD: Id = Id { node: NodeId::new(1), ..OWN };
    const NEW: Id = Id { generation: 2, ..OLD };

    fn view(changes: &[Change], active: Id) -> Result<View, String> {
        let mut view = View::default();
        let event = Changed { changes: changes.into(), active: [active].into() };
        view.change(OWN.node, &event).map(|()| view).map_err(|found| found.about)
    }

    #[test]
    fn notifications_tell_the_members() {
        assert!(view(&[Up(OLD), Down(OLD), Renamed(OLD, NEW), Up(NEW)], NEW).is_ok());
        assert_eq!(view(&[Up(OLD)], NEW).err().unwrap(), "notifications");
        assert_eq!(view(&[Down(OLD), Up(NEW)], NEW).err().unwrap(), "notifications");
        assert_eq!(view(&[Up(OWN)], OWN).err().unwrap(), "own-address");
        assert_eq!(view(&[Up(OLD), Down(OLD), Up(OLD)], OLD).err().unwrap(), "resurrected");
    }

    #[test]
    fn packets_fit_the_view() {
        let view = view(&[Up(OLD), Renamed(OLD, NEW)], NEW).unwrap();
        let about = |to, kind, hops| view.send(&Sent { to, kind, hops, cause: "timer" }).err().map(|found| found.about);
        assert_eq!([about(NEW, "Ack", 1), about(OLD, "TurnUndead", 1)], [None, None]);
        assert_eq!(about(NEW, "Ack", MAX_HOPS).unwrap(), "message-storm");
        assert_eq!(about(NEW, "TurnUndead", 0).unwrap(), "active-declared-down:timer");
        assert_eq!(about(OLD, "Ack", 1).unwrap(), "answers-replaced");
    }
}
