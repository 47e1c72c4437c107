//! Kept runs: `dst replay --keep`, and sweeps of its files.

use std::fs;

use e2e::Exit;
use serde_json::json;

use super::dst;
use super::merge::Results;

/// A directory with one corpus entry.
struct Kept(Results);

impl Kept {
    #[track_caller]
    fn new(run: &str, exit: Exit) -> Kept {
        let directory = Results::new();
        directory.dst(&format!("replay {run} --keep @/run.toml")).expect(exit);
        Kept(directory)
    }

    /// The first failing run of a scenario.
    fn failing(scenario: &str) -> Kept {
        let flags = "--planted forgetful.stale";
        let summary = dst(&format!("sweep {scenario} {flags} --seeds 20 --fail-fast --json")).last();
        Kept::new(&format!("{scenario} {} {flags} --max-runs 0", summary["failures"][0]["seed"]), Exit::BugFound)
    }

    fn text(&self) -> String {
        fs::read_to_string(self.0.0.path().join("run.toml")).unwrap()
    }

    fn write(&self, text: &str) {
        fs::write(self.0.0.path().join("run.toml"), text).unwrap();
    }

    /// Changes the recorded digest, as a change of the code would change that of the run.
    fn drift(&self) {
        self.write(&self.text().replace("digest = \"", "digest = \"0"));
    }
}

#[test]
fn a_planted_bug_shows_whether_a_kept_run_would_notice_it() {
    let kept = Kept::new("tests/scenarios/calm.toml 0", Exit::Passed);
    let before = kept.text();
    kept.0.dst("sweep @ --planted forgetful.stale").expect(Exit::BugFound);
    kept.0.dst("sweep @ --planted forgetful.harmless --refresh");
    assert_eq!(kept.text(), before);
}

#[test]
fn a_sweep_makes_only_the_kept_run() {
    // This seed does not fit into TOML's own integers.
    let run = format!("tests/scenarios/calm.toml {}", u64::MAX);
    let kept = Kept::new(&run, Exit::Passed);
    let digest = dst(&format!("replay {run} --json")).last()["digest"].take();
    let version = env!("CARGO_PKG_VERSION");
    let table = format!("[replay]\nformat = 4\nseed = {}\ndigest = {digest}\nversion = \"{version}\"\n", u64::MAX);
    assert!(kept.text().ends_with(&table), "{}", kept.text());
    assert_eq!(kept.0.dst("replay @/run.toml --json").expect(Exit::Passed).last()["digest"], digest);
    for flags in ["", "--seeds 5", "--strict"] {
        assert_eq!(kept.0.dst(&format!("sweep @ --json {flags}")).expect(Exit::Passed).last()["runs"], 1);
    }
}

#[test]
fn the_minimums_of_a_sweep_do_not_apply_to_a_kept_run() {
    Kept::new("tests/others/unmet.toml 1", Exit::Passed).0.dst("sweep @ --strict").expect(Exit::Passed);
}

#[test]
fn drift_fails_every_report_of_a_strict_sweep_until_it_is_refreshed() {
    let kept = Kept::new("tests/scenarios/calm.toml 3", Exit::Passed);
    let original = kept.text() + "# my own words\n";
    kept.write(&original);
    kept.drift();
    assert!(kept.0.dst("sweep @").expect(Exit::Passed).out.contains("so do 20 further seeds"));
    let screen = kept.0.dst("sweep @ --strict --junit @/r.xml --markdown @/r.md").expect(Exit::BugFound).out;
    assert!(screen.contains("FAIL, 1 corpus entry drifted"), "{screen}");
    let [junit, markdown] = ["r.xml", "r.md"].map(|name| fs::read_to_string(kept.0.0.path().join(name)).unwrap());
    assert!(junit.contains(r#"type="drifted""#), "{junit}");
    for report in [screen, junit, markdown] {
        assert!(report.contains("digest was 0") && report.contains("--refresh"), "{report}");
    }
    kept.0.dst("sweep @/run.toml --shard slice:1/1 --results @/results");
    assert_eq!(kept.0.dst("merge @/results --strict --json").expect(Exit::BugFound).last()["verdict"], "drifted");
    assert!(kept.0.dst("replay @/run.toml").expect(Exit::Inconclusive).err.contains("NOT THE SAME RUN"));
    assert!(!kept.0.dst("replay @/run.toml 4").expect(Exit::Passed).err.contains("NOT THE SAME RUN"));

    assert!(kept.0.dst("sweep @ --refresh").expect(Exit::Passed).out.contains("PASS, 1 digest refreshed"));
    assert_eq!(kept.text(), original);
    kept.0.dst("sweep @").expect(Exit::Passed);
}

#[test]
fn a_frozen_entry_is_compared_by_its_digest_and_an_extension_stays_frozen() {
    let kept = Kept(Results::new());
    kept.0.dst("replay tests/scenarios/calm.toml 3 --freeze --keep @/run.toml").expect(Exit::Passed);
    kept.write(&kept.text().replace("\nfrozen = \"", "\ndigest = \"\"\nfrozen = \"0"));
    let note = |file: &str| kept.0.dst(&format!("replay @/{file}")).err;
    assert!(note("run.toml").contains("NOT THE SAME RUN"));
    kept.0.dst("sweep @ --refresh").expect(Exit::Passed);
    assert_eq!(note("run.toml"), "");
    fs::write(kept.0.0.path().join("more.toml"), "extends = 'run.toml'").unwrap();
    assert!(note("more.toml").contains("NOT THE SAME RUN"));
}

#[test]
fn a_run_that_fails_is_not_refreshed() {
    let kept = Kept::failing("tests/scenarios/calm.toml");
    kept.drift();
    let before = kept.text();
    let summary = kept.0.dst("sweep @ --refresh --json").expect(Exit::BugFound).last();
    assert_eq!((&summary["failures"][0]["signature"], &summary["refreshed"]), (&json!("linearizable"), &json!([])));
    assert!(summary["failures"][0]["replay"].as_str().unwrap().contains("/run.toml "));
    assert_eq!(kept.text(), before);
}

#[test]
fn a_declared_failure_must_occur() {
    let kept = Kept::failing("tests/scenarios/calm.toml");
    kept.write(&(kept.text() + "[expect]\nfails = ['linearizable']\n"));
    kept.0.dst("sweep @").expect(Exit::Passed);
    let without_bug = kept.text().replace("planted = [\"forgetful.stale\"]\n", "");
    kept.write(&without_bug);
    let screen = kept.0.dst("sweep @ --refresh").expect(Exit::BugFound).out;
    assert!(screen.contains("expected a run that fails with linearizable, found none"), "{screen}");
    assert_eq!(kept.text(), without_bug);
}

#[test]
fn a_shrunk_scenario_can_be_kept() {
    let kept = Kept::failing("tests/scenarios/calm.toml");
    kept.0.dst("shrink @/run.toml --max-runs 2 -o @/small.toml").expect(Exit::Passed);
    kept.0.dst("replay @/small.toml --max-runs 0 --keep @/run.toml --force").expect(Exit::BugFound);
    assert_eq!(kept.text().matches("[replay]").count(), 1);
    assert_eq!(kept.0.dst("sweep @/run.toml --json").expect(Exit::BugFound).last()["runs"], 1);
}

#[test]
fn keeping_a_run_that_fails_gives_a_warning() {
    let warns = |run: &str| {
        Results::new().dst(&format!("replay {run} --max-runs 0 --keep @/run.toml")).err.contains("does not pass")
    };
    assert!(warns("tests/others/failing.toml 0") && !warns("tests/scenarios/calm.toml 0"));
}

#[test]
fn bad_input_is_one_error() {
    let kept = Kept::new("tests/scenarios/calm.toml 1 --planted forgetful.harmless", Exit::Passed);
    kept.0.refuses("replay tests/scenarios/calm.toml 2 --keep @/run.toml", "already exists");
    kept.0.refuses("sweep tests/scenarios/calm.toml --seeds 1 --refresh", "found none");

    kept.write(&kept.text().replace("forgetful.harmless", "forgetful.harmles"));
    kept.0.refuses("sweep @/run.toml", "did you mean `forgetful.harmless`?");
}

#[test]
fn a_frozen_run_can_be_kept_again() {
    let kept = Kept::new("tests/scenarios/calm.toml 1 --freeze", Exit::Passed);
    kept.0.dst("replay @/run.toml --keep @/other.toml").expect(Exit::Passed);
    kept.0.dst("sweep @/other.toml --strict").expect(Exit::Passed);
}
