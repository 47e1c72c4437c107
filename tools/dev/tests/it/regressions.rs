//! `dst replay --keep` turns a rare failure into a regression scenario, which the other commands then use.
//!
//! A replay without `--planted` stands in for the fixed code.

use std::fs;

use e2e::{Ended, Exit, Project};
use serde_json::json;

use crate::{DST, root};

const BUG: &str = "--planted pb.stale-read";
const KEPT: &str = "seeds/stale.toml";

/// A project with one scenario of `primary_backup`, and a store of its own.
fn project_with(scenario: &str) -> Project {
    let project = Project::new(DST);
    project.write("s.toml", fs::read(root().join(format!("scenarios/primary_backup/{scenario}.toml"))).unwrap());
    let store = project.path("store");
    project.with_env("DST_STORE", store)
}

/// Finds the bug, and returns the arguments that replay that run without it.
fn find(project: &Project) -> String {
    let summary = project.dst(&format!("sweep s.toml --seeds 100..600 --fail-fast {BUG} --json")).last();
    let (_, arguments) = summary["failures"][0]["replay"].as_str().unwrap().split_once(" replay ").unwrap();
    arguments.replace(BUG, "")
}

fn keep(project: &Project, run: &str, max_runs: u64) -> Ended {
    project.dst(&format!("replay {run} --keep {KEPT} --max-runs {max_runs} --force --json"))
}

fn table(project: &Project, file: &str) -> toml::Table {
    project.read(file).parse().unwrap()
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_rare_failure_becomes_a_scenario_that_fails_most_seeds_and_only_with_its_bug() {
    let project = project_with("swarm");
    let run = find(&project);
    let kept = keep(&project, &run, 1500).expect(Exit::Passed).last()["kept"].take();
    assert_eq!((&kept["kind"], &kept["passes"]), (&json!("regression"), &json!(true)), "{kept}");
    assert!(kept["faults"].as_u64() <= Some(5), "{kept}");
    project.dst("check seeds --deny-warnings").expect(Exit::Passed);

    // The rate holds for seeds that the command has never seen.
    let mut plain = table(&project, KEPT);
    plain.remove("replay");
    project.write("plain.toml", plain.to_string());
    let summary = project.dst(&format!("sweep plain.toml --seeds 7000..7100 {BUG} --json")).last();
    assert!(summary["failed"].as_u64() >= Some(40), "{kept}: {}", summary["failed"]);
    project.dst("sweep plain.toml --seeds 7000..7100").expect(Exit::Passed);

    // The rules of the original still hold.
    project.dst(&format!("replay {run} {BUG} --keep frozen.toml --freeze")).expect(Exit::BugFound);
    assert_eq!(plain["run"]["quiet"], table(&project, "frozen.toml")["run"]["quiet"]);
}

#[test]
fn the_corpus_runs_its_seeds_and_retest_tries_it_first() {
    let project = project_with("deposed-primary");
    let run = find(&project);
    let seeds = keep(&project, &run, 100).expect(Exit::Passed).last()["kept"]["seeds"].take();
    for flags in ["--strict", "--seeds 1", "--for 1ms"] {
        project
            .dst(&format!("sweep seeds {flags} --json"))
            .expect(Exit::Passed)
            .expect_json(json!({ "passed": seeds }));
    }
    project.dst(&format!("sweep seeds {BUG}")).expect(Exit::BugFound);

    // It can refute a fix, but only the original can confirm one.
    let answer = project.dst(&format!("retest {run} --for 2s --json")).last();
    assert!(answer["passed_in_shrunk"].as_u64() > Some(0), "{answer}");
    fs::remove_file(project.path("s.toml")).unwrap();
    project.dst(&format!("retest {KEPT} {BUG}")).expect(Exit::BugFound);
    // The code that was saved with it lacks the bug, so no rate is measured with that.
    let answer = project.dst(&format!("retest {KEPT} --for 2s --json")).expect(Exit::Inconclusive).last();
    assert!(answer["before"]["runs"].as_u64() < Some(20), "{answer}");

    // A digest means nothing to it, but a fault that no longer fires does.
    project.edit(KEPT, "digest = \"", "digest = \"0");
    project.dst("sweep seeds --strict").expect(Exit::Passed);
    let dead_fault = "[[fault]]\nwhen = { op = 'get', nth = 100000 }\ndo.kill = 'primary'\n[replay]";
    project.edit(KEPT, "[replay]", dead_fault);
    project.dst("sweep seeds").expect(Exit::Inconclusive);
}

#[test]
#[cfg(target_os = "linux")]
fn the_file_does_not_depend_on_the_number_of_processors() {
    let project = project_with("deposed-primary");
    let run = find(&project);
    keep(&project, &run, 100).expect(Exit::Passed);
    let first_cpu = "$(sed -n 's/^Cpus_allowed_list:\\s*\\([0-9]*\\).*/\\1/p' /proc/self/status)";
    project.shell(&format!("taskset -c {first_cpu} '{DST}' replay {run} --keep alone.toml --max-runs 100"));
    assert_eq!(project.read("alone.toml"), project.read(KEPT));
}

#[test]
fn a_failure_that_the_scenario_asks_for_is_kept_as_one_run() {
    let project = project_with("deposed-primary");
    let seed = find(&project).split([' ', '@']).nth(1).unwrap().to_owned();
    project.edit("s.toml", "[expect.run]", "[expect]\nfails = ['linearizable']\n[expect.run]");
    keep(&project, &format!("s.toml {seed} {BUG}"), 100).expect_json(json!({ "kept": { "kind": "run" } }));
    project.dst("sweep seeds --json").expect(Exit::Passed).expect_json(json!({ "runs": 1 }));
}

#[test]
fn a_single_run_that_misses_a_planted_bug_gets_further_seeds() {
    let project = project_with("deposed-primary");
    let passes = |seed: &u64| project.dst(&format!("replay s.toml {seed} {BUG}")).exit() == Exit::Passed;
    project.edit("s.toml", "name = \"cut\"", "name = \"cut\"\nenabled.chance = 0.5");
    project.edit("s.toml", "partition = 1\n", "");
    let seed = (0..50).find(passes).unwrap();
    project.dst(&format!("replay s.toml {seed} --keep {KEPT}")).expect(Exit::Passed);
    project.dst("sweep seeds --strict").expect(Exit::Passed);
    project.dst(&format!("sweep seeds {BUG}")).expect(Exit::BugFound);
}

#[test]
fn one_signature_gets_a_run_of_each_scenario_and_five_bundles() {
    let project = project_with("deposed-primary");
    for copy in 0..6 {
        project.write(format!("copies/{copy}.toml"), project.read("s.toml"));
    }
    let line = format!("sweep copies --seeds 4 {BUG} --bundles bundles --no-shrink --json");
    let failures = project.dst(&line).expect(Exit::BugFound).last()["failures"].take();
    let [first] = &failures.as_array().unwrap()[..] else { panic!("{failures}") };
    let runs = Vec::from_iter([first].into_iter().chain(first["elsewhere"].as_array().unwrap()));
    let scenarios = std::collections::BTreeSet::from_iter(runs.iter().map(|run| run["scenario"].as_str()));
    assert_eq!((runs.len(), scenarios.len()), (6, 6));

    let bundles = Vec::from_iter(runs.iter().filter_map(|run| run["bundle"].as_str()));
    assert_eq!(fs::read_dir(project.path("bundles")).unwrap().count(), 5);
    project.dst(&format!("replay {}", bundles[4])).expect(Exit::BugFound);
    let (_, last) = runs[5]["replay"].as_str().unwrap().split_once("dst ").unwrap();
    assert!(!project.dst(last).expect(Exit::BugFound).err.contains("NOT THE SAME RUN"));
}

/// The script of the guide runs in a repository whose `cargo` does what the file `state` of each commit says.
#[test]
fn the_recipe_for_git_bisect_skips_the_commits_without_a_verdict() {
    let project = project_with("deposed-primary");
    let run = find(&project);
    keep(&project, &run, 30).expect(Exit::Passed);
    project.shell(&format!("mv {KEPT} bug.toml; sed 's/primary_backup/renamed/' bug.toml >invalid.toml"));

    let guide = fs::read_to_string(root().join("tools/book/guides/fixes.md")).unwrap();
    let (_, rest) = guide.split_once("```sh\n# ../bisect.sh\n").unwrap();
    project.write("bisect.sh", rest.split_once("```").unwrap().0);
    let cargo = format!(
        r#"#!/bin/sh
        shift
        case $(cat state) in
          broken*) exit 101 ;;
          invalid*) exec '{DST}' sweep ../invalid.toml ;;
          inconclusive*) exit 4 ;;
          good*) exec '{DST}' "$@" ;;
          bad*) exec '{DST}' "$@" {BUG} ;;
        esac"#
    );
    project.write_executable("bin/cargo", cargo);

    let states = "good1 good2 bad1 bad2 inconclusive broken invalid bad3";
    let earlier = "good0 invalid0 broken0 inconclusive0";
    let found = project.shell(&format!(
        "export PATH=$PWD/bin:$PATH GIT_CONFIG_GLOBAL=/dev/null; git init -q repository; cd repository
         git config user.name test; git config user.email test@localhost
         for state in {earlier} {states}; do echo $state >state; git add state; git commit -qm $state; done
         for commit in $(git rev-list --reverse HEAD); do
           git checkout -q $commit; sh ../bisect.sh >/dev/null 2>&1 && printf '0 ' || printf '%s ' $?
         done
         git bisect start HEAD HEAD~11 >/dev/null; git bisect run sh ../bisect.sh >/dev/null 2>&1
         git log -1 --format=%s refs/bisect/bad"
    ));
    assert_eq!(found.out, "0 125 125 125 0 0 1 1 125 125 125 1 bad1\n");
}
