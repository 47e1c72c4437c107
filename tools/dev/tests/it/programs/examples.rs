//! Tests that the example programs do what their README says. CI selects these tests by the first word of their names.

use std::fs;
use std::path::Path;

use e2e::Exit;
use serde_json::json;

use super::{Lab, apps, first_failure, lines_after, prepare};

#[test]
#[ignore = "builds the example programs: .ci/run programs"]
fn shown_commands_pass() {
    let readme = fs::read_to_string(apps().join("README.md")).unwrap();
    let lab = Lab::in_repository();
    for line in lines_after("cargo dst ", &readme) {
        lab.dst(&line).expect(Exit::Passed);
    }
}

#[test]
#[ignore = "builds the example programs: .ci/run programs"]
fn shown_bugs_are_found_shrunk_and_explained() {
    for (name, cause) in [
        ("apps/axum/planted/retry", "prints to stderr: retrying `"),
        ("apps/threads/planted/half-open", "fault: crash server-0"),
    ] {
        let lab = Lab::in_repository();
        let flags = format!("--seeds 20 --fail-fast --jobs 1 --bundles {}", lab.file("bugs"));
        let failure = first_failure(lab.sweep(&lab.failing_scenario(name), &flags));
        lab.assert_narrative(&format!("{}/minimal.toml", failure["bundle"].as_str().unwrap()), &[cause]);
    }
}

/// A narrative shows the preemption only if the read that fails follows it closely, which is not so in every run.
#[test]
#[ignore = "builds the example programs: .ci/run programs"]
fn shown_race_is_explained_by_its_preemption() {
    let lab = Lab::in_repository();
    let cause = regex_lite::Regex::new("was preempted for .* at store/src/lib.rs").unwrap();
    let narrative = |seed| {
        lab.dst(&format!("explain scenarios/apps/threads/planted/lost-update.toml {seed} --text")).expect(Exit::Passed)
    };
    assert!((0..20).any(|seed| cause.is_match(&narrative(seed).out)));
}

#[test]
#[ignore = "builds the example programs: .ci/run programs_assertions"]
fn assertions_that_never_hold_are_listed() {
    let summary = Lab::in_repository()
        .dst("sweep scenarios/apps/assertions/swarm.toml --seeds 5 --json")
        .expect(Exit::Passed)
        .last();
    let [never] = &summary["missed_probes"].as_array().unwrap()[..] else { panic!("{}", summary["missed_probes"]) };
    assert_eq!([&never["name"], &never["kind"]], [&json!("antithesis:a value is appended"), &json!("reachable")]);
    assert!(never["at"].as_str().unwrap().starts_with("asserting/src/main.rs:"), "{never}");
}

/// The program reports its assertions through the Antithesis SDK, which could hide a failure in two ways.
#[test]
#[ignore = "builds the example programs: .ci/run programs_assertions"]
fn assertions_fail_each_run_of_a_worker_whatever_the_host_has() {
    let lab = Lab::in_repository();

    // First, the SDK reports only the first failure of a process. One worker makes all runs here, and yet more than one
    // of them must fail.
    let flags = format!("--seeds 20 --jobs 1 --bundles {}", lab.file("bugs"));
    let failure = first_failure(lab.sweep(&lab.failing_scenario("apps/assertions/waits-once"), &flags));
    assert_eq!(failure["signature"], "always:the limit holds");
    assert!(failure["count"].as_u64().unwrap() > 1, "{failure}");

    // Second, the SDK sends its reports to Antithesis' library `libvoidstar` if the host has it. Add a stub of that
    // library to the saved run, whose replay must still report the failure.
    let bundle = failure["bundle"].as_str().unwrap();
    let source = lab.file("voidstar.c");
    fs::write(&source, "void fuzz_json_data() {} void fuzz_flush() {} long fuzz_get_random() { return 0; }").unwrap();
    let library = lab.file("libvoidstar.so");
    prepare(&lab, "cc", &format!("-shared {source} -o {library}"));
    add_input(Path::new(bundle), "/usr/lib/libvoidstar.so", &fs::read(library).unwrap());

    let cause = r#"`the limit holds` does not hold at asserting/src/main.rs:\d+ \{"left":3,"right":2\}"#;
    lab.assert_narrative(&format!("{bundle}/minimal.toml"), &[cause]);
}

/// A planted race of the Raft in Go.
struct Race {
    /// The build tag that enables the race.
    tag: &'static str,
    /// The test that finds it.
    test: &'static str,
    /// A regular expression for the message of that test.
    message: &'static str,
    /// The method that must be preempted.
    function: &'static str,
}

const RACES: [Race; 3] = [
    Race { tag: "double_vote", test: "TestSimultaneousElections", message: "has two leaders", function: "RequestVote" },
    Race {
        tag: "stale_start",
        test: "TestStartDuringElection",
        message: r"entry \d+ is .* on another",
        function: "Start",
    },
    Race {
        tag: "two_appliers",
        test: "TestConcurrentStarts",
        message: r"applied entry \d+ before entry",
        function: "applyCommitted",
    },
];

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn races_in_go_are_found_and_shrunk_to_three_preemptions() {
    let lab = Lab::at(apps().join("go-raft"));
    _ = fs::remove_dir_all(lab.path(".dst-test"));
    lab.dst("test --seeds 100").expect(Exit::Passed);

    for Race { tag, test, message, function } in RACES {
        lab.dst(&format!("test -tags {tag} -run {test} --seeds 100")).expect(Exit::BugFound);

        // The command has left the scenario of the test that failed.
        let scenario = format!(".dst-test/{test}.toml");
        let mut next_seed = 0;
        let (small, shrunk) = loop {
            let sweep = format!("sweep {scenario} --seeds {next_seed}..100 --fail-fast --jobs 1 --json");
            let seed = first_failure(lab.dst(&sweep))["seed"].as_u64().unwrap();
            let small = format!(".dst-test/{tag}-{seed}.toml");
            let shrunk =
                lab.dst(&format!("shrink {scenario} {seed} --output {small} --json")).expect(Exit::Passed).last();
            // Some runs need no preemption, because the goroutine has to wait for the lock at the right moment.
            if shrunk["after"]["preemptions"] != 0 {
                break (small, shrunk);
            }
            next_seed = seed + 1;
        };
        assert!(shrunk["after"]["preemptions"].as_u64().unwrap() <= 3, "{shrunk}");
        lab.assert_narrative(&small, &[message, &format!(r"(?m)was preempted .* in raft.\(\*Raft\).{function}$")]);
    }
}

/// Adds a file to the inputs of a bundle, so that its replays see that file on the host.
fn add_input(bundle: &Path, path: &str, contents: &[u8]) {
    let hash = format!("{:032x}", twox_hash::XxHash3_128::oneshot(contents));
    let copy = bundle.join("files").join(seedbed::host::Copies::location(Path::new(path), &hash));
    fs::create_dir_all(copy.parent().unwrap()).unwrap();
    fs::write(copy, contents).unwrap();

    let table = bundle.join("inputs.json");
    let mut inputs: serde_json::Value = serde_json::from_slice(&fs::read(&table).unwrap()).unwrap();
    inputs["files"]["read"][path] = hash.into();
    inputs["files"]["absent"].as_object_mut().unwrap().remove(path);
    fs::write(table, inputs.to_string()).unwrap();
}
