//! Finds those variables that Cargo sets for a test whose values must not be saved in its scenario.
//!
//! Besides its own variables, Cargo sets those of the table `[env]` in its configuration, and those that build scripts
//! print. Projects use both to pass on a token from an ignored file or from the environment.

use std::collections::BTreeSet;
use std::path::Path;
use std::{env, fs};

use program_systems::environment::{Variables, dotenv};
use seedbed_tools::seam::private;

/// The beginnings of the names with which Cargo and rustup describe the build.
const STANDARD: [&str; 7] =
    ["CARGO", "OUT_DIR", "LD_LIBRARY_PATH", "PATH", "RUSTUP_", "RUST_RECURSION_COUNT", "SSL_CERT_"];

/// As in a trace, shorter values are not secrets.
const SHORTEST: usize = 6;

/// Removes and returns the variables whose values the user has in the environment, or in a private `.env` or
/// configuration of Cargo. `package` is the directory of the test.
pub(super) fn take_private(variables: &mut Variables, package: &Path) -> Variables {
    let is_custom = |name: &str| !STANDARD.iter().any(|start| name.starts_with(start));
    let is_candidate = |name: &String, value: &String| is_custom(name) && value.len() >= SHORTEST;
    if !variables.iter().any(|(name, value)| is_candidate(name, value)) {
        return Variables::new();
    }

    let mut values = BTreeSet::new();
    for (name, value) in env::vars_os() {
        if is_custom(&name.to_string_lossy()) && name != "PWD" {
            values.extend(value.into_string());
        }
    }
    let cargo_home = variables.get("CARGO_HOME").map(|home| Path::new(home).join("config.toml"));
    let configurations = package.ancestors().map(|directory| directory.join(".cargo/config.toml")).chain(cargo_home);
    for text in configurations.filter_map(|file| read_unless_published(&file)) {
        values.extend(values_in_configuration(&text));
    }
    for text in package.ancestors().filter_map(|directory| read_unless_published(&directory.join(".env"))) {
        values.extend(dotenv::parse(&text, &|_| None).unwrap_or_default().into_values());
    }
    variables.extract_if(.., |name, value| is_candidate(name, value) && values.contains(value)).collect()
}

fn read_unless_published(file: &Path) -> Option<String> {
    fs::read_to_string(file).ok().filter(|_| !private::is_published(file))
}

/// The values in the table `[env]`, each of which is a string or a table with `value`.
fn values_in_configuration(text: &str) -> Vec<String> {
    let configuration: toml::Table = text.parse().unwrap_or_default();
    let entries = configuration.get("env").and_then(toml::Value::as_table).into_iter().flat_map(toml::Table::values);
    entries.filter_map(|entry| Some(entry.get("value").unwrap_or(entry).as_str()?.to_owned())).collect()
}
