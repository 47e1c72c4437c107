//! What is kept of runs, when these take their process with them: corpus entries and bundles.

use std::fs;

use super::{BAD_INPUT, BUG_FOUND, HARNESS_FAILED, PASSED, dst, scenarios, sweep};

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_kept_run_that_dies_fails_and_the_others_are_checked() {
    let directory = scenarios(&[("s", "seeds = { abort = [2], exit = [4] }")]);
    let scenario = fs::read_to_string(directory.path().join("s.toml")).unwrap();
    fs::create_dir(directory.path().join("seeds")).unwrap();
    dst(&directory, "replay s.toml 1 --keep seeds/1.toml").end().expect(PASSED);
    for seed in [2, 4, 5] {
        let kept = format!("{scenario}[replay]\nseed = {seed}\ndigest = ''\n");
        fs::write(directory.path().join(format!("seeds/{seed}.toml")), kept).unwrap();
    }
    let summary = dst(&directory, "sweep seeds --json").end().expect(BUG_FOUND).summary();
    let all =
        |list: &str, key: &str| Vec::from_iter(summary[list].as_array().unwrap().iter().map(|it| it[key].clone()));
    assert_eq!(all("failures", "signature"), ["process:abort", "process:exit-7"]);
    assert_eq!(all("drifted", "scenario"), ["seeds/5.toml"]);
}

#[test]
fn a_run_that_dies_can_be_kept_but_not_frozen() {
    let directory = scenarios(&[("s", "seeds = { abort = [2] }")]);
    let ended = dst(&directory, "replay s.toml 2 --freeze --keep kept.toml").end().expect(BUG_FOUND);
    assert!(ended.err.concat().contains("nothing to freeze"), "{:?}", ended.err);
    dst(&directory, "replay s.toml 2 --keep kept.toml").end().expect(BUG_FOUND);
    assert_eq!(dst(&directory, "replay kept.toml").end().expect(BUG_FOUND).err, ["about to misbehave with seed 2"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_run_that_dies_when_it_is_made_again_keeps_its_trace_up_to_there() {
    let directory = scenarios(&[("s", "seeds = { panic = [1], panic-then-abort = [2], exit = [3] }")]);
    let ended = sweep(&directory, "--seeds 4 --json --jobs 1 --bundles bugs").end().expect(HARNESS_FAILED);
    let summary = ended.summary();
    let failures = summary["failures"].as_array().unwrap();
    let files = |signature: &str| {
        let failure = failures.iter().find(|failure| failure["signature"].as_str().unwrap().contains(signature));
        let bundle = directory.path().join(failure.expect(signature)["bundle"].as_str().unwrap());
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
    let (some, readme) = files("only after other runs");
    assert_eq!(some, [".dst-bundle", "README.md", "report.json", "run.html", "scenario.toml", "trace.txt"]);
    assert!(readme.contains("when it was repeated the run failed with `process:abort"), "{readme}");
    assert!(ended.err.iter().any(|line| line.contains("when it was repeated")), "{:?}", ended.err);
    assert_eq!(fs::read_dir(directory.path().join("bugs")).unwrap().count(), 3, "nothing is left beside the bundles");
}

#[test]
fn after_an_interruption_there_are_still_bundles() {
    let directory = scenarios(&[("s", "seeds = { panic = [1], stop = [3] }")]);
    let mut running = sweep(&directory, "--seeds 9 --json --jobs 1 --bundles bugs --timeout 1h");
    running.wait_for("about to misbehave with seed 3");
    running.signal(nix::sys::signal::Signal::SIGINT);
    let summary = running.end().expect(BUG_FOUND).summary();
    assert_eq!(summary["interrupted"], true);
    let bundle = directory.path().join(summary["failures"][0]["bundle"].as_str().unwrap());
    assert!(fs::metadata(bundle.join("trace.txt")).unwrap().len() > 0);
}

#[test]
fn check_reports_a_missing_scenario_of_a_planted_bug() {
    let directory = scenarios(&[("s", "seeds = {}")]);
    let own = directory.path().join("scenarios/misbehaving");
    fs::create_dir_all(&own).unwrap();
    fs::rename(directory.path().join("s.toml"), own.join("calm.toml")).unwrap();
    assert!(dst(&directory, "check").end().expect(PASSED).out.contains("1 scenario: all right"));
    fs::rename(own.join("calm.toml"), own.join("clam.toml")).unwrap();
    let out = dst(&directory, "check").end().expect(BAD_INPUT).out;
    assert!(out.contains("which finds the planted bug `misbehaving.forgets`, does not exist"), "{out}");
    assert!(out.contains("did you mean `clam`?"), "{out}");
}
