//! `dst check-history`

use std::fs;

use tools::Exit;

use super::dst;

/// Runs the command on a file with this text.
fn judged(text: &str, flags: &str, exit: Exit) -> String {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("history.edn");
    fs::write(&file, text).unwrap();
    let done = dst(&format!("check-history {} {flags}", file.display()));
    let done = done.expect(exit);
    format!("{}{}", done.out, done.err).replace(&file.display().to_string(), "history.edn")
}

const WRITE_SKEW: &str = "\
{:process 0, :type :invoke, :f :txn, :value [[:r 1 nil] [:append 2 7]], :time 10}
{:process 1, :type :invoke, :f :txn, :value [[:r 2 nil] [:append 1 8]], :time 11}
{:process :nemesis, :type :info, :f :kill, :value nil, :time 12}
{:process 0, :type :ok, :f :txn, :value [[:r 1 []] [:append 2 7]], :time 20}
{:process 1, :type :ok, :f :txn, :value [[:r 2 []] [:append 1 8]], :time 21}
";

#[test]
fn transactions_are_judged_by_the_level_that_is_asked_for() {
    let skewed = judged(WRITE_SKEW, "--model list-append", Exit::BugFound);
    insta::assert_snapshot!(skewed);
    judged(WRITE_SKEW, "--model list-append --level strong-snapshot-isolation", Exit::Passed);
    let wrong = judged(WRITE_SKEW, "--model list-append --level serialisable", Exit::BadInput);
    assert!(wrong.contains("unknown isolation level `serialisable`"), "{wrong}");
}

#[test]
fn registers_and_keys_are_judged_by_the_order_in_real_time() {
    let read = |value: &str| {
        format!(
            "[{{:process 0, :type :invoke, :f :write, :value 1}} {{:process 0, :type :ok, :f :write, :value 1}}
              {{:process 1, :type :invoke, :f :read, :value nil}} {{:process 1, :type :ok, :f :read, :value {value}}}]"
        )
    };
    judged(&read("1"), "--model register", Exit::Passed);
    judged(&read("nil"), "--model register", Exit::BugFound);
    let kv = |value: &str| {
        format!(
            "{{:process 0, :type :invoke, :f :append, :key \"k\", :value \"a\"}}
             {{:process 0, :type :info, :f :append, :key \"k\", :value \"a\"}}
             {{:process 1, :type :invoke, :f :get, :key \"k\", :value nil}}
             {{:process 1, :type :ok, :f :get, :key \"k\", :value \"{value}\"}}"
        )
    };
    judged(&kv("a"), "--model kv", Exit::Passed);
    judged(&kv(""), "--model kv", Exit::Passed);
    judged(&kv("b"), "--model kv", Exit::BugFound);
}

#[test]
fn each_model_is_checked_alone_and_for_each_key() {
    for (model, first, (f, value)) in [
        ("register", "write", ("read", "nil")),
        ("counter", "add", ("read", "0")),
        ("set", "add", ("read", "#{}")),
        ("list", "append", ("read", "[]")),
        ("queue", "enqueue", ("dequeue", "nil")),
        ("lock", "acquire", ("acquire", "2")),
    ] {
        let call = |f: &str, value: &str| {
            let event = |kind| format!("{{:process 0, :type :{kind}, :f :{f}, :value {value}}}\n");
            event("invoke") + &event("ok")
        };
        // The second call finds the initial state, although the first one has changed it.
        let flags = format!("--model {model}");
        judged(&call(f, value), &flags, Exit::Passed);
        let explained = judged(&(call(first, "1") + &call(f, value)), &flags, Exit::BugFound);
        assert!(explained.starts_with(&format!("2 operations\n{model}: ")), "{explained}");
        let on = |key: &str| call(first, "[:x 1]") + &call(f, &format!("[{key} {value}]"));
        judged(&on(":y"), &format!("{flags} --independent"), Exit::Passed);
        judged(&on(":x"), &format!("{flags} --independent"), Exit::BugFound);
    }
    judged("", "--model kv --independent", Exit::BadInput);
}

#[test]
fn mistakes_are_shown_with_their_line() {
    let missing = judged("{:process 0, :type :ok, :value []}", "--model list-append", Exit::BadInput);
    assert!(missing.contains("history.edn:1:1: a completion without an invocation"), "{missing}");
    let open = judged("{:process 0\n", "--model list-append", Exit::BadInput);
    assert!(open.contains("history.edn:"), "{open}");
    let other = "\n{:process 0, :type :invoke, :value [[:push 1 2]]}";
    let other = judged(other, "--model list-append", Exit::BadInput);
    assert!(other.contains("history.edn:2:1: unknown access"), "{other}");
}

/// What a run writes for other checkers is what this one reads.
#[test]
fn an_exported_history_is_judged() {
    let folder = tempfile::tempdir().unwrap();
    let (lines, edn) = (folder.path().join("run.jsonl"), folder.path().join("run.edn"));
    let line = |process: u32, input: &str, output: &str, from: u64, to: u64| {
        serde_json::json!({
            "process": process, "node": format!("client-{process}"), "kind": "transaction", "input": input,
            "outcome": "ok", "output": output, "invoked_ns": from, "ended_ns": to,
        })
        .to_string()
    };
    let append = "[[\"append\", 3, 1]]";
    for (input, output, written) in [
        ("[[\"r\", 3, None]]", "[[\"r\", 3, Some([])]]", ":value [[:r 3 []]]"),
        ("[[\"scan\", [3, 5], None]]", "[[\"scan\", [3, 5], Some([])]]", ":value [[:scan [3 5] []]]"),
    ] {
        let stale = line(1, input, output, 20, 30);
        let newest = "[[\"scan\", [1, 9], Some([(3, [1])])]]";
        let newest = line(2, "[[\"scan\", [1, 9], None]]", newest, 40, 50);
        fs::write(&lines, format!("{}\n{stale}\n{newest}\n", line(0, append, append, 0, 10))).unwrap();
        dst(&format!("export {} --history {} --force", lines.display(), edn.display())).expect(Exit::Passed);
        assert!(fs::read_to_string(&edn).unwrap().contains(written));
        let judged = dst(&format!("check-history {} --model list-append", edn.display())).expect(Exit::BugFound);
        assert!(judged.out.starts_with("3 transactions\n\nG-single"), "{}", judged.out);
    }
}
