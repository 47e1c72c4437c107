//! JSON schemas of the values that scenarios write as text with a unit: see
//! `System::schemas`.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};

use super::units::{SIZES, UNITS};
use super::{Capacity, Iops, Offset, Rate, Size, Time};

// The patterns allow the documented units. The parsers also know other spellings.

fn amount() -> String {
    format!(r"\s*\d+(\.\d+)?\s*({})\s*", SIZES.map(|(name, _)| name).join("|"))
}

fn duration() -> String {
    format!(r"\s*(\d+(\.\d+)?\s*({})\s*)+", UNITS.join("|"))
}

macro_rules! schemas {
    ($($type:ident, $doc:literal, $schema:expr;)*) => {$(
        impl JsonSchema for $type {
            fn schema_name() -> Cow<'static, str> {
                stringify!($type).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                let mut schema: Schema = $schema;
                schema.insert("description".to_owned(), $doc.into());
                schema
            }
        }
    )*};
}

schemas! {
    Time, "A duration, such as \"200us\", \"50ms\", \"5s\" or \"1m 30s\"",
        json_schema!({ "type": "string", "pattern": format!("^{}$", duration()) });
    Offset, "A duration with a sign, such as \"-50ms\"",
        json_schema!({ "type": "string", "pattern": format!("^[-+]?{}$", duration()) });
    Size, "An amount of data, such as \"64KiB\"",
        json_schema!({ "type": "string", "pattern": format!("^{}$", amount()) });
    Capacity, "An amount of data, such as \"64MiB\", or \"unlimited\"",
        json_schema!({ "type": "string", "pattern": format!("^({}|unlimited)$", amount()) });
    Rate, "A bandwidth, such as \"10Mbit/s\" or \"100MB/s\", or \"unlimited\"",
        json_schema!({ "type": "string", "pattern": format!(r"^(({}|\s*\d+(\.\d+)?\s*[kMG]bit)/s\s*|unlimited)$", amount()) });
    Iops, "Operations per second, such as 200, or \"unlimited\"",
        json_schema!({ "anyOf": [{ "type": "integer", "minimum": 1 }, { "enum": ["unlimited"] }] });
}
