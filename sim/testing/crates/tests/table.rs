//! Checks each row of the book's table of crates, in a sweep and under `cargo test`.

use std::fs;
use std::process::{Command, Output};

use ordinary_crates::PLANTED;
use serde_json::Value;
use tempfile::TempDir;

const PAGE: &str = include_str!("../../../../tools/book/reference/crates.md");

/// What the table says about the runs that use a crate.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Runs {
    Repeat,
    RepeatIfIsolated,
    Differ,
}

struct Row {
    name: &'static str,
    version: &'static str,
    runs: Runs,
}

fn rows() -> Vec<Row> {
    let row = |line: &'static str| {
        let [name, version, _use, runs] = Vec::from_iter(line.trim_matches(['|', ' ']).split(" | "))[..] else {
            panic!("expected four cells in {line}")
        };
        let runs = match runs {
            "repeat" => Runs::Repeat,
            "repeat when isolated" => Runs::RepeatIfIsolated,
            "**differ**" => Runs::Differ,
            _ => panic!("unknown result in {line}"),
        };
        Row { name: name.trim_matches('`'), version, runs }
    };
    let rows = Vec::from_iter(PAGE.lines().filter(|line| line.starts_with("| `")).map(row));
    assert!(rows.len() > 20);
    rows
}

/// Calls `check` for all rows, and lists those for which it panics.
fn check_each_row(check: fn(&Row)) {
    let rows = rows();
    let wrong = rows.iter().filter(|row| std::panic::catch_unwind(|| check(row)).is_err());
    assert_eq!(Vec::from_iter(wrong.map(|row| row.name)), [""; 0]);
}

#[test]
fn the_versions_are_the_tested_ones() {
    let lock: toml::Table = include_str!("../Cargo.lock").parse().unwrap();
    let packages = lock["package"].as_array().unwrap();
    let named = |name: &str| Vec::from_iter(packages.iter().filter(|package| package["name"].as_str() == Some(name)));
    let dependencies = named("ordinary-crates")[0]["dependencies"].as_array().unwrap();
    for Row { name, version, .. } in rows() {
        // The lock file adds the version to a dependency only if it has several.
        let is_listed = dependencies.contains(&format!("{name} {version}").into());
        assert!(is_listed || matches!(named(name)[..], [only] if only["version"].as_str() == Some(version)), "{name}");
    }
}

/// A project with the scenario `s.toml`, which uses one crate.
struct Project(TempDir);

impl Project {
    fn new(name: &str) -> Project {
        let directory = TempDir::new().unwrap();
        let scenario = format!("[system]\nname = 'ordinary'\nuses = '{name}'\n[run]\nmain = '2s'\n");
        fs::write(directory.path().join("s.toml"), scenario).unwrap();
        Project(directory)
    }

    /// Runs `dst` with `--json`, expects its exit code, and returns its lines.
    #[track_caller]
    fn dst(&self, line: &str, code: i32) -> Vec<Value> {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ordinary-crates"));
        command.args(line.split(' ')).arg("--json").current_dir(&self.0).env("DST_STORE", self.0.path().join("store"));
        let output = command.output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}\n{}", text(&output));
        String::from_utf8(output.stdout).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

#[test]
fn a_sweep_finds_the_bug_and_its_seeds_replay() {
    check_each_row(|row| {
        let project = Project::new(row.name);
        if row.runs == Runs::Differ {
            let lines = project.dst("sweep s.toml --seeds 5 --verify", 3);
            return assert_eq!(lines.len(), 1, "only the summary, and no failure with a seed to replay");
        }

        let mut lines = project.dst("sweep s.toml --seeds 40 --jobs 1", 1);
        let summary = lines.pop().unwrap();
        assert_eq!(summary["scenarios"][0]["isolated"] == true, row.runs == Runs::RepeatIfIsolated);
        assert!(summary["passed"].as_u64() > Some(0), "the values do not vary with the seed");
        let [bug] = &summary["failures"].as_array().unwrap()[..] else { panic!("{}", summary["failures"]) };
        assert!(bug["explanation"].as_str().unwrap().contains(PLANTED), "{bug}");
        for failure in &lines {
            let replay = project.dst(&format!("replay s.toml {}", failure["seed"]), 1);
            assert_eq!(replay.last().unwrap()["digest"], failure["digest"]);
        }

        // Both of these trace or freeze the run, which changes what the simulator allocates.
        let seed = &lines[0]["seed"];
        project.dst(&format!("shrink s.toml {seed} --max-runs 10 -o small.toml"), 0);
        project.dst("replay small.toml", 1);
        // Recorded logs take the place of a global subscriber.
        if row.name != "tracing-subscriber" {
            let traced = project.dst(&format!("replay s.toml {seed} --trace"), 1);
            assert_eq!(traced.last().unwrap()["digest"], lines[0]["digest"]);
        }
    });
}

#[seedbed::test(seeds = 40)]
#[ignore = "another test runs it for each crate"]
async fn subject() {
    ordinary_crates::fail_sometimes(&std::env::var("USES").unwrap()).await;
}

/// The lines that [`subject`] prints when it fails.
fn failure_of_subject(name: &str, variables: &[(&str, &str)]) -> String {
    let mut command = Command::new(std::env::current_exe().unwrap());
    let output = command.args(["--ignored", "subject"]).env("USES", name).envs(variables.to_vec()).output().unwrap();
    assert_eq!(output.status.code(), Some(101), "{}", text(&output));
    text(&output)
}

#[test]
fn a_test_finds_the_bug_and_its_seed_repeats() {
    check_each_row(|row| {
        let verdict = |printed: &str| printed.lines().find(|line| line.starts_with("FAIL with")).unwrap().to_owned();
        for first in ["0", "1000", "2000"] {
            let printed = failure_of_subject(row.name, &[("DST_SEED", first), ("DST_SEEDS", "40")]);
            let Some((_, after)) = printed.split_once("repeat:  DST_SEED=") else {
                assert!(row.runs == Runs::Differ && printed.contains("not deterministic"), "{printed}");
                continue;
            };
            assert!(row.runs != Runs::Differ && printed.contains(PLANTED), "{printed}");
            let seed = after.split(' ').next().unwrap();
            assert_eq!(verdict(&failure_of_subject(row.name, &[("DST_SEED", seed)])), verdict(&printed));
        }
    });
}
