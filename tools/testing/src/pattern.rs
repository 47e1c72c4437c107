//! Compares JSON with a pattern that has only the fields that a test cares about.

use serde_json::Value;

/// Describes each place at which `found` differs from `pattern`. An object may have further fields, but an array must
/// have the same length. A missing field counts as `null`. `path` names `found` in the descriptions.
pub(crate) fn differences(path: &str, pattern: &Value, found: &Value) -> Vec<String> {
    match (pattern, found) {
        (Value::Object(fields), Value::Object(_)) => {
            let of_field = |(name, field): (&String, _)| differences(&format!("{path}.{name}"), field, &found[name]);
            fields.iter().flat_map(of_field).collect()
        }
        (Value::Array(patterns), Value::Array(elements)) if patterns.len() == elements.len() => {
            let of_element = |index: usize| differences(&format!("{path}[{index}]"), &patterns[index], &found[index]);
            (0..patterns.len()).flat_map(of_element).collect()
        }
        _ if pattern == found => Vec::new(),
        _ => vec![format!("{path}: expected {pattern}, found {found}")],
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn compare(pattern: Value) -> Vec<String> {
        differences("", &pattern, &json!({ "runs": 5, "failures": [{ "signature": "hang", "seed": 3 }] }))
    }

    #[test]
    fn a_pattern_may_leave_out_fields_at_any_depth() {
        assert!(compare(json!({ "failures": [{ "seed": 3 }], "error": null })).is_empty());
    }

    #[test]
    fn another_value_a_missing_field_and_another_length_are_differences() {
        assert_eq!(compare(json!({ "failures": [{ "seed": 4 }] })), [".failures[0].seed: expected 4, found 3"]);
        assert_eq!(compare(json!({ "passed": 5 })), [".passed: expected 5, found null"]);
        assert_eq!(compare(json!({ "failures": [] })).len(), 1);
        assert_eq!(compare(json!({ "runs": {} })).len(), 1);
    }
}
