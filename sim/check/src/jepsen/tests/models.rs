//! Each model, with a history that it accepts and one that it rejects.

use super::*;

#[test]
fn register() {
    decides(Model::Register, "0 read nil; 0 write 1; 0 cas [1 :a]", "0 read nil -> :a", "0 read nil -> \"a\"");
    decides(Model::Register, "0 write 1", "0 read nil -> 1N", "0 read nil -> 1.0");
    decides(Model::Register, "0 write 1", "0 cas [2 3] -> false", "0 cas [1 3] -> false");
    decides(Model::Register, "0 read nil; 0 cas [nil 1]; 0 write nil", "0 read nil", "0 read nil -> 1");
    decides(beginning(Model::Register, "0"), "0 cas [:x [0 1]]", "0 read [:y nil] -> [:y 0]", "0 read [:y nil]");
}

#[test]
fn multi_register() {
    let read = |x, y| format!("1 txn [[:read :x nil] [:read :y nil]] -> [[:read :x {x}] [:read :y {y}]]");
    let open = "0 txn [[:write :x 1] [:write :y 1]]; 0 invoke txn [[:write :x 2] [:write :y 2]]";
    decides(Model::MultiRegister, open, &read(2, 2), &read(2, 1));
    for initial in ["0", "{:x 0, :y 0}"] {
        decides(beginning(Model::MultiRegister, initial), "0 txn [[:w :x 1] [:r :x 1]]", &read(1, 0), &read(0, 0));
    }
    // The search of all keys would try all subsets of the unknown writes.
    let unknown: String = (2..40).map(|n| format!("{n} invoke txn [[:w {n} 1]];")).collect();
    let stale = format!("{unknown} 0 txn [[:r :x nil] [:w :x 1] [:r :x 1] [:w :y 1]]; {}", read(1, 1));
    let small = Options { budget: 1_000, ..Model::MultiRegister.into() };
    decides(small, &stale, "0 txn [[:r :y 1] [:w :y nil]]; 0 txn [[:r :y nil]]", "0 txn [[:r :y nil] [:w :y 2]]");
    assert!(error("0 txn [[:w 1 1]] -> [[:w 1 2]]", Model::MultiRegister).starts_with("2:1: expected the reads"));
}

#[test]
fn kv_and_store() {
    decides(Model::Kv, "0 put \"a\" :key 1; 0 append \"b\" :key 1", "0 get nil :key \"1\"", "0 get nil :key 1");
    decides(Model::Kv, "0 put 1 :key :k", "0 get 1 :key :k", "0 get \"1\" :key :k");
    let before = r#"0 put "1" :key "a"; 0 cas [nil "2"] :key "b"; 0 delete nil :key "a" -> true"#;
    let scan = |found| format!(r#"0 scan {{:from "a", :to "c"}} -> {found}"#);
    decides(Model::Store, before, &scan(r#"[["b" "2"]]"#), &scan("[]"));
}

#[test]
fn counter() {
    let before = "0 add 3; 0 fetch-add -1 -> 3; 1 invoke add 5; 0 read nil -> 7";
    decides(Model::Counter, before, "0 read nil -> 7", "0 read nil -> 2");
    decides(beginning(Model::Counter, "-4"), "0 add 1", "0 read nil -> -3", "0 read nil -> 1");
    let eventual = at_level(Model::Counter, "eventual");
    decides(eventual.clone(), "0 add 3; 1 invoke add -5; 0 read nil -> 0", "0 read nil -> -2", "0 read nil -> 1");
    assert_eq!(verdict("0 add 3; 0 read nil :final? true -> 0; 1 read nil -> 3", eventual), Fail);
    decides(at_level(Model::Counter, "bounds"), "0 add 3; 1 invoke add -2", "0 read nil -> 1", "0 read nil -> 4");
    decides(at_level(Model::Counter, "bounds"), "0 add 3; 1 invoke add -2", "0 read nil -> 3", "0 read nil -> 2");
    decides(at_level(Model::Counter, "bounds"), "0 add 3", "0 fetch-add 1 -> 3", "0 fetch-add 1 -> 4");
    // The search alone would try all subsets.
    let unknown: String = (1..60).map(|n| format!("{n} invoke add {}; 0 add 1;", n * n)).collect();
    assert_eq!(verdict(&(unknown + "0 read nil -> 58"), Options { budget: 100, ..Model::Counter.into() }), Fail);
}

#[test]
fn set() {
    decides(
        Model::Set,
        "0 add :a; 0 add 2; 0 remove :a; 0 contains :a -> false",
        "0 read nil -> #{2}",
        "0 read nil -> [:a 2]",
    );
    decides(Model::Set, "0 add 1; 1 invoke add 2; 0 read nil -> [2 1]", "0 read nil -> #{1 2}", "0 read nil -> #{1}");
    decides(beginning(Model::Set, "#{1}"), "0 add 2", "0 read nil -> [1 2]", "0 read nil -> [1 2 2]");
    let stale = "0 add 1; 1 invoke add 2; 0 read nil -> #{2}";
    assert_eq!(verdict(stale, Model::Set), Fail);
    for wrong in ["#{1}", "#{2}", "#{1 2 3}"] {
        decides(at_level(Model::Set, "eventual"), stale, "0 read nil -> #{1 2}", &format!("0 read nil -> {wrong}"));
    }
}

#[test]
fn list_lock_and_log() {
    let list = "0 append 2; 0 insert [0 :c]; 0 pop nil -> 2";
    decides(beginning(Model::List, "[1]"), list, "0 read nil -> [:c 1]", "0 read nil -> [1 :c]");
    decides(Model::Lock, "0 acquire nil", "1 release nil", "1 acquire nil");
    decides(Model::Lock, "0 acquire \"n1\"; 1 try-acquire \"n2\" -> false", "0 release \"n1\"", "1 release \"n2\"");
    decides(Model::Log, "0 append :a -> 1; 0 append :b -> 2", "0 read nil -> 2", "0 read nil -> 1");
}

#[test]
fn queue() {
    let three = "0 dequeue nil; 0 enqueue :a; 0 enqueue 2; 0 enqueue 3";
    decides(Model::Queue, three, "0 dequeue nil -> :a", "0 dequeue nil -> 2");
    decides(beginning(Model::Queue, "[1]"), "0 enqueue 2", "0 drain nil -> [1 2]", "0 drain nil -> [2 1]");
    decides(Model::Queue, three, "0 drain nil -> #{3 2 :a}", "0 drain nil -> [:a 2]");
    decides(
        Model::Queue,
        &format!("{three}; 1 invoke drain nil; 0 drain nil -> [:a 3]"),
        "1 ok drain [2]",
        "1 ok drain []",
    );
    decides(Model::Queue, &format!("{three}; 1 invoke drain nil"), "0 dequeue nil", "0 dequeue nil -> 4");
    let eventual = at_level(Model::Queue, "eventual");
    for wrong in ["[3 2 2]", "[:a 2 3 4]"] {
        decides(eventual.clone(), three, "0 drain nil -> [3 2 :a 2]", &format!("0 drain nil -> {wrong}"));
    }
    decides(eventual.clone(), &format!("{three}; 1 invoke dequeue nil"), "0 drain nil -> [3 2]", "0 drain nil -> [3]");
    assert_eq!(verdict(three, eventual), Unknown);
}

#[test]
fn bank() {
    let before = "0 read nil -> {0 10, 1 0}; 0 transfer {:from 0, :to 1, :amount 3}";
    for wrong in ["{0 10, 1 3}", "{0 11, 1 -1}", "{0 10, 1 nil}"] {
        decides(Model::Bank, before, "0 read nil -> [7 3]", &format!("0 read nil -> {wrong}"));
    }
    let overdrawn = Options { allow_negative_balances: true, ..beginning(Model::Bank, "9") };
    decides(overdrawn, "0 transfer nil", "0 read nil -> {0 10, 1 -1}", "0 read nil -> {0 10, 1 0}");
    assert_eq!((verdict(before, Model::Bank), verdict("0 transfer nil", Model::Bank)), (Unknown, Unknown));
}

#[test]
fn transactions() {
    let skew = "0 invoke txn [[:r :y nil] [:append :x 1]]; 1 txn [[:r :x nil] [:append :y 1]]; \
                0 ok txn [[:r :y nil] [:append :x 1]]; 2 txn [[:r :x [1]] [:r :y [1]]]";
    let of = |rows, level| verdict(rows, at_level(Model::ListAppend, level));
    assert_eq!(
        ["strict-serializable", "PL-SI", "read-atomic", "update-serializable"].map(|level| of(skew, level)),
        [Fail, Pass, Pass, Unknown]
    );
    assert_eq!(of("0 txn [[:r 1 [1]]]", "read-atomic"), Fail);
    decides(
        beginning(Model::RwRegister, "0"),
        "0 txn [[:r :x 0] [:w :x -1]]",
        "0 txn [[:r :x -1]]",
        "0 txn [[:r :x 0]]",
    );
    let open = "1 invoke txn [[:w 1 2]]; 0 txn [[:w 1 1]]; 1 ok txn [[:w 1 2]]; 0 txn [[:r 1 1]]";
    let spent = judged(&edn(open), Options { budget: 0, ..Model::RwRegister.into() }).unwrap();
    assert_eq!((verdict(open, Model::RwRegister), spent.verdict), (Pass, Unknown));
    assert!(spent.explanation.starts_with("no violation found"), "{spent}");
    let twice = error("0 txn [[:append :x :a]]; 1 invoke txn [[:append :x :a]]", Model::ListAppend);
    assert_eq!(twice, "3:1: a second write of :a to key :x, after the one at line 2; each write needs a new value");
    assert!(error("0 txn [[:w 1 nil]]", Model::RwRegister).contains("not of the initial one"));
    assert!(error("0 txn [[:w 1 1]]", Model::ListAppend).contains("expected `[:append key value]`"));
    assert!(
        error("0 txn [[:append :x 1] [:scan [1 2] []]]", Model::ListAppend).contains("since the history has scans")
    );
}

#[test]
fn a_completion_that_contradicts_its_invocation_is_an_error() {
    for (model, rows) in [
        (Model::ListAppend, "0 txn [[:append 1 5]] -> []"),
        (Model::RwRegister, "0 txn [[:w 1 5]] -> [[:w 2 6]]"),
        (Model::Counter, "0 add 1 -> 5"),
        (Model::List, "0 append 1 -> 2"),
        (Model::Kv, "0 put 1 :key 1 -> 1 :key 2"),
        (Model::Kv, "0 put 1 :key 1 -> 2 :key 1"),
        (Model::Set, "0 add 1 -> false"),
        (Model::Lock, "0 acquire nil -> false"),
    ] {
        assert!(error(rows, model).starts_with("2:1: "), "{rows}");
    }
}

#[test]
fn an_eventual_level_needs_a_final_read() {
    for (model, empty) in [(Model::Set, "#{}"), (Model::Counter, "0")] {
        for rows in [
            format!("0 read nil -> {empty}; 0 add 1"),
            format!("0 add 1; 0 read nil -> {empty}; 0 invoke read nil :final? true; 0 fail read nil"),
        ] {
            assert_eq!(verdict(&rows, at_level(model, "eventual")), Unknown, "{rows}");
        }
    }
    assert_eq!(verdict("0 drain nil -> []; 0 enqueue 1", at_level(Model::Queue, "eventual")), Unknown);
}

#[test]
fn the_order_of_a_drain_is_checked_or_the_verdict_is_unknown() {
    let with = |during| format!("0 enqueue 1; 0 enqueue 2; 0 invoke drain nil; {during}; 0 ok drain [2 1]");
    assert_eq!(verdict(&with("1 invoke enqueue 3; 1 fail enqueue 3"), Model::Queue), Fail);
    assert_eq!(verdict(&with("1 invoke enqueue 3"), Model::Queue), Unknown);
}

#[test]
fn a_read_may_learn_its_key_from_the_result() {
    decides(Model::Register, "0 write [1 3]; 0 cas [1 [3 4]]", "0 read nil -> [1 4]", "0 read nil -> [1 3]");
}

#[test]
fn each_kind_of_violation_is_reported() {
    let eventual = |model| at_level(model, "eventual");
    let finals = "0 read nil :final? true -> 2; 0 read nil :final? true -> 0";
    let aborted = "0 invoke txn [[:w 1 1]]; 0 fail txn [[:w 1 1]]";
    for (options, rows, kinds) in [
        (eventual(Model::Set), "0 add 1; 0 read nil -> [1 1]; 0 read nil -> [2]", &["", "made-up", "lost"][..]),
        (eventual(Model::Counter), &format!("1 invoke add 2; 0 read nil -> 1; {finals}"), &["count", "diverged"]),
        (eventual(Model::Queue), "0 enqueue 1; 0 dequeue nil -> 2; 0 drain nil -> []", &["made-up", "lost"]),
        (beginning(Model::Bank, "[1 1]"), "0 read nil -> [1 2]; 0 read nil -> [3 -1]", &["", "made-up", "negative"]),
        (Model::Kafka.into(), "0 send 1 :key 1 -> 5; 0 poll {1 6} -> {1 [[4 2]]}", &["made-up", "nonmonotonic-poll"]),
        (
            Model::RwRegister.into(),
            &format!("{aborted}; 0 txn [[:r 1 1]]; 0 txn [[:r 1 2]]"),
            &["unwritten-value", "G1a"],
        ),
    ] {
        let judgement = judged(&edn(rows), options).unwrap();
        assert_eq!(Vec::from_iter(judgement.violations.iter().map(|it| &*it.about)), kinds, "{judgement}");
        let printed = judgement.to_string();
        assert!(judgement.violations.iter().all(|it| printed.contains(it.explanation.lines().last().unwrap())));
    }
}

#[test]
fn an_undecided_key_hides_no_violation_of_another() {
    let rows = "0 add 1 :key :a; 0 add 1 :key :b; 0 read nil :key :b -> []";
    let judgement = judged(&edn(rows), at_level(Model::Set, "eventual")).unwrap();
    assert!(judgement.verdict == Fail && judgement.to_string().contains("undecided: key :a"), "{judgement}");
}

#[test]
fn a_bank_has_known_accounts() {
    decides(
        beginning(Model::Bank, "{0 5, 1 5}"),
        "0 transfer nil",
        "0 read nil -> {0 9, 1 1}",
        "0 read nil -> {0 9, 7 1}",
    );
    assert_eq!(verdict("0 read nil -> {}; 0 read nil -> {}", Model::Bank), Unknown);
}

#[test]
fn versions_watches_and_dumps_are_checked_beside_the_model() {
    let writes = "9 watch {:revision 1}; 0 write 1 -> 1 :revision 5; 0 write 2 -> 2 :revision 6";
    let first = "{:value 1, :revision 5}";
    let second = "{:value 2, :revision 6}";
    let poll = |changes: &str| format!("9 poll nil -> [{changes}] :final? true");
    decides(Model::Register, writes, "0 read nil -> 2 :revision 6", "0 read nil -> 2 :revision 5");
    decides(Model::Register, writes, &poll(&format!("{first} {second}")), &poll(second));
    decides(Model::Register, writes, &format!("9 poll nil -> [{first}]"), &poll(first));
    decides(Model::Register, writes, "0 dump nil -> {:a [1 2], :b [2 1]}", "0 dump nil -> {:a [1 2], :b [1]}");
    assert!(error(&format!("{writes}; 0 write 2"), Model::Register).contains("expected a new value"));
    assert!(error("0 write 1; 0 poll nil -> []", Model::Register).contains("expected a `:watch`"));
}
