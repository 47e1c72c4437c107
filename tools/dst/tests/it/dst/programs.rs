//! Tests of the system `programs`, whose roles, events and checks are all declared in the scenario.
//!
//! A test concatenates fragments of TOML. Most fragments end inside a table, so that the test can append keys to it.

use std::fs;
use std::process::Command;

use seedbed_tools::Exit;
use serde_json::Value;

use super::{Ended, assert_has, dst};

/// The first five lines of each scenario. It ends inside `[system]`.
pub(super) const HEADER: &str = "[run]\nmain = \"300ms\"\nmax_down = \"all\"\n[system]\nname = \"programs\"\n";

/// A server that keeps its data in memory and binds only loopback. At each start it prints the file `/etc/banner`.
pub(super) const CACHE: &str = concat!(
    "[system.roles.server]\nbin = '",
    env!("CARGO_MANIFEST_DIR"),
    "/../../sim/testing/programs/subject'\nargs = [\"cache\"]\npublish = [6379]\n"
);

/// The built-in client, with templates for the Redis protocol that [`CACHE`] speaks.
pub(super) const REDIS: &str = r#"[system.roles.client]
connect = { server = "server-0", port = 6379 }
operations.get = { send = "*2\r\n$3\r\nGET\r\n$4\r\n{key}\r\n", ok = '^\$(-1|\d+\r\n\w*)\r\n' }
operations.put = { send = "*3\r\n$3\r\nSET\r\n$4\r\n{key}\r\n$8\r\n{value}\r\n", ok = '^\+OK\r\n' }
"#;

/// Writes [`HEADER`] and `scenario` to a file, and runs a command line in which `FILE` stands for that file.
pub(super) fn dst_on(scenario: &str, line: &str) -> Ended {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("s.toml");
    fs::write(&path, format!("{HEADER}{scenario}")).unwrap();
    let ended = dst(&line.replace("FILE", path.to_str().unwrap()));
    Ended { out: ended.out.replace(directory.path().to_str().unwrap(), ""), ..ended }
}

/// The first failure of a run, as `signature: explanation`.
pub(super) fn failure(scenario: &str) -> String {
    let ended = dst_on(scenario, "replay FILE 1 --json");
    let failure = ended.last();
    ended.expect(if failure["verdict"] == "unknown" { Exit::Inconclusive } else { Exit::BugFound });
    format!("{}: {}", failure["signature"].as_str().unwrap(), failure["explanation"].as_str().unwrap())
}

/// The error for a server that does not start. It has the signature and the explanation of the failure.
#[track_caller]
pub(super) fn start_error(scenario: &str) -> String {
    let error = dst_on(scenario, "replay FILE 1").expect(Exit::BadInput).err;
    assert_has(&error, &["the server did not start"]);
    error
}

#[test]
fn a_published_port_is_reached_and_no_other() {
    dst_on(&format!("{CACHE}{REDIS}"), "replay FILE 1").expect(Exit::Passed);
    let unreached =
        dst_on(&format!("{}{REDIS}", CACHE.replace("6379", "6380")), "replay FILE 1").expect(Exit::BadInput);
    assert_has(&unreached.err, &["cannot connect to server-0:6379"]);
}

#[test]
fn lost_data_is_found_and_shrunk_to_one_client_with_the_same_program() {
    let crash = "[[fault]]\nat = \"290ms\"\nfor = \"5ms\"\ndo = { crash = \"server\" }\n";
    let scenario = format!("{CACHE}env.KEPT = \"1\"\n{REDIS}count = 2\n{crash}");
    assert_has(&failure(&scenario), &["linearizable"]);

    let directory = tempfile::tempdir().unwrap();
    let minimal = directory.path().join("minimal.toml");
    dst_on(&scenario, &format!("shrink FILE 1 -o {}", minimal.display())).expect(Exit::Passed);
    assert_has(&fs::read_to_string(&minimal).unwrap(), &["count = 1", "KEPT"]);
    assert_has(&dst(&format!("replay {}", minimal.display())).expect(Exit::BugFound).out, &["linearizable"]);
}

#[test]
fn lines_are_events_that_trigger_faults_at_once() {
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
fn standard_output_is_a_terminal_unless_the_role_asks_for_a_pipe() {
    let client = "[system.roles.client]\ncommand = 'sh'\nhistory.model = 'none'\n\
                  args = ['-c', 'sleep 1; if [ -t 1 ]; then echo to a terminal; else echo to a pipe; fi']\n";
    for (key, expected) in [("", "to a terminal"), ("terminal = false", "to a pipe")] {
        let log = dst_on(&format!("{client}{key}"), "replay FILE 1 --kind log").expect(Exit::Passed).out;
        assert!(log.lines().any(|line| line.ends_with(expected)), "{log}");
    }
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
fn a_bank_may_allow_overdrafts() {
    let history = [
        r#"{"process": 0, "type": "invoke", "f": "transfer", "value": {"from": 0, "to": 1, "amount": 8}}"#,
        r#"{"process": 0, "type": "ok", "f": "transfer", "value": {"from": 0, "to": 1, "amount": 8}}"#,
        r#"{"process": 0, "type": "invoke", "f": "read"}"#,
        r#"{"process": 0, "type": "ok", "f": "read", "value": {"0": -3, "1": 13}}"#,
    ];
    let bank = |keys| printing(&format!("history = {{ model = 'bank', initial = 10{keys} }}"), &history);
    assert_has(&failure(&bank("")), &["negative"]);
    dst_on(&bank(", allow_negative_balances = true"), "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn a_fault_at_an_event_ends_on_time_although_no_timer_is_pending() {
    let fault = "[[fault]]\nwhen.event = 'program.hello'\nfor = '1ms'\ndo.crash = 'self'\n";
    let client = printing("history.model = 'none'", &["any line"]);
    let scenario =
        format!("{CACHE}files.'/etc/banner' = \"hello\\n\"\n[system.events]\nhello.line = 'hello'\n{client}{fault}");
    let trace = dst_on(&scenario, "replay FILE 1 --kind node").expect(Exit::Passed).out;
    let reboot = trace.lines().find(|line| line.contains("boot (incarnation 2)")).expect(&trace);
    assert!(reboot.trim_start().starts_with("0.001"), "{trace}");
}

#[test]
fn a_missing_ready_line_port_or_event_is_a_failure() {
    let unready = start_error(&format!("{CACHE}ready.line = 'up'\nfiles.'/etc/banner' = \"waiting\\n\"\n{REDIS}"));
    assert_has(&unready, &["program:not-ready with seed 1: ", "server-0", "`up`", "    waiting"]);
    assert_has(&start_error(&format!("{CACHE}ready.port = 1\n{REDIS}")), &["program:not-ready", "port 1"]);
    assert_has(&failure(&format!("{CACHE}{REDIS}[system.events]\nup.line = 'up'")), &["expect:program.up"]);
}

/// Three servers that print a text at each boot, and this table `[system.events]`.
fn printing_servers(text: &str, events: &str) -> String {
    format!("{CACHE}count = 3\nfiles.'/etc/banner' = \"{text}\\n\"\n{REDIS}[system.events]\n{events}\n")
}

#[test]
fn a_selector_follows_events_and_crashes() {
    let events = "won.line = 'won (?<term>.)'\nlost.line = 'lost 2'\n[system.selectors]\nleader.event = 'won'";

    // Server N wins term N, and server-2 then loses. Returns the nodes that a fault aimed at `leader` hits.
    let paused_nodes = |keys: &str, before: &str| {
        let fault = "[[fault]]\nat = '100ms'\nfor = '1ms'\ndo.pause = 'leader'";
        let scenario = printing_servers("won {index}\\nlost {index}", &format!("{events}\n{keys}\n{before}\n{fault}"));
        let trace = dst_on(&scenario, "replay FILE 1 --kind fault").expect(Exit::Passed).out;
        trace.lines().find_map(|line| Some(line.split_once("pause ")?.1.to_owned())).unwrap()
    };

    let down = "[[fault]]\nat = '50ms'\nfor = '100ms'\ndo.kill = 'server-2'";
    assert_has(&paused_nodes("", ""), &["server-0 server-1 server-2"]);
    assert!(paused_nodes("leader.highest = 'term'", "").starts_with("server-2"));
    assert!(paused_nodes("leader.highest = 'term'", down).starts_with("server-1"));
    let killed = "[[fault]]\nat = '50ms'\ndo.kill_process.nodes = 'server-2'";
    assert!(paused_nodes("leader.highest = 'term'", killed).starts_with("server-1"));
    assert!(paused_nodes("leader.highest = 'term'\nleader.until = 'lost'", "").starts_with("server-1"));
}

/// Three servers that print `text` at each boot, one of which restarts, and an invariant with this rule. A line `at N`
/// or `at N of KEY` is the event that the invariant checks.
fn with_invariant(text: &str, rule: &str) -> String {
    let event = "at.line = 'at (?<n>[^ ]+)( of (?<key>.))?'";
    let invariant = format!("[system.invariants]\nit = {{ event = 'at', {rule} }}");
    let restart = "[[fault]]\nat = '100ms'\ndo.crash_restart = 'server-1'";
    printing_servers(text, &format!("{event}\n{invariant}\n{restart}"))
}

#[test]
fn each_rule_of_an_invariant_accepts_valid_events() {
    for (text, rule) in [
        ("at {index}", "one_node_per = 'n'"),
        ("at 1\\nat 1", "never_decreases = 'n'"),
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

#[test]
fn a_client_gets_drawn_numbers_and_the_names_of_the_servers() {
    let args = "['-c', 'echo $0 $1 $ON', { draw = [7, 7] }, '{servers:80}']";
    let client = format!("command = 'sh'\nargs = {args}\nenv.ON.chance = 1.0\nhistory.model = 'none'\n");
    let server = "[system.roles.server]\ncommand = 'sleep'\nargs = [99]\ncount = 2\n";
    let events = "[system.events]\nsaid.line = '^7 server-0:80,server-1:80 true$'\n";
    let last = "[[workload]]\nname = 'program'\nphase = 'final'\n";
    let scenario = format!("{server}[system.roles.client]\n{client}{events}{last}");
    dst_on(&scenario, "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn a_drawn_setting_is_substituted_in_arguments_and_files() {
    let settings = "settings = { size = { draw = [7, 7] }, me = 'I am {name}' }\n";
    let server = "[system.roles.server]\ncommand = 'sh'\nargs = ['-c', 'echo -s{size} $(cat /conf); sleep 99']\n";
    let file = "files.'/conf' = '{me}, size={size}k'\n";
    let client = "[system.roles.client]\ncommand = 'echo'\nhistory.model = 'none'\n";
    let events = "[system.events]\nsaid.line = '^-s7 I am server-0, size=7k$'\n";
    let scenario = format!("{settings}{server}{file}{client}{events}[[workload]]\nname = 'program'\nphase = 'final'\n");
    dst_on(&scenario, "replay FILE 1").expect(Exit::Passed);

    for (right, wrong, expected) in [
        ("{size}k", "{siez}k", "did you mean `size`?"),
        ("I am {name}", "{me}", "unknown placeholder `me`"),
        (", me =", ", port = 1, me =", "the placeholder `port` is built in"),
        (", me =", ", Size = 1, me =", "expected a name of lower-case letters"),
    ] {
        assert_has(&dst_on(&scenario.replace(right, wrong), "check FILE").expect(Exit::BadInput).out, &[expected]);
    }
}

#[test]
fn shared_memory_is_not_on_the_device_of_the_disk() {
    let line = "touch /f /dev/shm/f; [ $(stat -c %d / /f /dev/shm /dev/shm/f | uniq | wc -l) = 2 ] && echo apart";
    let client = format!("[system.roles.client]\ncommand = 'sh'\nargs = ['-c', '{line}']\nhistory.model = 'none'\n");
    dst_on(&format!("{client}[[workload]]\nname = 'program'\nphase = 'final'\n"), "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn events_feed_the_metrics() {
    let events = "has = { line = 'has (?<key>.)', metrics = ['write', 'visible'] }\n\
                  first = { line = 'has 0', metrics = ['work'] }";
    for (right, wrong, error) in [
        ("<key>", "<id>", "the event `has` has no field `key`"),
        (", 'visible'", "", "expected events for both"),
        ("'visible'", "'visible', 'work'", "found `first` and `has`"),
    ] {
        let ended = dst_on(&printing_servers("", &events.replace(right, wrong)), "check FILE").expect(Exit::BadInput);
        assert_has(&format!("{}{}", ended.out, ended.err), &[error]);
    }

    // All servers report the key `x`, but each of the other three keys is reported by only one.
    let run =
        dst_on(&printing_servers("has {index}\\nhas x", events), "replay FILE 1 --json").expect(Exit::Passed).last();
    let Value::Object(metrics) = &run["metrics"] else { panic!("{run}") };
    assert_eq!(metrics["balance"]["work"], "program.first", "{run}");
    assert_eq!(metrics["consistency"]["never_visible"], 3, "{run}");
    assert_eq!(metrics["consistency"]["latency_ns"]["count"], 1, "{run}");
}

#[test]
fn a_node_can_be_upgraded_to_another_executable_of_the_same_name() {
    let directory = tempfile::tempdir().unwrap();
    let install = |release: &str, program: &str| {
        fs::create_dir(directory.path().join(release)).unwrap();
        let file = directory.path().join(release).join("server");
        fs::copy(program, &file).unwrap();
        file.display().to_string()
    };
    let old = install("old", "/bin/sleep");
    let new = install("new", "/bin/false");

    let server = format!("[system.roles.server]\ncommand = '{old}'\nargs = ['99']\nversions.v2 = '{new}'\n");
    let upgrade = "[[fault]]\nat = '100ms'\ndo.reconfigure = { nodes = 'server', with.version = 'v2' }\n";
    let client = printing("history.model = 'none'", &["any line"]);
    dst_on(&format!("{server}{client}"), "replay FILE 1").expect(Exit::Passed);
    assert_has(&failure(&format!("{server}{client}{upgrade}")), &["program:server:exit-1"]);
    assert_has(&start_error(&format!("version = 'v2'\n{server}{client}")), &["program:server:exit-1"]);
}

#[test]
fn a_server_that_does_not_come_back_fails_the_client_that_connects() {
    let client = "[system.roles.client]\nconnect.port = 6379\n";
    // `sleep` needs its argument, which the later change to the same role must keep.
    let change = |with| format!("[[fault]]\nat = '100ms'\ndo.reconfigure = {{ nodes = 'server-1', with = {with} }}\n");
    let upgrade = change("{ version = 'mute', roles.server.args = ['99'] }") + &change("{ roles.server.env.A = 'b' }");
    let server = format!("{CACHE}count = 2\nready.port = 6379\nversions.mute = 'sleep'\n");
    dst_on(&format!("{server}{client}"), "replay FILE 1").expect(Exit::Passed);
    assert_has(&failure(&format!("{server}{client}{upgrade}")), &["liveness:final"]);
}

/// A client with these keys, which prints these lines in the final phase.
pub(super) fn printing(keys: &str, lines: &[&str]) -> String {
    let workloads =
        "[[workload]]\nname = 'ready'\n[[workload]]\nname = 'program'\nphase = 'final'\nargs.args = ['/h']\n";
    format!("[system.roles.client]\ncommand = 'cat'\nfiles.'/h' = '''{}'''\n{keys}\n{workloads}", lines.join("\n"))
}

#[test]
fn each_model_checks_a_printed_history_and_its_export() {
    let read = |value: &str| operation("read", "nil", value);
    let add = operation("add", "3", "3");
    check_model("model = 'register'", &operation("write", "3", "3"), &read("3"), &read("4"), "linearizable");
    check_model("model = 'counter'", &add, &read("3"), &read("0"), "linearizable");
    check_model("model = 'set', level = 'eventual'", &add, &read("[3]"), &read("[]"), "history");

    let append = operation("txn", "[[:append :x 1]]", "[[:append :x 1]]");
    let read_list = |list: &str| operation("txn", "[[:r :x nil]]", &format!("[[:r :x {list}]]"));
    check_model("model = 'list-append'", &append, &read_list("[1]"), &read_list("[2]"), "isolation:");
}

/// The invocation and the completion of an operation, in Jepsen's format.
fn operation(f: &str, argument: &str, result: &str) -> String {
    let invocation = format!("{{:process 0, :type :invoke, :f :{f}, :value {argument}}}");
    format!("{invocation}\n{{:process 0, :type :ok, :f :{f}, :value {result}}}")
}

/// Asserts that a model accepts one read after a write and rejects another, both in a run and in its exported history.
fn check_model(settings: &str, write: &str, good_read: &str, bad_read: &str, signature: &str) {
    let history = format!("history = {{ {settings} }}");
    let good = printing(&history, &[write, good_read]);
    let bad = printing(&history, &[write, bad_read]);
    dst_on(&good, "replay FILE 1").expect(Exit::Passed);
    assert!(failure(&bad).starts_with(signature), "{}", failure(&bad));

    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("history.edn").display().to_string();
    for (scenario, verdict) in [(good, Exit::Passed), (bad, Exit::BugFound)] {
        dst_on(&scenario, &format!("export FILE 1 --history {file} --force"));
        dst(&format!("check-history {file}")).expect(verdict);
    }
}

#[test]
fn the_output_of_a_client_is_parsed_as_its_history() {
    let get = r#"{"process": 0, "type": "invoke", "f": "get", "key": "k"}"#;
    let put = r#"{:process 1, :type :invoke, :f :put, :key "k", :value "a"}"#;
    let got = r#"{"process": 0, "type": "ok", "f": "get", "value": "a"}"#;
    let put_ends = |how| format!("{{:process 1, :type :{how}, :f :put}}");

    // A put with an unknown outcome may explain a read. Another put succeeds, so that the run is not vacuous.
    let other_put = [put.replace("\"k\"", "\"other\""), put_ends("ok")].join("\n");
    dst_on(&printing("", &[&other_put, put, &put_ends("info"), get, got]), "replay FILE 1").expect(Exit::Passed);

    let narrative = dst_on(&printing("", &[get, got]), "explain FILE 1 --text").out;
    assert_has(&narrative, &["client-0 begins get { key: \"k\" }, which cannot be linearized"]);

    for (lines, expected) in [
        (&[put, &put_ends("fail"), get, got][..], "linearizable"),
        (&[put, get, got, "hello"], "program:bad-history: client-0: expected a history event"),
        (&[got], "expected an invocation"),
        (&[get, get], "is open"),
        (&[put, &put_ends("ok").replace(":put", ":get")], "expected the completion of `:put`"),
        (&[&get.replace("get", "fly"), &got.replace("get", "fly")], "check-error:linearizable"),
        (&[], "vacuous"),
    ] {
        assert_has(&failure(&printing("", lines)), &[expected]);
    }
}

#[test]
fn a_client_that_exits_shows_its_last_output() {
    let failure = failure(&printing("args = ['/missing']", &[]));
    assert_has(&failure, &["program:client-exit", "code 1", "its last output:", "No such file"]);
}

#[test]
fn a_client_begins_when_the_server_is_ready_and_ends_with_its_phase() {
    let client = CACHE.replace("roles.server", "roles.client").replace("cache", "writer");
    let scenario =
        format!("{CACHE}ready.line = 'up'\nfiles.'/etc/banner' = \"up\\n\"\n{client}[expect.run]\nops_ok = 5\n");
    dst_on(&scenario, "sweep FILE --seeds 2").expect(Exit::Passed);

    // The client also starts again after it was killed in an operation.
    let at_once = "[[fault]]\nwhen = { op = 'put', nth = 2 }\nfor = '1ms'\ndo = { kill = 'self' }\n";
    let again = "[[workload]]\nname = 'program'\nrestart = true\n";
    dst_on(&format!("{scenario}kill = 1\n{at_once}{again}"), "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn each_invalid_input_is_one_error() {
    let server = |keys: &str| format!("[system.roles.server]\n{keys}\n{REDIS}");
    let cat = |keys: &str| server(&format!("command = \"cat\"\n{keys}"));
    for (scenario, line, text) in [
        (server("command = \"no-such-command\""), 7, "`no-such-command` is not in PATH"),
        (cat("files.'/app'.host = 'no-such-directory'"), 8, "cannot mount `no-such-directory`"),
        (server("comand = \"cat\""), 7, "did you mean `command`?"),
        (server("command = { one_of = [\"cat\", \"date\"] }"), 6, "`roles.server` is not the same in every run"),
        (cat("bin = \"cat\""), 8, "`bin` has no effect"),
        (cat("features = ['server']"), 8, "`features` has no effect"),
        (cat("profile = 'release'"), 8, "`profile` has no effect"),
        (cat("count = 0"), 8, "expected 1 to 100, found 0"),
        (cat("args = [\"a\", \"{pers}\"]"), 8, "did you mean `peers`?"),
        (cat("ready.line = \"(\""), 8, "expected a regular expression"),
        (cat("history.model = 'kv'"), 8, "only to the role `client`"),
        (
            cat("[system.events]\nup.line = \"up\"\n[[fault]]\nwhen.event = \"program.pu\"\ndo.kill = \"self\""),
            11,
            "did you mean `program.up`?",
        ),
        (cat("").replace("server-0", "server-1"), 10, "did you mean `server-0`?"),
        (cat("").replace(REDIS, ""), 6, "expected the role `client`"),
        (cat("[system.events]\nup.line = { one_of = ['a', 'b'] }"), 8, "`events` is not the same in every run"),
        (
            cat("[system.events]\nup.line = '(?<term>.)'\n[system.selectors]\nit = { event = 'up', highest = 'trem' }"),
            11,
            "did you mean `term`?",
        ),
        (
            cat("[system.events]\nup.line = 'up'\n[system.invariants]\nit = { event = 'pu', never = true }"),
            11,
            "did you mean `up`?",
        ),
        (
            cat("[system.events]\nup.line = 'up'\n[system.invariants]\nit = { event = 'up' }"),
            11,
            "expected one of `one_node_per`",
        ),
        (
            cat("[[fault]]\nat = '1ms'\ndo.reconfigure = { nodes = 'server', with.version = 'v2' }"),
            10,
            "no role has the version `v2`",
        ),
        (printing("history.model = 'regster'", &[]), 9, "did you mean `register`?"),
        (printing("history.level = 'serializable'", &[]), 9, "has no level `serializable`"),
    ] {
        let lines = dst_on(&scenario, "check FILE --json").expect(Exit::BadInput).json();
        let [error, _summary] = &lines[..] else { panic!("expected one error, found {lines:?}") };
        assert_eq!(error["line"], line, "{error}");
        assert_has(&format!("{} {}", error["title"], error["help"]), &[text]);
    }
}

#[test]
fn the_example_of_the_reference_is_valid() {
    let example = include_str!("../../../../book/reference/scenarios/programs.md").split("```").nth(1).unwrap();
    let example = example.strip_prefix("toml\n[system]\nname = \"programs\"").unwrap();
    let example = example.replace("releases/1.0/my-server", "cat").replace("every = \"2s\"", "every = \"20ms\"");
    dst_on(&example.replace("every = \"3s\"", "every = \"30ms\""), "check FILE").expect(Exit::Passed);
}

#[test]
fn the_schema_has_the_keys_of_a_role() {
    let schema: Value = serde_json::from_str(&dst("schema").expect(Exit::Passed).out).unwrap();
    assert!(schema["definitions"]["Role"]["properties"]["publish"].is_object());
}

#[test]
fn a_panic_of_any_thread_fails_the_node_unless_it_is_allowed() {
    let panicking = format!("{}{REDIS}", CACHE.replace("[\"cache\"]", "[\"panics\", \"thread\"]"));
    assert_has(&start_error(&panicking), &[":panic:src/bin/subject/panics.rs with"]);
    let directory = tempfile::tempdir().unwrap();

    let allowing = directory.path().join("allowing.toml");
    fs::write(&allowing, HEADER.replace("[run]", "[run]\npanics = 'allow'") + &panicking).unwrap();
    assert_has(&dst(&format!("replay {} 1", allowing.display())).expect(Exit::BadInput).err, &[":exit-0 with"]);
}

#[test]
fn a_failing_run_lists_what_was_declined_and_points_to_its_date() {
    let server = CACHE.replace("\"cache\"", "\"declined\"");
    assert_has(&start_error(&format!("{server}{REDIS}")), &["io_setup", "issued after 2026-01-01, set `date`"]);

    // As a client, the same program causes an ordinary failure instead of an error about its start.
    let client = server.replace("roles.server", "roles.client");
    let scenario = format!("{client}history.model = 'none'\n");
    let ended = dst_on(&scenario, "replay FILE 1").expect(Exit::BugFound);
    let list = "programs made requests that the simulator declined";
    let hint = "issued after 2026-01-01, set `date`";
    assert_has(&ended.out, &[list, "\n  io_setup\n  setxattr\n  socket(AF_BLUETOOTH", "the system call 9999", hint]);
    assert!(!ended.out.contains("io_uring"), "libuv tries that for each loop: {}", ended.out);
    assert_has(&dst_on(&scenario, "explain FILE 1 --text").out, &[list, hint]);
    assert_eq!(dst_on(&scenario, "replay FILE 1 --json").last()["declined"][0], "io_setup");
}

#[test]
fn a_role_mounts_a_directory_and_its_bundle_keeps_the_times_of_the_files() {
    let directory = tempfile::tempdir().unwrap();
    let app = directory.path().join("app");
    let path = directory.path().join("s.toml");
    let bugs = directory.path().join("bugs");
    fs::create_dir(&app).unwrap();
    let modified = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1234);
    fs::File::create(app.join("settings")).and_then(|file| file.set_modified(modified)).unwrap();

    // With the argument `furniture`, the program prints the time and that of the file, and exits. That is a failure of
    // the run only after a successful start, so a fault switches to it.
    let server = format!("{CACHE}files.'/app'.host = '{}'\n", app.display());
    let upgrade =
        "[[fault]]\nat = '0s'\ndo.reconfigure = { nodes = 'server', with.roles.server.args = ['furniture'] }\n";
    let header = HEADER.replace("[run]", "[run]\ndate = '2030-01-01'");
    fs::write(&path, format!("{header}{server}{REDIS}{upgrade}")).unwrap();

    let sweep = format!("sweep {} --seeds 1 --json --no-shrink --bundles {}", path.display(), bugs.display());
    let bundle = dst(&sweep).expect(Exit::BugFound).last()["failures"][0]["bundle"].take();
    fs::remove_dir_all(app).unwrap();

    // This needs a new process, because the inputs of a bundle would also apply to the other tests in this one.
    let frozen = format!("{}/frozen.toml", bundle.as_str().unwrap());
    let replayed = Command::new(crate::workers::program()).args(["replay", &frozen]).output().unwrap();
    assert_has(&String::from_utf8_lossy(&replayed.stdout), &["    1893456000\n", "    Ok(1234)\n"]);
}

#[test]
fn the_path_of_a_mount_must_be_absolute() {
    let relative = dst_on(&format!("{CACHE}files.app.host = 'app'\n{REDIS}"), "check FILE").expect(Exit::BadInput);
    assert_has(&format!("{}{}", relative.out, relative.err), &["expected an absolute path", "found `app`"]);
}

#[test]
fn roles_build_one_binary_with_their_own_features_and_profiles() {
    let package = tempfile::tempdir().unwrap();
    let manifest = "package = { name = 'gated', edition = '2024' }
        features = { default = ['usual'], usual = [], server = [] }
        bin = [{ name = 'gated', path = 'main.rs', required-features = ['server'] }]
        [workspace]";
    let source = r#"fn main() {
        println!("usual: {}, debug: {}", cfg!(feature = "usual"), cfg!(debug_assertions));
        std::thread::sleep(std::time::Duration::from_secs(999));
    }"#;
    std::fs::write(package.path().join("Cargo.toml"), manifest).unwrap();
    std::fs::write(package.path().join("main.rs"), source).unwrap();

    let mut scenario = format!("{CACHE}{REDIS}");
    let bin = package.path().join("gated");
    for (role, key) in [("plain", ""), ("bare", "no_default_features = true"), ("fast", "profile = 'release'")] {
        scenario += &format!("[system.roles.{role}]\nbin = {bin:?}\nfeatures = ['server']\n{key}\n");
    }
    let printed = dst_on(&scenario, "replay FILE 1 --kind log").out;
    assert_has(&printed, &["usual: true, debug: true", "usual: false, debug: true", "usual: true, debug: false"]);
}
