//! Tests of clients whose output is their history, with one line for each invocation and each completion.
//!
//! There are no servers. [`printing_client`] makes a scenario whose client prints the given lines.

use e2e::{Exit, assert_has};

use super::dst;
use super::programs::{dst_on, failure, printing_client};

// The lines of two operations on one key. A history may mix JSON with Jepsen's format.
const GET_BEGINS: &str = r#"{"process": 0, "type": "invoke", "f": "get", "key": "k"}"#;
const GET_RETURNS_A: &str = r#"{"process": 0, "type": "ok", "f": "get", "value": "a"}"#;
const PUT_A_BEGINS: &str = r#"{:process 1, :type :invoke, :f :put, :key "k", :value "a"}"#;
const PUT_SUCCEEDS: &str = "{:process 1, :type :ok, :f :put}";
const PUT_FAILS: &str = "{:process 1, :type :fail, :f :put}";
const PUT_IS_UNKNOWN: &str = "{:process 1, :type :info, :f :put}";

#[track_caller]
fn assert_history_fails(lines: &[&str], expected: &str) {
    assert_has(&failure(&printing_client("", lines)), &[expected]);
}

#[test]
fn a_put_with_an_unknown_outcome_explains_a_read_but_a_failed_put_does_not() {
    // A put to another key succeeds first, so that the run is not vacuous.
    let other_put = r#"{:process 1, :type :invoke, :f :put, :key "other", :value "a"}"#;
    let history = [other_put, PUT_SUCCEEDS, PUT_A_BEGINS, PUT_IS_UNKNOWN, GET_BEGINS, GET_RETURNS_A];
    dst_on(&printing_client("", &history), "replay FILE 1").expect(Exit::Passed);

    assert_history_fails(&[PUT_A_BEGINS, PUT_FAILS, GET_BEGINS, GET_RETURNS_A], "linearizable");
}

#[test]
fn the_narrative_names_a_read_of_a_value_that_was_never_written() {
    let narrative = dst_on(&printing_client("", &[GET_BEGINS, GET_RETURNS_A]), "explain FILE 1 --text").out;
    assert_has(&narrative, &["client-0 begins get { key: \"k\" }, which cannot be linearized"]);
}

#[test]
fn a_malformed_or_empty_history_does_not_pass() {
    let with_other_text = [PUT_A_BEGINS, GET_BEGINS, GET_RETURNS_A, "hello"];
    assert_history_fails(&with_other_text, "program:bad-history: client-0: expected a history event");

    assert_history_fails(&[GET_RETURNS_A], "expected an invocation");
    assert_history_fails(&[GET_BEGINS, GET_BEGINS], "is open");
    assert_history_fails(&[PUT_A_BEGINS, "{:process 1, :type :ok, :f :get}"], "expected the completion of `:put`");
    assert_history_fails(&[], "vacuous");

    // The model has no operation `fly`.
    let invocation = GET_BEGINS.replace("get", "fly");
    let completion = GET_RETURNS_A.replace("get", "fly");
    assert_history_fails(&[&invocation, &completion], "check-error:linearizable");
}

/// The invocation and the completion of an operation, in Jepsen's format.
fn operation(f: &str, argument: &str, result: &str) -> String {
    let invocation = format!("{{:process 0, :type :invoke, :f :{f}, :value {argument}}}");
    format!("{invocation}\n{{:process 0, :type :ok, :f :{f}, :value {result}}}")
}

/// Asserts that a model accepts one read after a write and rejects another, both in a run and in its exported history.
fn check_model(settings: &str, write: &str, good_read: &str, bad_read: &str, signature: &str) {
    let history = format!("history = {{ {settings} }}");
    let good = printing_client(&history, &[write, good_read]);
    let bad = printing_client(&history, &[write, bad_read]);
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

#[test]
fn a_bank_may_allow_overdrafts() {
    // The two accounts have 10 in all, but the transfer overdraws the first.
    let history = [
        r#"{"process": 0, "type": "invoke", "f": "transfer", "value": {"from": 0, "to": 1, "amount": 8}}"#,
        r#"{"process": 0, "type": "ok", "f": "transfer", "value": {"from": 0, "to": 1, "amount": 8}}"#,
        r#"{"process": 0, "type": "invoke", "f": "read"}"#,
        r#"{"process": 0, "type": "ok", "f": "read", "value": {"0": -3, "1": 13}}"#,
    ];
    let bank = |keys| printing_client(&format!("history = {{ model = 'bank', initial = 10{keys} }}"), &history);
    assert_has(&failure(&bank("")), &["negative"]);
    dst_on(&bank(", allow_negative_balances = true"), "replay FILE 1").expect(Exit::Passed);
}
