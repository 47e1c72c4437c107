//! The names that the messages of a Rust type can have.
//!
//! Serde has no reflection, but `Deserialize` tells its deserializer the variants of each enum that it asks for. So the
//! deserializer here makes up one value after another, until it has chosen every variant of every enum.

use std::collections::BTreeSet;

use serde::de::value::{Error, MapDeserializer, SeqDeserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, IntoDeserializer, SeqAccess,
    VariantAccess, Visitor,
};

use super::{UNNAMED, is_omitted};

const OPTION: &[&str] = &["None", "Some"];

/// Options and enums that are nested more deeply than this belong to a recursive type, and have nothing new to show.
const MAX_DEPTH: usize = 12;

/// The variants of sibling enums multiply, so a type with many of them is explored only this far.
const MAX_VALUES: usize = 10_000;

/// The names of which the [types](super) of the values of `T` are made.
pub fn names_in<T: DeserializeOwned>() -> BTreeSet<&'static str> {
    explore(|explorer| drop(T::deserialize(explorer)))
}

fn explore(make_value: fn(&mut Explorer)) -> BTreeSet<&'static str> {
    let mut explorer = Explorer::default();
    for _ in 0..MAX_VALUES {
        // A value that its type rejects has still shown the variants up to there.
        make_value(&mut explorer);
        let first_struct = explorer.first_struct.take();
        if !std::mem::take(&mut explorer.has_variant) {
            explorer.names.insert(first_struct.unwrap_or(UNNAMED));
        }
        if !explorer.advance() {
            break;
        }
    }
    explorer.names
}

#[derive(Default)]
struct Explorer {
    names: BTreeSet<&'static str>,
    /// What names the current value.
    has_variant: bool,
    first_struct: Option<&'static str>,
    /// For each enum and option in the current value: the index of the chosen variant, and the number of variants.
    choices: Vec<(usize, usize)>,
    /// The number of those choices that the current value has used.
    used: usize,
    /// The variants of the enums and the options around the current position.
    enclosing: Vec<&'static [&'static str]>,
}

impl Explorer {
    /// Moves on to the next combination of variants, as an odometer does. Returns false after the last.
    fn advance(&mut self) -> bool {
        self.choices.truncate(self.used);
        self.used = 0;
        while let Some((chosen, variants)) = self.choices.pop() {
            if chosen + 1 < variants {
                self.choices.push((chosen + 1, variants));
                return true;
            }
        }
        false
    }

    fn choose(&mut self, variants: &'static [&'static str]) -> Result<usize, Error> {
        if variants.is_empty() || self.enclosing.len() > MAX_DEPTH {
            return Err(Error::custom("the type has no finite value here"));
        }
        // An enum inside of itself has the same names as the outer one.
        let worth_trying = if variants != OPTION && self.enclosing.contains(&variants) { 1 } else { variants.len() };
        if self.used == self.choices.len() {
            self.choices.push((0, worth_trying));
        }
        let (chosen, _) = self.choices[self.used];
        self.used += 1;
        Ok(chosen)
    }
}

/// Numbers are 1, which the types of non-zero numbers accept too.
macro_rules! numbers {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.visit_u8(1)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Explorer {
    type Error = Error;

    numbers! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 deserialize_u8 deserialize_u16
        deserialize_u32 deserialize_u64 deserialize_u128 deserialize_f32 deserialize_f64
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str("x")
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(false)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bytes(&[])
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_byte_buf(Vec::new())
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Error> {
        self.first_struct.get_or_insert(name);
        visitor.visit_unit()
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.enclosing.len() >= MAX_DEPTH || self.choose(OPTION)? == 0 {
            return visitor.visit_none();
        }
        self.enclosing.push(OPTION);
        let value = visitor.visit_some(&mut *self);
        self.enclosing.pop();
        value
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Error> {
        if name != crate::base::data::NODE_ID {
            self.first_struct.get_or_insert(name);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(SeqDeserializer::new(std::iter::empty::<()>()))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(MapDeserializer::new(std::iter::empty::<((), ())>()))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.first_struct.get_or_insert(name);
        visitor.visit_seq(self)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_tuple_struct(name, fields.len(), visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let index = self.choose(variants)?;
        if !is_omitted(name, variants[index]) {
            self.names.insert(variants[index]);
            self.has_variant = true;
        }
        self.enclosing.push(variants);
        let value = visitor.visit_enum(Variant { index, explorer: self });
        self.enclosing.pop();
        value
    }

    /// As the codec, it asks for the compact form of a value.
    fn is_human_readable(&self) -> bool {
        false
    }

    serde::forward_to_deserialize_any! { char str string identifier ignored_any }
}

/// The fields of a struct or a tuple. The visitor knows how many there are.
impl<'de> SeqAccess<'de> for &mut Explorer {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        seed.deserialize(&mut **self).map(Some)
    }
}

struct Variant<'a> {
    index: usize,
    explorer: &'a mut Explorer,
}

impl<'de, 'a> EnumAccess<'de> for Variant<'a> {
    type Error = Error;
    type Variant = &'a mut Explorer;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, &'a mut Explorer), Error> {
        Ok((seed.deserialize((self.index as u32).into_deserializer())?, self.explorer))
    }
}

impl<'de> VariantAccess<'de> for &mut Explorer {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &'static [&'static str], visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self)
    }
}
