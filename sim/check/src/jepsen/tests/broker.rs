//! Queues with acknowledgements, and their reference: a broker that tries every order of the operations.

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
    /// The `:type` of the completion.
    end: &'static str,
}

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
                self.owed.extend((op.end == "ok").then_some(value));
            }
            Action::Dequeue(value) if op.end == "ok" && self.delivered.contains(&value) => {}
            Action::Dequeue(value) => {
                let place = self.waiting.iter().position(|it| *it == value || op.end == "info")?;
                if place > 0 && level != "eventual" {
                    return None;
                }
                self.delivered.insert(self.waiting.remove(place));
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

    /// Whether it can perform all successful operations and some unknown ones, and owes nothing at a final drain.
    fn explains(&self, ops: &[&Op], level: &str, is_drained: bool) -> bool {
        let deadline = ops.iter().filter(|op| op.end == "ok").map(|op| op.ended).min();
        if deadline.is_none() && (self.owed.is_empty() || !is_drained) {
            return true;
        }
        (0..ops.len()).any(|next| {
            let mut rest = ops.to_vec();
            let op = rest.remove(next);
            let may_be_next = op.end != "fail" && deadline.is_none_or(|deadline| op.invoked < deadline);
            may_be_next && self.clone().after(op, level).is_some_and(|it| it.explains(&rest, level, is_drained))
        })
    }
}

/// Histories whose dequeues return any of the messages so far, or now and then the next one.
fn histories() -> impl Strategy<Value = Vec<Op>> {
    let end = prop::sample::select(&["ok", "ok", "ok", "ok", "ok", "ok", "ok", "info", "info", "fail"][..]);
    let overlap = prop::sample::select(&[0_usize, 0, 0, 1, 3][..]);
    prop::collection::vec((0..12, 0..60_usize, overlap, end), 2..11).prop_map(|draws| {
        let mut ops: Vec<Op> = Vec::new();
        for (nth, (kind, choice, overlap, end)) in draws.into_iter().enumerate() {
            let invoked = 2 * nth;
            let enqueues = ops.iter().filter(|op| matches!(op.action, Action::Enqueue(_))).count();
            let value = choice % enqueues.max(1);
            let has_received = |op: &Op| op.action == Action::Dequeue(value) && op.end == "ok" && op.ended < invoked;
            let action = match kind {
                _ if kind < 3 || nth == 0 => Action::Enqueue(enqueues),
                3..9 if ops.iter().any(has_received) => Action::Ack(value),
                _ if choice < 3 => Action::Dequeue(enqueues),
                _ => Action::Dequeue(value),
            };
            ops.push(Op { action, invoked, ended: invoked + 2 * overlap + 1, end });
        }
        ops
    })
}

/// The rows of a history. They begin with a failed acknowledgement, since it may have no other.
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
        events.push((op.ended, format!("{process} {} {completion}", op.end)));
    }
    events.extend(is_drained.then(|| (usize::MAX, "0 drain nil -> []".to_owned())));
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
    let rows = "0 enqueue 1; 0 enqueue 2; 0 dequeue nil -> 2; 0 ack 2; 0 dequeue nil -> 2; 0 drain nil -> [3]";
    let kinds = LEVELS.map(|level| {
        let judgement = judged(&edn(rows), at_level(Model::Queue, level)).unwrap();
        Vec::from_iter(judgement.violations.into_iter().map(|it| it.about)).join(" ")
    });
    assert_eq!(kinds, ["made-up lost", "order made-up lost", "order redelivered made-up lost"]);
}

#[test]
fn an_unknown_outcome_excuses_the_loss_of_no_other_message() {
    let before = "0 enqueue 1; 0 enqueue 2; 1 invoke dequeue nil; 2 dequeue nil -> 1; 2 invoke ack 1";
    decides(at_level(Model::Queue, "eventual"), before, "0 drain nil -> [2]", "0 drain nil -> [1]");
    assert_eq!(verdict(before, at_level(Model::Queue, "eventual")), Unknown);
}

#[test]
fn an_acknowledgement_names_one_delivered_message() {
    let error = |rows| error(rows, at_level(Model::Queue, "ordered"));
    assert!(error("0 enqueue 1; 0 ack 1").contains("a message that has been delivered"));
    assert!(error("0 enqueue 1; 0 enqueue 1").contains("a new message"));
}
