//! `keys.md`: every key of a scenario, from the output of `dst schema`.
//!
//! A table of the scenario gets a section if [`SECTIONS`] lists it. The keys of any other table are listed below the
//! key that contains it, so a new key or table appears on the page without a change here.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex_lite::Regex;
use serde_json::{Value, json};

use super::{code_list, link, sentence, table};
use crate::schema::SCHEMA;

/// The definitions that are described once under "Types", with the name of each type.
const TYPES: [(&str, &str); 14] = [
    ("Time", "duration"),
    ("Offset", "offset"),
    ("Every", "interval"),
    ("Size", "size"),
    ("Capacity", "capacity"),
    ("Rate", "bandwidth"),
    ("Targets", "target"),
    ("Condition", "condition"),
    ("Bounds", "bound"),
    ("LinkPatch", "link settings"),
    ("DiskPatch", "disk settings"),
    ("Template", "template"),
    ("ReplyPattern", "reply pattern"),
    ("Operations", "operations"),
];

/// A definition whose keys have a section of their own.
struct Section {
    definition: &'static str,
    heading: &'static str,
    /// The name of the type, in the rows of keys that have this type.
    noun: &'static str,
    /// The link to the page that explains the keys.
    page: &'static str,
}

const fn section(definition: &'static str, heading: &'static str, noun: &'static str, page: &'static str) -> Section {
    Section { definition, heading, noun, page }
}

const SECTIONS: [Section; 12] = [
    section("Swarm", "`[swarm]`", "table", "[Swarms](scenarios/swarm.md)"),
    section("RunTable", "`[run]`", "table", "[Run settings](scenarios/run.md)"),
    section("LinkConfig", "`[network]`", "table", "[Network](scenarios/network.md)"),
    section("Latency", "Latencies", "latency", "[Latency distributions](scenarios/network.md#latency-distributions)"),
    section("DiskConfig", "`[disk]`", "table", "[Disk](scenarios/disk.md)"),
    section("CrashStatesTable", "`[crash_states]`", "table", "[Crash states](scenarios/crash-states.md)"),
    section("WorkloadTable", "`[[workload]]`", "table", "[Workloads](scenarios/workload.md)"),
    section("FaultRule", "`[[fault]]`", "table", "[Faults](scenarios/fault.md)"),
    section("When", "Triggers", "trigger", "[Triggers](scenarios/fault.md#triggers)"),
    section("Action", "Kinds of fault", "fault", "[Kinds of fault](scenarios/fault.md#kinds-of-fault)"),
    section("Expect", "`[expect]`", "table", "[Expectations](scenarios/expect.md)"),
    section("Replay", "`[replay]`", "table", "[Recorded and frozen runs](scenarios/replay.md)"),
];

/// The same for the system `programs`.
const PROGRAM_SECTIONS: [Section; 2] = [
    section("Role", "`[system.roles.NAME]`", "role", "[Roles](scenarios/programs.md#roles)"),
    section("Request", "Requests and steps", "request", "[Requests](scenarios/programs.md#requests)"),
];

pub(super) fn generate() -> String {
    let mut page = format!("## Types\n\n{}", table(["Type", "Description"], TYPES.map(type_row)));
    page += &keys_section("Top level", "[Scenario files](scenarios/format.md)", &SCHEMA);
    page.extend(SECTIONS.iter().map(own_section));

    let (_, programs) = cases(&SCHEMA, "/properties/system").find(|(name, _)| *name == "programs").unwrap();
    // The top level already lists `system.name`.
    let parameters = rows("", &programs["system"]).into_iter().filter(|[key, ..]| key != "`name`").collect();
    page += &rows_section("`[system]` for programs", "[Programs](scenarios/programs.md)", parameters);
    page.extend(PROGRAM_SECTIONS.iter().map(own_section));
    for (name, workload) in cases(&programs["workload"]["items"], "") {
        if !keys(&workload["args"]).is_empty() {
            let heading = format!("Arguments of the workload `{name}`");
            page += &keys_section(&heading, "[Clients](scenarios/programs.md#clients)", &workload["args"]);
        }
    }
    page
}

fn own_section(section: &Section) -> String {
    let mut all = rows("", defined(section.definition));
    // The page of the faults describes each one in full, so the index has only the first sentence.
    if section.definition == "Action" {
        for [.., description] in &mut all {
            if let Some(end) = description.find(". ") {
                description.truncate(end + 1);
            }
        }
    }
    rows_section(section.heading, section.page, all)
}

/// The properties that a schema has for each value of the key `name`, which is in the table at `pointer`.
fn cases<'a>(schema: &'a Value, pointer: &str) -> impl Iterator<Item = (&'a str, &'a Value)> {
    let name = format!("/if{pointer}/properties/name/enum/0");
    list(&schema["allOf"]).iter().filter_map(move |it| Some((it.pointer(&name)?.as_str()?, &it["then"]["properties"])))
}

fn type_row((definition, name): (&str, &str)) -> [String; 2] {
    let schema = defined(definition);
    let mut text = prose(&schema["description"]);
    if schema["properties"].is_object() {
        text += &format!(" Its keys are {}.", code_list(keys(schema).into_keys()));
    }
    [name.to_owned(), text]
}

fn keys_section(heading: &str, page: &str, schema: &Value) -> String {
    rows_section(heading, page, rows("", schema))
}

fn rows_section(heading: &str, page: &str, rows: Vec<[String; 4]>) -> String {
    format!("## {heading}\n\nSee {page}.\n\n{}", table(["Key", "Type", "Default", "Description"], rows))
}

/// The rows of the keys in a table, each followed by the rows of its own keys.
fn rows(prefix: &str, schema: &Value) -> Vec<[String; 4]> {
    let mut all = Vec::new();
    for (name, key) in keys(schema) {
        // The alternatives of `one_of` are faults, which the page already lists.
        if prefix.starts_with("one_of") && name != "weight" {
            continue;
        }
        let path = format!("{prefix}{name}");
        let default = if key.is_required { "required".to_owned() } else { default(&key.schema["default"]) };
        all.push([format!("`{path}`"), type_name(key.schema), default, prose(key.description)]);
        // For editors, this table has the fields of all systems.
        if name == "where" {
            continue;
        }
        all.extend(rows(&format!("{path}."), key.schema));
        for form in forms(key.schema) {
            all.extend(rows(&format!("{path}[]."), &form["items"]));
            all.extend(rows(&format!("{path}.NAME."), &form["additionalProperties"]));
        }
    }
    all
}

struct Key<'a> {
    schema: &'a Value,
    description: &'a Value,
    is_required: bool,
}

/// The keys of all tables that a schema allows.
fn keys(schema: &Value) -> BTreeMap<&str, Key<'_>> {
    let tables: Vec<&Value> = forms(schema).into_iter().filter(|form| form["properties"].is_object()).collect();
    let mut keys = BTreeMap::new();
    for table in &tables {
        // Several tables are the variants of an enum. Each has one key, and none of these keys is required.
        let is_variant = tables.len() > 1;
        for (name, schema) in table["properties"].as_object().unwrap() {
            let description = schema.get("description").or(table.get("description").filter(|_| is_variant));
            let is_required = !is_variant && list(&table["required"]).contains(&json!(name));
            keys.insert(name.as_str(), Key { schema, description: description.unwrap_or(&Value::Null), is_required });
        }
    }
    keys
}

/// The alternatives that a schema allows, apart from draws. A reference is followed unless its type has a name.
fn forms(schema: &Value) -> Vec<&Value> {
    let alternatives = ["allOf", "anyOf", "oneOf"].iter().find_map(|key| schema[key].as_array());
    match (referenced(schema), alternatives) {
        (Some("Draw"), _) => Vec::new(),
        (Some(definition), _) if named_type(definition).is_none() => forms(defined(definition)),
        // A list that ends in a catch-all offers the keys of all systems, for editors.
        (None, Some(all)) if schema["type"].is_null() && all.last() != Some(&json!({})) => {
            all.iter().flat_map(forms).collect()
        }
        _ => vec![schema],
    }
}

fn defined(name: &str) -> &'static Value {
    SCHEMA["definitions"].get(name).unwrap_or_else(|| panic!("the schema does not define `{name}`"))
}

fn referenced(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.strip_prefix("#/definitions/")
}

fn named_type(definition: &str) -> Option<String> {
    let section = SECTIONS.iter().chain(&PROGRAM_SECTIONS).find(|section| section.definition == definition);
    let name = TYPES.iter().find(|(own, _)| *own == definition).map(|(_, name)| (*name).to_owned());
    name.or(section.map(|section| link(section.noun, section.heading)))
}

/// The type in words, such as "boolean or string".
fn type_name(schema: &Value) -> String {
    match type_names(schema).split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} or {last}", others.join(", ")),
        only => only.map_or("any".to_owned(), |(name, _)| name.clone()),
    }
}

fn type_names(schema: &Value) -> Vec<String> {
    let mut names = Vec::new();
    for name in forms(schema).into_iter().flat_map(form_names) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

fn form_names(form: &Value) -> Vec<String> {
    if let Some(definition) = referenced(form) {
        return Vec::from_iter(named_type(definition));
    }
    if let Some(values) = form.get("const").or(form.get("enum")) {
        return list(values).iter().map(|value| format!("`{value}`")).collect();
    }
    if form["anyOf"].is_array() && form["type"].is_null() {
        return vec!["table".to_owned()];
    }
    let name = |kind: &str| match kind {
        "array" => collection("array", list(&form["items"]).first().unwrap_or(&Value::Null)),
        "object" => collection("table", &form["additionalProperties"]),
        _ => kind.to_owned(),
    };
    // The only string that a number can be is a percentage.
    let is_implied = |kind: &str| {
        kind == "null"
            || (kind == "string" && form["pattern"].is_string() && list(&form["type"]).contains(&json!("number")))
    };
    list(&form["type"]).iter().filter_map(Value::as_str).filter(|kind| !is_implied(kind)).map(name).collect()
}

/// "array of strings", or only "array" if the elements can have several types.
fn collection(kind: &str, element: &Value) -> String {
    match &type_names(element)[..] {
        [name] if name.starts_with('[') => format!("{kind} of {}", name.replacen(']', "s]", 1)),
        [name] if name.contains(" of ") => format!("{kind} of {}", name.replacen(" of ", "s of ", 1)),
        [name] => format!("{kind} of {name}s"),
        _ => kind.to_owned(),
    }
}

/// A default in TOML. That of a table with several keys is left to the rows of these keys.
fn default(value: &Value) -> String {
    match toml::Value::try_from(value) {
        Ok(toml::Value::Table(table)) if table.len() != 1 => String::new(),
        Ok(value) => format!("`{value}`"),
        Err(_) => String::new(),
    }
}

/// A doc comment as a sentence, without its links to Rust items.
fn prose(description: &Value) -> String {
    static LINK: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\[(`[^`]+`)\](?:\([^)]*\))?|\[([^`\[\]]+)\]\([^)]*\)").unwrap());
    sentence(&LINK.replace_all(description.as_str().unwrap_or_default(), "$1$2"))
}

/// The elements of an array, or any other value as the only element.
fn list(value: &Value) -> &[Value] {
    match value {
        Value::Array(all) => all,
        Value::Null => &[],
        one => std::slice::from_ref(one),
    }
}

#[test]
fn links_to_rust_items_become_text() {
    let text = json!("See [`A::b`], [`C`](crate::C), [the\nmodel](crate::D) and `[disk]`");
    assert_eq!(prose(&text), "See `A::b`, `C`, the model and `[disk]`.");
}
