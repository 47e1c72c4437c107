//! Locates parts of a scenario's text, so that they can be replaced while its comments and layout are preserved.
//!
//! The crate `toml_edit` cannot be used for this: it rejects integers above `i64::MAX`, and a seed may be any `u64`.

use std::ops::Range;
use std::path::PathBuf;

use check::sort;
use toml::de::{DeTable, DeValue};

/// An included file in the text of a composed scenario: `include = [PATH, TEXT]`.
pub(super) struct Include {
    /// The position of the array in the scenario.
    pub span: Range<usize>,
    pub path: PathBuf,
    pub text: String,
}

/// Returns the includes of a scenario, in the order of its text.
pub(super) fn find_includes(scenario: &str) -> Vec<Include> {
    let Ok(document) = DeTable::parse(scenario) else { return Vec::new() };
    let mut includes = Vec::new();
    collect_includes(&DeValue::Table(document.into_inner()), &mut includes);
    sort::by_key(&mut includes, |include| include.span.start);
    includes
}

/// Adds the includes at any depth within a value to `found`.
fn collect_includes(value: &DeValue<'_>, found: &mut Vec<Include>) {
    if let Some(array) = value.as_array() {
        for element in array {
            collect_includes(element.get_ref(), found);
        }
    }
    let Some(table) = value.as_table() else { return };
    for (key, inner) in table {
        if key.get_ref() == "include"
            && let [path, text] = strings_in_array(inner.get_ref())[..]
        {
            let path = path.trim_start_matches("./").into();
            found.push(Include { span: inner.span(), path, text: text.to_owned() });
        } else {
            collect_includes(inner.get_ref(), found);
        }
    }
}

fn strings_in_array<'a>(value: &'a DeValue<'_>) -> Vec<&'a str> {
    let Some(array) = value.as_array() else { return Vec::new() };
    array.iter().filter_map(|element| element.get_ref().as_str()).collect()
}

/// Removes the lines that define a top-level table, whether it has a header, dotted keys or braces.
pub(super) fn without_table(source: &str, name: &str) -> String {
    let spans = table_spans(source, name);
    let mut kept = String::new();
    let mut start = 0;
    for line in source.split_inclusive('\n') {
        let end = start + line.len();
        let overlaps_table = spans.iter().any(|span| span.start < end && start < span.end);
        if !overlaps_table {
            kept += line;
        }
        start = end;
    }
    kept
}

/// The spans of the name and of each entry of a top-level table.
fn table_spans(source: &str, name: &str) -> Vec<Range<usize>> {
    let Ok(document) = DeTable::parse(source) else { return Vec::new() };
    let Some((key, table)) = document.get_ref().get_key_value(name) else { return Vec::new() };
    let mut spans = vec![key.span(), table.span()];
    if let Some(entries) = table.get_ref().as_table() {
        for (key, value) in entries {
            spans.push(key.span().start..value.span().end);
        }
    }
    spans
}

/// The spans of a key in `[replay]` and of its value.
fn entry_spans(source: &str, name: &str) -> Option<(Range<usize>, Range<usize>)> {
    let document = DeTable::parse(source).ok()?;
    let (key, value) = document.get_ref().get("replay")?.get_ref().as_table()?.get_key_value(name)?;
    Some((key.span(), value.span()))
}

/// The span of the value of a key in `[replay]`.
pub(super) fn value_span(source: &str, name: &str) -> Option<Range<usize>> {
    entry_spans(source, name).map(|(_, value)| value)
}

/// Sets a key in `[replay]`. A new one goes before the key `next`, and is written in the same style.
pub(super) fn with_entry(source: &str, name: &str, value: &str, next: &str) -> String {
    let mut text = source.to_owned();
    if let Some(span) = value_span(source, name) {
        text.replace_range(span, value);
    } else if let Some((key, _)) = entry_spans(source, next) {
        // With dotted keys, this is `replay.`.
        let start = source[..key.start].rsplit('\n').next().unwrap_or_default();
        let line_break = if source.contains("\r\n") { "\r\n" } else { "\n" };
        let is_inline =
            table_spans(source, "replay").get(1).is_some_and(|table| source[table.clone()].starts_with('{'));
        let separator = if is_inline { ", ".to_owned() } else { format!("{line_break}{start}") };
        text.insert_str(key.start, &format!("{name} = {value}{separator}"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_set_in_any_form_of_the_table() {
        for (before, after) in [
            ("[replay]\r\nseed = 1 # why\r\n", "[replay]\r\nformat = 2\r\nseed = 1 # why\r\n"),
            ("replay = { seed = 1 }", "replay = { format = 2, seed = 1 }"),
            ("replay.seed = 1", "replay.format = 2\nreplay.seed = 1"),
            ("[replay]\nseed = 1\nformat = 1", "[replay]\nseed = 1\nformat = 2"),
        ] {
            assert_eq!(with_entry(before, "format", "2", "seed"), after);
        }
    }

    #[test]
    fn an_earlier_replay_table_is_removed_in_any_form() {
        let system = "[system]\nname = 'kv'\n";
        for replay in [
            "[replay]\nseed = 18446744073709551615\nplanted = [\n  'a',\n]\n",
            "replay = { seed = 1 }\n",
            "replay.seed = 1\nreplay.digest = ''\n",
            "",
        ] {
            assert_eq!(without_table(&format!("# why\n{replay}{system}"), "replay"), format!("# why\n{system}"));
        }
    }
}
