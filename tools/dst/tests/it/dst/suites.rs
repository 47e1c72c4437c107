//! A client that is a test suite. A shell script stands in for the runners, and writes reports of their shapes.

use seedbed_tools::Exit;

use super::assert_has;
use super::programs::{failure, on};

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
        "[system.roles.server]\ncommand = 'sleep'\nargs = ['999']\n\
         [system.roles.client]\ncommand = 'sh'\nargs = ['-c', '''{script} ''']\n\
         tests.report = '/report'\ntests.during_faults = ['during']\ntests.after_heal = ['after']\n"
    )
}

/// A suite that passes in the setup, and later runs `script` for one of the selections.
fn after_setup(selection: &str, script: &str) -> String {
    suite(&format!("if [ $0 = {selection} -a -e /$0 ]; then {script}; else : >/$0; {}; fi", report(PASS)))
}

#[test]
fn the_name_and_the_assertion_are_found_in_the_report_of_each_runner() {
    let pytest = "<testcase classname='m' name='t'><failure message='assert 1 &lt; 0'>def t():</failure></testcase>\
                  <testcase classname='m' name='t'><error message='teardown'/></testcase>";
    let skipped = "<testcase classname='' name='t'><skipped/><error message='teardown'/></testcase>";
    let jest = "<testcase classname=' a b' name=' a b'/>\
                <testcase classname=' a b' name=' a b'><failure>Expected: 1\n\nReceived: 2</failure></testcase>";
    let node = "<testcase name='later'><skipped type='todo'/><failure message='no'/></testcase>\
                <undefined><testcase classname='test' name='f.js'><failure message='hook'/></testcase></undefined>";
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
    let other = FAIL.replace("'a'", "'b'").replace('2', "3");
    let all = report(&format!("{FAIL}{other}{}", FAIL.replace("'a'", "'c'")));
    let out = on(&(after_setup("after", &all) + FAULT), "sweep FILE --seeds 1 --json").expect(Exit::BugFound).out;
    let summary: serde_json::Value = serde_json::from_str(out.lines().last().unwrap()).unwrap();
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
    let script = format!("if [ -e /$0 ]; then {}; else : >/$0; {both}; fi", report(PASS));
    assert_has(&failure(&(suite(&script) + FAULT)), &["program:test:b: ", "skipped or is missing"]);
}

#[test]
fn a_test_that_a_fault_has_interrupted_is_named_as_a_suspect() {
    let script =
        format!("if [ -e /$0 ]; then {}; else : >/$0; {}; fi", report(&FAIL.replace("1 != 2", "$0")), report(PASS));
    assert_has(&failure(&(suite(&script) + FAULT)), &["failed after the heal", "the test is to blame"]);
}

#[test]
fn only_a_fault_excuses_a_test_and_never_a_tolerant_one() {
    let failing = after_setup("during", &report(FAIL));
    assert_has(
        &on(&format!("{failing}{FAULT}"), "sweep FILE --seeds 1 --json").expect(Exit::Passed).out,
        &["test-during-faults"],
    );
    assert_has(&failure(&failing), &["program:test:a:without-faults"]);

    let tolerant = format!("tests.tolerant = '^a$'\n{FAULT}");
    assert_has(&failure(&(failing + &tolerant)), &["program:test:a: client-0: a failed during the faults"]);
    assert_has(&failure(&(after_setup("during", "true") + &tolerant)), &["program:suite:no-report"]);
}

#[test]
fn a_suite_that_hangs_during_the_faults_leaves_time_for_the_last_execution() {
    on(&(after_setup("during", "sleep 999") + FAULT), "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn a_server_that_does_not_stay_up_is_named() {
    let failing = suite(&format!("sleep 3; {}", report(FAIL))).replace("['999']", "['0.5']\nrestart_on_exit = true");
    assert_has(&on(&failing, "replay FILE 1").out, &["server-0 has restarted during the setup"]);
}

#[test]
fn the_servers_get_the_time_to_recover() {
    // The run begins at midnight.
    let slow = after_setup("after", &format!("[ $(date +%S) -ge 50 ] && {}", report(PASS)));
    on(&format!("{slow}{FAULT}"), "replay FILE 1").expect(Exit::BugFound);
    on(&format!("{slow}tests.recovery = '50s'\n{FAULT}"), "replay FILE 1").expect(Exit::Passed);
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
        (passing.replace("'/report'", "'report'"), "expected an absolute path"),
        (format!("{passing}tests.tolerant = 'b'"), "names such as `a`"),
        (format!("{passing}tests.atomic = true"), "it needs a server with a `dump`"),
        (format!("{passing}tests.forward.db = [1]"), "expected the role of a server"),
        (format!("{passing}[swarm]\npoints = 1"), "`points` has no effect"),
        (format!("{passing}history.model = 'none'"), "`tests` has no effect"),
    ] {
        assert_has(&on(&scenario, "replay FILE 1").expect(Exit::BadInput).err, &[error]);
    }
}
