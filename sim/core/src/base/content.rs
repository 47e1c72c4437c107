//! Readable descriptions of encoded messages, for traces.
//!
//! The network and the disk carry bytes. While a recorder is on, the codec stores a description of each encoding, and
//! the trace shows `Grant { token: 5 }` in place of a number of bytes. Bytes inside a value, such as a command in a log
//! entry, are looked up the same way. Without a recorder, an encoding only tests a flag.
//!
//! The same flag says what is noted for triggers: the [types of messages](super::message_type), and their whole values.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;

use rustc_hash::FxBuildHasher;
use serde::Serialize;
use twox_hash::XxHash3_64;

use super::data::{Builder, Data};
use super::message_type::{self, MessageType};

/// Longer text is truncated, which also bounds the time to describe a Raft snapshot.
const LIMIT: usize = 600;

/// A description of encoded bytes, which traces display instead of the bytes.
#[derive(Clone, Debug, PartialEq)]
pub struct Description {
    /// The kind of message, such as `AppendEntries`.
    pub name: String,
    /// The message as text, for one line of the trace.
    pub text: String,
    /// The message as data. The narrative of a failure shows the part of it that is called `name`.
    pub data: Arc<Data>,
}

/// What is noted of each encoding.
#[derive(Clone, Copy, Default, PartialEq)]
struct Wanted {
    descriptions: bool,
    types: bool,
    values: bool,
}

/// A table by the hash of an encoding. std's hasher would change the hash keys that the code under test gets.
type ByEncoding<T> = HashMap<u64, Arc<T>, FxBuildHasher>;

// This state belongs to one run, but cannot be in its `World`, which is a higher layer than the codec. The `World`
// calls `end` when it is dropped.
thread_local! {
    /// A separate cell makes the test one instruction.
    static WANTED: Cell<Wanted> = const { Cell::new(Wanted { descriptions: false, types: false, values: false }) };
    static KNOWN: RefCell<ByEncoding<Description>> = const { RefCell::new(HashMap::with_hasher(FxBuildHasher)) };
    static VALUES: RefCell<ByEncoding<Data>> = const { RefCell::new(HashMap::with_hasher(FxBuildHasher)) };
}

/// Starts to collect descriptions on this thread.
pub(crate) fn begin_descriptions() {
    WANTED.set(Wanted { descriptions: true, ..WANTED.get() });
}

/// Starts to note the types of messages on this thread.
pub(crate) fn begin_types() {
    WANTED.set(Wanted { types: true, ..WANTED.get() });
}

/// Starts to note the whole values of messages on this thread.
pub(crate) fn begin_values() {
    WANTED.set(Wanted { values: true, ..WANTED.get() });
}

/// Stops noting the types and the values of messages. The types that are known keep their names.
pub(crate) fn end_types_and_values() {
    if WANTED.replace(Wanted { types: false, values: false, ..WANTED.get() }).values {
        drop(VALUES.take());
    }
}

/// Drops all that was noted, and stops collecting.
pub(crate) fn end() {
    end_types_and_values();
    if WANTED.take().descriptions {
        drop(KNOWN.take());
    }
    message_type::clear();
}

/// Whether anything is noted of an encoding.
#[inline]
pub(crate) fn is_wanted() -> bool {
    WANTED.get() != Wanted::default()
}

/// Notes that `bytes` are the encoding of `value`.
#[cold]
pub(crate) fn note<T: Serialize + ?Sized>(bytes: &[u8], value: &T) {
    let Wanted { descriptions, types, values } = WANTED.get();
    if descriptions {
        remember(bytes, of_value(value));
    }
    if types {
        MessageType::of_value(value).note(bytes);
    }
    if values {
        remember_value(bytes, Data::of_message(value).into());
    }
}

/// Notes bytes that were encoded in another format. The name in their description is their type.
#[cold]
pub(crate) fn note_described(bytes: &[u8], description: Description) {
    let Wanted { descriptions, types, values } = WANTED.get();
    if types {
        MessageType::named(&description.name).note(bytes);
    }
    if values {
        remember_value(bytes, description.data.clone());
    }
    if descriptions {
        remember(bytes, description.truncated());
    }
}

/// Notes that `bytes` are the encoded `body` in a frame. The trace shows `label` before the body.
#[cold]
pub(crate) fn note_framed(bytes: &[u8], label: &str, body: &[u8]) {
    let Wanted { descriptions, types, values } = WANTED.get();
    if descriptions {
        let description = match of(body) {
            Some(body) => Description { text: format!("{label} {}", body.text).trim().to_owned(), ..(*body).clone() },
            None => Description { name: String::new(), text: label.to_owned(), data: Data::Unit.into() },
        };
        remember(bytes, description);
    }
    if types && let Some(known) = MessageType::of(body) {
        known.note(bytes);
    }
    if values && let Some(value) = value_of(body) {
        remember_value(bytes, value);
    }
}

fn remember_value(bytes: &[u8], value: Arc<Data>) {
    VALUES.with_borrow_mut(|values| values.insert(XxHash3_64::oneshot(bytes), value));
}

/// The value that `bytes` encode, if they were encoded while values were noted.
pub(crate) fn value_of(bytes: &[u8]) -> Option<Arc<Data>> {
    VALUES.with_borrow(|values| values.get(&XxHash3_64::oneshot(bytes)).cloned())
}

fn remember(bytes: &[u8], description: Description) {
    KNOWN.with_borrow_mut(|known| known.insert(XxHash3_64::oneshot(bytes), Arc::new(description)));
}

/// The description of `bytes`, if this run encoded them.
pub(crate) fn of(bytes: &[u8]) -> Option<Arc<Description>> {
    KNOWN.with_borrow(|known| known.get(&XxHash3_64::oneshot(bytes)).cloned())
}

fn of_value<T: Serialize + ?Sized>(value: &T) -> Description {
    let mut builder = Builder::summary(LIMIT);
    let _ = value.serialize(&mut builder);
    of_builder(builder)
}

fn of_builder(builder: Builder) -> Description {
    let name = builder.kind().to_owned();
    let data = builder.finish();
    Description { name, text: data.to_string(), data: Arc::new(data) }.truncated()
}

impl Description {
    /// Limits the length of the text.
    fn truncated(mut self) -> Description {
        if self.text.len() > LIMIT {
            self.text.truncate(self.text.floor_char_boundary(LIMIT));
            self.text.push('…');
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::base::codec;

    #[derive(Serialize)]
    struct Id(u64);

    #[derive(Serialize)]
    struct Message {
        from: Id,
        body: Result<Body, ()>,
    }

    #[derive(Serialize)]
    enum Body {
        Ping,
        Wrapped(Option<Box<Body>>),
        Grant { token: u8, to: Option<Id> },
        Both(u8, String),
        Log(Vec<Vec<u8>>),
        Table(BTreeMap<String, f64>),
        Nothing {},
    }

    fn shown(body: Body) -> String {
        of_value(&Message { from: Id(3), body: Ok(body) }).text
    }

    #[test]
    fn values_are_shown_as_debug_shows_them() {
        let message = of_value(&Message { from: Id(3), body: Ok(Body::Ping) });
        assert_eq!((&*message.name, &*message.text), ("Ping", "Message { from: 3, body: Ok(Ping) }"));
        let bodies = [
            (Body::Grant { token: 5, to: Some(Id(7)) }, "Grant { token: 5, to: Some(7) }"),
            (Body::Both(1, "a\"b".into()), r#"Both(1, "a\"b")"#),
            (Body::Table([("x".to_owned(), 1.5), ("y".to_owned(), 2.0)].into()), r#"Table({"x": 1.5, "y": 2.0 })"#),
            (Body::Log(vec![b"text".to_vec(), vec![0, 1, 2], Vec::new()]), r#"Log(["text", <3 bytes>, []])"#),
            (Body::Nothing {}, "Nothing { }"),
        ];
        for (body, expected) in bodies {
            assert_eq!(shown(body), format!("Message {{ from: 3, body: Ok({expected}) }}"));
        }
        assert_eq!(of_value(&Id(1)).name, "Id");
        assert_eq!(of_value(&Body::Wrapped(Some(Box::new(Body::Both(1, "x".into()))))).name, "Both");
        assert_eq!(of_value(&(Body::Wrapped(None), Body::Ping)).name, "Wrapped");
    }

    #[test]
    fn bytes_that_were_encoded_say_what_they_are() {
        begin_descriptions();
        let command = codec::encode(&Body::Grant { token: 5, to: None }).unwrap();
        assert_eq!(
            shown(Body::Log(vec![command])),
            "Message { from: 3, body: Ok(Log([Grant { token: 5, to: None }])) }"
        );
        end();
        let command = codec::encode(&Body::Grant { token: 5, to: None }).unwrap();
        assert_eq!(of(&command), None, "nobody asked for it");
    }

    #[test]
    fn a_long_text_is_cut() {
        let long = of_value(&vec!["é".repeat(50); 1000]).text;
        assert!(long.len() <= LIMIT + '…'.len_utf8() && long.ends_with('…'), "{long}");
    }
}
