//! Tests the verdicts of the built-in client on a server that misbehaves on request, by *quirks*.
//!
//! Each row of `defects.toml` describes a broken server that must not pass, and each row of `oddities.toml` an unusual
//! but correct one that must. A row becomes one scenario for each of its protocols and models. Both files are in
//! `tools/dst/tests/verdicts`, whose README explains how to add a row.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::LazyLock;
use std::{env, fs};

use e2e::{Ended, Exit, assert_has};
use serde::Deserialize;
use serde_json::json;
use toml::{Table, Value};

use super::dst;

/// The role of the server that misbehaves on request.
pub(super) const STORE: &str =
    concat!("[system.roles.server]\nbin = '", env!("CARGO_MANIFEST_DIR"), "/../../sim/testing/programs/store'\n");

/// The role of its client program.
pub(super) const STORE_CLIENT: &str = concat!(
    "[system.roles.client]\nbin = '",
    env!("CARGO_MANIFEST_DIR"),
    "/../../sim/testing/programs/store_client'\n"
);

/// The part that all scenarios share. The server prints `quirk NAME` when a quirk acts.
const BASE: &str = r#"
run = { main = "2s", max_down = "all" }
[system]
name = "programs"
events.quirk = { line = "^quirk ", optional = true }
roles.client.count = 3
"#;

const RESTART: &str = r#"fault = [{ at = "1s", for = "100ms", do.kill = "server" }]"#;

/// The name of an operation, and that of the request in `templates.toml` that performs it.
type Operation = (&'static str, &'static str);

/// The names that a row can list under `models`, with their operations. A name is that of a checker's model, with
/// either the prefix `eventual-` for that level, or a suffix for a choice of operations, as in `kv-put`.
const MODELS: [(&str, &[Operation]); 11] = [
    ("kv", &[("get", "get"), ("put", "put"), ("append", "push")]),
    ("kv-put", &[("get", "get"), ("put", "put")]),
    ("register", &[("read", "get"), ("write", "put"), ("cas", "cas")]),
    ("set", &[("read", "get"), ("add", "push")]),
    ("eventual-set", &[("read", "get"), ("add", "push")]),
    ("counter", &[("read", "sum"), ("add", "push")]),
    ("eventual-counter", &[("read", "sum"), ("add", "push")]),
    ("queue", &[("dequeue", "pop"), ("enqueue", "push")]),
    ("eventual-queue", &[("dequeue", "pop"), ("enqueue", "push")]),
    ("mutex", &[("acquire", "lock"), ("release", "unlock")]),
    ("list-append", &[("txn", "")]),
];

/// The same for the registers with revisions, which only the client program has. `"all"` does not include them.
const WITH_REVISIONS: [(&str, &[Operation]); 4] = [
    ("register-revisions", &[("read", "look"), ("write", "assign"), ("delete", "erase")]),
    ("register-watch", &[("read", "look"), ("write", "assign"), ("delete", "erase"), ("watch", "watch")]),
    ("register-feed", &[("read", "look"), ("write", "assign"), ("delete", "erase"), ("watch", "watch")]),
    ("kv-subscription", &[("get", "look"), ("put", "assign"), ("delete", "erase"), ("watch", "subscribe")]),
];

/// The list to which a row belongs.
#[derive(Clone, Copy)]
enum List {
    Defects,
    Oddities,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Row {
    quirks: Vec<String>,
    /// When the quirks begin: `start`, `restart`, or a number of milliseconds.
    from: Option<String>,
    /// A quirk acts on one of this many occasions.
    every: Option<i64>,
    protocols: Option<Vec<String>>,
    /// A list of names, or the string `all`.
    models: Option<Value>,
    /// Whether the servers are killed once.
    restart: Option<bool>,
    /// The number of seeds within which a bug must be found.
    seeds: Option<u64>,
    /// Keys that replace those of the generated scenario.
    scenario: Table,
    /// The beginning of the expected signature. A defect without one must be rejected as an error in the scenario.
    expect: Option<String>,
    /// A text that the output of the sweep must contain.
    says: Option<String>,
}

fn read<T: serde::de::DeserializeOwned>(file: &str) -> T {
    toml::from_str(&fs::read_to_string(format!("{}/tests/verdicts/{file}", env!("CARGO_MANIFEST_DIR"))).unwrap())
        .unwrap()
}

/// Adds the keys of one table to another, and descends into the tables that both have.
fn merge(base: &mut Table, more: Table) {
    for (key, value) in more {
        match (base.get_mut(&key), value) {
            (Some(Value::Table(base)), Value::Table(more)) => merge(base, more),
            (_, value) => _ = base.insert(key, value),
        }
    }
}

fn table(json: serde_json::Value) -> Table {
    Table::try_from(json).unwrap()
}

/// The table `history` of the client for a name in [`MODELS`] or [`WITH_REVISIONS`].
fn history_settings(name: &str) -> serde_json::Value {
    if let Some(model) = name.strip_prefix("eventual-") {
        return json!({ "model": model, "level": "eventual" });
    }
    let model = match name {
        "kv-put" | "kv-subscription" => "kv",
        "register-revisions" | "register-watch" | "register-feed" => "register",
        model => model,
    };
    json!({ "model": model })
}

/// The role of the client for a protocol and a model.
fn client(protocol: &str, model: &str) -> serde_json::Value {
    static TEMPLATES: LazyLock<BTreeMap<String, Table>> = LazyLock::new(|| read("templates.toml"));
    let (_, operations) = MODELS.iter().chain(&WITH_REVISIONS).find(|(name, _)| *name == model).expect(model);
    let history = history_settings(model);

    // Templates cannot express transactions.
    if protocol == "program" || model == "list-append" {
        return client_program(model, operations, history);
    }
    let templates = &TEMPLATES[protocol];
    let operations: Table =
        operations.iter().map(|(name, request)| ((*name).to_owned(), templates[*request].clone())).collect();
    json!({ "connect": templates["connect"], "operations": operations, "history": history })
}

/// The role of the client program. Its arguments are the model and options, which `store_client.rs` describes.
fn client_program(model: &str, operations: &[Operation], history: serde_json::Value) -> serde_json::Value {
    let options: &[&str] = match model {
        "register-revisions" | "register-watch" => &["revisions", "numbered-replies", "numbered-changes"],
        "register-feed" => &["revisions", "numbered-changes"],
        "kv-subscription" => &["revisions"],
        _ => &[],
    };
    let args = [&[history["model"].as_str().unwrap()], options].concat();
    let operations = Vec::from_iter(operations.iter().map(|(name, _)| *name));
    let bin = concat!(env!("CARGO_MANIFEST_DIR"), "/../../sim/testing/programs/store_client");
    json!({ "bin": bin, "args": args, "operations": operations, "history": history })
}

impl Row {
    fn protocols(&self) -> Vec<&str> {
        match &self.protocols {
            None => vec!["redis", "lines", "http"],
            Some(protocols) => protocols.iter().map(String::as_str).collect(),
        }
    }

    fn models(&self) -> Vec<&str> {
        match &self.models {
            None => vec!["kv"],
            Some(Value::Array(models)) => models.iter().map(|model| model.as_str().unwrap()).collect(),
            Some(Value::String(word)) if word == "all" => MODELS.iter().map(|(name, _)| *name).collect(),
            Some(other) => panic!("expected a list of models or `all`, found {other}"),
        }
    }

    fn scenario(&self, protocol: &str, model: &str) -> Table {
        let from = self.from.as_deref().unwrap_or("start");
        let mut scenario: Table = BASE.parse().unwrap();
        let roles = json!({ "client": client(protocol, model), "server": {} });
        merge(&mut scenario, table(json!({ "system": { "roles": roles } })));
        if self.restart.unwrap_or(from == "restart") {
            merge(&mut scenario, RESTART.parse().unwrap());
        }
        merge(&mut scenario, self.scenario.clone());

        // Every role but the client runs the server, and the keys that the row gives it take precedence.
        let bin = concat!(env!("CARGO_MANIFEST_DIR"), "/../../sim/testing/programs/store");
        let env = json!({ "FROM": from, "EVERY": self.every.unwrap_or(1) });
        let server = table(json!({ "bin": bin, "args": self.quirks, "env": env }));
        let roles = scenario["system"]["roles"].as_table_mut().unwrap();
        for (_, role) in roles.iter_mut().filter(|(name, _)| *name != "client") {
            let mut merged = server.clone();
            merge(&mut merged, role.as_table().unwrap().clone());
            *role = Value::Table(merged);
        }
        scenario
    }

    fn expected_exit(&self, list: List) -> Exit {
        match (list, &self.expect) {
            (List::Oddities, _) => Exit::Passed,
            (List::Defects, Some(signature)) if signature.starts_with("unknown:") => Exit::Inconclusive,
            (List::Defects, Some(_)) => Exit::BugFound,
            (List::Defects, None) => Exit::BadInput,
        }
    }

    /// Runs a scenario of this row. An error says what is wrong with the verdict.
    fn check(&self, scenario: &Table, list: List) -> Result<(), String> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("row.toml");
        fs::write(&path, scenario.to_string()).unwrap();

        let count = self.seeds.unwrap_or(3);
        let expected = self.expected_exit(list);
        if expected != Exit::BugFound {
            return self.check_sweep(&path, expected, seeds::sample(1, count));
        }

        // One run proves that a bug is found, whereas a sweep makes a failing run three times. So a sweep follows only
        // if the row checks its text, or to show its output when no seed has found the bug.
        if self.says.is_none() && (0..count).any(|seed| self.finds_bug(&path, seed)) {
            return Ok(());
        }
        self.check_sweep(&path, expected, 0..count)
    }

    /// Whether the run with this seed has the expected failure.
    fn finds_bug(&self, path: &Path, seed: u64) -> bool {
        let ended = dst(&format!("replay {} {seed} --json", path.display()));
        if ended.exit() != Exit::BugFound {
            return false;
        }
        let run = ended.last();

        // These checks need more than the operations, and an exported history must contain that too.
        let signature = run["signature"].as_str().unwrap();
        if ["watch:", "version:", "replicas:", "restart:"].iter().any(|check| signature.starts_with(check)) {
            assert_has(&check_export(path, seed, "history.edn").expect(Exit::BugFound).out, &[signature]);
        }
        self.is_expected(&run) && self.quirk_has_acted(&run["counters"])
    }

    fn is_expected(&self, failure: &serde_json::Value) -> bool {
        let signature = failure["signature"].as_str().unwrap();
        self.expect.as_ref().is_some_and(|expected| signature.starts_with(expected))
    }

    /// Whether the server has reported a quirk, if the row has any. Otherwise the verdict would prove nothing.
    fn quirk_has_acted(&self, counters: &serde_json::Value) -> bool {
        self.quirks.is_empty() || !counters["program.quirk"].is_null()
    }

    /// Checks the exit code, the text and the signature of a sweep against this row.
    fn check_sweep(&self, path: &Path, expected: Exit, seeds: Range<u64>) -> Result<(), String> {
        let sweep = format!("sweep {} --seeds {seeds:?} --jobs 1", path.display());
        let ended = dst(&format!("{sweep} --json"));

        // The output without `--json` costs another sweep, so it is made only when it is needed.
        let screen = || {
            let Ended { out, err, .. } = dst(&sweep);
            out + &err
        };
        if ended.exit() != expected {
            return Err(format!("expected {expected:?}, found {:?}\n{}", ended.exit(), screen()));
        }
        if let Some(text) = &self.says
            && !ended.err.contains(text)
            && !screen().contains(text)
        {
            return Err(format!("expected the text `{text}`\n{}", screen()));
        }
        if expected == Exit::BadInput {
            return Ok(());
        }

        let summary = ended.last();
        let failures = summary["failures"].as_array().unwrap();
        if let Some(signature) = &self.expect
            && !failures.iter().any(|failure| self.is_expected(failure))
        {
            return Err(format!("expected {signature}\n{}", screen()));
        }
        if !self.quirk_has_acted(&summary["counters"]) {
            return Err(format!("no quirk has acted\n{}", screen()));
        }
        Ok(())
    }
}

/// Exports the history of a run to a file beside its scenario, and checks that.
fn check_export(scenario: &Path, seed: u64, name: &str) -> Ended {
    let history = scenario.with_file_name(name);
    dst(&format!("export {} {seed} --force --history {}", scenario.display(), history.display())).expect(Exit::Passed);
    dst(&format!("check-history {}", history.display()))
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_exported_history_has_the_verdict_of_its_run() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("row.toml");
    let stalls = Row { quirks: vec!["watch-stalls".to_owned()], from: Some("150".to_owned()), ..Row::default() };
    for (row, exit) in [(Row::default(), Exit::Passed), (stalls, Exit::BugFound)] {
        fs::write(&path, row.scenario("program", "register-watch").to_string()).unwrap();
        dst(&format!("replay {} 1", path.display())).expect(exit);
        for name in ["history.edn", "history.jsonl"] {
            check_export(&path, 1, name).expect(exit);
        }
    }
}

#[test]
fn an_exported_history_names_the_failures_that_its_scenario_accepted() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("row.toml");
    let stale = Row { quirks: vec!["stale-reads".to_owned()], from: Some("300".to_owned()), ..Row::default() };
    let of_programs = stale.scenario("lines", "kv").to_string();
    let native = fs::read_to_string("tests/scenarios/calm.toml").unwrap();

    for (scenario, flags) in [(of_programs, ""), (native, "--planted forgetful.stale")] {
        for (key, name) in [("known", "history.edn"), ("fails", "history.jsonl")] {
            fs::write(&path, format!("{scenario}\n[expect]\n{key} = ['linearizable']")).unwrap();
            let history = path.with_file_name(name);
            let export = format!("export {} 0 --force --history {} {flags}", path.display(), history.display());
            dst(&export).expect(Exit::Passed);
            let judged = dst(&format!("check-history {} --json", history.display())).expect(Exit::BugFound).last();
            assert_has(&judged["notes"].to_string(), &["accepted `linearizable"]);
        }
    }
}

/// One combination of a row with a protocol and a model.
struct Case<'a> {
    name: &'a str,
    row: &'a Row,
    protocol: &'a str,
    model: &'a str,
}

/// Checks the rows of a list, so that one run of the test shows all that are wrong.
fn check_list(file: &str, list: List) {
    let wanted = env::var("ROW").unwrap_or_default();
    let rows: BTreeMap<String, Row> = read(file);
    let mut cases = Vec::new();
    for (name, row) in rows.iter().filter(|(name, _)| name.contains(&wanted)) {
        for protocol in row.protocols() {
            for model in row.models() {
                cases.push(Case { name, row, protocol, model });
            }
        }
    }

    let mut wrong = Vec::new();

    // Unless `ROW` is set, only every 13th case is checked. That number has no factor in common with the numbers of
    // protocols and models, so the sample varies both.
    for Case { name, row, protocol, model } in seeds::rows(cases, 13) {
        if let Err(why) = row.check(&row.scenario(protocol, model), list) {
            println!("--- {name}, {protocol}, {model}: {why}");
            wrong.push(format!("{name} ({protocol}, {model})"));
        }
    }
    assert!(wrong.is_empty(), "these rows of {file} have the wrong verdict: {wrong:#?}");
}

#[test]
fn the_defect_is_noticed_in_each_row() {
    check_list("defects.toml", List::Defects);
}

#[test]
fn the_oddity_passes_in_each_row() {
    check_list("oddities.toml", List::Oddities);
}
