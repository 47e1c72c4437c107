//! `dst sweep --bundles DIR`

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use e2e::Exit;
use serde_json::Value;

use super::dst;

fn files(directory: &Path) -> BTreeSet<String> {
    fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_bundle_has_all_files_of_its_run() {
    let out = tempfile::tempdir().unwrap();
    let dir = out.path().join("made/on/demand");
    let line = format!("sweep tests/scenarios --seeds 20 --bundles {}", dir.display());
    let failure = dst(&format!("{line} --json")).expect(Exit::BugFound).last()["failures"][0].clone();
    let bundle = Path::new(failure["bundle"].as_str().unwrap()).to_owned();
    assert_eq!(files(&dir).len(), 1, "one directory for one bug, and nothing else");
    assert!(bundle.file_name().unwrap().to_str().unwrap().starts_with("linearizable-"));
    let of_all =
        [".dst-bundle", "README.md", "frozen.toml", "history.jsonl", "report.json", "run.html", "scenario.toml"];
    let expected = of_all.into_iter().chain(["trace.txt", "linearization.json", "minimal.toml"]).map(str::to_owned);
    assert_eq!(files(&bundle), expected.collect());
    let text = |name: &str| fs::read_to_string(bundle.join(name)).unwrap();

    assert!(text("scenario.toml").starts_with(&fs::read_to_string("tests/scenarios/crash.toml").unwrap()));
    let replay = failure["replay"].as_str().unwrap();
    assert!(text("README.md").contains(replay), "{}", text("README.md"));

    let report: Value = serde_json::from_str(&text("report.json")).unwrap();
    let frozen = format!("replay {}", bundle.join("frozen.toml").display());
    let again = dst(&format!("{frozen} --json")).expect(Exit::BugFound).last();
    for field in ["world_digest", "signature", "seed", "at_ns", "events"] {
        assert_eq!(again[field], report[field], "{field}");
    }
    assert!(text("README.md").contains(&format!("cargo dst replay {}", bundle.display())), "{}", text("README.md"));

    // The smallest scenario with the same failure, with the line that the summary names.
    let minimal = failure["minimal"].as_str().unwrap();
    assert!(text("minimal.toml").contains(minimal) && text("README.md").contains(minimal), "{minimal}");
    let again = dst(&format!("{} --json", minimal.strip_prefix("cargo dst ").unwrap())).expect(Exit::BugFound).last();
    assert_eq!(again["signature"], report["signature"]);
    let without = dst(&format!("{line} --no-shrink --json")).expect(Exit::BugFound).last();
    assert!(without["failures"][0]["minimal"].is_null() && !bundle.join("minimal.toml").exists());
    dst(&line).expect(Exit::BugFound);

    // What is not linearizable is there as data: the one that a replay gives.
    let details: Value = serde_json::from_str(&text("linearization.json")).unwrap();
    assert_eq!((&report["linearization"], &details["at_ns"]), (&details, &report["at_ns"]));
    assert!(
        details["operations"].as_array().unwrap().iter().any(|step| step["place"].is_null() && step["why"].is_string())
    );

    // The page is the one that `explain` writes.
    let page = out.path().join("page.html");
    dst(&format!("{} -o {}", replay.replace("cargo dst replay", "explain"), page.display())).expect(Exit::Passed);
    assert_eq!(fs::read_to_string(page).unwrap(), text("run.html"));
    assert!(text("README.md").contains("`run.html`"), "{}", text("README.md"));

    // The trace is the one that a replay prints.
    let traced = dst(&format!("{} --trace", replay.strip_prefix("cargo dst ").unwrap())).expect(Exit::BugFound);
    assert!(text("trace.txt").lines().count() > 100);
    assert!(traced.out.contains(&text("trace.txt")));

    let history: Vec<Value> = text("history.jsonl").lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let ended = |how: &str| history.iter().filter(|op| op["outcome"] == how).count() as u64;
    assert_eq!(ended("ok"), report["counters"]["ops_ok"].as_u64().unwrap());
    assert!(history.is_sorted_by_key(|op| op["invoked_ns"].as_u64()));
    let read = history.iter().find(|op| op["input"] == "Read" && op["outcome"] == "ok").unwrap();
    assert!(read["output"].as_str().unwrap().starts_with("Value("), "{read}");
    assert!(read["node"].as_str().unwrap().starts_with("client-"));
    assert!(read["process"].as_u64().unwrap() > 0 && read["ended_ns"].as_u64() > read["invoked_ns"].as_u64());

    // Made again, it is the same.
    let before: Vec<String> = files(&bundle).iter().map(|name| text(name)).collect();
    let ended = dst(&line).expect(Exit::BugFound);
    assert!(ended.out.contains(&format!("bundle: {}", bundle.display())), "{}", ended.out);
    assert_eq!(files(&bundle).iter().map(|name| text(name)).collect::<Vec<_>>(), before);
    assert_eq!(files(&dir).len(), 1);
}

#[test]
fn a_check_that_gives_up_keeps_history_and_trace() {
    let out = tempfile::tempdir().unwrap();
    let file = out.path().join("s.toml");
    let text = "[system]\nname = \"forgetful\"\nclients = 2\n[run]\nmain = \"2s\"\ncheck_budget = 1\n[[workload]]\nname = \"mixed\"\n";
    fs::write(&file, text).unwrap();
    let line = format!("sweep {} --seeds 1 --json --bundles {}", file.display(), out.path().join("bugs").display());
    let last = dst(&line).last();
    let failure = &last["failures"][0];
    assert_eq!((&last["unknown"], &failure["signature"]), (&1.into(), &"unknown:linearizable".into()));
    let bundle = Path::new(failure["bundle"].as_str().unwrap());
    let lines = |name: &str| fs::read_to_string(bundle.join(name)).unwrap().lines().count();
    assert!(lines("history.jsonl") > 20 && lines("trace.txt") > 100);
}

#[test]
fn an_unmet_expectation_of_the_sweep_has_no_bundle() {
    let out = tempfile::tempdir().unwrap();
    dst(&format!("sweep tests/others/never.toml --seeds 3 --bundles {}", out.path().display())).expect(Exit::BugFound);
    assert_eq!(files(out.path()).len(), 0);
}

#[test]
fn a_failure_that_does_not_repeat_is_a_harness_error() {
    let out = tempfile::tempdir().unwrap();
    let line = format!("sweep tests/others/once.toml --seeds 1 --bundles {}", out.path().display());
    let ended = dst(&line).expect(Exit::HarnessFailed);
    assert!(ended.err.contains("when it was repeated the run did not fail"), "{}", ended.err);
    let bundle = fs::read_dir(out.path()).unwrap().next().unwrap().unwrap().path();
    let readme = fs::read_to_string(bundle.join("README.md")).unwrap();
    assert!(readme.contains("it depends on more than its seed"), "{readme}");
}

#[test]
fn a_passing_sweep_writes_no_bundle() {
    let out = tempfile::tempdir().unwrap();
    dst(&format!("sweep tests/scenarios/calm.toml --seeds 2 --bundles {}", out.path().display())).expect(Exit::Passed);
    assert_eq!(files(out.path()).len(), 0);
}

/// Sweeps a scenario that has a bug, and returns its bundle.
fn bundle_in(out: &Path) -> PathBuf {
    let line = format!("sweep tests/scenarios/crash.toml --seeds 20 --json --no-shrink --bundles {}", out.display());
    dst(&line).expect(Exit::BugFound).last()["failures"][0]["bundle"].as_str().unwrap().into()
}

#[test]
fn a_sweep_that_does_not_find_a_bug_again_keeps_its_bundle() {
    let out = tempfile::tempdir().unwrap();
    let bundle = bundle_in(out.path());
    let before = files(&bundle);
    dst(&format!("sweep tests/scenarios/calm.toml --seeds 2 --bundles {}", out.path().display())).expect(Exit::Passed);
    assert_eq!(files(&bundle), before);
}

#[test]
fn the_files_of_the_user_move_to_the_new_bundle() {
    let out = tempfile::tempdir().unwrap();
    let bundle = bundle_in(out.path());
    let text = |name: &str| fs::read_to_string(bundle.join(name)).expect(name);
    let readme = text("README.md");
    let count = files(&bundle).len();
    fs::create_dir_all(bundle.join("tries/empty")).unwrap();
    std::os::unix::fs::symlink("/dev/zero", bundle.join("link")).unwrap();
    for (name, notes) in [("notes.txt", "added"), ("tries/1.txt", "below"), ("README.md", "first")] {
        fs::write(bundle.join(name), notes).unwrap();
    }
    bundle_in(out.path());
    fs::write(bundle.join("README.md"), "second").unwrap();
    bundle_in(out.path());
    assert_eq!(["notes.txt", "tries/1.txt", "README.md"].map(text), ["added", "below", &readme]);
    let edited = BTreeSet::from(["edited-README.md", "edited-edited-README.md"].map(text));
    assert_eq!(edited, ["first", "second"].map(str::to_owned).into());
    assert!(bundle.join("tries/empty").is_dir() && bundle.join("link").is_symlink());
    assert_eq!((files(&bundle).len(), files(out.path()).len()), (count + 5, 1));
}

#[test]
fn a_directory_that_is_in_the_way_of_a_bundle_stays() {
    let out = tempfile::tempdir().unwrap();
    let bundle = bundle_in(out.path());
    fs::remove_file(bundle.join(".dst-bundle")).unwrap();
    let before = files(&bundle);
    let line = format!("sweep tests/scenarios/crash.toml --seeds 20 --no-shrink --bundles {}", out.path().display());
    let ended = dst(&line).expect(Exit::HarnessFailed);
    assert!(ended.err.contains("already exists, and is not a bundle"), "{}", ended.err);
    assert_eq!(files(&bundle), before);
}
