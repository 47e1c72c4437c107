//! `avoid_known`: which keys it sets, and which it leaves alone.

use toml::{Table, toml};

use super::extends::{composed, load};
use super::scenario;

const BASE: &str = r#"
    system = { name = "kv", batch = { one_of = [1, 9] }, custom = ["a", "b", "c"] }
    swarm.without = ["restart"]

    [[expect.known]]
    description = "An old bug"
    releases.store = ["<2"]
    avoid = { system.batch.one_of = [8, 9], system.custom = ["a", "b"] }
    untested = "small batches"

    [[expect.known]]
    description = "A bug of all releases"
    avoid = { swarm.without = ["upgrade"], system.custom = ["b", "c"] }
    untested = "upgrades"

    [[expect.known]]
    description = "A bug that needs a power loss"
    avoid.swarm.crashes = false
    untested = "power losses"
"#;

/// The tables `[system]` and `[swarm]` of a scenario that extends [`BASE`], and what it leaves untested.
fn extended(own: &str) -> (Table, Vec<String>) {
    let files = [("own.toml", own), ("base.toml", BASE)];
    let loaded = load(&files).unwrap_or_else(|error| panic!("{error}"));
    let plan = loaded.plan(0).unwrap();

    // A worker gets only the merged text, and must make the same run of it.
    let of_worker = scenario(loaded.source()).plan(0).unwrap();
    assert_eq!((&plan.system_params(), &plan.swarm), (&of_worker.system_params(), &of_worker.swarm));
    assert!(plan.draws.iter().all(|(path, _)| !path.starts_with("expect")), "{:?}", plan.draws);

    let mut tables = composed(&files);
    tables.remove("expect");
    tables["system"].as_table_mut().unwrap().remove("name");
    (tables, plan.expect.untested().map(str::to_owned).collect())
}

#[test]
fn the_causes_of_a_release_are_left_out_except_for_power_losses() {
    let (tables, untested) = extended("extends = 'base.toml'\nexpect.avoid_known = 'store 1.9'");
    let expected = toml! {
        system = { batch = { one_of = [8, 9] }, custom = ["b"] }
        swarm = { without = ["restart", "upgrade"] }
    };
    assert_eq!(tables, expected);
    assert_eq!(untested, ["small batches", "upgrades"]);
    assert_eq!(extended("extends = 'base.toml'\nexpect.avoid_known = 'all'").0, expected);

    let (tables, untested) = extended("extends = 'base.toml'\nexpect.avoid_known = 'store 2.0'");
    assert_eq!(tables["system"], toml! { batch = { one_of = [1, 9] } custom = ["b", "c"] }.into());
    assert_eq!(untested, ["upgrades"]);
    assert!(extended("extends = 'base.toml'").1.is_empty());
}

#[test]
fn a_key_of_the_extending_file_is_kept() {
    let own = "extends = 'base.toml'\nexpect.avoid_known = 'all'\nsystem.batch = 1\nswarm.without = []";
    let (tables, untested) = extended(own);
    assert_eq!(tables, toml! { system = { batch = 1, custom = ["b", "c"] } swarm = { without = ["upgrade"] } });
    assert_eq!(untested, ["upgrades"]);
}

#[test]
fn a_scenario_without_a_swarm_gets_none() {
    let (tables, _) = extended("extends = ['base.toml', '-swarm']\nexpect.avoid_known = 'all'");
    assert!(!tables.contains_key("swarm"), "{tables}");
}
