//! The planned faults are those that happen.

use super::toy::{Toy, run, scenario};
use seedbed::{Planned, RunOptions, Scenario, Time, main_begins, timeline};

/// Faults that hit the same nodes whenever they come up, and disturb nobody.
const RULES: &str = r#"
[[fault]]
name = "once"
at = { draw = ["100ms", "900ms"] }
delay = "7ms"
for = { draw = ["10ms", "400ms"] }
do = { clock = { nodes = "client-1", offset = { draw = ["1ms", "9ms"] } } }
[[fault]]
name = "often"
every = { draw = ["100ms", "400ms"] }
for = { draw = ["20ms", "300ms"] }
do = { one_of = [
    { weight = 2, pause = "client-1" },
    { clog = { from = "client-1", to = "server-0" } },
    { slow_cpu = { nodes = "client-1", poll = "2us" } },
] }
[[fault]]
name = "then"
after = "often"
times = 3
delay = "1ms"
for = { draw = ["1ms", "9ms"] }
do = { pause = "client-1" }
[[fault]]
name = "meanwhile"
every = "150ms"
while = "often"
times = 9
for = { draw = ["1ms", "30ms"] }
do = { one_of = [{ pause = "client-1" }, { clog = { from = "client-1", to = "server-1" } }] }
[[fault]]
name = "on-event"
when = { event = "toy.beat", nth = 7, node = "server-1", where = { round = 9 } }
delay = "3ms"
do = { halves = "server" }
"#;

/// Of each line: moment in nanoseconds, rule, what it did and for how long.
fn happened(scenario: &Scenario, seed: u64) -> Vec<String> {
    let report = run(scenario, seed, RunOptions::default());
    assert_eq!(report.failure, None);
    report.faults
}

fn as_line(planned: &Planned) -> Option<String> {
    let at = planned.at_ns?;
    // The report rounds what was drawn to the nanosecond.
    let readable = |time: Time| if time.nanos().is_multiple_of(1_000) { time.to_string() } else { time.rounded() };
    let lasts = planned.lasts_ns.map_or(String::new(), |ns| format!(" for {}", readable(Time::from_nanos(ns))));
    let what = match planned.what.split_once(" +") {
        Some((clock, offset)) => format!("{clock} +{}", readable(offset.parse().unwrap())),
        None => planned.what.clone(),
    };
    Some(format!("{}.{:09}s {}: {what}{lasts}", at / 1_000_000_000, at % 1_000_000_000, planned.rule))
}

#[test]
fn timed_faults_happen_as_planned() {
    let scenario = scenario("", "", RULES);
    let mut passed_over = 0;
    for seed in 0..30 {
        let plan = timeline(&scenario.plan(seed).unwrap(), seed, 0);
        let mut planned: Vec<String> = plan.iter().filter_map(as_line).collect();
        let mut happened = happened(&scenario, seed);
        let guarded = |line: &String| line.contains(" meanwhile: ");
        // Those that wait for another to be active are a part of the planned ones.
        assert!(
            happened.iter().filter(|line| guarded(line)).all(|line| planned.contains(line)),
            "seed {seed}: {planned:#?} {happened:#?}"
        );
        passed_over += planned.iter().filter(|line| guarded(line) && !happened.contains(line)).count();
        planned.retain(|line| !guarded(line));
        happened.retain(|line| !guarded(line));
        planned.sort();
        happened.sort();
        assert_eq!(planned, happened, "seed {seed}");
        assert!(planned.len() > 8, "{planned:?}");
    }
    assert!(passed_over > 30, "{passed_over}");
}

/// The setup phase lasts as long as its workloads do, and times count from before it.
#[test]
fn times_are_those_of_the_trace_whatever_comes_before_the_main_phase() {
    let setup = "[[workload]]\nname = \"probe\"\nphase = \"setup\"\non = \"client-0\"\n";
    let once = "[[fault]]\nname = \"once\"\nat = \"700ms\"\nfor = \"1ms\"\ndo = { pause = \"client-1\" }\n";
    let scenario = scenario("", "", &format!("{setup}{once}"));
    for seed in 0..5 {
        let begins = main_begins(&Toy, &scenario, seed).unwrap().unwrap();
        assert!(begins > 0);
        let plan = timeline(&scenario.plan(seed).unwrap(), seed, begins);
        assert_eq!(plan[0].at_ns, Some(begins + 700_000_000));
        assert_eq!(plan.iter().filter_map(as_line).collect::<Vec<_>>(), happened(&scenario, seed));
    }
}

#[test]
fn the_timeline_marks_rules_that_wait_for_an_event() {
    let plan = timeline(&scenario("", "", RULES).plan(1).unwrap(), 1, 0);
    let last = plan.last().unwrap();
    assert_eq!((last.rule.as_str(), last.at_ns, last.lasts_ns), ("on-event", None, None));
    assert_eq!(last.what, "halves server");
    assert_eq!(last.waits_for.as_deref(), Some("toy.beat number 7 on server-1 with { round = 9 }, and 3ms more"));
    let meanwhile = plan.iter().find(|planned| planned.rule == "meanwhile").unwrap();
    assert_eq!(meanwhile.waits_for.as_deref(), Some("while `often` is active"));
}
