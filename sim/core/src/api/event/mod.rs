//! Protocol events: the reports of a system about itself, and their listeners.
//!
//! An event is a small struct declared with [`crate::event!`] and reported with [`crate::observe!`]. Invariants,
//! selectors, metrics and scenario triggers subscribe to events by type; none reads a system's private state. An event
//! is hashed into the digest; it is serialised only where a recorder or a trigger's `where` asks for its fields.

mod fold;

pub use fold::Folds;
pub use fold::On;

use crate::base::GroupId;
use crate::observation::event::Fields;
pub use crate::observation::event::{Booted, Crashed, EVENTS, Event, EventKind, Moment};
pub use crate::observation::listeners::Scope;
use crate::world;

/// Reports an event of the node whose code is running, about its home group. See [`crate::observe!`].
pub fn observe<E: Event>(event: E) {
    world::observe(E::kind(), None, &event);
}

/// Reports an event of the node whose code is running, about that group. See [`crate::observe!`].
pub fn observe_of<E: Event>(group: GroupId, event: E) {
    world::observe(E::kind(), Some(group), &event);
}

/// Reports an event whose name and fields are known only at run time, such as a line of a program's output. It counts
/// and triggers faults as any other. See `Manifest::named_event`.
pub fn observe_named(name: &str, fields: toml::Table) {
    world::observe_named(name, &Fields(fields));
}

/// Passes a note, a value of any type, to the invariants and metrics that listen to its type, about the home group of
/// the node. A note is for details that would clutter a trace: it enters neither trace nor digest, and triggers no
/// fault. A note from a crashed node has no effect.
pub fn note<N: 'static>(note: N) {
    world::note(None, &note);
}

/// As [`note`], about another group than the node's own. A client names the group of its command this way.
pub fn note_of<N: 'static>(group: GroupId, note: N) {
    world::note(Some(group), &note);
}

/// Reports a protocol event: `observe!(BecameLeader { term })`. Invariants see it at once, and a fault that is
/// triggered by it takes effect here: after a crash nothing that the rest of the poll does has an effect.
///
/// `observe!(group: group, BecameLeader { term })` says that the event is about another group than the node's home
/// group: see [`group`](mod@crate::api::group).
#[macro_export]
macro_rules! observe {
    (group: $group:expr, $event:expr) => {
        $crate::api::event::observe_of($group, $event)
    };
    ($event:expr) => {
        $crate::api::event::observe($event)
    };
}
