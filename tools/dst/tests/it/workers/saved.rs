//! Tests of saved runs when the code changes: the printed replay line, the store, the corpus, and `dst retest`.
//!
//! A replay line names a run as `SCENARIO SEED@DIGEST`. The *store* keeps the files that this run has read, so that the
//! line still works after they have changed.

use std::fs;
use std::ops::Deref;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use e2e::{Ended, Exit, Project};
use nix::sys::signal::Signal;
use tempfile::TempDir;

use super::{copy_in, misbehaving, scenarios, start};

/// The bug is that the server does not start again after a kill, since its lock is left. It also lists the project's
/// directory, so that any new file there changes the inputs of the run.
const SERVER: &str = "ls -l /app; mkdir /lock || exit 3; while sleep 0.1; do echo tick >>/log; done";

const SCENARIO: &str = r#"
run = { main = "300ms", max_down = "all" }
[system]
name = "programs"
roles.server = { command = "sh", args = ["/app/serve"], files."/app".host = "." }
roles.client = { command = "sh", args = ["-c", "sleep 0.5; echo done"], history.model = "none" }
[[fault]]
name = "at-write"
enabled.chance = 0.5
when = { syscall_entry = "write", where.path = "/log" }
for = "10ms"
do.kill = "server"
"#;

/// A test that fails with half of the seeds.
pub(super) const FLAKY: &str = "[ $(od -An -N1 -tu1 /dev/urandom) -lt 128 ]";

const OTHER_RUN: &str = "NOT THE SAME RUN";

/// A project, and a store of its own outside of it.
pub(super) struct Checkout {
    files: Project,
    cache: TempDir,
}

impl Deref for Checkout {
    type Target = Project;

    fn deref(&self) -> &Project {
        &self.files
    }
}

impl Checkout {
    pub(super) fn new() -> Checkout {
        let files = misbehaving();
        for (name, text) in [("serve", SERVER), ("app.toml", SCENARIO), ("flaky", FLAKY)] {
            files.write(name, text);
        }
        Checkout::of(files, tempfile::tempdir().unwrap())
    }

    pub(super) fn of(files: Project, cache: TempDir) -> Checkout {
        let files = files.with_env("DST_STORE", cache.path().join("store"));
        Checkout { files, cache }.with_store_limit("1GiB")
    }

    pub(super) fn with_store_limit(self, limit: &str) -> Checkout {
        Checkout { files: self.files.with_env("DST_STORE_LIMIT", limit), cache: self.cache }
    }

    fn fix(&self) {
        self.edit("serve", "mkdir", "mkdir -p");
    }

    pub(super) fn store(&self) -> PathBuf {
        self.cache.path().join("store")
    }

    fn directories_of_copies(&self) -> usize {
        let names = fs::read_dir(self.store()).unwrap().map(|entry| entry.unwrap().file_name());
        names.filter(|name| name.to_string_lossy().starts_with("seedbed-pinned-")).count()
    }

    /// The arguments of the replay line that a failing command prints.
    #[track_caller]
    pub(super) fn failure_of(&self, line: &str) -> String {
        let out = self.dst(line).expect(Exit::BugFound).out;
        let (_, arguments) = out.split_once("dst replay ").unwrap();
        arguments.lines().next().unwrap().to_owned()
    }

    /// Finds the bug of the server, and returns the name of its run.
    #[track_caller]
    fn find_bug(&self) -> String {
        self.failure_of(SWEEP)
    }

    /// Replays a run, which must have the digest in its name.
    #[track_caller]
    fn replay_same(&self, run: &str) -> Ended {
        let (_, digest_and_flags) = run.split_once('@').unwrap();
        let digest = &digest_and_flags[..8];
        self.dst(&format!("replay {run}")).expect(Exit::BugFound).prints(&format!("digest {digest}"))
    }
}

const SWEEP: &str = "sweep app.toml --seeds 20 --fail-fast --jobs 1";

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_printed_line_replays_after_any_change_and_names_the_change() {
    let project = Checkout::new();
    let run = project.find_bug();
    assert_eq!(project.replay_same(&run).times_said("since then"), 0);

    project.write("notes", "");
    project.replay_same(&run).says("notes` is new");
    project.fix();
    project.replay_same(&run).says("serve` has other contents").says("dst retest");
    project.edit("app.toml", "300ms", "400ms");
    project.replay_same(&run).says("`app.toml` has other contents");

    // Without the digest, the seed runs on the current files.
    let (with_bare_seed, _) = run.split_once('@').unwrap();
    project.dst(&format!("replay {with_bare_seed}")).expect(Exit::Passed);

    // The store is enough, even if the project is gone.
    let elsewhere = Checkout::of(misbehaving(), project.cache);
    drop(project.files);
    elsewhere.replay_same(&run).says("is missing");
}

const ENDLESS_SWEEP: &str = "sweep app.toml --seeds 100000000 --jobs 1 --json";

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_sweep_goes_on_beside_edits_and_saves_the_version_that_it_has_read() {
    let project = Checkout::new();
    let running = start(&project, &format!("{ENDLESS_SWEEP} --verify"));
    running.wait_for_runs();
    project.write("notes", "");
    running.wait_for_runs();
    project.fix();
    project.write("app.toml", "invalid");
    fs::remove_file(project.path("flaky")).unwrap();
    running.wait_for_runs();
    running.signal(Signal::SIGINT);

    let ended = running.end().expect(Exit::BugFound).says("`serve` has other contents");
    let summary = ended.says("`app.toml` has other contents").says("`notes` is new").summary();
    assert_eq!(summary["failures"].as_array().unwrap().len(), 1);
    let (_, run) = summary["failures"][0]["replay"].as_str().unwrap().split_once("replay ").unwrap();
    project.replay_same(run);
    assert_eq!(project.directories_of_copies(), 0);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_copies_of_a_killed_sweep_are_removed_but_not_those_of_a_running_one() {
    let project = Checkout::new();
    let sweep_from_copies = || {
        let running = start(&project, ENDLESS_SWEEP);
        running.wait_for_runs();
        project.edit("serve", "ls", " ls");
        running.wait_for_runs();
        running
    };
    for _ in 0..2 {
        let sweeps = [sweep_from_copies(), sweep_from_copies()];
        assert_eq!(project.directories_of_copies(), 2);
        for running in sweeps {
            running.signal(Signal::SIGKILL);
            running.end();
        }
    }
}

/// A limit of 0 disables the store.
#[test]
#[ignore = "slow: .ci/run slow"]
fn without_its_inputs_a_run_is_compared_by_its_digest() {
    let project = Checkout::new().with_store_limit("0");
    let run = project.find_bug();
    assert!(!project.store().exists());
    project.replay_same(&run);
    project.fix();
    for command in ["replay", "explain --text", "export --perfetto run.json"] {
        project.dst(&format!("{command} {run}")).expect(Exit::Inconclusive).says(OTHER_RUN);
    }
    project
        .dst(&format!("retest {run} --for 1ms"))
        .expect(Exit::Inconclusive)
        .prints("the old rate of the bug is unknown");
}

#[test]
fn each_checkout_keeps_its_own_run_of_the_same_name() {
    let [first, second] = [Checkout::new(), Checkout::new()];
    std::os::unix::fs::symlink(first.store(), second.store()).unwrap();
    for project in [&first, &second] {
        project.edit("serve", "ls -l /app; ", "");
    }
    let run = first.find_bug();
    assert_eq!(second.find_bug(), run);

    second.fix();
    assert_eq!(first.replay_same(&run).times_said("since then"), 0);
    second.replay_same(&run).says("serve` has other contents");
}

#[test]
fn the_store_is_private_and_notices_damage() {
    let project = Checkout::new();
    let run = project.find_bug();
    assert_eq!(project.store().metadata().unwrap().permissions().mode() & 0o077, 0);

    // A damaged copy can be restored only as long as the original is unchanged.
    let copy = copy_in(&project.store(), "serve").unwrap();
    fs::write(&copy, "").unwrap();
    project.replay_same(&run).says("restored from the original");

    fs::write(&copy, "").unwrap();
    project.fix();
    project
        .dst(&format!("replay {run}"))
        .expect(Exit::Inconclusive)
        .says("is damaged")
        .says("serve` has other contents");

    // Truncate the record of the run itself.
    for entry in fs::read_dir(project.store().join("runs")).unwrap() {
        let entry = entry.unwrap().path();
        fs::write(&entry, &fs::read(&entry).unwrap()[..100]).unwrap();
    }
    project.dst(&format!("replay {run}")).expect(Exit::Inconclusive).says(".json.gz` is damaged");
}

#[test]
fn the_line_for_another_file_system_names_a_saved_run() {
    let project = Checkout::new();
    // After a power loss, the server finds its log but not its data.
    let server =
        "[ -e /log -a ! -s /data ] && exit 3; echo 1 >/data; : >/log; sync /log /; sleep 0.1; echo >>/log; sleep 99";
    project.write("serve", server);
    project.edit("app.toml", "do.kill", "do.crash");
    let out = project.dst(SWEEP).expect(Exit::BugFound).out;
    let line = out.lines().find(|line| line.contains("--file-system")).expect(&out);
    let (_, run) = line.split_once("dst replay ").unwrap();

    project.dst(&format!("shrink {run} -o small.toml --max-runs 5")).expect(Exit::Passed);
    assert!(project.read("small.toml").contains("model = "), "the shrunk run keeps its file system");
    project.dst("replay small.toml").expect(Exit::BugFound);

    project.edit("serve", "exit 3", "true");
    assert_eq!(project.replay_same(run).times_said(OTHER_RUN), 0);
    project.dst(&format!("replay {run} --current-build")).expect(Exit::Inconclusive).says(OTHER_RUN);
}

#[test]
fn a_sweep_goes_on_if_it_cannot_save_a_run() {
    let project = Checkout::new();
    fs::write(project.store(), "not a directory").unwrap();
    project.dst(SWEEP).expect(Exit::BugFound).says("cannot save a run");
    Checkout::new().with_store_limit("1KiB").dst(SWEEP).expect(Exit::BugFound).says("more than DST_STORE_LIMIT allows");
    Checkout::new()
        .with_store_limit("much")
        .dst(SWEEP)
        .expect(Exit::BadInput)
        .says("expected a size in DST_STORE_LIMIT");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn only_a_fix_counts_as_fixed() {
    let project = Checkout::new();
    let run = project.find_bug();
    let retest = |flags: &str| project.dst(&format!("retest {run} --jobs 1 {flags}"));

    // An unrelated edit leaves the bug, and the retest prints a new replay line.
    project.edit("serve", "ls -l", "echo starting; ls -l");
    retest("").expect(Exit::BugFound).prints("STILL FAILS");
    project.replay_same(&project.failure_of(&format!("retest {run}")));

    // Another failure is no fix, even if the scenario expects it.
    project.edit("serve", "exit 3", "exit 4");
    retest("").expect(Exit::BugFound).prints("FAILS IN ANOTHER WAY");
    project.write("app.toml", format!("expect.fails = ['program:sh:exit-4']\n{SCENARIO}"));
    let declared = retest("--json").expect(Exit::Inconclusive).last();
    assert_eq!(declared["other_failures"], serde_json::json!(["program:sh:exit-4"]));

    // Nor is a weaker fault, or a change with which the fault no longer fires.
    project.write("app.toml", SCENARIO.replace("do.kill", "do.pause"));
    retest("").expect(Exit::Inconclusive).prints("`fault.0.do.kill` is not what it was");
    project.write("app.toml", SCENARIO);
    project.edit("serve", "/log", "/journal");
    retest("").expect(Exit::Inconclusive).prints("`at-write` took effect in none");

    // The real fix counts, if there is time for enough seeds.
    project.write("serve", SERVER);
    project.fix();
    let unfinished = retest("--for 1ms --json").expect(Exit::Inconclusive).last();
    assert!(unfinished["remaining_cpu_seconds"].as_f64() > Some(0.0), "{unfinished}");
    let answer = retest("--json").expect(Exit::Passed);
    assert_eq!(answer.times_said("measured with the old code"), 0, "an earlier command has measured the rate");
    let answer = answer.json().remove(0);
    assert_eq!(answer["verdict"], "fixed");

    // To learn how often the bug occurred, the retest runs the old code until it has five failures.
    assert_eq!(answer["before"]["failed"], 5);
    assert!(answer["passed"].as_u64() >= answer["needed"].as_u64());
    // Only half of the seeds have the fault.
    assert!(answer["passed"].as_u64() > Some(25), "{answer}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_bundle_is_enough_to_test_a_fix_on_another_machine() {
    let ci = Checkout::new();

    // A bundle has a closed file only if Git tracks it, and the copy must be closed too.
    ci.shell("git init --quiet . && git add serve");
    fs::set_permissions(ci.path("serve"), fs::Permissions::from_mode(0o600)).unwrap();
    let summary = ci.dst(&format!("{SWEEP} --json --bundles bugs --no-shrink")).expect(Exit::BugFound).summary();
    let bundle = ci.path(summary["failures"][0]["bundle"].as_str().unwrap());
    assert_eq!(copy_in(&bundle, "serve").unwrap().metadata().unwrap().permissions().mode() & 0o077, 0);

    let laptop = Checkout::new();
    let dst = |command: &str| laptop.dst(&format!("{command} {}", bundle.display()));
    dst("retest").expect(Exit::BugFound);
    laptop.fix();
    assert_eq!(dst("replay").expect(Exit::BugFound).times_said(OTHER_RUN), 0);
    dst("retest --jobs 1").expect(Exit::Passed).prints("FIXED: 0 of ").prints("now below ");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_corpus_entry_whose_run_has_changed_gets_further_seeds() {
    let project = Checkout::new();
    project.dst(&format!("replay {} --max-runs 0 --keep kept.toml", project.find_bug())).expect(Exit::BugFound);
    project.fix();
    project.dst("sweep kept.toml").expect(Exit::Passed).prints("further seeds, which puts its bug below");

    // The further seeds prove nothing if the fault no longer fires.
    project.edit("serve", "/log", "/journal");
    project.dst("sweep kept.toml --refresh").expect(Exit::Inconclusive).prints("`at-write`");
}

#[test]
fn a_search_finds_a_bug_that_has_moved_to_other_seeds() {
    let project = Checkout::new();
    let run = project.failure_of("test --seeds 20 -- sh flaky");
    project.dst(&format!("replay {run} --max-runs 0 --keep kept.toml")).expect(Exit::BugFound);

    // Now exactly the other half of the seeds fails.
    project.edit("flaky", "-lt", "-ge");
    project.dst("replay kept.toml --current-build").expect(Exit::Inconclusive).prints("PASS");
    project.dst("retest kept.toml").expect(Exit::BugFound).prints("STILL FAILS");
    project.dst("sweep kept.toml").expect(Exit::BugFound).prints("its run has changed");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_corpus_entry_of_a_test_tests_the_checkout_that_it_is_in() {
    let first = Checkout::new();
    first
        .dst(&format!("replay {} --max-runs 0 --keep kept.toml", first.failure_of("test --seeds 20 -- sh flaky")))
        .expect(Exit::BugFound);
    let entry = first.read("kept.toml");
    assert!(!entry.contains(first.directory().to_str().unwrap()), "{entry}");

    // The test is fixed in the first checkout, but not in the second.
    first.write("flaky", "true");
    first.dst("sweep kept.toml").expect(Exit::Passed);

    let second = Checkout::new();
    second.write("kept.toml", &entry);
    second.dst("sweep kept.toml").expect(Exit::BugFound);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_native_run_is_named_compared_and_retested() {
    let project = Checkout::of(scenarios(&[("s", "seeds = {}")]), tempfile::tempdir().unwrap());
    let run = project.failure_of("sweep s.toml --seeds 2 --planted misbehaving.panics");
    project.replay_same(&run);
    project.dst(&format!("retest {run}")).expect(Exit::BugFound);

    // Leaving out the planted bug stands for a fix.
    let (fixed, _) = run.split_once(" --planted").unwrap();
    project.dst(&format!("replay {fixed}")).expect(Exit::Inconclusive).says(OTHER_RUN).says("the planted bugs were");
    project.dst(&format!("retest {fixed} --jobs 1")).expect(Exit::Passed);

    project.dst(&format!("replay {run} --max-runs 0 --keep kept.toml")).expect(Exit::BugFound);
    project.dst("retest kept.toml").expect(Exit::BugFound);
    project.dst("retest kept.toml --no-planted --jobs 1").expect(Exit::Passed);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_shards_of_a_test_have_the_failures_of_the_whole() {
    let project = Checkout::new();
    let failures = |shard: &str| {
        let ended = project.dst(&format!("test --seeds 20 --json {shard} -- sh flaky")).expect(Exit::BugFound);
        let lines = ended.json();
        assert_eq!(Vec::from_iter(lines.iter().map(|line| &line["type"])), ["suite", "failure", "test", "summary"]);
        assert_eq!(ended.summary()["verdict"], "bug");
        lines[2]["failures"][0]["count"].as_u64().unwrap()
    };
    assert_eq!(failures(""), failures("--shard slice:1/2") + failures("--shard slice:2/2"));
    project.dst("test --shard slice:2/2 -- sh flaky").expect(Exit::BadInput).says("one for each shard");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_test_announces_a_bug_at_once_and_reports_it_after_an_interruption() {
    let project = Checkout::new();
    let mut running = start(&project, "test --seeds 100000 -- sh flaky");
    running.wait_for("found ");
    running.signal(Signal::SIGINT);
    running.end().expect(Exit::BugFound).prints("dst replay ").says("interrupted");
}

#[test]
fn the_line_that_announces_a_bug_replays_after_the_command_is_killed() {
    for command in ["sweep app.toml --seeds 100000000 --jobs 1", "test --seeds 100000 --jobs 1 -- sh flaky"] {
        let project = Checkout::new();
        let mut running = start(&project, command);
        running.wait_for("found ");
        running.signal(Signal::SIGKILL);
        let said = running.end().err;
        let (_, run) = said.lines().find_map(|line| line.split_once("dst replay ")).unwrap();

        project.fix();
        project.write("flaky", "true");
        project.replay_same(run);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_rest_of_a_bug_has_its_own_rate_and_a_label_selects_other_seeds() {
    let project = Checkout::new();
    project.edit("flaky", "128", "16");
    let run = project.failure_of("test --seeds 20 -- sh flaky");
    let retest =
        |arguments: &str| project.dst(&format!("retest {arguments} --json")).expect(Exit::BugFound).json().remove(0);

    // Only the few seeds that have passed so far now fail.
    project.edit("flaky", "-lt", "-ge");
    let first = retest(&run);
    assert!(first["now"]["failed"].as_u64().unwrap() * 2 < first["now"]["runs"].as_u64().unwrap(), "{first}");
    let (_, rest) = first["replay"].as_str().unwrap().split_once("replay ").unwrap();
    assert_eq!(retest(rest)["before"], first["now"]);
    assert_ne!(retest(&format!("{run} --label second"))["seed"], first["seed"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_suite_that_runs_fewer_tests_is_not_fixed() {
    let project = Checkout::new();
    let summary = |counts: &str| format!("echo '=== {counts} in 0.01s ==='");
    project.write(
        "flaky",
        format!("{FLAKY} && {} && exit; {}; false", summary("2 passed"), summary("1 failed, 1 passed")),
    );
    let run = project.failure_of("test --seeds 20 -- sh flaky");
    for counts in ["1 passed", "2 passed, 1 skipped"] {
        project.write("flaky", summary(counts));
        project
            .dst(&format!("retest {run}"))
            .expect(Exit::Inconclusive)
            .prints("the whole suite (2 tests before) ran in none");
    }
    project.write("flaky", summary("3 passed"));
    project.dst(&format!("retest {run} --jobs 1")).expect(Exit::Passed);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_forbidden_line_is_not_fixed_by_other_words() {
    let project = Checkout::new();
    let invariant =
        "[system]\nevents.stale.line = 'lock is stale'\ninvariants.fresh = { event = 'stale', never = true }";
    project.edit("app.toml", "[system]", invariant);
    project.edit("serve", "exit 3", "echo lock is stale");
    let retest = format!("retest {} --jobs 1", project.find_bug());

    project.edit("serve", "is stale", "was left");
    project.dst(&format!("{retest} --for 1ms")).expect(Exit::Inconclusive).prints("the forbidden text `lock is stale`");
    project.edit("app.toml", "is stale", "was left");
    project.fix();
    project.dst(&retest).expect(Exit::Passed);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_test_can_have_known_failures() {
    let project = Checkout::new();
    let test_with = |expectations: &str| {
        project.write("dst-test.toml", expectations);
        project.dst("test --seeds 20 -- sh flaky")
    };
    test_with("expect.'*'.known = ['test:failed']").expect(Exit::Passed).prints("known");
    test_with("expect.'*'.known = ['test:deadlock']").expect(Exit::BugFound);
    test_with("expect.other.known = ['test:failed']").expect(Exit::BugFound);
    test_with("expect.'*'.knwon = []").expect(Exit::BadInput).says("dst-test.toml` is invalid");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_results_of_tests_have_trends() {
    let project = Checkout::new();
    let results = project.cache.path().join("results");
    let results = results.display();
    project
        .dst(&format!("test --seeds 20 --results {results} --markdown summary.md -- sh flaky"))
        .expect(Exit::BugFound);
    assert!(project.read("summary.md").contains("`test:failed` in `sh flaky`: new"));
    project.dst(&format!("merge {results} --trends trends.html")).expect(Exit::Passed);
    assert!(project.read("trends.html").contains("sh flaky"));
}
