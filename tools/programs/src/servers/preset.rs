//! What `dst new scenario` writes for a preset: a short scenario that extends it.
//!
//! The scenario repeats the keys of the preset that a user is likely to change. It is written as text, because a
//! serializer would not produce its dotted keys and trailing comments.

use std::env;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use seedbed::scenario::Draft;
use seedbed::system::Release;
use seedbed_tools::seam::{
    BadScenarios, load_draft,
    presets::{compose, load},
};
use serde_json::json;
use toml::{Table, Value};

use super::command::tomorrow;
use crate::test::sweep::command::TestCommand;
use crate::test::sweep::output::Simulator;
use crate::test::sweep::suite::Settings;

/// The servers of MariaDB and of MySQL. The preset `mariadb` can test both.
const MARIADB: &str = "mariadbd";
const MYSQL: &str = "mysqld";

/// The virtual time in which a server must print its version.
const TIME_FOR_VERSION: Duration = Duration::from_secs(60);

/// The text of a scenario that extends a preset. It has no path of this host, so that it can move to another.
pub(super) fn scenario(name: &str, simulator: Simulator<'_>) -> Result<String> {
    let search_path: Vec<PathBuf> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
    let mut text = scenario_for_host(name, &search_path)?;
    if load(name)?.plan(0).map_err(BadScenarios::from)?.expect.known.iter().any(|known| known.avoid.is_some()) {
        let release = installed_release(&compose(&text), simulator).map_or("all".to_owned(), |it| it.to_string());
        let comment = "Leaves out the causes of its known bugs. The summary of a sweep lists them.";
        text += &format!("\n[expect]\n{} # {comment}\n", assignment("avoid_known", &release));
    }
    Ok(text)
}

/// Asks the executables of a scenario for their versions, until one names a software among its `releases`. Returns
/// `None` if the server is not installed, or if it is no executable, like a server in Java.
fn installed_release(draft: &Draft, simulator: Simulator<'_>) -> Option<Release> {
    let loaded = load_draft(draft, simulator.registry).ok()?;
    let settings = Settings::new(TIME_FOR_VERSION).ok()?;
    let params = loaded.scenario.plan(0).ok()?.system_params();
    let names = params.get("releases")?.as_table()?;
    loaded.entry.description.executables.iter().find_map(|executable| {
        let words = vec![executable.prepare().ok()?.display().to_string(), "--version".to_owned()];
        let lines = TestCommand { words }.output(&settings, simulator).ok()?;
        // Standard error is among these lines, and may begin with a warning.
        lines.iter().find_map(|line| release_in(line, names.keys()))
    })
}

/// The release in the output of `--version`, whose first line must have one of these names.
fn release_in<'a>(output: &str, mut names: impl Iterator<Item = &'a String>) -> Option<Release> {
    let line = output.lines().next()?.to_lowercase();
    // The line may begin with the path of the executable, which can have any name and any number.
    let line = if line.starts_with('/') { line.split_at(line.split(' ').next()?.rfind('/')?).1 } else { &line };
    let name = names.find(|name| line.contains(*name))?;
    let version = line.split(|c: char| !c.is_ascii_digit() && c != '.').find(|word| word.contains('.'))?;
    format!("{name} {version}").parse().ok()
}

/// The name of a preset's server on a host with this search path.
fn server_name<'a>(usual: &'a str, search_path: &[PathBuf]) -> &'a str {
    if usual != MARIADB {
        return usual;
    }
    let server_in = |directory: &PathBuf| [MARIADB, MYSQL].into_iter().find(|name| directory.join(name).exists());
    search_path.iter().find_map(server_in).unwrap_or(usual)
}

/// As [`scenario`], for a host with this search path.
fn scenario_for_host(name: &str, search_path: &[PathBuf]) -> Result<String> {
    let preset: Table = load(name)?.source().parse()?;
    let mut lines = release_lines(&preset["system"], search_path);
    lines.extend(configuration_lines(&preset["system"]));
    let system: String = lines.into_iter().map(|line| line + "\n").collect();
    let date = tomorrow();

    Ok(format!(
        r#"extends = "{name}" # `dst new preset {name}` writes out all of it.

[system] # The release to test. A command is a path, or is looked up in PATH.
{system}
[swarm] # Each run injects a different mix of faults. A [[fault]] adds one of your own.
#crashes = false

[run]
date = "{date}" # TLS certificates must be valid on this day.
"#
    ))
}

/// The lines of a preset's table `[system]` that a user edits to test another release of the server.
fn release_lines(system: &Value, search_path: &[PathBuf]) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(candidates) = system.get("installation") {
        lines.push(format!("installation = {candidates}"));
    }

    // Shell lines refer to the server by this setting.
    if let Some(executable) = setting(system, "executable") {
        lines.push(assignment("settings.executable", server_name(executable, search_path)));
    }
    if let Some(roles) = system.get("roles").and_then(Value::as_table) {
        for (role, table) in roles {
            let Some(command) = table.get("command").and_then(Value::as_str) else { continue };
            let is_server = role != "client" && command != "sh";
            if is_server {
                lines.push(assignment(&format!("roles.{role}.command"), server_name(command, search_path)));
            }
        }
    }

    if let Some(classpath) = setting(system, "classpath") {
        lines.push(assignment("settings.classpath", classpath));
        let example = r#"#roles.server.files."/jars".host = "lib""#;
        lines.push(format!("{example} # Mounts the files of another release for the class path."));
    }
    lines
}

/// The lines of a preset's table `[system]` that a user edits to configure the server.
fn configuration_lines(system: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(config) = setting(system, "config") {
        let comment = r#" # Lines of the server's configuration, or { include = "my.conf" }."#;
        lines.push(assignment("settings.config", config) + comment);
    }
    for key in ["user", "password"] {
        if let Some(value) = setting(system, key) {
            lines.push(assignment(&format!("settings.{key}"), value));
        }
    }
    lines
}

/// The value of `settings.KEY` in a table `[system]`, if it is a string.
fn setting<'a>(system: &'a Value, key: &str) -> Option<&'a str> {
    system.get("settings")?.get(key)?.as_str()
}

/// The line `key = "value"`. The value is quoted as in JSON, which is valid TOML and never takes several lines.
fn assignment(key: &str, value: &str) -> String {
    format!("{key} = {}", json!(value))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use seedbed::Scenario;
    use seedbed_tools::seam::presets::presets;

    use super::*;

    #[test]
    fn the_server_of_a_preset_is_the_first_in_the_search_path() {
        let directory = tempfile::tempdir().unwrap();
        let bin = directory.path().canonicalize().unwrap();
        let search_path = [bin.join("empty"), bin.clone()];
        assert_eq!(server_name(MARIADB, &search_path), MARIADB);

        // MySQL is chosen while it is the only server. Once the directory has both, MariaDB is preferred.
        for name in [MYSQL, MARIADB] {
            fs::write(bin.join(name), "").unwrap();
            assert_eq!(
                composed_scenario("mariadb", &search_path)["system"]["roles"]["server"]["command"].as_str(),
                Some(name)
            );
        }
    }

    #[test]
    fn a_release_is_read_from_the_first_line_of_a_version() {
        let names = ["etcd", "mariadb", "mysql", "nats", "postgres", "redis", "valkey"].map(str::to_owned);
        for (output, expected) in [
            ("etcd Version: 3.4.23\nGo Version: go1.19.8\n", Some("etcd 3.4.23")),
            ("Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64\n", Some("redis 7.0.15")),
            ("nats-server: v2.9.10\n", Some("nats 2.9.10")),
            ("postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)\n", Some("postgres 15.18")),
            (
                "/opt/mysql-5.7/mariadbd  Ver 10.11.19-MariaDB-0+deb12u1 for debian-linux-gnu\n",
                Some("mariadb 10.11.19"),
            ),
            ("Python 3.11.2\n", None),
            ("", None),
        ] {
            let release = release_in(output, names.iter()).map(|release| release.to_string());
            assert_eq!(release.as_deref(), expected, "{output}");
        }
    }

    /// The scenario that is written for a preset, merged with that preset.
    fn composed_scenario(name: &str, search_path: &[PathBuf]) -> Table {
        let text = scenario_for_host(name, search_path).unwrap();
        assert!(text.lines().count() <= 15, "{text}");
        Scenario::of(&compose(&text)).unwrap_or_else(|error| panic!("{error}")).source().parse().unwrap()
    }

    #[test]
    fn only_the_date_of_a_preset_changes_for_the_server_of_the_distribution() {
        for name in presets().names() {
            let mut preset = load(name).unwrap().source().parse::<Table>().unwrap();
            let mut new = composed_scenario(name, &[]);
            let date = |scenario: &mut Table| scenario["run"].as_table_mut().unwrap().remove("date");
            assert_ne!(date(&mut preset), date(&mut new));
            assert_eq!(preset, new);
        }
    }
}
