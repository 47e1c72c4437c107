//! The checker of linearizability beside the crate `porcupine-rs`, a port of Porcupine, on families of histories:
//! clients of one true object, some of whose answers are lost. In every second history one answer is wrong.
//!
//! `cargo bench -p seedbed-bench --bench families` prints for each family the share of histories that each side
//! decides, and the time of the median history. Both have about 0.2 s for a history. `-- 100` makes 100 histories a
//! family, `-- 100 queue` those of queues only. Two verdicts that differ end the program.
//!
//! The last column holds our checker to its promise: with the default budget, up to 20 clients and up to 40 % loss, it
//! decides 99 % of each family. That takes twenty times as many histories, and a lower share fails the program.

// Of the tests that check such histories.
#[path = "../../../../sim/check/src/linearizable/reference/families.rs"]
mod families;

use std::marker::PhantomData;
use std::time::{Duration, Instant};

use check::linearizable::{Linearizability, Model, Operation, Outcome, check};
use check::models;
use families::{Family, MODELS, Visit, visit};
use porcupine_rs::model::CheckResult;

/// The worth of [`WITHIN`] in steps of the search, memory and comparisons together.
const BUDGET: u64 = 200_000;
const WITHIN: Duration = Duration::from_millis(200);
const HISTORIES: u64 = 10;
/// The default of `check_budget`.
const DEFAULT_BUDGET: u64 = 10_000_000;

/// Our model as the other side wants it.
struct Theirs<M>(PhantomData<fn() -> M>);

impl<M> Clone for Theirs<M> {
    fn clone(&self) -> Self {
        Theirs(PhantomData)
    }
}

impl<M: Model<Op: Send + Sync, Ret: Send + Sync, State: Send + Sync>> porcupine_rs::model::Model for Theirs<M> {
    type State = M::State;
    type Op = (M::Op, Option<M::Ret>);
    type Metadata = ();

    fn init() -> M::State {
        M::init()
    }

    fn step(state: &M::State, (op, ret): &Self::Op) -> (bool, M::State) {
        match M::step(state, op, ret.as_ref()) {
            Some(next) => (true, next),
            // An operation without an answer may have had no effect.
            None => (ret.is_none(), state.clone()),
        }
    }
}

/// One side: how many histories it has decided, and the time that each took.
#[derive(Default)]
struct Side {
    decided: u64,
    times: Vec<Duration>,
}

impl Side {
    fn judge(&mut self, verdict: impl FnOnce() -> Option<bool>) -> Option<bool> {
        let begun = Instant::now();
        let verdict = verdict();
        self.times.push(begun.elapsed());
        self.decided += u64::from(verdict.is_some());
        verdict
    }

    /// The share of the histories that are decided, in percent, and the median time in milliseconds.
    fn summary(&mut self) -> (f64, f64) {
        self.times.sort_unstable();
        let all = self.times.len();
        let median = self.times[self.times.len() / 2];
        (100.0 * self.decided as f64 / all as f64, median.as_secs_f64() * 1e3)
    }
}

#[derive(Default)]
struct Both {
    ours: Side,
    theirs: Side,
}

impl Visit for Both {
    fn visit<M: Model<Op: Send + Sync, Ret: Send + Sync, State: Send + Sync>>(
        &mut self,
        history: &[Operation<M::Op, M::Ret>],
        is_true: bool,
    ) {
        let ours = self.ours.judge(|| match check::<M>(history, BUDGET) {
            Linearizability::Linearizable { .. } => Some(true),
            Linearizability::Violation(_) => Some(false),
            _ => None,
        });
        let operations: Vec<_> = history.iter().map(for_them::<M>).collect();
        let theirs = self.theirs.judge(|| match porcupine_rs::check_operations_timeout(&operations, WITHIN) {
            CheckResult::Ok => Some(true),
            CheckResult::Illegal => Some(false),
            CheckResult::Unknown => None,
        });
        assert!(!is_true || ours != Some(false), "that of a true {}: {history:#?}", M::NAME);
        assert!(ours.is_none() || theirs.is_none() || ours == theirs, "{ours:?}, and {theirs:?}: {history:#?}");
    }
}

/// The number of histories that our checker decides with the default budget.
struct Decided(u64);

impl Visit for Decided {
    fn visit<M: Model>(&mut self, history: &[Operation<M::Op, M::Ret>], _: bool) {
        self.0 += u64::from(!matches!(check::<M>(history, DEFAULT_BUDGET), Linearizability::Exhausted { .. }));
    }
}

fn for_them<M: Model<Op: Send + Sync, Ret: Send + Sync, State: Send + Sync>>(
    operation: &Operation<M::Op, M::Ret>,
) -> porcupine_rs::model::Operation<Theirs<M>> {
    let (return_time, ret) = match &operation.outcome {
        Outcome::Ok { at, ret } => (*at as i64, Some(ret.clone())),
        // It may take effect at any time.
        _ => (i64::MAX, None),
    };
    porcupine_rs::model::Operation {
        client_id: Some(operation.process),
        call_time: operation.invoked as i64,
        return_time,
        op: (operation.op.clone(), ret),
        metadata: None,
    }
}

fn main() {
    let asked: Vec<String> = std::env::args().skip(1).filter(|argument| !argument.starts_with('-')).collect();
    let histories = asked.iter().find_map(|word| word.parse().ok()).unwrap_or(HISTORIES);
    let is_asked = |model: &str| {
        let mut models = asked.iter().filter(|word| word.parse::<u64>().is_err()).peekable();
        models.peek().is_none() || models.any(|word| word == model)
    };
    println!("model     clients  lost   ours: decided    median   porcupine-rs: decided    median   default budget");
    let mut missed = Vec::new();
    for model in MODELS.into_iter().filter(|model| is_asked(model)) {
        for clients in [5, 20, 50] {
            for loss in [0, 20, 40, 60] {
                let family = Family { clients, loss, each: 10 };
                let mut both = Both::default();
                visit(model, family, 0..histories, &mut both);
                let (ours, ours_ms) = both.ours.summary();
                let (theirs, theirs_ms) = both.theirs.summary();
                let mut promised = String::new();
                if clients <= 20 && loss <= 40 {
                    let all = 20 * histories;
                    let mut decided = Decided(0);
                    visit(model, family, 0..all, &mut decided);
                    promised = format!("   {:7} of {all}", decided.0);
                    missed.extend((100 * decided.0 < 99 * all).then_some((model, family)));
                }
                println!(
                    "{model:9} {clients:7} {loss:3} %   {ours:11.1} % {ours_ms:6.1} ms   {theirs:19.1} % {theirs_ms:6.1} ms{promised}"
                );
            }
        }
    }
    assert!(missed.is_empty(), "less than 99 % are decided: {missed:?}");
}
