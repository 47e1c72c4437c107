//! Queues with acknowledgements, and their reference: a broker that tries every order of the operations.
//!
//! At the level `eventual`, no message may be lost or made up. At `ordered`, first deliveries must also be in order. At
//! `strict`, an acknowledged message must also never be delivered again. The histories use the notation of [`edn`].

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

const LEVELS: [&str; 3] = ["eventual", "ordered", "strict"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Enqueue(usize),
    /// A dequeue, with its result if it succeeds.
    Dequeue(usize),
    Ack(usize),
}

#[derive(Clone, Debug)]
struct Op {
    action: Action,
    invoked: usize,
    ended: usize,
    end: End,
}

/// The `:type` of a completion.
#[derive(Clone, Copy, Debug, PartialEq)]
enum End {
    Ok,
    Info,
    Fail,
}

/// The state of a correct broker, which performs one operation at a time.
#[derive(Clone, Default)]
struct Broker {
    /// The messages that have never been delivered, in order.
    waiting: Vec<usize>,
    /// The messages that may be delivered again.
    delivered: BTreeSet<usize>,
    /// The confirmed messages that have not been acknowledged.
    owed: BTreeSet<usize>,
}

impl Broker {
    /// The state after an operation has taken effect, if it can.
    fn after(mut self, op: &Op, level: &str) -> Option<Broker> {
        match op.action {
            Action::Enqueue(value) => {
                self.waiting.push(value);
                if op.end == End::Ok {
                    self.owed.insert(value);
                }
            }
            // A redelivery changes nothing.
            Action::Dequeue(value) if op.end == End::Ok && self.delivered.contains(&value) => {}
            Action::Dequeue(value) => {
                // A dequeue with an unknown outcome takes the first message, whatever its value.
                let place = self.waiting.iter().position(|message| *message == value || op.end == End::Info)?;
                if place > 0 && level != "eventual" {
                    return None;
                }
                let message = self.waiting.remove(place);
                self.delivered.insert(message);
            }
            Action::Ack(value) => {
                self.owed.remove(&value);
                if level == "strict" {
                    self.delivered.remove(&value);
                }
            }
        }
        Some(self)
    }

    /// Whether the broker can perform all successful operations and some unknown ones, in an order that respects real
    /// time. If the history ends with an empty drain, no confirmed message may remain unacknowledged.
    fn explains(&self, ops: &[&Op], level: &str, is_drained: bool) -> bool {
        // The first completion among the successful operations that remain. If none remains, the order may end here.
        let deadline = ops.iter().filter(|op| op.end == End::Ok).map(|op| op.ended).min();
        if deadline.is_none() && (self.owed.is_empty() || !is_drained) {
            return true;
        }

        for (index, op) in ops.iter().enumerate() {
            // An operation cannot come next if another one had already succeeded when it began.
            if op.end == End::Fail || deadline.is_some_and(|deadline| op.invoked >= deadline) {
                continue;
            }
            let Some(broker) = self.clone().after(op, level) else { continue };

            let mut rest = ops.to_vec();
            rest.remove(index);
            if broker.explains(&rest, level, is_drained) {
                return true;
            }
        }
        false
    }
}

// A quarter of the operations are enqueues. Half are acknowledgements if their message has been received, and all
// others are dequeues.
const KINDS: i32 = 12;
const ENQUEUE_BELOW: i32 = 3;
const ACK_BELOW: i32 = 9;

// About one dequeue in twenty returns a message that has not been enqueued yet.
const CHOICES: usize = 60;
const MADE_UP_BELOW: usize = 3;

/// Random histories, which may or may not be legal. Most operations succeed, and overlap no later one.
fn histories() -> impl Strategy<Value = Vec<Op>> {
    let end = prop::sample::select([vec![End::Ok; 7], vec![End::Info; 2], vec![End::Fail]].concat());
    let overlap = prop::sample::select(vec![0_usize, 0, 0, 1, 3]);
    prop::collection::vec((0..KINDS, 0..CHOICES, overlap, end), 2..11).prop_map(|draws| {
        let mut ops: Vec<Op> = Vec::new();
        for (nth, (kind, choice, overlap, end)) in draws.into_iter().enumerate() {
            // Invocations have even times, and completions have odd times.
            let invoked = 2 * nth;
            let action = choose_action(&ops, invoked, kind, choice);
            ops.push(Op { action, invoked, ended: invoked + 2 * overlap + 1, end });
        }
        ops
    })
}

/// Turns two random numbers into the next action. `kind` selects its function, and `choice` its message.
fn choose_action(earlier: &[Op], invoked: usize, kind: i32, choice: usize) -> Action {
    // Messages are numbered from 0, in the order of their enqueues.
    let new_message = earlier.iter().filter(|op| matches!(op.action, Action::Enqueue(_))).count();
    if kind < ENQUEUE_BELOW || earlier.is_empty() {
        return Action::Enqueue(new_message);
    }

    let message = choice % new_message;
    let was_received =
        earlier.iter().any(|op| op.action == Action::Dequeue(message) && op.end == End::Ok && op.ended < invoked);
    if kind < ACK_BELOW && was_received {
        Action::Ack(message)
    } else if choice < MADE_UP_BELOW {
        Action::Dequeue(new_message)
    } else {
        Action::Dequeue(message)
    }
}

/// A history in the notation of [`edn`]. It begins with a failed acknowledgement, so that it is checked as a queue with
/// acknowledgements even if it has no other.
fn rows(ops: &[Op], is_drained: bool) -> String {
    let mut events = vec![(0, "0 invoke ack 0; 0 fail ack 0".to_owned())];
    for (process, op) in ops.iter().enumerate() {
        let completion = match op.action {
            Action::Enqueue(value) => format!("enqueue {value}"),
            Action::Dequeue(value) => format!("dequeue {value}"),
            Action::Ack(value) => format!("ack {value}"),
        };
        let invocation = if matches!(op.action, Action::Dequeue(_)) { "dequeue nil" } else { &completion };
        events.push((op.invoked, format!("{process} invoke {invocation}")));
        let end = format!("{:?}", op.end).to_lowercase();
        events.push((op.ended, format!("{process} {end} {completion}")));
    }
    if is_drained {
        events.push((usize::MAX, "0 drain nil -> []".to_owned()));
    }

    crate::sort::by_key(&mut events, |(time, _)| *time);
    Vec::from_iter(events.into_iter().map(|(_, row)| row)).join(";")
}

proptest! {
    #![proptest_config(seeds::cases(1000, 50_000))]

    #[test]
    fn the_reference_agrees(ops in histories(), is_drained in prop::bool::weighted(0.3)) {
        let rows = rows(&ops, is_drained);
        for level in LEVELS {
            let is_legal = Broker::default().explains(&Vec::from_iter(&ops), level, is_drained);
            prop_assert_eq!(verdict(&rows, at_level(Model::Queue, level)) != Fail, is_legal, "{}: {}", level, rows);
        }
    }
}

#[test]
fn each_level_adds_a_kind_of_violation() {
    // 2 overtakes 1, and is delivered again after its acknowledgement. The drain makes up 3, and shows that 1 is lost.
    let rows = "0 enqueue 1; 0 enqueue 2; 0 dequeue nil -> 2; 0 ack 2; 0 dequeue nil -> 2; 0 drain nil -> [3]";
    let kinds = LEVELS.map(|level| {
        let judgement = judged(&edn(rows), at_level(Model::Queue, level)).unwrap();
        Vec::from_iter(judgement.violations.into_iter().map(|violation| violation.about)).join(" ")
    });
    assert_eq!(kinds, ["made-up lost", "order made-up lost", "order redelivered made-up lost"]);
}

#[test]
fn a_message_that_is_not_redelivered_hides_no_loss() {
    let kinds = |drained: &str| {
        let before = "0 enqueue 1; 0 enqueue 2; 0 enqueue 3; 0 dequeue nil -> 1; 0 ack 1; 0 dequeue nil -> 2";
        let rows = format!("{before}; 0 drain nil -> {drained}");
        let judgement = judged(&edn(&rows), at_level(Model::Queue, "eventual")).unwrap();
        Vec::from_iter(judgement.violations.into_iter().map(|violation| violation.about)).join(" ")
    };
    assert_eq!(["[3 2]", "[3]", "[2]", "[]"].map(kinds), ["", "not-redelivered", "lost", "lost not-redelivered"]);
}

#[test]
fn an_unknown_outcome_excuses_the_loss_of_no_other_message() {
    // The unknown acknowledgement may have removed 1. The unknown dequeue removes nothing, so 2 must remain.
    let before = "0 enqueue 1; 0 enqueue 2; 1 invoke dequeue nil; 2 dequeue nil -> 1; 2 invoke ack 1";
    assert_pass_and_fail(at_level(Model::Queue, "eventual"), before, "0 drain nil -> [2]", "0 drain nil -> [1]");

    // Without a drain, nothing shows whether 2 has survived.
    assert_eq!(verdict(before, at_level(Model::Queue, "eventual")), Unknown);
}

#[test]
fn an_acknowledgement_names_one_delivered_message() {
    let error = |rows| error(rows, at_level(Model::Queue, "ordered"));
    assert!(error("0 enqueue 1; 0 ack 1").contains("a message that has been delivered"));
    assert!(error("0 enqueue 1; 0 enqueue 1").contains("a new message"));
}
