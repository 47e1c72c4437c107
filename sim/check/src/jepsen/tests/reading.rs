//! Syntax, pairing, order and display.

use proptest::prelude::*;

use super::*;

fn value(text: &str) -> Value {
    text.parse().unwrap_or_else(|error| panic!("{text}: {error}"))
}

#[test]
fn values_are_equal_as_in_clojure() {
    // Each group has the spellings of one value, the first as it is shown.
    let groups: &[&[&str]] = &[
        &["nil", "null", "#_ 1 #_#_ 2 3 nil ; a comment"],
        &["1", "1N", "+1", "0x1", "2/2", "^:meta ^{:a 1} 1"],
        &["1.0", "1.00", "1e0", "10.0E-1"],
        &["1M", "1.0M"],
        &["0.0", "-0.0"],
        &["-1/2", "-2/4"],
        &["18446744073709551616", "18446744073709551616N"],
        &["-9223372036854775808"],
        &["\"1\"", r#""\u0031""#],
        &["\"é😀\\n\\f\"", "\"\\u00e9\\ud83d\\ude00\n\\f\""],
        &["\\1", "\\u0031", "\\o61"],
        &["\\u000a", "\\newline"],
        &[":a"],
        &["\"a\""],
        &["a"],
        &["##Inf"],
        &["##NaN"],
        &["[1 \\] [-]]", "(1,\\](-))"],
        &["#{1 2}", "#{2 1}"],
        &["{:b 2, :n/a 1, :o/c 3}", "#:n{:a 1 :_/b 2 :o/c 3}"],
        &[r#"{"a" true, "b" -1, "c" "d"}"#, r#"{"c" :"d","a":true, "b" : -1}"#],
        &[r#"{"a" :b}"#],
        &[r#"{:x {"a" :1}}"#],
        &[r#"#inst "2020""#],
        &[r#"#object[java.lang.Thread 255 "t"]"#, r#"#object [java.lang.Thread 0xff "t"]"#],
    ];
    for (n, group) in groups.iter().enumerate() {
        assert_eq!(value(group[0]).to_string().replace("#object [", "#object["), group[0]);
        assert!(group.iter().all(|text| value(text) == value(group[0])), "{group:?}");
        assert!(groups[..n].iter().all(|other| value(other[0]) != value(group[0])), "{group:?}");
    }
    value(r#"#error {:cause "\ud800" :via [{:type a.B$c :at [a.b$fn__1 invoke "b.clj" -1]}] :re #"\d\"" :var #'a/b}"#);
}

#[test]
fn each_format_gives_the_same_judgement() {
    let events = [
        ("0", "invoke", "write", "1"),
        ("0", "ok", "write", "1"),
        ("1", "invoke", "read", "null"),
        ("1", "ok", "read", "2"),
    ];
    let rows = |row: fn(&str, &str, &str, &str) -> String| events.map(|(p, t, f, v)| row(p, t, f, v));
    let edn =
        rows(|p, t, f, v| format!("#jepsen.history.Op{{:index 0, :type :{t}, :process {p}, :f :{f}, :value {v}}}"));
    let json = rows(|p, t, f, v| format!(r#"{{"process":{p}, "type": "{t}", "f" : "{f}","value":{v}}}"#));
    let table = rows(|p, t, f, v| format!("{p}\t:{t}\t:{f}\t{v}"));
    let dated =
        rows(|p, t, f, v| format!("2026-05-01 10:00:00,120{{GMT}}\tINFO\t[worker 0] jepsen.print: {p} :{t} :{f} {v}"));
    let console = rows(|p, t, f, v| {
        format!("INFO [2026-05-01 10:00:00,120] jepsen worker {p} - jepsen.util {p}\t:{t}\t:{f}\t{v}")
    });
    let log = rows(|p, t, f, v| format!("INFO  jepsen.util - {p}\t:{t}\t:{f}\t{v}"));
    let said = |text: String| judged(&text, Model::Register).unwrap().to_string();
    let expected = said(edn.join("\n"));
    assert!(expected.contains("process 1 read() -> 2  [line 3 .. line 4]"), "{expected}");
    let one_line = said(json.concat());
    let wrapped = [format!("({})", edn.join("\r\n")), format!("\u{feff}[{}]", json.join(",\n"))];
    for text in [json, table, log, dated, console].map(|rows| rows.join("\n")).into_iter().chain(wrapped) {
        assert_eq!(said(text), expected);
    }
    assert!(one_line.contains("[line 1:109 .. line 1:167]"), "{one_line}");
}

#[test]
fn a_row_may_end_with_an_error() {
    let rows = "0\t:invoke\t:write\t1\r0\t:fail\t:write\t1\tan error: any text ]\r\
                0 :invoke :write 2\r0 :info :write 2 timed out";
    let judgement = judged(rows, Model::Register).unwrap();
    assert_eq!((judgement.counts.failed, judgement.counts.unknown, judgement.notes.len()), (1, 1, 0));
    let notes = judged("0\t:ok\t:write\thello\tworld", Model::Register).unwrap().notes;
    assert_eq!(notes.last().unwrap(), "this check ignores the fields `:error`");
}

#[test]
fn what_is_malformed_is_an_error_at_its_place() {
    let open = "{:type :invoke, :f :read, :process 0}\n";
    for (text, expected) in [
        (&*format!("{open} {{:type :ok, :process 1}}"), "2:2: a completion without an invocation"),
        (&format!("{open}{{:type :info, :process 1}}"), "2:1: a completion without an invocation"),
        (&format!("{open}{open}"), "2:1: process 0 invokes an operation while its operation from line 1 is open"),
        (&format!("{open}{{:type :ok, :f :write, :process 0}}"), "2:1: expected the completion of `:read` from line 1"),
        (&format!("{open}17"), "2:1: expected an event: a map with `:type`, found `17`"),
        (&format!("[{open}"), "1:1: missing `]` for the value that begins here"),
        (&format!("{open}]"), "2:1: expected a value, found `]`"),
        ("{:type :invoke, :time", "1:22: expected a value; the file may be truncated"),
        ("{:type :invoke, :time}", "1:22: expected a value, found `}`"),
        ("{:é \"put", "1:5: an unterminated string"),
        ("{:f \"\\q\"}", "1:5: a string with an invalid escape"),
        ("{:value 1x}", "1:9: expected a number, found `1x`"),
        ("{:type :ok :type :fail}", "1:1: the map has the key `:type` twice"),
        ("{:type :done}", "1:1: expected `:type` to be `:invoke`, `:ok`, `:fail` or `:info`, found `:done`"),
        ("{:type :ok \"type\" :fail}", "1:1: the event has the field `type` twice"),
        ("{:value #{1 1}}", "1:9: the set has the element `1` twice"),
        ("0\t:invoke\t:write\thello world", "1:23: expected the end of the value, found `world`"),
        ("0 :invoke :write 1\n0 :ok :write 1,5", "2:15: expected the end of the value, found `,5`"),
        ("0 :invoke :write a;b", "1:19: expected the end of the value, found `;b`"),
        ("0 :invoke :read nil\nno history", "2:1: expected an event"),
    ] {
        let found = History::parse(text).unwrap_err().to_string();
        assert!(found.starts_with(expected), "{text}: {found}");
    }
    for opening in ["[", "{", "#{", "#_", "#tag ", "^"] {
        assert!(
            History::parse(&opening.repeat(100_000)).unwrap_err().message.contains("nested more than"),
            "{opening}"
        );
    }
    assert_eq!(
        error("0 push 1", Model::Queue),
        "1:1: expected `:f` to be `:enqueue`, `:dequeue` or `:drain`, found `:push`"
    );
    assert_eq!(error("0 read nil -> 1.0", Model::Counter), "2:1: expected a 64-bit integer, found `1.0`");
    assert_eq!(error("0 write 1 -> 2", Model::Register), "2:1: expected `1`, as in the invocation, found `2`");
}

proptest! {
    #![proptest_config(seeds::cases(100, 10_000))]

    #[test]
    fn no_text_makes_the_reader_panic(text in r##"(\{:a )?([\[\](){}"\\#_^:;, \n/.01-]|é|u|N|M|0x){0,12}"##) {
        let _ = History::parse(&text);
    }
}

#[test]
fn every_event_is_counted() {
    let rows = ":nemesis info start nil; :nemesis invoke stop nil; :clock info bump 1; \"a\" write 1; [1] invoke write 2; \
                [1] fail write [:error]; :c invoke write 3; :c info write :timeout; :c invoke read nil";
    let judgement = judged(&edn(rows), Model::Register).unwrap();
    assert_eq!(judgement.to_string(), "4 operations: 1 ok, 1 failed, 2 unknown; 3 events skipped\nlinearizable");
}

#[test]
fn without_a_success_the_verdict_is_unknown() {
    for model in Model::ALL {
        assert_eq!(judged("", model).unwrap().verdict, Unknown, "{model}");
        assert_eq!(verdict(":nemesis info start nil", model), Unknown, "{model}");
    }
    assert_eq!(verdict("0 invoke read [1 nil]; 0 fail read [1 nil]", Model::Register), Unknown);
    assert_eq!(verdict("0 add 1", Model::Set), Unknown);
    let budget = Options { budget: 1, ..Model::Register.into() };
    assert_eq!(verdict("0 write 1; 0 write 2; 0 read nil -> 2", budget), Unknown);
}

#[test]
fn completions_alone_have_only_the_order_of_their_process() {
    assert_pass_and_fail(Model::Register, "0 ok write 1", "1 ok read nil", "0 ok read nil");
}

#[test]
fn a_process_that_goes_on_after_an_unknown_outcome_is_a_new_session() {
    let late = "0 invoke txn [[:append 1 1]]; 0 info txn nil; 0 txn [[:r 1 nil]]; 1 txn [[:r 1 nil]] -> [[:r 1 [1]]]";
    assert_eq!(verdict(late, Model::ListAppend), Pass);
}

#[test]
fn tuples_are_recognised_where_they_are_unambiguous() {
    let keys = |rows, model: Model| judged(&edn(rows), model).unwrap().keys;
    assert_eq!(keys("0 write [:x 1]; 0 read [:y nil]", Model::Register), Some(2));
    assert_eq!(keys("0 write [0 1]; 0 cas [0 [1 2]]", Model::Register), Some(1));
    assert_eq!(keys("0 add [0 1]", Model::Counter), Some(1));
    assert_eq!(keys("0 txn [0 [[:w 1 1] [:w 2 1]]]", Model::MultiRegister), Some(1));
    assert_eq!(keys("0 txn [[:w 1 1] [:w 2 1]]", Model::MultiRegister), None);
    assert_eq!(keys("0 cas [nil 1]; 0 cas [1 nil]", Model::Register), None);
    assert_pass_and_fail(
        Model::Register,
        "0 write [0 1]; 0 write [1 2]; 0 cas [0 [1 3]]",
        "0 read [0 nil] -> [0 3]",
        "0 read [1 nil] -> [1 3]",
    );
    let pairs = "0 write [1 2]; 0 cas [[1 2] [3 4]]";
    assert_pass_and_fail(Model::Register, pairs, "0 read nil -> [3 4]", "0 read nil -> [1 2]");
    assert!(judged(&edn(pairs), Model::Register).unwrap().notes[0].contains("values of one object"));
    let forced = |independent| Options { independent: Some(independent), ..Model::Register.into() };
    let ambiguous = "0 write [1 2]; 0 write [3 4]; 0 read nil -> [1 2]";
    assert_eq!((verdict(ambiguous, Model::Register), verdict(ambiguous, forced(true))), (Fail, Pass));
    assert_eq!((verdict("0 read [1 nil]", Model::Register), verdict("0 read [1 nil]", forced(false))), (Pass, Fail));
    assert!(error("0 read [1 nil] -> [2 nil]", Model::Register).starts_with("2:1: expected the key `1`"));
    assert!(error("0 read [1 nil]; 0 write 3", Model::Register).starts_with("3:1: expected `:value [key value]`"));
}

#[test]
fn explanations_have_the_values_processes_and_lines_of_the_file() {
    let rows = "\"a\" write [:k -1]; \"a\" write [:k {:v 4000000000}] :time 7; :b read [:k nil] -> [:k -1] :time 5";
    insta::assert_snapshot!("explanation", judged(&edn(rows), with_initial(Model::Register, "\"none\"")).unwrap());
    let rows = "0 txn [[:append :x \"a\"]]; 1 txn [[:r :x nil]]; 1 txn [[:r :x nil]] -> [[:r :x [\"a\"]]]";
    let said = judged(&edn(rows), Model::ListAppend).unwrap().to_string();
    assert!(said.contains("process 0, line 1 to line 2: append \"a\" to :x"), "{said}");
    let long: String = (0..99).map(|n| format!("0 append :v{n};")).collect();
    let said = judged(&edn(&(long + "0 read nil")), Model::List).unwrap().to_string();
    assert!(said.contains(" ... ") && said.contains(":v98]") && !said.contains("400"), "{said}");
}

#[test]
fn an_option_that_does_not_apply_is_an_error() {
    let refused = |options: Options| matches!(judged("", options), Err(Error::Options { .. }));
    assert!(refused(Options::default()));
    assert!(refused(at_level(Model::Register, "serializable")) && refused(at_level(Model::Lock, "eventual")));
    assert!(refused(at_level(Model::Bank, "linearizable")) && refused(at_level(Model::ListAppend, "serialisable")));
    assert!(refused(with_initial(Model::Lock, "1")) && refused(with_initial(Model::Counter, ":a")));
    assert!(refused(Options { independent: Some(true), ..Model::Kv.into() }));
    assert!(refused(Options { allow_negative_balances: true, ..Model::Counter.into() }));
}

#[test]
fn a_model_of_ones_own_gets_the_operations() {
    let history = History::parse(&edn("0 ping 1 -> 2")).unwrap();
    let all = history.operations(|f, value| Ok(format!("{f} {value}")), |_, value| Ok(value.clone())).unwrap();
    assert_eq!((&*all[0].op, all[0].outcome.ret()), ("ping 1", Some(&Value::Int(2))));
    assert_eq!(history.place(all[0].invoked), "line 1");
}
