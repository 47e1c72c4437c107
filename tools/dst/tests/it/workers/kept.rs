//! What is kept of runs, when these take their process with them: corpus entries and bundles.

use std::fs;

use e2e::Exit;

use super::{scenarios, start, sweep};

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_kept_run_that_dies_fails_and_the_others_are_checked() {
    let project = scenarios(&[("s", "seeds = { abort = [2], exit = [4] }")]);
    let scenario = project.read("s.toml");
    fs::create_dir(project.path("seeds")).unwrap();
    project.dst("replay s.toml 1 --keep seeds/1.toml").expect(Exit::Passed);
    for seed in [2, 4, 5] {
        let kept = format!("{scenario}[replay]\nseed = {seed}\ndigest = ''\n");
        project.write(format!("seeds/{seed}.toml"), kept);
    }
    let summary = project.dst("sweep seeds --json").expect(Exit::BugFound).summary();
    let all =
        |list: &str, key: &str| Vec::from_iter(summary[list].as_array().unwrap().iter().map(|it| it[key].clone()));
    assert_eq!(all("failures", "signature"), ["process:abort", "process:exit-7"]);
    assert_eq!(all("drifted", "scenario"), ["seeds/5.toml"]);
}

#[test]
fn a_run_that_dies_can_be_kept_but_not_frozen() {
    let project = scenarios(&[("s", "seeds = { abort = [2] }")]);
    project.dst("replay s.toml 2 --freeze --keep kept.toml").expect(Exit::BugFound).says("nothing to freeze");
    project.dst("replay s.toml 2 --max-runs 0 --keep kept.toml").expect(Exit::BugFound);
    assert_eq!(project.dst("replay kept.toml").expect(Exit::BugFound).err, "about to misbehave with seed 2\n");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_run_that_dies_when_it_is_made_again_keeps_its_trace_up_to_there() {
    let project = scenarios(&[("s", "seeds = { panic = [1], panic-then-abort = [2], exit = [3] }")]);
    let ended = sweep(&project, "--seeds 4 --json --jobs 1 --bundles bugs").expect(Exit::HarnessFailed);
    let summary = ended.summary();
    let failures = summary["failures"].as_array().unwrap();
    let files = |signature: &str| {
        let failure = failures.iter().find(|failure| failure["signature"].as_str().unwrap().contains(signature));
        let bundle = project.path(failure.expect(signature)["bundle"].as_str().unwrap());
        let mut files: Vec<_> = fs::read_dir(&bundle).unwrap().map(|file| file.unwrap().file_name()).collect();
        files.sort();
        (files, fs::read_to_string(bundle.join("README.md")).unwrap())
    };
    let (all, _) = files("a bug");
    let expected = [
        ".dst-bundle",
        "README.md",
        "frozen.toml",
        "history.jsonl",
        "minimal.toml",
        "report.json",
        "run.html",
        "scenario.toml",
        "trace.txt",
    ];
    assert_eq!(all, expected);
    let (some, readme) = files("only without a trace");
    // Shrinking records no logs, so it does not meet the abort.
    assert_eq!(
        some,
        [".dst-bundle", "README.md", "minimal.toml", "report.json", "run.html", "scenario.toml", "trace.txt"]
    );
    assert!(readme.contains("when it was repeated the run failed with `process:abort"), "{readme}");
    ended.says("when it was repeated");
    assert_eq!(fs::read_dir(project.path("bugs")).unwrap().count(), 3, "nothing is left beside the bundles");
}

#[test]
fn after_an_interruption_there_are_still_bundles() {
    let project = scenarios(&[("s", "seeds = { panic = [1], stop = [3] }")]);
    let mut running = start(&project, "sweep . --seeds 9 --json --jobs 1 --bundles bugs --timeout 1h");
    running.wait_for("about to misbehave with seed 3");
    running.signal(nix::sys::signal::Signal::SIGINT);
    let summary = running.end().expect(Exit::BugFound).summary();
    assert_eq!(summary["interrupted"], true);
    let bundle = project.path(summary["failures"][0]["bundle"].as_str().unwrap());
    assert!(fs::metadata(bundle.join("trace.txt")).unwrap().len() > 0);
}

#[test]
fn an_interrupted_merge_says_that_it_wrote_no_bundle() {
    // Seed 2 fails. Shrinking it for the bundle then tries seed 3, which blocks.
    let fault = "[[fault]]\nat = \"1s\"\nfor = \"10ms\"\ndo = { pause = \"client\" }";
    let project = scenarios(&[("s", &format!("seeds = {{ block-in-drop = [3] }}\n{fault}"))]);
    let sweep = "sweep s.toml --seeds 2..3 --planted misbehaving.forgets --results results --timeout 1h";
    project.dst(sweep).expect(Exit::BugFound);

    let mut running = start(&project, "merge results --json --bundles bugs");
    running.wait_for("about to block with seed 3");
    running.signal(nix::sys::signal::Signal::SIGINT);
    let ended = running.end().expect(Exit::BugFound).says("interrupted: wrote no bundle for ");
    assert!(ended.summary()["failures"][0]["bundle"].is_null());
    assert_eq!(fs::read_dir(project.path("bugs")).unwrap().count(), 0);
}

#[test]
fn check_reports_a_missing_scenario_of_a_planted_bug() {
    let project = scenarios(&[("s", "seeds = {}")]);
    let own = project.path("scenarios/misbehaving");
    fs::create_dir_all(&own).unwrap();
    fs::rename(project.path("s.toml"), own.join("calm.toml")).unwrap();
    project.dst("check").expect(Exit::Passed).prints("1 scenario: all right");
    fs::rename(own.join("calm.toml"), own.join("clam.toml")).unwrap();
    let out = project.dst("check").expect(Exit::BadInput).out;
    assert!(out.contains("which finds the planted bug `misbehaving.forgets`, does not exist"), "{out}");
    assert!(out.contains("did you mean `clam`?"), "{out}");
}
