//! As much of JSON Schema, draft 7, as `dst schema` uses. A keyword that is not known here is an error, so that nothing
//! passes for that reason.

use regex_lite::Regex;
use serde_json::Value;

/// What is wrong with a value, with its place before it.
pub(crate) fn problem(schema: &Value, value: &Value) -> Option<String> {
    check(schema, schema, value, "").err()
}

fn check(root: &Value, schema: &Value, value: &Value, place: &str) -> Result<(), String> {
    let wrong = |what: String| Err(format!("{place}: {what}"));
    let Some(keywords) = schema.as_object() else {
        return if schema == &Value::Bool(false) { wrong("nothing may stand here".to_owned()) } else { Ok(()) };
    };
    let holds = |schema: &Value| check(root, schema, value, place).is_ok();
    let list = |of: &Value| of.as_array().expect("a list of schemas").clone();
    for (keyword, of) in keywords {
        match keyword.as_str() {
            "$schema" | "title" | "description" | "default" | "format" | "definitions" | "then" => {}
            // How a swarm draws the value.
            "limits" | "one_of" | "chance" => {}
            // Annotations of our own, which only `dst check` enforces.
            "minDuration" | "maxDuration" => {}
            "$ref" => {
                let target = root.pointer(of.as_str().unwrap().trim_start_matches('#')).expect("it leads somewhere");
                check(root, target, value, place)?;
            }
            "type" => {
                let is_of = |name: &Value| match name.as_str().unwrap() {
                    "object" => value.is_object(),
                    "array" => value.is_array(),
                    "string" => value.is_string(),
                    "boolean" => value.is_boolean(),
                    "null" => value.is_null(),
                    "number" => value.is_number(),
                    "integer" => value.is_i64() || value.is_u64(),
                    other => panic!("unknown type {other}"),
                };
                if !of.as_array().map_or_else(|| is_of(of), |names| names.iter().any(is_of)) {
                    return wrong(format!("expected {of}, found {value}"));
                }
            }
            "enum" if !list(of).contains(value) => return wrong(format!("expected one of {of}, found {value}")),
            "const" if of != value => return wrong(format!("expected {of}, found {value}")),
            "enum" | "const" => {}
            "allOf" => list(of).iter().try_for_each(|schema| check(root, schema, value, place))?,
            "anyOf" if !list(of).iter().any(holds) => return wrong(format!("nothing fits {value}")),
            "oneOf" if list(of).iter().filter(|schema| holds(schema)).count() != 1 => {
                return wrong(format!("not exactly one fits {value}"));
            }
            "anyOf" | "oneOf" => {}
            "if" if holds(of) => check(root, &schema["then"], value, place)?,
            "if" => {}
            "pattern" => {
                let pattern = Regex::new(of.as_str().unwrap()).expect("a pattern");
                if value.as_str().is_some_and(|text| !pattern.is_match(text)) {
                    return wrong(format!("{value} is not as {of}"));
                }
            }
            "minimum" if value.as_f64() < of.as_f64() && value.is_number() => return wrong(format!("below {of}")),
            "maximum" if value.as_f64() > of.as_f64() && value.is_number() => return wrong(format!("above {of}")),
            "minItems" if value.as_array().is_some_and(|all| (all.len() as u64) < of.as_u64().unwrap()) => {
                return wrong(format!("fewer than {of}"));
            }
            "maxItems" if value.as_array().is_some_and(|all| all.len() as u64 > of.as_u64().unwrap()) => {
                return wrong(format!("more than {of}"));
            }
            "minimum" | "maximum" | "minItems" | "maxItems" => {}
            "required" => {
                let missing =
                    list(of).into_iter().find(|key| value.is_object() && value.get(key.as_str().unwrap()).is_none());
                if let Some(key) = missing {
                    return wrong(format!("{key} is missing"));
                }
            }
            "properties" => {
                for (key, schema) in of.as_object().unwrap() {
                    value.get(key).map_or(Ok(()), |value| check(root, schema, value, &format!("{place}/{key}")))?;
                }
            }
            "additionalProperties" => {
                let known = schema.get("properties").and_then(Value::as_object);
                for (key, value) in value.as_object().into_iter().flatten() {
                    if known.is_none_or(|known| !known.contains_key(key)) {
                        check(root, of, value, place).map_err(|error| format!("{error}: `{key}`"))?;
                    }
                }
            }
            "items" => {
                for (i, item) in value.as_array().into_iter().flatten().enumerate() {
                    let schema = of.as_array().map_or(Some(of), |all| all.get(i));
                    schema.map_or(Ok(()), |schema| check(root, schema, item, &format!("{place}/{i}")))?;
                }
            }
            other => panic!("the validator does not know `{other}`: {schema}"),
        }
    }
    Ok(())
}
