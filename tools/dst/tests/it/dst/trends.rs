//! The records in a results directory, and `dst merge --trends`. `workers::trends` has several commits.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use e2e::Exit;
use serde_json::{Value, json};

use super::merge::Results;

const CRASH: &str = "tests/scenarios/crash.toml --seeds 20";

impl Results {
    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// The only entry of a directory.
    fn only(&self, directory: &str) -> PathBuf {
        let all: Vec<PathBuf> =
            fs::read_dir(self.path(directory)).unwrap().map(|entry| entry.unwrap().path()).collect();
        assert_eq!(all.len(), 1, "{all:?}");
        all[0].clone()
    }

    fn report(&self) -> Value {
        self.dst("merge @ --trends @/report.html --json").expect(Exit::Passed).last()
    }

    /// The runs of the only sweep in the report, and whether it is partial.
    fn reported(&self) -> Value {
        let sweeps = &self.report()["commits"][0]["sweeps"];
        assert_eq!(sweeps.as_array().unwrap().len(), 1);
        json!([sweeps[0]["runs"], sweeps[0]["partial"]])
    }
}

#[test]
fn shards_that_nobody_merged_have_the_same_report() {
    let results = Results::of(CRASH, 2);
    let unmerged = results.report();
    assert_eq!(unmerged["bugs"][0]["state"], "new");
    assert!(!results.path("records").exists(), "neither a shard nor a report writes a record");
    results.dst("merge @").expect(Exit::BugFound);
    fs::remove_dir_all(results.path("sweeps")).unwrap();
    assert_eq!(results.report(), unmerged);
}

#[test]
fn a_record_is_replaced_only_by_one_that_is_as_complete() {
    let results = Results::new();
    let shard = |index| results.dst(&format!("sweep {CRASH} --shard slice:{index}/2 --results @"));
    shard(1);
    results.dst("merge @");
    assert_eq!(results.reported(), json!([10, true]));
    assert!(results.dst("merge @ --trends @/report.html").out.contains("at the last commit: partial"));
    shard(2);
    assert_eq!(results.reported(), json!([20, false]));
    results.dst("merge @");
    let inode = || results.only("records").metadata().unwrap().ino();
    let whole = inode();
    results.dst("merge @");
    assert_eq!(inode(), whole, "an unchanged record is not written again");
    fs::remove_file(results.only("sweeps").join("2.done")).unwrap();
    results.dst("merge @");
    assert_eq!((inode(), results.reported()), (whole, json!([20, false])));
}

#[test]
fn all_reports_of_a_sweep_have_the_state_of_a_bug() {
    let results = Results::new();
    let ended = results.dst(&format!("sweep {CRASH} --results @ --markdown @/s.md --junit @/s.xml"));
    let [markdown, junit] = ["s.md", "s.xml"].map(|name| fs::read_to_string(results.path(name)).unwrap());
    for text in [ended.expect(Exit::BugFound).out, markdown, junit] {
        assert!(text.contains("new since "), "{text}");
    }
}

#[test]
fn a_missed_canary_and_an_early_stop_are_reported() {
    let results = Results::new();
    results.dst("sweep tests/scenarios/calm.toml --seeds 3 --canary forgetful.harmless --results @");
    results.dst(&format!("sweep {CRASH} --fail-fast --results @"));
    let ended = results.dst("merge @ --trends @/report.html --markdown @/report.md").expect(Exit::Passed);
    let [page, markdown] = ["report.html", "report.md"].map(|name| fs::read_to_string(results.path(name)).unwrap());
    for text in [&ended.out, &page, &markdown] {
        assert!(text.contains("missed the canary forgetful.harmless"), "{text}");
    }
    assert_eq!(page.matches("stopped early").count(), 1);
    assert!(results.report()["bugs"][0]["seeds"].as_u64().unwrap() < 20, "only the runs that were made count");
}

#[test]
fn a_scenario_that_tested_nothing_does_not_hide_the_bugs_of_the_others() {
    let results = Results::new();
    results.dst(&format!("sweep tests/others/vacuous.toml {CRASH} --results @"));
    assert_eq!(results.report()["bugs"][0]["state"], "new");
}

#[test]
fn a_scenario_without_faults_is_idle() {
    let results = Results::new();
    results.dst("sweep tests/scenarios/calm.toml --seeds 101 --results @");
    let idle = results.report()["idle_scenarios"].take();
    assert_eq!(Vec::from_iter(idle.as_array().unwrap().iter().map(|it| &it["reason"])), ["no-faults"]);
}

#[test]
fn trouble_with_the_records_changes_no_verdict() {
    for (flags, exit) in [(CRASH, Exit::BugFound), ("tests/scenarios/calm.toml --seeds 2", Exit::Passed)] {
        let results = Results::of(flags, 2);
        fs::write(results.path("records"), "").unwrap();
        assert!(results.dst("merge @").expect(exit).err.contains("warning: this sweep is not recorded"));
        fs::remove_file(results.path("records")).unwrap();
        fs::create_dir(results.path("records")).unwrap();
        fs::write(results.path("records/cut.json"), "{\"format\":1,\"swe").unwrap();
        for ended in
            [results.dst("merge @").expect(exit), results.dst("merge @ --trends @/r.html").expect(Exit::Passed)]
        {
            assert!(ended.err.contains("records/cut.json` is unreadable (EOF"), "{}", ended.err);
        }
        assert!(fs::read_to_string(results.path("r.html")).unwrap().contains("cut.json"));
    }
}

#[test]
fn bad_input_writes_nothing() {
    let results = Results::new();
    results.refuses("merge @/nowhere --trends @/r.html", "expected a results directory");
    results.refuses("merge @ --trends @/r.html", "found none");
    results.dst(&format!("sweep {CRASH} --results @"));
    results.refuses("merge @ --trends @/nowhere/r.html", "there is no directory");
    results.refuses("merge @ --trends @/r.html --markdown @/nowhere/r.md", "there is no directory");
    results.refuses("merge @ --trends @/r.html --markdown @/r.html", "given for two outputs");
    assert!(!results.path("r.html").exists());
}
