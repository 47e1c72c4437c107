//! Explanations show keys and values as the history has them, whatever the checkers use in their place.

use super::*;

/// The first code of the legend, which therefore has a code of its own as a value.
const CODE: &str = "4000000000";

#[track_caller]
fn explanation(rows: &str, options: impl Into<Options>) -> String {
    let judgement = judged(&edn(rows), options).unwrap();
    assert_eq!(judgement.verdict, Fail, "{judgement}");
    judgement.to_string()
}

#[test]
fn each_check_shows_values_and_no_codes() {
    let eventual = |model| at_level(model, "eventual");
    let rows: [(Options, &str); _] = [
        (Model::Register.into(), "0 write :a; 0 cas [:a :b]; 0 read nil -> :a"),
        (Model::MultiRegister.into(), "0 txn [[:w :k :a]]; 0 txn [[:w :k :b]]; 0 txn [[:r :k :a]]"),
        (Model::Set.into(), "0 add :b; 0 add :a; 0 read nil -> [:b]"),
        (Model::Set.into(), "0 add :a; 0 remove :a; 0 contains :a -> true"),
        (Model::Set.into(), "0 add :a; 0 read nil -> [:a :a]"),
        (eventual(Model::Set), "0 add :a; 0 read nil -> []"),
        (eventual(Model::Set), "0 add :b; 0 read nil -> [:a :b]"),
        (Model::List.into(), "0 append :a; 0 insert [0 :b]; 0 read nil -> [:a :b]"),
        (Model::Queue.into(), "0 enqueue :b; 0 enqueue :a; 0 dequeue nil -> :a"),
        (eventual(Model::Queue), "0 enqueue :a; 0 drain nil -> []"),
        (eventual(Model::Queue), "0 dequeue nil -> :a"),
        (at_level(Model::Queue, "strict"), "0 enqueue :a; 0 dequeue nil -> :a; 0 ack :a; 0 dequeue nil -> :a"),
        (
            at_level(Model::Queue, "ordered"),
            "0 enqueue :a; 0 enqueue :b; 0 dequeue nil -> :b; 0 ack :b; 0 drain nil -> []",
        ),
        (Model::Lock.into(), "0 acquire :a; 1 release :b"),
        (Model::ListAppend.into(), "0 txn [[:append :k :a]]; 1 txn [[:r :k []]]"),
        (Model::ListAppend.into(), "0 txn [[:r :k [:a]]]"),
        (Model::RwRegister.into(), "0 txn [[:w :k :a]]; 0 txn [[:r :k :a] [:w :k :b]]; 0 txn [[:r :k :a]]"),
        (Model::Kafka.into(), "0 poll {:k 0} -> {:k [[0 :a]]}"),
        (
            Model::Kafka.into(),
            "0 send [[:send :k :a]] -> [[:send :k [0 :a]]]; 0 send [[:send :k :b]] -> [[:send :k [0 :b]]]",
        ),
    ];
    for (options, rows) in rows {
        let text = explanation(rows, options);
        assert!(text.contains(":a") && !text.contains("40000000"), "{text}");
    }
}

#[test]
fn a_number_that_is_no_value_is_not_taken_for_a_code() {
    let key = format!("0 send :a, :key \"{CODE}\" -> 0; 0 send :b, :key \"{CODE}\" -> 0");
    assert!(explanation(&key, Model::Kafka).contains(&format!("key {CODE}: ")));
    let offset = format!("0 send :a, :key 1 -> {CODE}; 0 send :b, :key 1 -> {CODE}");
    assert!(explanation(&offset, Model::Kafka).contains(&format!("offset {CODE} ")));
    let process = format!("{CODE} write :a; {CODE} read nil -> :b");
    assert!(explanation(&process, Model::Register).contains(&format!("process {CODE} write(:a)")));
    let index = format!("0 append :a; 0 insert [{CODE} :b]; 0 read nil -> []");
    assert!(explanation(&index, Model::List).contains(&format!("insert({CODE}, :b)")));
    let scanned = format!("0 txn [[:append {CODE} :a]]; 0 txn [[:scan [0 5000000000] []]]");
    assert!(explanation(&scanned, Model::ListAppend).contains(&format!("append :a to {CODE}")));
}

#[test]
fn a_value_may_look_like_a_code() {
    let rows = format!("0 write :a; 0 write {CODE}; 0 read nil -> \"{CODE}\"");
    let text = explanation(&rows, Model::Register);
    assert!(text.contains(&format!("write({CODE})")) && text.contains(&format!("read() -> \"{CODE}\"")), "{text}");
}

#[test]
fn an_anomaly_mentions_its_key_and_not_the_code() {
    let judgement = judged(&edn("0 txn [[:r \"k\" [:a]]]"), Model::ListAppend).unwrap();
    assert_eq!(judgement.violations[0].mentions.keys, ["k"]);
}
