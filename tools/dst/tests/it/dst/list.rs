//! Tests of `dst list`, which describes systems and scenarios.

use e2e::{Exit, assert_has};

use super::{column, dst, has_row};

#[test]
fn the_overview_has_a_line_for_each_system() {
    let screen = dst("list").expect(Exit::Passed).out;

    // A row has the name of a system, its numbers of scenarios and of planted bugs, and its description.
    for row in ["forgetful 0 3 A register in memory.", "plain 0 0", "programs 0 0", "maelstrom 0 0", "test 0 0"] {
        assert!(has_row(&screen, row), "{row}:\n{screen}");
    }
    assert_has(&screen, &["crash, kill, ", "world.sync-does-nothing"]);
}

#[test]
fn a_name_describes_that_system() {
    let system = dst("list forgetful --json").expect(Exit::Passed).last()["systems"][0].take();
    assert_eq!(system["ops"], serde_json::json!(["read", "write", "cas"]));
    assert_eq!(column(&system["events"], "name"), ["sim.booted", "sim.crashed", "forgetful.stored"]);
    assert_eq!(column(&system["planted"], "name"), ["forgetful.stale", "forgetful.panics", "forgetful.harmless"]);

    let screen = dst("list forgetful").expect(Exit::Passed).out;
    for row in [
        "roles server, client",
        "forgetful.stored { value }",
        "forgetful.stale breaks linearizable",
        "clients integer How many clients there are.",
        "reads = 0.5 number",
    ] {
        assert!(has_row(&screen, row), "{row}:\n{screen}");
    }

    let listing = dst("list plain --json").expect(Exit::Passed).last();
    assert_eq!(listing["systems"].as_array().unwrap().len(), 1);
    assert_eq!(listing["systems"][0]["name"], "plain");

    let ended = dst("list forgetfull").expect(Exit::BadInput);
    assert!(ended.err.contains("did you mean `forgetful`?"), "{}", ended.err);
}

#[test]
fn a_path_lists_its_scenarios() {
    let listing = dst("list tests/scenarios --json").expect(Exit::Passed).last();
    let paths = ["calm", "crash", "plain"].map(|name| format!("tests/scenarios/{name}.toml"));
    assert_eq!(column(&listing["scenarios"], "path"), paths.each_ref().map(String::as_str));

    let screen = dst("list tests/scenarios").expect(Exit::Passed).out;
    assert_eq!(screen.lines().count(), 3, "{screen}");
    assert!(has_row(&screen, "tests/scenarios/calm.toml Nothing goes wrong"), "{screen}");
}

#[test]
fn the_json_listing_is_one_object() {
    let ended = dst("list tests/scenarios --json").expect(Exit::Passed);
    assert_eq!(ended.json().len(), 1);
    let all = ended.last();

    let system = &all["systems"][0];
    assert_eq!(system["name"], "forgetful");
    assert_eq!(system["roles"][0], "server");
    assert_eq!(system["selectors"].as_array().unwrap().len(), 0);
    assert_eq!(system["checks"][0], "linearizable");
    assert_eq!(system["planted"][0]["name"], "forgetful.stale");
    assert_eq!(system["planted"][0]["breaks"][0], "linearizable");

    let scenario = &all["scenarios"][0];
    assert_eq!(scenario["path"], "tests/scenarios/calm.toml");
    assert_eq!(scenario["system"], "forgetful");
    assert_eq!(scenario["description"], "Nothing goes wrong");
    assert!(all["faults"].as_array().unwrap().iter().any(|fault| fault == "partition"));
}

#[test]
fn parameters_and_arguments_have_types_and_defaults() {
    let all = dst("list tests/scenarios --json").expect(Exit::Passed).last();
    let system = &all["systems"][0];
    let clients = serde_json::json!([{
        "name": "clients", "type": "integer", "default": null, "min": 0, "doc": "How many clients there are."
    }]);
    assert_eq!(system["parameters"], clients);

    let reads = serde_json::json!([{
        "name": "reads", "type": "number", "default": 0.5, "doc": "The share of operations that only read."
    }]);
    assert_eq!(system["workload_args"]["mixed"], reads);
    assert_eq!(system["workload_args"]["idle"], serde_json::json!([]));
    assert_eq!(system["action_args"], serde_json::json!({}));
}

#[test]
fn an_invalid_file_does_not_hide_the_other_scenarios() {
    let ended = dst("list tests/scenarios Cargo.toml").expect(Exit::BadInput);
    assert!(ended.out.contains("tests/scenarios/calm.toml"), "{}", ended.out);
    assert!(ended.err.contains("Cargo.toml"), "{}", ended.err);
}
