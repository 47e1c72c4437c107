//! The bounds on the violations that unknown outcomes could hide.
//!
//! The histories use the notation of [`edn`]: in `0 enqueue 1; 1 dequeue nil -> 1`, process 0 enqueues 1, and then
//! process 1 dequeues it. An `invoke` without a completion has an unknown outcome.

use super::*;

/// Asserts that a history passes, and returns its bounds.
#[track_caller]
fn hidden(rows: &str, options: impl Into<Options>) -> HiddenViolations {
    let judgement = judged(&edn(rows), options).unwrap();
    assert_eq!(judgement.verdict, Pass);
    assert_eq!(judgement.to_string().contains("could hide up to"), !judgement.hidden.is_empty());
    judgement.hidden
}

#[test]
fn an_unknown_removal_hides_the_loss_of_a_missing_element() {
    // If 1 is missing, the unknown dequeue may have taken it, or it may be lost. If both are left, nothing is lost.
    for level in ["linearizable", "eventual"] {
        let rows = |left| format!("0 enqueue 1; 0 enqueue 2; 1 invoke dequeue nil; 0 drain nil -> {left}");
        assert_eq!(hidden(&rows("[2]"), at_level(Model::Queue, level)).losses, 1);
        assert_eq!(hidden(&rows("[1 2]"), at_level(Model::Queue, level)).losses, 0);
    }

    // The same holds for the last element of a list, and an unknown pop.
    let rows = |left| format!("0 append 1; 0 append 2; 1 invoke pop nil; 0 read nil -> {left}");
    assert_eq!(hidden(&rows("[1]"), Model::List).losses, 1);
    assert_eq!(hidden(&rows("[1 2]"), Model::List).losses, 0);
}

#[test]
fn an_unknown_addition_may_replace_a_lost_one() {
    // Three additions succeed, and two are unknown. Each unknown one that the count does not need may hide a loss.
    for level in ["linearizable", "bounds", "eventual"] {
        for (count, losses) in [(3, 2), (4, 1), (5, 0)] {
            for by in [1, -1] {
                let additions = format!("0 add {by}; 0 add {by}; 0 add {by}; 1 invoke add {by}; 2 invoke add {by}");
                let rows = format!("{additions}; 0 read nil -> {}", count * by);
                assert_eq!(hidden(&rows, at_level(Model::Counter, level)).losses, losses);
            }
        }
    }
}

#[test]
fn an_unknown_delivery_hides_a_reordering() {
    // 2 is received before 1. Either 1 went to the unknown dequeue first, or the broker has swapped the two.
    let rows = "0 enqueue 1; 0 enqueue 2; 1 invoke dequeue nil; 0 dequeue nil -> 2; 0 ack 2; 0 drain nil -> [1]";
    assert_eq!(hidden(rows, at_level(Model::Queue, "ordered")), HiddenViolations { losses: 0, reorderings: 1 });
}

#[test]
fn an_unknown_write_that_names_its_element_hides_nothing() {
    // The unknown addition of 2 cannot stand in for 1: a read of `[1]` passes, and a read of `[2]` fails.
    assert_pass_and_fail(
        at_level(Model::Set, "eventual"),
        "0 add 1; 1 invoke add 2",
        "0 read nil -> [1]",
        "0 read nil -> [2]",
    );
}
