//! Operations and results in the form that Jepsen's models read.

use serde_json::{Map, Value};

use crate::base::data::{Data, Fields};

/// Fields that a model reads as a pair: `:cas [old new]` and `:insert [index value]`.
const PAIRS: [[&str; 2]; 2] = [["expected", "new"], ["at", "value"]];

/// A value as JSON. A variant with contents loses its name, since the kind of the operation says what it is.
pub(super) fn untagged(mut data: Data) -> Value {
    data.rewrite(&mut |value| {
        if let Data::Named(named) = value
            && named.fields != Fields::Unit
        {
            named.is_variant = false;
        }
    });
    serde_json::to_value(data).unwrap_or_default()
}

/// Splits an operation into its field `key` and the rest.
pub(super) fn split_key(operation: Data, kind: &str) -> (Option<Value>, Value) {
    let letters = |name: &str| name.replace(['_', '-'], "").to_lowercase();
    let is_variant = operation.name().is_some();
    match untagged(operation) {
        Value::Object(mut fields) => {
            let key = fields.remove("key");
            (key, if fields.is_empty() { Value::Null } else { Value::Object(fields) })
        }
        // A variant without contents only repeats the kind.
        Value::String(name) if is_variant && letters(&name) == letters(kind) => (None, Value::Null),
        other => (None, other),
    }
}

/// An argument as a model reads it: a single field is its value, and two may be one of the [`PAIRS`].
pub(super) fn for_model(argument: Value) -> Value {
    let pair = |fields: &Map<String, Value>, names: [&str; 2]| -> Option<Value> {
        names.iter().map(|name| fields.get(*name).cloned()).collect()
    };
    match argument {
        Value::Object(fields) if fields.len() == 1 => fields.into_values().next().unwrap_or_default(),
        Value::Object(fields) if fields.len() == 2 => {
            PAIRS.into_iter().find_map(|names| pair(&fields, names)).unwrap_or(Value::Object(fields))
        }
        other => other,
    }
}
