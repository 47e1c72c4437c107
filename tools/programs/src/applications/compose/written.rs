//! The texts of a Compose file as its author has written them, with references in place of the values of variables.
//!
//! Those values may be secrets, and a scenario is meant to be committed. So Compose prints the file a second time,
//! without interpolation, and the arguments, variables, health checks and configuration texts are taken from there.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use program_systems::environment::interpolation::{IfUnset, Piece, expand, pieces};
use program_systems::environment::{EnvFile, Outside};
use serde::Deserialize;
use serde_json::Value;

use super::names::host_path;

/// The keys whose values name a part of the cluster. A scenario must have these before it runs.
const FIXED_KEYS: [&str; 9] =
    ["image", "user", "working_dir", "hostname", "container_name", "ports", "expose", "volumes", "tmpfs"];

/// The output of `docker compose config --no-interpolate`, in which keys may still have their short forms.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Uninterpolated {
    pub services: BTreeMap<String, BTreeMap<String, Value>>,
    pub configs: BTreeMap<String, BTreeMap<String, Value>>,
}

/// The texts of a service in the syntax of Compose, in which `$$` stands for `$`.
#[derive(Clone, Default)]
pub(super) struct Written {
    pub entrypoint: Option<Vec<String>>,
    pub command: Option<Vec<String>>,
    /// A variable without a text takes its value from the environment.
    pub environment: BTreeMap<String, Option<String>>,
    pub env_files: Vec<EnvFile>,
    /// The key `test` of the health check.
    pub health_check: Vec<String>,
    /// The keys that have a reference, but cannot keep it.
    pub fixed: Vec<&'static str>,
}

impl Written {
    /// Reads the keys of a service. `entrypoint` and `command` are the words that Compose has made of these two, and
    /// `outside` has the present values of the variables.
    pub(super) fn new(
        keys: &BTreeMap<String, Value>,
        [entrypoint, command]: [&Option<Vec<String>>; 2],
        outside: &Outside,
    ) -> Written {
        let get = |key: &str| keys.get(key).unwrap_or(&Value::Null);
        let words = |key: &str, of_compose: &Option<Vec<String>>| match get(key) {
            Value::String(line) if has_reference(line) => Some(split(line, outside)),
            Value::Array(words) => Some(words.iter().map(text_of).collect()),
            _ => of_compose.as_ref().map(|words| words.iter().map(|word| literal(word)).collect()),
        };
        let health_check = match &get("healthcheck")["test"] {
            Value::String(line) => vec!["CMD-SHELL".to_owned(), line.clone()],
            words => list(words).map(text_of).collect(),
        };
        let mut written = Written {
            entrypoint: words("entrypoint", entrypoint),
            command: words("command", command),
            environment: environment_of(get("environment")),
            env_files: list(get("env_file")).map(|entry| env_file_of(entry, outside)).collect(),
            health_check,
            fixed: FIXED_KEYS.into_iter().filter(|key| has_reference(&get(key).to_string())).collect(),
        };
        let mut words =
            written.entrypoint.iter().flat_map(|entrypoint| entrypoint.iter().chain(written.command.iter().flatten()));
        if words.next().is_some_and(|executable| has_reference(executable)) {
            written.fixed.push("entrypoint");
        }
        written
    }
}

/// The spelling of a text that has no references.
pub(super) fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

fn has_reference(text: &str) -> bool {
    pieces(text).unwrap_or_default().iter().any(|piece| matches!(piece, Piece::Reference(_)))
}

/// The elements of a key that is a list or a single value.
fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter().filter(|value| !value.is_null())
}

/// The text of a string, a number or a boolean.
fn text_of(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn environment_of(value: &Value) -> BTreeMap<String, Option<String>> {
    if let Some(table) = value.as_object() {
        return table.iter().map(|(name, value)| (name.clone(), (!value.is_null()).then(|| text_of(value)))).collect();
    }
    let entry = |text: String| match text.split_once('=') {
        Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
        None => (text, None),
    };
    list(value).map(text_of).map(entry).collect()
}

fn env_file_of(entry: &Value, outside: &Outside) -> EnvFile {
    let written = text_of(entry.get("path").unwrap_or(entry));
    let value = |text: &str| expand(text, &|name| outside.get(name), IfUnset::Empty).unwrap_or_default();
    let mut path = PathBuf::from(value(&written));
    // Compose has taken `${HOME}/file` for a relative path, and has put its directory before it.
    if let Some(start) = written.find("/$")
        && Path::new(&value(&written[start + 1..])).is_absolute()
    {
        path = value(&written[start + 1..]).into();
    }

    let path = host_path(&path);
    match (entry["required"] == false, entry["format"] == "raw") {
        (false, false) => EnvFile::Path(path),
        (optional, raw) => EnvFile::Table { path, optional, raw },
    }
}

/// The words of a command that is one string, which Compose splits like a shell.
fn split(line: &str, outside: &Outside) -> Vec<String> {
    // A reference may contain spaces and quotes, so the split sees only its number, between two marks.
    const MARK: char = '\u{e000}';
    let mut references = Vec::new();
    let mut marked = String::new();
    for piece in pieces(line).unwrap_or_default() {
        match piece {
            Piece::Text(text) => marked += &literal(text),
            Piece::Reference(reference) => {
                // A default that is several words or none, as in `${OPTIONS:-}`, cannot be one argument.
                let present = reference.value(&|name| outside.get(name), IfUnset::Empty).unwrap_or_default();
                let default = reference.value(&|_| None, IfUnset::Fail);
                let is_list = present.is_empty() || present.contains(char::is_whitespace);
                if is_list && default.as_ref() == Ok(&present) {
                    marked += &literal(&present);
                } else {
                    marked += &format!("{MARK}{}{MARK}", references.len());
                    references.push(reference.to_string());
                }
            }
        }
    }
    let restore = |word: String| {
        let numbered = references.iter().enumerate();
        numbered.fold(word, |word, (number, reference)| word.replace(&format!("{MARK}{number}{MARK}"), reference))
    };
    shlex::split(&marked).unwrap_or_default().into_iter().map(restore).collect()
}
