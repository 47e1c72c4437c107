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
use crate::base::text;
use crate::catalog::presets::presets;

/// The server of MySQL, which the preset `mariadb` can also test.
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

/// The text of a scenario that extends a preset on this host.
pub(super) fn scenario(name: &str) -> Result<String> {
    let search_path: Vec<PathBuf> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
    extension(name, find_server(name, &search_path).as_deref())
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

/// The text of a scenario that repeats those keys of a preset that a user is likely to change. If there is a `server`,
/// in a directory such as `bin`, the keys locate its installation.
///
/// Strings are written as JSON, which is also TOML, and always has one line.
fn extension(name: &str, server: Option<&Path>) -> Result<String> {
    let preset: Table = load(name)?.source().parse()?;
    let (system, bin) = (&preset["system"], server.and_then(Path::parent));
    let setting = |key: &str| system.get("settings")?.get(key)?.as_str();
    let (mut omitted, mut keys) = (String::new(), String::new());

    // Shell lines refer to the server and to its directory by these settings.
    for (key, path) in [("executable", server), ("bin", bin)] {
        // A setting is a template, in which a literal brace is doubled.
        let path = path.map(|path| text::quoted(&path.to_string_lossy()).replace('{', "{{"));
        keys.extend(
            setting(key).map(|usual| format!("settings.{key} = {}\n", json!(path.as_deref().unwrap_or(usual)))),
        );
    }
    for (role, table) in entries(system, "roles") {
        if let Some(usual) = table.get("command").and_then(Value::as_str).filter(|it| role != "client" && *it != "sh") {
            let command = server.filter(|_| usual.starts_with('/')).map_or(usual.into(), Path::to_string_lossy);
            keys += &format!("roles.{role}.command = {}\n", json!(command));
        }
        // The installation takes the place of the distribution's directory.
        let Some(installation) = bin.map(|bin| json!(bin.parent().unwrap_or(bin).to_string_lossy())) else { continue };
        for (path, _) in entries(table, "files").filter(|(_, entry)| entry.get("host").is_some()) {
            omitted += &format!(", '-system.roles.{role}.files.{}'", json!(path));
            keys += &format!("roles.{role}.files.{installation}.host = {installation}\n");
        }
    }
    if let Some(classpath) = setting("classpath") {
        keys += &format!("settings.classpath = {}\n", json!(classpath));
        keys +=
            "#roles.server.files.\"/jars\".host = \"lib\" # Mounts the files of another release for the class path.\n";
    }
    if let Some(config) = setting("config") {
        keys += &format!("settings.config = {} # Further lines for the server's configuration file.\n", json!(config));
    }

    let extends = if omitted.is_empty() { json!(name).to_string() } else { format!("[{}{omitted}]", json!(name)) };
    Ok(format!(
        "extends = {extends} # `dst new preset {name}` writes out all of it.\n\n\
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
        assert_eq!(find_server("mariadb", &search_path), None);
        for name in [MYSQL, "mariadbd"] {
            fs::write(bin.join(name), "").unwrap();
            assert_eq!(find_server("mariadb", &search_path), Some(bin.join(name)));
        }
    }

    /// The whole scenario that is written for a server.
    fn whole(name: &str, server: Option<&str>) -> Table {
        let text = extension(name, server.map(Path::new)).unwrap();
        assert!(text.lines().count() <= 15, "{text}");
        let draft = Draft::compose(Source::new("first.toml", &text), Path::new(""), presets());
        Scenario::of(&draft).unwrap_or_else(|error| panic!("{error}")).source().parse().unwrap()
    }

    #[test]
    fn only_the_date_of_a_preset_changes_for_the_server_of_the_distribution() {
        for name in presets().names() {
            let (mut preset, mut new) = (load(name).unwrap().source().parse::<Table>().unwrap(), whole(name, None));
            let date = |scenario: &mut Table| scenario["run"].as_table_mut().unwrap().remove("date");
            assert_ne!(date(&mut preset), date(&mut new));
            assert_eq!(preset, new);
        }
    }

    fn relocated(name: &str, server: &str) -> Table {
        let scenario = whole(name, Some(server));
        assert!(!scenario.to_string().contains("\"/usr/"), "{scenario}");
        scenario
    }

    #[test]
    fn a_preset_follows_an_installation_whatever_its_path() {
        let installation = r#"/my "own" {env}"#;
        for name in ["postgres", "postgres-standby"] {
            let system = &relocated(name, &format!("{installation}/bin/postgres"))["system"];
            assert_eq!(system["settings"]["bin"].as_str(), Some(r#"'/my "own" {{env}/bin'"#));
            assert_eq!(system["roles"]["server"]["files"][installation]["host"].as_str(), Some(installation));
        }
        for (name, server) in [("nats", "nats-server"), ("mariadb", "mariadbd"), ("mariadb", MYSQL)] {
            let path = format!("{installation}/bin/{server}");
            let preset = relocated(name, &path);
            assert_eq!(preset["system"]["roles"]["server"]["command"].as_str(), Some(path.as_str()));
        }
    }
}
