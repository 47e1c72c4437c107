//! `dst check`.

use e2e::{Exit, assert_has};

use super::{column, dst, has_row};

#[test]
fn valid_scenarios_are_reported_in_one_line() {
    let ended = dst("check tests/scenarios").expect(Exit::Passed);
    assert_eq!((ended.out.as_str(), ended.err.as_str()), ("3 scenarios: all right\n", ""));
    let ended = dst("check tests/scenarios/calm.toml --json").expect(Exit::Passed);
    assert_eq!(ended.json().len(), 1);
}

#[test]
fn all_errors_and_warnings_of_all_files_are_shown() {
    let files = "tests/others/broken.toml tests/others/no-effect.toml tests/others/unknown-system.toml tests/scenarios";
    let ended = dst(&format!("check {files}")).expect(Exit::BadInput);
    assert_eq!(ended.err, "");
    assert!(ended.out.ends_with("6 scenarios: 6 errors in 2 files, 2 warnings in 1 file\n"), "{}", ended.out);
    let diagnostics = dst(&format!("check {files} --json")).expect(Exit::BadInput).json();
    let expected = [
        ("error", "broken", 7, "`mian`"),
        ("error", "broken", 10, "`mixd`"),
        ("error", "broken", 14, "`writes`"),
        ("error", "broken", 14, "\"some\""),
        ("error", "broken", 18, "`crsh`"),
        ("warning", "no-effect", 14, "`crash` never happens"),
        ("warning", "no-effect", 17, "no `pause` fault"),
        ("error", "unknown-system", 2, "`forgetfull`"),
    ];
    assert_eq!(diagnostics.len(), expected.len() + 1);
    for (found, (level, file, line, subject)) in diagnostics.iter().zip(expected) {
        let path = format!("tests/others/{file}.toml");
        let title = found["title"].as_str().unwrap();
        assert!(found["level"] == level && found["path"] == path && found["line"] == line, "{found}");
        assert_has(title, &[subject]);
        assert_has(&ended.out, &[&format!("{level}: {title}"), &format!("--> {path}:{line}:")]);
    }
}

#[test]
fn a_plan_shows_what_a_seed_will_do() {
    let ended = dst("check --plan tests/others/planned.toml --seed 4").expect(Exit::Passed);
    assert!(has_row(&ended.out, "drawn system.clients = ") && has_row(&ended.out, "on event refused crash server"));
    let line = dst("check --plan tests/others/planned.toml --seed 4 --json").expect(Exit::Passed).last();
    assert_eq!(column(&line["timeline"], "rule")[..2], ["stalls", "then"]);
    // The file says nothing of these.
    assert_eq!(line["workloads"], serde_json::json!([{ "name": "mixed", "phase": "main", "args": { "reads": 0.5 } }]));
    assert_eq!((&line["run"]["zones"], &line["disk"]["atomic"]), (&3.into(), &512.into()));
    assert_eq!(line["quiet_ns"], 15_000_000_000u64);
    assert_eq!(
        (&line["type"], &line["seed"], &line["main_ns"]),
        (&"plan".into(), &4.into(), &2_000_000_000_u64.into())
    );
    let timeline = line["timeline"].as_array().unwrap();
    assert_eq!(
        timeline.len(),
        ended.out.lines().filter(|line| line.contains("crash ") || line.contains("pause ")).count()
    );
    assert!(timeline.iter().any(|planned| planned["at_ns"].is_null() && planned["waits_for"].is_string()));
    // Another seed, another plan; and what it says is what happens.
    let other = dst("check --plan tests/others/planned.toml --seed 5 --json").expect(Exit::Passed).last();
    assert_ne!(other["timeline"], line["timeline"]);
    let run = dst("replay tests/others/planned.toml 4 --json").expect(Exit::Passed).last();
    let happened = run["faults"].as_array().unwrap();
    for planned in timeline.iter().filter(|planned| planned["rule"] == "stalls") {
        let at = planned["at_ns"].as_u64().unwrap();
        let stamp = format!("{}.{:09}s stalls: ", at / 1_000_000_000, at % 1_000_000_000);
        assert!(happened.iter().any(|line| line.as_str().unwrap().starts_with(&stamp)), "{stamp} {happened:?}");
    }
}

#[test]
fn a_plan_needs_exactly_one_scenario() {
    let ended = dst("check --plan tests/scenarios").expect(Exit::BadInput);
    assert!(ended.err.contains("--plan requires exactly one scenario"), "{}", ended.err);
    dst("check tests/scenarios --seed 3").expect(Exit::BadInput);
}

#[test]
fn warnings_fail_only_when_they_are_denied() {
    let file = "tests/others/no-effect.toml";
    let ended = dst(&format!("check {file}")).expect(Exit::Passed);
    assert!(ended.out.ends_with("1 scenario: 2 warnings in 1 file\n"), "{}", ended.out);
    let ended = dst(&format!("check {file} --deny-warnings")).expect(Exit::BadInput);
    assert!(ended.err.contains("--deny-warnings"), "{}", ended.err);
    dst("check tests/scenarios --deny-warnings").expect(Exit::Passed);
    assert_has(&dst(&format!("check {file} --plan")).expect(Exit::Passed).err, &["`crash` never happens"]);
    // Nobody else minds, or mentions them.
    let ended = dst(&format!("replay {file} 1")).expect(Exit::Passed);
    assert!(!ended.out.contains("warning") && !ended.err.contains("warning"), "{}{}", ended.out, ended.err);
}

#[test]
fn json_has_an_object_for_each_diagnostic_and_a_summary() {
    let ended = dst("check tests/others/broken.toml tests/others/no-effect.toml --json").expect(Exit::BadInput);
    let lines = ended.json();
    assert_eq!(lines.len(), 5 + 2 + 1);
    let first = &lines[0];
    assert_eq!(first["type"], "diagnostic");
    assert_eq!((&first["path"], &first["scenario"]), (&"tests/others/broken.toml".into(), &first["path"]));
    assert_eq!((first["line"].as_u64(), first["column"].as_u64()), (Some(7), Some(1)));
    assert_eq!((first["level"].as_str(), first["title"].as_str()), (Some("error"), Some("unknown key `mian`")));
    assert!(first["label"].is_string() && first["help"].as_str().unwrap().contains("did you mean `main`?"));
    assert_eq!(lines[6]["level"], "warning");
    let expected = serde_json::json!({
        "type": "check", "scenarios": 2, "errors": 5, "with_errors": 1, "warnings": 2, "with_warnings": 1,
        "exit_code": Exit::BadInput as i32,
    });
    assert_eq!(ended.last(), expected);
}

#[test]
fn a_cluster_that_is_too_large_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let text = |clients: &str| format!("[system]\nname = \"forgetful\"\nclients = {clients}\n\n[run]\nmain = \"1s\"\n");
    for clients in ["2000", "65000", "100000000", "100000000000"] {
        let file = directory.path().join("many.toml");
        std::fs::write(&file, text(clients)).unwrap();
        let ended = dst(&format!("check {}", file.display())).expect(Exit::BadInput);
        assert!(
            ended.out.contains("the cluster would have ") && ended.out.contains("the maximum is 2000"),
            "{}",
            ended.out
        );
    }
}

#[test]
fn a_pipe_in_a_directory_is_not_read() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("calm.toml"), include_str!("../../scenarios/calm.toml")).unwrap();
    nix::unistd::mkfifo(&directory.path().join("pipe.toml"), nix::sys::stat::Mode::S_IRWXU).unwrap();
    let ended = dst(&format!("check {}", directory.path().display())).expect(Exit::Passed);
    assert_eq!(ended.out, "1 scenario: all right\n");
}

#[test]
fn a_duration_needs_a_known_unit() {
    let ended = dst("sweep tests/scenarios/calm.toml --for 1M").expect(Exit::BadInput);
    assert!(ended.err.contains("found \"1M\": `M` is not a unit"), "{}", ended.err);
}
