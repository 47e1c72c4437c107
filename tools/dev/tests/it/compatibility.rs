//! Files and scripts that were written for release 0.1 still work.
//!
//! `tests/releases/0.1` holds scenarios, saved runs and JSON outputs of that release, and lists of its stable keys and
//! flags. If a test here fails, the change is incompatible. Digests and other values may change, so only the names and
//! the types of JSON fields are compared.
//!
//! `.ci/run record` leaves these files alone. Before a release, add what is new to the outputs and the lists:
//!
//! ```sh
//! DST_RECORD_RELEASE=1 cargo test --package seedbed-dst --test it compatibility::
//! ```
//!
//! Each test still compares before it writes, so this cannot hide an incompatible change.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

use e2e::{Exit, Project, run};
use serde_json::{Value, json};

use crate::{DST_PROGRAMS, files, root};

/// The JSON objects whose keys are data, such as the names of the counters that a run has used.
const MAPS: [&str; 6] = ["counters", "draws", "excuses", "recovery", "shares", "sometimes"];

fn release() -> PathBuf {
    root().join("tools/dev/tests/releases/0.1")
}

fn read(file: PathBuf) -> String {
    fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// Replaces a file of the release, if the environment asks for that.
fn record(file: &str, text: &str) {
    if env::var_os("DST_RECORD_RELEASE").is_some() {
        fs::write(release().join(file), text).unwrap();
    }
}

fn record_list(file: &str, entries: &BTreeSet<String>) {
    record(file, &String::from_iter(entries.iter().map(|entry| format!("{entry}\n"))));
}

/// Copies the files of the release, since some commands write beside them.
fn project() -> Project {
    let project = Project::new(DST_PROGRAMS);
    run(Command::new("cp").arg("-R").arg(release().join(".")).arg(project.directory())).expect_success();
    project
}

fn objects(lines: &str) -> Vec<Value> {
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Lists the paths of the fields of `old` that `new` lacks, or that have another type in it.
fn broken_fields(old: &Value, new: &Value, path: &str) -> Vec<String> {
    match (old, new) {
        // An optional field can be null in one run and not in another.
        (Value::Null, _) | (_, Value::Null) => Vec::new(),
        (Value::Object(old), Value::Object(new)) => {
            let is_map = MAPS.iter().any(|name| path.ends_with(&format!(".{name}")));
            let mut broken = Vec::new();
            for (name, old_field) in old {
                let path = format!("{path}.{name}");
                match new.get(name) {
                    Some(new_field) => broken.extend(broken_fields(old_field, new_field, &path)),
                    None if is_map => {}
                    None => broken.push(path),
                }
            }
            broken
        }
        (Value::Array(old), Value::Array(new)) => {
            // The elements depend on the run, so each old one is compared with the most similar new one.
            let mut broken = Vec::new();
            for old_element in old {
                let comparisons = new.iter().map(|new_element| broken_fields(old_element, new_element, path));
                broken.extend(comparisons.min_by_key(Vec::len).unwrap_or_default());
            }
            broken
        }
        _ if std::mem::discriminant(old) == std::mem::discriminant(new) => Vec::new(),
        _ => vec![path.to_owned()],
    }
}

/// Lists the stable entries on a generated page of the reference, each as `HEADING: NAME`. The first group of
/// `pattern` is the name in a line.
fn stable_entries(page: &str, pattern: &str) -> BTreeSet<String> {
    let pattern = regex_lite::Regex::new(pattern).unwrap();
    let mut entries = BTreeSet::new();
    let mut heading = String::new();
    for line in read(root().join("tools/book/reference").join(page)).lines() {
        if line.starts_with("##") {
            heading = line.trim_start_matches(['#', ' ']).replace('`', "");
        }
        if let Some(found) = pattern.captures(line)
            && !line.to_lowercase().contains("(unstable)")
        {
            entries.insert(format!("{heading}: {}", &found[1]));
        }
    }
    entries
}

#[test]
fn the_scenarios_are_still_valid() {
    Project::at(release(), DST_PROGRAMS).dst("check scenarios").expect(Exit::Passed);
}

#[test]
fn the_saved_runs_still_load_and_run() {
    let project = project();
    let saved_runs = files(&project.path("saved"), "toml");
    assert_eq!(saved_runs.len(), 4);
    for saved in saved_runs {
        let ended = project.dst(&format!("replay {} --json", saved.display()));
        assert!(ended.json().iter().any(|object| object["type"] == "run"), "{ended}");
    }
}

#[test]
fn the_json_outputs_keep_their_fields() {
    let project = project();
    for line in read(release().join("commands.txt")).lines() {
        let (name, arguments) = line.split_once(": dst ").unwrap();
        let old = objects(&read(release().join(format!("outputs/{name}.jsonl"))));
        assert!(!old.is_empty(), "{name}");

        let ended = project.dst(arguments);
        let new = ended.json();
        for old_object in old {
            let kind = old_object["type"].as_str().unwrap();
            let of_kind: Vec<&Value> = new.iter().filter(|object| object["type"] == kind).collect();
            assert!(!of_kind.is_empty(), "`dst {arguments}` prints no `{kind}`: {ended}");
            let broken = broken_fields(&json!([old_object]), &json!(of_kind), kind);
            assert!(broken.is_empty(), "`dst {arguments}` has lost or changed {broken:?}");
        }

        // The repository must not contain the directories of this host.
        let portable = ended.out.replace(project.directory().to_str().unwrap(), ".");
        let portable = portable.replace(e2e::store().to_str().unwrap(), "store");
        record(&format!("outputs/{name}.jsonl"), &portable);
    }
}

#[test]
fn every_stable_key_still_exists() {
    let current = stable_entries("keys.md", r"^\| `([^`]+)` \|");
    for entry in read(release().join("keys.txt")).lines() {
        assert!(current.contains(entry), "`{entry}` is gone");
    }
    record_list("keys.txt", &current);
}

#[test]
fn every_stable_flag_still_exists() {
    let current = stable_entries("commands.md", r"^  (?:-\w,|   ) (--[\w-]+)");
    for entry in read(release().join("flags.txt")).lines() {
        assert!(current.contains(entry), "`{entry}` is gone");
    }
    record_list("flags.txt", &current);
}

#[test]
fn a_removed_or_retyped_field_is_incompatible_but_an_added_one_is_not() {
    let old = json!({ "seed": 1, "counters": { "crash": 1 }, "faults": [{ "at_ns": 5, "rule": "cut" }] });
    let extended = json!({ "seed": 2, "counters": {}, "faults": [{ "at_ns": 7, "rule": null }], "jobs": 1 });
    assert!(broken_fields(&old, &extended, "run").is_empty());

    let changed = json!({ "seed": "1", "counters": {}, "faults": [{ "rule": "cut" }] });
    let mut broken = broken_fields(&old, &changed, "run");
    broken.sort();
    assert_eq!(broken, ["run.faults.at_ns", "run.seed"]);
}
