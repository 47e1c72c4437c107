//! The serializer that turns a value into [`Data`].
//!
//! Every message and event type of every system is compiled against it. The generic methods are therefore thin, and all
//! state is on a stack in the builder, so that the derived code has nothing to drop.

use serde::{Serialize, ser};

use super::{Data, Fields, Name, Named};
use crate::base::{NodeId, content, message_type};

/// The name of the newtype struct that a [`NodeId`] is serialized as.
pub(crate) const NODE_ID: &str = "seedbed::NodeId";

/// Collects a value from the calls of its `Serialize`.
pub(crate) struct Builder {
    /// The compound values that have begun and not ended, outermost first.
    open: Vec<Compound>,
    result: Option<Data>,
    /// In a summary, an upper bound on the characters that its text still has room for.
    room: Option<usize>,
    /// Whether bytes become [`Data::Bytes`].
    keeps_bytes: bool,
    /// Whether the next number is the index of a node.
    expects_node: bool,
    /// The first enum variant, or the variant that it wraps: `Execute` of `Client(Execute { .. })`.
    first_variant: Option<&'static str>,
    /// Whether the next value is the only content of that variant.
    is_wrapped: bool,
    first_struct: Option<&'static str>,
    /// In an outline, the variants so far, as the name of a [type](crate::base::message_type).
    variants: Option<String>,
}

struct Compound {
    shape: Shape,
    /// The parts so far, with their names if they are named fields.
    parts: Vec<(&'static str, Data)>,
    /// The name of the field that is being serialized.
    field: &'static str,
    /// The elements of a list of `u8`, if the builder treats those as bytes.
    bytes: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq)]
enum Shape {
    Some,
    List,
    Tuple,
    Map,
    TupleStruct(&'static str),
    TupleVariant(&'static str),
    Struct(&'static str),
    StructVariant(&'static str),
}

/// The `Serialize` of a value has failed.
#[derive(Debug, thiserror::Error)]
#[error("the value cannot be serialized")]
pub(crate) struct Failed;

impl ser::Error for Failed {
    fn custom<T: std::fmt::Display>(_: T) -> Self {
        Failed
    }
}

impl Builder {
    /// A builder that keeps all of a value.
    pub(crate) fn complete() -> Builder {
        Builder {
            open: Vec::new(),
            result: None,
            room: None,
            keeps_bytes: false,
            expects_node: false,
            first_variant: None,
            is_wrapped: false,
            first_struct: None,
            variants: None,
        }
    }

    /// A builder that keeps all of a message, and also the [values](content::value_of) that its bytes encode.
    pub(crate) fn message() -> Builder {
        Builder { keeps_bytes: true, ..Builder::complete() }
    }

    /// A builder that keeps the beginning of a value: enough to print more than `limit` characters. It replaces bytes
    /// by their [description](content::of), their text or their length.
    pub(crate) fn summary(limit: usize) -> Builder {
        Builder { room: Some(limit + 2), ..Builder::complete() }
    }

    /// A builder with the buffers of this one, which keeps only what [`Builder::type_name`] needs. It is a mode of this
    /// builder, because a second serializer would compile every message type once more.
    pub(crate) fn into_outline(self) -> Builder {
        let mut open = self.open;
        let mut variants = self.variants.unwrap_or_default();
        open.clear();
        variants.clear();
        Builder { open, variants: Some(variants), ..Builder::complete() }
    }

    /// The name of the [type](crate::base::message_type) of an outlined value.
    pub(crate) fn type_name(&self) -> &str {
        self.variants.as_deref().filter(|variants| !variants.is_empty()).or(self.first_struct).unwrap_or_default()
    }

    fn is_outline(&self) -> bool {
        self.variants.is_some()
    }

    /// The kind of message that the value is: its first variant, or else its first struct.
    pub(crate) fn kind(&self) -> &'static str {
        self.first_variant.or(self.first_struct).unwrap_or_default()
    }

    /// The value.
    pub(crate) fn finish(mut self) -> Data {
        while !self.open.is_empty() {
            self.close();
        }
        self.result.unwrap_or(Data::Unit)
    }

    /// Accounts for a value that prints as at least `width` characters.
    fn consume(&mut self, width: usize) {
        self.is_wrapped = false;
        self.room = self.room.map(|room| room.saturating_sub(width));
    }

    /// Adds a finished value to the compound that contains it.
    fn attach(&mut self, value: Data) {
        if self.is_outline() {
            return;
        }
        match self.open.last_mut() {
            Some(compound) => compound.parts.push((compound.field, value)),
            None => self.result = Some(value),
        }
    }

    fn leaf(&mut self, value: Data) -> Result<(), Failed> {
        self.consume(1);
        self.attach(value);
        Ok(())
    }

    fn text(&mut self, text: &str) -> Data {
        if self.is_outline() {
            return Data::Unit;
        }
        let kept = self.room.map_or(text, |room| &text[..text.ceil_char_boundary(room)]);
        self.consume(kept.len());
        Data::Str(kept.to_owned())
    }

    fn bytes(&mut self, bytes: &[u8]) -> Data {
        if self.is_outline() {
            return Data::Unit;
        }
        if self.keeps_bytes {
            return Data::Bytes { bytes: bytes.into(), decoded: content::value_of(bytes) };
        }
        if self.room.is_none() {
            return Data::List(bytes.iter().map(|byte| Data::Unsigned(u64::from(*byte))).collect());
        }
        if let Some(description) = content::of(bytes) {
            // The caller accounts for one character.
            self.consume(description.text.len().saturating_sub(1));
            return Data::Encoded(description);
        }
        if !bytes.is_empty() && bytes.iter().all(|byte| matches!(byte, b' '..=b'~')) {
            return self.text(&String::from_utf8_lossy(bytes));
        }
        Data::Verbatim(format!("<{} bytes>", bytes.len()))
    }

    fn note_variant(&mut self, name: &'static str) {
        if let Some(variants) = &mut self.variants {
            variants.extend((!variants.is_empty()).then_some(message_type::SEPARATOR));
            variants.push_str(name);
        }
        // These variants name an outcome, not a kind of message.
        if (self.first_variant.is_none() || self.is_wrapped) && !matches!(name, "Ok" | "Err") {
            self.first_variant = Some(name);
        }
    }

    fn open(&mut self, shape: Shape) -> Result<&mut Builder, Failed> {
        match shape {
            Shape::TupleStruct(name) | Shape::Struct(name) => _ = self.first_struct.get_or_insert(name),
            Shape::TupleVariant(name) | Shape::StructVariant(name) => self.note_variant(name),
            Shape::Some | Shape::List | Shape::Tuple | Shape::Map => {}
        }
        self.consume(1);
        self.open.push(Compound { shape, parts: Vec::new(), field: "", bytes: Vec::new() });
        Ok(self)
    }

    /// Begins `Some` or a newtype variant, whose content may name the kind of message in its place.
    fn open_wrapper(&mut self, shape: Shape) {
        let is_wrapped = self.is_wrapped || shape != Shape::Some && self.first_variant.is_none();
        let _ = self.open(shape);
        self.is_wrapped = is_wrapped;
    }

    /// Begins the next part of the innermost compound. Returns false if a summary has no room for it, or an outline no
    /// use.
    fn begin_part(&mut self, field: &'static str) -> bool {
        let is_outline = self.is_outline();
        if let Some(compound) = self.open.last_mut() {
            compound.field = field;
            if is_outline && matches!(compound.shape, Shape::List | Shape::Map) {
                return false;
            }
        }
        self.room != Some(0)
    }

    fn part<T: Serialize + ?Sized>(&mut self, field: &'static str, value: &T) -> Result<(), Failed> {
        if self.begin_part(field) { value.serialize(self) } else { Ok(()) }
    }

    /// Ends the innermost compound.
    fn close(&mut self) {
        let Some(Compound { shape, parts, bytes, .. }) = self.open.pop() else { return };
        if self.is_outline() {
            return;
        }
        let values = |parts: Vec<(&str, Data)>| parts.into_iter().map(|(_, value)| value).collect::<Vec<Data>>();
        let fields = |parts: Vec<(&'static str, Data)>| {
            Fields::Struct(parts.into_iter().map(|(name, value)| (Name::Borrowed(name), value)).collect())
        };
        let value = match shape {
            Shape::Some => Data::Option(values(parts).pop().map(Box::new)),
            Shape::List if !bytes.is_empty() => self.bytes(&bytes),
            Shape::List => Data::List(values(parts)),
            Shape::Tuple => Data::Tuple(values(parts)),
            Shape::Map => {
                let mut alternating = values(parts).into_iter();
                Data::Map(std::iter::from_fn(|| alternating.next().zip(alternating.next())).collect())
            }
            Shape::TupleStruct(name) => Data::named(name, Fields::Tuple(values(parts))),
            Shape::TupleVariant(name) => variant(name, Fields::Tuple(values(parts))),
            Shape::Struct(name) => Data::named(name, fields(parts)),
            Shape::StructVariant(name) => variant(name, fields(parts)),
        };
        self.is_wrapped = false;
        self.attach(value);
    }

    fn note_newtype(&mut self, name: &'static str) {
        if name == NODE_ID {
            self.expects_node = true;
        } else {
            self.first_struct.get_or_insert(name);
        }
    }
}

fn variant(name: &'static str, fields: Fields) -> Data {
    Data::Named(Box::new(Named { name: name.into(), is_variant: true, fields }))
}

/// Implements methods for integers by widening.
macro_rules! integers {
    ($($method:ident: $type:ty),*) => {$(
        fn $method(self, value: $type) -> Result<(), Failed> {
            self.serialize_i128(value.into())
        }
    )*};
}

impl ser::Serializer for &mut Builder {
    type Ok = ();
    type Error = Failed;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    integers! {
        serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64, serialize_u32: u32,
        serialize_u64: u64
    }

    fn serialize_i128(self, value: i128) -> Result<(), Failed> {
        self.leaf(match (u64::try_from(value), i64::try_from(value)) {
            (Ok(value), _) => Data::Unsigned(value),
            (_, Ok(value)) => Data::Negative(value),
            _ => Data::Verbatim(value.to_string()),
        })
    }

    fn serialize_u128(self, value: u128) -> Result<(), Failed> {
        self.leaf(u64::try_from(value).map_or_else(|_| Data::Verbatim(value.to_string()), Data::Unsigned))
    }

    fn serialize_u16(self, value: u16) -> Result<(), Failed> {
        let is_node = std::mem::take(&mut self.expects_node);
        self.leaf(if is_node { Data::Node(NodeId(value)) } else { Data::Unsigned(value.into()) })
    }

    fn serialize_u8(self, value: u8) -> Result<(), Failed> {
        match self.open.last_mut() {
            Some(list) if list.shape == Shape::List && (self.room.is_some() || self.keeps_bytes) => {
                list.bytes.push(value)
            }
            _ => self.leaf(Data::Unsigned(value.into()))?,
        }
        Ok(())
    }

    fn serialize_bool(self, value: bool) -> Result<(), Failed> {
        self.leaf(Data::Bool(value))
    }

    fn serialize_f32(self, value: f32) -> Result<(), Failed> {
        // A cast would print 0.1 as 0.10000000149011612.
        self.leaf(Data::Float(value.to_string().parse().unwrap_or(value.into())))
    }

    fn serialize_f64(self, value: f64) -> Result<(), Failed> {
        self.leaf(Data::Float(value))
    }

    fn serialize_char(self, value: char) -> Result<(), Failed> {
        self.leaf(Data::Char(value))
    }

    fn serialize_str(self, value: &str) -> Result<(), Failed> {
        let value = self.text(value);
        self.leaf(value)
    }

    fn serialize_bytes(self, value: &[u8]) -> Result<(), Failed> {
        let value = self.bytes(value);
        self.leaf(value)
    }

    fn serialize_none(self) -> Result<(), Failed> {
        self.leaf(Data::Option(None))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Failed> {
        self.open_wrapper(Shape::Some);
        value.serialize(&mut *self)?;
        self.close();
        Ok(())
    }

    fn serialize_unit(self) -> Result<(), Failed> {
        self.leaf(Data::Unit)
    }

    fn serialize_unit_struct(self, name: &'static str) -> Result<(), Failed> {
        self.first_struct.get_or_insert(name);
        self.leaf(Data::named(name, Fields::Unit))
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, name: &'static str) -> Result<(), Failed> {
        self.note_variant(name);
        self.leaf(variant(name, Fields::Unit))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result<(), Failed> {
        self.note_newtype(name);
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        of_enum: &'static str,
        _: u32,
        name: &'static str,
        value: &T,
    ) -> Result<(), Failed> {
        if self.is_outline() && message_type::is_omitted(of_enum, name) {
            return value.serialize(self);
        }
        self.open_wrapper(Shape::TupleVariant(name));
        value.serialize(&mut *self)?;
        self.close();
        Ok(())
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self, Failed> {
        self.open(Shape::List)
    }

    fn serialize_tuple(self, _: usize) -> Result<Self, Failed> {
        self.open(Shape::Tuple)
    }

    fn serialize_tuple_struct(self, name: &'static str, _: usize) -> Result<Self, Failed> {
        self.open(Shape::TupleStruct(name))
    }

    fn serialize_tuple_variant(self, _: &'static str, _: u32, name: &'static str, _: usize) -> Result<Self, Failed> {
        self.open(Shape::TupleVariant(name))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self, Failed> {
        self.open(Shape::Map)
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Self, Failed> {
        self.open(Shape::Struct(name))
    }

    fn serialize_struct_variant(self, _: &'static str, _: u32, name: &'static str, _: usize) -> Result<Self, Failed> {
        self.open(Shape::StructVariant(name))
    }
}

/// Implements the traits of compounds. Each method adds a part, which has a name if the method takes one.
macro_rules! compounds {
    ($($trait:ident { $($method:ident($($name:ident)?)),+ })*) => {$(
        impl ser::$trait for &mut Builder {
            type Ok = ();
            type Error = Failed;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result<(), Failed> {
                self.part(compounds!(@name $($name)?), value)
            })+

            fn end(self) -> Result<(), Failed> {
                self.close();
                Ok(())
            }
        }
    )*};
    (@name) => { "" };
    (@name $name:ident) => { $name };
}

compounds! {
    SerializeSeq { serialize_element() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeMap { serialize_key(), serialize_value() }
    SerializeStruct { serialize_field(name) }
    SerializeStructVariant { serialize_field(name) }
}
