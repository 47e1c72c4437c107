//! The scenario in the README is one that a user could write, and it does what it says; the failure that it shows is
//! that of the run that it names.

use std::sync::{Arc, Mutex};

use sim::trace::{Kind, Record, Recorder};
use sim::{Outcome, RunOptions, Scenario, run};
use systems::kv::Kv;
use systems::primary_backup::PrimaryBackup;
use systems::shardkv::ShardKv;
use systems::txn::Txns;

#[test]
fn the_sentence_takes_fewer_than_15_lines_and_happens() {
    let readme = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../README.md")).expect("it is there");
    let text = readme.split("```toml\n").nth(1).and_then(|rest| rest.split("```").next()).expect("an example");
    assert!(text.lines().filter(|line| !line.is_empty()).count() < 15, "{text}");
    let scenario = Scenario::parse("README.md", text).unwrap_or_else(|error| panic!("{error}"));
    sim::validate(&PrimaryBackup, &scenario).unwrap_or_else(|error| panic!("{error}"));
    let mut crashes = 0;
    for seed in 0..30 {
        let report = run(&PrimaryBackup, &scenario, seed, RunOptions::default()).expect("it runs");
        assert_eq!(report.outcome, Outcome::Pass, "seed {seed}: {:?}", report.failure);
        crashes += report.counters.get("crash").copied().unwrap_or(0);
    }
    // Not in every run: the last copy is spared.
    assert!(crashes > 10, "{crashes}");
}

#[test]
fn the_balance_improves_as_it_says() {
    let readme = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../README.md")).expect("it is there");
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../scenarios/large/shardkv/rebalancing.toml");
    let scenario = Scenario::load(std::path::Path::new(path)).unwrap_or_else(|error| panic!("{error}"));
    let observed: Arc<Mutex<Vec<Record>>> = Arc::default();
    let sink = observed.clone();
    let keep = move |record: Record| {
        if ["shardkv.balance", "shardkv.improved", "shardkv.rested"].iter().any(|name| record.text.starts_with(name)) {
            sink.lock().expect("one thread at a time").push(record);
        }
    };
    let options =
        RunOptions { recorder: Some(Recorder::new(Box::new(keep)).only([Kind::Event])), ..RunOptions::default() };
    let report = run(&ShardKv, &scenario, 2, options).expect("it runs");
    assert_eq!(report.outcome, Outcome::Pass, "{:?}", report.failure);
    let observed = observed.lock().expect("one thread at a time");
    let shown: Vec<&str> = readme.lines().filter(|line| line.contains("event    shardkv.")).collect();
    assert!(shown.iter().any(|line| line.contains("shardkv.improved")));
    for line in shown {
        assert!(observed.iter().any(|record| line.ends_with(&record.text)), "the run does not have: {line}");
    }
    let moves = &report.metrics.recovery["move"].time_ns;
    let ms = |ns: u64| (ns + 500_000) / 1_000_000;
    let line = format!("move {}ms", moves.percentile(99).map_or(0, ms));
    assert!(readme.contains(&line), "the README does not show: {line}");
}

/// The README has each line of the explanation of a failure.
fn is_shown(system: &dyn sim::DynSystem, scenario: &str, seed: u64, planted: &[&str]) {
    let root = std::path::Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    let readme = std::fs::read_to_string(root.join("README.md")).expect("it is there");
    let scenario = Scenario::load(&root.join("scenarios").join(scenario)).unwrap_or_else(|error| panic!("{error}"));
    let planted = planted.iter().map(|&bug| bug.to_owned()).collect();
    let options = RunOptions { planted, ..RunOptions::default() };
    let report = run(system, &scenario, seed, options).expect("it runs");
    let failure = report.failure.or(report.declared).expect("it fails");
    for line in failure.explanation.lines() {
        assert!(readme.contains(line.trim()), "the README does not show: {line}");
    }
}

#[test]
fn the_failures_are_those_of_the_runs() {
    is_shown(&Kv, "kv/crash.toml", 28, &["rsm.replies-anew"]);
    is_shown(&Txns, "txn/clocks-beyond.toml", 6, &[]);
}
