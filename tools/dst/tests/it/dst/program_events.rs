//! Tests of the events that a scenario finds in the output of programs, and of the triggers, selectors, invariants and
//! metrics that use them.
//!
//! [`CACHE`] begins the role of a server that prints its file `/etc/banner` at each boot, so a test chooses the output
//! through that file. In it, `{index}` is the number of the server. [`REDIS`] is the role of a client for that server.

use e2e::{Exit, assert_has};
use serde_json::Value;

use super::programs::{CACHE, REDIS, dst_on, failure, printing_client};

/// Three servers that print a text at each boot, and this table `[system.events]`.
fn printing_servers(text: &str, events: &str) -> String {
    format!("{CACHE}count = 3\nfiles.'/etc/banner' = \"{text}\\n\"\n{REDIS}[system.events]\n{events}\n")
}

#[test]
fn lines_are_events_that_trigger_faults_at_once() {
    // There are five boots: one of each server, the restart of server-2 at 10 ms, and its restart after the kill. That
    // kill comes as soon as server-2 has printed its term for the second time, so this boot has no `hello`.
    let server = r#"count = 3
ready.line = "^up"
files."/etc/banner" = """
up: {name} at {ip} of {nodes} with {peers:7} {{index}
term {index} begins
{"log": {"says": "hello", "to": "{name}"}}
"""

[system.events]
term = { line = 'term (?<term>\d+)' }
hello = { json.log.says = "hello", fields.whom = "log.to" }
bye = { json = { "log.says" = "bye" }, optional = true }

[[fault]]
at = "10ms"
do = { crash_restart = "server-2" }

[[fault]]
when = { event = "program.term", where = { term = 2 } }
for = "1s"
do = { kill = "self" }

[expect.run]
kill = 1
"program.term" = { min = 5, max = 5 }
"program.hello" = { min = 4, max = 4 }
"program.bye" = { max = 0 }
"#;

    let scenario = format!("{CACHE}{server}{REDIS}");
    dst_on(&scenario, "check --deny-warnings FILE").expect(Exit::Passed);
    let trace = dst_on(&scenario, "replay FILE 1 --kind event --kind log").expect(Exit::Passed).out;
    let line = "up: server-1 at 10.0.0.2 of server-0,server-1,server-2 with server-0:7,server-2:7 {index}";
    assert_has(&trace, &[line, "program.term { term: 1 }", "program.hello { whom: \"server-2\" }"]);
}

#[test]
fn an_event_needs_a_pattern_and_one_source_for_each_field() {
    for (event, error) in [
        ("optional = true", "expected `line` or `json`"),
        ("line = 'a', fields.id = 'id'", "`fields` needs `json`"),
        ("line = '(?<id>.)', json = {}, fields.id = 'id'", "both `line` and `fields` define the field `id`"),
    ] {
        let scenario = printing_servers("", &format!("wrong = {{ {event} }}"));
        assert_has(&dst_on(&scenario, "check FILE").expect(Exit::BadInput).out, &[error]);
    }
}

#[test]
fn a_fault_at_an_event_ends_on_time_although_no_timer_is_pending() {
    // The server greets at time 0, and so must boot again at 1 ms. The client is idle until the final phase.
    let client = printing_client("history.model = 'none'", &["any line"]);
    let scenario = format!(
        r#"
        events.hello.line = 'hello'

        {CACHE}
        files.'/etc/banner' = "hello\n"

        {client}

        [[fault]]
        when.event = 'program.hello'
        for = '1ms'
        do.crash = 'self'
        "#
    );
    let trace = dst_on(&scenario, "replay FILE 1 --kind node").expect(Exit::Passed).out;
    let reboot = trace.lines().find(|line| line.contains("boot (incarnation 2)")).expect(&trace);
    assert!(reboot.trim_start().starts_with("0.001"), "{trace}");
}

/// The nodes that the selector `leader` names at 100 ms. At boot, server N wins term N, and then server-2 loses.
fn leaders(selector_keys: &str, earlier_fault: &str) -> String {
    let servers = printing_servers(r"won {index}\nlost {index}", "won.line = 'won (?<term>.)'\nlost.line = 'lost 2'");
    let scenario = format!(
        "
        {servers}

        [system.selectors.leader]
        event = 'won'
        {selector_keys}
        {earlier_fault}

        [[fault]]
        at = '100ms'
        for = '1ms'
        do.pause = 'leader'
        "
    );
    let trace = dst_on(&scenario, "replay FILE 1 --kind fault").expect(Exit::Passed).out;
    let (_, paused) = trace.lines().find_map(|line| line.split_once("pause ")).unwrap();
    paused.to_owned()
}

#[test]
fn a_selector_follows_events() {
    assert_has(&leaders("", ""), &["server-0 server-1 server-2"]);
    assert!(leaders("highest = 'term'", "").starts_with("server-2"));
    assert!(leaders("highest = 'term'\nuntil = 'lost'", "").starts_with("server-1"));
}

#[test]
fn a_selector_forgets_a_node_whose_program_was_killed() {
    for kill in [
        "[[fault]]\nat = '50ms'\nfor = '100ms'\ndo.kill = 'server-2'",
        "[[fault]]\nat = '50ms'\ndo.kill_process.nodes = 'server-2'",
    ] {
        assert!(leaders("highest = 'term'", kill).starts_with("server-1"));
    }
}

/// Three servers that print `text` at each boot, and an invariant named `it` with this rule. The invariant checks the
/// event `at`, which is a line `at N` or `at N of KEY`. One server restarts, and so prints its lines a second time.
fn with_invariant(text: &str, rule: &str) -> String {
    let event = "at.line = 'at (?<n>[^ ]+)( of (?<key>.))?'";
    let invariant = format!("[system.invariants]\nit = {{ event = 'at', {rule} }}");
    let restart = "
        [[fault]]
        at = '100ms'
        do.crash_restart = 'server-1'
    ";
    printing_servers(text, &format!("{event}\n{invariant}\n{restart}"))
}

#[test]
fn each_rule_of_an_invariant_accepts_valid_events() {
    for (text, rule) in [
        ("at {index}", "one_node_per = 'n'"),
        ("at 1\\nat 1", "never_decreases = 'n'"),
        // The restart goes back from 2 to 1, which only a volatile value may do.
        ("at 1\\nat 2", "never_decreases = 'n', volatile = true"),
        ("at 2 of a\\nat 1 of b", "never_decreases = 'n', per = 'key'"),
        ("at 7", "same = 'n'"),
        ("at 7 of a\\nat {index} of {index}", "same = 'n', per = 'key'"),
        ("nothing", "never = true"),
    ] {
        dst_on(&with_invariant(text, rule), "replay FILE 1").expect(Exit::Passed);
    }
}

#[test]
fn each_rule_of_an_invariant_rejects_a_violation() {
    for (text, rule, expected) in [
        ("at 7", "one_node_per = 'n'", "`at` with n 7, as on server-"),
        ("at 1\\nat 2", "never_decreases = 'n'", "server-1: `at` with n 1, after 2"),
        ("at 2\\nat 1", "never_decreases = 'n', volatile = true", "n 1, after 2"),
        ("at 2 of a\\nat 3 of b\\nat 1 of a", "never_decreases = 'n', per = 'key'", "key \"a\" and n 1, after 2"),
        ("at 1\\nat 2", "same = 'n'", "`at` with n 2, but 1 on server-"),
        ("at {index} of a", "same = 'n', per = 'key'", "`at` with key \"a\" and n "),
        // The key is missing, or the value is not a number.
        ("at 7", "same = 'n', per = 'key'", "invariant:it:bad-field"),
        ("at noon", "never_decreases = 'n'", "invariant:it:bad-field"),
        ("at all", "never = true", "must never happen, but did with n \"all\""),
    ] {
        assert_has(&failure(&with_invariant(text, rule)), &["invariant:it", expected]);
    }
}

#[test]
fn a_volatile_value_may_decrease_when_its_process_is_killed() {
    let volatile = with_invariant("at 1\\nat 2", "never_decreases = 'n', volatile = true");
    dst_on(&volatile.replace("do.crash_restart", "do.kill_process.nodes"), "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn the_narrative_shows_the_event_that_violated_an_invariant() {
    let narrative = dst_on(&with_invariant("at 7", "one_node_per = 'n'"), "explain FILE 1 --text").out;
    assert_has(&narrative, &["reports program.at { n: 7 }"]);
}

/// A line `has KEY` means that the key is written and is visible on that server. The line `has 0` also counts as work.
const METRIC_EVENTS: &str = "
    has = { line = 'has (?<key>.)', metrics = ['write', 'visible'] }
    first = { line = 'has 0', metrics = ['work'] }
";

#[test]
fn events_that_do_not_fit_their_metrics_are_errors() {
    for (right, wrong, error) in [
        ("<key>", "<id>", "the event `has` has no field `key`"),
        (", 'visible'", "", "expected events for both"),
        ("'visible'", "'visible', 'work'", "found `first` and `has`"),
    ] {
        let ended =
            dst_on(&printing_servers("", &METRIC_EVENTS.replace(right, wrong)), "check FILE").expect(Exit::BadInput);
        assert_has(&format!("{}{}", ended.out, ended.err), &[error]);
    }
}

#[test]
fn events_feed_the_metrics() {
    // All servers report the key `x`, but each of the other three keys is reported by only one.
    let run = dst_on(&printing_servers("has {index}\\nhas x", METRIC_EVENTS), "replay FILE 1 --json")
        .expect(Exit::Passed)
        .last();
    let Value::Object(metrics) = &run["metrics"] else { panic!("{run}") };
    assert_eq!(metrics["balance"]["work"], "program.first", "{run}");
    assert_eq!(metrics["consistency"]["never_visible"], 3, "{run}");
    assert_eq!(metrics["consistency"]["latency_ns"]["count"], 4, "{run}");
}
