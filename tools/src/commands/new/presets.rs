//! The presets: complete scenarios for well-known servers, which `dst new scenario` adapts to the host.
//!
//! A `ScenarioFile` would lose the comments and the layout of a preset. So the preset is parsed with the positions of
//! its keys and values, and only those that depend on the host are written anew.

use std::env;
use std::ops::Range;
use std::path::{Path, PathBuf};

use include_dir::{Dir, include_dir};
use serde_json::Value as Json;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::programs::{embedded_text, tomorrow};
use crate::base::text;

static PRESETS: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/template/presets");

/// The server of MySQL, which the preset `mariadb` can also test, but without crashes.
const MYSQL: &str = "mysqld";

/// The position of a key or a value, and the string or boolean that takes its place. Their JSON is also TOML, and
/// always has one line, as a key must.
type Edit = (Range<usize>, Json);

/// The names of the presets.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    PRESETS.files().filter_map(|file| file.path().file_stem()?.to_str())
}

/// The text of a preset for this host, if there is one of this name.
pub(super) fn text(name: &str) -> Option<String> {
    let preset = embedded_text(&PRESETS, name)?;
    let search_path: Vec<PathBuf> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
    Some(adapt(preset, find_server(name, &search_path).as_deref()))
}

/// Finds the server of a preset that has the paths of Debian, if `PATH` leads to another installation, such as one of
/// conda. The other presets look their commands up in `PATH` at each run.
fn find_server(preset: &str, search_path: &[PathBuf]) -> Option<PathBuf> {
    let names: &[&str] = match preset {
        "mariadb" => &["mariadbd", MYSQL],
        "nats" => &["nats-server"],
        "postgres" | "postgres-standby" => &["postgres"],
        _ => &[],
    };
    let mut candidates = search_path.iter().flat_map(|directory| names.iter().map(|name| directory.join(name)));
    let found = candidates.find_map(|path| path.canonicalize().ok())?;
    (!found.starts_with("/usr") || found.starts_with("/usr/local")).then_some(found)
}

/// Sets the date of a preset and, if there is a `server`, the keys that locate it.
fn adapt(preset: &str, server: Option<&Path>) -> String {
    let document = DeValue::Table(DeTable::parse(preset).expect("a preset is valid TOML").into_inner());
    let date = value_at(&document, &["run", "date"]).expect("a preset has a date");
    let mut edits: Vec<Edit> = vec![(date.span(), tomorrow().into())];
    if let Some(server) = server {
        edits.extend(relocation(&document, server));
    }

    // An edit moves the text after it, so the last one comes first.
    edits.sort_by_key(|(span, _)| span.start);
    let mut text = preset.to_owned();
    for (span, value) in edits.into_iter().rev() {
        text.replace_range(span, &value.to_string());
    }
    text
}

/// The edits for the installation that has the executable `server` in a directory such as `bin`.
///
/// A `command` that is a path becomes the server, and the installation takes the place of the host's directory in
/// `files`. Shell lines refer to the server and to its directory by the settings `executable` and `bin`.
fn relocation(preset: &DeValue<'_>, server: &Path) -> Vec<Edit> {
    let bin = server.parent().unwrap_or(server);
    let installation = Json::from(bin.parent().unwrap_or(bin).to_string_lossy());
    let mut edits = Vec::new();

    for (name, path) in [("executable", server), ("bin", bin)] {
        if let Some(setting) = value_at(preset, &["system", "settings", name]) {
            // A setting is a template, in which a literal brace is doubled.
            edits.push((setting.span(), text::quoted(&path.to_string_lossy()).replace('{', "{{").into()));
        }
    }
    for (_, role) in entries_at(preset, &["system", "roles"]) {
        if let Some(command) = role.get("command")
            && command.get_ref().as_str().is_some_and(|command| command.starts_with('/'))
        {
            edits.push((command.span(), server.to_string_lossy().into()));
        }
        for (path, entry) in entries_at(role, &["files"]) {
            if let Some(host) = entry.get("host") {
                edits.extend([(path, installation.clone()), (host.span(), installation.clone())]);
            }
        }
    }
    if server.ends_with(MYSQL) {
        let crashes = value_at(preset, &["swarm", "crashes"]).expect("the preset for MySQL has this key");
        edits.push((crashes.span(), false.into()));
    }
    edits
}

fn value_at<'a, 'i>(table: &'a DeValue<'i>, keys: &[&str]) -> Option<&'a Spanned<DeValue<'i>>> {
    let (first, rest) = keys.split_first()?;
    rest.iter().try_fold(table.get(*first)?, |value, key| value.get_ref().get(*key))
}

/// The values of a nested table, each with the position of its key.
fn entries_at<'a, 'i>(table: &'a DeValue<'i>, keys: &[&str]) -> Vec<(Range<usize>, &'a DeValue<'i>)> {
    let nested = value_at(table, keys).and_then(|value| value.get_ref().as_table());
    nested.into_iter().flatten().map(|(key, value)| (key.span(), value.get_ref())).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_server_of_a_preset_is_the_first_in_the_search_path() {
        let directory = tempfile::tempdir().unwrap();
        let bin = directory.path().canonicalize().unwrap();
        let search_path = [bin.join("empty"), bin.clone()];
        assert_eq!(find_server("mariadb", &search_path), None);
        for name in [MYSQL, "mariadbd"] {
            fs::write(bin.join(name), "").unwrap();
            assert_eq!(find_server("mariadb", &search_path), Some(bin.join(name)));
        }
    }

    #[test]
    fn only_the_date_of_a_preset_changes_for_the_server_of_the_distribution() {
        for name in names() {
            let preset = embedded_text(&PRESETS, name).unwrap();
            let text = adapt(preset, None);
            let changed: Vec<_> = preset.lines().zip(text.lines()).filter(|(old, new)| old != new).collect();
            assert!(matches!(changed[..], [(_, line)] if line.starts_with("date = ")), "{name}: {changed:?}");
        }
    }

    fn relocated(name: &str, server: &str) -> toml::Table {
        let text = adapt(embedded_text(&PRESETS, name).unwrap(), Some(Path::new(server)));
        assert!(!text.contains("/usr/") && text.contains("\n# "), "{text}");
        text.parse().unwrap()
    }

    #[test]
    fn a_preset_follows_an_installation_whatever_its_path() {
        let installation = r#"/my "own" {env}"#;
        for name in ["postgres", "postgres-standby"] {
            let system = &relocated(name, &format!("{installation}/bin/postgres"))["system"];
            assert_eq!(system["settings"]["bin"].as_str(), Some(r#"'/my "own" {{env}/bin'"#));
            assert_eq!(system["roles"]["client"]["files"][installation]["host"].as_str(), Some(installation));
        }
        for (name, server) in [("nats", "nats-server"), ("mariadb", "mariadbd"), ("mariadb", MYSQL)] {
            let path = format!("{installation}/bin/{server}");
            let preset = relocated(name, &path);
            assert_eq!(preset["system"]["roles"]["server"]["command"].as_str(), Some(path.as_str()));
            assert_eq!(preset["swarm"].get("crashes") == Some(&false.into()), server == MYSQL);
        }
    }
}
