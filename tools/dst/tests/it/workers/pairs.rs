//! Tests of the races between requests, each with a broken program and a correct one. They are the handlers of
//! `clients/bookings.py`. The scenario has no other fault, so all of its points are those of pairs.

use e2e::{Exit, Project, assert_has};
use serde_json::Value;

use super::images::isolated_project;
use super::points::{DUMP, only_bug, sweep};

/// Writes `a.toml` for values of CASE and REQUESTS, with a further key for the table `roles`.
fn write_bookings(project: &Project, case: &str, requests: &str, key: &str) {
    let role = |name: &str, argument: &str| {
        format!(
            "
            {name}.command = '/usr/bin/python3'
            {name}.args = ['-S', '/app.py', '{argument}']
            {name}.env = {{ CASE = '{case}', REQUESTS = '{requests}' }}
            {name}.files.'/app.py'.include = 'bookings.py'
            "
        )
    };
    let roles = [role("api", "api"), role("worker", "worker"), role("client", "tests")].concat();
    let scenario = format!(
        "
        [system]
        name = 'programs'

        [system.roles]
        {roles}
        worker.depends_on.db = 'ready'
        client.tests.recovery = '35s'
        {key}

        [system.roles.db]
        command = 'redis-server'
        args = ['--protected-mode', 'no', '--hz', '1']
        ready.port = 6379
        {DUMP}

        [swarm]
        application = ['api', 'worker']
        bad_links = false
        kills = false
        points = 99

        [run]
        setup_timeout = '200s'
        seeds_per_setup = 100
        "
    );
    project.write("bookings.py", include_str!("../../clients/bookings.py"));
    project.write("a.toml", scenario);
}

fn bookings(case: &str, requests: &str, key: &str) -> Project {
    let project = isolated_project();
    write_bookings(&project, case, requests, key);
    project
}

#[track_caller]
fn first_bug(project: &Project) -> String {
    only_bug(project, "40 --fail-fast")
}

/// Asserts that some seeds try all points and pass, and returns their warnings.
#[track_caller]
fn warnings_of_pass(project: &Project, seeds: &str) -> String {
    let summary = sweep(project, seeds, Exit::Passed);
    let points = points(&summary);
    assert_eq!(points["tried"], points["total"], "{summary}");
    summary["warnings"].to_string()
}

fn points(summary: &Value) -> &Value {
    &summary["scenarios"][0]["points"]
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn a_lost_update_is_reported_explained_side_by_side_and_retested() {
    let project = bookings("loses_update", "POST 1", "");
    let sentence = "during `POST /book/*`, a copy runs between api-0's `GET total` and `SET total`, and then `value` \
                    is 1 instead of 2 in `total`, against either serial order";
    let line = r"tests.sequential = ['^POST /book/\*$']";
    assert_has(&first_bug(&project), &["program:race:POST /book/*:total", sentence, line]);

    let narrative = project.dst("explain a.toml 1 --text").expect(Exit::Passed).out;
    let calls = narrative.lines().filter(|line| line.trim_start().starts_with("api-0: "));
    let is_of_rival = Vec::from_iter(calls.map(|line| line.starts_with(' ')));
    assert_eq!(is_of_rival, [false, true, true, false], "{narrative}");

    let summary = sweep(&project, "2", Exit::BugFound);
    let retest =
        format!("retest a.toml {}", summary["failures"][0]["replay"].as_str().unwrap().rsplit(' ').next().unwrap());
    project.dst(&retest).expect(Exit::BugFound);
    write_bookings(&project, "loses_update", "POST 1", &format!("client.{line}"));
    project.dst(&retest).expect(Exit::Inconclusive);
    write_bookings(&project, "gives_up_on_slow_write", "POST 1", "");
    project.dst(&retest).expect(Exit::Inconclusive).prints("had no verdict");
    write_bookings(&project, "increments", "POST 1", "");
    assert_has(&project.dst(&retest).expect(Exit::Passed).out, &["FIXED", "`POST /book/* with its copy`"]);
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn an_edit_that_only_makes_some_pairs_impossible_is_no_fix() {
    let requests = "PUT 1, PUT 2, POST 1, PUT 3, POST 3";
    let project = bookings("renames_with_old_credit", requests, "");
    let summary = sweep(&project, "40 --fail-fast", Exit::BugFound);
    let run = summary["failures"][0]["replay"].as_str().unwrap().rsplit(' ').next().unwrap();

    // A credit can no longer overtake the first renaming, but it would still race with a second one.
    write_bookings(&project, "credits_only_named_guest", requests, "");
    project.dst(&format!("retest a.toml {run}")).expect(Exit::Inconclusive).prints("can no longer be tried");
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn the_first_tier_has_a_write_again_if_it_follows_another_statement() {
    let project = bookings("loses_update_of_existing_key", "POST 1,POST 1", "");
    project.dst("sweep a.toml").expect(Exit::BugFound).prints("race:POST /book/*:total");
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn a_hold_ends_before_a_lease_and_a_loser_may_fail_without_an_effect() {
    assert_eq!(warnings_of_pass(&bookings("waits_for_lease", "POST 1", ""), "4"), "[]");
    let summary = sweep(&bookings("fails_on_conflict", "POST 1", "client.tests.atomic = true"), "6", Exit::Passed);
    assert_eq!(points(&summary)["tried"], points(&summary)["total"], "{summary}");
    assert_eq!(summary["warnings"].as_array().unwrap().len(), 1, "{summary}");
    assert!(summary["excuses"]["error-in-race"].as_u64() > Some(0), "{summary}");
    assert_has(&first_bug(&bookings("charges_loser", "POST 1", "")), &["race:POST /book/*:total"]);
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn users_with_cookies_are_rivals_and_a_redirect_shows_who_has_won() {
    let bug = first_bug(&bookings("has_two_winners forms", "POST @1,POST @2", ""));
    assert_has(&bug, &["race:POST /book/*:status"]);
    warnings_of_pass(&bookings("has_one_winner forms", "POST @1,POST @2", ""), "4");
    warnings_of_pass(&bookings("fails_on_conflict forms", "POST @1", ""), "6");
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn two_different_writes_must_not_both_win() {
    let bug = first_bug(&bookings("has_two_winners", "POST 1,POST 2", ""));
    assert_has(&bug, &["race:POST /book/*:status", "both succeed, although `POST /book/*` gets 409"]);
    warnings_of_pass(&bookings("has_one_winner", "POST 1,POST 2", ""), "4");
    assert_has(&first_bug(&bookings("has_two_winners", "POST @1,POST @2", "")), &["race:POST /book/*:status"]);
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn a_request_that_the_suite_sees_refused_is_held_too() {
    assert_has(&first_bug(&bookings("cancels_blindly", "POST 1,PUT 1", "")), &["race:PUT /book/*:status"]);
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn a_slow_rival_begins_before_the_held_request() {
    let summary = sweep(&bookings("is_slow_to_add", "POST 1,PUT 1", ""), "6", Exit::BugFound);
    assert_eq!(summary["failures"][0]["count"], 2, "both the copy and the slow rival must race: {summary}");
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn a_queue_may_merge_two_jobs() {
    let hooks = "hooks.command = '/usr/bin/python3'
        hooks.args = ['-S', '/app.py', 'api']
        hooks.env.CASE = 'accepts'
        hooks.files.'/app.py'.include = 'bookings.py'";
    let summary = sweep(&bookings("debounces_job", "POST 1", hooks), "7", Exit::Passed);
    assert_eq!(points(&summary)["tried"], points(&summary)["total"], "{summary}");
    assert!(summary["excuses"]["merged-jobs"].as_u64() > Some(0), "{summary}");
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn a_number_may_come_in_another_order_but_not_twice() {
    assert_has(&first_bug(&bookings("repeats_number", "POST 1", "")), &["`value.number` is 1 instead of 2"]);
    warnings_of_pass(&bookings("draws_from_two_sequences", "POST 1,POST 2", ""), "16");
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn a_key_that_expires_may_be_absent_but_not_different() {
    let requests = "POST 10,GET 0,POST 12";
    let bug = first_bug(&bookings("caches_stale_price", requests, ""));
    assert_has(&bug, &["race:GET /book/*:cached", "gains 1 row instead of 0", "`value` is 10 instead of 12"]);
    warnings_of_pass(&bookings("checks_cached_price", requests, ""), "30");
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn a_job_must_not_overtake_its_request_even_if_the_suite_does_not_wait_for_it() {
    let bug = first_bug(&bookings("queues_job_early", "POST 1,PUT 1", ""));
    assert_has(&bug, &["during `POST /book/*`, its job runs between", r#"is "queued" instead of "done""#]);
    warnings_of_pass(&bookings("queues_job_last", "POST 1", ""), "4");
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn a_service_that_handles_one_request_or_job_at_a_time_needs_a_second_instance() {
    for (case, role) in [("loses_update one-thread", "api"), ("loses_update_in_job", "worker")] {
        let warnings = warnings_of_pass(&bookings(case, "POST 1", ""), "3");
        assert_has(&warnings, &[&format!("`{role}` handles only one"), "count = 2"]);
        assert_has(&first_bug(&bookings(case, "POST 1", &format!("{role}.count = 2"))), &["1 instead of 2"]);
    }
    let threaded = bookings("increments_in_job dispatcher", "POST 1", "client.tests.exempt = ['^unacked$']");
    assert_eq!(warnings_of_pass(&threaded, "5"), "[]");
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn races_are_found_on_loopback_on_a_shared_connection_and_from_a_queue() {
    let cases =
        [("loses_update in-process", "POST 1"), ("loses_update shared", "POST 1"), ("none", "QUEUE loses_update")];
    for (case, requests) in cases {
        assert_has(&first_bug(&bookings(case, requests, "worker.count = 2")), &["1 instead of 2"]);
    }
    warnings_of_pass(&bookings("waits_for_lease in-process", "POST 1", ""), "4");
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn data_that_is_repaired_later_is_a_warning() {
    assert_has(&warnings_of_pass(&bookings("recounts_later", "POST 1", ""), "3"), &["longer than `recovery`"]);
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn a_pair_whose_serial_order_is_broken_is_not_tried() {
    let summary = sweep(&bookings("fails_when_repeated", "POST 1", ""), "1", Exit::Inconclusive);
    assert_has(&summary["warnings"].to_string(), &["gets 500 even in a serial order"]);
    assert_eq!(points(&summary)["tried"], 0);

    let summary = sweep(&bookings("fails_when_first", "POST 1,PUT 1", ""), "4", Exit::Passed);
    assert_has(&summary["warnings"].to_string(), &["`PUT /book/*` gets 500 when it comes first"]);
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn pairs_from_snapshots_equal_those_from_the_start_and_shards_add_up() {
    let project = bookings("has_two_winners", "POST 1,POST 2", "");
    let whole = sweep(&project, "4 --verify", Exit::BugFound);
    assert_eq!(whole["failures"].as_array().unwrap().len(), 1, "{whole}");
    for shard in 1..=2 {
        project.dst(&format!("sweep a.toml --seeds 4 --shard slice:{shard}/2 --results results"));
    }
    assert_eq!(points(&project.dst("merge results --json").expect(Exit::BugFound).summary()), points(&whole));
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn slow_jobs_race_too_and_a_job_may_see_the_final_state_or_be_throttled() {
    assert_has(&first_bug(&bookings("loses_update_in_slow_job", "POST 1", "worker.count = 2")), &["1 instead of 2"]);
    warnings_of_pass(&bookings("mails_current_total", "POST 1", ""), "5");
    warnings_of_pass(&bookings("throttles_job", "POST 1", ""), "4");
}

#[test]
#[ignore = "needs Redis and Python: .ci/run applications"]
fn a_deadlock_is_a_failure() {
    assert_has(&first_bug(&bookings("deadlocks", "POST 1,POST 2", "")), &["race:POST /book/*:no-reply"]);
}
