//! The names that systems declare, as a part of the schema: events, messages, their fields, selectors and actions.
//!
//! A system can declare further names for one scenario, so an unknown name is left to `dst check` unless it has the
//! prefix of known ones.

use std::collections::{BTreeMap, BTreeSet};

use seedbed_core::base::data::Data;
use serde_json::{Value, json};

use super::{offered, reference};
use crate::scenario::conditions::values::outside_of_lists;
use crate::system::{Description, Schemas};

/// Adds the names of all systems to the `types` of the schema, for completion.
pub(super) fn offer(types: &mut Value, known: &[(Description, Schemas)]) {
    let systems = || known.iter().map(|(system, _)| system);

    let events = BTreeMap::from_iter(systems().flat_map(|system| &system.events).map(|it| (&it.name, &it.doc)));
    let events = events.into_iter().map(|(name, doc)| json!({ "const": name, "description": doc }));
    let operations = one_of(systems().flat_map(|system| &system.ops).cloned());
    let messages = one_of(systems().flat_map(|system| &system.messages).map(|&name| name.to_owned()));
    let trigger = &mut types["When"]["properties"];
    offer_strings(&mut trigger["event"], events);
    for (key, names) in [("op", &operations), ("reply", &operations), ("sent", &messages), ("delivered", &messages)] {
        offer_strings(&mut trigger[key], names.clone());
    }

    let fields = fields_of(systems()).into_iter().map(|(field, owners)| {
        let about = format!("A field of {}", Vec::from_iter(owners).join(", "));
        (field, json!({ "description": about, "allOf": [reference("Condition")] }))
    });
    types["Conditions"]["properties"] = Value::Object(fields.collect());

    let keyed = systems().flat_map(|system| &system.keyed_selectors).map(|it| format!("{}(field(NAME))", it.name));
    let plain = systems().flat_map(|system| system.selectors.iter().chain(&system.roles)).cloned();
    let targets = one_of(plain.chain(keyed).chain(["all", "self"].map(str::to_owned)));
    types["Targets"]["anyOf"] = targets.into_iter().chain([json!({})]).collect();

    let actions = one_of(systems().flat_map(|system| &system.actions).cloned());
    let args = offered(known.iter().flat_map(|(_, schemas)| &schemas.actions).map(|(_, args)| args));
    offer_actions(&mut types["Action"], actions.as_ref(), &args);
}

/// The alternative that has these names, unless there are none.
fn one_of(names: impl Iterator<Item = String>) -> Option<Value> {
    let names = BTreeSet::from_iter(names);
    (!names.is_empty()).then(|| json!({ "enum": names }))
}

/// Adds alternatives to the type of a key, which comes before its draw. Any other string stays valid.
fn offer_strings(key: &mut Value, alternatives: impl IntoIterator<Item = Value>) {
    key["anyOf"][0]["anyOf"] = alternatives.into_iter().chain([json!({})]).collect();
}

/// The name of each field, with the events and messages that have it.
fn fields_of<'a>(systems: impl Iterator<Item = &'a Description>) -> BTreeMap<String, BTreeSet<&'a str>> {
    let mut fields = BTreeMap::<String, BTreeSet<&str>>::new();
    for system in systems {
        for event in &system.events {
            for field in &event.fields {
                fields.entry(field.to_string()).or_default().insert(&event.name);
            }
        }
        let messages = system.message_samples().iter().flat_map(|samples| &samples.values);
        for part in messages.flat_map(|(_, message)| outside_of_lists(message)) {
            for (field, _) in part.fields() {
                fields.entry(field.to_string()).or_default().extend(Data::name(part));
            }
        }
    }
    fields
}

/// Offers names and arguments wherever the schema of `do` has the fault `action`.
fn offer_actions(schema: &mut Value, names: Option<&Value>, args: &Value) {
    if let Some(keys) = schema.pointer_mut("/properties/action/anyOf/0/properties") {
        offer_strings(&mut keys["name"], names.cloned());
        keys["args"]["anyOf"][0]["anyOf"] = args.clone();
        return;
    }
    match schema {
        Value::Array(parts) => parts.iter_mut().for_each(|part| offer_actions(part, names, args)),
        Value::Object(keys) => keys.values_mut().for_each(|part| offer_actions(part, names, args)),
        _ => {}
    }
}

/// What a `[[fault]]` entry must be like in a scenario of this system.
pub(super) fn constraints(system: &Description) -> Value {
    let has = |key: &str, value: Value| json!({ "type": "object", "properties": { key: value }, "required": [key] });
    let require = |key: &str, value: Value| json!({ "properties": { key: value } });

    let mut of_trigger = Vec::new();
    let typed = || system.events.iter().filter(|event| !event.types.is_empty());
    for event in typed() {
        let fields = json!({ "propertyNames": { "pattern": format!(r"^({})(\.|$)", event.fields.join("|")) } });
        let fields = json!({ "anyOf": [fields, reference("Draw")] });
        of_trigger
            .push(json!({ "if": has("event", json!({ "const": event.name })), "then": require("where", fields) }));
    }
    for prefix in BTreeSet::from_iter(typed().filter_map(|event| Some(event.name.split_once('.')?.0))) {
        let names = system.events.iter().map(|event| &event.name);
        let names = Vec::from_iter(names.filter(|name| name.split('.').next() == Some(prefix)));
        let has_prefix = json!({ "type": "string", "pattern": format!(r"^{}\.", regex_lite::escape(prefix)) });
        of_trigger.push(json!({ "if": has("event", has_prefix), "then": require("event", json!({ "enum": names })) }));
    }

    let trigger = json!({ "allOf": of_trigger });
    json!({ "properties": { "when": trigger, "until": trigger } })
}
