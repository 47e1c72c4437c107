//! Histories that are written and read back.

use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::lines::{Ended, Line, NO_MODEL, from_json, to_json};

fn line(client: u32, input: &str, invoked_ns: u64, ended: Option<(u64, Ended)>, output: Option<&str>) -> Line {
    Line {
        process: client,
        node: format!("client-{client}"),
        kind: input.split([' ', '(']).next().unwrap().to_lowercase(),
        model: Some("store".to_owned()),
        input: input.to_owned(),
        outcome: ended.map(|(_, how)| how),
        output: output.map(str::to_owned),
        invoked_ns,
        ended_ns: ended.map(|(at, _)| at),
        ..Line::default()
    }
}

fn history() -> Vec<Line> {
    let put = line(0, r#"Put { key: "k", value: "1" }"#, 5, Some((10, Ended::Ok)), Some("Done"));
    let cas = line(1, r#"Cas { key: "k", expected: None, new: "\"" }"#, 5, Some((12, Ended::Unknown)), None);
    let lines = [
        Line { argument: json!("1"), result: json!("1"), ..put },
        Line { argument: json!([null, "\""]), ..cas },
        line(0, r#"Get { key: "k" }"#, 10, Some((20, Ended::Failed)), None),
        line(1, r#"Get { key: "k" }"#, 13, None, None),
        line(1, r#"Get { key: "k" }"#, 14, Some((15, Ended::Ok)), Some("Value(None)")),
    ];
    lines.map(|line| Line { key: Some(json!("k")), ..line }).into()
}

#[test]
fn the_edn_is_as_jepsen_has_it() {
    insta::assert_snapshot!("edn", write(&history()));
}

#[test]
fn both_formats_are_read_as_they_were_written() {
    let history = renumbered(&history());
    assert_eq!(History::parse(&write(&history)).unwrap().lines().unwrap(), history);
    assert_eq!(from_json(&to_json(&history)).unwrap(), history);
    assert!(History::parse(&edn("0 write 1")).unwrap().lines().is_err());
    let said = judged(&to_json(&history), Options::default()).unwrap().to_string();
    assert!(said.contains("get(k) -> nothing  [line 5 at 0.000000014s .. line 5 at 0.000000015s]"), "{said}");
    let backwards = to_json(&[line(0, "Read", 5, Some((4, Ended::Failed)), None)]);
    assert!(History::parse(&backwards).unwrap_err().message.contains("not before `invoked_ns`"));
}

#[test]
fn operations_of_another_model_or_of_none_are_not_judged() {
    let own = Line { model: Some(NO_MODEL.to_owned()), ..line(2, "Acquire(1)", 1, Some((2, Ended::Ok)), Some("Done")) };
    assert_eq!(judged(&write(&[own.clone(), own.clone()]), Model::Lock).unwrap().verdict, Unknown);
    let mixed = write(&[own, history().remove(0)]);
    let judgement = judged(&mixed, Model::Kv).unwrap();
    assert_eq!((judgement.verdict, judgement.counts.operations, judgement.counts.skipped), (Pass, 1, 2));
    assert!(judged(&mixed, Model::Lock).unwrap_err().to_string().contains("has the model store, not mutex"));
}

/// The completion that is written for one successful operation, after checking that the operation is read back.
#[track_caller]
fn completion(model: &str, kind: &str, argument: serde_json::Value, result: serde_json::Value) -> String {
    let line = Line { model: Some(model.to_owned()), argument, result, ..line(0, kind, 1, Some((2, Ended::Ok)), None) };
    let text = write(std::slice::from_ref(&line));
    assert_eq!(History::parse(&text).unwrap().lines().unwrap(), [line]);
    let event: Value = text.lines().last().unwrap().parse().unwrap();
    format!("{} {}", event.field("type").unwrap(), event.field("value").unwrap())
}

/// Knossos performs each `:ok` with the `:value` of the completion, and compares a set with Clojure's `=`.
#[test]
fn completions_have_the_form_that_the_models_of_knossos_read() {
    assert_eq!(completion("register", "cas", json!([1, 2]), json!([1, 2])), ":ok [1 2]");
    assert_eq!(completion("register", "cas", json!([1, 2]), json!(true)), ":ok [1 2]");
    assert_eq!(completion("register", "cas", json!([1, 2]), json!(false)), ":fail [1 2]");
    assert_eq!(completion("register", "write", json!(false), json!(false)), ":ok false");
    assert_eq!(completion("register", "read", json!(null), json!(false)), ":ok false");
    assert_eq!(completion("mutex", "release", json!(3), json!(false)), ":fail 3");
    assert_eq!(completion("queue", "dequeue", json!(null), json!(null)), ":fail nil");
    assert_eq!(completion("set", "add", json!(3), json!(false)), ":ok 3");
    assert_eq!(completion("set", "read", json!(null), json!([1, 2])), ":ok #{1 2}");
    assert_eq!(completion("set", "read", json!(null), json!([])), ":ok #{}");
    assert_eq!(completion("set", "read", json!(null), json!([1, 1])), ":ok [1 1]");
    assert_eq!(completion("list", "read", json!(null), json!([1, 2])), ":ok [1 2]");
}

#[test]
fn a_refusal_is_still_checked_in_an_export() {
    let register = |kind, at: u64, argument, result| {
        let line = line(0, kind, at, Some((at + 1, Ended::Ok)), None);
        Line { model: Some("register".to_owned()), argument, result, ..line }
    };
    let verdict_of_refusing = |old: i64| {
        let lines = [register("write", 1, json!(1), json!(1)), register("cas", 3, json!([old, 2]), json!(false))];
        judged(&write(&lines), Options::default()).unwrap().verdict
    };
    assert_eq!([verdict_of_refusing(7), verdict_of_refusing(1)], [Pass, Fail]);
}

proptest! {
    #![proptest_config(seeds::cases(32, 1_000))]

    /// Clients have concurrent operations, and many times are equal.
    #[test]
    fn an_export_obeys_jepsens_reading(ops in prop::collection::vec((0..2_u32, 0..6_u64, 0..3_u64, 0..5_usize), 1..9)) {
        let outcomes = [None, Some(Ended::Unknown), Some(Ended::Failed), Some(Ended::Ok), Some(Ended::Ok)];
        let of = |&(client, from, len, how): &(u32, u64, u64, usize)| line(client, "Read", from, outcomes[how].map(|how| (from + len, how)), None);
        let mut lines: Vec<Line> = ops.iter().map(of).collect();
        lines.sort_by_key(|line| line.invoked_ns);
        let history = History::parse(&write(&lines)).unwrap();
        let lines = renumbered(&lines);
        prop_assert_eq!(&history.lines().unwrap(), &lines);
        let read = history.operations(|_, _| Ok(()), |(), _| Ok(())).unwrap();
        for (n, (one, line)) in read.iter().zip(&lines).enumerate() {
            for (later, later_line) in read.iter().zip(&lines).skip(n + 1) {
                let (crate::Outcome::Ok { at, .. } | crate::Outcome::Failed { at }) = one.outcome else {
                    prop_assert_ne!(line.process, later_line.process);
                    continue;
                };
                let ended = line.ended_ns.unwrap();
                prop_assert!(ended == later_line.invoked_ns || (ended < later_line.invoked_ns) == (at < later.invoked));
            }
        }
    }
}
