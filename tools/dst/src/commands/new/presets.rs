//! What `dst new` writes for a preset: a short scenario that extends it, or a copy of its files.

use std::env;
use std::path::{Path, PathBuf};

use anyhow::Result;
use seedbed::Scenario;
use seedbed::scenario::{Draft, Presets, Source};
use serde_json::json;
use toml::{Table, Value};

use super::programs::tomorrow;
use crate::base::exit::BadScenarios;

use crate::catalog::presets::presets;

/// The servers of MariaDB and of MySQL. The preset `mariadb` can test both.
const MARIADB: &str = "mariadbd";
const MYSQL: &str = "mysqld";

/// A scenario that only extends a preset.
fn load(name: &str) -> Result<Scenario> {
    let source = Source::new("scenario", &format!("extends = {}", json!(name)));
    Ok(Scenario::of(&Draft::compose(source, Path::new(""), presets())).map_err(BadScenarios::from)?)
}

/// The relative path and the text of a preset, and of each file that it names.
pub(super) fn files(name: &str) -> Result<Vec<(PathBuf, Vec<u8>)>> {
    let file =
        |it: &Source| Some((Path::new(it.path()).strip_prefix(Presets::DIRECTORY).ok()?.into(), it.text().into()));
    Ok(load(name)?.draft().source().files().iter().filter_map(file).collect())
}

/// The text of a scenario that extends a preset. It has no path of this host, so that it can move to another.
pub(super) fn scenario(name: &str) -> Result<String> {
    let search_path: Vec<PathBuf> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
    extension(name, &search_path)
}

/// The name of a preset's server on a host with this search path.
fn server_name<'a>(usual: &'a str, search_path: &[PathBuf]) -> &'a str {
    if usual != MARIADB {
        return usual;
    }
    let server_in = |directory: &PathBuf| [MARIADB, MYSQL].into_iter().find(|name| directory.join(name).exists());
    search_path.iter().find_map(server_in).unwrap_or(usual)
}

/// The text of a scenario that repeats those keys of a preset that a user is likely to change.
///
/// Values are written as JSON, which is also TOML, and always has one line.
fn extension(name: &str, search_path: &[PathBuf]) -> Result<String> {
    let preset: Table = load(name)?.source().parse()?;
    let system = &preset["system"];
    let setting = |key: &str| system.get("settings")?.get(key)?.as_str();

    let mut keys = String::new();
    if let Some(candidates) = system.get("installation") {
        keys += &format!("installation = {candidates}\n");
    }
    // Shell lines refer to the server by this setting.
    if let Some(usual) = setting("executable") {
        keys += &format!("settings.executable = {}\n", json!(server_name(usual, search_path)));
    }
    for (role, table) in entries(system, "roles") {
        if let Some(usual) = table.get("command").and_then(Value::as_str).filter(|it| role != "client" && *it != "sh") {
            keys += &format!("roles.{role}.command = {}\n", json!(server_name(usual, search_path)));
        }
    }
    if let Some(classpath) = setting("classpath") {
        keys += &format!("settings.classpath = {}\n", json!(classpath));
        keys +=
            "#roles.server.files.\"/jars\".host = \"lib\" # Mounts the files of another release for the class path.\n";
    }
    if let Some(config) = setting("config") {
        keys += &format!(
            "settings.config = {} # Lines of the server's configuration, or {{ include = \"my.conf\" }}.\n",
            json!(config)
        );
    }
    for key in ["user", "password"] {
        keys.extend(setting(key).map(|usual| format!("settings.{key} = {}\n", json!(usual))));
    }

    Ok(format!(
        "extends = \"{name}\" # `dst new preset {name}` writes out all of it.\n\n\
         [system] # The release to test. A command is a path, or is looked up in PATH.\n{keys}\n\
         [swarm] # Each run injects a different mix of faults. A [[fault]] adds one of your own.\n\
         #crashes = false\n\n\
         [run]\ndate = \"{}\" # TLS certificates must be valid on this day.\n",
        tomorrow()
    ))
}

/// The entries of a nested table.
fn entries<'a>(table: &'a Value, key: &str) -> impl Iterator<Item = (&'a String, &'a Value)> {
    table.get(key).and_then(Value::as_table).into_iter().flatten()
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
        assert_eq!(server_name(MARIADB, &search_path), MARIADB);
        for name in [MYSQL, MARIADB] {
            fs::write(bin.join(name), "").unwrap();
            assert_eq!(whole("mariadb", &search_path)["system"]["roles"]["server"]["command"].as_str(), Some(name));
        }
    }

    /// The whole scenario that is written for a server.
    fn whole(name: &str, search_path: &[PathBuf]) -> Table {
        let text = extension(name, search_path).unwrap();
        assert!(text.lines().count() <= 15, "{text}");
        let draft = Draft::compose(Source::new("first.toml", &text), Path::new(""), presets());
        Scenario::of(&draft).unwrap_or_else(|error| panic!("{error}")).source().parse().unwrap()
    }

    #[test]
    fn only_the_date_of_a_preset_changes_for_the_server_of_the_distribution() {
        for name in presets().names() {
            let mut preset = load(name).unwrap().source().parse::<Table>().unwrap();
            let mut new = whole(name, &[]);
            let date = |scenario: &mut Table| scenario["run"].as_table_mut().unwrap().remove("date");
            assert_ne!(date(&mut preset), date(&mut new));
            assert_eq!(preset, new);
        }
    }
}
