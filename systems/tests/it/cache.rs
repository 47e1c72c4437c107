//! Whatever the table of the directory's protocol says can happen does happen. And which settings are errors.

use std::sync::mpsc;

use cache::directory::table::{INPUTS, STATES, step};
use seedbed::scenario::examine;
use seedbed::trace::{Kind, Record, Recorder};
use seedbed::{Outcome, RunOptions, Scenario, run};
use testkit::Scenarios;

const SCENARIOS: Scenarios = Scenarios::of(cache::system);

#[test]
fn every_cell_of_the_table_is_reached() {
    let cells = STATES.iter().flat_map(|state| INPUTS.iter().map(move |input| (*state, *input)));
    let possible = cells.filter(|(state, input)| step(*state, *input).is_some());
    let cells: Vec<String> = possible.map(|(state, input)| format!("state: {state:?}, input: {input:?}")).collect();
    let swarm = SCENARIOS.load("swarm");
    seeds::reach(&Vec::from_iter(cells.iter().map(String::as_str)), 400, |seed| {
        let (sink, reached) = mpsc::channel();
        let hear = move |record: Record| {
            if record.text.starts_with("cache.step") {
                let at = record.text.find("state:").expect("a step has a state");
                sink.send(record.text[at..].trim_end_matches(" }").to_owned()).unwrap();
            }
        };
        let recorder = Some(Recorder::new(Box::new(hear)).only([Kind::Event]));
        let report = run(&*cache::system(), &swarm, seed, RunOptions::default().recorder(recorder)).unwrap();
        assert_eq!(report.outcome, Outcome::Pass, "seed {seed}: {:?}", report.failure);
        Vec::from_iter(reached.try_iter())
    });
}

#[test]
fn a_setting_without_effect_is_an_error() {
    for (protocol, params, expected) in [
        ("directory", "servers = 5", "`servers` has no effect"),
        ("directory", "log_records = 1", "`log_records` has no effect"),
        ("directory", "clients = 101", "at most 100 clients"),
        ("write-back", "ttl = \"9ms\"", "`ttl` has no effect"),
        ("write-back", "max_sessions = 9", "`max_sessions` has no effect"),
        ("look-aside", "lease = \"9ms\"", "`lease` has no effect"),
        ("look-aside", "gutters = 0\ngutter_ttl = \"9ms\"", "with `gutters = 0`"),
        ("look-aside", "warm_up = \"9ms\"", "without a second cluster"),
        ("look-aside", "clusters = 4", "without a client"),
        ("look-aside", "raft = { noop = false }", "`raft.noop = true`"),
        ("write-back", "raft = { noop = false }", "`raft.noop = true`"),
    ] {
        let text = format!("[system]\nname = 'cache'\nprotocol = '{protocol}'\n{params}");
        let scenario = Scenario::parse("test.toml", &text).unwrap();
        let error = examine(scenario.draft(), Some(&*cache::system())).findings.to_string();
        assert!(error.contains(expected), "{params}: {error}");
    }
}
