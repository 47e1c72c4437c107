//! Tests of frozen runs. A frozen file lists the faults of one run at their exact moments, and must repeat that run.
//!
//! The tests run the toy system, whose main phase lasts 3 s. `scenario` takes further keys of `[system]`, further keys
//! of `[run]`, and the rules. The long lists of rules only provide variety: no test expects particular times from them.
//!
//! The crate `seeds` chooses the seeds of these tests. A *search* is its mode with many fresh seeds, and only a search
//! has enough runs to check how often something happens.

use super::toy::{run, scenario};
use seedbed::scenario::ScenarioFile;
use seedbed::{Report, RunOptions, Scenario};

/// Rules with every kind of fault and of trigger. They have fixed and drawn values, and fire in and between polls.
const RULES: &str = r#"
[[workload]]
name = "probe"
phase = "setup"
[[fault]]
name = "first"
at = "0s"
for = "500ms"
do.link = { from = "all", to = "server-2", set = { loss = { draw = [0.0, 0.2] }, duplicate = 0.1, reorder = 0.2 } }
[[fault]]
name = "often"
every = { draw = ["100ms", "400ms"] }
for = { draw = ["20ms", "300ms"] }
do = { one_of = [
    { weight = 2, crash = "random(server)" },
    { wipe = "random(server)" },
    { wipe = { nodes = "random(server)", directory = "*", leaves = "empty_files" } },
    { snapshot_disk = "server" },
    { restore_disk = "random(server)" },
    { crash_restart = "random(2, server)" },
    { pause = "first" },
    { partition = { groups = [["first"], ["random(server)", "client-1"], ["rest"]] } },
    { partition = { groups = [["minority(server)"], ["rest"]], in_flight = "deliver" } },
    { one_way = { from = "random(server)", to = "client" } },
    { isolate = "random(all)" },
    { clog = { from = "client", to = "random(server)" } },
    { link = { from = "server-*", to = "server-*", set = { loss = 0.1, latency = { constant = "3ms" } } } },
    { clock = { nodes = "random(server)", offset = { draw = ["-1s", "1s"] } } },
    { clock = { nodes = "random(server)", drift_ppm = { draw = [-300_000, 300_000] } } },
    { kill = "random(server)" },
    { terminate = "random(server)" },
    { crash = "random(zone)" },
    { ring = "server" },
    { action = { name = "poke", args = { round = 7 } } },
    { failpoints = "toy.*" },
    { halves = "all" },
    { bridge = "server" },
    { crash_loop = { nodes = "random(server)", up = "30ms", down = "20ms" } },
    { swizzle = "all" },
    { slow_cpu = { nodes = "random(2, server)", poll = "50us" } },
    { reconfigure = { nodes = "random(server)", with = { batch = 9 }, temporary = true } },
    { reconfigure = { nodes = "random(server)", with.version = "v2" } },
    { link = { from = "all", to = "all", set = { bandwidth = "20kB/s", queue = "300B" } } },
    { disk = { nodes = "server", set = { read = { constant = "1ms" }, sync_error = 0.5, corrupt_read = 0.3 } } },
    { disk = { nodes = "random(2, server)", set = { write_error = 0.3, read_error = 0.3, misdirect = 0.3 } } },
    { disk = { nodes = "random(server)", set = { iops = 60, bandwidth = "50kB/s" } } },
    { disk = { nodes = "random(server)", set = { lying_sync = true } } },
    { disk_stall = "random(server)" },
    { abort_journal = "random(server)" },
    { disk_full = { nodes = "server", free = "100B" } },
    { bit_rot = { nodes = "random(server)", sectors = 2 } },
    { bad_sectors = { nodes = "server", files = "l*" } },
] }
[[fault]]
name = "inside"
when = { event = "toy.handling", nth = 5 }
times = 3
for = { draw = ["0s", "200ms"] }
do = { one_of = [
    { crash = "random(server)" },
    { crash_restart = "server-0" },
    { isolate = "server-1" },
    { disk_stall = "self" },
] }
[[fault]]
name = "at-op"
when = { op = "put", node = "client-1", nth = 9 }
times = 2
do = { crash_restart = "random(server)" }
[[fault]]
name = "on-crash"
when = { event = "sim.crashed", nth = 2 }
times = 3
do = { one_of = [{ crash_restart = "random(server)" }, { clock = { nodes = "client-0", offset = "5ms" } }] }
[[fault]]
name = "on-boot"
when = { event = "sim.booted", where = { incarnation = 2 } }
times = 2
for = "0s"
do = { isolate = "random(server)" }
[[fault]]
name = "at-once"
after = "at-op"
times = 2
do = { pause = "server-1" }
for = "10ms"
[[fault]]
name = "blink"
when = { event = "toy.handled", node = "server-2", nth = 3 }
times = 2
for = "0s"
do = { crash = "server-2" }
[[fault]]
after = "blink"
delay = "1ms"
times = 2
do = { clog = { from = "server-0", to = "all" } }
for = "30ms"
[[fault]]
name = "waiting"
every = { draw = ["200ms", "600ms"] }
when = { event = "toy.handled" }
until.one_of = [{ event = "toy.beat", nth = 2 }, { sent = "Gossip", peer = "self" }, { event = "sim.booted" }, "often"]
for = "400ms"
do = { one_of = [{ crash = "self" }, { isolate = "self" }, { swizzle = "server" }] }
[[fault]]
after = "waiting"
times = 5
for = "20ms"
do = { pause = "node(waiting)" }
[[fault]]
name = "upgrade"
at = "2s"
do = { crash_loop = { nodes = "server", up = "10ms", down = "20ms", rolling = true } }
[[fault]]
name = "meanwhile"
when = { event = "toy.handled", nth = 2 }
while = "upgrade"
times = 3
for = "5ms"
do = { one_of = [{ pause = "self" }, { kill = "self" }, { halves = "server" }] }
[[fault]]
name = "loop"
when = { event = "toy.handled", node = "server-1", nth = 30 }
for = "100ms"
do = { crash_loop = { nodes = "self", up = "10ms", down = "10ms" } }
[[fault]]
name = "after-loop"
after = "loop"
do = { action = { name = "poke", args = { round = 8 } } }
"#;

/// Rules whose frozen faults wait for a message or a reply, and not only for a time.
const AIMED_RULES: &str = r#"
[[fault]]
name = "at-send"
every = { draw = ["100ms", "900ms"] }
when = { sent = ".*" }
for = "40ms"
do = { one_of = [{ message = "drop" }, { message = "delay" }, { message = "duplicate_after_boot" }, { kill = "self" }] }
[[fault]]
name = "at-delivery"
at = "1s"
when = { delivered = "Put|Gossip", node = "server", nth = 3 }
times = 4
for = "20ms"
do = { one_of = [{ message = "duplicate" }, { crash = "self" }, { halves = "server" }] }
[[fault]]
name = "at-reply"
after = "at-delivery"
when = { reply = "put" }
do = { crash_restart = "random(server)" }
[[fault]]
name = "for-good"
at = "2900ms"
for = "forever"
do = { isolate = "server-2" }
"#;

/// Runs the frozen file of a report, and freezes that run too.
fn run_frozen(report: &Report) -> Report {
    let text = report.frozen.as_ref().expect("the run had the option `freeze`");
    let frozen = Scenario::parse("frozen.toml", text).unwrap_or_else(|error| panic!("{error}\n{text}"));
    // The seed and the planted bugs come from the file.
    run(&frozen, IGNORED_SEED, RunOptions::default().freeze(true))
}

/// The seed for running a frozen file, which has its own seed.
const IGNORED_SEED: u64 = 4711;

/// A line of [`Report::faults`], such as `1.250000000s fault-1: pause server-1 for 1s`.
struct FaultLine<'a> {
    at_ns: u64,
    rule: &'a str,
    description: &'a str,
}

impl<'a> FaultLine<'a> {
    fn parse(line: &'a str) -> FaultLine<'a> {
        let (seconds, rest) = line.split_once("s ").unwrap();
        let (rule, description) = rest.split_once(": ").unwrap();
        let at_ns = (seconds.parse::<f64>().unwrap() * 1e9).round() as u64;
        FaultLine { at_ns, rule, description }
    }
}

/// Removes ` via NODE` from the description of a `bridge`, because a frozen file has that fault as a plain partition.
fn without_bridge(fault: &str) -> String {
    let Some((partition, rest)) = fault.split_once(" via ") else { return fault.to_owned() };
    match rest.split_once(' ') {
        Some((_node, duration)) => format!("{partition} {duration}"),
        None => partition.to_owned(),
    }
}

/// Asserts that two runs have the same faults, world digest, verdict and length.
fn assert_same_run(original: &Report, replay: &Report) {
    let context = format!("seed {}\n{}", original.seed, original.frozen.as_deref().unwrap_or_default());
    let fault_descriptions = |report: &Report| -> Vec<String> {
        report.faults.iter().map(|line| without_bridge(FaultLine::parse(line).description)).collect()
    };
    assert_eq!(fault_descriptions(original), fault_descriptions(replay), "{context}");
    assert_eq!(original.world, replay.world, "{context}");
    assert_eq!(original.outcome, replay.outcome, "{context}");
    assert_eq!(original.failure, replay.failure, "{context}");
    assert_eq!(original.seed, replay.seed);
    assert_eq!(original.events, replay.events);
    assert_eq!(original.virtual_ns, replay.virtual_ns);
}

/// Makes a run, and checks that its frozen file gives the same one.
fn run_and_compare(scenario: &Scenario, planted: &[&str], seed: u64) -> Report {
    let report = run(scenario, seed, RunOptions::default().planted(planted.iter().copied()).freeze(true));
    assert_same_run(&report, &run_frozen(&report));
    report
}

fn with_all_rules(run_table: &str) -> Scenario {
    scenario("", run_table, &format!("{RULES}{AIMED_RULES}"))
}

/// The names of the rules that have injected a fault.
fn fired_rules(report: &Report) -> impl Iterator<Item = String> {
    report.faults.iter().map(|line| FaultLine::parse(line).rule.to_owned())
}

#[test]
fn a_frozen_run_has_the_same_world_and_verdict() {
    let scenario = with_all_rules("");
    let check_seed = |seed| {
        let report = run_and_compare(&scenario, &[], seed);
        assert_eq!(report.failure, None, "seed {seed}");
        report
    };
    for seed in seeds::sample(3, 200) {
        check_seed(seed);
    }

    // Each rule, each kind of fault and each effect on a disk must occur in some run that is compared.
    let rules = [
        "first",
        "often",
        "inside",
        "at-op",
        "on-crash",
        "on-boot",
        "at-once",
        "blink",
        "fault-9", // The ninth rule has no name.
        "upgrade",
        "meanwhile",
        "loop",
        "after-loop",
    ];
    let effects = [
        "disk.read_errors",
        "disk.write_errors",
        "disk.sync_errors",
        "disk.corrupt_reads",
        "disk.lies",
        "disk.misdirected",
        "disk.queued",
        "disk.stalled",
        "disk.full",
        "disk.rotten",
        "disk.bad_sectors",
        "disk.bad_reads",
        "fault.refused",
    ];
    let required = Vec::from_iter(super::native_faults().into_iter().chain(rules).chain(effects));
    seeds::reach(&required, 200, |seed| {
        let report = check_seed(seed);
        Vec::from_iter(fired_rules(&report).chain(report.counters.keys().cloned()))
    });
}

#[test]
fn a_frozen_run_repeats_planted_bugs_and_failpoints() {
    let scenario = with_all_rules("failpoints = true\nmax_down = \"all\"");
    let planted = |seed| run_and_compare(&scenario, &["toy.wrong-echo"], seed);
    let is_broken = |report: &Report| report.failure.as_ref().is_some_and(|failure| failure.signature == "echo");

    seeds::find("a failpoint fires", 60, |seed| planted(seed).counters.contains_key("failpoints.fired").then_some(()));
    seeds::find("the bug is found", 60, |seed| is_broken(&planted(seed)).then_some(()));

    let reports = Vec::from_iter(seeds::sample(2, 300).map(planted));
    assert!(reports.iter().all(|report| report.counters.contains_key("planted")));
    if seeds::is_search() {
        let broken = reports.iter().filter(|report| is_broken(report)).count();
        assert!(broken > 250, "{broken} of 300 runs find the bug");
    }
}

/// Removing a fault, as the shrinker does, changes the rest of the run. A later fault that has only a time must still
/// be on time. One that also waits for a match of `when` may be late, but never early.
#[test]
fn in_an_edited_file_each_fault_fires_at_its_time_or_at_its_next_match() {
    let scenario = scenario("", "", RULES);
    let mut delays = Vec::new();
    for seed in seeds::sample(1, 8) {
        let report = run(&scenario, seed, RunOptions::default().freeze(true));
        assert_eq!(report.failure, None);

        // Remove each fault in turn. The first part is the head of the file.
        let parts: Vec<&str> = report.frozen.as_deref().unwrap().split("\n[[fault]]\n").collect();
        for removed in 1..parts.len() {
            let mut remaining = parts.clone();
            remaining.remove(removed);
            let edited = Scenario::parse("edited.toml", &remaining.join("\n[[fault]]\n")).unwrap();
            delays.extend(check_edited_file(&edited, &format!("seed {seed} without fault {removed}")));
        }
    }
    assert!(delays.contains(&0), "no fault was on time");
    assert!(delays.iter().any(|delay| *delay > 0), "no fault was late");
}

/// Runs an edited frozen file, and checks when its faults fire. Returns the delay of each fault in nanoseconds.
fn check_edited_file(edited: &Scenario, context: &str) -> Vec<u64> {
    let replay = run(edited, IGNORED_SEED, RunOptions::default());
    assert_eq!(replay.failure, None, "{context}");
    let plan = edited.plan(0).unwrap();

    // A fault can be skipped, for example if its node is already down. Only one with `when` may then fire later.
    for rule in &plan.faults {
        let name = rule.name.as_ref().unwrap().get_ref();
        let is_skipped = replay.skipped_faults.iter().any(|line| line.starts_with(&format!("{name} ")));
        let has_fired = fired_rules(&replay).any(|fired| fired == *name);
        assert!(has_fired || is_skipped, "{context}: {name}");
        if has_fired && is_skipped {
            assert!(rule.when.is_some(), "{context}: {name}");
        }
    }

    let mut delays = Vec::new();
    for line in &replay.faults {
        let fault = FaultLine::parse(line);
        let rule = plan.faults.iter().find(|rule| rule.name.as_ref().unwrap().get_ref() == fault.rule).unwrap();
        let planned_ns = replay.main_begins_ns + rule.at.as_ref().unwrap().get_ref().nanos();
        assert!(fault.at_ns >= planned_ns, "{context}: {line}");
        assert!(fault.at_ns == planned_ns || rule.when.is_some(), "{context}: {line}");
        delays.push(fault.at_ns - planned_ns);
    }
    delays
}

#[test]
fn a_fault_that_another_has_triggered_outlives_its_removal() {
    let rules = "
        [[fault]]
        when = { op = 'put', nth = 3 }
        do.crash_restart = 'server-0'

        [[fault]]
        when.event = 'sim.crashed'
        do.crash_restart = 'server-1'
    ";
    let report = run_and_compare(&scenario("", "", rules), &[], 1);
    let mut file = ScenarioFile::read("frozen.toml", report.frozen.as_ref().unwrap()).unwrap();
    file.faults.remove(0);
    let replay = run(&file.to_scenario("edited.toml").unwrap(), 1, RunOptions::default());
    assert_eq!(report.faults.len(), 2);
    assert_eq!(replay.faults.len(), 1);
}

#[test]
fn freezing_a_frozen_run_changes_nothing_but_the_names_of_its_faults() {
    let scenario = with_all_rules("schedule = \"fifo\"");
    for seed in seeds::sample(2, 20) {
        let report = run_and_compare(&scenario, &[], seed);
        let again = run_frozen(&report);
        let thrice = run_frozen(&again);
        assert_same_run(&again, &thrice);
        assert_eq!(report.frozen.unwrap().lines().count(), thrice.frozen.unwrap().lines().count());
    }
}

/// Edge cases: a fault at the last moment, inside a poll, at the same time as another, with zero duration, on a node
/// that is down, or on a clock with pending timers.
const EDGES: &str = r#"
[[fault]]
name = "to-the-end"
at = "2s"
for = "2s"
do = { crash_loop = { nodes = "server-2", up = "30ms", down = "20ms" } }
[[fault]]
name = "at-the-end"
at = "2999999999ns"
for = "5ms"
do = { halves = "all" }
[[fault]]
name = "loop-a"
at = "300ms"
for = "400ms"
do = { crash_loop = { nodes = "server-1", up = "20ms", down = "20ms" } }
[[fault]]
name = "loop-b"
at = "310ms"
for = "400ms"
do = { crash_loop = { nodes = "server-1", up = "10ms", down = "20ms" } }
[[fault]]
name = "loop-c"
every = "200ms"
for = "0s"
do = { crash_loop = { nodes = "random(server)", up = "10ms", down = "20ms" } }
[[fault]]
name = "drift"
every = "20ms"
for = { draw = ["20ms", "60ms"] }
do = { clock = { nodes = "random(all)", drift_ppm = { draw = [-400_000, 900_000] } } }
[[fault]]
name = "inside"
when = { event = "toy.handling", nth = 3 }
times = 40
for = { draw = ["0s", "30ms"] }
do = { one_of = [
    { halves = "server" }, { bridge = "all" }, { swizzle = "all" },
    { crash_loop = { nodes = "self", up = "3ms", down = "4ms" } },
    { action = { name = "poke", args = { round = 9 } } }, { failpoints = "toy.*" },
    { clock = { nodes = "self", drift_ppm = -200_000 } }, { reconfigure = { nodes = "self", with = { batch = 3 } } },
    { disk_stall = "self" }, { bit_rot = { nodes = "self" } }, { bad_sectors = { nodes = "server" } },
    { disk = { nodes = "self", set = { misdirect = 0.5, sync = { constant = "3ms" } } } },
    { disk = { nodes = "server", set = { iops = 30, capacity = "2KiB" } } }, { disk_full = { nodes = "self" } },
    { ring = "server" }, { kill = "self" }, { slow_cpu = { nodes = "self", poll = "1us" } },
] }
[[fault]]
name = "rolling-inside"
when = { event = "toy.handled", nth = 9 }
do = { crash_loop = { nodes = "server", up = "0s", down = "5ms", rolling = true } }
[[fault]]
name = "after-rolling"
after = "rolling-inside"
for = "0s"
do = { wipe = "server-0" }
[[fault]]
name = "while-every"
every = "15ms"
while = "inside"
times = 12
for = "15ms"
do = { one_of = [
    { kill = "random(server)" },
    { pause = "random(2, server)" },
    { clog = { from = "client", to = "all" } },
] }
[[fault]]
name = "after-while"
after = "while-every"
times = 12
for = "15ms"
do = { one_way = { from = "server-0", to = "all" } }
[[fault]]
name = "by-the-operator"
when = { event = "toy.poked" }
times = 3
for = "4ms"
do = { one_of = [{ crash = "self" }, { pause = "self" }] }
[[fault]]
name = "by-a-client"
when = { op = "put", node = "client-1", nth = 30 }
do = { kill = "self" }
[[fault]]
name = "chain"
when = { event = "sim.crashed" }
times = 30
for = "1ms"
do = { one_of = [
    { crash = "random(server)" },
    { isolate = "self" },
    { disk = { nodes = "self", set = { lying_sync = true } } },
    { link = { from = "self", to = "all", set = { bandwidth = "9kB/s" } } },
] }
"#;

#[test]
fn a_frozen_run_repeats_the_edge_cases() {
    let scenario = scenario("", "failpoints = true\nmax_down = \"all\"", EDGES);
    let rules = EDGES.lines().filter_map(|line| Some(line.strip_prefix("name = \"")?.trim_end_matches('"')));
    seeds::exactly(&Vec::from_iter(rules), 3, 60, |seed| {
        Vec::from_iter(fired_rules(&run_and_compare(&scenario, &[], seed)))
    });
}

/// In a frozen file each fault is a rule of its own, but still counts for its original rule. Faults that were refused
/// or missed are not in the file, so the frozen run must not fail for lack of them.
#[test]
fn a_frozen_run_has_the_same_verdict_on_expectations_about_rules() {
    let rules = "
        [[fault]]
        name = 'down-2'
        every = '300ms'
        for = '500ms'
        do = { crash = 'server-1' }

        [[fault]]
        name = 'both'
        at = '1s'
        do = { crash = ['server-0', 'server-2'] }
    ";

    // `down-2` is due every 300 ms, and misses every other time because its node is still down. The fault budget
    // refuses `both`. Each row has minimum values of counters, and whether the run reaches them.
    for (expected, met) in [
        ("\"rule.down-2\" = 4\n\"fault.refused\" = 1\n\"fault.missed\" = 4", true),
        ("\"rule.down-2\" = 99", false),
        ("\"fault.refused\" = 99", false),
    ] {
        let scenario = scenario("", "", &format!("{rules}[expect.run]\n{expected}"));
        let report = run(&scenario, 1, RunOptions::default().freeze(true));
        assert_eq!(report.failure.is_none(), met, "{:?}", report.failure);

        let replay = run_frozen(&report);
        let signature = |report: &Report| report.failure.as_ref().map(|failure| failure.signature.clone());
        assert_eq!(signature(&report), signature(&replay), "{expected}");
        assert_eq!(report.counters["rule.down-2"], replay.counters["rule.down-2"]);
    }
}

#[test]
fn a_frozen_file_spells_out_the_defaults() {
    let text = "[system]\nname = \"toy\"\n[[fault]]\nat = \"1s\"\nfor = \"1s\"\ndo = { crash = \"server-0\" }\n";
    let original = Scenario::parse("short.toml", text).unwrap_or_else(|error| panic!("{error}"));
    let report = run(&original, 1, RunOptions::default().freeze(true));
    let frozen = report.frozen.as_deref().expect("the run had the option `freeze`");

    let workload = "[[workload]]\nname = \"load\"\n";
    for written in [workload, "main = \"6s\"\n", "quiet = \"15s\"\n", "servers = 3\n", "batch = 1\n"] {
        assert!(frozen.contains(written), "{written}\n{frozen}");
    }
    assert_eq!(frozen.matches("[[workload]]").count(), 1, "{frozen}");
    assert_same_run(&report, &run_frozen(&report));
}
