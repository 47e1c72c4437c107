//! Protocol events, with which a system reports what it is doing, and the listeners that receive them.
//!
//! An event is a small struct that is declared with [`crate::event!`] and reported with [`crate::observe!`].
//! Invariants, selectors, metrics and scenario triggers subscribe to events by type, so they never read a system's
//! private state. Every event is hashed into the digest, but it is serialised only when a recorder or a trigger's
//! `where` needs its fields.

mod fold;

pub use fold::{FoldEvidence, Folds, On};

use crate::base::GroupId;
use crate::observation::event::Fields;
pub use crate::observation::event::{Booted, Crashed, EVENTS, Event, EventKind, Moment};
pub use crate::observation::listeners::Scope;
use crate::world;

/// Reports an event from the current node about its home group. See [`crate::observe!`].
pub fn observe<E: Event>(event: E) {
    world::observe(E::kind(), None, &event);
}

/// Reports an event from the current node about the given group. See [`crate::observe!`].
pub fn observe_of<E: Event>(group: GroupId, event: E) {
    world::observe(E::kind(), Some(group), &event);
}

/// Reports an event whose name and fields are known only at run time, such as a line of a program's output. The event
/// is counted and can trigger faults like any other event. See `Manifest::named_event`.
pub fn observe_named(name: &str, fields: toml::Table) {
    world::observe_named(name, &Fields(fields));
}

/// Passes a note about the node's home group to the invariants and metrics that subscribe to its type.
///
/// A note can be a value of any type. Use notes for details that would clutter a trace: they appear in neither the
/// trace nor the digest, and they do not trigger faults. A note from a crashed node is ignored.
pub fn note<N: 'static>(note: N) {
    world::note(None, &note);
}

/// Like [`note`], but about the given group instead of the node's home group. For example, a client uses it to specify
/// the group to which its command belongs.
pub fn note_of<N: 'static>(group: GroupId, note: N) {
    world::note(Some(group), &note);
}

/// Reports a protocol event, as in `observe!(BecameLeader { term })`.
///
/// Invariants receive the event immediately, and a fault that the event triggers takes effect at this point. If that
/// fault crashes the node, the rest of the current poll has no effect.
///
/// Write `observe!(group: group, BecameLeader { term })` to report an event about a group other than the node's home
/// group. See [`group`](mod@crate::api::group).
#[macro_export]
macro_rules! observe {
    (group: $group:expr, $event:expr) => {
        $crate::api::event::observe_of($group, $event)
    };
    ($event:expr) => {
        $crate::api::event::observe($event)
    };
}
