//! The parts that the checks of all objects share.
//!
//! An *object* is a part of a history that can be checked on its own, such as the register of one key. Each model has a
//! module that adds methods to [`Object`]: one that parses its operations, and one for each further level.

use std::cell::RefCell;

use super::history::{BadEvent, Call, INITIAL_PROCESS, initial_interval};
use super::legend::Legend;
use super::{HiddenViolations, Model, Options, Value};
use crate::linearizable::wording::{OwnWording, Wording};
use crate::linearizable::{self, Linearizability};
use crate::meaning::Meaning;
use crate::models::{Kv, Lock, Register, Store};
use crate::values::Values;
use crate::violation::Printer;
use crate::{Conclusion, Details, Operation, Violation, Violations};

/// The budget of a search that only explains a known violation.
const EXPLANATION_BUDGET: u64 = 200_000;

/// The verdict on one object.
pub(super) enum Verdict {
    Pass,
    Fail(Violations),
    Unknown(String),
    /// The history has nothing that the model could contradict.
    Vacuous(String),
}

impl Verdict {
    /// A violation that shows at a position.
    pub(super) fn fail(at: u64, explanation: String) -> Verdict {
        Verdict::Fail(Violation::new(explanation).at(at).into())
    }

    /// A failure if there are violations, and otherwise this verdict.
    pub(super) fn unless_violated(self, violations: Violations) -> Verdict {
        if violations.is_empty() { self } else { Verdict::Fail(violations) }
    }
}

impl From<Conclusion> for Verdict {
    fn from(found: Conclusion) -> Verdict {
        let verdict = found.undecided.map_or(Verdict::Pass, Verdict::Unknown);
        verdict.unless_violated(found.violations)
    }
}

/// The operations of one object, with all that their check needs.
pub(super) struct Object<'a, 'h> {
    pub calls: &'a [Call<'h>],
    pub legend: &'a Legend<'h>,
    pub options: &'h Options,
    /// What the unknown outcomes could hide. The check of each object adds to it.
    pub hidden: &'a RefCell<HiddenViolations>,
}

/// A history in the types of a model.
pub(super) type Operations<M> = Vec<Operation<<M as linearizable::Model>::Op, <M as linearizable::Model>::Ret>>;

impl<'h> Object<'_, 'h> {
    /// Parses the operations of a model, and checks that they are linearizable.
    pub(super) fn linearizability(&self, model: Model) -> Result<Verdict, BadEvent> {
        let budget = self.options.budget;
        Ok(match model {
            Model::Register => self.search::<Register>(&self.register()?, &self.values(), budget),
            Model::MultiRegister => self.linearizable_registers(&self.multi_register()?),
            Model::Kv => self.search::<Kv>(&self.kv()?, &OwnWording, budget),
            Model::Store => self.search::<Store>(&self.store()?, &OwnWording, budget),
            Model::Counter => self.linearizable_counter(&self.counter()?),
            Model::Set => self.linearizable_set(self.set()?),
            Model::List => self.linearizable_list(&self.list()?),
            Model::Queue => self.linearizable_queue(&self.queue()?),
            Model::Lock => self.search::<Lock>(&self.lock()?, &self.values(), budget),
            Model::Log => self.log()?,
            Model::Bank
            | Model::Kafka
            | Model::ListAppend
            | Model::RwRegister
            | Model::GSet
            | Model::PnCounter
            | Model::Echo
            | Model::UniqueIds => {
                unreachable!("{model} has a check of its own")
            }
        })
    }

    /// Searches for a linearization.
    pub(super) fn search<M: linearizable::Model>(
        &self,
        operations: &Operations<M>,
        wording: &dyn Wording<M>,
        budget: u64,
    ) -> Verdict {
        let printer = Printer { process: &|process| self.legend.history.process(process), time: &|at| self.moment(at) };
        match linearizable::check_with::<M>(operations, printer, wording, budget) {
            Linearizability::Linearizable { .. } => Verdict::Pass,
            Linearizability::Violation(found) => {
                let violation = Violation::new(found.explanation).at(found.at);
                Verdict::Fail(violation.with_details(Details::Linearization(found.data)).into())
            }
            undecided @ Linearizability::Exhausted { .. } => Verdict::Unknown(format!("{undecided}: raise the budget")),
            Linearizability::Unchecked { why } => Verdict::Unknown(why),
            vacuous @ Linearizability::Vacuous => Verdict::Vacuous(vacuous.to_string()),
        }
    }

    /// Searches after a cheaper check. If that check has `found` a violation, the search only explains it better.
    pub(super) fn search_after<M: linearizable::Model>(
        &self,
        operations: &Operations<M>,
        wording: &dyn Wording<M>,
        found: Violations,
    ) -> Verdict {
        let budget = if found.is_empty() { self.options.budget } else { self.options.budget.min(EXPLANATION_BUDGET) };
        match self.search::<M>(operations, wording, budget) {
            explained @ Verdict::Fail(_) => explained,
            verdict => verdict.unless_violated(found),
        }
    }

    /// Shows a position in an explanation.
    pub(super) fn moment(&self, position: u64) -> String {
        self.legend.history.moment(position)
    }

    /// The time of a position, if the history has times.
    pub(super) fn time_ns(&self, position: u64) -> Option<u64> {
        self.legend.history.time(position)
    }

    /// The integer that stands for a value in the checkers.
    pub(super) fn code(&self, value: &'h Value) -> i64 {
        self.legend.code(value)
    }

    /// Shows codes as their values.
    pub(super) fn values(&self) -> Values<'_> {
        self.legend.values()
    }

    /// The code of a value that is not `nil`.
    pub(super) fn optional(&self, value: &'h Value) -> Option<i64> {
        (!value.is_nil()).then(|| self.code(value))
    }

    /// Returns `ret` for an operation without a result of its own, such as a write. Its `:ok` must have `nil`, `true`
    /// or a copy of the argument. Jepsen's checkers read that copy, so another value would make the history ambiguous.
    pub(super) fn check_echo<R>(call: &Call<'h>, ret: R) -> Result<R, String> {
        if call.output == call.argument() || matches!(call.output, Value::Nil | Value::Bool(true)) {
            Ok(ret)
        } else {
            Err(call.output.expected(&format!("`{}`, as in the invocation", call.input.short())))
        }
    }

    /// Adds the operations that make the initial state. They come one after another, before all others.
    pub(super) fn add_initial_operations<O, R>(
        operations: &mut Vec<Operation<O, R>>,
        first: impl IntoIterator<Item = (O, R)>,
    ) {
        for (index, (op, ret)) in first.into_iter().enumerate() {
            operations.push(Operation::ok(INITIAL_PROCESS, initial_interval(index), op, ret));
        }
    }

    /// The items of the initial value.
    pub(super) fn initial_items(&self) -> impl Iterator<Item = i64> {
        let items = self.options.initial.as_ref().and_then(|initial| initial.elements().ok());
        items.unwrap_or_default().iter().map(|item| self.code(item))
    }
}

/// The meaning, the key and the value of `[:r 3 nil]`. A read may lack its `nil`.
pub(super) fn micro_op(step: &Value) -> Result<(Option<Meaning>, &Value, &Value), String> {
    let malformed = || step.expected("a micro-operation such as `[:r 3 nil]`");
    let Some([f, key, rest @ ..]) = step.items() else { return Err(malformed()) };
    let meaning = Meaning::named(f.name().ok_or_else(malformed)?);
    match rest {
        [value] => Ok((meaning, key, value)),
        [] if meaning.is_some_and(Meaning::is_read) => Ok((meaning, key, &Value::Nil)),
        _ => Err(malformed()),
    }
}
