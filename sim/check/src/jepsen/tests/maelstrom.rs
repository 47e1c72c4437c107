//! The history of each of Maelstrom's workloads, in both files that Maelstrom stores.

use super::*;

/// The events with which each history begins. Here and below, `|` separates the process, the type, the function, the
/// value and any further fields.
const NEMESIS: &str = r#"
    :nemesis | info | start-partition | :majority
    :nemesis | info | start-partition | [:isolated {"n0" #{"n1"}, "n1" #{"n0"}}]
    :nemesis | info | stop-partition | nil
    :nemesis | info | stop-partition | :network-healed"#;

/// A workload with the events of a valid history, and a replacement that makes its last event invalid.
const WORKLOADS: [(&str, &str, [&str; 2]); 10] = [
    (
        "echo",
        r#"0 | invoke | echo | "hello 7"
           0 | ok | echo | {:type "echo_ok", :echo "hello 7", :msg_id 1, :in_reply_to 2}"#,
        ["hello 7", "hello 8"],
    ),
    (
        "unique-ids",
        r#"0 | invoke | generate | nil
           1 | invoke | generate | nil
           1 | info | generate | nil | :error :net-timeout
           0 | ok | generate | ["n0" 1]
           0 | invoke | generate | nil
           0 | ok | generate | ["n0" 2]"#,
        [" 2]", " 1]"],
    ),
    (
        "broadcast",
        "0 | invoke | broadcast | 0
         0 | ok | broadcast | 0
         1 | invoke | read | nil
         1 | ok | read | nil
         0 | invoke | read | nil | :final? true
         0 | ok | read | [0 0] | :final? true
         1 | invoke | read | nil | :final? true
         1 | ok | read | [0] | :final? true",
        ["[0]", "nil"],
    ),
    (
        "g-set",
        r#"0 | invoke | add | 0
           0 | ok | add | 0
           1 | invoke | read | nil
           1 | info | read | nil | :error "indeterminate", :exception {:trace [[a.B c "B.java" 1]]}
           0 | invoke | read | nil
           0 | ok | read | []
           3 | invoke | read | nil
           3 | ok | read | [0]"#,
        ["[0]", "[]"],
    ),
    (
        "g-counter",
        "0 | invoke | add | 3
         0 | ok | add | 3
         1 | invoke | read | nil
         1 | ok | read | 0
         1 | invoke | read | nil | :final? true
         1 | ok | read | 3 | :final? true",
        ["3", "0"],
    ),
    (
        "pn-counter",
        r#"0 | invoke | add | 3
           0 | ok | add | 3
           0 | invoke | add | -5
           0 | info | add | -5 | :error "indeterminate: timeout"
           1 | invoke | read | nil | :final? true
           1 | ok | read | -2 | :final? true"#,
        ["-2", "-5"],
    ),
    (
        "kafka",
        r#"0 | invoke | assign | ["9"]
           0 | ok | assign | ["9"]
           0 | invoke | poll | [[:poll]]
           0 | ok | poll | [[:poll {"9" nil}]]
           1 | invoke | send | [[:send "9" 1]]
           1 | ok | send | [[:send "9" [10 1]]]
           1 | invoke | send | [[:send "9" 2]]
           1 | info | send | [[:send "9" 2]] | :error :net-timeout
           0 | invoke | crash | nil
           0 | info | crash | nil
           2 | invoke | assign | ["9"] | :seek-to-beginning? true
           2 | ok | assign | ["9"] | :seek-to-beginning? true
           2 | invoke | poll | [[:poll]] | :poll-ms 1000
           2 | ok | poll | [[:poll {"9" [[10 1] [12 2]]}]] | :poll-ms 1000"#,
        ["[10 1] ", ""],
    ),
    (
        "lin-kv",
        r#"0 | invoke | read | [0 nil]
           0 | fail | read | [0 nil] | :error [:key-does-not-exist "not found"]
           0 | invoke | write | [0 3]
           0 | ok | write | [0 3]
           1 | invoke | cas | [0 [3 4]]
           1 | ok | cas | [0 [3 4]]
           0 | invoke | read | [0 nil]
           0 | ok | read | [0 4]"#,
        ["[0 4]", "[0 3]"],
    ),
    (
        "txn-list-append",
        "0 | invoke | txn | [[:r 9 nil] [:append 9 1]]
         0 | ok | txn | [[:r 9 nil] [:append 9 1]]
         1 | invoke | txn | [[:r 9 nil]]
         1 | ok | txn | [[:r 9 [1]]]",
        ["[1]", "nil"],
    ),
    (
        "txn-rw-register",
        r#"0 | invoke | txn | [[:w 9 1]]
           0 | ok | txn | [[:w 9 1]]
           0 | invoke | txn | [[:w 9 2]]
           0 | fail | txn | [[:w 9 2]] | :error [:txn-conflict "try again"]
           1 | invoke | txn | [[:r 9 nil]]
           1 | ok | txn | [[:r 9 1]]"#,
        ["9 1", "9 2"],
    ),
];

/// The files `history.edn` and `history.txt`. The latter has no further field but the error.
fn files(events: &str) -> [String; 2] {
    let mut edn = String::new();
    let mut table = String::new();
    for (index, event) in NEMESIS.lines().skip(1).chain(events.lines()).enumerate() {
        let columns = Vec::from_iter(event.split('|').map(str::trim));
        let [process, kind, f, value] = columns[..4] else { unreachable!() };
        let rest = columns.get(4).copied().unwrap_or_default();
        edn += &format!(
            "{{:index {index}, :time {index}, :type :{kind}, :process {process}, :f :{f}, :value {value}, {rest}}}\n"
        );
        let error = rest.strip_prefix(":error ").map(|error| format!("\t{error}")).unwrap_or_default();
        table += &format!("{process}\t:{kind}\t:{f}\t{value}{error}\n");
    }
    [edn, table]
}

/// The verdicts on both files, as `dst check-history --model WORKLOAD` gives them.
fn verdicts(workload: &str, events: &str) -> [Validity; 2] {
    files(events).map(|text| {
        let history = History::parse(&text).unwrap();
        let mut judgement = history.check(&Model::named(workload).expect(workload).into()).unwrap();
        history.require_progress(&mut judgement);
        judgement.verdict
    })
}

#[test]
fn each_workload_has_a_history_that_passes_and_one_that_fails() {
    for (workload, valid, [right, wrong]) in WORKLOADS {
        assert_eq!(verdicts(workload, valid), [Pass; 2], "{workload}");
        let (before, last) = valid.rsplit_once('\n').unwrap();
        let invalid = format!("{before}\n{}", last.replace(right, wrong));
        assert_eq!(verdicts(workload, &invalid), [Fail; 2], "{workload}");
    }
}

#[test]
fn crashes_of_kafka_clients_need_not_succeed() {
    let crashes = (10..40).map(|process| format!("\n{process} | invoke | crash | nil\n{process} | info | crash | nil"));
    let (_, valid, _) = WORKLOADS.into_iter().find(|(workload, ..)| *workload == "kafka").unwrap();
    assert_eq!(verdicts("kafka", &(valid.to_owned() + &crashes.collect::<String>())), [Pass; 2]);
    assert_eq!(verdicts("kafka", "0 | invoke | assign | [1]\n0 | ok | assign | [1]"), [Unknown; 2]);
}

#[test]
fn the_history_of_another_workload_is_an_error() {
    for model in [Model::Echo, Model::UniqueIds, Model::GSet, Model::PnCounter, Model::Kafka] {
        assert!(error("0 write 1", model).contains("found `:write`"), "{model}");
    }
}
