//! Tests of the attempts at the points of a test suite. A *point* is one fault at one call between services, and an
//! *attempt* is a run that tries one point and compares the result with that of the suite without faults.
//!
//! Most tests use the application of `clients/orders.py`, which describes its variants, such as `retry`.
//!
//! Its API stores orders in the Redis server `db`, and some variants also write to `index`. The seeds go through the
//! points in order, beginning with the writes, so a few seeds are enough for each test. `payments` has the tests of
//! values, outgoing calls and statuses.

use e2e::{Exit, Project, assert_has};
use serde_json::Value;

use super::images::isolated_project;
use crate::dst::applications::BANK;

/// The keys with which the data of a Redis server can be listed, so that the effects of requests are compared.
pub(super) const DUMP: &str = "files.'/dump'.include = '<presets>/dumps/redis.sh'\ndump = 'sh /dump'";

/// Writes `a.toml` for these variants of the application, with further keys for both Redis servers and for the client.
fn write_orders(project: &Project, variants: &str, store_keys: &str, client_keys: &str) {
    let redis = format!(
        "command = 'redis-server'\nargs = ['--protected-mode', 'no', '--hz', '1']\nready.port = 6379\n{store_keys}"
    );
    let python =
        format!("command = '/usr/bin/python3'\nenv.CASE = '{variants}'\nfiles.'/app/orders.py'.include = 'orders.py'");
    let scenario = format!(
        "
        [system]
        name = 'programs'

        [system.roles.db]
        {redis}

        [system.roles.index]
        {redis}

        [system.roles.api]
        {python}
        args = ['/app/orders.py']
        ready.port = 80

        [system.roles.client]
        {python}
        working_dir = '/app'
        tests.report = '/tmp/report'
        args = ['-m', 'pytest', 'orders.py', '--tb=line', '--junitxml=/tmp/report']
        {client_keys}

        [swarm]
        application = ['api']
        points = 99

        [run]
        setup_timeout = '200s'
        seeds_per_setup = 100
        "
    );
    project.write("orders.py", include_str!("../../clients/orders.py"));
    project.write("a.toml", scenario);
}

fn orders(variants: &str, store_keys: &str, client_keys: &str) -> Project {
    let project = isolated_project();
    write_orders(&project, variants, store_keys, client_keys);
    project
}

/// Sweeps `a.toml`, asserts the exit code, and returns the summary.
#[track_caller]
pub(super) fn sweep(project: &Project, seeds: &str, exit: Exit) -> Value {
    project.dst(&format!("sweep a.toml --seeds {seeds} --jobs 1 --json")).expect(exit).summary()
}

/// Sweeps with this number of seeds, and returns the signature and the explanation of the only bug.
#[track_caller]
pub(super) fn only_bug(project: &Project, seeds: &str) -> String {
    let summary = sweep(project, seeds, Exit::BugFound);
    let [bug] = summary["failures"].as_array().unwrap().as_slice() else { panic!("{summary}") };
    assert_eq!(bug["repeats"], true);
    format!("{}: {}", bug["signature"].as_str().unwrap(), bug["explanation"].as_str().unwrap())
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn attempts_from_snapshots_equal_those_from_the_start_and_shards_add_up() {
    let project = isolated_project();

    // The teller of this bank repeats a credit whose reply is lost. With `points = 99`, all 40 seeds are attempts.
    let swarm = "[swarm]\napplication = ['teller']\npoints = 99\n[run]\nseeds_per_setup = 100";
    project.write("a.toml", format!("[system]\nname = 'programs'\n{}{swarm}", *BANK));

    // `--verify` repeats each run and compares the two.
    let whole = sweep(&project, "40 --verify", Exit::BugFound);
    assert_has(&whole["failures"].to_string(), &["program:wrong-result:CREDIT to", "wrong balance"]);
    let points = &whole["scenarios"][0]["points"];
    assert!(points["total"].as_u64() > Some(10) && points["tried"] == points["total"], "{points}");

    for shard in 1..=2 {
        project.dst(&format!("sweep a.toml --seeds 40 --shard slice:{shard}/2 --results results"));
    }
    assert_eq!(project.dst("merge results --json").expect(Exit::BugFound).summary()["scenarios"][0]["points"], *points);
}

#[test]
#[ignore = "needs Redis and pytest: .ci/run applications"]
fn a_duplicate_is_one_bug_that_is_explained_shrunk_and_retested() {
    let project = orders("retry", DUMP, "");
    let bug = only_bug(&project, "6");
    assert_has(&bug, &["program:wrong-effect:POST /*:cart:*", "200 as usual when", "gains 2 rows instead of 1"]);

    project.dst("shrink a.toml 1 -o small.toml").expect(Exit::Passed);
    let narrative = project.dst("explain small.toml --text").expect(Exit::Passed).out;
    assert_has(&narrative, &["client-0 asks api-0 `POST /cart:", "the reply `:1` is lost", "and gets `:2`"]);

    // The narrative suggests a command that looks at the store. Run the dump at that moment.
    let (_, suggestion) = narrative.split_once("--break-at").unwrap();
    let (moment, _) = suggestion.split_once(" -- ").unwrap();
    project.dst(&format!("replay small.toml --break-at{moment} -- sh /dump")).prints("cart:*\t");

    // The further calls of this variant renumber the points, but the bug must still be found.
    write_orders(&project, "retry noise", DUMP, "");
    project.dst("retest small.toml --jobs 1").expect(Exit::BugFound).prints("STILL FAILS");

    // Without the dump the bug could not be seen, so this does not count as a fix.
    write_orders(&project, "", "", "");
    let answer = project.dst("retest small.toml --jobs 1 --for 1ms").expect(Exit::Inconclusive).out;
    assert_has(&answer, &["db.dump` is not what it was"]);
}

#[test]
#[ignore = "needs Redis and pytest: .ci/run applications"]
fn a_lost_row_is_not_fixed_by_a_dump_that_lacks_its_table() {
    let project = orders("audit", DUMP, "");
    let seed = &sweep(&project, "6 --fail-fast", Exit::BugFound)["failures"][0]["seed"];
    project.dst(&format!("replay a.toml {seed} --keep kept.toml")).expect(Exit::BugFound);

    // The entry has its own copy of the scenario. It gets its least number of seeds however short the time is.
    project.shell("sed -i 's,sh /dump,sh /dump | sed /^audit/d,' kept.toml");
    let out = project.dst("sweep kept.toml --for 5s --jobs 1").expect(Exit::Inconclusive).out;
    assert_has(&out, &["`audit`", "compared"]);
}

#[test]
#[ignore = "needs Redis and pytest: .ci/run applications"]
fn without_a_dump_a_test_must_pass_if_the_request_has_its_usual_status() {
    let project = orders("retry loopback", "", "tests.forward.api = [80]");
    assert_has(&only_bug(&project, "4"), &["program:wrong-result:POST /*", "orders.test_order[0] failed: "]);

    // With one seed most points are not tried, and the summary names the tests that no fault has reached.
    let points = &sweep(&project, "1", Exit::Passed)["scenarios"][0]["points"];
    assert_has(&points["undisturbed"].to_string(), &["test_order[3]"]);
    assert_eq!(points["without_points"][0], "orders.test_nothing");
}

#[test]
#[ignore = "needs Redis and pytest: .ci/run applications"]
fn keys_that_expire_vary_or_are_exempt_are_not_compared() {
    // The API ignores failed writes of both variants. Only that to `audit` counts, until it is exempted.
    assert_has(
        &only_bug(&orders("audit noise", DUMP, ""), "6"),
        &["`audit` gains 0 rows", "tests.exempt = ['^audit$']"],
    );
    sweep(&orders("audit noise", DUMP, "tests.exempt = ['^audit$']"), "8", Exit::Passed);
}

#[test]
#[ignore = "needs Redis and pytest: .ci/run applications"]
fn a_partial_effect_is_a_failure_within_one_store_and_a_warning_across_two() {
    assert_has(&only_bug(&orders("two-steps", DUMP, ""), "3"), &["gets no reply", "neither its usual effect nor none"]);
    assert_has(&sweep(&orders("two-stores", DUMP, ""), "3", Exit::Passed)["warnings"].to_string(), &["partial effect"]);
    assert_has(&only_bug(&orders("two-stores", DUMP, "tests.atomic = true"), "3"), &["`carts` gains 0 rows"]);
}

#[test]
#[ignore = "needs Redis and pytest: .ci/run applications"]
fn a_service_that_stays_broken_is_one_bug() {
    assert_has(&only_bug(&orders("stays-broken", "", ""), "2"), &["program:no-recovery:api", "and 3 more tests"]);
    assert_has(&only_bug(&orders("stays-broken in-process", "", ""), "2"), &["program:no-recovery:client"]);
}

#[test]
#[ignore = "needs Redis and pytest: .ci/run applications"]
fn a_request_in_the_process_of_the_suite_needs_a_mark() {
    // A call through Werkzeug's test client is recognized as a request, but a direct call only in a marked test.
    assert_has(&only_bug(&orders("retry in-process", DUMP, ""), "2"), &["wrong-effect:POST /*", "client-0's `RPUSH"]);
    let summary = sweep(&orders("retry in-process", DUMP, ""), "1", Exit::Passed);
    assert_has(&summary["scenarios"][0]["points"]["unsendable_pairs"].to_string(), &["POST /* with its copy"]);
    assert_has(&only_bug(&orders("retry direct marked", DUMP, ""), "2"), &["wrong-effect:TEST test_order"]);
    assert_has(
        &sweep(&orders("retry direct", DUMP, ""), "1", Exit::Inconclusive).to_string(),
        &["nothing has talked to api-0"],
    );
}

#[test]
#[ignore = "needs Redis and pytest: .ci/run applications"]
fn a_malformed_dump_is_an_error_of_the_scenario() {
    let error = orders("", "dump = 'echo word'", "").dst("replay a.toml 0").expect(Exit::BadInput).err;
    assert_has(&error, &["the dump has failed", "expected a table and a row"]);
}

/// A further role. It can stand in place of the keys of the client, whose table it ends.
const MARIADB: &str = r#"
[system.roles.sql]
command = "/usr/sbin/mariadbd"
args = ["--no-defaults", "--datadir=/data", "--socket=/tmp/socket", "--skip-grant-tables", "--innodb-log-file-size=4M"]
env.MYSQL_UNIX_PORT = "/tmp/socket"
files."/data" = {}
files."/dump".include = "<presets>/dumps/mysql.sh"
ready.line = "ready for connections"
after_start = "mariadb -e 'CREATE DATABASE shop; CREATE TABLE shop.orders (cart text)'"
dump = "sh /dump"
"#;

#[test]
#[ignore = "needs MariaDB, Redis and pytest: .ci/run applications"]
fn the_commits_of_mysql_are_tried_first_and_its_rows_are_counted() {
    assert_has(
        &only_bug(&orders("retry mysql", "", MARIADB), "2"),
        &["`COMMIT` of `INSERT INTO orders`", "`orders` gains 2 rows"],
    );
}

#[test]
#[ignore = "needs MinIO and pytest: .ci/run applications"]
fn the_writer_on_s3_fails_until_it_recognizes_its_own_entry() {
    let project = isolated_project();
    let example = concat!("extends = '", env!("CARGO_MANIFEST_DIR"), "/../../scenarios/apps/s3/log.toml'\n");
    project.write("a.toml", format!("{example}system.settings.planted = 'own-conflict'"));
    assert_has(&only_bug(&project, "3"), &["reply to writer-0's `PUT /logs/*/*`", "2 times instead of 1"]);
    project.write("a.toml", example);
    sweep(&project, "6", Exit::Passed);
}
