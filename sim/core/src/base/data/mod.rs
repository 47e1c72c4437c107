//! Values without their Rust types. Traces and exports hold the messages, events and operations of any system this way.

mod build;
mod explorer;
mod samples;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::fmt::{self, Display, Formatter};
use std::sync::Arc;

use serde::{Serialize, Serializer};

use super::NodeId;
use super::content::Description;
pub(crate) use build::{Builder, NODE_ID};
#[doc(hidden)]
pub use explorer::names_in;
#[doc(hidden)]
pub use samples::{Explorable, Opaque, Sampler, Samples};

/// The name of a type, a variant or a field.
pub type Name = Cow<'static, str>;

/// A value in serde's data model. Newtype structs are transparent.
///
/// `Display` prints the value in much the same way as `Debug` prints the original. `Serialize` produces the same JSON
/// as `serde_json` does for the original.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Data {
    /// `()`
    Unit,
    /// A boolean.
    Bool(bool),
    /// An integer that is not negative.
    Unsigned(u64),
    /// A negative integer.
    Negative(i64),
    /// A floating-point number.
    Float(f64),
    /// A character.
    Char(char),
    /// A string.
    Str(String),
    /// A node. It is printed and serialized as its index.
    Node(NodeId),
    /// Text that is printed without quotes, such as `<12 bytes>`.
    Verbatim(String),
    /// An `Option`.
    Option(Option<Box<Data>>),
    /// A sequence or a set.
    List(Vec<Data>),
    /// A tuple or an array.
    Tuple(Vec<Data>),
    /// The keys and values of a map.
    Map(Vec<(Data, Data)>),
    /// A struct or an enum variant.
    Named(Box<Named>),
    /// Bytes that are the encoding of another value, such as a command in a log entry.
    Encoded(Arc<Description>),
    /// Bytes in a message that a trigger examines. Traces do not keep them.
    #[doc(hidden)]
    Bytes {
        bytes: Box<[u8]>,
        /// The value of which they are the encoding, if any.
        decoded: Option<Arc<Data>>,
    },
}

/// A struct or an enum variant.
#[derive(Clone, Debug, PartialEq)]
pub struct Named {
    /// The name of the struct or the variant.
    pub name: Name,
    /// Whether it is a variant.
    pub is_variant: bool,
    /// Its contents.
    pub fields: Fields,
}

/// The contents of a struct or an enum variant.
#[derive(Clone, Debug, PartialEq)]
pub enum Fields {
    /// No fields, as in `Ping`.
    Unit,
    /// Fields without names, as in `Put("k", 1)`.
    Tuple(Vec<Data>),
    /// Fields with names in the order of their declaration, as in `Grant { token: 5 }`.
    Struct(Vec<(Name, Data)>),
}

impl Data {
    /// Converts a value. If its `Serialize` implementation fails, the result contains the parts that preceded the
    /// error.
    pub fn of<T: Serialize + ?Sized>(value: &T) -> Data {
        let mut builder = Builder::complete();
        let _ = value.serialize(&mut builder);
        builder.finish()
    }

    /// Like [`Data::of`], with bytes as [`Data::Bytes`].
    pub(crate) fn of_message<T: Serialize + ?Sized>(value: &T) -> Data {
        let mut builder = Builder::message();
        let _ = value.serialize(&mut builder);
        builder.finish()
    }

    /// A struct with the given name and contents.
    pub fn named(name: impl Into<Name>, fields: Fields) -> Data {
        Data::Named(Box::new(Named { name: name.into(), is_variant: false, fields }))
    }

    /// The name of a struct or a variant.
    pub fn name(&self) -> Option<&str> {
        match self {
            Data::Named(named) => Some(&named.name),
            _ => None,
        }
    }

    /// Returns the named fields of a struct or variant. For other values, the result is empty.
    pub fn fields(&self) -> &[(Name, Data)] {
        if let Data::Named(named) = self
            && let Fields::Struct(fields) = &named.fields
        {
            return fields;
        }
        &[]
    }

    /// The field with this name.
    pub fn field(&self, name: &str) -> Option<&Data> {
        self.fields().iter().find(|(field, _)| field == name).map(|(_, value)| value)
    }

    /// Returns the values directly inside this one, in order. Named fields are paired with their names.
    pub fn parts(&self) -> Vec<(Option<&str>, &Data)> {
        let unnamed: Vec<&Data> = match self {
            Data::Option(Some(value)) => vec![value],
            Data::List(items) | Data::Tuple(items) => items.iter().collect(),
            Data::Map(entries) => entries.iter().flat_map(|(key, value)| [key, value]).collect(),
            Data::Encoded(description) => vec![&description.data],
            Data::Bytes { decoded: Some(data), .. } => vec![data],
            Data::Named(named) => match &named.fields {
                Fields::Unit => Vec::new(),
                Fields::Tuple(items) => items.iter().collect(),
                Fields::Struct(fields) => return fields.iter().map(|(name, value)| (Some(&**name), value)).collect(),
            },
            _ => Vec::new(),
        };
        unnamed.into_iter().map(|value| (None, value)).collect()
    }

    /// Calls `change` with every value inside this one, innermost first, and then with this one.
    pub fn rewrite(&mut self, change: &mut dyn FnMut(&mut Data)) {
        let parts: Vec<&mut Data> = match self {
            Data::Option(Some(value)) => vec![value],
            Data::List(items) | Data::Tuple(items) => items.iter_mut().collect(),
            Data::Map(entries) => entries.iter_mut().flat_map(|(key, value)| [key, value]).collect(),
            Data::Encoded(description) => vec![Arc::make_mut(&mut Arc::make_mut(description).data)],
            Data::Named(named) => match &mut named.fields {
                Fields::Unit => Vec::new(),
                Fields::Tuple(items) => items.iter_mut().collect(),
                Fields::Struct(fields) => fields.iter_mut().map(|(_, value)| value).collect(),
            },
            _ => Vec::new(),
        };
        for part in parts {
            part.rewrite(change);
        }
        change(self);
    }

    /// Replaces each node within the value by its name. Its index would be mistaken for the number in that name.
    #[must_use]
    pub fn with_node_names(mut self, name_of: impl Fn(NodeId) -> String) -> Data {
        self.rewrite(&mut |value| {
            if let Data::Node(node) = value {
                *value = Data::Verbatim(name_of(*node));
            }
        });
        self
    }

    /// The value as the key of a JSON object.
    fn to_key(&self) -> String {
        match self {
            Data::Str(text) => text.clone(),
            Data::Char(character) => character.to_string(),
            other => other.to_string(),
        }
    }
}

impl Display for Data {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Data::Unit => f.write_str("()"),
            Data::Bool(value) => write!(f, "{value}"),
            Data::Unsigned(value) => write!(f, "{value}"),
            Data::Negative(value) => write!(f, "{value}"),
            Data::Float(value) => write!(f, "{value:?}"),
            Data::Char(value) => write!(f, "{value:?}"),
            Data::Str(value) => write!(f, "{value:?}"),
            Data::Node(node) => write!(f, "{}", node.index()),
            Data::Verbatim(text) => f.write_str(text),
            Data::Option(None) => f.write_str("None"),
            Data::Option(Some(value)) => write!(f, "Some({value})"),
            Data::List(items) => write_items(f, "[", items, "]"),
            Data::Tuple(items) => write_items(f, "(", items, ")"),
            Data::Map(entries) => write_entries(f, "{", entries),
            Data::Encoded(description) => f.write_str(&description.text),
            Data::Bytes { decoded: Some(data), .. } => data.fmt(f),
            Data::Bytes { bytes, .. } => write!(f, "b\"{}\"", bytes.escape_ascii()),
            Data::Named(named) => {
                f.write_str(&named.name)?;
                match &named.fields {
                    Fields::Unit => Ok(()),
                    Fields::Tuple(items) => write_items(f, "(", items, ")"),
                    Fields::Struct(fields) => write_entries(f, " { ", fields),
                }
            }
        }
    }
}

fn write_items(f: &mut Formatter<'_>, open: &str, items: &[Data], close: &str) -> fmt::Result {
    f.write_str(open)?;
    for (index, item) in items.iter().enumerate() {
        write!(f, "{}{item}", if index == 0 { "" } else { ", " })?;
    }
    f.write_str(close)
}

fn write_entries(f: &mut Formatter<'_>, open: &str, entries: &[(impl Display, Data)]) -> fmt::Result {
    f.write_str(open)?;
    for (index, (key, value)) in entries.iter().enumerate() {
        write!(f, "{}{key}: {value}", if index == 0 { "" } else { ", " })?;
    }
    f.write_str(if entries.is_empty() { "}" } else { " }" })
}

impl Serialize for Data {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Data::Unit | Data::Option(None) => serializer.serialize_unit(),
            Data::Bool(value) => serializer.serialize_bool(*value),
            Data::Unsigned(value) => serializer.serialize_u64(*value),
            Data::Negative(value) => serializer.serialize_i64(*value),
            Data::Float(value) => serializer.serialize_f64(*value),
            Data::Char(value) => serializer.serialize_char(*value),
            Data::Str(text) | Data::Verbatim(text) => serializer.serialize_str(text),
            Data::Node(node) => serializer.serialize_u16(node.0),
            Data::Option(Some(value)) => value.serialize(serializer),
            Data::List(items) | Data::Tuple(items) => serializer.collect_seq(items),
            Data::Map(entries) => serializer.collect_map(entries.iter().map(|(key, value)| (key.to_key(), value))),
            Data::Encoded(description) => description.data.serialize(serializer),
            Data::Bytes { decoded: Some(data), .. } => data.serialize(serializer),
            Data::Bytes { bytes, .. } => serializer.serialize_bytes(bytes),
            Data::Named(named) => match &named.fields {
                fields if !named.is_variant => fields.serialize(serializer),
                Fields::Unit => serializer.serialize_str(&named.name),
                fields => serializer.collect_map([(&named.name, fields)]),
            },
        }
    }
}

impl Serialize for Fields {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Fields::Unit => serializer.serialize_unit(),
            Fields::Tuple(items) if items.len() == 1 => items[0].serialize(serializer),
            Fields::Tuple(items) => serializer.collect_seq(items),
            Fields::Struct(fields) => serializer.collect_map(fields.iter().map(|(name, value)| (name, value))),
        }
    }
}
