//! Tests of `dst schema`, the JSON Schema of scenario files.
//!
//! Python's `jsonschema` validates the scenarios. The validators for Rust would add more than twenty crates to
//! `cargo test`, and would change the features of dependencies that it shares with `cargo dst`.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use serde_json::{Value, json};

pub(crate) static SCHEMA: LazyLock<Value> = LazyLock::new(|| {
    let output = Command::new(env!("CARGO_BIN_EXE_dst-programs")).arg("schema").output().unwrap();
    assert!(output.status.success());
    serde_json::from_slice(&output.stdout).unwrap()
});

const VALIDATE: &str = "
import json, sys
from jsonschema import Draft7Validator
schema, scenarios = json.load(sys.stdin)
Draft7Validator.check_schema(schema)
validator = Draft7Validator(schema)
def describe(error):
    return ''.join(f'/{key}' for key in error.absolute_path) + ': ' + error.message
print(json.dumps([[describe(error) for error in validator.iter_errors(scenario)] for scenario in scenarios]))
";

/// Validates scenarios against the schema. Returns the errors of each in the form `/PATH/TO/KEY: MESSAGE`.
fn validate(scenarios: &[String]) -> Vec<Vec<String>> {
    let scenarios: Vec<toml::Table> = scenarios.iter().map(|text| text.parse().unwrap()).collect();
    let input = tempfile::NamedTempFile::new().unwrap();
    fs::write(&input, json!([*SCHEMA, scenarios]).to_string()).unwrap();

    let output =
        Command::new("/usr/bin/python3").args(["-c", VALIDATE]).stdin(input.reopen().unwrap()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn each_scenario(directory: &Path, visit: &mut impl FnMut(&Path, &str)) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !path.join(".dst-ignore").exists() {
            each_scenario(&path, visit);
        } else if path.extension().is_some_and(|extension| extension == "toml") {
            visit(&path, &fs::read_to_string(&path).unwrap());
        }
    }
}

#[test]
#[ignore = "needs Python's jsonschema: .ci/run python"]
fn every_shipped_scenario_matches_the_schema() {
    let mut paths = Vec::new();
    let mut texts = Vec::new();
    each_scenario(&crate::root().join("scenarios"), &mut |path, text| {
        paths.push(path.to_owned());
        texts.push(text.to_owned());
    });
    assert!(paths.len() > 50, "{paths:?}");

    for (path, errors) in paths.iter().zip(validate(&texts)) {
        assert!(errors.is_empty(), "{}: {errors:?}", path.display());
    }
}

#[test]
#[ignore = "needs Python's jsonschema: .ci/run python"]
fn the_schema_rejects_a_mistake_at_its_key() {
    let kv = "[system]\nname = \"kv\"\n";
    let fault = |rest: &str| format!("{kv}[[fault]]\n{rest}\n");
    let workload = |rest: &str| format!("{kv}[[workload]]\n{rest}\n");
    for (right, wrong, place) in [
        (kv.to_owned(), "[system]\nname = \"vk\"\n".to_owned(), "/system/name"),
        (format!("{kv}servers = 3\n"), format!("{kv}sevrers = 3\n"), "/system"),
        (format!("{kv}servers = {{ draw = [3, 5] }}\n"), format!("{kv}servers = \"3\"\n"), "/system/servers"),
        (format!("{kv}raft.pre_vote = false\n"), format!("{kv}raft.pre_vote = 0\n"), "/system/raft"),
        (format!("{kv}reads = \"lease\"\n"), format!("{kv}reads = \"leese\"\n"), "/system/reads"),
        (format!("{kv}[run]\nmain = \"1m 30s\"\n"), format!("{kv}[run]\nmain = \"90\"\n"), "/run/main"),
        (workload("name = \"mixed\"\nargs.ops = 5"), workload("name = \"mixed\"\nargs.obs = 5"), "/workload/0/args"),
        (workload("name = \"mixed\""), workload("name = \"mixde\""), "/workload/0/name"),
        (fault("at = \"1s\"\ndo.crash = \"server\""), fault("at = \"1s\"\ndo.crahs = \"server\""), "/fault/0/do"),
        (
            fault("at = \"1s\"\ndo = { one_of = [{ weight = 2, crash = \"server\" }] }"),
            fault("at = \"1s\"\ndo = { one_of = [{ wieght = 2, crash = \"server\" }] }"),
            "/fault/0/do",
        ),
    ] {
        let errors = validate(&[right, wrong]);
        assert!(errors[0].is_empty(), "{place}: {errors:?}");
        assert!(errors[1].iter().any(|error| error.starts_with(&format!("{place}:"))), "{place}: {errors:?}");
    }
}

#[test]
fn an_editor_finds_documentation_and_defaults() {
    let kv = SCHEMA["properties"]["system"]["anyOf"].as_array().unwrap().iter();
    let of = |params: &Value| SCHEMA.pointer(params["$ref"].as_str()?.strip_prefix('#')?).cloned();
    let servers: Vec<Value> = kv.filter_map(of).map(|params| params["properties"]["servers"].clone()).collect();
    let has = |servers: &Value| {
        servers["default"] == 3
            && servers["description"].as_str().is_some_and(|text| text.contains("number of servers"))
    };
    assert!(servers.iter().any(has), "{servers:?}");
    let fault = &SCHEMA["definitions"]["FaultRule"]["properties"]["delay"];
    assert!(
        fault["description"].as_str().unwrap().starts_with("The delay between the trigger and the fault."),
        "{fault}"
    );
}

/// The number or duration that is one step beyond a bound, unless it is negative.
fn beyond(bound: &Value, step: i64) -> Option<Value> {
    match bound.as_str() {
        Some(duration) => {
            let nanos = duration.parse::<seedbed::Time>().unwrap().nanos().checked_add_signed(step)?;
            Some(format!("{nanos}ns").into())
        }
        None => Some(bound.as_u64()?.checked_add_signed(step)?.into()),
    }
}

/// Numbers and durations have the bounds that `dst list` shows, whatever the system: a scenario with a value below or
/// above them is an error at its place.
#[test]
fn a_number_out_of_its_bounds_is_an_error() {
    let output = Command::new(env!("CARGO_BIN_EXE_dst-programs")).args(["list", "--json"]).output().unwrap();
    let listing: Value = serde_json::from_slice(&output.stdout).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let mut expected = Vec::new();
    // The built-in systems come last, and have keys without defaults.
    for system in listing["systems"].as_array().unwrap().iter().take_while(|system| system["name"] != "programs") {
        for parameter in system["parameters"].as_array().unwrap() {
            let name = system["name"].as_str().unwrap();
            let key = parameter["name"].as_str().unwrap();
            let min = &parameter["min"];
            let max = &parameter["max"];
            let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            for value in [beyond(min, -1), beyond(max, 1)].into_iter().flatten() {
                let path = directory.path().join(format!("{}.toml", expected.len()));
                fs::write(path, format!("[system]\nname = \"{name}\"\n{key} = {value}\n")).unwrap();
                let bounds = match (min, max) {
                    (_, Value::Null) => format!("{} or more", text(min)),
                    (Value::Null, _) => format!("{} or less", text(max)),
                    _ => format!("{} to {}", text(min), text(max)),
                };
                expected.push(format!("expected {bounds}, found {}", text(&value)));
            }
        }
    }
    assert!(expected.len() > 100, "{}", expected.len());
    let output = Command::new(env!("CARGO_BIN_EXE_dst-programs"))
        .args(["check", "--json"])
        .arg(directory.path())
        .output()
        .unwrap();
    let found: Vec<Value> =
        output.stdout.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect();
    for (number, expected) in expected.iter().enumerate() {
        let file = format!("/{number}.toml");
        let of_file = |line: &&Value| line["path"].as_str().is_some_and(|path| path.ends_with(&file));
        let errors: Vec<&Value> = found.iter().filter(of_file).collect();
        let [error] = &errors[..] else { panic!("{expected}: {errors:?}") };
        assert_eq!((error["title"].as_str(), error["line"].as_u64()), (Some(&**expected), Some(3)));
    }
}
