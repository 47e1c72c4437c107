//! `dst shrink` over the planted bugs: each result reproduces its failure and is 1-minimal.
//!
//! The test with a sample of all planted bugs takes minutes, so only `.ci/run shrinking` runs it. It prints a table,
//! and leaves the shrunk scenarios in `target/tmp/minimal`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use seedbed::{DynSystem, RunOptions, Scenario};
use serde_json::Value as Json;
use toml::{Table, Value};

use crate::{in_repository, root};

/// A bug that its swarm does not find within this many seeds is shrunk from its own scenario.
const SWARM_SEEDS: u64 = 3_000;

/// A planted bug, with the scenario and the recorded seed that find it.
struct Bug {
    name: String,
    scenario: String,
    seed: u64,
}

fn bugs() -> Vec<Bug> {
    let text = fs::read_to_string(root().join("seeds/found.lock")).unwrap();
    let mut found: BTreeMap<String, BTreeMap<String, u64>> = toml::from_str(&text).unwrap();
    found.retain(|table, _| table.starts_with("scenarios/"));
    let mut bugs = Vec::new();
    for (swarm, seeds) in found.iter().filter(|(scenario, _)| scenario.ends_with("swarm.toml")) {
        for (name, seed) in seeds {
            let own = found.iter().filter_map(|(scenario, seeds)| Some((seeds.get(name)?, scenario))).min();
            let (seed, scenario) = own.filter(|_| *seed >= SWARM_SEEDS).unwrap_or((seed, swarm));
            bugs.push(Bug { name: name.clone(), scenario: scenario.clone(), seed: *seed });
        }
    }
    bugs
}

fn shrink(bug: &Bug, jobs: &str) -> Result<Json, String> {
    let Bug { name, scenario, seed } = bug;
    let ended = in_repository().dst(&format!("shrink {scenario} {seed} --planted {name} --jobs {jobs} --json"));
    serde_json::from_str(&ended.out).map_err(|_| ended.err)
}

/// The faults and nodes without which the result still fails in the same way.
fn removable(shrunk: &Json) -> Vec<String> {
    let system =
        crate::systems::all().into_iter().find(|system| shrunk["system"] == system.description().name).unwrap();
    // `None` unless the run has the identity and is no larger than the original; otherwise whether the run is vacuous
    // too.
    let run = |table: &Table| {
        let scenario = Scenario::parse("minimal.toml", &table.to_string()).ok()?;
        let options =
            RunOptions::default().planted(serde_json::from_value::<Vec<String>>(shrunk["planted"].clone()).unwrap());
        let report = seedbed::run(&*system, &scenario, shrunk["seed"].as_u64().unwrap(), options).ok()?;
        let is_vacuous = report.vacuous.is_some();
        let operations: u64 =
            ["ops_ok", "ops_failed", "ops_unknown"].iter().filter_map(|name| report.counters.get(*name)).sum();
        let is_within = |measure: &str, size: u64| shrunk["before"][measure].as_u64().is_none_or(|most| size <= most);
        let faults = table.get("fault").and_then(Value::as_array).map_or(0, Vec::len) as u64;
        let has_fewer_faults = shrunk["before"]["faults"].as_u64().is_some_and(|before| faults < before);
        let is_small =
            has_fewer_faults || (is_within("operations", operations) && is_within("virtual_ns", report.virtual_ns));
        (is_small && report.failure?.matches(shrunk["identity"].as_str().unwrap())).then_some(is_vacuous)
    };
    let scenario: Table = shrunk["scenario"].as_str().unwrap().parse().unwrap();
    let may_be_vacuous = run(&scenario).unwrap_or_else(|| panic!("the failure is not reproduced: {shrunk}"));
    let reproduces = |variant: &Table| run(variant).is_some_and(|is_vacuous| may_be_vacuous || !is_vacuous);
    let variants = without_each_fault(&scenario).into_iter().chain(without_each_node(&scenario, &*system));
    variants.filter(|(_, variant)| reproduces(variant)).map(|(removed, _)| removed).collect()
}

fn without_each_fault(scenario: &Table) -> BTreeMap<String, Table> {
    let without = |index| {
        let mut variant = scenario.clone();
        variant["fault"].as_array_mut().unwrap().remove(index);
        (format!("fault {index}"), variant)
    };
    (0..scenario.get("fault").and_then(Value::as_array).map_or(0, Vec::len)).map(without).collect()
}

/// Lowers each count of nodes by one. Where that removes a single node, each node of its role is removed in turn.
fn without_each_node(scenario: &Table, system: &dyn DynSystem) -> BTreeMap<String, Table> {
    let instantiate = |scenario: &Table| {
        let mut params = scenario["system"].as_table().unwrap().clone();
        params.remove("name");
        system.instantiate(params)
    };
    let instance = instantiate(scenario).unwrap();
    let before = instance.nodes();
    let mut variants = BTreeMap::new();
    for (key, value) in instance.params() {
        let Some(count) = value.as_integer() else { continue };
        let mut smaller = scenario.clone();
        smaller["system"].as_table_mut().unwrap().insert(key.clone(), Value::Integer(count - 1));
        let Ok(after) = instantiate(&smaller).map(|instance| instance.nodes()) else { continue };
        // The last client stays, or the scenario would be vacuous once the bug is fixed.
        if after.len() >= before.len() || after.iter().all(|node| Some(&node.role) != instance.client_role().as_ref()) {
            continue;
        }
        let gone: Vec<_> = before.iter().filter(|node| after.iter().all(|kept| kept.name != node.name)).collect();
        if let [last] = gone[..] {
            for node in before.iter().filter(|node| node.role == last.role) {
                let text = without_name(&smaller, &node.name).unwrap().to_string();
                let renumbered = text.replace(&format!("{:?}", last.name), &format!("{:?}", node.name));
                variants.insert(node.name.clone(), renumbered.parse().unwrap());
            }
        } else {
            variants.insert(key, gone.iter().fold(smaller, |table, node| without_name(&table, &node.name).unwrap()));
        }
    }
    variants
}

/// Removes a node from all lists, and the faults and workloads that have no other target.
fn without_name(table: &Table, name: &str) -> Option<Table> {
    fn strip(key: &str, value: &Value, name: &str) -> Option<Value> {
        match value {
            Value::Table(table) => without_name(table, name).map(Value::Table),
            Value::Array(all) => {
                let left: Vec<Value> = all.iter().filter_map(|part| strip("", part, name)).collect();
                (!left.is_empty() || all.is_empty() || ["fault", "workload"].contains(&key))
                    .then_some(Value::Array(left))
            }
            _ => (value.as_str() != Some(name)).then(|| value.clone()),
        }
    }
    table.iter().map(|(key, value)| Some((key.clone(), strip(key, value, name)?))).collect()
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn results_are_1_minimal_and_independent_of_jobs() {
    // The second bug takes five times as long to shrink.
    for name in ["pb.stale-read"].into_iter().chain(seeds::is_search().then_some("raft.candidate-before-sync")) {
        let bug = bugs().into_iter().find(|bug| bug.name == name).unwrap();
        let shrunk = shrink(&bug, "1").unwrap();
        assert_eq!(removable(&shrunk), [""; 0], "{shrunk}");
        assert_eq!(shrink(&bug, "2").unwrap()["scenario"], shrunk["scenario"]);
    }
}

/// Few seeds meet the short time in which syncs fail, and each of the kills before it shifts the timing.
const NARROW_WINDOW: &str = r#"
system = { name = "journal", clients = 3 }
run = { main = "2s", max_down = "all" }
workload = [{ name = "append", args = { think = ["5ms", "80ms"] } }]
fault = [
    { every = { draw = ["100ms", "150ms"] }, times = 12, for = "30ms", do = { kill = "journal" } },
    { at = "1850ms", for = "25ms", do = { disk = { nodes = "journal", set = { sync_error = 0.2 } } } },
]
"#;

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_failure_that_depends_on_exact_timing_shrinks() {
    let directory = tempfile::tempdir().unwrap();
    let name = "wal.ignore-sync-error";
    let file = directory.path().join("narrow.toml");
    fs::write(&file, NARROW_WINDOW).unwrap();
    let system = journal::system();
    let scenario = Scenario::load(&file).unwrap();
    let fails = |seed: &u64| {
        let options = RunOptions::default().planted([name]);
        let failure = seedbed::run(&*system, &scenario, *seed, options).unwrap().failure;
        failure.is_some_and(|failure| failure.signature.starts_with("durable"))
    };
    let seed = seeds::find(name, SWARM_SEEDS, |seed| fails(&seed).then_some(seed));
    let shrunk = shrink(&Bug { name: name.to_owned(), scenario: file.display().to_string(), seed }, "2").unwrap();
    let faults = |when: &str| shrunk[when]["faults"].as_u64().unwrap();
    assert!(faults("before") >= 12 && faults("after") <= 5, "{shrunk}");
}

#[test]
fn needless_faults_nodes_and_clients_are_noticed() {
    let scenario = r#"
        system = { name = "raft", servers = 3, clients = 2 }
        fault = [{ at = "5s", for = "1ms", do = { pause = "server-2" } }]"#;
    let padded = serde_json::json!({
        "system": "raft", "planted": ["raft.append-before-sync"], "identity": "committed-on-disks", "seed": 0, "scenario": scenario,
    });
    let found = removable(&padded);
    for needless in ["fault 0", "server-0", "server-1", "server-2", "client-0", "client-1"] {
        assert!(found.iter().any(|found| found == needless), "{needless}: {found:?}");
    }
}

#[test]
#[ignore = "shrinks every tenth planted bug: .ci/run shrinking"]
fn planted_bugs_shrink_to_small_1_minimal_scenarios() {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("minimal");
    fs::create_dir_all(&directory).unwrap();
    println!(
        "\n| bug | scenario | seed | faults | nodes | clients | operations | virtual s | replays | CPU s | 1-minimal |"
    );
    println!("{}|", "|---".repeat(11));
    let mut cpu = Vec::new();
    let mut small = 0;
    let mut problems = Vec::new();
    for bug in bugs().into_iter().step_by(10) {
        let Bug { name, scenario, seed } = &bug;
        let Ok(shrunk) = shrink(&bug, "1").map_err(|error| problems.push(format!("{name}: {error}"))) else { continue };
        let file = format!("{}-{name}.toml", shrunk["system"].as_str().unwrap());
        fs::write(directory.join(file), shrunk["scenario"].as_str().unwrap()).unwrap();
        let before = &shrunk["before"];
        let after = &shrunk["after"];
        let replays = &shrunk["candidates"];
        let sizes = ["faults", "nodes", "clients", "operations"]
            .map(|key| format!("{} → {}", before[key], after[key]))
            .join(" | ");
        let [from, to] = [before, after].map(|size| size["virtual_ns"].as_f64().unwrap() / 1e9);
        let seconds = shrunk["cpu_seconds"].as_f64().unwrap();
        let needless = removable(&shrunk);
        let is_minimal = needless.is_empty();
        println!(
            "| {name} | {scenario} | {seed} | {sizes} | {from:.2} → {to:.2} | {replays} | {seconds:.1} | {is_minimal} |"
        );
        problems.extend(needless.iter().map(|part| format!("{name} does not need {part}")));
        small += usize::from(after["faults"].as_u64().unwrap() <= 5);
        cpu.push(seconds);
    }
    cpu.sort_by(f64::total_cmp);
    let median = cpu[cpu.len() / 2];
    println!("\n{small} of {} results have at most five faults. The median CPU time is {median:.1} s.", cpu.len());
    assert_eq!(problems, [""; 0]);
    assert!(small * 10 >= cpu.len() * 9, "nine in ten results should have at most five faults");
}
