//! `dst explain --diff` and `dst explain --likelihood`

use std::fs;

use e2e::Exit;

use super::dst;

/// A seed of `crash.toml` with the crash, after which a value is missing.
fn failing() -> u64 {
    let ended = dst("sweep tests/scenarios/crash.toml --seeds 100 --fail-fast --json").expect(Exit::BugFound);
    ended.last()["failures"][0]["seed"].as_u64().unwrap()
}

#[test]
fn two_seeds_diverge_where_their_first_draws_differ() {
    let ended = dst("explain tests/scenarios/crash.toml 1 --diff 2").expect(Exit::Passed);
    assert!(ended.out.contains("the traces diverge after "), "{}", ended.out);
    let found = dst("explain tests/scenarios/crash.toml 1 --diff 2 --json").expect(Exit::Passed).last();
    assert!(found["divergence"]["place"].as_str().unwrap().ends_with(", in its main task"), "{found}");
    let same = dst("explain tests/scenarios/crash.toml 1 --diff 1").expect(Exit::Passed);
    assert!(same.out.contains("both have the same events"), "{}", same.out);
}

#[test]
fn the_nearest_run_that_passes_lacks_a_fault_or_is_reseeded() {
    let line = format!("explain tests/scenarios/crash.toml {} --diff nearest", failing());
    let found = dst(&format!("{line} --json")).expect(Exit::Passed).last();
    let second = found["runs"][1].as_str().unwrap();
    assert!(second.contains("without the fault") || second.contains("--reseed-at"), "{found}");
    assert!(found["divergence"]["same"].as_u64().unwrap() > 10, "{found}");
    assert_eq!(dst(&line).out, dst(&format!("{line} --jobs 1")).out);
    dst("explain tests/scenarios/calm.toml 7 --diff nearest").expect(Exit::BadInput);
}

#[test]
fn files_are_compared_too() {
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str| directory.path().join(name).display().to_string();
    for (name, seed) in [("a", 1), ("b", 2)] {
        dst(&format!("replay tests/scenarios/calm.toml {seed} --freeze --keep {}", file(&format!("{name}.toml"))));
        let trace = dst(&format!("replay tests/scenarios/plain.toml {seed} --trace")).out;
        let events = trace
            .lines()
            .filter(|line| line.starts_with("   ") && line.trim_start().starts_with(char::is_numeric))
            .collect::<Vec<_>>();
        fs::write(file(&format!("{name}.txt")), events.join("\n") + "\n").unwrap();
    }
    for end in ["toml", "txt"] {
        let a = file(&format!("a.{end}"));
        let b = file(&format!("b.{end}"));
        assert!(dst(&format!("explain {a} --diff {a}")).expect(Exit::Passed).out.contains("both have the same events"));
        assert!(dst(&format!("explain {a} --diff {b}")).expect(Exit::Passed).out.contains("the traces diverge"));
    }
    let whole = fs::read_to_string(file("a.txt")).unwrap();
    for (text, why) in [(&whole[..whole.len() - 3], "is truncated"), (&format!("{whole}noise\n"), "is not an event")] {
        fs::write(file("b.txt"), text).unwrap();
        let ended = dst(&format!("explain {} --diff {}", file("a.txt"), file("b.txt"))).expect(Exit::BadInput);
        assert!(ended.err.contains(why), "{}", ended.err);
    }
    let mixed = dst(&format!("explain {} --diff {}", file("a.toml"), file("a.txt"))).expect(Exit::BadInput);
    assert!(mixed.err.contains("a trace can only be compared with another trace"), "{}", mixed.err);
}

#[test]
fn the_output_of_a_replay_is_a_trace() {
    let directory = tempfile::tempdir().unwrap();
    let runs = [("a", "1"), ("b", "2"), ("c", "1 --json"), ("d", "2 --json")];
    let [first, second, json, other_json] = runs.map(|(name, arguments)| {
        let file = directory.path().join(name).display().to_string();
        fs::write(&file, dst(&format!("replay tests/scenarios/plain.toml {arguments} --trace")).out).unwrap();
        file
    });
    let divergence = |other| dst(&format!("explain {first} --diff {other} --json")).expect(Exit::Passed).last();
    assert!(divergence(&first)["divergence"].is_null());
    assert!(divergence(&second)["divergence"].is_object());

    let of_json = |other| dst(&format!("explain {json} --diff {other} --json")).expect(Exit::Passed).last();
    assert!(of_json(&json)["divergence"].is_null());
    assert!(of_json(&other_json)["divergence"].is_object());
    dst(&format!("explain {json} --diff {first}")).expect(Exit::BadInput);
    fs::write(&other_json, &fs::read(&json).unwrap()[..30]).unwrap();
    dst(&format!("explain {json} --diff {other_json}")).expect(Exit::BadInput);
}

#[test]
fn likelihood_counts_failures_and_names_a_passing_run() {
    let seed = failing();
    let line = format!("explain tests/scenarios/crash.toml {seed} --likelihood");
    let found = dst(&format!("{line} --json")).expect(Exit::Passed).last();
    let moments = found["moments"].as_array().unwrap();
    let failed = moments.iter().map(|moment| moment["failed"].as_u64().unwrap());
    assert!(moments.len() >= 12 && failed.clone().any(|failed| failed > 0), "{found}");
    assert!(failed.zip(moments).all(|(failed, moment)| (failed < 8) == moment["spared"].is_u64()), "{found}");
    let text = dst(&format!("{line} --text")).expect(Exit::Passed).out;
    assert_eq!(text, dst(&format!("{line} --text --jobs 1")).out);
    assert!(text.contains("forget: crash server-0"), "{text}");
    // The run that it names does not fail so.
    if let Some(spared) = text.lines().find_map(|line| line.trim().strip_prefix("cargo dst ")) {
        dst(spared).expect(Exit::Passed);
    }
}

/// Draws of one kind change nothing before their moment, and nothing of another kind.
#[test]
fn other_draws_begin_at_their_moment() {
    let run = |flags: &str| dst(&format!("replay tests/scenarios/calm.toml 7 --trace --verbose {flags}")).out;
    let before = run("");
    let after = run("--reseed-at 400ms:1");
    let same = before.lines().zip(after.lines()).take_while(|(one, other)| one == other).last().unwrap().0;
    let time: f64 = same.split_whitespace().next().unwrap().trim_end_matches('s').parse().unwrap();
    assert!((0.3..0.6).contains(&time), "{same}");
    assert_ne!(after, run("--reseed-at 400ms:2"));
    // This scenario has no disk in use.
    let world = |text: &str| text.lines().find(|line| line.starts_with("world")).unwrap().to_owned();
    assert_eq!(world(&before), world(&run("--reseed-at 400ms:1 --only disk")));
    assert_ne!(world(&before), world(&run("--reseed-at 400ms:1 --only network")));
}
