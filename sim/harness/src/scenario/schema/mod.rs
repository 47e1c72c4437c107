//! The scenario format as a JSON schema, for editors: made of the types that scenarios are read into, with their
//! documentation.
//!
//! The schema uses draft 7, which TOML language servers support. They complete keys from `anyOf`, but not from `then`.
//! So keys that depend on the name of a system, workload or action appear in both: `then` validates them, and an
//! `anyOf` with a catch-all alternative completes them.

mod names;

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::generate::SchemaSettings;
use schemars::transform::{Transform, transform_subschemas};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use seedbed_core::base::Time;
use seedbed_core::fault::{Fault, Nemesis};
use serde_json::{Value, json};

use super::action::Action;
use super::bounds::Bounds;
use super::conditions::{Conditions, FIELD, OPERATORS, SAME_AS};
use super::fault_rule::Every;
use super::listed::CALL;
use super::max_down::MaxDown;
use super::plan::Plan;
use super::target::Targets;
use super::window::Threshold;
use crate::system::{Description, DynSystem, Schemas};

/// A table whose keys only the system knows.
pub(super) type Table = BTreeMap<String, Value>;

/// Where the generator puts the types.
const TYPES: &str = "definitions";

/// Returns the JSON schema for scenarios of these systems. Editors use it for validation and completion.
pub fn schema(systems: &[&dyn DynSystem]) -> Value {
    let mut generator = SchemaSettings::draft07().into_generator();
    let known: Vec<(Description, Schemas)> =
        systems.iter().map(|system| (system.description(), system.schemas(&mut generator))).collect();
    let mut root = generator.into_root_schema_for::<Plan>().to_value();
    root["title"] = json!("A Seedbed scenario");

    // `extends`, `enabled`, `call` and draws are resolved before a `Plan` is read, so its types do not have them.
    root["properties"]["extends"] = json!({
        "description": "The preset or the file on which the scenario builds. In a list, the keys to omit follow it, as in `[\"etcd\", \"-swarm\"]`",
        "anyOf": [{ "type": "string" }, { "type": "array", "items": { "type": "string" } }],
    });
    // The base may name the system.
    root["required"] = json!([]);
    for entries in ["/definitions/WorkloadTable/properties", "/definitions/FaultRule/properties"] {
        let enabled =
            json!({ "description": "Whether the entry is part of the run", "type": "boolean", "default": true });
        root.pointer_mut(entries).expect("entries have keys")["enabled"] = enabled;
    }
    root[TYPES]["FaultRule"]["properties"][CALL] = json!({
        "description": "In a saved run of a cluster test, the call of `swarm` or `scenario` whose faults the entry replaces, counted from 1. Its times count from that call",
        "type": "integer",
    });
    for value in root[TYPES].as_object_mut().expect("types are definitions").values_mut() {
        if let Ok(schema) = <&mut Schema>::try_from(value) {
            Drawable.transform(schema);
        }
    }
    root[TYPES]["Draw"] = draw();
    root[TYPES]["Condition"] = condition();

    // `[system]` has the name of the system beside its parameters.
    for (_, Schemas { params, .. }) in &known {
        let place = params.get("$ref").and_then(Value::as_str).map(|place| place.trim_start_matches('#').to_owned());
        if let Some(params) = place.and_then(|place| root.pointer_mut(&place)) {
            params["properties"]["name"] = json!({ "description": "The system under test", "type": "string" });
        }
    }
    let names: Vec<&String> = known.iter().map(|(system, _)| &system.name).collect();
    root["properties"]["system"] = json!({
        "description": "The system under test, and its parameters. It is required without `extends`",
        "type": "object",
        "properties": { "name": { "description": "The system under test", "enum": names } },
        "anyOf": offered(known.iter().map(|(_, schemas)| &schemas.params)),
    });

    // Editors offer the keys of all systems. The conditions then allow only those of the system that is named.
    let args = offered(known.iter().flat_map(|(_, schemas)| &schemas.workloads).map(|(_, args)| args));
    root[TYPES]["WorkloadTable"]["properties"]["args"]["anyOf"] = args;
    names::offer(&mut root[TYPES], &known);
    root["allOf"] = known.iter().map(|(system, schemas)| of_system(system, schemas)).collect();
    allow_percentages(&mut root);
    root
}

/// Alternatives for completion, plus a catch-all.
fn offered<'a>(schemas: impl Iterator<Item = &'a Schema>) -> Value {
    let mut all: Vec<Value> = Vec::new();
    for schema in schemas {
        if !all.contains(schema.as_value()) {
            all.push(schema.as_value().clone());
        }
    }
    all.push(json!({}));
    Value::Array(all)
}

/// The constraints on scenarios of one system.
fn of_system(system: &Description, schemas: &Schemas) -> Value {
    let name = &system.name;
    let workloads = schemas.workloads.iter().map(|(workload, args)| {
        json!({
            "if": { "properties": { "name": { "enum": [workload] } }, "required": ["name"] },
            "then": { "properties": { "args": { "anyOf": [args, reference("Draw")] } } },
        })
    });
    let names: Vec<&String> = schemas.workloads.iter().map(|(name, _)| name).collect();
    let workload = json!({ "anyOf": [{ "enum": names }, reference("Draw")] });
    let each = workloads.chain([json!({ "properties": { "name": workload } })]).collect::<Vec<_>>();
    json!({
        "if": {
            "properties": { "system": { "properties": { "name": { "enum": [name] } }, "required": ["name"] } },
            "required": ["system"],
        },
        "then": { "properties": {
            "system": schemas.params,
            "workload": { "items": { "allOf": each } },
            "fault": { "items": names::constraints(system) },
        } },
    })
}

/// Allows a string such as `"10%"` in place of every fractional number.
fn allow_percentages(schema: &mut Value) {
    match schema {
        Value::Array(parts) => parts.iter_mut().for_each(allow_percentages),
        Value::Object(keys) => {
            keys.values_mut().for_each(allow_percentages);
            let mut types =
                keys.get("type").map_or_else(Vec::new, |it| it.as_array().cloned().unwrap_or(vec![it.clone()]));
            if types.contains(&json!("number")) && !types.contains(&json!("string")) {
                types.push(json!("string"));
                keys.insert("type".to_owned(), types.into());
                keys.insert("pattern".to_owned(), json!(r"^\s*[-+]?[\d.]+\s*%\s*$"));
            }
        }
        _ => {}
    }
}

/// What a field in `where` can have. A table may also have the names of nested fields as its keys.
fn condition() -> Value {
    let mut keys = json!({
        SAME_AS: { "description": "The value that the field had when the fault with this name fired" },
        FIELD: { "description": "The value of this other field, in the same match or in that of `same_as`" },
    });
    for (operator, meaning) in OPERATORS {
        keys[operator] = json!({ "description": meaning, "allOf": [reference("Condition")] });
    }
    json!({ "description": "A value, or a table of conditions such as { at_least = 2 }", "properties": keys })
}

fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/{TYPES}/{name}") })
}

/// Allows a draw in place of every value.
struct Drawable;

/// Keys that have draws of their own, made each time that a fault fires.
const DRAWN_LATER: [&str; 3] = ["every", "for", "do"];

impl Transform for Drawable {
    fn transform(&mut self, schema: &mut Schema) {
        transform_subschemas(self, schema);
        let values = schema.get_mut("properties").and_then(Value::as_object_mut);
        for (key, value) in values.into_iter().flatten() {
            if let Some(value) = value.as_object_mut().filter(|_| !DRAWN_LATER.contains(&key.as_str())) {
                // An editor shows the description and the default beside the key, also for a draw.
                let about = ["description", "default"].map(|key| value.remove_entry(key));
                let plain = std::mem::take(value);
                value.extend(about.into_iter().flatten());
                value.insert("anyOf".to_owned(), json!([plain, reference("Draw")]));
            }
        }
    }
}

fn draw() -> Value {
    let only = |key: &str, about: &str, mut value: Value| {
        value["description"] = json!(about);
        json!({ "type": "object", "required": [key], "additionalProperties": false, "properties": { key: value } })
    };
    let ends =
        json!({ "type": "array", "items": { "type": ["integer", "number", "string"] }, "minItems": 2, "maxItems": 2 });
    json!({
        "description": "A value that the seed draws",
        "anyOf": [
            only("draw", "A uniform draw from a range: [3, 7], [0.1, 0.5] or [\"1ms\", \"50ms\"]", ends.clone()),
            only("limits", "A draw between two bounds that picks each bound in a third of the runs", ends),
            only("one_of", "Values to choose from", json!({ "type": "array", "minItems": 1 })),
            only("chance", "The probability of `true`", json!({ "type": "number", "minimum": 0, "maximum": 1 })),
        ],
    })
}

/// Implements [`JsonSchema`] for types with a hand-written `Deserialize`.
macro_rules! schemas {
    ($($type:ty, $name:literal, $doc:literal, |$generator:ident| $schema:expr;)*) => {$(
        impl JsonSchema for $type {
            fn schema_name() -> Cow<'static, str> {
                $name.into()
            }

            fn json_schema($generator: &mut SchemaGenerator) -> Schema {
                let mut schema: Schema = $schema;
                schema.insert("description".to_owned(), $doc.into());
                schema
            }
        }
    )*};
}

schemas! {
    Every, "Every", "A fixed duration, or one that is drawn each time, such as { draw = [\"1s\", \"4s\"] }", |generator| {
        let time = generator.subschema_for::<Time>();
        let draw = json!({ "type": "array", "items": time, "minItems": 2, "maxItems": 2 });
        let drawn = json!({ "type": "object", "properties": { "draw": draw }, "required": ["draw"], "additionalProperties": false });
        json_schema!({ "anyOf": [time, drawn, { "enum": ["forever"] }] })
    };
    Targets, "Targets", "A node, a group, a role, a selector, a glob, `all`, `group(..)`, `field(..)`, `random(..)`, `minority(..)`, or a list of them", |_generator| {
        json_schema!({ "type": ["string", "array"], "items": { "type": "string" } })
    };
    Conditions, "Conditions", "A value or a condition for each of some fields", |_generator| {
        json_schema!({ "type": "object" })
    };
    Bounds, "Bounds", "A minimum, or a table with `min`, `max` or both", |generator| {
        let bound = json!({ "anyOf": [{ "type": "integer", "minimum": 0 }, generator.subschema_for::<Time>()] });
        let keys = json!({ "min": bound, "max": bound });
        let table = json!({ "type": "object", "properties": keys, "additionalProperties": false });
        json_schema!({ "anyOf": [bound, table] })
    };
    Threshold, "Threshold", "A duration, a number, or a multiple of the value before the fault, such as \"2x\"", |_generator| {
        json_schema!({ "type": ["string", "number"] })
    };
    MaxDown, "MaxDown", "`minority`, `all`, a number of nodes, or a table of these by group or role", |_generator| {
        let limit = json!({ "anyOf": [{ "type": "integer", "minimum": 0 }, { "enum": ["minority", "all"] }] });
        json_schema!({ "anyOf": [limit, { "type": "object", "additionalProperties": limit }] })
    };
    Action, "Action", "A fault such as { crash = \"server-0\" }, or { one_of = [..] } with weights", |generator| {
        let all = [Fault::<Targets>::json_schema(generator), Nemesis::<Targets>::json_schema(generator)];
        let plain: Vec<Value> = all.iter().filter_map(|schema| schema.get("oneOf")?.as_array()).flatten().cloned().collect();
        let mut weighted = plain.clone();
        for fault in &mut weighted {
            let weight = json!({ "description": "The probability relative to the other alternatives", "type": "integer", "minimum": 1, "default": 1 });
            fault["properties"]["weight"] = weight;
        }
        let choices = json!({ "description": "Alternatives, one of which is drawn each time the rule fires", "type": "array", "items": { "anyOf": weighted } });
        let one_of = json!({ "type": "object", "properties": { "one_of": choices }, "required": ["one_of"], "additionalProperties": false });
        let nothing = json!({ "const": Action::NOTHING });
        json_schema!({ "anyOf": plain.into_iter().chain([one_of, nothing]).collect::<Vec<_>>() })
    };
}
