use std::collections::{BTreeMap, BTreeSet};

use super::{FULL, HEADER, scenario};
use crate::scenario::action::Action;
use crate::scenario::fault_rule::Every;
use crate::scenario::{Plan, Scenario};

fn draws(source: &str, seed: u64) -> BTreeMap<String, String> {
    scenario(source).plan(seed).unwrap().draws.into_iter().collect()
}

fn lines(plan: &Plan) -> String {
    let lines: Vec<String> = plan.draws.iter().map(|(path, value)| format!("{path} = {value}")).collect();
    lines.join("\n")
}

#[test]
fn draws_are_pinned() {
    // A change of this snapshot changes the run of every seed.
    let plans: Vec<String> = [1, 42].iter().map(|&seed| lines(&scenario(FULL).plan(seed).unwrap())).collect();
    let plans = plans.join("\n\n");
    insta::assert_snapshot!(plans);
}

#[test]
fn a_draw_depends_on_no_other() {
    let base = format!("{HEADER}a = {{ draw = [1, 1000] }}\nz = {{ draw = [1, 1000] }}\n");
    let fault = |name: &str| {
        format!("[[fault]]\nname = \"{name}\"\nat = {{ draw = [\"1s\", \"5s\"] }}\ndo = {{ crash = \"server\" }}\n")
    };
    let more = base.replace("z =", "m = { one_of = [{ draw = [1, 1000] }, 5] }\nz =");
    for seed in 0..20 {
        let before = draws(&format!("{base}{}{}", fault("x"), fault("y")), seed);
        let after = draws(&format!("{more}{}{}", fault("new"), fault("y")), seed);
        for path in ["system.a", "system.z", "fault[y].at"] {
            assert_eq!(before[path], after[path]);
        }
    }
}

#[test]
fn draws_stay_in_range_and_reach_their_ends() {
    let source = format!(
        "{HEADER}int = {{ draw = [-2, 2] }}\nfloat = {{ draw = [0.25, 0.5] }}\ntime = {{ draw = [\"1ms\", \"2ms\"] }}\n\
         offset = {{ draw = [\"-2ns\", \"+2ns\"] }}\nall = {{ draw = [{}, {}] }}\nyes = {{ chance = 1.0 }}\n\
         no = {{ chance = 0 }}\none = {{ one_of = [\"a\", \"b\"] }}\n",
        i64::MIN,
        i64::MAX
    );
    let scenario = scenario(&source);
    let mut seen: BTreeMap<String, Vec<toml::Value>> = BTreeMap::new();
    for seed in 0..300 {
        for (key, value) in scenario.plan(seed).unwrap().system_params() {
            let values = seen.entry(key).or_default();
            if !values.contains(&value) {
                values.push(value);
            }
        }
    }
    let all = |key: &str| {
        let mut all: Vec<String> = seen[key].iter().map(toml::Value::to_string).collect();
        all.sort();
        all.join(" ")
    };
    assert_eq!(all("int"), "-1 -2 0 1 2");
    assert_eq!(all("offset"), r#""+0ns" "+1ns" "+2ns" "-1ns" "-2ns""#);
    assert_eq!((all("yes"), all("no"), all("one")), ("true".into(), "false".into(), r#""a" "b""#.into()));
    assert!(seen["float"].iter().all(|value| (0.25..0.5).contains(&value.as_float().unwrap())));
    assert!(seen["float"].len() > 200 && seen["time"].len() > 200 && seen["all"].len() > 200);
    for time in &seen["time"] {
        let time = humantime::parse_duration(time.as_str().unwrap()).unwrap().as_micros();
        assert!((1000..=2000).contains(&time), "{time}");
    }
}

#[test]
fn what_a_fault_draws_each_time_is_left_alone() {
    let plan = scenario(FULL).plan(7).unwrap();
    let kill = &plan.faults[0];
    assert!(matches!(kill.every.as_ref().unwrap().get_ref(), Every::Drawn { .. }));
    assert!(matches!(kill.lasts, Some(Every::Drawn { .. })));
    assert!(matches!(kill.what.get_ref(), Action::OneOf(choices) if choices.len() == 3 && choices[0].weight == 3));
    assert!(!plan.draws.iter().any(|(path, _)| path.starts_with("fault[kill]")), "{:?}", plan.draws);
}

#[test]
fn a_draw_deep_in_a_fault_is_made_once_for_the_run() {
    let source = format!(
        "{HEADER}[[fault]]\nevery = \"1s\"\ndo = {{ one_of = [{{ crash = \"a\" }}, {{ weight = {{ draw = [2, 9] }}, \
         pause = {{ one_of = [\"b\", \"c\"] }} }}] }}\n"
    );
    let draws = draws(&source, 3);
    let paths: Vec<&str> = draws.keys().map(String::as_str).collect();
    assert_eq!(paths, ["fault[1].do.one_of[2].pause", "fault[1].do.one_of[2].weight"]);
}

#[test]
fn only_the_chosen_alternative_counts_as_drawn() {
    let source = format!("{HEADER}x = {{ one_of = [{{ draw = [1, 9] }}, {{ draw = [10, 19] }}] }}\n");
    for seed in 0..20 {
        let draws = draws(&source, seed);
        let x: i64 = draws["system.x"].parse().unwrap();
        let inner = format!("system.x.one_of[{}]", if x < 10 { 1 } else { 2 });
        assert_eq!(draws.len(), 2);
        assert_eq!(draws[&inner], draws["system.x"]);
    }
}

#[test]
fn entries_that_are_not_enabled_are_gone_and_the_others_keep_their_names() {
    let source = format!(
        "{HEADER}[[workload]]\nname = \"mixed\"\nenabled = false\n\
         [[fault]]\nat = \"1s\"\nenabled = {{ chance = 0.5 }}\ndo = {{ crash = \"server\" }}\n\
         [[fault]]\nafter = \"fault-1\"\ndo = {{ crash = \"server\" }}\n\
         [[fault]]\nat = \"2s\"\nenabled = true\ndo = {{ crash = \"server\" }}\n"
    );
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..40 {
        let plan = scenario(&source).plan(seed).unwrap();
        assert!(plan.workloads.is_empty());
        let names: Vec<String> = plan.faults.iter().map(|rule| rule.name.clone().unwrap().into_inner()).collect();
        seen.insert(names.join(" "));
    }
    // The second waits for the first, and is gone with it.
    assert_eq!(seen.into_iter().collect::<Vec<_>>(), ["fault-1 fault-2 fault-3", "fault-3"]);
}

#[test]
fn a_late_fault_may_stay_out_of_a_short_run() {
    let fault = "[[fault]]\nat = { draw = [\"1s\", \"15s\"] }\ndo = { crash = \"server\" }\n";
    assert!(Scenario::parse("x.toml", &format!("{HEADER}{fault}")).is_err());
    let scenario = scenario(&format!("{HEADER}[run]\nmain = {{ draw = [\"10s\", \"20s\"] }}\n{fault}"));
    assert!((0..50).all(|seed| scenario.plan(seed).is_ok()));
}

#[test]
fn corners_have_only_the_ends_of_ranges() {
    let text = format!(
        "{HEADER}a = {{ draw = [1, 1000] }}\nb = {{ one_of = [1, 2, 3] }}\n[[fault]]\nname = 'f'\n\
         enabled = {{ chance = 0.1 }}\nevery = {{ draw = ['1s', '5s'] }}\nfor = {{ draw = ['1ms', '9ms'] }}\n\
         do = {{ crash = 'server' }}\n"
    );
    let corners = scenario(&text).corners();
    let of_seed = |seed: u64| {
        let draws: BTreeMap<String, String> = corners.plan(seed).unwrap().draws.into_iter().collect();
        ["system.a", "system.b", "fault[f].enabled", "fault[f].every", "fault[f].for"]
            .map(|path| draws.get(path).cloned().unwrap_or_default())
    };
    assert_eq!(of_seed(0), ["1", "1", "true", "\"1s\"", "\"1ms\""]);
    assert_eq!(of_seed(1), ["1000", "3", "true", "", "\"9ms\""]);
    assert_eq!(of_seed(2)[2..], ["true", "\"1s\"", "\"9ms\""]);
    let mixed: Vec<[String; 5]> = (3..200).step_by(4).map(of_seed).collect();
    let distinct = |nth: usize| mixed.iter().map(|draws| &draws[nth]).collect::<BTreeSet<_>>().len();
    assert_eq!([0, 1, 2, 3, 4].map(distinct), [2, 3, 2, 2, 2]);
}

#[test]
fn no_corner_pins_an_interval_to_zero() {
    let text = format!("{HEADER}[[fault]]\nevery = {{ draw = ['0s', '1s'] }}\ndo.crash_restart = 'server'\n");
    let corners = scenario(&text).corners();
    for seed in 0..4 {
        assert_eq!(corners.plan(seed).unwrap().draws, []);
    }
}

#[test]
fn limits_favour_the_ends_and_reach_all_magnitudes() {
    let drawn = |range: &str| -> Vec<String> {
        let scenario = scenario(&format!("{HEADER}a = {{ limits = {range} }}\n"));
        (0..600).map(|seed| scenario.plan(seed).unwrap().draws.remove(0).1).collect()
    };
    for (range, ends) in [
        ("[0, 1_000_000]", ["0", "1000000"]),
        ("[-500, 500]", ["-500", "500"]),
        ("[0.25, 1.0]", ["0.25", "1.0"]),
        ("['0s', '10s']", ["\"0ns\"", "\"10s\""]),
    ] {
        let values = drawn(range);
        let counts = ends.map(|end| values.iter().filter(|value| *value == end).count());
        assert!(counts.iter().all(|count| (160..260).contains(count)), "{range}: {counts:?}");
        assert!(values.iter().collect::<BTreeSet<_>>().len() > 50, "{range}");
    }
    let digits: BTreeSet<usize> = drawn("[0, 1_000_000]").iter().map(String::len).collect();
    assert_eq!(digits, (1..=7).collect());
}

/// Ten seeds share a setup. Each draw has a value that chance would rarely give.
const SHARED: &str = "
    per_run = ['choice']
    choice.one_of = [0, 0, 0, 0, 0, 0, 0, 0, 1, 2]
    servers.one_of = [3, 3, 3, 3, 3, 3, 3, 3, 1, 5]
    rare.chance = 0.01
    size.limits = [1, 1000]
    [run]
    seeds_per_setup = 10
";

/// The values of a draw in [`SHARED`] with these seeds.
fn shared_values(key: &str, seeds: impl IntoIterator<Item = u64>) -> Vec<String> {
    let scenario = scenario(&format!("{HEADER}{SHARED}"));
    seeds.into_iter().map(|seed| scenario.plan(seed).unwrap().system_params()[key].to_string()).collect()
}

#[test]
fn the_first_setups_have_each_value_and_the_later_ones_keep_the_weights() {
    let first = |key: &str| BTreeSet::from_iter(shared_values(key, [0, 10, 20]));
    assert_eq!(first("servers"), ["1", "3", "5"].map(str::to_owned).into());
    assert!(first("rare").contains("true") && first("rare").contains("false"));
    assert!(first("size").contains("1") && first("size").contains("1000"));

    let later = shared_values("servers", (3..203).map(|setup| setup * 10));
    assert!((140..180).contains(&later.iter().filter(|value| *value == "3").count()), "{later:?}");
}

#[test]
fn only_the_keys_in_per_run_differ_within_a_setup() {
    assert_eq!(BTreeSet::from_iter(shared_values("servers", 0..10)).len(), 1);
    assert_eq!(BTreeSet::from_iter(shared_values("choice", 0..3)).len(), 3);

    let [first, second] = [0, 1].map(|seed| scenario(&format!("{HEADER}{SHARED}")).plan(seed).unwrap());
    assert_eq!(first.system_of_setup(), second.system_of_setup());
}

#[test]
fn the_listed_values_of_the_draws_are_those_that_seeds_yield() {
    let source = format!("{HEADER}nested.one_of = ['a', {{ limits = ['1ms', '2s'] }}]\nany.draw = [1, 9]\n{SHARED}");
    let scenario = scenario(&source);
    let mut values = scenario.draft().values_of_draws(None);
    let keys = ["choice", "nested", "nested.one_of[2]", "rare", "servers", "size"];
    assert_eq!(Vec::from_iter(values.keys().cloned()), keys.map(|key| format!("system.{key}")));

    for (path, value) in (0..50).flat_map(|setup| scenario.plan(setup * 10).unwrap().draws) {
        values.entry(path).or_default().remove(&value);
    }
    assert!(values.values().all(BTreeSet::is_empty), "{values:?}");
}
