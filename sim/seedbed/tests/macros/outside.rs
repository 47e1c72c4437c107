//! Variables, exit codes and printed commands, as seen from outside of the process of [`crate::subjects`].

use std::fs;
use std::process::Command;

const CALM: &str = include_str!("scenarios/calm.toml");

/// The output of a `cargo test` line, which must end with `code`. This program takes the place of cargo.
#[track_caller]
fn run(line: &str, code: i32) -> String {
    let script = line.replace("cargo test -p seedbed --tests --", "\"$0\"").replace("cargo test", "\"$0\"");
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("{script} 2>&1")]).arg(std::env::current_exe().unwrap());
    let output = shell.envs(["DST_SEED", "DST_SEEDS", "DST_VERIFY"].map(|name| (name, ""))).output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}\n{printed}");
    printed
}

#[track_caller]
fn after<'a>(label: &str, printed: &'a str) -> &'a str {
    printed.lines().find_map(|line| line.strip_prefix(label)).unwrap_or_else(|| panic!("{label}\n{printed}")).trim()
}

fn seeds(printed: &str) -> Vec<u64> {
    printed.split(['<', '>']).skip(1).step_by(2).filter_map(|seed| seed.parse().ok()).collect()
}

#[test]
fn variables_choose_the_seeds() {
    for (variables, expected) in [
        ("", &[0, 1, 2, 3][..]),
        ("DST_SEED=17", &[17]),
        ("DST_SEED=18446744073709551615", &[u64::MAX]),
        ("DST_SEEDS=2 DST_VERIFY=0", &[0, 1]),
        ("DST_SEED=17 DST_SEEDS=2", &[17, 18]),
        ("DST_SEEDS=2 DST_VERIFY=1", &[0, 1]),
    ] {
        assert_eq!(seeds(&run(&format!("{variables} cargo test subjects::counts --nocapture"), 0)), expected);
    }
}

#[test]
fn an_invalid_variable_is_one_error_and_no_expected_panic() {
    for (variables, expected) in [
        ("DST_SEED=x", "DST_SEED is `x`, expected a seed"),
        ("DST_SEEDS=0", "DST_SEEDS is `0`, expected a number of seeds, at least 1"),
        ("DST_SEED=18446744073709551615 DST_SEEDS=2", "DST_SEEDS is `2`"),
        ("DST_VERIFY=2", "DST_VERIFY is `2`, expected 1 or 0"),
    ] {
        let printed = run(&format!("{variables} cargo test subjects::"), 2);
        assert_eq!(printed.matches(expected).count(), 1, "{printed}");
    }
}

#[test]
fn the_printed_line_repeats_the_failure_alone() {
    let printed = run("MISBEHAVE=fail cargo test subjects::counts", 101);
    assert_eq!(seeds(&printed), [0, 1, 2]);
    let line = after("repeat:", &printed);
    assert_eq!(line, "DST_SEED=2 cargo test -p seedbed --tests -- --exact subjects::counts");
    let again = run(&format!("MISBEHAVE=fail {line}"), 101);
    assert_eq!((seeds(&again), after("FAIL", &again)), (vec![2], after("FAIL", &printed)));
}

#[test]
fn an_ignored_test_is_ignored_and_its_line_runs_it() {
    run("MISBEHAVE=fail cargo test subjects::ignored", 0);
    let printed = run("MISBEHAVE=fail cargo test subjects::ignored --ignored", 101);
    run(&format!("MISBEHAVE=fail {}", after("repeat:", &printed)), 101);
}

#[test]
fn the_name_of_a_test_is_not_its_expected_panic() {
    assert!(run("MISBEHAVE=fail cargo test subjects::expects_a_panic", 101).contains("did not contain expected"));
}

#[test]
fn state_that_outlives_a_run_is_named_and_isolated() {
    for test in ["subjects::naps", "subjects::expects_a_panic", "subjects::scenario::calm"] {
        assert!(!run(&format!("DST_VERIFY=1 cargo test {test} --nocapture"), 0).contains("isolated"));
    }
    for test in ["subjects::naps", "subjects::scenario::calm"] {
        let printed = run(&format!("MISBEHAVE=leak DST_SEEDS=3 cargo test {test} --nocapture"), 0);
        assert_eq!(printed.matches("isolated").count(), 1, "{printed}");
        if cfg!(all(target_os = "linux", target_arch = "x86_64")) {
            assert!(printed.contains("subjects::nap::{{closure}}::RUNS\n"), "{printed}");
        }
    }
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn a_failure_that_depends_on_the_process_repeats() {
    for how in ["counter", "addresses"] {
        for test in ["subjects::gambles", "subjects::scenario::calm"] {
            let printed = run(&format!("MISBEHAVE={how} DST_SEEDS=100 cargo test {test}"), 101);
            let again = run(&format!("MISBEHAVE={how} {}", after("repeat:", &printed)), 101);
            assert_eq!(after("FAIL", &again), after("FAIL", &printed));
            // `dst` is another executable, with other addresses.
            assert_eq!(
                printed.contains("cargo dst replay"),
                how == "counter" && test.contains("scenario"),
                "{printed}"
            );
        }
    }
}

#[test]
fn a_failure_that_isolation_does_not_repeat_has_no_command() {
    for test in ["subjects::gambles", "subjects::scenario::calm"] {
        let printed = run(&format!("MISBEHAVE=heap DST_SEEDS=100 cargo test {test}"), 101);
        assert!(printed.contains(": not deterministic") && printed.contains("heap addresses"), "{printed}");
        assert!(!printed.contains("repeat:") && !printed.contains("cargo dst"), "{printed}");
    }
}

#[test]
fn a_failure_is_confirmed_with_its_own_system() {
    let printed = run("MISBEHAVE=second cargo test subjects::two_systems", 101);
    assert!(printed.contains("repeat:") && !printed.contains("warning"), "{printed}");
}

#[test]
fn a_failed_scenario_has_the_commands_of_dst() {
    let printed = run("MISBEHAVE=fail DST_SEED=9 cargo test subjects::scenario::more_one_crash", 101);
    for command in ["replay", "shrink", "explain"] {
        let expected = format!("cargo dst {command} tests/macros/scenarios/more/one-crash.toml 9");
        assert_eq!(after(&format!("{command}:"), &printed), expected);
    }
    assert!(run(&format!("MISBEHAVE=fail {}", after("repeat:", &printed)), 101).contains("0 passed; 1 failed"));
}

/// Runs a line in a copy of the package that has only this scenario.
#[track_caller]
fn with_new_file(name: &str, text: &str, line: &str, code: i32) -> String {
    let package = tempfile::tempdir().unwrap();
    let directory = package.path().join("tests/macros/scenarios/deep");
    fs::create_dir_all(&directory).unwrap();
    fs::write(directory.join(name), text).unwrap();
    run(&format!("CARGO_MANIFEST_DIR='{}' {line} subjects::scenario::added", package.path().display()), code)
}

#[test]
fn a_file_that_is_newer_than_the_build_is_run() {
    run("MISBEHAVE=fail cargo test subjects::scenario::added", 0);
    with_new_file("new.toml", CALM, "cargo test", 0);
    let printed = with_new_file("a b.toml", CALM, "MISBEHAVE=fail cargo test", 101);
    assert_eq!(after("shrink:", &printed), "cargo dst shrink 'tests/macros/scenarios/deep/a b.toml' 0");
    // After the next build the file has a test of its own.
    assert!(after("repeat:", &printed).ends_with("--tests -- subjects::scenario::"), "{printed}");
}

#[test]
fn a_frozen_file_takes_no_seed() {
    let printed = with_new_file("frozen.toml", &crate::subjects::frozen(CALM), "MISBEHAVE=fail cargo test", 101);
    assert_eq!(after("replay:", &printed), "cargo dst replay tests/macros/scenarios/deep/frozen.toml");
}

#[test]
fn an_invalid_scenario_or_a_vacuous_run_is_no_pass() {
    for (text, expected) in [
        ("[system", "deep/new.toml:1"),
        ("[system]\nname = \"other\"", "names the system `other`, expected one of the test's systems: sleeper"),
        (&format!("{CALM}[[workload]]\nname = \"writes\""), "unknown workload"),
        (&format!("{CALM}[expect.run]\ncrash = 1"), "crash"),
        (&format!("{CALM}[[fault]]\nat = '1s'\nfor = '1s'\ndo.disk_stall = 'server'"), "never took effect"),
    ] {
        let printed = with_new_file("new.toml", text, "DST_SEEDS=5 cargo test", 101);
        assert!(printed.contains(expected), "{printed}");
    }
}

#[test]
fn a_directory_that_is_gone_is_no_pass() {
    let printed = run("CARGO_MANIFEST_DIR=/nowhere cargo test subjects::scenario::", 101);
    assert!(printed.contains("; 3 failed"), "{printed}");
}

#[test]
fn a_saved_run_that_has_changed_gets_further_seeds() {
    let idle_fault = "[[fault]]\nat = '1s'\nfor = '1s'\ndo.disk_stall = 'server'";
    let printed =
        with_new_file("new.toml", &format!("{CALM}{idle_fault}\n[replay]\nseed = 99\ndigest = ''"), "cargo test", 101);
    assert!(printed.contains("never took effect in 21 attempts"), "{printed}");
}

#[test]
fn a_regression_scenario_in_the_corpus_runs_with_its_own_seeds() {
    let package = tempfile::tempdir().unwrap();
    fs::create_dir_all(package.path().join("tests/macros/scenarios")).unwrap();
    fs::create_dir(package.path().join("seeds")).unwrap();
    let test = format!("CARGO_MANIFEST_DIR='{}' cargo test subjects::scenario::regression", package.path().display());
    let with = |text: &str, variables: &str, code| {
        fs::write(package.path().join("seeds/kept.toml"), text).unwrap();
        run(&format!("{variables} {test}"), code)
    };

    let kept = format!("{CALM}[replay]\nseed = 7\nseeds = 40\n");
    with(&kept, "", 0);
    assert_eq!(after("replay:", &with(&kept, "MISBEHAVE=fail", 101)), "cargo dst replay seeds/kept.toml 7");
    // A quarter of the seeds fail here.
    with(&kept, "DST_SEEDS=1 MISBEHAVE=counter", 101);
    with(&format!("{kept}[[fault]]\nat = '1s'\nfor = '1s'\ndo.disk_stall = 'server'"), "", 101);
    // Another package has the tests of that system.
    with(&kept.replace("sleeper", "other"), "MISBEHAVE=fail", 0);
}

#[test]
fn a_scenario_must_find_a_planted_bug_as_declared() {
    let test = "cargo test --exact planted::scenario::planted_bugs";
    // The variables for seeds do not shorten the search.
    run(&format!("DST_SEEDS=1 {test}"), 0);
    for mistake in ["other-oracle", "too-few-seeds", "no-seeds", "no-file", "not-reached"] {
        let printed = run(&format!("DECLARE={mistake} {test}"), 101);
        assert!(printed.contains("fragile.panics"), "{printed}");
    }
}
