//! Tests of a client that is a test suite. A shell script stands in for the test runner, and writes JUnit reports.
//!
//! A suite has two selections of tests, one for the time of the faults and one for after the heal. Both run once in the
//! setup too, where they must pass.

use e2e::{Exit, assert_has};

use super::programs::{dst_on, failure};

/// The scripts never use the server. This fault only keeps a failure from being classed as `without-faults`.
const FAULT: &str = "[[fault]]\nat = '0s'\nfor = '1ms'\ndo.kill = 'server'\n";
const PASS: &str = "<testcase name='a'/>";
const FAIL: &str = "<testcase name='a'><failure message='1 != 2'/></testcase>";

/// The shell command that writes a report with these elements.
fn report(elements: &str) -> String {
    format!("echo \"<testsuites failures='0'>{elements}</testsuites>\" >/report")
}

/// A scenario whose suite is a shell script. Its `$0` is the selection, `during` or `after`.
fn suite(script: &str) -> String {
    format!(
        "
        [system.roles.server]
        command = 'sleep'
        args = ['999']

        [system.roles.client]
        command = 'sh'
        args = ['-c', '''{script} ''']
        tests.report = '/report'
        tests.during_faults = ['during']
        tests.after_heal = ['after']
        "
    )
}

/// A suite that runs `in_setup` the first time for each selection, and `later` from then on.
fn changing_suite(in_setup: &str, later: &str) -> String {
    suite(&format!("if [ -e /$0 ]; then {later}; else : >/$0; {in_setup}; fi"))
}

/// A suite that passes in the setup, and later runs `script` for one of the selections.
fn after_setup(selection: &str, script: &str) -> String {
    // The file `/during` or `/after` records that the selection has run before.
    suite(&format!("if [ $0 = {selection} -a -e /$0 ]; then {script}; else : >/$0; {}; fi", report(PASS)))
}

#[test]
fn the_name_and_the_assertion_are_found_in_the_report_of_each_runner() {
    // Each report has a peculiarity of its runner. Pytest lists a test again if its teardown fails.
    let pytest = "<testsuite name='pytest'>\
                  <testcase classname='m' name='t'><failure message='assert 1 &lt; 0'>def t():</failure></testcase>\
                  <testcase classname='m' name='t'><error message='teardown'/></testcase></testsuite>";
    let skipped = "<testcase classname='' name='t'><skipped/><error message='teardown'/></testcase>";

    // Jest repeats the name as the class, and two tests may have the same name.
    let jest = "<testcase classname=' a b' name=' a b'/>\
                <testcase classname=' a b' name=' a b'><failure>Expected: 1\n\nReceived: 2</failure></testcase>";

    // Node reports a failure for a test that is only planned, and may put tests into an element `undefined`.
    let node = "<testcase name='later'><skipped type='todo'/><failure message='no'/></testcase>\
                <undefined><testcase classname='test' name='f.js'><failure message='hook'/></testcase></undefined>";

    // Go reports a failed subtest and its parent, but only the former has the message.
    let go = "<testcase classname='p' name='T'><failure message='Failed'>--- FAIL: T</failure></testcase>\
              <testcase classname='p' name='T/x'><failure message='Failed'>=== RUN&#xA; t.go: no</failure></testcase>";

    for (elements, name, message) in [
        (pytest, "m.t", "assert 1 < 0"),
        (skipped, "t", "teardown"),
        (jest, "a b", "Expected: 1\n  Received: 2"),
        (node, "test.f.js", "hook"),
        ("<testcase name='t'><failure><![CDATA[1 < 0]]></failure></testcase>", "t", "1 < 0"),
        (go, "p.T/x", "t.go: no"),
    ] {
        assert_eq!(
            failure(&(suite(&report(elements)) + FAULT)),
            format!("program:test:{name}:without-faults: client-0: {name} failed without any fault: {message}")
        );
    }
}

#[test]
fn each_message_of_the_tests_that_fail_after_the_heal_is_a_bug_of_its_own() {
    let failed =
        |name: &str, message: &str| format!("<testcase name='{name}'><failure message='{message}'/></testcase>");
    let all = report(&[failed("a", "1 != 2"), failed("b", "1 != 3"), failed("c", "1 != 2")].concat());
    let summary =
        dst_on(&(after_setup("after", &all) + FAULT), "sweep FILE --seeds 1 --json").expect(Exit::BugFound).last();

    let expected = [("a", "a and c failed after the heal: 1 != 2"), ("b", "b failed after the heal: 1 != 3")];
    assert_eq!(summary["failures"].as_array().unwrap().len(), 2);
    for (index, (name, explanation)) in expected.into_iter().enumerate() {
        let bug = &summary["failures"][index];
        assert_eq!(bug["signature"], format!("program:test:{name}"));
        assert_eq!(bug["explanation"], format!("client-0: {explanation}"));
        assert_eq!(bug["repeats"], true);
    }
}

#[test]
fn a_test_that_has_passed_in_the_setup_must_not_disappear() {
    let both = report(&format!("{PASS}<testcase name='b'/>"));
    let scenario = changing_suite(&both, &report(PASS));
    assert_has(&failure(&(scenario + FAULT)), &["program:test:b: ", "skipped or is missing"]);
}

#[test]
fn a_test_whose_class_says_nothing_is_named_by_its_suites() {
    let within = |suite: &str, inner: &str| format!("<testsuite name='{suite}'>{inner}</testsuite>");
    let of_node = |test: &str| test.replace("name=", "classname='test' name=");
    let tests = |last: &str| within("orders", &of_node(PASS)) + &within("users", &within("new", &of_node(last)));
    let scenario = changing_suite(&report(&tests(PASS)), &report(&tests("<testcase name='a'><skipped/></testcase>")));
    assert_has(&failure(&(scenario + FAULT)), &["program:test:users.new.a: ", "skipped or is missing"]);

    let scenario = changing_suite(&report(&tests(PASS)), &report(&tests(FAIL)));
    assert_has(&failure(&format!("{scenario}tests.tolerant = '^users'\n{FAULT}")), &["program:test:users.new.a: "]);

    for (elements, name) in [
        (within("cart", FAIL), "cart.a"),
        (within("Mocha Tests", FAIL), "a"),
        (within("pytest", &of_node(FAIL)), "test.a"),
    ] {
        assert_has(&failure(&suite(&report(&elements))), &[&format!("program:test:{name}:without-faults")]);
    }
}

#[test]
fn tests_with_the_same_name_are_counted() {
    let twice = PASS.repeat(2);
    let scenario = |in_setup: &str, later: &str| changing_suite(&report(in_setup), &report(later));
    assert_has(&failure(&(scenario(&twice, PASS) + FAULT)), &["program:test:a: ", "skipped or is missing"]);

    // A name may have a random part, and pytest repeats a test that it has run again.
    let both = format!("{PASS}<testcase name='b'/>");
    let rerun = format!("<testsuite name='pytest'>{twice}</testsuite>");
    for (in_setup, later) in [(&twice, twice.as_str()), (&twice, &both), (&both, &twice), (&rerun, PASS)] {
        dst_on(&(scenario(in_setup, later) + FAULT), "replay FILE 1").expect(Exit::Passed);
    }

    // The rerun of a failed test does not make up for another test.
    let tolerant = scenario(&both, &format!("{FAIL}{PASS}")) + "tests.tolerant = '^b$'\n" + FAULT;
    assert_has(&failure(&tolerant), &["program:test:b: "]);
}

#[test]
fn a_test_that_a_fault_has_interrupted_gets_only_a_warning_unless_it_is_tolerant() {
    // The test fails during the faults, and then with another message after the heal.
    let scenario = changing_suite(&report(PASS), &report(&FAIL.replace("1 != 2", "$0")));
    // It is the only test, so nothing shows that the application has recovered.
    let run = dst_on(&format!("{scenario}{FAULT}"), "replay FILE 1 --json").expect(Exit::Inconclusive).last();
    assert_eq!(run["excuses"]["interrupted-test"], 1, "{run}");
    assert_eq!(run["warnings"].as_array().unwrap().len(), 1, "{run}");

    // Only `b` fails during the faults, and only the tolerant `a` after the heal.
    let other = |test: &str| test.replace("'a'", "'b'");
    let [during, after] = [[PASS, &other(FAIL)], [FAIL, &other(PASS)]].map(|tests| report(&tests.concat()));
    let later = format!("if [ $0 = during ]; then {during}; else {after}; fi");
    let scenario = changing_suite(&report(&[PASS, &other(PASS)].concat()), &later);
    dst_on(&format!("{scenario}{FAULT}"), "replay FILE 1").expect(Exit::Passed);
    assert_has(&failure(&format!("{scenario}tests.tolerant = '^a$'\n{FAULT}")), &["program:test:a: "]);
}

#[test]
fn a_test_may_fail_only_during_faults_and_only_if_it_is_not_tolerant() {
    let failing = after_setup("during", &report(FAIL));
    assert_has(
        &dst_on(&format!("{failing}{FAULT}"), "sweep FILE --seeds 1 --json").expect(Exit::Passed).out,
        &["test-during-faults"],
    );
    assert_has(&failure(&failing), &["program:test:a:without-faults"]);

    let tolerant = format!("tests.tolerant = '^a$'\n{FAULT}");
    assert_has(&failure(&(failing + &tolerant)), &["program:test:a: client-0: a failed during the faults"]);
    assert_has(&failure(&(after_setup("during", "true") + &tolerant)), &["program:suite:no-report"]);
}

#[test]
fn a_tolerant_test_must_not_be_hidden_by_a_runner_that_stops_at_the_first_failure() {
    let scenario = changing_suite(&report(&format!("{PASS}<testcase name='b'/>")), &report(FAIL));
    let tolerant = format!("{scenario}tests.tolerant = '^b$'\n{FAULT}");
    assert_has(&failure(&tolerant), &["program:test:b: ", "no result after the failure of a"]);
}

#[test]
fn without_a_report_the_exit_code_counts() {
    let without_report = |later: &str| changing_suite("true", later).replace("tests.report = '/report'", "") + FAULT;
    dst_on(&without_report("true"), "replay FILE 1").expect(Exit::Passed);
    assert_has(&failure(&without_report("echo 1 is not 2; exit 3")), &["program:suite:exit", "code 3", "1 is not 2"]);
}

#[test]
fn a_suite_that_hangs_during_the_faults_leaves_time_for_the_last_execution() {
    dst_on(&(after_setup("during", "sleep 999") + FAULT), "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn a_server_that_does_not_stay_up_is_named() {
    // The server exits every half second, while the suite takes three seconds to fail.
    let failing = suite(&format!("sleep 3; {}", report(FAIL))).replace("['999']", "['0.5']\nrestart_on_exit = true");
    assert_has(&dst_on(&failing, "replay FILE 1").out, &["server-0 has restarted during the setup"]);
}

#[test]
fn the_servers_get_the_time_to_recover() {
    // The run begins at midnight, so this suite writes no report during the first 50 seconds.
    let slow = after_setup("after", &format!("[ $(date +%S) -ge 50 ] && {}", report(PASS)));
    dst_on(&format!("{slow}{FAULT}"), "replay FILE 1").expect(Exit::BugFound);
    dst_on(&format!("{slow}tests.recovery = '50s'\n{FAULT}"), "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn a_suite_without_a_proper_result_does_not_pass() {
    for (script, kind) in [
        ("true".to_owned(), "no-report"),
        (": >/report".to_owned(), "no-tests"),
        (report("<testcase name='a'><skipped/></testcase>"), "no-tests"),
        (report(PASS) + "; exit 1", "exit"),
        (report(PASS) + "; sleep 999", "timeout"),
        (report(&format!("{PASS}<testcase/>")), "bad-report"),
        (report(&format!("{PASS}<error/>")), "bad-report"),
        (format!("echo \"<testsuites>{PASS}\" >/report"), "bad-report"),
    ] {
        assert_has(&failure(&(after_setup("after", &script) + FAULT)), &[&format!("program:suite:{kind}: ")]);
    }
}

#[test]
fn mistakes_in_the_table_are_errors_of_the_scenario() {
    let passing = suite(&report(PASS));
    for (scenario, error) in [
        (suite("echo unknown  option; exit 4"), "unknown option"),
        (suite("exit 4"), "the test suite does not start"),
        (passing.replace("'/report'", "'report'"), "expected an absolute path"),
        (format!("{passing}tests.tolerant = 'b'"), "names such as `a`"),
        (format!("{passing}tests.atomic = true"), "it needs a server with a `dump`"),
        (passing.replace("tests.report = '/report'", "tests.tolerant = 'a'"), "it needs a `report`"),
        (format!("{passing}tests.at_least_once = ['mail']"), "expected a role without a `dump`"),
        (format!("{passing}tests.forward.db = [1]"), "expected the role of a server"),
        (format!("{passing}[swarm]\npoints = 1"), "`points` has no effect"),
        (format!("{passing}history.model = 'none'"), "`tests` has no effect"),
    ] {
        assert_has(&dst_on(&scenario, "replay FILE 1").expect(Exit::BadInput).err, &[error]);
    }
}
