//! Histories that are written and read, and each model's events.

use super::*;
use crate::linearizable::check;
use crate::lines::{from_json, to_json};
use crate::models::*;

fn lines_of(text: &str) -> Result<Vec<Line>, ParseError> {
    History::parse(text)?.lines()
}

fn line(client: u32, input: &str, times: (u64, Option<u64>), outcome: Option<Ended>, output: Option<&str>) -> Line {
    Line {
        process: client,
        node: format!("client-{client}"),
        kind: "put".to_owned(),
        input: input.to_owned(),
        outcome,
        output: output.map(str::to_owned),
        invoked_ns: times.0,
        ended_ns: times.1,
    }
}

fn history() -> Vec<Line> {
    vec![
        line(0, r#"Put { key: "k", value: 1 }"#, (5, Some(10)), Some(Ended::Ok), Some("Done")),
        line(1, r#"Cas("k", None, "\"")"#, (5, Some(12)), Some(Ended::Unknown), None),
        line(0, "Get", (10, Some(20)), Some(Ended::Failed), None),
        line(1, "Get", (13, None), None, None),
        line(1, "Get", (14, Some(15)), Some(Ended::Ok), Some("Value(Some(1))")),
    ]
}

#[test]
fn a_process_is_retired_when_an_outcome_is_unknown() {
    let processes: Vec<u32> = renumbered(&history()).iter().map(|line| line.process).collect();
    assert_eq!(processes, [0, 1, 0, 3, 5]);
}

#[test]
fn the_edn_is_as_jepsen_has_it() {
    insta::assert_snapshot!("edn", write(&renumbered(&history()[..3])));
}

#[test]
fn both_formats_are_read_as_they_were_written() {
    let history = renumbered(&history()[..4]);
    assert_eq!(lines_of(&write(&history)).unwrap(), history);
    assert_eq!(lines_of(&format!("; made by hand\n[{}]", write(&history))).unwrap(), history);
    assert_eq!(from_json(&to_json(&history)).unwrap(), history);
}

#[test]
fn a_history_of_jepsens_own_is_read() {
    let text = "{:type :invoke, :f :read, :value nil, :process 0, :time 7, :index 0}\n\
                {:type :info, :f :start, :process :nemesis, :time 8, :index 1}\n\
                {:type :ok, :f :read, :value [[:r 1 nil]], :process 0, :time 9, :index 2}";
    let lines = lines_of(text).unwrap();
    assert_eq!(lines.len(), 1);
    assert_eq!((&*lines[0].kind, lines[0].output.as_deref()), ("read", Some(r#"[["r",1,null]]"#)));
}

#[test]
fn what_is_wrong_is_named_with_its_place() {
    for (text, expected) in [
        (
            "{:type :invoke, :f :put, :process 0, :time 1}\n {:type :ok, :process 1, :time 2}",
            (2, 2, "a completion without an invocation"),
        ),
        ("{:type :invoke, :f :put, :process 0, :time", (1, 43, "expected a value; the file may have been cut off")),
        ("{:type :invoke, :f \"put", (1, 20, "a string that does not end")),
        ("[{:type :invoke, :f :put}", (1, 26, "expected a value; the file may have been cut off")),
        ("{:type :done}", (1, 1, "expected `:type` to be `:invoke`, `:ok`, `:fail` or `:info`")),
        (&"[".repeat(500), (1, 66, "values are nested more than 64 deep")),
        ("\n17", (2, 1, "expected an event: a map with `:type`")),
    ] {
        let (line, column, what) = expected;
        assert_eq!(lines_of(text).unwrap_err(), ParseError { line, column, message: what.to_owned() }, "{text}");
    }
    let ParseError { line, message, .. } = from_json("\n{\"process\": 1}").unwrap_err();
    assert_eq!((line, &*message), (2, "missing field `node`"));
}

#[test]
fn json_is_read_like_edn() {
    let edn = "{:type :invoke, :f :cas, :value [1 nil], :process 0} {:type :ok, :f :cas, :value true, :process 0}";
    let invoke = r#"{"type":"invoke","f":"cas","value":[1,null],"process":0}"#;
    let ok = r#"{ "type" : "ok", "f": "cas", "value": true, "process": 0 }"#;
    let expected = lines_of(edn).unwrap();
    assert_eq!((&*expected[0].input, expected[0].output.as_deref()), ("[1,null]", Some("true")));
    assert_eq!(lines_of(&format!("{invoke}\n{ok}\n")).unwrap(), expected);
    assert_eq!(lines_of(&format!("[{invoke},{ok}]")).unwrap(), expected);
}

#[test]
fn tags_sets_and_other_syntax_of_edn_are_read() {
    let text = "#jepsen.history.Op{:type :invoke, :f :add, #_:skipped :process 0,
                :value (#{1 2} \\] 3N +4 \"a\nb\\\"\" #inst \"2020\" #_5)}";
    assert_eq!(lines_of(text).unwrap()[0].input, r#"[[1,2],"\\]",3,4,"a\nb\"","2020"]"#);
}

/// Whether one process may see these results: `:f`, the `:value` of the invocation, and that of the completion.
fn accepts<M: Decode>(calls: &[(&str, &str, &str)]) -> bool {
    let events = |(f, input, output): &(&str, &str, &str)| {
        let event = |kind, value| format!("{{:process 0, :type :{kind}, :f :{f}, :value {value}}}\n");
        event("invoke", input) + &event("ok", output)
    };
    let history = History::parse(&calls.iter().map(events).collect::<String>()).unwrap();
    check::<M>(&history.operations::<M>().unwrap(), 1_000).is_linearizable()
}

/// Asserts that `right` is accepted after the calls of `before`, and `wrong` is not.
#[track_caller]
fn decides<M: Decode>(before: &[(&str, &str, &str)], right: (&str, &str, &str), wrong: (&str, &str, &str)) {
    assert!(accepts::<M>(&[before, &[right]].concat()));
    assert!(!accepts::<M>(&[before, &[wrong]].concat()));
}

#[test]
fn the_events_of_each_model_are_decoded() {
    let read = |value| ("read", "nil", value);
    decides::<Register>(&[read("nil"), ("write", "1", "1"), ("cas", "[1 2]", "[1 2]")], read("2"), read("1"));
    decides::<Counter>(&[("add", "3", "3"), ("add", "-1", "-1")], read("2"), read("3"));
    let set = [("add", "1", "1"), ("add", "2", "2"), ("remove", "1", "1"), ("contains", "1", "false")];
    decides::<Set>(&set, read("#{2}"), read("[1 2]"));
    let list = [("append", "1", "1"), ("append", "2", "2"), ("insert", "[0 3]", "[0 3]"), ("pop", "nil", "2")];
    decides::<List>(&list, read("[3 1]"), read("[1 3]"));
    let queue = [("dequeue", "nil", "nil"), ("enqueue", "1", "1"), ("enqueue", "2", "2")];
    decides::<Queue>(&queue, ("dequeue", "nil", "1"), ("dequeue", "nil", "2"));
    decides::<Lock>(&[("acquire", "nil", "nil")], ("release", "nil", "nil"), ("acquire", "nil", "nil"));
    decides::<Lock>(&[("acquire", "7", "7")], ("release", "7", "7"), ("release", "8", "8"));
    let write = [("write", "[:x 1]", "[:x 1]")];
    decides::<Keyed<Register>>(&write, ("read", "[:y nil]", "[:y nil]"), ("read", "[:x nil]", "[:x nil]"));
}

#[test]
fn an_event_that_does_not_fit_the_model_is_named_with_its_place() {
    let error = |text| History::parse(text).unwrap().operations::<Queue>().unwrap_err().to_string();
    assert_eq!(error("{:type :invoke, :f :push}"), "1:1: expected `:f` to be `:enqueue` or `:dequeue`, found `push`");
    let text = "{:type :invoke, :f :dequeue}\n{:type :ok, :f :dequeue, :value [1]}";
    assert_eq!(error(text), "2:1: expected an integer, found `[1]`");
}
