//! The evidence that `dst retest` takes from a shrunk file, from other failures, and from the code that runs reach.

use std::process::Command;

use e2e::Exit;
use serde_json::json;

use super::saved::{Checkout, FLAKY};
use super::scenarios;

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_shrunk_file_is_searched_first() {
    let project = Checkout::of(scenarios(&[("s", "seeds = {}")]), tempfile::tempdir().unwrap());
    let run = project.failure_of("sweep s.toml --seeds 2 --planted misbehaving.panics");
    project.dst(&format!("shrink {run} -o small.toml")).expect(Exit::Passed);
    let answer = project.dst("retest small.toml --no-planted --json").expect(Exit::Passed).json().remove(0);
    // Every seed failed before, so 20 are enough. The three stretched versions repeat them, and do not count again.
    assert_eq!(answer["passed_in_shrunk"], 20, "{answer}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_bound_is_for_the_shrunk_file_if_only_its_rate_is_known() {
    let project = Checkout::of(scenarios(&[("s", "seeds = {}")]), tempfile::tempdir().unwrap());
    // Without a sweep, nothing has measured the rate in the original scenario.
    project.dst("shrink s.toml 0 --planted misbehaving.panics -o small.toml").expect(Exit::Passed);
    let answer = project.dst("retest small.toml --no-planted --json").expect(Exit::Passed).json().remove(0);
    assert_eq!(answer["bound_is_for_shrunk_file"], true, "{answer}");
    // With 95 % confidence, 20 passing seeds rule out a rate above 1 - 0.05^(1/20).
    let bound = answer["bound"].as_f64().unwrap();
    assert!((bound - 0.139).abs() < 0.001, "{answer}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_old_bug_gets_its_answer_beside_another_failure() {
    let project = Checkout::new();
    let run = project.failure_of("test --seeds 20 -- sh flaky");
    let retest = |exit| project.dst(&format!("retest {run} --jobs 1 --json")).expect(exit).json().remove(0);

    // The bug is gone, but one seed in eight now aborts.
    project.write("flaky", format!("{} || kill -ABRT $$", FLAKY.replace("128", "224")));
    let answer = retest(Exit::BugFound);
    assert_eq!([&answer["old_bug"], &answer["verdict"]], ["fixed", "fails"], "{answer}");

    project.write("dst-test.toml", format!("expect.'*'.known = [{}]", answer["failure"]["signature"]));
    assert_eq!(retest(Exit::Passed)["verdict"], "fixed");
}

/// Fails if it was paused for longer than its timeout of 200 ms.
const IMPATIENT: &str = "
while before=$(date +%s%3N) && sleep 0.02; do
    [ $(($(date +%s%3N) - before)) -lt 200 ] || exit 3
done";

const PAUSE: &str = r#"
run = { main = "1s", max_down = "all" }
fault = [{ at = "100ms", for = "250ms", do.pause = "server" }]
[system]
name = "programs"
roles.server = { command = "sh", args = ["/serve"], files."/serve".host = "serve" }
roles.client = { command = "sh", args = ["-c", "sleep 1; echo done"], history.model = "none" }
"#;

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_longer_timeout_is_no_fix() {
    let project = Checkout::new();
    project.write("serve", IMPATIENT);
    project.write("pause.toml", PAUSE);
    let run = project.failure_of("sweep pause.toml --seeds 2");
    project.dst(&format!("shrink {run} -o small.toml")).expect(Exit::Passed);

    // Neither the shrunk file nor the original scenario has so long a pause.
    project.edit("serve", "-lt 200", "-lt 400");
    project.dst("retest small.toml --for 10m").expect(Exit::BugFound);
}

/// The first client fails if it is paused between 300 and 400 ms, and then ends. The second outlasts the heal.
const SHORT_WINDOW: &str = "
[ $(uname -n) = client-0 ] || { sleep 6; echo done; exit; }
sleep 0.3; before=$(date +%s%3N); sleep 0.1
[ $(($(date +%s%3N) - before)) -lt 200 ] || exit 3";

const CLIENT_PAUSE: &str = r#"
run = { main = "1s", max_down = "all" }
fault = [{ at = "350ms", for = "250ms", do.pause = "client-0" }]
[system]
name = "programs"
roles.server = { command = "sleep", args = ["infinity"] }
roles.client = { count = 2, command = "sh", args = ["/work"], files."/work".host = "work", history.model = "none" }
"#;

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_shrunk_file_counts_although_its_stretched_fault_comes_too_late() {
    let project = Checkout::new();
    project.write("work", SHORT_WINDOW);
    project.write("pause.toml", CLIENT_PAUSE);
    let run = project.failure_of("sweep pause.toml --seeds 2");
    // A whole search would remove the second client, and one that is cut short measures no rate.
    project.dst(&format!("shrink {run} --max-runs 1 -o small.toml")).expect(Exit::Passed);
    project.edit("small.toml", "[replay]", "[replay]\nshrunk_rate = [20, 20]");

    project.edit("work", "exit 3", "true");
    let answer = project.dst("retest small.toml --json").expect(Exit::Passed).json().remove(0);
    assert!(answer["passed_in_shrunk"].is_u64(), "{answer}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_function_that_is_no_longer_called_is_named() {
    for debug_information in ["-Cdebuginfo=2", "-Cstrip=debuginfo"] {
        let project = Checkout::new();
        let build = |body: &str| {
            let compact = "#[inline(never)]\nfn compact() { assert!(std::process::id() == 0) }";
            project.write("log.rs", format!("{compact}\nfn main() {{ {body} }}\n"));
            let rustc =
                Command::new("rustc").args([debug_information, "log.rs"]).current_dir(project.path(".")).status();
            assert!(rustc.unwrap().success());
        };
        build("compact()");
        let run = project.failure_of("test --seeds 5 -- ./log");

        build("if std::env::args().count() > 9 { compact() }");
        let answer = project.dst(&format!("retest {run} --json")).expect(Exit::Passed).json().remove(0);
        assert_eq!(answer["unreached_functions"], json!(["log::compact"]), "{debug_information}");
    }
}
