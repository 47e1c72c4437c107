//! Converts the arguments and the results of functions on nodes to JSON and back, without changing them.
//!
//! JSON has only one `null`, which serde_json also writes for `Some(())`, `Some(None)` and floats that are not finite.
//! Such a value would arrive as another one, so it is refused.

use serde::de::DeserializeOwned;
use serde::ser::{self, Error as _};
use serde::{Serialize, Serializer};
use serde_json::{Error, Value};

/// Returns the text of a value as a JSON string, so that the simulator passes it on without parsing it.
pub(crate) fn encode<T: Serialize + DeserializeOwned>(value: &T) -> Result<Value, Error> {
    value.serialize(Check)?;
    let text = serde_json::to_string(value)?;
    // The round trip is tried here, so that a mistake is reported where the value comes from.
    serde_json::from_str::<T>(&text)?;
    Ok(text.into())
}

pub(crate) fn decode<T: DeserializeOwned>(encoded: &Value) -> T {
    serde_json::from_str(encoded.as_str().expect("`encode` wrote it")).expect("`encode` has read it back")
}

/// A serializer that writes nothing, and fails at a value that JSON would change.
struct Check;

type Checked = Result<(), Error>;

/// Defines methods that accept any arguments of these types, and return this value.
macro_rules! accept {
    ($ok:expr => $output:ty: $($method:ident($($argument:ty),*))+) => {$(
        fn $method(self, $(_: $argument),*) -> Result<$output, Error> {
            Ok($ok)
        }
    )+};
}

impl Serializer for Check {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Check;
    type SerializeTuple = Check;
    type SerializeTupleStruct = Check;
    type SerializeTupleVariant = Check;
    type SerializeMap = Check;
    type SerializeStruct = Check;
    type SerializeStructVariant = Check;

    accept! { () => ():
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_none() serialize_unit() serialize_unit_struct(&'static str)
        serialize_unit_variant(&'static str, u32, &'static str)
    }
    accept! { Check => Check:
        serialize_seq(Option<usize>) serialize_map(Option<usize>) serialize_tuple(usize)
        serialize_tuple_struct(&'static str, usize) serialize_struct(&'static str, usize)
        serialize_tuple_variant(&'static str, u32, &'static str, usize)
        serialize_struct_variant(&'static str, u32, &'static str, usize)
    }

    fn serialize_f32(self, number: f32) -> Checked {
        self.serialize_f64(number.into())
    }

    fn serialize_f64(self, number: f64) -> Checked {
        if number.is_finite() { Ok(()) } else { Err(Error::custom(format!("JSON has no number {number}"))) }
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Checked {
        value.serialize(Check)?;
        if serde_json::to_string(value)? == "null" {
            return Err(Error::custom("JSON cannot tell `Some(())` or `Some(None)` from `None`; use a `Result`"));
        }
        Ok(())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Checked {
        value.serialize(Check)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: &str, _: u32, _: &str, value: &T) -> Checked {
        value.serialize(Check)
    }
}

/// Implements the traits for compound values, whose methods check each part.
macro_rules! check_parts {
    ($($compound:ident { $($method:ident($($name:ty)?))+ })+) => {$(
        impl ser::$compound for Check {
            type Ok = ();
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $name,)? part: &T) -> Checked {
                part.serialize(Check)
            })+

            fn end(self) -> Checked {
                Ok(())
            }
        }
    )+};
}

check_parts! {
    SerializeSeq { serialize_element() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeStruct { serialize_field(&'static str) }
    SerializeStructVariant { serialize_field(&'static str) }
}
