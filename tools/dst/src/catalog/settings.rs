//! The settings of a system, derived from the schemas of their types.

use std::collections::BTreeMap;

use schemars::Schema;
use schemars::generate::SchemaSettings;
use seedbed::DynSystem;
use seedbed::scenario::declared_draw;
use serde::Serialize;
use serde_json::Value;

/// The parameters and arguments of a system.
#[derive(Serialize)]
pub(crate) struct Settings {
    /// The keys of `[system]`.
    pub parameters: Vec<Setting>,
    /// The arguments of each workload.
    pub workload_args: BTreeMap<String, Vec<Setting>>,
    /// The arguments of each action.
    pub action_args: BTreeMap<String, Vec<Setting>>,
}

/// A key that a scenario can set.
#[derive(Serialize)]
pub(crate) struct Setting {
    /// The dotted key: `raft.tick`.
    pub name: String,
    /// The type, such as `integer`, or the allowed values: `"log" | "index"`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The default value; `null` if there is none.
    pub default: Value,
    /// The minimum, if any.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub min: Value,
    /// The maximum, if any.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub max: Value,
    /// How a swarm draws the key, if it does: `{ limits = [1, 7] }`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub swarm: Option<toml::Value>,
    /// The documentation of the key.
    pub doc: String,
}

impl Setting {
    /// Whether the key is a tuning parameter, which means that its default is a scalar or a non-empty array. The other
    /// keys define the system, rather than tune it.
    pub(crate) fn is_tunable(&self) -> bool {
        match &self.default {
            Value::Null | Value::Object(_) => false,
            Value::Array(items) => !items.is_empty(),
            _ => true,
        }
    }
}

impl Settings {
    /// Collects the settings of a system.
    pub(crate) fn of(system: &dyn DynSystem) -> Settings {
        let mut generator = SchemaSettings::draft07().with(|it| it.inline_subschemas = true).into_generator();
        let schemas = system.schemas(&mut generator);
        let by_name =
            |all: &[(String, Schema)]| all.iter().map(|(name, args)| (name.clone(), settings(args))).collect();
        Settings {
            parameters: settings(&schemas.params),
            workload_args: by_name(&schemas.workloads),
            action_args: by_name(&schemas.actions),
        }
    }
}

fn settings(schema: &Schema) -> Vec<Setting> {
    let mut all = Vec::new();
    add(&mut all, "", schema.as_value(), None);
    all
}

/// Adds the keys of a table, recursively.
fn add(all: &mut Vec<Setting>, prefix: &str, table: &Value, defaults: Option<&Value>) {
    for (key, value) in table["properties"].as_object().into_iter().flatten() {
        let name = format!("{prefix}{key}");
        let default = defaults.and_then(|defaults| defaults.get(key)).or_else(|| value.get("default"));
        if value.get("properties").is_some() {
            add(all, &format!("{name}."), value, default);
            continue;
        }
        let doc = value["description"].as_str().unwrap_or_default();
        // Keep the first paragraph, and join its lines.
        let doc = doc.split("\n\n").next().unwrap_or_default().replace('\n', " ");
        let bound =
            |of_number, of_duration| value.get(of_number).or(value.get(of_duration)).cloned().unwrap_or_default();
        let min = bound("minimum", "minDuration");
        let max = bound("maximum", "maxDuration");
        let default = default.cloned().unwrap_or_default();
        all.push(Setting { name, kind: kind(value), default, min, max, swarm: declared_draw(value), doc });
    }
}

/// A short name for the type of a schema.
fn kind(schema: &Value) -> String {
    let alternatives = |all: &[Value]| {
        let mut kinds: Vec<String> = all.iter().map(kind).filter(|kind| kind != "null").collect();
        kinds.dedup();
        kinds.join(" | ")
    };
    if let Some(value) = schema.get("const") {
        return value.to_string();
    }
    if let Some(values) = schema["enum"].as_array() {
        return values.iter().map(Value::to_string).collect::<Vec<_>>().join(" | ");
    }
    if let Some(all) = ["oneOf", "anyOf", "allOf"].iter().find_map(|key| schema[key].as_array()) {
        return alternatives(all);
    }
    // The element types of a tuple are in `prefixItems`, or in `items` before draft 2020-12 of JSON Schema.
    let items = schema.get("prefixItems").unwrap_or(&schema["items"]);
    let named = |name: &str| match (name, items) {
        ("object", _) => "table".to_owned(),
        ("array", Value::Array(items)) => format!("[{}]", items.iter().map(kind).collect::<Vec<_>>().join(", ")),
        ("array", item) => format!("[{}, ..]", kind(item)),
        (name, _) => name.to_owned(),
    };
    match &schema["type"] {
        Value::String(name) => named(name),
        Value::Array(names) => {
            let names = names.iter().filter_map(Value::as_str).filter(|name| *name != "null");
            names.map(named).collect::<Vec<_>>().join(" | ")
        }
        _ => "any".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use schemars::JsonSchema;
    use serde::Deserialize;

    use super::*;

    #[derive(Serialize, Deserialize, JsonSchema)]
    #[serde(default)]
    struct Params {
        /// How many there are,
        /// over two lines.
        ///
        /// More about it.
        #[schemars(range(min = 1, max = 9))]
        count: Option<u64>,
        pace: (u64, u64),
        mode: Mode,
        /// A table of its own.
        inner: Inner,
    }

    #[derive(Serialize, Deserialize, JsonSchema)]
    #[serde(rename_all = "kebab-case")]
    enum Mode {
        /// Documented.
        VeryFast,
        Slow,
    }

    #[derive(Default, Serialize, Deserialize, JsonSchema)]
    #[serde(default)]
    struct Inner {
        /// Of the table.
        depth: f64,
        names: Vec<String>,
    }

    impl Default for Params {
        fn default() -> Params {
            let inner = Inner { depth: 0.5, names: vec!["a".to_owned()] };
            Params { count: None, pace: (1, 2), mode: Mode::VeryFast, inner }
        }
    }

    #[test]
    fn types_defaults_and_comments_are_those_of_the_type() {
        let mut generator = SchemaSettings::draft07().with(|it| it.inline_subschemas = true).into_generator();
        let all = settings(&generator.subschema_for::<Params>());
        let all: Vec<String> = all
            .iter()
            .map(|it| format!("{}: {} = {}, {} to {}; {}", it.name, it.kind, it.default, it.min, it.max, it.doc))
            .collect();
        let expected = [
            "count: integer = null, 1 to 9; How many there are, over two lines.",
            "inner.depth: number = 0.5, null to null; Of the table.",
            r#"inner.names: [string, ..] = ["a"], null to null; "#,
            r#"mode: "slow" | "very-fast" = "very-fast", null to null; "#,
            "pace: [integer, integer] = [1,2], null to null; ",
        ];
        assert_eq!(all, expected);
    }
}
