//! The system `programs`, which is only a scenario.

use std::fs;

use serde_json::Value;
use tools::Exit;

use super::{Ended, dst};

const HEADER: &str = "[run]\nmain = \"300ms\"\nmax_down = \"all\"\n[system]\nname = \"programs\"\n";

/// A server that keeps its data in memory, and binds only loopback.
const CACHE: &str = concat!(
    "[system.roles.server]\nbin = \"subject\"\nworkspace = '",
    env!("CARGO_MANIFEST_DIR"),
    "/../sim/tests/programs'\nargs = [\"cache\"]\npublish = [6379]\n"
);

const REDIS: &str = "[system.roles.client]\nredis = { server = \"server-0\" }\n";

/// Runs a command on a scenario, which is `FILE` in it.
fn on(scenario: &str, line: &str) -> Ended {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("s.toml");
    fs::write(&path, format!("{HEADER}{scenario}")).unwrap();
    let ended = dst(&line.replace("FILE", path.to_str().unwrap()));
    Ended { out: ended.out.replace(folder.path().to_str().unwrap(), ""), ..ended }
}

/// The first failure of a run, as `signature: explanation`.
fn failure(scenario: &str) -> String {
    let failure = on(scenario, "replay FILE 1 --json").expect(Exit::BugFound).last();
    format!("{}: {}", failure["signature"].as_str().unwrap(), failure["explanation"].as_str().unwrap())
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "expected `{part}` in:\n{text}"));
}

#[test]
fn a_published_port_is_reached_and_no_other() {
    on(&format!("{CACHE}{REDIS}"), "replay FILE 1").expect(Exit::Passed);
    assert_has(&failure(&format!("{}{REDIS}", CACHE.replace("6379", "6380"))), &["liveness:final"]);
    assert_has(&failure(&format!("{CACHE}[system.roles.client]\nredis.append = true")), &["program:bad-reply"]);
}

#[test]
fn lost_data_is_found_and_shrunk_to_one_client_with_the_same_program() {
    let crash = "[[fault]]\nat = \"290ms\"\nfor = \"5ms\"\ndo = { crash = \"server\" }\n";
    let scenario = format!("{CACHE}env.KEPT = \"1\"\n{REDIS}count = 2\n{crash}");
    assert_has(&failure(&scenario), &["linearizable"]);
    let folder = tempfile::tempdir().unwrap();
    let minimal = folder.path().join("minimal.toml");
    on(&scenario, &format!("shrink FILE 1 -o {}", minimal.display())).expect(Exit::Passed);
    assert_has(&fs::read_to_string(&minimal).unwrap(), &["count = 1", "KEPT"]);
    assert_has(&dst(&format!("replay {}", minimal.display())).expect(Exit::BugFound).out, &["linearizable"]);
}

#[test]
fn lines_are_events_that_trigger_faults_at_once() {
    let server = r#"count = 3
ready = "^up"
files."/etc/banner" = """
up: {name} at {ip} of {nodes} with {peers:7} {{index}
term {index} begins
{"log": {"says": "hello", "to": "{name}"}}
"""
[system.events]
term = { line = 'term (?<term>\d+)' }
hello = { json = { "log.says" = "hello" }, fields = { whom = "log.to" } }
bye = { json = { "log.says" = "bye" }, optional = true }
[[fault]]
at = "10ms"
do = { restart = "server-2" }
[[fault]]
when = { event = "program.term", where = { term = 2 } }
for = "1s"
do = { kill = "self" }
[expect.run]
kill = 1
"program.term" = { least = 5, most = 5 }
"program.hello" = { least = 4, most = 4 }
"#;
    let scenario = format!("{CACHE}{server}{REDIS}");
    on(&scenario, "check --deny-warnings FILE").expect(Exit::Passed);
    let trace = on(&scenario, "replay FILE 1 --kind event --kind log").expect(Exit::Passed).out;
    let line = "up: server-1 at 10.0.0.2 of server-0,server-1,server-2 with server-0:7,server-2:7 {index}";
    assert_has(&trace, &[line, "program.term { term: 1 }", "program.hello { whom: \"server-2\" }"]);
}

#[test]
fn a_line_that_never_comes_is_a_failure() {
    assert_has(&failure(&format!("{CACHE}ready = 'up'\n{REDIS}")), &["program:not-ready: ", "server-0", "`up`"]);
    assert_has(&failure(&format!("{CACHE}{REDIS}[system.events]\nup.line = 'up'")), &["expect:program.up"]);
}

#[test]
fn what_a_client_prints_is_its_history() {
    let printing = |file: &str, lines: &[&str]| {
        let workload = format!("[[workload]]\nname = \"program\"\nphase = \"final\"\nargs.args = [\"{file}\"]\n");
        let idle = "[[workload]]\nname = \"ready\"\n";
        format!("[system.roles.client]\ncommand = \"cat\"\nfiles.\"/h\" = '''{}'''\n{idle}{workload}", lines.join("\n"))
    };
    let get = r#"{"process": 0, "type": "invoke", "f": "get", "key": "k"}"#;
    let put = r#"{:process 1, :type :invoke, :f :put, :key "k", :value "a"}"#;
    let got = r#"{"process": 0, "type": "ok", "f": "get", "value": "a"}"#;
    let put_ends = |how| format!("{{:process 1, :type :{how}, :f :put}}");
    on(&printing("/h", &[put, &put_ends("info"), get, got]), "replay FILE 1").expect(Exit::Passed);
    for (lines, expected) in [
        (&[put, &put_ends("fail"), get, got][..], "linearizable"),
        (&[put, get, got, "hello"], "program:bad-history: client-0: expected a `type`"),
        (&[got], "expected an invocation"),
        (&[get, get], "expected the completion"),
        (&[put, &put_ends("ok").replace(":put", ":get")], "expected the `f`"),
        (&[], "vacuous"),
    ] {
        assert_has(&failure(&printing("/h", lines)), &[expected]);
    }
    assert_has(&failure(&printing("/missing", &[])), &["program:client-exit", "code 1"]);
}

#[test]
fn a_client_begins_when_the_server_is_ready_and_ends_with_its_phase() {
    let client = CACHE.replace("roles.server", "roles.client").replace("cache", "writer");
    let scenario = format!("{CACHE}ready = 'up'\nfiles.'/etc/banner' = \"up\\n\"\n{client}[expect.run]\nops_ok = 5\n");
    on(&scenario, "sweep FILE --seeds 2").expect(Exit::Passed);
    let at_once = "[[fault]]\nwhen = { op = 'put', nth = 2 }\nfor = '1ms'\ndo = { kill = 'self' }\n";
    let again = "[[workload]]\nname = 'program'\nrestart = true\n";
    on(&format!("{scenario}kill = 1\n{at_once}{again}"), "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn each_mistake_is_one_error() {
    let server = |keys: &str| format!("[system.roles.server]\n{keys}\n{REDIS}");
    let cat = |keys: &str| server(&format!("command = \"cat\"\n{keys}"));
    let mistakes = [
        server("command = \"no-such-command\""),
        server("comand = \"cat\""),
        server("command = { one_of = [\"cat\", \"date\"] }"),
        cat("bin = \"cat\""),
        cat("count = 0"),
        cat("args = [\"a\", \"{pers}\"]"),
        cat("ready = \"(\""),
        cat("[system.roles.third]\nbin = \"cat\""),
        cat("[system.events]\nup.line = \"up\"\n[[fault]]\nwhen.event = \"program.pu\"\ndo.kill = \"self\""),
        cat("").replace("server-0", "server-1"),
        cat("").replace(REDIS, ""),
    ];
    let errors = mistakes.map(|scenario| on(&scenario, "check FILE").expect(Exit::BadInput).out);
    errors.iter().for_each(|error| assert_has(error, &["1 error in 1"]));
    insta::assert_snapshot!(errors.concat().replace("1 scenario: 1 error in 1\n", ""));
}

#[test]
fn the_examples_of_the_reference_work() {
    let blocks = include_str!("../../../../scenarios/README.md").split("```");
    let examples: Vec<_> =
        blocks.filter_map(|block| block.strip_prefix("toml\n[system]\nname = \"programs\"")).collect();
    let [crashes, events] = examples[..] else { panic!("expected two examples, found {examples:?}") };
    on(events, "check --deny-warnings FILE").expect(Exit::Passed);
    let (_, rest) = crashes.split_once("publish = [6379]").unwrap();
    let rest = rest.replace("[run]\nmain = \"3s\"\nmax_down = \"all\"", "").replace("\"1s\"", "\"290ms\"");
    assert_has(&failure(&format!("{CACHE}{rest}")), &["linearizable"]);
}

#[test]
fn the_schema_has_its_keys() {
    let schema: Value = serde_json::from_str(&dst("schema").expect(Exit::Passed).out).unwrap();
    assert!(schema["definitions"]["Role"]["properties"]["publish"].is_object());
}

#[test]
fn a_panic_of_any_thread_fails_the_node_unless_it_is_allowed() {
    let panicking = format!("{}{REDIS}", CACHE.replace("[\"cache\"]", "[\"panics\", \"thread\"]"));
    assert_has(&failure(&panicking), &[":panic:src/bin/subject/panics.rs: "]);
    assert_has(&failure(&panicking.replace("publish", "allow_panics = true\npublish")), &[":exit-0: "]);
}
