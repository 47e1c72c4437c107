//! Events on a real node. No check listens to them, so each becomes a log line at the level `debug`.

use std::fmt::Debug;

use crate::base::GroupId;

/// A type that was declared with [`crate::event!`].
pub trait Event: Debug {}

/// Logs an event.
pub fn observe(event: impl Event) {
    tracing::debug!("{event:?}");
}

/// Logs an event about a group.
pub fn observe_of(group: GroupId, event: impl Event) {
    tracing::debug!("{event:?} in {}", super::world::with(|world| world.group_name(group).to_owned()));
}

/// Does nothing, since only checks read notes.
pub fn note<N: 'static>(_: N) {}

/// Does nothing, since only checks read notes.
pub fn note_of<N: 'static>(_: GroupId, _: N) {}

/// Declares event types, with the same syntax as in the simulator.
#[macro_export]
macro_rules! event {
    ($($(#[$attribute:meta])* $name:literal $(by $key:ident)? => $vis:vis struct $type:ident { $($fields:tt)* })+) => {$(
        $(#[$attribute])*
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        $vis struct $type { $($fields)* }

        impl $crate::api::event::Event for $type {}
    )+};
}

/// Logs an event.
#[macro_export]
macro_rules! observe {
    (group: $group:expr, $event:expr) => {
        $crate::api::event::observe_of($group, $event)
    };
    ($event:expr) => {
        $crate::api::event::observe($event)
    };
}
