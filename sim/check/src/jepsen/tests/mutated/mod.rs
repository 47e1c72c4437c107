//! Every model and level against its reference, through the entry points of `dst check-history` and of clients.

mod events;
mod mutations;
mod references;
mod server;

use std::collections::BTreeSet;

use super::*;
use crate::mutation::{self, Draws, Mutation, Subject};
use crate::transactions::{Isolation, Level, Order};

/// An operation with both of its events.
#[derive(Clone, Debug, PartialEq)]
struct Op {
    process: usize,
    invoked: usize,
    ended: usize,
    end: End,
    /// One step, unless the model has transactions.
    steps: Vec<Step>,
    is_final: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum End {
    Ok,
    Fail,
    Info,
    /// The completion is missing.
    Open,
}

/// A function that is applied to the key 0 or 1. Its result counts only if its operation is `ok`.
#[derive(Clone, Debug, PartialEq)]
struct Step {
    f: &'static str,
    key: usize,
    value: i64,
    /// The expected value of a compare-and-set, or the index of an insertion.
    other: i64,
    found: Found,
}

#[derive(Clone, Debug, PartialEq)]
enum Found {
    Done,
    Flag(bool),
    Number(i64),
    Maybe(Option<i64>),
    Many(Vec<i64>),
    /// Keys with the parts of their values, offsets with messages, or accounts with balances.
    Pairs(Vec<(i64, i64)>),
}

impl Op {
    fn precedes(&self, other: &Op) -> bool {
        self.end == End::Ok && self.ended < other.invoked
    }

    /// Whether the operation may have had an effect by the end of the other.
    fn may_affect(&self, other: &Op) -> bool {
        self.end != End::Fail && self.invoked < other.ended
    }
}

/// A model at a level, which is empty for the default.
struct Case(Model, String);

impl Case {
    fn all(model: Model) -> Vec<Case> {
        let levels = match model {
            Model::ListAppend | Model::RwRegister => return Level::all().map(|it| Case(model, it.name())).collect(),
            Model::Counter => &["", "bounds", "eventual"][..],
            Model::Set | Model::Queue => &["", "eventual"],
            _ => &[""],
        };
        levels.iter().map(|level| Case(model, level.to_string())).collect()
    }

    fn is_linearizable(&self) -> bool {
        self.1.is_empty() && !matches!(self.0, Model::Bank | Model::Kafka)
    }

    fn options(&self) -> Options {
        let initial = (self.0 == Model::Bank).then(|| format!("[{0} {0}]", server::BALANCE).parse().unwrap());
        Options { level: Some(self.1.clone()).filter(|level| !level.is_empty()), initial, ..self.0.into() }
    }
}

impl Subject for Case {
    type Event = Op;

    const MUTATIONS: &'static [Mutation<Op>] = mutations::ALL;

    fn name(&self) -> String {
        format!("`{}` {}", self.0, self.1).trim_end().to_owned()
    }

    fn generate(&self, draws: &mut Draws) -> Vec<Op> {
        server::history(self, draws)
    }

    fn is_legal(&self, history: &[Op]) -> bool {
        references::is_legal(self, &events::normalized(history))
    }

    fn check(&self, history: &[Op]) -> Validity {
        let events = events::of(self.0, &events::normalized(history));
        let verdict = judged(&events.join("\n"), self.options()).unwrap().verdict;
        let mut recorder = Recorder::default();
        (0..).zip(&events).for_each(|(at, event)| recorder.add("client", 0, at, event.parse().unwrap()).unwrap());
        let recorded = match recorder.check(&self.options(), &|_| 0) {
            Ok(_) => Pass,
            Err(Rejected::Violated(_)) => Fail,
            Err(_) => Unknown,
        };
        assert_eq!(verdict, recorded, "a file and a recorder differ on {events:#?}");
        verdict
    }

    fn is_well_formed(&self, history: &[Op]) -> bool {
        let is_write = |step: &&Step| matches!(step.f, "append" | "w" | "send");
        let mut writes = history.iter().flat_map(|op| &op.steps).filter(is_write);
        let mut seen = BTreeSet::new();
        !(self.0.is_transactional() || self.0 == Model::Kafka) || writes.all(|it| seen.insert((it.key, it.value)))
    }

    fn is_beyond_checker(&self, history: &[Op]) -> bool {
        let history = events::normalized(history);
        let explanation = judged(&events::of(self.0, &history).join("\n"), self.options()).unwrap().to_string();
        // The order of a drain that overlaps other operations, and lists that contradict each other in dirty reads.
        explanation.contains("overlaps other operations")
            || self.1.ends_with("read-uncommitted") && explanation.contains("incompatible-order")
    }
}

/// Compares the cases that are selected on `few` histories each, or on `all` in a search.
fn compare(is_selected: fn(&Case) -> bool, few: u64, all: u64) {
    Model::ALL.into_iter().flat_map(Case::all).filter(is_selected).for_each(|it| mutation::compare(&it, few, all));
}

#[test]
fn linearizable_objects_are_judged_as_their_references_say() {
    compare(Case::is_linearizable, 80, 100_000);
}

#[test]
fn other_objects_are_judged_as_their_references_say() {
    compare(|case| !case.is_linearizable() && !case.0.is_transactional(), 150, 100_000);
}

#[test]
fn transactions_are_judged_as_their_references_say() {
    // Each model has 18 levels.
    compare(|case| case.0.is_transactional(), 20, 6_000);
}

#[test]
fn the_book_lists_the_legal_mutations() {
    let strict = Isolation::Serializable.with(Order::RealTime);
    let is_listed = |case: &Case| Level::named(&case.1).is_none_or(|it| it.order == Order::Any || it == strict);
    let cases = Vec::from_iter(Model::ALL.into_iter().flat_map(Case::all).filter(is_listed));
    mutation::assert_in_book("models", || mutation::table(&cases));
}
