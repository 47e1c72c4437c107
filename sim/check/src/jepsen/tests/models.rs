//! Tests each model with histories that it must accept and histories that it must reject.
//!
//! The histories use the notation of [`edn`]: in `0 write 1; 1 read nil -> 1`, process 0 writes 1, and then process 1
//! reads 1. An `invoke` without a completion has an unknown outcome. [`assert_pass_and_fail`] takes the beginning of a
//! history, a legal end, and an illegal end.

use super::*;

#[test]
fn a_register_returns_exactly_the_last_value() {
    assert_pass_and_fail(
        Model::Register,
        "0 read nil; 0 write 1; 0 cas [1 :a]",
        "0 read nil -> :a",
        "0 read nil -> \"a\"",
    );
    assert_pass_and_fail(Model::Register, "0 write 1", "0 read nil -> 1N", "0 read nil -> 1.0");
    assert_pass_and_fail(Model::Register, "0 write 1", "0 cas [2 3] -> false", "0 cas [1 3] -> false");

    // `nil` can be written and expected like any other value.
    assert_pass_and_fail(Model::Register, "0 read nil; 0 cas [nil 1]; 0 write nil", "0 read nil", "0 read nil -> 1");

    // The initial value applies to each independent key.
    assert_pass_and_fail(
        with_initial(Model::Register, "0"),
        "0 cas [:x [0 1]]",
        "0 read [:y nil] -> [:y 0]",
        "0 read [:y nil]",
    );
}

/// Process 1 reads these values from the registers `:x` and `:y`.
fn read_both(x: i64, y: i64) -> String {
    format!("1 txn [[:read :x nil] [:read :y nil]] -> [[:read :x {x}] [:read :y {y}]]")
}

#[test]
fn several_registers_are_read_and_written_atomically() {
    let open = "0 txn [[:write :x 1] [:write :y 1]]; 0 invoke txn [[:write :x 2] [:write :y 2]]";
    assert_pass_and_fail(Model::MultiRegister, open, &read_both(2, 2), &read_both(2, 1));
    for initial in ["0", "{:x 0, :y 0}"] {
        assert_pass_and_fail(
            with_initial(Model::MultiRegister, initial),
            "0 txn [[:w :x 1] [:r :x 1]]",
            &read_both(1, 0),
            &read_both(0, 0),
        );
    }
}

#[test]
fn a_stale_register_is_found_despite_many_unknown_writes_of_others() {
    // The search of all keys would try all subsets of the unknown writes.
    let unknown: String = (2..40).map(|n| format!("{n} invoke txn [[:w {n} 1]];")).collect();
    let stale = format!("{unknown} 0 txn [[:r :x nil] [:w :x 1] [:r :x 1] [:w :y 1]]; {}", read_both(1, 1));
    let small = Options { budget: 1_000, ..Model::MultiRegister.into() };
    assert_pass_and_fail(
        small,
        &stale,
        "0 txn [[:r :y 1] [:w :y nil]]; 0 txn [[:r :y nil]]",
        "0 txn [[:r :y nil] [:w :y 2]]",
    );
}

#[test]
fn the_writes_of_several_registers_must_match_their_invocation() {
    assert!(error("0 txn [[:w 1 1]] -> [[:w 1 2]]", Model::MultiRegister).starts_with("2:1: expected the reads"));
}

#[test]
fn a_kv_distinguishes_numbers_from_strings() {
    assert_pass_and_fail(
        Model::Kv,
        "0 put \"a\" :key 1; 0 append \"b\" :key 1",
        "0 get nil :key \"1\"",
        "0 get nil :key 1",
    );
    assert_pass_and_fail(Model::Kv, "0 put 1 :key :k", "0 get 1 :key :k", "0 get \"1\" :key :k");
}

#[test]
fn a_scan_shows_the_current_keys_of_a_store() {
    let before = r#"0 put "1" :key "a"; 0 cas [nil "2"] :key "b"; 0 delete nil :key "a" -> true"#;
    let scan = |found| format!(r#"0 scan {{:from "a", :to "c"}} -> {found}"#);
    assert_pass_and_fail(Model::Store, before, &scan(r#"[["b" "2"]]"#), &scan("[]"));
}

#[test]
fn a_linearizable_counter_returns_the_current_sum() {
    let before = "0 add 3; 0 fetch-add -1 -> 3; 1 invoke add 5; 0 read nil -> 7";
    assert_pass_and_fail(Model::Counter, before, "0 read nil -> 7", "0 read nil -> 2");
    assert_pass_and_fail(with_initial(Model::Counter, "-4"), "0 add 1", "0 read nil -> -3", "0 read nil -> 1");
}

#[test]
fn an_eventual_counter_may_be_stale_except_in_final_reads() {
    let eventual = at_level(Model::Counter, "eventual");
    assert_pass_and_fail(
        eventual.clone(),
        "0 add 3; 1 invoke add -5; 0 read nil -> 0",
        "0 read nil -> -2",
        "0 read nil -> 1",
    );
    assert_eq!(verdict("0 add 3; 0 read nil :final? true -> 0; 1 read nil -> 3", eventual), Fail);
}

#[test]
fn a_bounded_counter_returns_a_possible_sum() {
    assert_pass_and_fail(
        at_level(Model::Counter, "bounds"),
        "0 add 3; 1 invoke add -2",
        "0 read nil -> 1",
        "0 read nil -> 4",
    );
    assert_pass_and_fail(
        at_level(Model::Counter, "bounds"),
        "0 add 3; 1 invoke add -2",
        "0 read nil -> 3",
        "0 read nil -> 2",
    );
    assert_pass_and_fail(at_level(Model::Counter, "bounds"), "0 add 3", "0 fetch-add 1 -> 3", "0 fetch-add 1 -> 4");
}

#[test]
fn a_low_count_is_found_despite_many_unknown_additions() {
    // The search alone would try all subsets.
    let unknown: String = (1..60).map(|n| format!("{n} invoke add {}; 0 add 1;", n * n)).collect();
    assert_eq!(verdict(&(unknown + "0 read nil -> 58"), Options { budget: 100, ..Model::Counter.into() }), Fail);
}

#[test]
fn a_linearizable_set_returns_each_current_element_once() {
    assert_pass_and_fail(
        Model::Set,
        "0 add :a; 0 add 2; 0 remove :a; 0 contains :a -> false",
        "0 read nil -> #{2}",
        "0 read nil -> [:a 2]",
    );
    assert_pass_and_fail(
        Model::Set,
        "0 add 1; 1 invoke add 2; 0 read nil -> [2 1]",
        "0 read nil -> #{1 2}",
        "0 read nil -> #{1}",
    );
    assert_pass_and_fail(with_initial(Model::Set, "#{1}"), "0 add 2", "0 read nil -> [1 2]", "0 read nil -> [1 2 2]");
}

#[test]
fn an_eventual_set_may_be_stale_except_in_final_reads() {
    let stale = "0 add 1; 1 invoke add 2; 0 read nil -> #{2}";
    assert_eq!(verdict(stale, Model::Set), Fail);
    for wrong in ["#{1}", "#{2}", "#{1 2 3}"] {
        assert_pass_and_fail(
            at_level(Model::Set, "eventual"),
            stale,
            "0 read nil -> #{1 2}",
            &format!("0 read nil -> {wrong}"),
        );
    }
}

#[test]
fn a_list_keeps_the_order_of_its_elements() {
    let list = "0 append 2; 0 insert [0 :c]; 0 pop nil -> 2";
    assert_pass_and_fail(with_initial(Model::List, "[1]"), list, "0 read nil -> [:c 1]", "0 read nil -> [1 :c]");
}

#[test]
fn a_lock_has_one_owner_at_a_time() {
    assert_pass_and_fail(Model::Lock, "0 acquire nil", "1 release nil", "1 acquire nil");
    assert_pass_and_fail(
        Model::Lock,
        "0 acquire \"n1\"; 1 try-acquire \"n2\" -> false",
        "0 release \"n1\"",
        "1 release \"n2\"",
    );
}

#[test]
fn a_read_of_a_log_returns_the_last_index() {
    assert_pass_and_fail(Model::Log, "0 append :a -> 1; 0 append :b -> 2", "0 read nil -> 2", "0 read nil -> 1");
}

#[test]
fn a_linearizable_queue_is_first_in_first_out() {
    let three = "0 dequeue nil; 0 enqueue :a; 0 enqueue 2; 0 enqueue 3";
    assert_pass_and_fail(Model::Queue, three, "0 dequeue nil -> :a", "0 dequeue nil -> 2");
    assert_pass_and_fail(
        with_initial(Model::Queue, "[1]"),
        "0 enqueue 2",
        "0 drain nil -> [1 2]",
        "0 drain nil -> [2 1]",
    );
    assert_pass_and_fail(Model::Queue, three, "0 drain nil -> #{3 2 :a}", "0 drain nil -> [:a 2]");

    // A concurrent or unknown drain may take some of the elements.
    assert_pass_and_fail(
        Model::Queue,
        &format!("{three}; 1 invoke drain nil; 0 drain nil -> [:a 3]"),
        "1 ok drain [2]",
        "1 ok drain []",
    );
    assert_pass_and_fail(Model::Queue, &format!("{three}; 1 invoke drain nil"), "0 dequeue nil", "0 dequeue nil -> 4");
}

#[test]
fn an_eventual_queue_may_reorder_and_repeat_but_not_lose_or_invent() {
    let three = "0 dequeue nil; 0 enqueue :a; 0 enqueue 2; 0 enqueue 3";
    let eventual = at_level(Model::Queue, "eventual");
    for wrong in ["[3 2 2]", "[:a 2 3 4]"] {
        assert_pass_and_fail(eventual.clone(), three, "0 drain nil -> [3 2 :a 2]", &format!("0 drain nil -> {wrong}"));
    }

    // An unknown dequeue excuses one missing element.
    assert_pass_and_fail(
        eventual.clone(),
        &format!("{three}; 1 invoke dequeue nil"),
        "0 drain nil -> [3 2]",
        "0 drain nil -> [3]",
    );

    // Without a drain, losses cannot be seen.
    assert_eq!(verdict(three, eventual), Unknown);
}

#[test]
fn a_bank_keeps_its_total_and_has_no_overdrafts() {
    let before = "0 read nil -> {0 10, 1 0}; 0 transfer {:from 0, :to 1, :amount 3}";
    for wrong in ["{0 10, 1 3}", "{0 11, 1 -1}", "{0 10, 1 nil}"] {
        assert_pass_and_fail(Model::Bank, before, "0 read nil -> [7 3]", &format!("0 read nil -> {wrong}"));
    }

    // With overdrafts, only the total counts.
    let overdrawn = Options { allow_negative_balances: true, ..with_initial(Model::Bank, "9") };
    assert_pass_and_fail(overdrawn, "0 transfer nil", "0 read nil -> {0 10, 1 -1}", "0 read nil -> {0 10, 1 0}");

    // Without an initial total, it takes two reads to compare anything.
    assert_eq!(verdict(before, Model::Bank), Unknown);
    assert_eq!(verdict("0 transfer nil", Model::Bank), Unknown);
}

#[test]
fn the_verdict_on_write_skew_depends_on_the_level() {
    let skew = "0 invoke txn [[:r :y nil] [:append :x 1]]; 1 txn [[:r :x nil] [:append :y 1]]; \
                0 ok txn [[:r :y nil] [:append :x 1]]; 2 txn [[:r :x [1]] [:r :y [1]]]";
    for (level, expected) in
        [("strict-serializable", Fail), ("PL-SI", Pass), ("read-atomic", Pass), ("update-serializable", Unknown)]
    {
        assert_eq!(verdict(skew, at_level(Model::ListAppend, level)), expected, "{level}");
    }
}

#[test]
fn a_level_without_an_exact_check_fails_with_a_weaker_one() {
    assert_eq!(verdict("0 txn [[:r 1 [1]]]", at_level(Model::ListAppend, "read-atomic")), Fail);
}

#[test]
fn transactions_read_the_initial_value_until_it_is_overwritten() {
    assert_pass_and_fail(
        with_initial(Model::RwRegister, "0"),
        "0 txn [[:r :x 0] [:w :x -1]]",
        "0 txn [[:r :x -1]]",
        "0 txn [[:r :x 0]]",
    );
}

#[test]
fn an_exhausted_search_for_a_version_order_is_unknown() {
    let open = "1 invoke txn [[:w 1 2]]; 0 txn [[:w 1 1]]; 1 ok txn [[:w 1 2]]; 0 txn [[:r 1 1]]";
    let spent = judged(&edn(open), Options { budget: 0, ..Model::RwRegister.into() }).unwrap();
    assert_eq!((verdict(open, Model::RwRegister), spent.verdict), (Pass, Unknown));
    assert!(spent.explanation.starts_with("no violation found"), "{spent}");
}

#[test]
fn malformed_transactions_are_errors() {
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
    assert_pass_and_fail(
        Model::Register,
        "0 write [1 3]; 0 cas [1 [3 4]]",
        "0 read nil -> [1 4]",
        "0 read nil -> [1 3]",
    );
}

#[test]
fn each_kind_of_violation_is_reported() {
    let set = "0 add 1; 0 read nil -> [1 1]; 0 read nil -> [2]";
    assert_kinds(set, at_level(Model::Set, "eventual"), &["", "made-up", "lost"]);

    let counter = "1 invoke add 2; 0 read nil -> 1; 0 read nil :final? true -> 2; 0 read nil :final? true -> 0";
    assert_kinds(counter, at_level(Model::Counter, "eventual"), &["count", "diverged"]);

    let queue = "0 enqueue 1; 0 dequeue nil -> 2; 0 drain nil -> []";
    assert_kinds(queue, at_level(Model::Queue, "eventual"), &["made-up", "lost"]);

    let bank = "0 read nil -> [1 2]; 0 read nil -> [3 -1]";
    assert_kinds(bank, with_initial(Model::Bank, "[1 1]"), &["", "made-up", "negative"]);

    let kafka = "0 send 1 :key 1 -> 5; 0 poll {1 6} -> {1 [[4 2]]}";
    assert_kinds(kafka, Model::Kafka.into(), &["made-up", "nonmonotonic-poll"]);

    let registers = "0 invoke txn [[:w 1 1]]; 0 fail txn [[:w 1 1]]; 0 txn [[:r 1 1]]; 0 txn [[:r 1 2]]";
    assert_kinds(registers, Model::RwRegister.into(), &["unwritten-value", "G1a"]);
}

/// Asserts that a history has exactly these kinds of violation, and that its judgement prints them all.
#[track_caller]
fn assert_kinds(rows: &str, options: Options, expected: &[&str]) {
    let judgement = judged(&edn(rows), options).unwrap();
    let printed = judgement.to_string();
    let kinds = Vec::from_iter(judgement.violations.iter().map(|violation| violation.about.as_str()));
    assert_eq!(kinds, expected, "{printed}");
    for violation in judgement.violations {
        assert!(printed.contains(violation.explanation.lines().last().unwrap()));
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
    assert_pass_and_fail(
        with_initial(Model::Bank, "{0 5, 1 5}"),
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
    assert_pass_and_fail(Model::Register, writes, "0 read nil -> 2 :revision 6", "0 read nil -> 2 :revision 5");
    assert_pass_and_fail(Model::Register, writes, &poll(&format!("{first} {second}")), &poll(second));
    assert_pass_and_fail(Model::Register, writes, &format!("9 poll nil -> [{first}]"), &poll(first));
    assert_pass_and_fail(
        Model::Register,
        writes,
        "0 dump nil -> {:a [1 2], :b [2 1]}",
        "0 dump nil -> {:a [1 2], :b [1]}",
    );
    assert!(error(&format!("{writes}; 0 write 2"), Model::Register).contains("expected a new value"));
    assert!(error("0 write 1; 0 poll nil -> []", Model::Register).contains("expected a `:watch`"));
}
