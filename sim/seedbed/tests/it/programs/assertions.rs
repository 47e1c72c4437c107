//! Lines that the crate `antithesis_sdk` has written. `.ci/run programs_assertions` tests the crate itself.

use seedbed::Failure;

use super::*;

/// A catalogue, a pass of each assertion, and then a failure of each.
const RECORDED: &str = include_str!("antithesis-0.4.0.jsonl");

fn writing(release: &str, lines: &str) -> Program {
    subject("assertions").arg(release).file("/etc/assertions", lines)
}

fn failures_of(program: Program, seed: u64) -> Vec<Failure> {
    printed(seed, |sim| drop(sim.wait(sim.client("a", output(program)), SECOND))).failures
}

#[test]
fn the_details_of_an_assertion_are_its_subjects() {
    let subjects = &failures_of(writing("new", RECORDED), 1)[2].mentions.subjects;
    assert_eq!(serde_json::json!(subjects), serde_json::json!([{ "name": "why", "value": "none" }]));
}

#[test]
fn each_kind_that_fails_has_its_signature_its_place_and_its_details() {
    let failures = failures_of(writing("new", RECORDED), 1);
    let found: Vec<_> = failures.iter().map(|failure| [&failure.identity, &failure.explanation]).collect();
    let expected = [
        [
            "always:is small:src/main.rs:8",
            r#"subject on a: `is small` does not hold at src/main.rs:8 {"left":4,"right":3}"#,
        ],
        ["always:is optional:src/main.rs:9", "subject on a: `is optional` does not hold at src/main.rs:9"],
        [
            "always:is absurd:src/main.rs:13",
            r#"subject on a: `is absurd` must be unreachable, but was reached at src/main.rs:13 {"why":"none"}"#,
        ],
    ];
    assert_eq!(found, expected);
    assert_eq!(failures[0].signature, "always:is small");
    assert_eq!(failures_of(writing("new", RECORDED), 2).len(), 3, "the next run of this process reports again");
    assert_eq!(failures_of(writing("new", RECORDED).env("ANTITHESIS_SDK_LOCAL_OUTPUT", "/dev/null"), 1), []);
}

#[test]
fn threads_may_write_their_lines_in_pieces_at_once() {
    let lines: String = RECORDED.split_inclusive('\n').take(14).collect();
    for seed in 0..5 {
        let failures = failures_of(writing("old", &lines), seed);
        assert_eq!(failures.iter().map(|failure| &failure.signature).collect::<Vec<_>>(), ["always:is small"]);
    }
}

#[test]
fn text_that_is_not_unicode_is_replaced() {
    let failures_with = |text: &[u8], condition: bool| {
        let start = format!(
            r#"{{"antithesis_assert":{{"assert_type":"always","message":"m","hit":true,"must_hit":true,
            "condition":{condition},"location":{{"file":"f","begin_line":1}},"details":{{"key":""#
        );
        let line = [start.replace('\n', "").as_bytes(), text, b"\"}}}\n"].concat();
        failures_of(subject("assertions new").file("/etc/assertions", line), 1)
    };
    for (text, expected) in [
        (&b"a\xff"[..], "a\u{fffd}"),
        (br"a\udce9", "a\u{fffd}"),
        (br"\uD83D\ud83d\ude00\\udce9\ud83d", "\u{fffd}\u{1f600}\\udce9\u{fffd}"),
    ] {
        assert_eq!(failures_with(text, true), []);
        let failure = &failures_with(text, false)[0];
        assert_eq!(failure.signature, "always:m");
        assert_eq!(serde_json::json!(failure.mentions.subjects)[0]["value"], expected);
    }
    assert_eq!(failures_with(br"\udcxx", true)[0].signature, "program:subject:bad-assertion");
}

#[test]
fn a_malformed_line_is_one_clear_failure() {
    for (line, why) in [
        ("hello", "expected value"),
        ("[1]", "expected a map"),
        (r#"{"antithesis_assert":{}}"#, "missing field `assert_type`"),
        (r#"{"antithesis_assert":{"assert_type":"never"}}"#, "unknown variant `never`"),
    ] {
        let failures = failures_of(writing("new", &format!("{line}\n{RECORDED}")), 1);
        let [Failure { signature, explanation, .. }] = &failures[..] else { panic!("{failures:?}") };
        assert_eq!(signature, "program:subject:bad-assertion");
        assert!(explanation.contains(&format!("wrote `{line}` to")) && explanation.contains(why), "{explanation}");
    }
}
