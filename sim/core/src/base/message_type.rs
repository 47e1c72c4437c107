//! The types of messages, by which a scenario aims its faults.
//!
//! The type of an encoded value is the list of the enum variants in it, outermost first and joined by slashes. Lists
//! and maps are not searched. `Client(Execute { command: Put { .. }, .. })` therefore has the type
//! `Client/Execute/Put`, and a batch of log entries has the same type whatever the entries are. A value without
//! variants is named after its outermost struct.
//!
//! The network carries only bytes. So while a scenario waits for messages, the codec notes the type of each encoding,
//! and the network looks the bytes up when they are sent.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

use rustc_hash::FxBuildHasher;
use serde::Serialize;
use twox_hash::XxHash3_64;

use super::data::Builder;

/// Joins the names in a type.
pub const SEPARATOR: char = '/';

/// The type of a value that has neither a variant nor a struct, such as `()`.
pub const UNNAMED: &str = "Unnamed";

/// The type of a message. The types of a run are numbered in the order in which they were first encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageType(u32);

#[derive(Default)]
struct Types {
    /// The name of each type.
    names: Vec<Rc<str>>,
    by_name: HashMap<Rc<str>, MessageType, FxBuildHasher>,
    /// By the hash of the bytes. If values of two types have the same encoding, the later one wins.
    by_encoding: HashMap<u64, MessageType, FxBuildHasher>,
    /// The outline of the last value, whose buffers the next one reuses.
    outline: Option<Builder>,
}

// As with the descriptions of `content`, this state belongs to one run, and ends with its world.
thread_local!(static TYPES: RefCell<Types> = RefCell::default());

impl MessageType {
    /// The type of these bytes, if they were encoded while types were noted.
    pub(crate) fn of(bytes: &[u8]) -> Option<MessageType> {
        TYPES.with_borrow(|types| types.by_encoding.get(&XxHash3_64::oneshot(bytes)).copied())
    }

    /// The type with this name.
    pub(crate) fn named(name: &str) -> MessageType {
        let name = if name.is_empty() { UNNAMED } else { name };
        TYPES.with_borrow_mut(|Types { names, by_name, .. }| {
            if let Some(&known) = by_name.get(name) {
                return known;
            }
            let new = MessageType(names.len() as u32);
            let name = Rc::<str>::from(name);
            names.push(name.clone());
            by_name.insert(name, new);
            new
        })
    }

    /// The type of a value.
    pub(crate) fn of_value<T: Serialize + ?Sized>(value: &T) -> MessageType {
        let mut builder = MessageType::begin_outline();
        let _ = value.serialize(&mut builder);
        MessageType::end_outline(builder)
    }

    fn begin_outline() -> Builder {
        TYPES.with_borrow_mut(|types| types.outline.take()).unwrap_or_else(Builder::complete).into_outline()
    }

    fn end_outline(builder: Builder) -> MessageType {
        let message_type = MessageType::named(builder.type_name());
        TYPES.with_borrow_mut(|types| types.outline = Some(builder));
        message_type
    }

    /// Notes that these bytes have this type.
    pub(crate) fn note(self, bytes: &[u8]) {
        TYPES.with_borrow_mut(|types| types.by_encoding.insert(XxHash3_64::oneshot(bytes), self));
    }

    /// The name, such as `Client/Execute/Put`.
    pub fn name(self) -> Rc<str> {
        TYPES.with_borrow(|types| types.names[self.0 as usize].clone())
    }
}

/// Whether a variant is left out of types. `Err` stays, because refusals are rare and worth aiming at.
pub(super) fn is_omitted(of_enum: &str, variant: &str) -> bool {
    (of_enum, variant) == ("Result", "Ok")
}

/// Forgets all types.
pub(super) fn clear() {
    drop(TYPES.take());
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;
    use crate::base::data::names_in;

    #[derive(Serialize, Deserialize)]
    struct Envelope {
        term: std::num::NonZeroU64,
        body: Body,
        urgency: Option<Urgency>,
    }

    #[derive(Serialize, Deserialize)]
    enum Body {
        Ping,
        Append { key: String, entries: Vec<Entry>, result: Result<u8, Entry> },
        Forward(u8, Box<Body>),
    }

    #[derive(Serialize, Deserialize)]
    enum Entry {
        Noop,
    }

    #[derive(Serialize, Deserialize)]
    enum Urgency {
        High,
    }

    #[derive(Serialize, Deserialize)]
    struct Fetch {
        parts: Vec<Entry>,
    }

    fn name_of(body: Body, urgency: Option<Urgency>) -> String {
        MessageType::of_value(&Envelope { term: std::num::NonZeroU64::MIN, body, urgency }).name().to_string()
    }

    #[test]
    fn a_type_has_the_variants_outside_of_lists() {
        let append = |result| Body::Append { key: "k".to_owned(), entries: vec![Entry::Noop], result };
        assert_eq!(name_of(Body::Ping, None), "Ping");
        assert_eq!(name_of(append(Ok(1)), Some(Urgency::High)), "Append/High");
        assert_eq!(name_of(Body::Forward(1, Box::new(append(Err(Entry::Noop)))), None), "Forward/Append/Err/Noop");
        assert_eq!(&*MessageType::of_value(&Fetch { parts: vec![Entry::Noop] }).name(), "Fetch");
        assert_eq!(&*MessageType::of_value(&()).name(), UNNAMED);
    }

    #[test]
    fn the_declared_names_are_those_that_types_can_have() {
        assert_eq!(Vec::from_iter(names_in::<Envelope>()), ["Append", "Err", "Forward", "High", "Noop", "Ping"]);
        assert_eq!(Vec::from_iter(names_in::<Fetch>()), ["Fetch"]);
        assert_eq!(Vec::from_iter(names_in::<Option<Urgency>>()), ["High", UNNAMED]);
        assert_eq!(Vec::from_iter(names_in::<Result<Fetch, Entry>>()), ["Err", "Fetch", "Noop"]);
    }
}
