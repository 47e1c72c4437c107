//! The parts of a record that need a serialized form of their own, so that another process can restore them.

use std::fmt;
use std::sync::Arc;

use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::content::Description;
use crate::base::data::{Data, Fields, Name, Named};
use crate::base::{NodeId, intern};

/// A name from a small set, such as that of an event.
/// Without this alias, serde's derive would borrow the string from its input.
pub(super) type StaticName = &'static str;

/// Deserializes a [`StaticName`], by interning it.
pub(super) fn interned<'de, D: Deserializer<'de>>(deserializer: D) -> Result<StaticName, D::Error> {
    struct Interner;

    impl Visitor<'_> for Interner {
        type Value = StaticName;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a name")
        }

        fn visit_str<E: de::Error>(self, name: &str) -> Result<StaticName, E> {
            Ok(intern(name))
        }
    }

    deserializer.deserialize_str(Interner)
}

/// The name of a type or a field. A trace repeats each one many thousand times, so it is interned when it is read.
#[derive(Serialize, Deserialize)]
struct SharedName(#[serde(deserialize_with = "interned_name")] Name);

fn interned_name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Name, D::Error> {
    interned(deserializer).map(Name::Borrowed)
}

/// A mirror of [`Data`] that is serialized with the names of its variants. `Data` itself serializes like the value that
/// it stands for, so a list and a tuple, for example, could not be told apart afterwards.
#[derive(Serialize, Deserialize)]
enum Tagged {
    Unit,
    Bool(bool),
    Unsigned(u64),
    Negative(i64),
    Float(f64),
    Char(char),
    Str(String),
    Node(NodeId),
    Verbatim(String),
    Option(Option<Box<Tagged>>),
    List(Vec<Tagged>),
    Tuple(Vec<Tagged>),
    Map(Vec<(Tagged, Tagged)>),
    Named { name: SharedName, is_variant: bool, fields: TaggedFields },
    Encoded { name: String, text: String, data: Box<Tagged> },
}

#[derive(Serialize, Deserialize)]
enum TaggedFields {
    Unit,
    Tuple(Vec<Tagged>),
    Struct(Vec<(SharedName, Tagged)>),
}

fn tag(data: &Data) -> Tagged {
    let all = |items: &[Data]| items.iter().map(tag).collect();
    match data {
        Data::Unit => Tagged::Unit,
        Data::Bool(value) => Tagged::Bool(*value),
        Data::Unsigned(value) => Tagged::Unsigned(*value),
        Data::Negative(value) => Tagged::Negative(*value),
        Data::Float(value) => Tagged::Float(*value),
        Data::Char(value) => Tagged::Char(*value),
        Data::Node(value) => Tagged::Node(*value),
        Data::Str(text) => Tagged::Str(text.clone()),
        Data::Verbatim(text) => Tagged::Verbatim(text.clone()),
        Data::Bytes { .. } => Tagged::Verbatim(data.to_string()),
        Data::Option(value) => Tagged::Option(value.as_deref().map(tag).map(Box::new)),
        Data::List(items) => Tagged::List(all(items)),
        Data::Tuple(items) => Tagged::Tuple(all(items)),
        Data::Map(entries) => Tagged::Map(entries.iter().map(|(key, value)| (tag(key), tag(value))).collect()),
        Data::Named(named) => {
            let fields = match &named.fields {
                Fields::Unit => TaggedFields::Unit,
                Fields::Tuple(items) => TaggedFields::Tuple(all(items)),
                Fields::Struct(fields) => TaggedFields::Struct(
                    fields.iter().map(|(name, value)| (SharedName(name.clone()), tag(value))).collect(),
                ),
            };
            Tagged::Named { name: SharedName(named.name.clone()), is_variant: named.is_variant, fields }
        }
        Data::Encoded(encoded) => {
            let data = Box::new(tag(&encoded.data));
            Tagged::Encoded { name: encoded.name.clone(), text: encoded.text.clone(), data }
        }
    }
}

fn untag(tagged: Tagged) -> Data {
    let all = |items: Vec<Tagged>| items.into_iter().map(untag).collect();
    match tagged {
        Tagged::Unit => Data::Unit,
        Tagged::Bool(value) => Data::Bool(value),
        Tagged::Unsigned(value) => Data::Unsigned(value),
        Tagged::Negative(value) => Data::Negative(value),
        Tagged::Float(value) => Data::Float(value),
        Tagged::Char(value) => Data::Char(value),
        Tagged::Node(value) => Data::Node(value),
        Tagged::Str(value) => Data::Str(value),
        Tagged::Verbatim(value) => Data::Verbatim(value),
        Tagged::Option(value) => Data::Option(value.map(|value| Box::new(untag(*value)))),
        Tagged::List(items) => Data::List(all(items)),
        Tagged::Tuple(items) => Data::Tuple(all(items)),
        Tagged::Map(entries) => Data::Map(entries.into_iter().map(|(key, value)| (untag(key), untag(value))).collect()),
        Tagged::Named { name: SharedName(name), is_variant, fields } => {
            let fields = match fields {
                TaggedFields::Unit => Fields::Unit,
                TaggedFields::Tuple(items) => Fields::Tuple(all(items)),
                TaggedFields::Struct(fields) => {
                    Fields::Struct(fields.into_iter().map(|(SharedName(name), value)| (name, untag(value))).collect())
                }
            };
            Data::Named(Box::new(Named { name, is_variant, fields }))
        }
        Tagged::Encoded { name, text, data } => {
            Data::Encoded(Arc::new(Description { name, text, data: Arc::new(untag(*data)) }))
        }
    }
}

/// For `#[serde(with)]` on a field of the type [`Data`].
pub(super) mod data {
    use super::*;

    pub(crate) fn serialize<S: Serializer>(data: &Data, serializer: S) -> Result<S::Ok, S::Error> {
        tag(data).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Data, D::Error> {
        Tagged::deserialize(deserializer).map(untag)
    }
}

/// For `#[serde(with)]` on a field of the type `Option<Arc<Data>>`.
pub(super) mod shared_data {
    use super::*;

    pub(crate) fn serialize<S: Serializer>(data: &Option<Arc<Data>>, serializer: S) -> Result<S::Ok, S::Error> {
        data.as_deref().map(tag).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Arc<Data>>, D::Error> {
        Ok(Option::deserialize(deserializer)?.map(untag).map(Arc::new))
    }
}
