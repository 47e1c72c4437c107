//! The checkers of a recording against their references, on correct recordings that are mutated mechanically.

mod endings;
mod guarantee;
mod mutations;
mod server;

use std::collections::BTreeSet;

use super::*;
use crate::Findings;
use crate::jepsen::{Model, Rejected, Validity};
use crate::mutation::{self, Draws, Mutation, Subject};

/// A part of a recording. The keys are 0 and 1, and no two times are equal.
#[derive(Clone, Debug, PartialEq)]
enum Event {
    Op(Op),
    Watch(Watch),
    Change(Change),
}

#[derive(Clone, Debug, PartialEq)]
struct Op {
    function: Function,
    key: usize,
    /// The value that it writes, or the values that it has read.
    values: Vec<i64>,
    /// The value that a compare-and-set expects.
    old: i64,
    invoked: u64,
    ended: u64,
    result: Result<Numbers, Error>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Error {
    /// The operation has had no effect.
    Failed,
    /// It may take effect.
    Unknown,
}

#[derive(Clone, Debug, PartialEq)]
struct Watch {
    id: usize,
    key: Option<usize>,
    from: Option<(Scale, u64)>,
    allows_duplicates: bool,
    confirmed: u64,
    due: Option<u64>,
}

#[derive(Clone, Debug, PartialEq)]
struct Change {
    watch: usize,
    at: u64,
    key: usize,
    value: Option<i64>,
    numbers: Numbers,
}

impl Op {
    fn written(&self) -> Option<i64> {
        self.values.first().copied().filter(|_| self.function != Function::Read)
    }
}

fn ops(events: &[Event]) -> impl Iterator<Item = &Op> {
    events.iter().filter_map(|event| if let Event::Op(op) = event { Some(op) } else { None })
}

/// Each subscription with its notifications, in order.
fn subscriptions(events: &[Event]) -> Vec<(&Watch, Vec<&Change>)> {
    let mut changes =
        Vec::from_iter(events.iter().filter_map(|it| if let Event::Change(it) = it { Some(it) } else { None }));
    changes.sort_by_key(|change| change.at);
    let watches = events.iter().filter_map(|it| if let Event::Watch(it) = it { Some(it) } else { None });
    watches.map(|watch| (watch, changes.iter().copied().filter(|change| change.watch == watch.id).collect())).collect()
}

fn verdict(all: &[Findings]) -> Validity {
    if all.iter().any(|findings| !findings.violations.is_empty()) {
        Validity::Fail
    } else if all.iter().any(|findings| findings.undecided.is_some()) {
        Validity::Unknown
    } else {
        Validity::Pass
    }
}

/// A model, and whether its operations are linearizable.
struct Case(Model, bool);

const CASES: [Case; 4] =
    [Case(Model::Register, true), Case(Model::Kv, true), Case(Model::Set, true), Case(Model::Set, false)];

impl Case {
    fn recording(&self, events: &[Event]) -> Recording {
        let level = (!self.1).then(|| "eventual".to_owned());
        let mut recording = Recording::new(Options { level, ..self.0.into() });
        let at = |time| Moment { position: time, ns: time };
        let value = |number: i64| Value::String(format!("v{number}.").into());

        let mut ops = Vec::from_iter(ops(events));
        ops.sort_by_key(|op| op.invoked);
        for (process, op) in (0..).zip(ops) {
            let (argument, found) = match op.function {
                Function::Read if self.0 == Model::Register => (None, op.values.first().copied().map(value)),
                Function::Read => (None, Some(Value::Seq(op.values.iter().copied().map(value).collect()))),
                Function::Cas => (Some(Value::Seq([value(op.old), value(op.values[0])].into())), None),
                _ => (op.written().map(value), None),
            };
            let result = match op.result {
                Ok(numbers) => Ok(Reply { value: found.unwrap_or_default(), numbers }),
                Err(error) => Err(Failure {
                    cause: Cause::Refusal,
                    may_take_effect: error == Error::Unknown,
                    text: String::new(),
                }),
            };
            let completion = Some(Completion { at: at(op.ended), result, fault_free_since: None });
            let request =
                Request::new("client", op.function, &op.key.to_string(), argument.unwrap_or_default(), at(op.invoked));
            recording.invoke(Request { process, completion, ..request });
        }

        for (watch, changes) in subscriptions(events) {
            let notification = |it: &Change| Notification {
                at: at(it.at),
                key: it.key.to_string(),
                value: it.value.map(value),
                numbers: it.numbers,
            };
            recording.subscriptions.push(Subscription {
                key: watch.key.map(|key| key.to_string()),
                from: watch.from,
                allows_duplicates: watch.allows_duplicates,
                confirmed: Some(at(watch.confirmed)),
                notifications: changes.into_iter().map(notification).collect(),
                due: watch.due.map(at),
                ..Subscription::default()
            });
        }
        recording
    }
}

impl Subject for Case {
    type Event = Event;

    const MUTATIONS: &'static [Mutation<Event>] = mutations::ALL;

    fn name(&self) -> String {
        format!("`{}`{}", self.0, if self.1 { "" } else { " eventual" })
    }

    fn generate(&self, draws: &mut Draws) -> Vec<Event> {
        server::history(self, draws)
    }

    fn is_legal(&self, history: &[Event]) -> bool {
        if self.1 { guarantee::holds(self.0, history) } else { guarantee::holds_eventually(history) }
    }

    fn check(&self, history: &[Event]) -> Validity {
        let recording = self.recording(history);
        // The search leaves a history that is not linearizable to the checker of the model.
        let of_model = recording.recorder().unwrap().check(&recording.options, &|_| 0);
        let is_wrong = self.1 && matches!(of_model, Err(Rejected::Violated(_)));
        if is_wrong { Validity::Fail } else { verdict(&[versions::check(&recording), watches::check(&recording)]) }
    }

    fn is_well_formed(&self, history: &[Event]) -> bool {
        let mut values = BTreeSet::new();
        let mut times = BTreeSet::new();
        let is_single = |op: &Op| self.0 != Model::Register || op.values.len() <= 1;
        let is_sound = |event: &Event| match event {
            Event::Op(op) => {
                let is_new = op.written().is_none_or(|value| values.insert((op.key, value)));
                is_new && is_single(op) && op.invoked < op.ended && times.insert(op.invoked) && times.insert(op.ended)
            }
            Event::Watch(watch) => times.insert(watch.confirmed) && watch.due.is_none_or(|due| times.insert(due)),
            Event::Change(change) => times.insert(change.at),
        };
        history.iter().all(is_sound)
    }
}

#[test]
fn versions_and_watches_are_judged_as_their_reference_says() {
    CASES.iter().for_each(|case| mutation::compare(case, 150, 100_000));
}

#[test]
fn the_book_lists_the_legal_mutations() {
    mutation::assert_in_book("versions and watches", || mutation::table(&CASES));
    mutation::assert_in_book("replicas", || mutation::table(&[endings::Replicas]));
}
