//! Histories of `jepsen.tests.kafka`.

use proptest::prelude::*;

use super::*;

/// Process 0 sends 1, 2 and 3 to the offsets 10, 12 and 14 of the key 5.
const SENT: &str = "0 send [[:send 5 1] [:send 5 2]] -> [[:send 5 [10 1]] [:send 5 [12 2]]]; \
                    0 send [[:send 5 3]] -> [[:send 5 [14 3]]]";

/// Process 9 polls all three.
const SEEN: &str = "9 poll [[:poll]] -> [[:poll {5 [[10 1] [12 2] [14 3]]}]]";

/// The kinds of violation in a history, after checking that it is decided.
#[track_caller]
fn anomalies(rows: &str) -> Vec<String> {
    let judgement = judged(&edn(rows), Model::Kafka).unwrap();
    assert_ne!(judgement.verdict, Unknown, "{judgement}");
    judgement.violations.iter().map(|violation| violation.about.clone()).collect()
}

/// Asserts the anomalies that these rows have after [`SENT`] and [`SEEN`].
#[track_caller]
fn assert_anomalies(rows: &str, expected: &[&str]) {
    assert_eq!(anomalies(&format!("{SENT}; {SEEN}; {rows}")), expected);
}

/// A poll of process 1 that returns these messages of the key 5.
fn poll(messages: &str) -> String {
    format!("1 poll [[:poll]] -> [[:poll {{5 [{messages}]}}]]")
}

#[test]
fn a_consumer_continues_where_it_was() {
    let after_first = |between: &str, messages| format!("{}; {between}; {}", poll("[10 1]"), poll(messages));
    assert_anomalies(&after_first(&poll(""), "[12 2]"), &[]);
    assert_anomalies(&after_first(&poll(""), "[14 3]"), &["poll-skip"]);
    assert_anomalies(&after_first(&poll(""), "[10 1]"), &["nonmonotonic-poll"]);
    // A key keeps its position for as long as it stays assigned.
    assert_anomalies(&after_first("1 assign [5 6]", "[14 3]"), &["poll-skip"]);
    assert_anomalies(&after_first("1 invoke assign [6]; 1 fail assign [6]", "[14 3]"), &["poll-skip"]);
    assert_anomalies(&after_first("1 assign [6]; 1 assign [5]", "[14 3]"), &[]);
    assert_anomalies(&after_first("1 assign [5], :seek-to-beginning? true", "[10 1]"), &[]);
    assert_anomalies(&after_first("1 invoke crash nil; 1 info crash nil", "[10 1]"), &[]);
    // An aborted transaction does not move the consumer.
    let aborted = "1 invoke txn [[:poll]]; 1 fail txn [[:poll {5 [[12 2]]}]]";
    assert_anomalies(&after_first(aborted, "[12 2]"), &[]);
    // A group may rebalance at any time.
    assert_anomalies(&after_first("2 subscribe [5]", "[14 3]"), &[]);
}

#[test]
fn the_polls_of_one_operation_are_in_order_unless_its_key_was_rebalanced() {
    let polls = |second: &str| format!("1 subscribe [5]; 1 poll [[:poll] [:poll]] -> [[:poll {{5 [[10 1]]}}] {second}");
    assert_anomalies(&polls("[:poll {5 [[12 2]]}]]"), &[]);
    assert_anomalies(&polls("[:poll {5 [[14 3]]}]]"), &["int-poll-skip"]);
    assert_anomalies(&polls("[:poll {5 [[10 1]]}]]"), &["int-nonmonotonic-poll"]);
    assert_anomalies(&polls("[:poll {5 [[10 1]]}]], :rebalance-log [{:type :revoked, :keys [5]}]"), &[]);
}

#[test]
fn the_offsets_of_one_sender_ascend() {
    let seen = "8 poll [[:poll]] -> [[:poll {6 [[0 1] [1 2]]}]]";
    let separate = |process| {
        format!("1 send [[:send 6 2]] -> [[:send 6 [1 2]]]; {process} send [[:send 6 1]] -> [[:send 6 [0 1]]]; {seen}")
    };
    assert_eq!(anomalies(&separate(2)), [""; 0]);
    assert_eq!(anomalies(&separate(1)), ["nonmonotonic-send"]);
    // The offsets are known only from the poll.
    let together = format!("1 send [[:send 6 2] [:send 6 1]] -> [[:send 6 [nil 2]] [:send 6 [nil 1]]]; {seen}");
    assert_eq!(anomalies(&together), ["int-nonmonotonic-send"]);
}

#[test]
fn offsets_and_messages_correspond_one_to_one() {
    assert_anomalies(&poll("[15 3]"), &["duplicate"]);
    let other = |kind| format!("1 invoke send [[:send 5 4]]; 1 {kind} send [[:send 5 [14 4]]]");
    assert_eq!(verdict(&format!("{SENT}; {SEEN}; {}", other("ok")), Model::Kafka), Fail);
    assert_anomalies(&other("info"), &[]);
    assert_anomalies(&other("fail"), &[]);
    assert_anomalies("1 invoke poll [[:poll]]; 1 info poll [[:poll {5 [[14 4]]}]]", &["inconsistent-offsets"]);
}

#[test]
fn a_polled_message_must_have_been_committed() {
    let sent = |kind| format!("2 invoke send [[:send 5 4]]; 2 {kind} send :error");
    assert_anomalies(&format!("{}; {}", sent("info"), poll("[15 4]")), &[]);
    assert_anomalies(&format!("{}; {}", sent("fail"), poll("[15 4]")), &["made-up"]);
    assert_anomalies(&format!("{}; {}", poll("[15 4]"), sent("info")), &["made-up"]);
    assert_anomalies("1 txn [[:send 6 1] [:poll]] -> [[:send 6 [0 1]] [:poll {6 [[0 1]]}]]", &["precommitted-read"]);
}

#[test]
fn transactions_do_not_depend_on_later_ones() {
    let invoke = |process| format!("{process} invoke txn [[:send {process} 1] [:poll]]");
    let ok = |process, polled: &str| format!("{process} ok txn [[:send {process} [0 1]] [:poll {{{polled}}}]]");
    let seen = "8 poll [[:poll]] -> [[:poll {1 [[0 1]], 2 [[0 1]]}]]";
    let both = |polled| [invoke(1), invoke(2), ok(1, "2 [[0 1]]"), ok(2, polled), seen.to_owned()].join("; ");
    assert_eq!(anomalies(&both("")), [""; 0]);
    assert_eq!(anomalies(&both("1 [[0 1]]")), ["G1c"]);

    let early = "7 poll [[:poll]] -> [[:poll {1 [[0 1]]}]]".to_owned();
    let backwards = [invoke(1), early, invoke(2), ok(2, ""), ok(1, "2 [[0 1]]")];
    assert_eq!(anomalies(&backwards.join("; ")), ["G1c-realtime"]);
}

#[test]
fn each_acknowledged_message_must_be_seen() {
    assert_eq!(anomalies(&format!("{SENT}; {}", poll("[12 2] [14 3]"))), ["lost-write"]);

    let rewind = "1 assign [5], :seek-to-beginning? true";
    let most = poll("[10 1] [12 2]");
    assert_eq!(anomalies(&format!("{SENT}; {rewind}; {most}; {}", poll(""))), ["unseen"]);
    assert_eq!(anomalies(&format!("{SENT}; {rewind}; {}; {most}; {}", poll(""), poll("[14 3]"))), [""; 0]);
    // The history may have ended too early.
    assert_eq!(verdict(&format!("{SENT}; {rewind}; {}; {most}", poll("")), Model::Kafka), Unknown);
    assert_eq!(verdict(&format!("{SENT}; {most}; {}", poll("")), Model::Kafka), Unknown);
}

#[test]
fn one_message_proves_that_its_whole_transaction_has_committed() {
    let unknown = "0 invoke send [[:send 5 1] [:send 6 1]]; 0 info send [[:send 5 [0 1]] [:send 6 [0 1]]]; \
                   2 send [[:send 5 2]] -> [[:send 5 [1 2]]]";
    assert_eq!(anomalies(&format!("{unknown}; {}", poll("[1 2]"))), [""; 0]);
    let proof = "3 poll [[:poll]] -> [[:poll {6 [[0 1]]}]]";
    assert_eq!(anomalies(&format!("{unknown}; {}; {proof}", poll("[1 2]"))), ["lost-write"]);
}

#[test]
fn what_is_malformed_is_an_error() {
    for (rows, expected) in [
        ("0 send [[:send 5]]", "expected `[:send key message]`"),
        ("0 send [[:send 5 1]] -> [[:send 5 [0 2]]]", "expected the sends of the invocation"),
        ("0 send [[:send 5 1]]; 0 send [[:send 5 1]]", "expected messages that are new"),
        ("0 poll [[:poll]] -> [[:poll {5 [1]}]]", "expected `[offset message]`"),
        ("0 assign [5]; 0 read nil", "found `:read`"),
    ] {
        let found = error(rows, Model::Kafka);
        assert!(found.contains(expected), "{found}");
    }
}

proptest! {
    #![proptest_config(seeds::cases(64, 5_000))]

    /// Three clients use a correct log, whose offsets have gaps. A last consumer then reads all of it.
    #[test]
    fn a_correct_log_passes_and_fails_without_any_one_message(
        steps in prop::collection::vec((0..3_usize, 0..6_u8, 0..3_usize), 1..30),
        omitted in any::<prop::sample::Index>(),
    ) {
        let mut log = vec!["[0 0]".to_owned()];
        let mut positions = [0; 3];
        let mut rows = vec!["0 send [[:send 5 0]] -> [[:send 5 [0 0]]]".to_owned()];
        for (message, (process, kind, count)) in (1..).zip(steps) {
            let position = &mut positions[process];
            let send = format!("send [[:send 5 {message}]]");
            let entry = format!("[{} {message}]", 2 * message);
            rows.push(match kind {
                0 | 1 => {
                    log.push(entry.clone());
                    format!("{process} {send} -> [[:send 5 {entry}]]")
                }
                2 => format!("{process} invoke {send}; {process} fail send [[:send 5 {entry}]]"),
                3 => {
                    *position = 0;
                    format!("{process} invoke {send}; {process} info {send}")
                }
                _ => {
                    let batch = &log[*position..log.len().min(*position + count)];
                    *position += batch.len();
                    format!("{process} poll [[:poll]] -> [[:poll {{5 [{}]}}]]", batch.concat())
                }
            });
        }
        rows.push("7 assign [5], :seek-to-beginning? true".to_owned());
        rows.push(format!("7 poll [[:poll]] -> [[:poll {{5 [{}]}}]]", log.concat()));
        rows.push("7 poll [[:poll]] -> [[:poll {}]]".to_owned());
        prop_assert_eq!(verdict(&rows.join("; "), Model::Kafka), Pass);

        let omitted = omitted.get(&log);
        for row in rows.iter_mut().filter(|row| row.contains(":poll")) {
            *row = row.replace(omitted, "");
        }
        prop_assert_eq!(verdict(&rows.join("; "), Model::Kafka), Fail);
    }
}
