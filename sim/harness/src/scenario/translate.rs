//! Turns the errors of the parser and the deserializer into diagnostics with a label and a help text.

use std::collections::BTreeSet;

use super::counters::help_for_metric;
use super::error::{Diagnostic, suggest};
use super::source::Source;
use crate::document::{self, ErrorKind, ReadError, SyntaxError, Table};

/// The tree of a text, and its syntax errors. All spans count from `offset`.
pub(super) fn parse(text: &str, offset: usize) -> (Table, Vec<Diagnostic>) {
    let (tree, mut errors) = document::parse(text, offset);
    if errors.is_empty() {
        return (tree, Vec::new());
    }
    let source = Source::new("", text);
    let mut lines = BTreeSet::new();
    // Further errors on the same line come from the parser's recovery.
    errors.retain(|error| lines.insert(source.line_at(error.span().start - offset)));
    (tree, errors.iter().map(syntax).collect())
}

/// The diagnostic for a text that is not TOML.
pub(super) fn syntax(error: &SyntaxError) -> Diagnostic {
    Diagnostic::error(format!("not valid TOML: {error}")).at(error.span())
}

/// The diagnostic for a value that does not fit its type.
pub(super) fn diagnostic(error: &ReadError) -> Diagnostic {
    let diagnostic = Diagnostic::error(error.kind.to_string()).at(error.span.clone().unwrap_or(0..0));
    // The bound of a metric, such as `throughput.min = "0.8x"`, often fails here, before its name is checked.
    if let ["expect", "run" | "sweep", name @ ..] = &super::paths::keys(&error.path)[..]
        && let Some(help) = help_for_metric(&name.join("."))
    {
        return diagnostic.label("expected the bound of a counter").help(help);
    }
    match &*error.kind {
        ErrorKind::UnknownKey { name, known } => {
            diagnostic.label("not a key of this table").help(suggest(name, "its keys", valid_keys(error, known)))
        }
        ErrorKind::UnknownVariant { name, known } => {
            let is_latency = known.contains(&"log_normal");
            let example = if is_latency { ", in a table such as { constant = \"5ms\" }" } else { "" };
            diagnostic
                .label("not one of the choices")
                .help(suggest(name, "expected one of", known.iter().copied()) + example)
        }
        ErrorKind::MissingKey(name) => missing_key(diagnostic, name),
        ErrorKind::Mismatch { expected, keys: keys @ [first, ..], .. } => diagnostic
            .label(format!("expected {expected}"))
            .help(format!("write it as {{ {first} = ... }}; its keys: `{}`", keys.join("`, `"))),
        ErrorKind::Mismatch { expected, .. } => diagnostic.label(format!("expected {expected}")),
        ErrorKind::TableForArray => {
            diagnostic.label("expected an array").help("write an array of tables with double brackets, as in [[fault]]")
        }
        ErrorKind::NotOneKey => diagnostic.label("the single key selects the kind"),
        ErrorKind::BareVariant => diagnostic
            .label("a bare name")
            .help("write it as a table with one key and its value, such as { constant = \"5ms\" }"),
        ErrorKind::Custom(custom) => Diagnostic { span: diagnostic.span, ..custom.clone() },
    }
}

/// The keys of the table with the unknown key. Serde does not know `enabled` and `extends`, which are removed before.
pub(super) fn valid_keys(error: &ReadError, fields: &[&'static str]) -> Vec<&'static str> {
    let removed = match super::paths::keys(&error.path)[..] {
        ["fault" | "workload", "", _] => Some("enabled"),
        [_] if fields.contains(&"system") => Some("extends"),
        _ => None,
    };
    fields.iter().copied().chain(removed).collect()
}

fn missing_key(diagnostic: Diagnostic, name: &str) -> Diagnostic {
    match name {
        "system" => diagnostic
            .label("expected a table `[system]`")
            .help("specify the system to test: add [system], and below it name = \"primary_backup\""),
        "do" => diagnostic
            .label("this entry does not specify a fault")
            .help("add the fault to inject, for example: do = { crash = \"primary\" }"),
        _ => diagnostic.label(format!("expected `{name} = ...` in this table")),
    }
}
