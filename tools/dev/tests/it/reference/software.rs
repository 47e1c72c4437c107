//! Generates the book's page `software.md` from `.ci/software.toml`, and checks that this file lists all presets and
//! example scenarios.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use seedbed::Scenario;
use seedbed::scenario::Draft;
use serde::Deserialize;
use toml::{Table, Value};

use super::{code_list, sentence, table};
use crate::{files, root};

/// The parts of `.ci/software.toml` that the page shows, or that are checked here.
#[derive(Deserialize)]
struct Software {
    preset: Table,
    example: BTreeMap<String, Example>,
    restart: BTreeMap<String, Restart>,
}

/// A group of example scenarios. All paths are relative to the directory `scenarios`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Example {
    /// The number of seeds with which CI sweeps each file or directory.
    seeds: BTreeMap<String, u64>,
    servers: Rows,
    runtimes: Rows,
}

/// A scenario in [`RESTARTS`], which only a further step of CI runs.
#[derive(Deserialize)]
struct Restart {
    title: String,
}

const RESTARTS: &str = "servers/restarts";

/// Each piece of software, with the scenario that shows it.
type Rows = BTreeMap<String, String>;

fn software() -> Software {
    toml::from_str(&fs::read_to_string(root().join(".ci/software.toml")).unwrap()).unwrap()
}

pub(super) fn generate() -> String {
    let software = software();
    let presets = software.preset.keys().map(|name| {
        let preset = read(&scenario_path(&format!("presets/{name}.toml")));
        let packages = preset["system"]["packages"].as_array().unwrap().iter().filter_map(Value::as_str);
        [format!("`{name}`"), code_list(packages), description(&preset)]
    });

    let mut page = format!("### Presets\n\n{}", table(["Preset", "Packages", "Description"], presets));
    page += &section("Servers and databases", software.example.values().flat_map(|example| &example.servers).collect());
    page +=
        &section("Languages and runtimes", software.example.values().flat_map(|example| &example.runtimes).collect());
    page += &section("Further software", restarts().iter().collect());
    page
}

fn restarts() -> Rows {
    let entries = software().restart.into_iter();
    entries.map(|(name, restart)| (restart.title, format!("{RESTARTS}/{name}.toml"))).collect()
}

fn section(heading: &str, mut rows: Vec<(&String, &String)>) -> String {
    rows.sort_by_key(|(name, _)| name.to_lowercase());
    let rows = rows
        .into_iter()
        .map(|(name, file)| [name.clone(), format!("`{file}`"), description(&read(&scenario_path(file)))]);
    format!("### {heading}\n\n{}", table(["Software", "Scenario", "Description of the scenario"], rows))
}

fn scenario_path(path: &str) -> PathBuf {
    root().join("scenarios").join(path)
}

fn all_examples() -> Vec<PathBuf> {
    let mut examples = ["apps", "servers"].map(|directory| files(&scenario_path(directory), "toml")).concat();
    // The executables in `apps/real` are our own, and the tests of the real back end sweep them.
    examples.retain(|file| !file.starts_with(scenario_path(RESTARTS)) && !file.starts_with(scenario_path("apps/real")));
    examples
}

/// Reads a scenario, and merges it with the files that it extends.
fn read(file: &Path) -> Table {
    Scenario::of(&Draft::load(file, seedbed_tools::presets())).unwrap().source().parse().unwrap()
}

fn description(scenario: &Table) -> String {
    sentence(scenario["description"].as_str().unwrap())
}

/// The `command` of each role of a scenario.
fn commands(file: PathBuf) -> Vec<String> {
    let scenario = read(&file);
    let Some(Value::Table(roles)) = scenario["system"].get("roles") else { return Vec::new() };
    roles.values().filter_map(|role| role.get("command").and_then(Value::as_str)).map(str::to_owned).collect()
}

#[test]
fn every_command_of_an_example_has_a_row() {
    let examples = software().example;
    let shown = examples.values().flat_map(|example| example.servers.values().chain(example.runtimes.values()));
    let listed: BTreeSet<String> = shown.map(|file| scenario_path(file)).flat_map(commands).collect();
    for command in all_examples().into_iter().flat_map(commands) {
        assert!(listed.contains(&command), "add a row for `{command}` to .ci/software.toml");
    }
}

#[test]
fn every_preset_has_a_row() {
    let listed: BTreeSet<String> = software().preset.keys().cloned().collect();
    assert_eq!(listed, seedbed_tools::presets().names().map(str::to_owned).collect());
}

#[test]
fn every_restart_has_a_row() {
    let listed: BTreeSet<PathBuf> = restarts().values().map(|file| scenario_path(file)).collect();
    let mut found = files(&scenario_path(RESTARTS), "toml");
    found.retain(|file| !file.ends_with("common/base.toml"));
    assert_eq!(listed, BTreeSet::from_iter(found));
}

#[test]
fn every_example_is_swept() {
    let examples = software().example;
    let swept: Vec<PathBuf> =
        examples.values().flat_map(|example| example.seeds.keys()).map(|path| scenario_path(path)).collect();

    // The published failures have tests of their own, so it is enough that the source of those tests names them.
    let tests = include_str!("../programs/published.rs");
    for file in all_examples() {
        let name = file.file_stem().unwrap().to_str().unwrap();
        let uses = [format!("published/{name}\""), format!("etcd_bug(\"{}\")", name.trim_start_matches("etcd-"))];
        let has_test = uses.iter().any(|text| tests.contains(text));
        let is_listed = swept.iter().any(|path| file.starts_with(path));
        assert!(has_test || is_listed, "add {} to .ci/software.toml", file.display());
    }
}
