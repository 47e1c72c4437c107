//! `dst compare`, with the systems of this workspace.

use e2e::{Ended, Exit};
use serde_json::Value;

use crate::in_repository;

fn compare(line: &str) -> Ended {
    in_repository().dst(&format!("compare {line}"))
}

#[test]
fn one_store_stays_available_and_the_other_one_consistent() {
    let compared = compare("scenarios/ring/cap.toml --with kv --json").expect(Exit::Passed);
    let found: Value = serde_json::from_str(&compared.out).unwrap();
    let of = |system: usize| found["systems"][system]["seen"].as_array().unwrap();
    let is_cut_off = |row: &&Value| row["phase"] == "partition" && row["clients"].as_array().unwrap().len() == 1;
    let sum = |system: usize, field: &str| of(system).iter().map(|row| row[field].as_u64().unwrap()).sum::<u64>();
    let available = |system: usize| {
        let row = of(system).iter().find(is_cut_off).unwrap();
        row["ok"].as_f64().unwrap() / row["ops"].as_f64().unwrap()
    };
    assert!(available(0) > 0.8, "{found}");
    assert!(sum(0, "stale") > 0, "{found}");
    assert!(available(1) < 0.01, "{found}");
    assert_eq!(sum(1, "stale"), 0, "{found}");
    // When all is healed, both have all that they acknowledged.
    assert_eq!((sum(0, "lost"), sum(1, "lost")), (0, 0), "{found}");
    // Its nodes need a moment to find each other again.
    let healed = of(0).iter().find(|row| row["phase"] == "after").unwrap();
    let share = |field: &str| healed[field].as_f64().unwrap() / healed["ops"].as_f64().unwrap();
    assert!(share("ok") > 0.98 && share("stale") < 0.02, "{found}");
}

#[test]
fn a_scenario_must_fit_both_systems_and_have_a_partition() {
    let directory = tempfile::tempdir().unwrap();
    let calm = directory.path().join("calm.toml");
    std::fs::write(&calm, "[system]\nname = \"ring\"\n\n[run]\nmain = \"1s\"\n\n[[workload]]\nname = \"registers\"\n")
        .unwrap();
    let of_calm = format!("{} --with kv --seeds 1", calm.display());
    for (line, says) in [
        ("scenarios/ring/members-swarm.toml --with kv", "unknown key `nodes`"),
        ("scenarios/ring/cap.toml --with ring", "is already a scenario of `ring`"),
        ("scenarios/ring/cap.toml --with kw", "unknown system `kw`"),
        (&*of_calm, "there is nothing to compare"),
    ] {
        compare(line).expect(Exit::BadInput).says(says);
    }
}
