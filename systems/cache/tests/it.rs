//! The table of the directory's protocol: whatever it says can happen does happen.

use std::sync::{Arc, Mutex};

use cache::directory::table::{INPUTS, STATES, step};
use sim::collections::Set;
use sim::trace::{Kind, Record, Recorder};
use sim::{Outcome, RunOptions, run};
use testkit::Scenarios;

const SCENARIOS: Scenarios = Scenarios::of(cache::system);

#[test]
fn every_cell_of_the_table_is_reached() {
    let cells = STATES.iter().flat_map(|state| INPUTS.iter().map(move |input| (*state, *input)));
    let possible = cells.filter(|(state, input)| step(*state, *input).is_some());
    let mut left: Set<String> =
        possible.map(|(state, input)| format!("state: {state:?}, input: {input:?} }}")).collect();
    let swarm = SCENARIOS.load("swarm");
    for seed in 0..400 {
        let reached = Arc::new(Mutex::new(Set::new()));
        let heard = reached.clone();
        let hear = move |record: Record| {
            if record.text.starts_with("cache.step") {
                let at = record.text.find("state:").expect("a step has a state");
                heard.lock().unwrap().insert(record.text[at..].to_owned());
            }
        };
        let recorder = Some(Recorder::new(Box::new(hear)).only([Kind::Event]));
        let report = run(&*cache::system(), &swarm, seed, RunOptions { recorder, ..RunOptions::default() }).unwrap();
        assert_eq!(report.outcome, Outcome::Pass, "seed {seed}: {:?}", report.failure);
        let reached = reached.lock().unwrap();
        left.retain(|cell| !reached.contains(cell));
        if left.is_empty() {
            println!("all cells within {} seeds", seed + 1);
            return;
        }
    }
    panic!("never reached: {left:?}");
}
