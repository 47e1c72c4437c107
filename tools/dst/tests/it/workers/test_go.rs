//! Tests of `dst test` on the Go module `tests/go`. Some replace one of its files by a test of their own.
//!
//! Under `dst test`, the flag `-count` of Go gives the number of seeds.

use std::fs;

use e2e::{Exit, Project, assert_has, run};
use serde_json::json;

use super::test::{empty_project, failed_run, run_block_of_guide};

/// A copy of the module, which a test may change.
fn module() -> Project {
    let copy = empty_project();
    copy.shell(concat!("cp -r '", env!("CARGO_MANIFEST_DIR"), "/tests/go/.' ."));
    copy
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn good_tests_pass_as_under_go_test() {
    let module = module();
    let printed = module.dst("test ./good ./none -count 3 -v -args -word=!").expect(Exit::Passed).text();
    let lines = ["slept for 5 minutes!\n--- PASS: TestSleeps (", "--- PASS: FuzzSeeds", "--- PASS: Example"];
    assert_has(&printed, &lines);
    assert_has(&printed, &["ok  \texample.com/suite/good\t", "6 passed (18 runs, ", "none\t[no test files]"]);
    assert!(module.path("good/testdata/greeting").exists());
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn the_example_of_the_help_works() {
    let module = module();
    let help = module.dst("test --help").expect(Exit::Passed).text();
    let example = help.lines().find_map(|line| line.trim().strip_prefix("cargo dst test ./")).unwrap();

    // Two spaces separate the example from its description.
    let arguments = example.split("  ").next().unwrap();
    module.dst(&format!("test ./{arguments}")).expect(Exit::Passed).mentions(&["--- PASS: TestSleeps"]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn allocation_takes_virtual_time() {
    module().dst("test ./busy -count 3").expect(Exit::Passed).mentions(&["\t1 passed"]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn locks_count_as_work() {
    let module = module();
    let test = "package busy
        import (\"sync\"; \"testing\")
        func TestLocks(t *testing.T) {
            t.Parallel(); var m sync.Mutex; for n := 0; n < 200000; n++ { m.Lock(); m.Unlock() }
        }";
    module.write("busy/busy_test.go", test);

    // The test does so much work that it gets far fewer than the usual 100 seeds.
    module.dst("test ./busy").expect(Exit::Passed).mentions(&["1 passed (7 runs, "]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn only_a_test_without_choices_gets_few_seeds() {
    let module = module();
    let test = r#"package busy
        import ("context"; "testing"; "time")
        var table = map[int]int{1: 1, 2: 2}
        func TestFixed(t *testing.T) { t.Run("a", func(t *testing.T) { t.Log(table[1]) }) }
        func TestGoroutine(*testing.T) { go func() {}() }
        func TestParallel(t *testing.T) { t.Run("a", func(t *testing.T) { t.Parallel() }) }
        func TestOrder(t *testing.T) { for key := range table { t.Log(key) } }
        func TestTimer(*testing.T) { it, _ := context.WithTimeout(context.TODO(), time.Second); <-it.Done() }"#;
    module.write("busy/busy_test.go", test);

    // `TestFixed` gets 3 seeds, and each of the others 100.
    module.dst("test ./busy").expect(Exit::Passed).mentions(&["5 passed (403 runs, "]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn failing_subtests_and_a_deadlock_after_a_stall_are_bugs_of_their_own() {
    let module = module();

    // The test blocks for ever if its goroutine stalls for 300 ms. Otherwise two subtests fail, and the third passes
    // with much output, which the report must omit.
    let test = r#"package busy
        import ("testing"; "time")
        func TestAll(t *testing.T) {
            started := make(chan bool, 1)
            go func() { started <- true }()
            time.Sleep(300 * time.Millisecond)
            if len(started) == 0 { select {} }
            t.Run("a", func(t *testing.T) { t.Error("the first message") })
            t.Run("b", func(t *testing.T) { t.Error("the second message") })
            t.Run("c", func(t *testing.T) { for n := 0; n < 300; n++ { t.Log("noise") } })
        }"#;
    module.write("busy/busy_test.go", test);

    let printed = module.dst("test ./busy -count 200").expect(Exit::BugFound).text();
    assert_has(&printed, &["bug 3 of 3", "the first message", "the second message", "is deadlocked"]);
    assert_eq!(printed.matches("only if a thread stalls").count(), 1, "{printed}");
    assert!(!printed.contains("noise"), "{printed}");
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn panics_at_two_lines_are_two_bugs() {
    let module = module();

    // Since Go 1.27, the labels change the heading of the stack. The setting is the default only in newer modules.
    let test = r#"package busy
        import ("context"; "crypto/rand"; "os"; "runtime/pprof"; "testing")
        func TestPanics(*testing.T) {
            os.Setenv("GODEBUG", "tracebacklabels=1")
            pprof.SetGoroutineLabels(pprof.WithLabels(context.TODO(), pprof.Labels("job", "toss")))
            coin := []byte{0}
            rand.Read(coin)
            if coin[0] < 128 { panic("heads") }
            panic("tails")
        }"#;
    module.write("busy/busy_test.go", test);

    let summary = module.dst("test ./busy -count 20 --json").expect(Exit::BugFound).summary();
    let failures = summary["failures"].as_array().unwrap();
    let mut identities = Vec::from_iter(failures.iter().map(|failure| failure["identity"].as_str().unwrap()));
    identities.sort_unstable();
    assert_eq!(identities, ["test:panic:busy_test.go:8", "test:panic:busy_test.go:9"]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn the_race_detector_fails_only_the_test_with_a_data_race() {
    let module = module();
    let test = "package busy
        import \"testing\"
        func TestRace(*testing.T) { n, done := 0, make(chan int); go func() { n++; close(done) }(); n++; <-done }
        func TestOrdered(*testing.T) { n, done := 0, make(chan int); go func() { n++; close(done) }(); <-done; n++ }";
    module.write("busy/busy_test.go", test);

    let printed = run(module.command("test ./busy -race -count 3").env("CGO_ENABLED", "1").env("CC", "cc"))
        .expect(Exit::BugFound)
        .text();
    assert_has(&printed, &["FAIL: TestRace", "has a data race", "busy_test.go:3 in ", "1 passed, 1 failed"]);

    let (scenario, seed) = failed_run(&printed);
    let replayed =
        run(module.command(&format!("replay {scenario} {seed}")).env("CC", "cc")).expect(Exit::BugFound).text();
    assert_has(&replayed, &["FAIL program:busy:race:busy_test.go"]);

    // Without the detector, the race goes unnoticed.
    module.dst("test ./busy -count 3").expect(Exit::Passed).mentions(&["2 passed"]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn only_a_goroutine_that_a_test_leaves_blocked_has_leaked() {
    let module = module();
    module.dst("test ./blocked -run Leaves --strict -count 10").expect(Exit::Passed).mentions(&["4 passed ("]);

    let printed = module.dst("test ./blocked -run Leaks -count 10").expect(Exit::Passed).text();
    assert_has(&printed, &["--- WARN: TestLeaksAfterATimeout", "in runtime.chansend1", "1 passed, 1 warning"]);
    assert!(printed.lines().any(|line| line.contains("created at ") && line.ends_with("TestLeaksAfterATimeout")));
    let (scenario, seed) = failed_run(&printed);
    module.dst(&format!("replay {scenario} {seed}")).expect(Exit::BugFound).mentions(&["FAIL test:leak"]);
    module
        .dst("test ./blocked -run Leaks -count 10 --strict")
        .expect(Exit::BugFound)
        .mentions(&["--- FAIL: TestLeaksAfterATimeout"]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn a_blocked_test_is_a_deadlock_unless_it_ends() {
    let module = module();
    for test in ["DeadlocksAlone", "DeadlocksBesideATicker"] {
        let printed = module.dst(&format!("test ./blocked -run {test} -count 30")).expect(Exit::BugFound).text();
        assert_has(&printed, &["is deadlocked", "in sync.(*Mutex).Lock", "blocked.lockBoth", " of 30 seeds failed"]);
        assert!(!printed.contains("30 of 30") && !printed.contains("goroutine 1 ["), "{printed}");
    }
    module.dst("test ./blocked -run WaitsBesideATicker -count 1").expect(Exit::Passed);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn a_deadlock_in_an_inlined_call_has_the_line_of_that_call() {
    let module = module();

    // The compiler inlines `Lock`, so only the tree of inlined calls leads from its code to line 6.
    let test = "package busy
        import (\"sync\"; \"testing\")
        //go:noinline
        func lockTwice(m *sync.Mutex) {
            m.Lock()
            m.Lock()
        }
        func TestLocksTwice(*testing.T) { lockTwice(new(sync.Mutex)) }";
    module.write("busy/busy_test.go", test);

    let summary = module.dst("test ./busy -count 1 --json").expect(Exit::BugFound).summary();
    assert_has(summary["failures"][0]["explanation"].as_str().unwrap(), &["busy_test.go:6 "]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn the_commands_that_a_test_starts_are_rebuilt() {
    let module = module();

    // Only the command that the test names may be built, since the other does not compile.
    module.write("main/peerd.go", "package main\nimport \"os\"\nfunc main() { os.Exit(0) }");
    module.write("main/unused.go", "package main\nfunc main() { it does not compile }");
    let test = "package busy
        import (\"os/exec\"; \"testing\")
        func TestStarts(t *testing.T) { if err := exec.Command(\"../main/peerd\").Run(); err != nil { t.Fatal(err) } }";
    module.write("busy/busy_test.go", test);
    module.dst("test ./busy -count 2").expect(Exit::Passed);

    module.edit("main/peerd.go", "Exit(0)", "Exit(3)");
    let printed = module.dst("test ./busy -count 2").expect(Exit::BugFound).text();
    assert_has(&printed, &["exit status 3"]);

    module.edit("main/peerd.go", "Exit(3)", "Exit(0)");
    let (scenario, seed) = failed_run(&printed);
    module.dst(&format!("replay {scenario} {seed}")).expect(Exit::BugFound);
    // Without its digest, a seed runs on today's files.
    let (bare_seed, _) = seed.split_once('@').unwrap();
    module.dst(&format!("replay {scenario} {bare_seed}")).expect(Exit::Passed);
    assert!(!module.path("main/peerd").exists());
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn flags_select_as_those_of_go_do() {
    let module = module();
    let listed = module.dst("test -list Ta|Bench -tags extra ./...").expect(Exit::Passed).text();
    assert_eq!(listed, "TestTable\nTestTagged\nok  \texample.com/suite/good\n");
    let printed = module.dst("test -run=Table/second|Sees -skip Sees -v -count=1 ./good").expect(Exit::Passed).text();
    assert_has(&printed, &["in TestTable/second_row", "\t1 passed (1 run"]);
    assert!(!printed.contains("first_row"), "{printed}");
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn the_values_that_go_accepts_have_the_same_effect() {
    let module = module();
    module.edit("good/good_test.go", "5 * time.Minute", "5 * time.Hour");
    for (flags, exit) in [
        ("", Exit::BugFound),
        ("-timeout 0", Exit::Passed),
        ("-timeout 1m -test.timeout=9999h -short -short=false", Exit::Passed),
        ("-timeout=5h30m -race=false -shuffle=off -failfast=0 --no-fail-fast -p 1 -v=F", Exit::Passed),
        ("-short=true", Exit::Inconclusive),
    ] {
        module.dst(&format!(r"test ./good -count 1 -run ^Test\p{{Lu}}\Qleeps\E$ {flags}")).expect(exit);
    }
    module
        .dst(r"test ./good -count 1 -run Table/\Qsecond\E --json")
        .expect(Exit::Passed)
        .expect_json(json!({ "runs": 1 }));
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn each_flag_in_the_help_of_go_is_accepted_or_refused_by_name() {
    let project = empty_project();
    let help = project.shell("go help test; go help testflag; go help build").out;
    let flags = Vec::from_iter(help.lines().filter_map(|line| line.strip_prefix("\t-")?.split(' ').next()));
    assert!(flags.len() > 50, "{help}");
    for flag in flags {
        // A flag that is accepted gets as far as the missing package.
        let value = match flag {
            "shuffle" => "off",
            "timeout" => "1s",
            _ => "1",
        };
        let ended = project.dst(&format!("test ./missing -{flag}={value}")).expect(Exit::BadInput);
        let is_refused = ended.err.contains(&format!("`-{flag}` of `go test`"));
        assert!(is_refused || ended.err.contains("cannot list the Go packages"), "{ended}");
    }
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn a_test_that_has_not_run_has_not_passed() {
    let module = module();
    for selection in ["./good -run Sleeps -short", "./good -run Table/third", "./absent"] {
        module.dst(&format!("test -v -count 2 {selection}")).expect(Exit::Inconclusive).mentions(&[
            "--- SKIP: ",
            "\t1 skipped",
            "each test skipped itself",
        ]);
    }
    module.dst("test ./good -run Nothing").expect(Exit::BadInput).mentions(&["[no tests to run]"]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn each_way_to_fail_is_a_failure() {
    let module = module();
    let printed = module.dst("test ./bad ./shared -count 2 -timeout 5m --timeout 5s").expect(Exit::BugFound).text();
    assert_has(&printed, &["panic: on purpose", "os.Exit(0)", "test timed out after 5m0s", "want:\n    goodbye"]);
    assert_has(&printed, &["FAIL\texample.com/suite/bad\t", "\t5 failed", "ok  \texample.com/suite/shared"]);
    assert_has(&printed, &["go test ./bad -count=1 '-run=^TestNeedsTheHost$'"]);

    let printed = module.dst("test ./bad ./shared -count 1 -failfast").expect(Exit::BugFound).text();
    assert!(printed.contains("\t1 failed") && !printed.contains("suite/shared"), "{printed}");

    module.edit("shared/shared_test.go", "var mode", "const mode");
    module.dst("test ./shared").expect(Exit::BadInput).mentions(&["cannot build the tests of", "shared_test.go:"]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn a_flaky_test_is_replayed_shrunk_explained_and_rebuilt() {
    let module = module();
    let printed = run_block_of_guide("go", |line| module.dst(line).expect(Exit::BugFound).text());
    let (scenario, seed) = failed_run(&printed);
    let replay = format!("replay {scenario} {seed}");
    let first = module.dst(&replay).expect(Exit::BugFound).text();
    let second = module.dst(&replay).expect(Exit::BugFound).text();
    assert_has(&first, &["the second channel", second.lines().find(|line| line.starts_with("digest")).unwrap()]);

    // The narrative has each line of the test at the virtual second in which it was printed.
    module.dst(&format!("shrink {scenario} {seed} -o small.toml")).expect(Exit::Passed);
    let narrative = module.dst("explain small.toml --text").expect(Exit::Passed).text();
    let second_of = |text: &str| {
        let line = narrative.lines().find(|line| line.contains("the test prints: ") && line.ends_with(text));
        line.and_then(|line| line.trim().split('.').next())
    };
    assert_eq!(second_of("waiting"), Some("0"), "{narrative}");
    assert_eq!(second_of("was chosen"), Some("90"), "{narrative}");

    // After a fix, a replay still uses the saved executable, whereas a retest builds a new one.
    module.edit("flaky/flaky_test.go", "t.Fatal", "t.Log");
    module.dst(&replay).expect(Exit::BugFound);
    module.dst(&format!("retest {scenario} {seed}")).expect(Exit::Passed).mentions(&["FIXED"]);

    // From another directory, the test cannot start. That says nothing about the bug.
    let mut elsewhere = module.command("retest ../small.toml");
    elsewhere.current_dir(module.path("flaky"));
    run(&mut elsewhere).expect(Exit::Inconclusive).mentions(&["cannot enter its working directory"]);

    module.edit("flaky/flaky_test.go", "TestExpects", "TestRenamed");
    module
        .dst(&format!("{replay} --current-build"))
        .expect(Exit::BugFound)
        .mentions(&["has no test `TestExpectsAnOrder`"]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn a_narrative_ends_at_the_first_failure_and_has_the_states_of_goroutines() {
    let module = module();
    let test = "package flaky
        import (\"sync\"; \"testing\"; \"time\")
        func TestGoesOn(t *testing.T) {
            var lock sync.Mutex
            go time.Sleep(time.Hour)
            time.Sleep(time.Second)
            go func() { lock.Lock(); lock.Unlock() }()
            t.Error(\"failed\")
            afterwards(&lock)
        }
        //go:noinline
        func afterwards(lock *sync.Mutex) { for n := 0; n < 1000; n++ { lock.Lock(); lock.Unlock() } }";
    module.write("flaky/flaky_test.go", test);

    let failed = module.dst("test ./flaky --seeds 1").expect(Exit::BugFound).text();
    let (scenario, _) = failed_run(&failed);

    let mut traces = String::new();
    let mut narratives = String::new();
    for seed in 0..8 {
        traces += &module.dst(&format!("replay {scenario} {seed} --kind preempt")).expect(Exit::BugFound).text();
        narratives += &module.dst(&format!("explain {scenario} {seed} --text")).expect(Exit::Passed).text();
    }

    // Some runs have a preemption after the failure, but no narrative shows one.
    let is_late = |line: &str| line.contains("was preempted") && line.contains("afterwards");
    assert!(traces.lines().any(is_late));
    assert!(!traces.contains("<autogenerated>"));
    assert!(!traces.contains("_testmain.go"));
    assert!(!narratives.lines().any(is_late), "{narratives}");
    assert_has(&narratives, &["[running] in testing.(*common).Error", "[waiting] in time.Sleep"]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn tests_that_disturb_each_other_are_found_together() {
    let module = module();
    module
        .dst("test ./shared -count 2 --together")
        .expect(Exit::BugFound)
        .mentions(&["2 of 2", ": TestSetsMode, TestReadsMode\n"]);

    // The failure needs one order of the two tests, so with shuffling some seeds pass.
    let shuffled = module.dst("test ./shared -count 20 --together -shuffle on").expect(Exit::BugFound);
    assert!(!shuffled.text().contains("20 of 20"), "{shuffled}");
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn code_from_before_modules_replays_without_its_variable() {
    let module = module();

    // Without `go.mod` and with a relative import, the code builds only with `GO111MODULE=off`.
    fs::remove_file(module.path("go.mod")).unwrap();
    module.edit("flaky/flaky_test.go", "\"time\"", "\"time\"\n_ \"../none\"");
    module.dst("test ./flaky").expect(Exit::BadInput).mentions(&["needs GO111MODULE=off"]);
    let printed = run(module.command("test ./flaky -count 20").env("GO111MODULE", "off")).expect(Exit::BugFound).text();
    let (scenario, seed) = failed_run(&printed);
    module.dst(&format!("replay {scenario} {seed}")).expect(Exit::BugFound).mentions(&["the second channel"]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn the_status_is_right_for_each_defect_and_oddity() {
    super::test_rows::go::check_all();
}

/// A subtest that fails with half of the seeds, in a test that always leaks a goroutine.
const TOSS: &str = r#"package toss

import ("crypto/rand"; "testing")

func TestToss(t *testing.T) {
	go func() { select {} }()
	t.Run("other", func(t *testing.T) {})
	t.Run("heads", func(t *testing.T) {
		coin := []byte{0}
		rand.Read(coin)
		if coin[0] < 128 { t.Fatal("tails") }
	})
}
"#;

#[test]
#[ignore = "needs Go: .ci/run tutorials"]
fn a_flaky_test_is_not_fixed_by_leaving_out_its_subtest() {
    let module = module();
    module.write("toss/toss_test.go", TOSS);
    let report = module.dst("test ./toss -count 20").expect(Exit::BugFound).text();
    let (_, run) = report.split_once("dst retest ").unwrap();
    let retest = |text: &str| {
        module.write("toss/toss_test.go", text);
        module.dst(&format!("retest {} --jobs 1", run.lines().next().unwrap()))
    };

    let fixed = TOSS.replace("t.Fatal", "t.Log");
    retest(&fixed.replace("heads", "renamed"))
        .expect(Exit::Inconclusive)
        .mentions(&["`TestToss/heads` passed in none"]);
    retest(&TOSS.replace("t.Fatal", "t.Skip")).expect(Exit::Inconclusive).mentions(&["passed only in some runs"]);
    retest(&fixed).expect(Exit::Passed).mentions(&["in each run that counts: the test `TestToss"]);
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn the_coverage_of_tests_shows_their_own_code() {
    let printed = module().dst("test ./good -run Table -count 2 --coverage").expect(Exit::Passed).text();
    assert_has(&printed, &["never entered", "good.Test"]);
    assert!(!printed.contains("runtime"), "{printed}");
}
