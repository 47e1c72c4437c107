//! `.ci/run` chooses the right steps, and every step is known wherever steps are listed.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use e2e::{Ended, Exit, Project};
use regex_lite::Regex;
use serde_json::Value;

use crate::{files, root};

fn repository() -> Project {
    Project::at(root(), root().join(".ci/run"))
}

/// Runs a script in the repository, and returns its output.
fn bash(script: &str) -> String {
    e2e::run(repository().command_of("bash", "-c").arg(script)).expect_success().out
}

/// The steps for which `.ci/run` has a function.
fn steps() -> BTreeSet<String> {
    let definition = Regex::new(r"(?m)^step_(\w+)\(\)").unwrap();
    let scripts = ["quick", "default", "further"].map(|kind| repository().read(format!(".ci/{kind}-steps"))).concat();
    let steps: BTreeSet<String> = definition.captures_iter(&scripts).map(|found| found[1].to_owned()).collect();
    assert!(steps.contains("test"), "{steps:?}");
    steps
}

/// The steps in the output of `--list`. Each indented line begins with the name of one.
fn listed(ended: Ended) -> BTreeSet<String> {
    let name = |line: &str| Some(line.strip_prefix("  ")?.split(' ').next()?.to_owned());
    ended.expect_success().out.lines().filter_map(name).collect()
}

#[test]
fn every_step_is_listed() {
    assert_eq!(listed(repository().dst("--list")), steps());
}

#[test]
fn the_nightly_workflow_lists_every_step() {
    let workflow: Value = serde_norway::from_str(&repository().read(".github/workflows/steps.yml")).unwrap();
    let matrix = workflow["jobs"]["step"]["strategy"]["matrix"]["step"].clone();
    assert_eq!(serde_json::from_value::<BTreeSet<String>>(matrix).unwrap(), steps());
    assert!(workflow["on"]["schedule"][0]["cron"].is_string());
}

/// An ignored test names the step that runs it, so this also notices a test that has lost its step.
#[test]
fn every_step_that_a_text_names_exists() {
    let mut words = steps();
    words.extend(["quick", "record"].map(str::to_owned));
    let mention = Regex::new(r"\.ci/run ([a-z0-9_]+)").unwrap();
    for file in [files(root(), "md"), files(root(), "rs")].concat() {
        for line in fs::read_to_string(&file).unwrap().lines().filter(|line| line.contains(".ci/")) {
            for found in mention.captures_iter(line) {
                assert!(words.contains(&found[1]), "{}: {line}", file.display());
            }
        }
    }
}

#[test]
fn the_table_of_paths_selects_every_step_and_has_no_stale_pattern() {
    let table = repository().read(".ci/paths");
    let rows = table.lines().filter(|line| !line.starts_with('#'));
    let words = BTreeSet::from_iter(rows.flat_map(|row| row.split_whitespace().skip(1)));
    let words = Vec::from_iter(words).join(" ");
    assert_eq!(listed(repository().dst(&format!("--list quick {words}"))), steps());

    let stale = r#"mapfile -t files < <(find . -name target -prune -o -name .git -prune -o -printf '%P\n')
                   grep '^[^#]' .ci/paths | while read -r pattern _; do
                     for file in "${files[@]}"; do [[ $file == $pattern ]] && continue 2; done
                     echo "$pattern"
                   done"#;
    assert_eq!(bash(stale), "");
}

/// A repository with the real `.ci/run`, whose steps only note that they have run. Step `X` fails if `X.fails` exists.
fn sandbox() -> Project {
    let project = Project::new(".ci/run").without_env("CARGO_TARGET_DIR");
    for (kind, steps) in [("quick", "format lint"), ("default", "build test slow"), ("further", "deep_a deep_b")] {
        let step = |name| format!("step_{name}() {{ # {name}\n  echo {name} >>ran\n  [ ! -e {name}.fails ]\n}}\n");
        project.write(format!(".ci/{kind}-steps"), steps.split(' ').map(step).collect::<String>());
    }
    project.write(".ci/paths", "# A comment.\n\n*.md test\nsrc/* default\nsrc/deep/* deep_*\nnotes/*\n");
    project.write(".gitignore", "/target\n/ran\n*.fails\n");
    project.write("src/deep/a.rs", "");
    project.shell(&format!("cp '{}'/.ci/run '{0}'/.ci/install .ci; touch .ci/helpers .ci/records", root().display()));
    project.shell("git init --quiet");
    commit(&project);
    project
}

fn commit(project: &Project) {
    project.shell("git add .; git -c user.name=test -c user.email=test@example.com commit --quiet --message test");
}

/// Runs `.ci/run`, checks whether it passes, and returns the sorted names of the steps that have run.
#[track_caller]
fn ran(project: &Project, line: &str, passes: bool) -> String {
    project.write("ran", "");
    let ended = e2e::run(&mut project.command_of("bash", &format!(".ci/run {line}")));
    assert_eq!(ended.status.code(), Some(if passes { 0 } else { 1 }), "{ended}");
    let mut steps = Vec::from_iter(project.read("ran").lines().map(str::to_owned));
    steps.sort();
    steps.join(" ")
}

#[test]
fn a_whole_run_ends_after_a_quick_step_that_fails_and_can_be_resumed() {
    let project = sandbox();
    assert_eq!(ran(&project, "quick", true), "format lint");
    assert_eq!(ran(&project, "--failed", true), "");

    project.shell("touch format.fails test.fails");
    assert_eq!(ran(&project, "", false), "format lint");
    project.shell("rm format.fails");
    assert_eq!(ran(&project, "--failed", false), "build format slow test");

    // A failure is remembered until its own step passes.
    assert_eq!(ran(&project, "slow", true), "slow");
    project.shell("rm test.fails");
    assert_eq!(ran(&project, "--failed", true), "test");
    assert_eq!(ran(&project, "--failed", true), "");
}

#[test]
fn the_changed_files_choose_the_steps() {
    let project = sandbox();
    assert_eq!(ran(&project, "--changed", true), "");
    project.write("notes/new file", "");
    assert_eq!(ran(&project, "--changed", true), "format lint");
    project.write("docs/new.md", "");
    assert_eq!(ran(&project, "--changed", true), "format lint test");

    commit(&project);
    assert_eq!(ran(&project, "--changed HEAD~", true), "format lint test");
    project.write("unlisted", "");
    assert_eq!(ran(&project, "--changed", true), "build format lint slow test");

    // The old name of a moved file counts too.
    commit(&project);
    project.shell("git mv src/deep/a.rs notes");
    assert_eq!(ran(&project, "--changed", true), "build deep_a deep_b format lint slow test");
    assert_eq!(ran(&project, "--list --changed", true), "");
}

#[test]
fn a_bad_argument_runs_nothing() {
    let project = sandbox();
    for line in ["test tset", "--changed nowhere", "--changed HEAD test", "--failed test", "--fail", "record test"] {
        e2e::run(&mut project.command_of("bash", &format!(".ci/run {line}"))).expect(Exit::BadInput);
    }
    assert!(!project.path("ran").exists());
}

/// `quick` and `record` find their tests in the sources, so they must recognize each way of writing a snapshot.
#[test]
fn the_tests_of_snapshots_and_pages_are_found() {
    let found = bash(r#". .ci/records; tests_calling "$page_calls""#);
    let found = BTreeSet::from_iter(found.lines());
    assert!(found.contains("the_page_of_keys_is_current") && found.contains("the_page_is_current"), "{found:?}");
    for snapshot in files(root(), "snap") {
        // The header names the test's file, which lies beside the directory `snapshots`.
        let header = fs::read_to_string(&snapshot).unwrap();
        let source = Path::new(header.lines().find_map(|line| line.strip_prefix("source: ")).unwrap());
        let source = snapshot.parent().unwrap().with_file_name(source.file_name().unwrap());
        let text = repository().read(&source);
        assert!(found.iter().any(|test| text.contains(&format!("fn {test}("))), "{}", source.display());
    }
}
