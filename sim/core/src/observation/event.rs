//! Event types, their catalogue, and the time and place of an event.

use std::any::Any;
use std::fmt::Debug;
use std::hash::Hash;

use serde::Serialize;

use crate::base::data::{self, Data, Samples};
use crate::base::{GroupId, NodeId};
use crate::trace::digest::ValueHasher;

/// The catalogue entry of an event type.
#[derive(Debug)]
pub struct EventKind {
    /// The name used in scenario files and traces, such as `raft.became_leader`.
    pub name: &'static str,
    /// The doc comment of the event type, with its original line breaks.
    pub doc: &'static str,
    /// The names of the event's fields.
    pub fields: &'static [&'static str],
    /// The field that the declaration names after `by`, if any.
    pub key: Option<&'static str>,
    /// The types of the fields, as they are written in Rust.
    pub types: &'static [&'static str],
    /// For each field, a function that makes samples of its type.
    #[doc(hidden)]
    pub samples: &'static [fn() -> Samples],
    /// The module that declares the event.
    pub module: &'static str,
}

impl EventKind {
    /// The first paragraph of the doc comment, as one line.
    pub fn summary(&self) -> String {
        let lines: Vec<&str> = self.doc.lines().map(str::trim).take_while(|line| !line.is_empty()).collect();
        lines.join(" ")
    }
}

/// All event types of the program, collected by the linker.
#[linkme::distributed_slice]
pub static EVENTS: [EventKind];

/// An event type of a system. Implemented by [`crate::event!`].
pub trait Event: Any + Debug + Hash + Serialize {
    /// The catalogue entry of the type.
    fn kind() -> &'static EventKind;
}

/// The index in the catalogue. It depends on the linker, so it serves only for lookups, and must never affect a digest
/// or an order.
#[inline]
pub(crate) fn dense_id(kind: &'static EventKind) -> usize {
    (std::ptr::from_ref(kind).addr() - EVENTS.as_ptr().addr()) / size_of::<EventKind>()
}

/// Declares event types. `dst list SYSTEM` shows the first paragraph of each type's doc comment.
///
/// ```
/// seedbed::event! {
///     /// A server won an election.
///     "raft.became_leader" => pub struct BecameLeader {
///         /// The term that it leads.
///         pub term: u64,
///     }
/// }
/// # fn main() {}
/// ```
///
/// If a node reports an event for each of several partitions, shards or keys, name that field after `by`. The page of
/// `dst explain` then compares the nodes for each of its values, and a node can have another role for each.
///
/// ```
/// seedbed::event! {
///     /// A broker has taken over a partition.
///     "log.became_leader" by partition => pub struct BecameLeader { pub partition: u32, pub epoch: u64 }
/// }
/// # fn main() {}
/// ```
#[macro_export]
macro_rules! event {
    ($($(#[$($attribute:tt)*])* $name:literal $(by $key:ident)? => $vis:vis struct $type:ident {
        $($(#[$field_meta:meta])* $field_vis:vis $field:ident : $field_type:ty),* $(,)?
    })+) => {$(
        $(#[$($attribute)*])*
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        $vis struct $type { $($(#[$field_meta])* $field_vis $field: $field_type),* }

        // Serde's derive would need the name under which the caller knows this crate.
        impl $crate::private::serde::Serialize for $type {
            fn serialize<S: $crate::private::serde::Serializer>(
                &self,
                serializer: S,
            ) -> ::core::result::Result<S::Ok, S::Error> {
                use $crate::private::serde::ser::SerializeStruct;
                let len = <[&str]>::len(&[$(stringify!($field)),*]);
                #[allow(unused_mut, reason = "an event may have no fields")]
                let mut fields = serializer.serialize_struct(stringify!($type), len)?;
                $(fields.serialize_field(stringify!($field), &self.$field)?;)*
                fields.end()
            }
        }

        impl $crate::api::event::Event for $type {
            fn kind() -> &'static $crate::api::event::EventKind {
                #[allow(unsafe_code, reason = "the linker section that collects the entries")]
                #[$crate::private::linkme::distributed_slice($crate::api::event::EVENTS)]
                #[linkme(crate = $crate::private::linkme)]
                static KIND: $crate::api::event::EventKind = $crate::api::event::EventKind {
                    name: $name,
                    doc: concat!($($crate::doc_line!($($attribute)*)),*),
                    fields: &[$(stringify!($field)),*],
                    key: <[&str]>::first(&[$(stringify!($key))?]).copied(),
                    types: &[$(stringify!($field_type)),*],
                    samples: &[$(|| {
                        #[allow(unused_imports, reason = "only one of them applies")]
                        use $crate::base::data::{Explorable as _, Opaque as _};
                        let sampler = &$crate::base::data::Sampler::<$field_type>(::core::marker::PhantomData);
                        sampler.samples()
                    }),*],
                    module: module_path!(),
                };
                // The key must be a field.
                $(let _ = |event: &$type| _ = &event.$key;)?
                &KIND
            }
        }
    )+};
}

/// The text of a `doc` attribute as one line, or an empty string for any other attribute.
#[doc(hidden)]
#[macro_export]
macro_rules! doc_line {
    (doc = $text:literal) => {
        concat!($text, "\n")
    };
    ($($other:tt)*) => {
        ""
    };
}

/// When and where an event happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Moment {
    /// Virtual nanoseconds since the run began.
    pub at_ns: u64,
    /// The node that reported the event.
    pub node: NodeId,
    /// The group that the event is about. This is the node's home group, unless the event was reported for another
    /// group.
    pub group: GroupId,
    /// The incarnation of the node.
    pub incarnation: u32,
    /// Whether it is inside a poll, at or after an event or an invocation of that poll.
    #[doc(hidden)]
    pub is_in_poll: bool,
}

impl Moment {
    /// A moment in the first incarnation of a node of the first group, for the unit tests of an oracle.
    pub fn new(at_ns: u64, node: NodeId) -> Moment {
        Moment { at_ns, node, group: GroupId(0), incarnation: 1, is_in_poll: false }
    }
}

/// A type-erased event.
pub trait AnyEvent: Any + Debug {
    /// The hash of its fields, for the digest.
    fn hashed(&self) -> u64;
    /// A struct with the fields of the event.
    fn data(&self) -> Data;
}

impl dyn AnyEvent {
    /// The fields that TOML can express. A field above `i64::MAX` is left out, and the others stay.
    pub fn fields(&self) -> toml::Table {
        if let Some(Fields(table)) = (self as &dyn Any).downcast_ref() {
            return table.clone();
        }
        let field = |(name, value): &(data::Name, Data)| Some((name.to_string(), toml::Value::try_from(value).ok()?));
        self.data().fields().iter().filter_map(field).collect()
    }

    #[inline]
    pub(crate) fn downcast<E: Event>(&self) -> Option<&E> {
        (self as &dyn Any).downcast_ref()
    }
}

impl<E: Event> AnyEvent for E {
    fn hashed(&self) -> u64 {
        ValueHasher::hash(self)
    }
    fn data(&self) -> Data {
        Data::of(self)
    }
}

/// The fields of an event that has a name, but no type.
pub(crate) struct Fields(pub toml::Table);

impl Debug for Fields {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut fields = f.debug_struct("Fields");
        self.0.iter().for_each(|(name, value)| _ = fields.field(name, &format_args!("{value}")));
        fields.finish()
    }
}

impl AnyEvent for Fields {
    fn hashed(&self) -> u64 {
        ValueHasher::hash(&format!("{self:?}"))
    }
    fn data(&self) -> Data {
        let fields = self.0.iter().map(|(name, value)| (name.clone().into(), Data::of(value)));
        Data::named("", data::Fields::Struct(fields.collect()))
    }
}

crate::event! {
    /// A node booted and began a new incarnation.
    "sim.booted" => pub struct Booted {
        /// The new incarnation, counting from 1.
        pub incarnation: u32,
    }

    /// A node crashed. It lost its memory and, unless it was only killed, its unsynced data. This event is also
    /// reported when a node that is already down loses power or its disk.
    "sim.crashed" => pub struct Crashed {
        /// The incarnation that ended. If the node was already down, this is its last incarnation.
        pub incarnation: u32,
        /// Whether only the process died. In that case the page cache survives, so a check can require all written data
        /// to be present, whether or not it was synced.
        pub killed: bool,
        /// Whether the node's disk or one of its directories was also wiped, or the disk was replaced by an earlier
        /// snapshot. Each of these loses synced data.
        pub wiped: bool,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::event! {
        /// An entry
        /// was applied.
        ///
        /// Details.
        #[derive(Default)]
        "event-tests.applied" => struct Applied { index: u64, hash: u64, leader: Option<NodeId>, backup: Option<NodeId> }
    }

    #[test]
    fn the_summary_is_the_first_paragraph_of_the_doc_comment() {
        assert_eq!(Applied::kind().summary(), "An entry was applied.");
    }

    #[test]
    fn a_field_beyond_toml_hides_no_other_field() {
        let event = Applied { index: 7, hash: u64::MAX, leader: Some(NodeId::new(2)), backup: None };
        assert_eq!((&event as &dyn AnyEvent).fields(), "index = 7\nleader = 2".parse().unwrap());
    }
}
