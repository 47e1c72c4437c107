//! Tests of `dst check` on scenarios of the system `programs`. Each mistake must be one error with the right line.
//!
//! [`dst_on`] puts a header of five lines before each scenario. [`CACHE`] and [`REDIS`] are a valid server and client.

use e2e::{Exit, assert_has};

use super::programs::{CACHE, REDIS, dst_on, printing_client};

/// A scenario with these keys for its server. They begin in line 7 of the file, after the header and the heading.
fn server_with(keys: &str) -> String {
    format!("[system.roles.server]\n{keys}\n{REDIS}")
}

/// A valid scenario with further lines, which begin in line 8 of the file, inside the role of the server.
fn valid_with(lines: &[&str]) -> String {
    server_with(&format!("command = 'cat'\n{}", lines.join("\n")))
}

/// Asserts that `dst check` reports exactly one error, in this line of the file and with this text.
#[track_caller]
fn assert_one_error(scenario: &str, line: u64, text: &str) {
    let output = dst_on(scenario, "check FILE --json").expect(Exit::BadInput).json();
    let [error, _summary] = &output[..] else { panic!("expected one error, found {output:?}") };
    assert_eq!(error["line"], line, "{error}");
    assert_has(&format!("{} {}", error["title"], error["help"]), &[text]);
}

#[test]
fn an_invalid_command_is_one_error() {
    assert_one_error(&server_with("command = 'no-such-command'"), 7, "`no-such-command` is not in PATH");
    assert_one_error(&server_with("comand = 'cat'"), 7, "did you mean `command`?");

    let drawn = server_with("command = { one_of = ['cat', 'date'] }");
    assert_one_error(&drawn, 6, "`roles.server` is not the same in every run");
}

#[test]
fn an_invalid_key_of_a_server_is_one_error() {
    for (key, text) in [
        ("files.'/app'.host = 'no-such-directory'", "cannot mount `no-such-directory`"),
        ("bin = 'cat'", "`bin` has no effect"),
        ("features = ['server']", "`features` has no effect"),
        ("profile = 'release'", "`profile` has no effect"),
        ("count = 0", "expected 1 to 100, found 0"),
        ("args = ['a', '{pers}']", "did you mean `peers`?"),
        ("ready.line = '('", "expected a regular expression"),
        ("history.model = 'kv'", "only to the role `client`"),
    ] {
        assert_one_error(&valid_with(&[key]), 8, text);
    }
}

#[test]
fn an_invalid_or_missing_client_is_one_error() {
    let unknown_server = valid_with(&[]).replace("server-0", "server-1");
    assert_one_error(&unknown_server, 10, "did you mean `server-0`?");

    assert_one_error("[system.roles.server]\ncommand = 'cat'\n", 6, "expected the role `client`");
    assert_one_error(&printing_client("history.model = 'regster'", &[]), 9, "did you mean `register`?");
    assert_one_error(&printing_client("history.level = 'serializable'", &[]), 9, "has no level `serializable`");
}

#[test]
fn a_drawn_event_is_one_error() {
    let scenario = valid_with(&["[system.events]", "up.line = { one_of = ['a', 'b'] }"]);
    assert_one_error(&scenario, 8, "`events` is not the same in every run");
}

#[test]
fn an_invalid_use_of_an_event_is_one_error() {
    for (heading, keys, text) in [
        ("[[fault]]", "when.event = 'program.pu'\ndo.kill = 'self'", "did you mean `program.up`?"),
        ("[system.selectors]", "it = { event = 'up', highest = 'trem' }", "did you mean `term`?"),
        ("[system.invariants]", "it = { event = 'pu', never = true }", "did you mean `up`?"),
        ("[system.invariants]", "it = { event = 'up' }", "expected one of `one_node_per`"),
    ] {
        assert_one_error(&valid_with(&["[system.events]", "up.line = '(?<term>.)'", heading, keys]), 11, text);
    }
}

#[test]
fn an_unknown_version_is_one_error() {
    let upgrade = ["[[fault]]", "at = '1ms'", "do.reconfigure = { nodes = 'server', with.version = 'v2' }"];
    assert_one_error(&valid_with(&upgrade), 10, "no role has the version `v2`");
}

#[test]
fn the_path_of_a_mount_must_be_absolute() {
    let relative = dst_on(&format!("{CACHE}files.app.host = 'app'\n{REDIS}"), "check FILE").expect(Exit::BadInput);
    assert_has(&format!("{}{}", relative.out, relative.err), &["expected an absolute path", "found `app`"]);
}

#[test]
fn the_example_of_the_reference_is_valid() {
    // Take the first code block, without the lines that the header of each test has too.
    let example = include_str!("../../../../book/reference/scenarios/programs.md").split("```").nth(1).unwrap();
    let example = example.strip_prefix("toml\n[system]\nname = \"programs\"").unwrap();

    // Give it a command that exists, and faults that fit into the short main phase.
    let example = example.replace("releases/1.0/my-server", "cat").replace("every = \"2s\"", "every = \"20ms\"");
    dst_on(&example.replace("every = \"3s\"", "every = \"30ms\""), "check FILE").expect(Exit::Passed);
}
