//! The values in the `where` of a trigger: their types, and references to earlier matches.

use toml::Value;

use crate::system::EventInfo;

/// The key that makes a table in `where` a [`FieldReference`].
pub(super) const SAME_AS: &str = "same_as";

/// `{ same_as = RULE, field = FIELD }`: the value that a field had in the match at which a rule has fired.
#[derive(Clone, Copy)]
pub(crate) struct FieldReference<'a> {
    /// The key in `where`, which names the field that must have this value.
    pub key: &'a str,
    pub rule: &'a str,
    /// The field of the earlier match. The default is the key.
    pub field: &'a str,
}

impl<'a> FieldReference<'a> {
    /// Reads an entry of `where`. Returns `None` for a plain value, and for a malformed reference.
    pub(super) fn read(key: &'a str, value: &'a Value) -> Option<FieldReference<'a>> {
        let table = value.as_table()?;
        let rule = table.get(SAME_AS)?.as_str()?;
        let field = table.get("field").map_or(Some(key), Value::as_str)?;
        let has_known_keys = table.keys().all(|key| key == SAME_AS || key == "field");
        has_known_keys.then_some(FieldReference { key, rule, field })
    }
}

/// Whether a value in `where` is meant as a reference.
pub(crate) fn is_reference(value: &Value) -> bool {
    value.get(SAME_AS).is_some()
}

/// The type of a field, as far as a scenario can tell types apart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FieldType {
    Integer,
    Boolean,
    String,
    Node,
}

impl FieldType {
    /// Returns `None` if the field has no Rust type, or one that may be serialized in any way.
    pub(super) fn of(event: &EventInfo, field: &str) -> Option<FieldType> {
        let index = event.fields.iter().position(|known| *known == field)?;
        let name = *event.resolved_types.get(index)?;
        let name = name.strip_prefix("core::option::Option<").and_then(|rest| rest.strip_suffix('>')).unwrap_or(name);
        match name.rsplit("::").next()? {
            "u8" | "u16" | "u32" | "u64" | "usize" | "i8" | "i16" | "i32" | "i64" | "isize" => Some(FieldType::Integer),
            "bool" => Some(FieldType::Boolean),
            "String" | "&str" | "Rc<str>" | "Arc<str>" | "Box<str>" => Some(FieldType::String),
            "NodeId" => Some(FieldType::Node),
            _ => None,
        }
    }

    pub(super) fn admits(self, value: &Value) -> bool {
        match self {
            FieldType::Integer => value.is_integer(),
            FieldType::Boolean => value.is_bool(),
            FieldType::String => value.is_str(),
            FieldType::Node => value.is_str() || value.is_integer(),
        }
    }

    pub(super) fn describe(self) -> &'static str {
        match self {
            FieldType::Integer => "an integer",
            FieldType::Boolean => "a boolean",
            FieldType::String => "a string",
            FieldType::Node => "a node",
        }
    }
}
