//! Readable descriptions of encoded messages, for traces.
//!
//! The network and the disk carry bytes. While a recorder is on, the codec stores a description of each encoding, and
//! the trace shows `Grant { token: 5 }` in place of a number of bytes. Bytes inside a value, such as a command in a log
//! entry, are looked up the same way. Without a recorder, an encoding only tests a flag.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::rc::Rc;

use serde::{Serialize, ser};
use twox_hash::XxHash3_64;

/// Longer text is truncated, which also bounds the time to describe a snapshot.
const LIMIT: usize = 600;

/// The description of an encoded value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Content {
    /// The kind of message: `AppendEntries`.
    pub name: String,
    /// The value as `Debug` would show it, with transparent newtypes.
    pub text: String,
}

// This state belongs to one run, but cannot be in its `World`, which is a higher layer than the codec. The `World`
// calls `end` when it is dropped.
thread_local! {
    /// Whether a recorder is on. A separate cell makes the test one instruction.
    static ON: Cell<bool> = const { Cell::new(false) };
    /// By hash. A `HashMap` would change the hash keys that the code under test gets.
    static KNOWN: RefCell<BTreeMap<u64, Rc<Content>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Starts to collect descriptions on this thread.
pub(crate) fn begin() {
    ON.set(true);
}

/// Drops all descriptions, and stops collecting.
pub(crate) fn end() {
    if ON.replace(false) {
        drop(KNOWN.take());
    }
}

/// Whether a recorder needs descriptions.
#[inline]
pub(crate) fn is_wanted() -> bool {
    ON.get()
}

/// Stores the description of `value` under its encoding `bytes`.
#[cold]
pub(crate) fn note<T: Serialize + ?Sized>(bytes: &[u8], value: &T) {
    remember(bytes, of_value(value));
}

/// Stores a name and a text of any length as the description of `bytes`.
#[cold]
pub(crate) fn note_text(bytes: &[u8], (name, out): (String, String)) {
    let mut text = Text { out, ..Text::default() };
    if text.out.len() > LIMIT {
        text.cut();
    }
    remember(bytes, Content { name, text: text.out });
}

/// Stores the description of `bytes`.
pub(crate) fn remember(bytes: &[u8], content: Content) {
    KNOWN.with_borrow_mut(|known| known.insert(XxHash3_64::oneshot(bytes), Rc::new(content)));
}

/// The description of `bytes`, if this run encoded them.
pub(crate) fn of(bytes: &[u8]) -> Option<Rc<Content>> {
    KNOWN.with_borrow(|known| known.get(&XxHash3_64::oneshot(bytes)).cloned())
}

fn of_value<T: Serialize + ?Sized>(value: &T) -> Content {
    let mut text = Text::default();
    if value.serialize(&mut text).is_err() {
        text.cut();
    }
    Content { name: text.variant.or(text.kind).unwrap_or_default().to_owned(), text: text.out }
}

/// Writes a value as `Debug` would.
#[derive(Default)]
struct Text {
    out: String,
    /// The first enum variant, or the variant inside it: `Execute` of `Client(Execute { .. })`.
    variant: Option<&'static str>,
    /// Whether nothing was written since that variant.
    wraps: bool,
    /// The first struct.
    kind: Option<&'static str>,
    /// The last value, if it was a `u8`. A list of `u8` is shown as bytes.
    byte: Option<u8>,
}

/// The text has reached its limit.
#[derive(Debug, thiserror::Error)]
#[error("cut")]
struct Truncated;

impl ser::Error for Truncated {
    fn custom<T: std::fmt::Display>(_: T) -> Self {
        Truncated
    }
}

impl Text {
    fn put(&mut self, text: std::fmt::Arguments<'_>) -> Result<(), Truncated> {
        self.byte = None;
        self.wraps = false;
        self.out.write_fmt(text).map_err(|_| Truncated)?;
        if self.out.len() > LIMIT { Err(Truncated) } else { Ok(()) }
    }

    fn cut(&mut self) {
        let end = (0..=LIMIT.min(self.out.len())).rev().find(|at| self.out.is_char_boundary(*at)).unwrap_or(0);
        self.out.truncate(end);
        self.out.push('…');
    }

    fn variant(&mut self, name: &'static str) {
        // These variants name an outcome, not a kind of message.
        if (self.variant.is_none() || self.wraps) && !matches!(name, "Ok" | "Err") {
            self.variant = Some(name);
        }
    }

    fn bytes(&mut self, bytes: &[u8]) -> Result<(), Truncated> {
        let is_text = |bytes: &[u8]| !bytes.is_empty() && bytes.iter().all(|byte| matches!(byte, b' '..=b'~'));
        match of(bytes) {
            Some(known) => self.put(format_args!("{}", known.text)),
            None if is_text(bytes) => self.put(format_args!("{:?}", String::from_utf8_lossy(bytes))),
            None => self.put(format_args!("<{} bytes>", bytes.len())),
        }
    }

    fn open<'a>(&'a mut self, name: &str, open: &str, close: &'static str) -> Result<Parts<'a>, Truncated> {
        self.put(format_args!("{name}{open}"))?;
        let start = self.out.len();
        Ok(Parts { text: self, close, any: false, is_list: false, start, bytes: Vec::new() })
    }
}

/// The parts of a list, a map or a struct.
struct Parts<'a> {
    text: &'a mut Text,
    close: &'static str,
    any: bool,
    /// Whether all elements have one type. A list of bytes is shown by its description.
    is_list: bool,
    start: usize,
    bytes: Vec<u8>,
}

impl Parts<'_> {
    fn part<T: Serialize + ?Sized>(&mut self, before: &str, value: &T) -> Result<(), Truncated> {
        let separator = if std::mem::replace(&mut self.any, true) { ", " } else { "" };
        self.text.put(format_args!("{separator}{before}"))?;
        value.serialize(&mut *self.text)
    }

    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Truncated> {
        self.part("", value)?;
        if let Some(byte) = self.text.byte.take().filter(|_| self.is_list) {
            self.bytes.push(byte);
            self.text.out.truncate(self.start);
        }
        Ok(())
    }

    fn close(self) -> Result<(), Truncated> {
        let Parts { text, close, bytes, start, .. } = self;
        if !bytes.is_empty() {
            text.out.truncate(start - 1);
            return text.bytes(&bytes);
        }
        let space = if close == "}" && text.out.len() > start { " " } else { "" };
        text.put(format_args!("{space}{close}"))
    }
}

macro_rules! shown {
    ($($method:ident: $type:ty),* $(,)?) => {$(
        fn $method(self, value: $type) -> Result<(), Truncated> {
            self.put(format_args!("{value:?}"))
        }
    )*};
}

impl<'a> ser::Serializer for &'a mut Text {
    type Ok = ();
    type Error = Truncated;
    type SerializeSeq = Parts<'a>;
    type SerializeTuple = Parts<'a>;
    type SerializeTupleStruct = Parts<'a>;
    type SerializeTupleVariant = Parts<'a>;
    type SerializeMap = Parts<'a>;
    type SerializeStruct = Parts<'a>;
    type SerializeStructVariant = Parts<'a>;

    shown! {
        serialize_bool: bool, serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64, serialize_i128: i128,
        serialize_u16: u16, serialize_u32: u32, serialize_u64: u64, serialize_u128: u128, serialize_f32: f32, serialize_f64: f64,
        serialize_char: char, serialize_str: &str,
    }

    fn serialize_u8(self, value: u8) -> Result<(), Truncated> {
        self.put(format_args!("{value}"))?;
        self.byte = Some(value);
        Ok(())
    }
    fn serialize_bytes(self, value: &[u8]) -> Result<(), Truncated> {
        self.bytes(value)
    }
    fn serialize_none(self) -> Result<(), Truncated> {
        self.put(format_args!("None"))
    }
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Truncated> {
        let wraps = self.wraps;
        self.put(format_args!("Some("))?;
        self.wraps = wraps;
        value.serialize(&mut *self)?;
        self.put(format_args!(")"))
    }
    fn serialize_unit(self) -> Result<(), Truncated> {
        self.put(format_args!("()"))
    }
    fn serialize_unit_struct(self, name: &'static str) -> Result<(), Truncated> {
        self.kind.get_or_insert(name);
        self.put(format_args!("{name}"))
    }
    fn serialize_unit_variant(self, _: &'static str, _: u32, name: &'static str) -> Result<(), Truncated> {
        self.variant(name);
        self.put(format_args!("{name}"))
    }
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result<(), Truncated> {
        self.kind.get_or_insert(name);
        value.serialize(&mut *self)
    }
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        value: &T,
    ) -> Result<(), Truncated> {
        let is_first = self.variant.is_none() || self.wraps;
        self.variant(name);
        self.put(format_args!("{name}("))?;
        self.wraps = is_first;
        value.serialize(&mut *self)?;
        self.put(format_args!(")"))
    }
    fn serialize_seq(self, _: Option<usize>) -> Result<Parts<'a>, Truncated> {
        Ok(Parts { is_list: true, ..self.open("", "[", "]")? })
    }
    fn serialize_tuple(self, _: usize) -> Result<Parts<'a>, Truncated> {
        self.open("", "(", ")")
    }
    fn serialize_tuple_struct(self, name: &'static str, _: usize) -> Result<Parts<'a>, Truncated> {
        self.kind.get_or_insert(name);
        self.open(name, "(", ")")
    }
    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        _: usize,
    ) -> Result<Parts<'a>, Truncated> {
        self.variant(name);
        self.open(name, "(", ")")
    }
    fn serialize_map(self, _: Option<usize>) -> Result<Parts<'a>, Truncated> {
        self.open("", "{", "}")
    }
    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Parts<'a>, Truncated> {
        self.kind.get_or_insert(name);
        self.open(name, " { ", "}")
    }
    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        _: usize,
    ) -> Result<Parts<'a>, Truncated> {
        self.variant(name);
        self.open(name, " { ", "}")
    }
}

macro_rules! parts {
    ($($of:ident $method:ident),* $(,)?) => {$(
        impl ser::$of for Parts<'_> {
            type Ok = ();
            type Error = Truncated;
            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Truncated> {
                self.element(value)
            }
            fn end(self) -> Result<(), Truncated> {
                self.close()
            }
        }
    )*};
}

parts! {
    SerializeSeq serialize_element, SerializeTuple serialize_element, SerializeTupleStruct serialize_field,
    SerializeTupleVariant serialize_field,
}

macro_rules! fields {
    ($($of:ident),*) => {$(
        impl ser::$of for Parts<'_> {
            type Ok = ();
            type Error = Truncated;
            fn serialize_field<T: Serialize + ?Sized>(&mut self, key: &'static str, value: &T) -> Result<(), Truncated> {
                self.part(&format!("{key}: "), value)
            }
            fn end(self) -> Result<(), Truncated> {
                self.close()
            }
        }
    )*};
}

fields!(SerializeStruct, SerializeStructVariant);

impl ser::SerializeMap for Parts<'_> {
    type Ok = ();
    type Error = Truncated;
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Truncated> {
        self.part("", key)
    }
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Truncated> {
        self.text.put(format_args!(": "))?;
        value.serialize(&mut *self.text)
    }
    fn end(self) -> Result<(), Truncated> {
        self.close()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::codec;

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
        begin();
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
