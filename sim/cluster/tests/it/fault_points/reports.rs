//! The verdicts and the reports of the tests with fault points.

use std::env;
use std::process::Command;

use crate::reports::{BAD_INPUT, BUG_FOUND, SUCCESS, assert_contains, dst, failure_at, output, replay_arguments};

fn command(name: &str) -> Command {
    let mut test = Command::new(env::current_exe().unwrap());
    test.args(["--ignored", "--exact", &format!("fault_points::{name}")]);
    test
}

#[track_caller]
fn pass(name: &str, seeds: &str) -> String {
    output(command(name).env("DST_SEEDS", seeds), SUCCESS)
}

#[track_caller]
fn failure(name: &str, variables: &[(&str, &str)]) -> String {
    failure_at(&format!("fault_points::{name}"), variables)
}

#[test]
fn each_kind_of_point_finds_its_bug_with_one_seed_and_names_the_fault() {
    for (name, parts) in [
        ("repeats_retries", ["`apple apple`", "the message `OK` from basket to test-0 was lost in "]),
        ("replies_before_sync", ["has ``", "basket lost power "]),
        ("ignores_write_errors", ["has ``", "the `write` of /log on basket failed with EIO"]),
        ("hides_an_error_in_memory", ["is lost", "failed with EIO, and a lost power after sending the message"]),
        ("breaks_an_assertion_after_an_error", ["fails on b: as planned", "failed with EIO"]),
        ("has_a_bad_access_after_an_error", ["SIGSEGV", "failed with EIO"]),
        ("ignores_read_errors", ["has ``", "of /log on basket failed with EIO"]),
        ("poisons_its_lock", ["PoisonError", "failed with EIO"]),
        ("omits_the_directory", ["is lost", "a lost power after sending"]),
        ("truncates_early", ["has ``", " after the `"]),
        ("cannot_restart", ["a compaction is under way", "failed with EIO"]),
        ("trusts_the_order_of_datagrams", ["left: 49", "from test-0 to a was delayed"]),
        ("is_not_cancel_safe", ["2 of 2 fault points failed", "test-0 dropped the future of "]),
    ] {
        assert_contains(&failure(name, &[]), &parts);
    }
}

#[test]
fn a_pass_counts_its_points() {
    assert_contains(&pass("is_correct", "2"), &["fault points in 2 seeds"]);
    assert_contains(&pass("panics_in_one_thread", "3"), &["fault points in 3 seeds"]);
    assert_contains(&pass("omits_the_directory_on_ext4", "3"), &["fault points in 3 seeds"]);
    assert_contains(&pass("unwraps_in_a_client", "1"), &["passed 2 of 2 fault points"]);
    assert_contains(&pass("adds_a_slow_node", "1"), &["fault points"]);
    assert_contains(&pass("has_no_read_errors_to_ignore", "1"), &["fault points"]);
    assert_contains(&pass("bounds_the_delay", "1"), &["passed 3 of 3 fault points"]);
    assert_contains(&pass("has_two_parts_and_spares_its_node", "1"), &["passed 16 of 16 fault points"]);
    assert_contains(&pass("has_a_client", "1"), &["passed 8 of 8 fault points"]);
    assert_contains(&pass("kills_its_node", "1"), &["fault points"]);
    assert_contains(&pass("is_large", "1"), &["passed 200 of 202 fault points", "a fixed sample"]);
}

#[test]
fn a_part_that_tests_nothing_does_not_pass() {
    assert_contains(&failure("has_no_point", &[]), &["no verdict", "the marked part has no fault point"]);
    assert_contains(&failure("nests_parts", &[]), &["one marked part at a time"]);
    let parts = ["returned an error without a fault: no such command", "tried no fault point", "1 of 1 seed failed"];
    assert_contains(&failure("fails_without_a_fault", &[]), &parts);
}

#[test]
fn a_point_is_the_same_run_with_and_without_a_snapshot() {
    let report = failure("truncates_early", &[("DST_SEED", "3")]);
    assert_contains(&report, &["seed 3: "]);
    let sentence = report.lines().find(|line| line.starts_with("fault point ")).expect(&report);
    let run = replay_arguments(&report);
    assert_contains(&dst(&format!("replay {run}"), BUG_FOUND), &[sentence]);
    assert_contains(&dst(&format!("explain {run} --text"), SUCCESS), &[sentence]);
    assert_contains(&dst(&format!("replay {run} --file-system xfs"), BAD_INPUT), &["another fault point"]);
}

#[test]
fn a_retest_tries_the_saved_point_first_whatever_its_number() {
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/renumbered_point.toml");
    let report = failure("ignores_write_errors", &[("DST_SEEDS", "1")]);
    let run = replay_arguments(&report);
    dst(&format!("replay {run} --keep {file} --force"), BUG_FOUND);

    // After an edit, the seed of a saved run stands for another point.
    let (_, seed) = run.split_once('@').unwrap().0.split_once(' ').unwrap();
    let other: u64 = seed.parse::<u64>().unwrap() + 1;
    let text = std::fs::read_to_string(file).unwrap();
    std::fs::write(file, text.replace(&format!("\nseed = {seed}\n"), &format!("\nseed = {other}\n"))).unwrap();
    assert_contains(&dst(&format!("retest {file} --for 1ms --json"), BUG_FOUND), &[&format!(r#""seed":{seed},"#)]);
}

#[test]
fn a_retest_names_a_kind_of_point_that_is_gone() {
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/lost_site.toml");
    let report = failure("ignores_write_errors", &[("DST_SEEDS", "1")]);
    let run = replay_arguments(&report);
    dst(&format!("replay {run} --keep {file} --force"), BUG_FOUND);

    // This stands for an edit after which the marked part no longer removes a file.
    let text = std::fs::read_to_string(file).unwrap();
    std::fs::write(file, text.replace("\nsites = [", "\nsites = [\"unlink\", ")).unwrap();
    assert_contains(&dst(&format!("retest {file} --for 2s --json"), BUG_FOUND), &[r#""missing_sites":["unlink"]"#]);
}

#[test]
fn a_swarm_cancels_futures_and_says_if_it_disturbs_hardly_any_run() {
    let report = failure("is_cancelled_by_a_swarm", &[("DST_SEEDS", "10")]);
    assert_contains(&dst(&format!("replay {}", replay_arguments(&report)), BUG_FOUND), &["cancel the future of"]);
    assert_contains(&pass("is_hardly_disturbed", "20"), &["the swarm disturbed only", "`Cluster::fault_points`"]);
    assert!(!pass("shares_its_setup", "20").contains("disturbed"));
}

#[test]
fn seeds_are_equal_up_to_the_end_of_their_setup_and_differ_after_it() {
    let outputs = ["1", "2", "51"]
        .map(|seed| output(command("shares_its_setup").arg("--nocapture").env("DST_SEED", seed), SUCCESS));
    let line = |index: usize, words: &str| outputs[index].lines().find(|line| line.contains(words)).unwrap();
    assert_eq!(line(0, "before the mark"), line(1, "before the mark"));
    assert_ne!(line(0, "after the mark"), line(1, "after the mark"));
    assert_ne!(line(0, "before the mark"), line(2, "before the mark"));
}
