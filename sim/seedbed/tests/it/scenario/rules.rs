//! Tests of fault rules: their triggers and targets, the fault budget, and the heal.
//!
//! They run the toy system, whose servers emit the event `toy.beat` every 100 ms, and whose main phase lasts 3 s.
//!
//! The toy has three servers and two clients. Its selector `first` is the lowest server that is up. `passed` runs it
//! with some rules and a seed, and requires the run to pass.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use super::toy::{Toy, notes_of, passed, run, scenario};
use seedbed::trace::{Kind, Record, Recorder};
use seedbed::{Report, RunOptions, Scenario};

/// Runs the toy with seed 1, and returns its trace and its report. The first two arguments are further keys of the
/// tables `[system]` and `[run]`.
pub(super) fn recorded(system: &str, run_table: &str, rules: &str) -> (Vec<Record>, Report) {
    recorded_with(1, system, run_table, rules)
}

fn recorded_with(seed: u64, system: &str, run_table: &str, rules: &str) -> (Vec<Record>, Report) {
    let records: Arc<Mutex<Vec<Record>>> = Arc::default();
    let sink = records.clone();
    let recorder = Some(Recorder::new(Box::new(move |record| sink.lock().unwrap().push(record))));
    let report = run(&scenario(system, run_table, rules), seed, RunOptions::default().recorder(recorder));
    let records = std::mem::take(&mut *records.lock().unwrap());
    (records, report)
}

/// The time in milliseconds and the description of each fault of a run.
pub(super) fn faults(report: &Report) -> Vec<(f64, String)> {
    let parse = |line: &String| {
        let (at, rest) = line.split_once("s ").unwrap();
        ((at.parse::<f64>().unwrap() * 1e9).round() / 1e6, rest.to_owned())
    };
    report.faults.iter().map(parse).collect()
}

/// The time of each fault in milliseconds.
pub(super) fn moments(report: &Report) -> Vec<f64> {
    faults(report).into_iter().map(|(at, _)| at).collect()
}

/// The times in milliseconds of the faults whose description contains `text`.
fn moments_of(report: &Report, text: &str) -> Vec<f64> {
    faults(report).into_iter().filter(|(_, fault)| fault.contains(text)).map(|(at, _)| at).collect()
}

/// The times in milliseconds of the events whose line in the trace begins with `text`.
fn event_times(records: &[Record], text: &str) -> Vec<f64> {
    let of_text = records.iter().filter(|record| record.kind == Kind::Event && record.text.starts_with(text));
    of_text.map(|record| record.at_ns as f64 / 1e6).collect()
}

#[test]
fn at_fires_once_at_its_nanosecond() {
    let report = passed("[[fault]]\nat = '1s'\ndelay = '250ms'\nfor = '1s'\ndo = { pause = 'server-1' }", 1);
    assert_eq!(report.faults, ["1.250000000s fault-1: pause server-1 for 1s"]);
    assert_eq!(report.counters["pause"], 1);
}

#[test]
fn the_crash_event_distinguishes_kills_and_wipes() {
    let deaths = "
        [[fault]]
        at = '500ms'
        do = { kill = 'server-1' }
        for = '100ms'

        [[fault]]
        at = '1s'
        do = { crash = 'server-1' }
        for = '100ms'

        [[fault]]
        at = '1500ms'
        do = { wipe = 'server-1' }
        for = '100ms'
    ";
    let matches = |fields: &str| {
        let when = format!("when = {{ event = 'sim.crashed', where = {{ {fields} }} }}");
        let rules = format!("{deaths}[[fault]]\n{when}\ndo.pause = 'server-2'\nfor = '1ms'");
        moments_of(&passed(&rules, 1), "pause")
    };
    assert_eq!(matches("killed = true"), [500.0]);
    assert_eq!(matches("killed = false, wiped = false"), [1000.0]);
    assert_eq!(matches("wiped = true"), [1500.0]);
}

#[test]
fn a_crashed_client_resumes_only_if_its_workload_has_restart() {
    let counters = |restart: bool| {
        let text = format!(
            "
            [system]
            name = 'toy'
            clients = 1

            [run]
            main = '3s'
            max_down = 'all'

            [[workload]]
            name = 'load'
            restart = {restart}

            [[fault]]
            every = '1s'
            for = '100ms'
            do.crash = 'client-0'

            [[workload]]
            name = 'probe'
            phase = 'final'
            on = 'client-0'
            "
        );
        let report = run(&Scenario::parse("toy.toml", &text).unwrap(), 1, RunOptions::default().freeze(true));
        assert_eq!(report.failure, None);
        let frozen = Scenario::parse("frozen.toml", report.frozen.as_deref().unwrap()).unwrap();
        assert_eq!(run(&frozen, 7, RunOptions::default()).world, report.world, "frozen");
        report.counters
    };

    // The client crashes at 1 s and at 2 s. Without `restart`, it works for only the first of the three seconds.
    let stopped = counters(false);
    assert_eq!(stopped["client.lost"], 1);

    let restarted = counters(true);
    assert_eq!(restarted["client.lost"], 2);
    assert_eq!(restarted["client.restarted"], 2);
    assert!(restarted["ops_ok"] > 2 * stopped["ops_ok"], "{restarted:?} {stopped:?}");
}

#[test]
fn every_fires_at_fixed_or_drawn_intervals() {
    let fixed = "[[fault]]\nevery = '700ms'\nfor = '10ms'\ndo = { pause = 'server-1' }";
    assert_eq!(moments(&passed(fixed, 1)), [700.0, 1400.0, 2100.0, 2800.0]);
    assert_eq!(moments(&passed(&format!("{fixed}\ntimes = 2"), 1)), [700.0, 1400.0]);

    let drawn = "
        [[fault]]
        every = { draw = ['100ms', '300ms'] }
        for = { draw = ['1ms', '9ms'] }
        do = { pause = 'server-1' }
    ";
    let report = passed(drawn, 1);
    let at = moments(&report);
    assert!((10..=30).contains(&at.len()), "{at:?}");

    // The interval and the duration are drawn anew for each fault.
    let gaps: Vec<f64> = std::iter::once(at[0]).chain(at.windows(2).map(|pair| pair[1] - pair[0])).collect();
    assert!(gaps.iter().all(|gap| (100.0..=300.0).contains(gap)), "{gaps:?}");
    assert_eq!(gaps.iter().map(|gap| gap.to_bits()).collect::<BTreeSet<_>>().len(), gaps.len(), "drawn each time");
    let durations: BTreeSet<&str> = report.faults.iter().map(|line| line.rsplit(' ').next().unwrap()).collect();
    assert_eq!(durations.len(), at.len(), "drawn each time");

    assert_eq!(moments(&passed(drawn, 1)), at);
    assert_ne!(moments(&passed(drawn, 2)), at);
}

#[test]
fn when_counts_the_events_that_match_in_node_and_fields() {
    // `wanted` selects events by their text in the trace. The fault must come at the `nth` of them, counted from 1.
    let check = |keys: &str, wanted: &[&str], nth: usize| {
        // A pause of a client disturbs no beat.
        let rule = format!("[[fault]]\nwhen = {{ event = 'toy.beat'{keys} }}\nfor = '1ms'\ndo.pause = 'client-1'");
        let (records, report) = recorded("", "", &rule);
        assert_eq!(report.failure, None);

        let mut times: Vec<f64> = wanted.iter().flat_map(|text| event_times(&records, text)).collect();
        times.sort_by(f64::total_cmp);
        assert_eq!(moments(&report), [times[nth - 1]], "{keys}");
    };
    let beat = |server: u32, round: u32| format!("toy.beat {{ server: server-{server}, round: {round} }}");

    check("", &["toy.beat"], 1);
    check(", nth = 8", &["toy.beat"], 8);
    check(", nth = 3, node = 'server-2'", &["toy.beat { server: server-2"], 3);
    check(", where.round = 9", &[&beat(0, 9), &beat(1, 9), &beat(2, 9)], 1);
    check(", where = { server = 'server-1', round = 5 }", &[&beat(1, 5)], 1);
    check(", node = ['server-2', 'server-1'], where.round = 4", &[&beat(1, 4), &beat(2, 4)], 1);
}

#[test]
fn when_with_a_delay_fires_that_much_later_and_no_more_often_than_times() {
    let rule = "
        [[fault]]
        when = { event = 'toy.beat', node = 'server-0', nth = 2 }
        delay = '30ms'
        times = 3
        for = '1ms'
        do = { pause = 'client-1' }
    ";
    let (records, report) = recorded("", "", rule);
    let beats = event_times(&records, "toy.beat { server: server-0");
    let expected: Vec<f64> = beats[1..4].iter().map(|at| at + 30.0).collect();
    let found = moments(&report);
    assert_eq!(found.len(), 3, "{found:?}");
    assert!(found.iter().zip(expected).all(|(a, b)| (a - b).abs() < 1e-6), "{found:?}");
}

#[test]
fn when_can_fire_at_the_invocation_of_an_operation() {
    let rule = "
        [[fault]]
        when = { op = 'put', node = 'client-1', nth = 5 }
        times = 2
        for = '1ms'
        do = { pause = 'server-0' }
    ";
    let (records, report) = recorded("", "", rule);
    let puts: Vec<f64> = records
        .iter()
        .filter(|record| record.node.as_deref() == Some("client-1") && record.text.starts_with("invoke Put"))
        .map(|record| record.at_ns as f64 / 1e6)
        .collect();
    assert_eq!(moments(&report), puts[4..6]);
}

#[test]
fn after_fires_at_the_end_of_another_fault() {
    let rules = "
        [[fault]]
        name = 'cut'
        at = '1s'
        for = '300ms'
        do = { isolate = 'server-0' }

        [[fault]]
        name = 'then'
        after = 'cut'
        delay = '50ms'
        do = { crash_restart = 'server-1' }

        [[fault]]
        after = 'then'
        do = { crash_restart = 'server-2' }
    ";
    assert_eq!(moments(&passed(rules, 1)), [1000.0, 1350.0, 1350.0]);

    let often = "
        [[fault]]
        name = 'cut'
        every = '1s'
        for = '300ms'
        do = { isolate = 'server-0' }

        [[fault]]
        after = 'cut'
        times = 5
        do = { crash_restart = 'server-1' }
    ";
    assert_eq!(moments_of(&passed(often, 1), "crash_restart"), [1300.0, 2300.0]);
}

#[test]
fn one_of_is_drawn_each_time_by_weight() {
    let rule = "
        [[fault]]
        every = '10ms'
        for = '1ms'
        do = { one_of = [
            { weight = 3, pause = 'client-1' },
            { clog = { from = 'client-1', to = 'server-0' } },
            { weight = 0, isolate = 'server-0' },
        ] }
    ";
    let report = passed(rule, 1);
    let pauses = report.counters["pause"];
    let clogs = report.counters["clog"];

    // The rule fires about 300 times, and three quarters of these, or about 225, should be pauses.
    assert!(pauses + clogs >= 299 && (200..=250).contains(&pauses), "{pauses} and {clogs}");
    assert_eq!(report.counters.get("isolate"), None);
}

/// A server that handles a put emits `toy.handling`. Its further work shows as the events `toy.handled`, `toy.spawned`
/// and `toy.written`, which a crash at the first event must prevent.
#[test]
fn a_crash_at_an_observation_takes_effect_there() {
    let crash = "
        [[fault]]
        when = { event = 'toy.handling', where = { value = 7 } }
        do = { crash = ['server-0', 'server-1', 'server-2'] }
    ";
    let run_table = "max_down = 'all'\nschedule = 'fifo'";
    let (records, report) = recorded("notes = 1\nclients = 1", run_table, crash);
    assert_eq!(report.failure, None);
    let at = records.iter().position(|record| record.text.starts_with("toy.handling { value: 7")).unwrap();
    let server = records[at].node.clone();
    let end = records.iter().position(|record| record.text == "heal").unwrap();

    // The rest of the interrupted poll has no effect: it sends nothing, writes nothing, and emits no event.
    let effects = [Kind::Send, Kind::Disk, Kind::Op, Kind::Log];
    let own = records[at + 1..end].iter().filter(|record| record.node == server && effects.contains(&record.kind));
    // The crash itself records what the disk has lost.
    let own: Vec<&Record> = own.filter(|record| !record.text.starts_with("fault: crash lost")).collect();
    assert!(own.is_empty(), "{own:?}");
    for kind in ["handled", "spawned", "written"] {
        assert_eq!(event_times(&records[at..end], &format!("toy.{kind}")).len(), 0, "{kind}");
        assert!(!event_times(&records[..at], &format!("toy.{kind}")).is_empty(), "{kind} happens at all");
    }

    // Destructors still run. The handler of each put leaves a note when it is dropped, in the list that `notes = 1` has
    // selected. So the interrupted handler adds one note to those of the completed ones.
    let handled = event_times(&records, "toy.handled").len();
    assert_eq!(notes_of(1).len(), handled + 1);

    // Without the fault that very code has all of these effects.
    let (records, report) = recorded("clients = 1", "schedule = 'fifo'", "");
    assert_eq!(report.failure, None);
    for kind in ["handled", "spawned", "written"] {
        assert_eq!(event_times(&records, &format!("toy.{kind} {{ value: 7 ")).len(), 1, "{kind}");
    }
}

#[test]
fn a_crash_at_an_invocation_takes_effect_there() {
    let (records, report) =
        recorded("", "max_down = 1", "[[fault]]\nwhen = { op = 'put', nth = 9 }\ndo = { crash = 'client-1' }");
    let crash = records.iter().position(|record| record.kind == Kind::Fault && record.text.starts_with("crash"));
    let after = records[crash.unwrap()..].iter().filter(|record| record.node.as_deref() == Some("client-1"));
    assert!(after.clone().count() >= 1);
    assert!(after.clone().all(|record| record.kind != Kind::Send), "no request goes out");
    assert_eq!(report.failure, None);
}

#[test]
fn the_budget_refuses_a_fault_that_takes_too_many_nodes_down() {
    let two = "[[fault]]\nat = '1s'\nfor = '1s'\ndo = { crash = ['server-0', 'server-1'] }";
    let one_by_one = "
        [[fault]]
        at = '1s'
        for = '1s'
        do = { crash = 'server-0' }

        [[fault]]
        at = '1500ms'
        do = { wipe = 'server-1' }

        [[fault]]
        at = '2100ms'
        do = { crash = 'server-1' }
    ";
    let wipe_what_is_down = "
        [[fault]]
        at = '1s'
        do = { crash = 'server-0' }

        [[fault]]
        at = '1500ms'
        do = { wipe = 'server-0' }
    ";

    // Each row ends with the numbers of injected and of refused faults. A minority of three servers is one.
    for (max_down, rules, happened, refused) in [
        ("'minority'", two, 0, 1),
        ("1", two, 0, 1),
        ("2", two, 1, 0),
        ("'all'", two, 1, 0),
        ("'minority'", one_by_one, 2, 1),
        ("0", one_by_one, 0, 3),
        ("1", wipe_what_is_down, 2, 0),
    ] {
        let report = run(&scenario("", &format!("max_down = {max_down}"), rules), 1, RunOptions::default());
        assert_eq!(report.failure, None);
        let found = report.counters.get("fault.refused").copied().unwrap_or(0);
        assert_eq!(report.faults.len(), happened, "{max_down} {rules}");
        assert_eq!(found, refused, "{max_down} {rules}");
    }
}

#[test]
fn a_refused_fault_is_retried_and_reported() {
    let rules = "
        [[fault]]
        name = 'first'
        at = '0s'
        for = '1s'
        do = { crash = 'server-0' }

        [[fault]]
        name = 'second'
        when = { event = 'toy.beat', node = 'server-1' }
        times = 2
        for = '10ms'
        do = { crash = 'server-1' }

        [[fault]]
        name = 'third'
        every = '100ms'
        while = 'first'
        times = 1
        do = { crash_restart = 'first' }
    ";
    let report = passed(rules, 1);

    // The budget allows the second rule only after the first crash has ended.
    let crash_times = moments_of(&report, "second");
    assert_eq!(crash_times.len(), 2, "{crash_times:?}");
    assert!(crash_times.iter().all(|at| (1_000.0..1_400.0).contains(at)), "{crash_times:?}");
    assert!(report.counters["fault.refused"] >= 8, "{:?}", report.counters);
    let [line] = &report.skipped_faults[..] else { panic!("{:?}", report.skipped_faults) };
    assert!(line.starts_with("second happened twice, "), "{line}");
    assert!(line.ends_with("times: 1 of 3 server nodes are down and max_down allows 1"), "{line}");
}

#[test]
fn a_fault_that_would_destroy_the_last_copy_is_refused() {
    // The first `holders` servers each have a copy of some data in memory.
    for (holders, fault, happened) in [
        (0, "crash = 'server-0'", 1),
        (1, "crash = 'server-0'", 0),
        (1, "crash_restart = 'server-0'", 0),
        (1, "wipe = ['server-1', 'server-0']", 0),
        (1, "reconfigure = { nodes = 'server-0', with = { batch = 2 } }", 0),
        (1, "pause = 'server-0'", 1),
        (1, "crash = 'server-1'", 1),
        (2, "crash = 'server-0'", 1),
        (2, "crash = ['server-0', 'server-1']", 0),
    ] {
        let rule = format!("[[fault]]\nat = '1s'\nfor = '1s'\ndo = {{ {fault} }}");
        let scenario = scenario(&format!("holders = {holders}"), "max_down = 'all'", &rule);
        let report = run(&scenario, 1, RunOptions::default());
        assert_eq!(report.failure, None);
        assert_eq!(report.faults.len(), happened, "{holders} {fault}");
        assert_eq!(report.counters.get("fault.refused").copied().unwrap_or(0), 1 - happened as u64);
    }
}

#[test]
fn each_form_of_target_selects_its_nodes() {
    let paused_nodes = |target: &str, seed: u64| {
        let rule = format!("[[fault]]\nat = '1s'\nfor = '10ms'\ndo = {{ pause = {target} }}");
        let report = run(&scenario("servers = 5", "", &rule), seed, RunOptions::default());
        assert_eq!(report.failure, None);
        let line = report.faults[0].strip_suffix(" for 10ms").unwrap().to_owned();
        line.split_once("pause ").unwrap().1.to_owned()
    };
    let servers = "server-0 server-1 server-2 server-3 server-4";
    for (target, expected) in [
        ("'server-3'", "server-3"),
        ("'server'", servers),
        ("'server-*'", servers),
        ("'*-1'", "server-1 client-1"),
        ("'first'", "server-0"),
        ("'all'", &format!("{servers} client-0 client-1 operator-0")),
        ("'zone-1'", "server-1 server-4 client-1"),
        ("['client-1', 'first', 'client']", "client-1 server-0 client-0"),
        ("'random(9, server)'", servers),
    ] {
        assert_eq!(paused_nodes(target, 1), expected, "{target}");
    }

    // A random target can draw each subset of the right size.
    let all = format!("{servers} client-0 client-1 operator-0");
    for (target, count, nodes) in [
        ("'random(server)'", 1, servers),
        ("'random(2, server)'", 2, servers),
        ("'minority(server)'", 2, servers),
        ("'majority(server)'", 3, servers),
        ("'random(all)'", 1, &all),
    ] {
        let subsets = subsets(nodes, count);
        let subsets = Vec::from_iter(subsets.iter().map(String::as_str));
        seeds::exactly(&subsets, 0, 80, |seed| [join_sorted(paused_nodes(target, seed).split(' ').collect())]);
    }
}

/// All subsets of a given size of the names in `nodes`, which spaces separate.
fn subsets(nodes: &str, size: u32) -> Vec<String> {
    let nodes: Vec<&str> = nodes.split(' ').collect();
    let mut subsets = Vec::new();
    for mask in 0..1u32 << nodes.len() {
        if mask.count_ones() == size {
            let members = (0..nodes.len()).filter(|index| mask & (1u32 << *index) != 0);
            subsets.push(join_sorted(members.map(|index| nodes[index]).collect()));
        }
    }
    subsets
}

fn join_sorted(names: BTreeSet<&str>) -> String {
    Vec::from_iter(names).join(" ")
}

#[test]
fn a_selector_is_asked_when_the_fault_fires() {
    let report = passed(
        "
        [[fault]]
        at = '1s'
        for = '1s'
        do = { crash = 'first' }

        [[fault]]
        at = '1500ms'
        for = '10ms'
        do = { pause = 'first' }

        [[fault]]
        at = '2500ms'
        for = '10ms'
        do = { pause = 'first' }
        ",
        1,
    );

    // server-0 is down from 1 s to 2 s, and meanwhile `first` is server-1.
    let descriptions: Vec<String> = faults(&report).into_iter().map(|(_, what)| what).collect();
    let [crash, second, third] = &descriptions[..] else { panic!("{descriptions:?}") };
    assert!(crash.contains("crash server-0"), "{descriptions:?}");
    assert!(second.contains("pause server-1"), "{descriptions:?}");
    assert!(third.contains("pause server-0"), "{descriptions:?}");
}

#[test]
fn rest_is_every_node_that_no_earlier_group_has() {
    let rule = "
        [[fault]]
        at = '1s'
        for = '1s'
        do = { partition = { groups = [['first', 'client-0'], ['server'], ['rest']] } }
    ";
    let report = passed(rule, 1);
    assert_eq!(
        faults(&report)[0].1,
        "fault-1: partition {server-0 client-0 | server-1 server-2 | client-1 operator-0} for 1s"
    );
}

#[test]
fn a_fault_without_a_target_is_counted_as_missed() {
    let report = passed(
        "[[fault]]\nat = '1s'\ndo = { crash = 'server-0' }\n[[fault]]\nat = '2s'\ndo = { crash = 'server-0' }",
        1,
    );
    assert_eq!(report.counters["crash"], 1);
    assert_eq!(report.counters["fault.missed"], 1);
}

#[test]
fn failpoints_and_planted_bugs_are_off_unless_enabled() {
    // Counts the failpoints and the planted bugs that fire in each of 40 runs.
    let counts = |run_table: &str, bug: &str| {
        let scenario = scenario("", run_table, "");
        let mut counts: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for seed in 0..40 {
            let counters = run(&scenario, seed, RunOptions::default().planted([bug])).counters;
            for name in ["failpoints.fired", "planted"] {
                let count = counters.get(name).copied().unwrap_or(0);
                counts.entry(name).or_default().push(count);
            }
        }
        counts
    };

    // Enabling a bug with another name must not enable `toy.wrong-echo`.
    let plain = counts("", "toy.other");
    assert!(plain.values().flatten().all(|count| *count == 0), "{plain:?}");

    let allowed = counts("failpoints = true", "toy.wrong-echo");

    // A failpoint is enabled in about a quarter of the runs, and then fires in about a quarter of some 90 beats.
    let enabled_runs = allowed["failpoints.fired"].iter().filter(|count| **count > 0).count();
    assert!((4..=18).contains(&enabled_runs), "{allowed:?}");
    assert!(allowed["failpoints.fired"].iter().all(|count| *count == 0 || (8..60).contains(count)), "{allowed:?}");
    assert!(allowed["planted"].iter().all(|count| *count > 0), "{allowed:?}");
}

#[test]
fn the_heal_ends_failpoints() {
    let mut enabled = 0;
    for seed in 0..20 {
        // On this network the final workload takes more than a second, some thirty beats.
        let (records, _) = recorded_with(seed, "", "failpoints = true", "[network]\nlatency = { constant = '300ms' }");
        let heal = records.iter().position(|record| record.kind == Kind::Phase && record.text == "heal").unwrap();
        let fired =
            |records: &[Record]| records.iter().filter(|record| record.text == "failpoint toy.late-beat").count();
        assert_eq!(fired(&records[heal..]), 0, "seed {seed}");
        assert!(event_times(&records[heal..], "toy.beat").len() > 20, "seed {seed}");
        enabled += u32::from(fired(&records[..heal]) > 8);
    }

    // The test would prove nothing unless the failpoint had fired often before the heal in some runs.
    assert!(enabled > 1, "{enabled}");
}

#[test]
fn the_heal_restarts_every_node_and_undoes_every_fault() {
    // The final workload asserts that each server answers, with its own parameters and a right clock.
    let link = "link = { from = 'all', to = 'all', set = { loss = 1.0 } }";
    for fault in [
        "crash = 'server'",
        "kill = 'server'",
        "wipe = 'server'",
        "crash_loop = { nodes = 'server', up = '30ms', down = '3s' }",
        "ring = 'all'",
        "halves = 'all'",
        "bridge = 'all'",
        "failpoints = 'toy.*'",
        "pause = 'server'",
        "isolate = 'all'",
        "partition = { groups = [['server'], ['rest']] }",
        "one_way = { from = 'server', to = 'client' }",
        "clog = { from = 'all', to = 'all' }",
        link,
        "clock = { nodes = 'server', offset = '-1s' }",
        "clock = { nodes = 'server', drift_ppm = -200_000 }",
        "slow_cpu = { nodes = 'server', poll = '20ms' }",
        "disk_stall = 'server'",
        "disk_full = { nodes = 'server' }",
        "disk = { nodes = 'server', set = { sync = { constant = '1s' } } }",
        "disk = { nodes = 'server', set = { iops = 1 } }",
        "disk = { nodes = 'server', set = { read_error = 1.0, write_error = 1.0, sync_error = 1.0 } }",
    ] {
        let rules = format!("[[fault]]\nat = '1s'\ndo = {{ {fault} }}");
        let report = run(&scenario("", "max_down = 'all'", &rules), 1, RunOptions::default());
        assert_eq!(report.failure, None, "{fault}");
        assert_eq!(report.faults.len(), 1, "{fault}");
    }
}

/// The parameter `batch` at each boot of server-0, which reports it in `toy.holding` if the toy has `holders = 1`.
fn batch_sizes(records: &[Record]) -> Vec<&str> {
    let values = records.iter().filter_map(|record| record.text.strip_prefix("toy.holding { batch: "));
    values.map(|value| value.trim_end_matches(" }")).collect()
}

#[test]
fn temporary_parameters_are_undone_in_any_order_and_by_the_heal() {
    let rule = |(times, batch)| {
        format!(
            "[[fault]]\n{times}\ndo.reconfigure = {{ nodes = 'server-0', with.batch = {batch}, temporary = true }}\n"
        )
    };
    let rules = [("at = '1s'\nfor = '1s'", 7), ("at = '1200ms'\nfor = '100ms'", 8), ("at = '1500ms'", 9)];
    let (records, report) = recorded("holders = 1", "protect_data = false", &rules.map(rule).concat());
    assert_eq!(report.failure, None);

    let expected = [
        "1", // The default.
        "7", // The first fault begins at 1 s.
        "8", // The second begins at 1.2 s.
        "7", // The second ends at 1.3 s.
        "9", // The third begins at 1.5 s.
        "9", // The first ends at 2 s, but the third still applies.
        "1", // The heal ends the third.
    ];
    assert_eq!(batch_sizes(&records), expected);
}

#[test]
fn reconfigured_parameters_stay_until_they_are_replaced() {
    let rule = |(at, with)| format!("[[fault]]\nat = '{at}'\ndo.reconfigure = {{ nodes = 'server-0', with.{with} }}\n");
    let rule = &[("1s", "batch = 7"), ("1200ms", "version = 'v2'"), ("1500ms", "batch = 8")].map(rule).concat();
    let (records, report) = recorded("holders = 1", "protect_data = false", rule);
    assert_eq!(report.failure, None);

    // The second fault changes only `version`, so the server restarts with the same `batch`.
    assert_eq!(batch_sizes(&records), ["1", "7", "7", "8"]);
}

#[test]
fn a_node_is_down_for_as_long_as_a_fault_holds_it_down() {
    let down = "[[fault]]\nat = '1s'\nfor = '1500ms'\ndo = { crash = 'server-0' }\n";
    for other in [
        "at = '1200ms'\nfor = '100ms'\ndo = { wipe = 'server-0' }",
        "at = '1200ms'\ndo = { reconfigure = { nodes = 'server-0', with = { batch = 7 } } }",
    ] {
        let (records, report) = recorded("", "", &format!("{down}[[fault]]\n{other}"));
        assert_eq!(report.failure, None, "{other}");
        assert_eq!(report.faults.len(), 2, "{other}");
        let boots = records
            .iter()
            .filter(|record| record.node.as_deref() == Some("server-0") && record.text.starts_with("boot"));
        let while_down: Vec<u64> =
            boots.map(|record| record.at_ns).filter(|at| (1_000_000_000..2_500_000_000).contains(at)).collect();
        assert_eq!(while_down, Vec::<u64>::new(), "{other}");
    }
}

#[test]
fn while_may_name_a_rule_that_has_instant_alternatives() {
    let rules = "
        [[fault]]
        name = 'either'
        every = '200ms'
        for = '100ms'
        do = { one_of = [{ crash_restart = 'server-0' }, { isolate = 'server-0' }] }

        [[fault]]
        every = '50ms'
        while = 'either'
        for = '1ms'
        do = { pause = 'client-1' }
    ";
    let report = passed(rules, 1);
    assert!(report.counters["isolate"] > 0, "{:?}", report.counters);
    assert!(report.counters["crash_restart"] > 0, "{:?}", report.counters);
    assert!(report.counters["pause"] > 0, "{:?}", report.counters);
}

#[test]
fn the_faults_of_a_rule_are_counted_if_it_has_a_name() {
    let rule = |name: &str| format!("[[fault]]\n{name}every = '500ms'\nfor = '1ms'\ndo = {{ pause = 'client-1' }}\n");
    let counters = passed(&[rule(""), rule("name = 'fault-tolerance'\n"), rule("name = 'x'\n")].concat(), 1).counters;
    let of_rules: Vec<(&str, u64)> = counters
        .iter()
        .filter(|(name, _)| name.starts_with("rule."))
        .map(|(name, count)| (name.as_str(), *count))
        .collect();
    assert_eq!(of_rules, [("rule.fault-tolerance", 5), ("rule.x", 5)]);
}

#[test]
fn arguments_that_an_action_cannot_read_are_an_error_of_the_run_too() {
    let rule = "[[fault]]\nat = '1s'\ndo = { action = { name = 'poke', args = { rond = 1 } } }";
    let scenario = scenario("", "", rule);
    let error = seedbed::run(&Toy, &scenario, 1, RunOptions::default()).unwrap_err().to_string();
    assert!(error.contains("unknown key `rond`"), "{error}");
}
