//! What `dst sweep` and `dst merge` print for a reader, and the overview of `--help`.

use std::fs;

use e2e::{Ended, Exit, assert_has};
use tempfile::TempDir;

use super::{dst, has_row};

/// The sweep without what depends on the host.
fn redacted(ended: &Ended) -> String {
    let lines = ended.out.lines().map(|line| if line.contains(" runs/s, ") { "[throughput]" } else { line });
    lines.collect::<Vec<_>>().join("\n")
}

/// A directory with `count` scenarios.
fn many(count: usize, expect: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for n in 0..count {
        let text = format!("[system]\nname = 'forgetful'\nclients = 1\n[run]\nmain = '200ms'\n{expect}");
        fs::write(directory.path().join(format!("{n}.toml")), text).unwrap();
    }
    directory
}

#[test]
fn a_passing_sweep_prints_a_short_summary() {
    let ended = dst("sweep tests/scenarios/calm.toml tests/scenarios/plain.toml --seeds 20").expect(Exit::Passed);
    let screen = ended.out;
    assert!(has_row(&screen, "took effect: ") && has_row(&screen, "checked: liveness, linearizable"), "{screen}");
    assert!(has_row(&screen, "forgetful 20 0 ") && has_row(&screen, "plain 20 0 "), "{screen}");
    assert!(
        screen.lines().count() <= 10 && screen.ends_with("PASS: 40 runs, 40 passed, 0 failed, 0 unknown\n"),
        "{screen}"
    );
}

#[test]
fn a_failing_sweep_leads_with_its_bugs() {
    let ended = dst("sweep tests/scenarios --seeds 20").expect(Exit::BugFound);
    insta::assert_snapshot!(redacted(&ended));
}

#[test]
fn a_verbose_sweep_shows_scenarios_counters_and_metrics() {
    let summary = dst("sweep tests/scenarios --seeds 20 --json").last();
    let screen = dst("sweep tests/scenarios --seeds 20 --verbose").expect(Exit::BugFound).out;
    for row in [
        format!("tests/scenarios/crash.toml 20 {} {} 0", summary["scenarios"][1]["passed"], summary["failed"]),
        format!("faults crash {}", summary["counters"]["crash"]),
        format!("operations ops_ok {}", summary["counters"]["ops_ok"]),
        "metrics p50 p90 p99 max".to_owned(),
        "forgetful operations cas".to_owned(),
        "forgetful settings mixed.reads".to_owned(),
        "sometimes! forgetful.is-negative tools/dst/tests/it/dst/system.rs:".to_owned(),
    ] {
        assert!(has_row(&screen, &row), "{row}:\n{screen}");
    }
}

#[test]
fn many_scenarios_and_unmet_expectations_fit_one_screen() {
    let directory = many(40, "[expect.sweep]\ncrash = 1");
    let sweep = |flags| dst(&format!("sweep {} --for 0s {flags}", directory.path().display())).expect(Exit::Passed).out;
    let short = sweep("");
    assert!(short.lines().count() <= 15 && short.contains("40 expectations not enforced"), "{short}");
    assert_eq!(sweep("--verbose").matches("expected `crash` at least 1 time, found 0").count(), 40);
}

#[test]
fn many_failed_expectations_fit_one_screen() {
    let directory = many(40, "[expect.sweep]\ncrash = 1");
    let sweep = |flags| {
        dst(&format!("sweep {} --seeds 1 --strict {flags}", directory.path().display())).expect(Exit::Inconclusive).out
    };
    let short = sweep("");
    assert!(short.starts_with("40 unmet expectations") && short.contains("and 36 more"), "{short}");
    assert!(short.lines().count() <= 32 && short.matches("cargo dst sweep").count() == 4, "{short}");
    assert_eq!(sweep("--verbose").matches("cargo dst sweep").count(), 40);
}

#[test]
fn the_first_line_says_what_will_run() {
    for (flags, line) in [
        ("tests/scenarios --for 0s", "sweeping 3 scenarios of 2 systems: for 0s"),
        ("tests/scenarios/plain.toml --seeds 2 --json", "sweeping 1 scenario of plain: 2 runs"),
        (
            "tests/scenarios --seeds 2 --shard slice:1/2 --verify",
            "sweeping 3 scenarios of 2 systems: 3 runs, shard 1 of 2, each run twice",
        ),
    ] {
        assert_eq!(dst(&format!("sweep {flags}")).err.lines().next(), Some(line));
    }
}

#[test]
fn help_groups_the_commands() {
    let help = dst("--help").expect(Exit::Passed).out;
    assert_has(
        &help,
        &["\nFind bugs:\n  sweep ", "\nUnderstand and fix a failure:\n  replay ", "\nExamples:\n", "\nExit codes:\n"],
    );
    assert_has(&help, &["cluster tests", "Compose file"]);
}
