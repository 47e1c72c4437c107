//! Compares the checker of every model and level with its reference; see [`crate::mutation`].
//!
//! [`server`] generates a correct history, and [`mutations`] changes it. [`references`] then judges it by brute force,
//! while [`events`] converts it to EDN for the real checker.

mod events;
mod mutations;
mod references;
mod server;

use std::collections::BTreeSet;

use super::*;
use crate::mutation::{self, Checker, Draws, Mutation};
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
    /// The expected value of a compare-and-set, the index of an insertion, or the first offset of a poll.
    other: i64,
    found: Found,
}

/// The result of a step.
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

/// A model at a level.
struct Case {
    model: Model,
    /// The name of the level, or `None` for the default of the model.
    level: Option<String>,
}

impl Case {
    fn all(model: Model) -> Vec<Case> {
        if model.is_transactional() {
            return Level::all().map(|level| Case { model, level: Some(level.name()) }).collect();
        }
        let levels: &[Option<&str>] = match model {
            Model::Counter => &[None, Some("bounds"), Some("eventual")],
            Model::Set | Model::Queue | Model::Bank => &[None, Some("eventual")],
            // These are the levels `eventual` of sets and counters, and two comparisons of single replies.
            Model::GSet | Model::PnCounter | Model::Echo | Model::UniqueIds => &[],
            _ => &[None],
        };
        levels.iter().map(|level| Case { model, level: level.map(str::to_owned) }).collect()
    }

    /// The isolation level, if the model has transactions.
    fn isolation_level(&self) -> Option<Level> {
        self.level.as_deref().and_then(Level::named)
    }

    fn is_linearizable(&self) -> bool {
        self.level.is_none() && !matches!(self.model, Model::Bank | Model::Kafka)
    }

    fn options(&self) -> Options {
        let mut options = Options { level: self.level.clone(), ..self.model.into() };
        if self.model == Model::Bank {
            options.initial = Some(format!("[{0} {0}]", server::BALANCE).parse().unwrap());
        }
        options
    }

    /// Checks events as `dst check-history` does.
    fn check_as_file(&self, events: &[String]) -> Judgement {
        judged(&events.join("\n"), self.options()).unwrap()
    }

    /// Checks events as a run does, when a client has printed them.
    fn check_with_recorder(&self, events: &[String]) -> Validity {
        let mut recorder = Recorder::default();
        for (at, event) in (0..).zip(events) {
            recorder.add("client", 0, at, event.parse().unwrap()).unwrap();
        }
        match recorder.check(&self.options(), &|_| 0) {
            Ok(_) => Pass,
            Err(Rejected::Violated(_)) => Fail,
            Err(_) => Unknown,
        }
    }
}

impl Checker for Case {
    type Event = Op;

    const MUTATIONS: &'static [Mutation<Op>] = mutations::ALL;

    fn name(&self) -> String {
        match &self.level {
            Some(level) => format!("`{}` {level}", self.model),
            None => format!("`{}`", self.model),
        }
    }

    fn generate(&self, draws: &mut Draws) -> Vec<Op> {
        server::history(self, draws)
    }

    fn is_legal(&self, history: &[Op]) -> bool {
        references::is_legal(self, &events::normalized(history))
    }

    fn check(&self, history: &[Op]) -> Validity {
        let events = events::render(self.model, history);
        let verdict = self.check_as_file(&events).verdict;
        assert_eq!(verdict, self.check_with_recorder(&events), "a file and a recorder differ on {events:#?}");
        verdict
    }

    fn is_well_formed(&self, history: &[Op]) -> bool {
        let needs_unique_values = self.model.is_transactional() || self.model == Model::Kafka;
        let steps = history.iter().flat_map(|op| &op.steps);
        let writes = Vec::from_iter(steps.filter(|step| matches!(step.f, "append" | "w" | "send")));
        let distinct = BTreeSet::from_iter(writes.iter().map(|step| (step.key, step.value)));
        !needs_unique_values || distinct.len() == writes.len()
    }

    /// The checker leaves two things undecided: the order within a drain that overlaps other operations, and dirty
    /// reads that fit no single order of appends. Only its explanation says that it has met one of them.
    fn is_beyond_checker(&self, history: &[Op]) -> bool {
        let explanation = self.check_as_file(&events::render(self.model, history)).to_string();
        let has_concurrent_drain = explanation.contains("overlaps other operations");
        let allows_dirty_reads =
            self.isolation_level().is_some_and(|level| level.isolation == Isolation::ReadUncommitted);
        let has_conflicting_dirty_reads = allows_dirty_reads && explanation.contains("incompatible-order");
        has_concurrent_drain || has_conflicting_dirty_reads
    }
}

/// Compares the cases that are selected on `few` histories each, or on `all` in a search.
fn compare(is_selected: fn(&Case) -> bool, few: u64, all: u64) {
    for case in Model::ALL.into_iter().flat_map(Case::all).filter(is_selected) {
        mutation::compare(&case, few, all);
    }
}

#[test]
fn linearizable_objects_are_judged_as_their_references_say() {
    compare(Case::is_linearizable, 80, 100_000);
}

#[test]
fn other_objects_are_judged_as_their_references_say() {
    compare(|case| !case.is_linearizable() && !case.model.is_transactional(), 150, 100_000);
}

#[test]
fn transactions_are_judged_as_their_references_say() {
    // Each model has 18 levels.
    compare(|case| case.model.is_transactional(), 20, 6_000);
}

#[test]
fn the_page_lists_the_legal_mutations() {
    // The table omits the levels with session or real-time order, except for strict serializability.
    let strict = Isolation::Serializable.with(Order::RealTime);
    let is_listed =
        |case: &Case| case.isolation_level().is_none_or(|level| level.order == Order::Any || level == strict);
    let cases = Vec::from_iter(Model::ALL.into_iter().flat_map(Case::all).filter(is_listed));
    mutation::assert_on_page("models", || mutation::table(&cases));
}
