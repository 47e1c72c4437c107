//! Tasks run side by side and read their splits locally, and settings that do not go together are errors.

use std::sync::{Arc, Mutex};

use seedbed::trace::{Kind, Recorder};
use seedbed::{Outcome, RunOptions, Scenario, validate};
use testkit::Scenarios;

const SCENARIOS: Scenarios = Scenarios::of(mapreduce::system);

/// With one worker no two tasks of a kind run at the same time, and with two workers some do: also after the last map
/// task.
#[test]
fn tasks_of_a_kind_run_at_the_same_time() {
    let at_once = |workers| {
        let text = format!(
            "[system]\nname = \"mapreduce\"\nmachines = 4\nworkers = {workers}\nrecord_time = \"5ms\"\nstraggler_percent = 0\n\
             dfs = {{ servers = 1, clients = 1, chunkservers = 3 }}\n[run]\nmain = \"1s\"\n\
             [[workload]]\nname = \"jobs\"\nargs = {{ ops = 1, job = \"inverted-index\" }}\n"
        );
        let scenario = Scenario::parse("parallel.toml", &text).unwrap_or_else(|error| panic!("{error}"));
        let report = SCENARIOS.run(&scenario, 1);
        assert_eq!(report.outcome, Outcome::Pass, "{:?}", report.failure);
        let of = |kind| report.held_probes.contains(&format!("mapreduce: {kind} tasks run at the same time"));
        (of("map"), of("reduce"))
    };
    assert_eq!(at_once(1), (false, false));
    assert_eq!(at_once(2), (true, true));
}

/// If each machine has each chunk, no worker reads over the network. Without chunks on the workers, all do.
#[test]
fn a_local_split_is_read_on_its_machine() {
    let remote_reads = |machines| {
        let text = format!(
            "[system]\nname = \"mapreduce\"\nmachines = {machines}\nworkers = 3\n\
             dfs = {{ servers = 1, clients = 1, chunkservers = 3, report_interval = \"10ms\" }}\n[run]\nmain = \"1s\"\n"
        );
        let scenario = Scenario::parse("local.toml", &text).unwrap_or_else(|error| panic!("{error}"));
        let reads = Arc::new(Mutex::new(Vec::new()));
        let sink = reads.clone();
        let recorder = Recorder::new(Box::new(move |record| {
            if let Some(worker) = record.node.filter(|node| node.starts_with("machine"))
                && record.text.contains("request Read")
            {
                sink.lock().expect("one thread at a time").push(!record.text.contains(&worker));
            }
        }));
        let options = RunOptions::default().recorder(recorder.only([Kind::Send]));
        assert_eq!(SCENARIOS.run_with(&scenario, 1, options).outcome, Outcome::Pass);
        let mut reads = reads.lock().expect("one thread at a time").clone();
        reads.dedup();
        reads
    };
    assert_eq!(remote_reads(3), [false]);
    assert_eq!(remote_reads(6), [true]);
}

#[test]
fn a_setting_without_effect_is_an_error() {
    for (system, workload, args, expected) in [
        ("straggler_percent = 0\nworkers = 1", "jobs", "same_output = true, empty = 1.0", ""),
        ("straggler_percent = 0\nstraggler_delay = \"9ms\"", "jobs", "", "`straggler_delay` has no effect"),
        ("workers = 1\nstraggler_delay = \"9ms\"", "jobs", "", "`straggler_delay` has no effect"),
        ("workers = 1\nstraggler_percent = 150", "jobs", "", "`straggler_percent` has no effect"),
        ("heartbeat_timeout = \"100ms\"", "jobs", "", "must be more than `report_interval`"),
        ("dfs = { clients = 1 }", "jobs", "same_output = true", "`same_output` has no effect"),
        ("", "jobs", "empty = 1.0, bad = 0.1", "`bad` has no effect"),
        ("", "jobs", "word_bytes = 70_000", "expected 0 to 10000"),
        ("", "last", "ops = 2", "`ops` has no effect"),
        ("", "last", "empty = 1.0, chunks = 9", "`chunks` has no effect"),
    ] {
        let text = format!(
            "[system]\nname = \"mapreduce\"\n{system}\n[[workload]]\nname = \"{workload}\"\nargs = {{ {args} }}"
        );
        let scenario = Scenario::parse("settings.toml", &text).unwrap_or_else(|error| panic!("{error}"));
        let error = validate(&*mapreduce::system(), &scenario).err().map(|error| error.to_string()).unwrap_or_default();
        assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{text}\n{error}");
    }
}
