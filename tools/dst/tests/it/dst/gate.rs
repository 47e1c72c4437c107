//! Tests of the features with which a scenario checks a user's own server in CI: releases, known bugs, the summary of
//! guarantees, upgrades, and configuration files.
//!
//! The server is the test program `store`. With the defect `recovers-in-reverse` its data changes in a restart, which
//! the workload of [`RESTARTS`] reports as `restart:differs`, together with the lines of the dump that differ.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use e2e::{Exit, assert_has};
use serde_json::{Value, json};

use super::client_programs::{RESTARTS, with_dump};
use super::has_row;
use super::programs::{dst_on, failure};

/// The keys of `[system]` that find the release of `store` in the output of [`BANNER`].
const RELEASES: &str = "releases.store = 'this is store (\\S+)'\nsettings.release = '2.4beta1'\n";

/// A role that only prints a release.
const BANNER: &str = "
    [system.roles.banner]
    command = 'sh'
    args = ['-c', 'echo this is store {release}; sleep 999']
";

/// A scenario for release 2.4beta1 of the test server `store`, with the defect that `quirk` names.
fn store(quirk: &str) -> String {
    // The text of `with_dump` ends in the role of the client. The client gets a timeout of its own, because the short
    // `timeout` of the swarms below would otherwise apply to its last requests.
    format!("{RELEASES}{}connect.timeout = '100ms'\n{BANNER}", with_dump(quirk))
}

/// A store whose data changes in a restart, and a known failure with these further keys.
fn with_known(keys: &str) -> String {
    let entry = "signature = 'restart:differs'\ndescription = 'The log is read backwards'\nsource = 'BUG-7'";
    format!("{}{RESTARTS}[[expect.known]]\n{entry}\n{keys}\n", store("recovers-in-reverse"))
}

/// As [`with_known`], for an entry that avoids the defect of releases before 3 and excuses nothing.
fn with_avoidable(keys: &str) -> String {
    let avoid =
        "avoid.system.roles.server.args.one_of = [['']]\nuntested = 'reverse recovery'\nreleases.store = ['<3']";
    with_known(&format!("{avoid}\n{keys}")).replace("signature = 'restart:differs'\n", "")
}

/// A scenario whose server runs a shell line once, which must succeed. Further keys of that role may follow.
fn job(line: &str) -> String {
    format!(
        "
        roles.client = {{ command = 'echo', history.model = 'none' }}

        [[workload]]
        name = 'program'
        phase = 'final'

        [system.roles.server]
        command = 'sh'
        args = ['-c', '{line}']
        ready = 'exit'
        "
    )
}

fn log_of(scenario: &str) -> String {
    dst_on(scenario, "replay FILE 1 --kind log").expect(Exit::Passed).out
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_known_failure_is_limited_to_its_releases() {
    dst_on(&with_known("releases.store = ['<1', '>=2.4, <2.4.1']"), "replay FILE 1").expect(Exit::Passed);
    let fixed = failure(&with_known("releases.store = ['<2.4']"));
    assert_has(&fixed, &["the known one needs store <2.4, but this run has store 2.4beta1"]);
    assert_has(&failure(&with_known("releases.fork = ['*']")), &["needs fork *"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn all_values_of_a_field_must_match() {
    let fields = "fields = { lines = '.', nodes = '^server-0$' }";
    dst_on(&with_known(fields), "replay FILE 1").expect(Exit::Passed);

    let explanation = failure(&with_known("fields.keys = '.'"));
    assert_has(&explanation, &["keys that match `.`, but this failure has none"]);

    // The failure has several lines that differ. A pattern for just one of them does not make it known.
    let one_line = explanation.lines().find_map(|line| line.strip_prefix("  - ")).unwrap();
    let partial = with_known(&format!("fields.lines = '^{}$'", regex_lite::escape(one_line)));
    assert_has(&failure(&partial), &["needs lines that match", "but this failure has `"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_known_difference_is_limited_to_its_directions() {
    dst_on(&with_known("fields = { lost = '.', added = '.', changed = '.' }"), "replay FILE 1").expect(Exit::Passed);
    assert_has(&failure(&with_known("fields = { lost = '.', added = '.' }")), &["needs no changed line"]);
    assert_has(
        &failure(&with_known("fields = { lost = '.', added = '.', changed = '^$' }")),
        &["needs changed lines that match"],
    );
}

#[test]
fn a_known_failure_can_need_a_boolean_setting() {
    let scenario = with_known("with.'system.settings.reverse' = true");
    dst_on(&format!("settings.reverse = true\n{scenario}"), "replay FILE 1").expect(Exit::Passed);
    let other = failure(&format!("settings.reverse = false\n{scenario}"));
    assert_has(&other, &["the known one needs `system.settings.reverse` = true"]);
}

#[test]
fn a_known_difference_hides_no_later_one() {
    // This entry matches no failure, so the run reports the difference at its first restart.
    let first = dst_on(&with_known("fields.keys = '.'"), "replay FILE 1 --json").expect(Exit::BugFound).last();
    let lines = first["mentions"]["lines"].as_array().unwrap();
    let patterns: Vec<String> = lines.iter().map(|line| regex_lite::escape(line.as_str().unwrap())).collect();

    // If exactly those lines are known, the run must go on to the difference at a later restart.
    let knows_first = with_known(&format!("fields.lines = '^({})$'", patterns.join("|")));
    let later = dst_on(&knows_first, "replay FILE 1 --json").expect(Exit::BugFound).last();
    assert_eq!(later["signature"], "restart:differs");
    assert!(later["at_ns"].as_u64() > first["at_ns"].as_u64(), "{later}");
}

#[test]
fn a_sweep_names_a_known_bug_with_its_source() {
    let screen = dst_on(&with_known(""), "sweep FILE --seeds 1..2").expect(Exit::Passed).out;
    assert_has(&screen, &["1 run, first seed 1: The log is read backwards (BUG-7)"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_match_on_a_newer_release_than_the_last_seen_one_has_a_note() {
    let screen = |last_seen| dst_on(&with_known(last_seen), "sweep FILE --seeds 1..2").expect(Exit::Passed).out;
    assert_has(&screen("last_seen = ['store 2.3.9']"), &["last seen in store 2.3.9"]);
    assert!(!screen("last_seen = ['store 2.4', 'fork 1']").contains("last seen"));
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_rate_of_a_described_bug_counts_only_that_bug() {
    let rare = "[[expect.known]]\nsignature = 'restart:differs'\ndescription = 'Rare'\nfields.keys = '.'\nrate = 0.0";
    dst_on(&(with_known("rate = 1.0") + rare), "sweep FILE --seeds 6").expect(Exit::Passed);
    let screen = dst_on(&with_known("rate = 0.0"), "sweep FILE --seeds 6").expect(Exit::BugFound).out;
    assert_has(&screen, &["`The log is read backwards` has a `rate` of 0"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_avoidable_bug_fails_the_sweep_and_is_named_only_on_its_evidence() {
    let screen = |keys| dst_on(&with_avoidable(keys), "sweep FILE --seeds 1..2").expect(Exit::BugFound).out;
    let named = screen("symptoms = ['restart']\nfields.changed = 'c1'");
    assert_has(&named, &["+ \"c1: ", "this may be a known bug", "(BUG-7)", "system.roles.server.args"]);
    for keys in ["", "symptoms = ['restart']\nfields.lost = 'c1'", "symptoms = ['watch']\nneeds.kill = 1"] {
        assert!(!screen(keys).contains("known bug"), "{keys}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn avoid_known_leaves_out_the_causes_of_its_release_and_says_so() {
    let sweep = |release: &str| {
        let scenario = with_avoidable("")
            .replace("[[expect.known]]", &format!("[expect]\navoid_known = '{release}'\n[[expect.known]]"));
        dst_on(&scenario, "sweep FILE --seeds 1..2")
    };
    let avoided = sweep("store 2.4beta1").expect(Exit::Passed).out;
    assert_has(&avoided, &["to avoid known bugs", "reverse recovery"]);
    assert!(!avoided.contains("warning"), "{avoided}");
    assert_has(&sweep("store 3.0").expect(Exit::BugFound).out, &["`avoid_known` names store 3.0"]);
    sweep("store").expect(Exit::BadInput);
}

#[test]
fn a_command_before_each_restart_precedes_the_server_and_is_repeated() {
    let scenario = "
        roles.client = { command = 'echo', history.model = 'none' }

        [system.roles.server]
        command = 'sh'
        args = ['-c', 'echo repairs: $(cat /repairs 2>/dev/null).; sleep 999']
        before_restart = ['echo x >>/repairs', 'test $(wc -l </repairs) = 2']

        [[workload]]
        name = 'program'
        phase = 'final'

        [[fault]]
        at = '100ms'
        for = '1ms'
        do.kill = 'server'
    ";
    // The final workload must outlast the pause after the failed attempt.
    let scenario = scenario.replace("command = 'echo',", "command = 'sh', args = ['-c', 'sleep 2; echo'],");
    assert_has(&log_of(&scenario), &["repairs: .", "repairs: x x."]);
}

#[test]
fn a_wrong_key_of_an_entry_is_named() {
    for (keys, error) in [
        ("fields.line = '.'", "`line`"),
        ("fields.lines = '('", "expected a regular expression"),
        ("releases.store = ['before 2']", "before 2"),
        ("releases.store = []", "expected a range of releases"),
        ("fields.explanation = '.'", "`explanation`"),
        ("avoid.disk.model = 'ext4'", "no effect with `avoid`"),
        ("symptoms = ['watch']", "no effect without `avoid`"),
        ("last_seen = ['2.4']", "expected a name and a version"),
        ("[swarm]\nwithout = ['outtage']", "outage"),
        ("[swarm]\nupgrade.settings.release = '3.0'", "`upgrade` has no effect"),
    ] {
        let ended = dst_on(&with_known(keys), "check FILE").expect(Exit::BadInput);
        assert_has(&(ended.out + &ended.err), &[error]);
    }
}

#[test]
fn symptoms_need_evidence() {
    for keys in ["symptoms = ['restart']", "symptoms = ['*']\nneeds.kill = 1"] {
        let ended = dst_on(&with_avoidable(keys), "check FILE").expect(Exit::BadInput);
        assert_has(&(ended.out + &ended.err), &["that point to this bug"]);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_summary_counts_only_the_runs_that_checked_a_guarantee() {
    let swarm = "
        [swarm]
        timeout = '50ms'
        crashes = false
        without = ['restart']
    ";
    let screen = dst_on(&(store("") + swarm), "sweep FILE --seeds 3").expect(Exit::Passed).out;

    // The row of a guarantee begins with the number of runs that have checked it.
    for row in ["store 2.4beta1 in", "3 linearizable;", "0 restart", "faults off: clock_offset, corruption, crashes,"] {
        assert!(has_row(&screen, row), "expected `{row}` in:\n{screen}");
    }
    assert!(!screen.contains("isolation"), "{screen}");
}

#[test]
#[ignore = "needs Python: .ci/run python"]
fn python_reports_a_new_violation_of_a_guarantee_after_a_known_one() {
    let scenario = r#"
        [system.roles.client]
        command = 'python3'
        args = ['-c', """
import seedbed
intact = seedbed.Guarantee('intact')
intact.check(False, cause='old')
intact.check(False, cause='new')
"""]
        files.'/seedbed.py'.include = 'MODULE'
        env.PYTHONPATH = '/'
        history.model = 'none'

        [[workload]]
        name = 'program'

        [[expect.known]]
        continue_after = 'always:intact'
        fields.subjects.cause = '^old$'
    "#;
    let module = concat!(env!("CARGO_MANIFEST_DIR"), "/../programs/python/seedbed.py");
    let report = dst_on(&scenario.replace("MODULE", module), "replay FILE 1").expect(Exit::BugFound).out;
    assert_has(&report, &["always:intact", r#""cause":"new""#]);
}

/// The summary of a swarm in which the nodes are neither stopped nor cut off, unless these keys ask for it.
fn calm_swarm(scenario: &str, keys: &str) -> Value {
    let swarm = "
        [swarm]
        timeout = '25ms'
        crashes = false
        kills = false
        partitions = false
        bad_links = false
    ";
    // The pauses between bursts would outlast such a short run.
    let workload = "
        [[workload]]
        name = 'mixed'
        args.burst = 0
    ";
    dst_on(&format!("{scenario}{workload}{swarm}{keys}"), "sweep FILE --seeds 12 --json").expect(Exit::Passed).last()
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn an_upgrade_reaches_each_server_unless_it_is_left_out() {
    let upgrade = "upgrade.settings.release = '3.0'\n";
    let summary = calm_swarm(&store(""), upgrade);
    assert_eq!(summary["scenarios"][0]["releases"][1], json!({ "name": "store", "version": "3.0" }));
    let counters = &summary["counters"];

    // Each upgrade restarts two nodes: the store and the banner.
    assert_eq!(counters["reconfigure"], 2 * counters["rule.swarm-upgrade-1"].as_u64().unwrap(), "{counters}");

    let summary = calm_swarm(&store(""), &format!("{upgrade}without = ['upgrade']"));
    assert_eq!(summary["counters"]["reconfigure"], Value::Null);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn busy_maintenance_has_actions_and_stops_no_server() {
    let scenario = format!("actions.tidy.call = 'command'\n{}[swarm]\ntimeout = '50ms'\nactions = ['tidy']", store(""));

    // Busy maintenance is an episode of the swarm. Find a run with it, by its rule for short disk stalls.
    let mut runs =
        (0..40).map(|seed| dst_on(&scenario, &format!("replay FILE {seed} --json")).last()["counters"].take());
    let counters = runs.find(|counters| counters["rule.swarm-short-disk-stalls"].is_u64()).unwrap();
    assert!(counters["action"].is_u64(), "{counters}");
    assert!(counters["kill"].is_null(), "{counters}");
    assert!(counters["crash"].is_null(), "{counters}");
}

#[test]
fn a_brief_final_workload_does_less_and_still_finds_a_lost_write() {
    let workload = |brief| format!("[[workload]]\nname = 'read-all'\nphase = 'final'\nargs.brief = {brief}\n");
    let operations = |brief| {
        let run = dst_on(&(store("") + &workload(brief)), "replay FILE 1 --json").expect(Exit::Passed).last();
        run["counters"]["ops_ok"].as_u64().unwrap()
    };
    assert!(operations(true) < operations(false));

    let wipe = "
        [[fault]]
        at = '299ms'
        do.wipe = 'server'
    ";
    assert_has(&failure(&(store("") + &workload(true) + wipe)), &["linearizable"]);
}

#[test]
fn a_setting_can_include_a_file_with_braces() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "users {name} {{}}\n").unwrap();
    let setting = format!("settings.config.include = '{}'\n", file.path().display());
    let scenario = setting + &job("cat /my.conf") + "files.'/my.conf' = '{name}: {config}'";
    assert_has(&log_of(&scenario), &["server-0: users {name} {{}}"]);
}

#[test]
fn a_writable_file_has_its_mode() {
    let cookie_with =
        |keys: &str| job("ls -l /cookie; cat /cookie") + &format!("files.'/cookie' = {{ text = 'x', {keys} }}");
    assert_has(&log_of(&cookie_with("writable = true, mode = 0o400")), &["-r-------- "]);
    for (keys, help) in [("mode = 0o400", "writable = true"), ("writable = true, mode = 600", "octal")] {
        assert_has(&dst_on(&cookie_with(keys), "replay FILE 1").expect(Exit::BadInput).err, &[help]);
    }
}

#[test]
fn the_newest_installation_is_found_and_a_link_to_its_script_keeps_its_name() {
    let directory = tempfile::tempdir().unwrap();

    // Release 10 is the newer one, although it sorts first as text. The script prints the name by which it was called.
    for release in [9, 10] {
        let bin = directory.path().join(format!("{release}/bin"));
        fs::create_dir_all(&bin).unwrap();
        fs::write(bin.join("wrapper"), format!("#!/bin/sh\necho release {release} as ${{0##*/}}\n")).unwrap();
        fs::set_permissions(bin.join("wrapper"), fs::Permissions::from_mode(0o755)).unwrap();
        std::os::unix::fs::symlink("wrapper", bin.join("broker")).unwrap();
    }
    let prefix = directory.path().display();

    let installation = format!("installation = ['no-such-broker', '{prefix}/*/bin/broker']\n");
    assert_has(&log_of(&(installation + &job("broker"))), &["release 10 as broker"]);
    let direct = job("").replace("'sh'", &format!("'{prefix}/9/bin/broker'"));
    assert_has(&log_of(&direct), &["release 9 as broker"]);
}
