//! What users have stored opens whole in every later release.
//!
//! `tests/stored/N` has specimens of version N of the formats, exactly as a release wrote them. Never edit or record
//! them again. A new version of a format gets a new directory, and a row in these tests.
//!
//! The runs are those of `scenarios/native.toml` and `scenarios/program.toml`, whose program `tiny` is built from
//! `tiny.c`. A digest holds for only one version, so no test here compares one.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::fs;
use std::process::Command;

use e2e::{Ended, Exit, Project, run};
use serde_json::json;

use crate::{DST_PROGRAMS, root};

const NATIVE_SEED: u64 = 873_940_000_000_003;
const NATIVE_BUNDLE: &str = "bundles/linearizable-a5aa1388";
const PROGRAM_BUNDLE: &str = "bundles/linearizable-06a963bc";

/// A copy of the specimens of a version, with an empty store.
fn specimens(version: u32) -> Project {
    let project = Project::new(DST_PROGRAMS);
    let directory = root().join(format!("tools/dev/tests/stored/{version}/."));
    run(Command::new("cp").arg("-R").arg(directory).arg(project.directory())).expect_success();
    let store = project.path("empty-store");
    project.with_env("DST_STORE", store)
}

fn with_stored_runs(project: Project) -> Project {
    let store = project.path("store");
    project.with_env("DST_STORE", store)
}

/// Replays a saved run, which must have its seed, its planted bugs and its faults.
#[track_caller]
fn replay(project: &Project, path: &str, seed: u64, planted: &[&str]) -> Ended {
    let ended = project.dst(&format!("replay {path} --json")).expect_json(json!({ "seed": seed, "planted": planted }));
    assert!(!ended.last()["faults"].as_array().unwrap().is_empty(), "{ended}");
    assert!(!ended.err.contains("damaged"), "{ended}");
    ended
}

/// The same for the program, which fails in every run.
#[track_caller]
fn replay_program(project: &Project, path: &str) {
    replay(project, path, 0, &[]).expect_json(json!({ "signature": "linearizable" }));
}

#[test]
fn saved_runs_and_corpus_entries_open() {
    for version in [1, 2] {
        let project = specimens(version);
        project.dst("check scenarios").expect(Exit::Passed);
        for file in ["saved/kept.toml", "saved/frozen.toml", "saved/shrunk.toml"] {
            replay(&project, file, NATIVE_SEED, &["pb.stale-read"]);
        }
        replay_program(&project, "saved/program.toml");
        replay(&project, "seeds/passing.toml", 1, &[]).expect_json(json!({ "verdict": "pass" }));
    }
}

#[test]
fn bundles_and_the_store_have_their_own_copy_of_the_program() {
    for version in [1, 2] {
        let project = specimens(version);
        fs::remove_file(project.path("tiny")).unwrap();
        replay(&project, NATIVE_BUNDLE, NATIVE_SEED, &["pb.stale-read"]);
        replay_program(&project, PROGRAM_BUNDLE);
        replay_program(&with_stored_runs(project), "saved/program.toml");
    }
}

/// Version 3 of saved runs and the store. The specimen of the store lacks the executable, as if evicted.
#[test]
fn a_saved_run_keeps_the_other_scenarios_of_its_bug() {
    for project in [specimens(3), with_stored_runs(specimens(3))] {
        replay(&project, "saved/shrunk.toml", 0, &["pb.stale-read"]);
        project.dst("retest saved/shrunk.toml --no-planted --for 1ms --json").expect_json(json!({
            "other_scenarios": [{ "scenario": "scenarios/longer.toml", "before": { "failed": 3, "runs": 3 } }],
        }));
    }
}

/// Version 4 has changed only saved runs and the store.
#[test]
fn a_regression_scenario_keeps_its_seeds() {
    for project in [specimens(4), with_stored_runs(specimens(4))] {
        let replay = &project.read("seeds/kept.toml").parse::<toml::Table>().unwrap()["replay"];
        project.dst("sweep seeds --json").expect(Exit::Passed).expect_json(json!({ "runs": replay["seeds"] }));
        project.dst("sweep seeds --planted pb.stale-read").expect(Exit::BugFound);
        project.dst("replay seeds/kept.toml --json").expect_json(json!({ "seed": replay["seed"] }));
    }
}

#[test]
fn a_bundle_without_a_private_file_takes_that_from_the_project() {
    let project = specimens(2);
    let bundle = format!("private-{PROGRAM_BUNDLE}");
    project.dst(&format!("replay {bundle}")).expect(Exit::BadInput).mentions(&["private.env"]);
    project.write("private.env", "LEVEL=debug\n");
    replay_program(&project, &bundle);
}

/// In version 3 of a bundle, the copy of the program `ti:ny` has another name. Version 2 kept every name.
#[test]
fn a_bundle_opens_with_and_without_renamed_copies() {
    replay_program(&specimens(3), PROGRAM_BUNDLE);

    let project = specimens(3);
    let table = format!("{PROGRAM_BUNDLE}/inputs.json");
    let mut inputs: serde_json::Value = serde_json::from_str(&project.read(&table)).unwrap();
    inputs["format"] = 2.into();
    inputs.as_object_mut().unwrap().remove("renamed").unwrap();
    project.write(table, inputs.to_string());
    project.shell(&format!("cd {PROGRAM_BUNDLE}/files/* && mv ti_ny ti:ny"));
    replay_program(&project, PROGRAM_BUNDLE);
}

#[test]
fn exported_histories_open() {
    let project = specimens(1);
    for (file, operations) in [("native.jsonl", 155), ("program.jsonl", 2), ("program.edn", 2)] {
        let ended = project.dst(&format!("check-history histories/{file} --json")).expect(Exit::BugFound);
        ended.expect_json(json!({ "operations": operations, "notes": [] }));
    }
}

#[test]
fn a_record_for_the_trends_opens_but_shards_belong_to_their_build() {
    let project = specimens(1);
    project.shell("mkdir shards; mv results/sweeps shards");
    project.dst("merge results --trends trends.html").expect(Exit::Passed).mentions(&["12 runs", "linearizable"]);
    project.dst("merge shards/sweeps/cf2e1106-58d67b72cefa").expect(Exit::BadInput).says("format 12");
}

#[test]
fn reports_and_bundles_are_still_known_as_unedited() {
    let project = specimens(1);
    let outputs = "--junit report.xml --markdown summary.md --bundles bundles --no-shrink";
    project.dst(&format!("sweep scenarios/program.toml --seeds 1 --jobs 1 {outputs}")).expect(Exit::BugFound);
    assert_eq!(project.shell("find bundles -name 'edited-*'").out, "");
}

#[test]
fn a_list_of_known_failures_opens() {
    specimens(1).dst("test --seeds 1 --jobs 1 -- /bin/false").expect(Exit::Passed);
}

#[test]
fn a_saved_run_names_the_version_for_which_its_digest_holds() {
    let project = specimens(1);
    let version = |file: &str| project.read(file).parse::<toml::Table>().unwrap()["replay"]["version"].clone();
    project.dst("replay scenarios/native.toml 1 --keep kept.toml").expect(Exit::Passed);
    assert_eq!(version("kept.toml"), env!("CARGO_PKG_VERSION").into());

    project.edit("kept.toml", env!("CARGO_PKG_VERSION"), "0.0.1");
    project.edit("kept.toml", "digest = \"", "digest = \"0");
    project.dst("replay kept.toml").expect(Exit::Inconclusive).mentions(&["Seedbed 0.0.1"]);

    // A new digest is one of this version, even in a file that had none.
    project.edit("seeds/passing.toml", "digest = \"", "digest = \"0");
    project.dst("sweep seeds/passing.toml --refresh").expect(Exit::Passed);
    assert_eq!(version("seeds/passing.toml"), env!("CARGO_PKG_VERSION").into());
    project.dst("sweep seeds/passing.toml --strict").expect(Exit::Passed);
}

/// Asserts that a command refuses format 99 with one error, and changes no file.
#[track_caller]
fn assert_refused(project: &Project, line: &str) {
    let checksums = || project.shell("find . -type f -exec cksum {} + | sort").out;
    let before = checksums();
    let ended = project.dst(line).expect(Exit::BadInput);
    assert_eq!(ended.text().matches("format 99").count(), 1, "{ended}");
    assert_eq!(checksums(), before, "{ended}");
}

#[test]
fn an_unknown_version_gives_one_error_and_its_file_stays() {
    let project = with_stored_runs(specimens(2));
    // A later version may have any keys, so these must not be the complaint.
    project.edit("seeds/passing.toml", "format = 2", "format = 99\nnovelty = true");
    for command in ["replay", "check", "sweep --refresh"] {
        assert_refused(&project, &format!("{command} seeds/passing.toml"));
    }

    project.edit(format!("{PROGRAM_BUNDLE}/inputs.json"), "\"format\": 2", "\"format\": 99");
    assert_refused(&project, &format!("replay {PROGRAM_BUNDLE}"));
    project.edit(format!("{NATIVE_BUNDLE}/scenario.toml"), "format = 2", "format = 99");
    assert_refused(&project, &format!("replay {NATIVE_BUNDLE}"));

    project.shell(r#"for run in store/runs/*; do echo '{"format":99}' | gzip >"$run"; done"#);
    assert_refused(&project, "replay saved/program.toml");

    for file in ["native.jsonl", "program.jsonl", "program.edn"] {
        project.shell(&format!(r#"sed -i -E 's/("format":|:format )1/\199/' histories/{file}"#));
        assert_refused(&project, &format!("check-history histories/{file}"));
        assert_refused(&project, &format!("export histories/{file} --history converted.edn"));
    }
}

#[test]
fn a_sweep_does_not_replace_a_bundle_of_an_unknown_version() {
    let project = specimens(2);
    let table = format!("{PROGRAM_BUNDLE}/inputs.json");
    project.edit(&table, "\"format\": 2", "\"format\": 99");
    let before = project.read(&table);
    let ended = project.dst("sweep scenarios/program.toml --seeds 1 --bundles bundles --no-shrink");
    assert_ne!(ended.mentions(&["format 99"]).exit(), Exit::Passed);
    assert_eq!(project.read(&table), before);
}
