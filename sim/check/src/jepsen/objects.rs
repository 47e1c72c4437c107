//! Linearizability of one object: the events of each model.

use std::cell::RefCell;
use std::collections::BTreeSet;

use super::history::{BadEvent, Call, INITIAL_PROCESS, operations};
use super::legend::Legend;
use super::{Hidden, Model, Options, Value};
use crate::history::completed;
use crate::linearizable::{self, Linearizability};
use crate::models::*;
use crate::violation::Printer;
use crate::{Details, Findings, Operation, Outcome, Violation, Violations, ordered};

/// The steps of a search that only explains a known violation.
const EXPLANATION: u64 = 200_000;

/// The verdict on one object.
pub(super) enum Finding {
    Pass,
    /// The violations have codes, for [`Legend::restore`].
    Fail(Violations),
    Unknown(String),
    /// The history has nothing that the model could contradict.
    Vacuous(String),
}

impl Finding {
    /// A violation that shows at a position.
    pub(super) fn fail(at: u64, explanation: String) -> Finding {
        Finding::Fail(Violation::new(explanation).at(at).into())
    }

    /// A failure if there are violations, and otherwise this finding.
    pub(super) fn unless(self, violations: Violations) -> Finding {
        if violations.is_empty() { self } else { Finding::Fail(violations) }
    }
}

impl From<Findings> for Finding {
    fn from(found: Findings) -> Finding {
        found.undecided.map_or(Finding::Pass, Finding::Unknown).unless(found.violations)
    }
}

/// The operations of one object, with all that their check needs.
pub(super) struct Object<'a, 'h> {
    pub calls: &'a [Call<'h>],
    pub legend: &'a Legend<'h>,
    pub options: &'h Options,
    /// What the unknown outcomes could hide. The check of each object adds to it.
    pub hidden: &'a RefCell<Hidden>,
}

type Operations<M> = Vec<Operation<<M as linearizable::Model>::Op, <M as linearizable::Model>::Ret>>;

impl<'h> Object<'_, 'h> {
    pub(super) fn linearizability(&self, model: Model) -> Result<Finding, BadEvent> {
        let budget = self.options.budget;
        Ok(match model {
            Model::Register => self.search::<Register>(&self.register()?, budget),
            Model::MultiRegister => self.linearizable_registers(&self.multi_register()?),
            Model::Kv => self.search::<Kv>(&self.kv()?, budget),
            Model::Store => self.search::<Store>(&self.store()?, budget),
            Model::Counter => self.linearizable_counter(&self.counter()?),
            Model::Set => self.linearizable_set(self.set()?),
            Model::List => self.linearizable_list(&self.list()?),
            Model::Queue => self.linearizable_queue(&self.queue()?),
            Model::Lock => self.search::<Lock>(&self.lock()?, budget),
            Model::Log => self.log()?,
            Model::Bank | Model::Kafka | Model::ListAppend | Model::RwRegister => {
                unreachable!("{model} has a check of its own")
            }
        })
    }

    pub(super) fn search<M: linearizable::Model>(&self, operations: &Operations<M>, budget: u64) -> Finding {
        let printer = Printer { process: &|process| self.legend.history.process(process), time: &|at| self.moment(at) };
        match linearizable::check_with::<M>(operations, printer, budget) {
            Linearizability::Linearizable { .. } => Finding::Pass,
            Linearizability::Violation(found) => {
                let details = Some(Box::new(Details::Linearization(found.data)));
                Finding::Fail(Violation { details, ..Violation::new(found.explanation).at(found.at) }.into())
            }
            undecided @ Linearizability::Exhausted { .. } => Finding::Unknown(format!("{undecided}: raise the budget")),
            Linearizability::Unchecked { why } => Finding::Unknown(why),
            vacuous @ Linearizability::Vacuous => Finding::Vacuous(vacuous.to_string()),
        }
    }

    /// The search, after a cheaper check that may have found a violation. The search then only explains it better.
    pub(super) fn search_after<M: linearizable::Model>(
        &self,
        operations: &Operations<M>,
        found: Violations,
    ) -> Finding {
        let budget = if found.is_empty() { self.options.budget } else { self.options.budget.min(EXPLANATION) };
        match self.search::<M>(operations, budget) {
            explained @ Finding::Fail(_) => explained,
            finding => finding.unless(found),
        }
    }

    /// Shows a position in an explanation.
    pub(super) fn moment(&self, position: u64) -> String {
        self.legend.history.moment(position)
    }

    pub(super) fn code(&self, value: &'h Value) -> i64 {
        self.legend.code(value)
    }

    /// The code of a value that is not `nil`.
    pub(super) fn optional(&self, value: &'h Value) -> Option<i64> {
        (!value.is_nil()).then(|| self.code(value))
    }

    /// Returns `ret` for an operation whose `:ok` repeats its argument. Jepsen's checkers read the repetition, so the
    /// two must agree.
    pub(super) fn confirmed<R>(call: &Call<'h>, ret: R) -> Result<R, String> {
        if call.output == call.argument() || matches!(call.output, Value::Nil | Value::Bool(true)) {
            Ok(ret)
        } else {
            Err(call.output.is_not(&format!("`{}`, as in the invocation", call.input.short())))
        }
    }

    /// Adds the operations that make the initial state. They come one after another, before all others.
    pub(super) fn begin_with<O, R>(operations: &mut Vec<Operation<O, R>>, first: impl IntoIterator<Item = (O, R)>) {
        for (n, (op, ret)) in (0..).zip(first) {
            operations.push(Operation::ok(INITIAL_PROCESS, 2 * n..2 * n + 1, op, ret));
        }
    }

    /// The items of the initial value.
    pub(super) fn initial_items(&self) -> impl Iterator<Item = i64> {
        let items = self.options.initial.as_ref().and_then(|initial| initial.elements().ok());
        items.unwrap_or_default().iter().map(|item| self.code(item))
    }

    fn register(&self) -> Result<Operations<Register>, BadEvent> {
        // The model cannot write or expect "no value". Where a history does, `nil` is a value that is written first.
        let has_nil = |call: &Call<'_>| match call.f() {
            "write" => call.argument().is_nil(),
            f => f == "cas" && call.argument().pair().is_some_and(|pair| pair.iter().any(Value::is_nil)),
        };
        let initial = self.options.initial.as_ref().or_else(|| self.calls.iter().any(has_nil).then_some(&Value::Nil));
        let op = |call: &Call<'h>| match (call.f(), call.argument()) {
            ("read", _) => Ok(RegisterOp::Read),
            ("write", value) => Ok(RegisterOp::Write { value: self.code(value) }),
            ("cas", value) => {
                let [old, new] = value.pair().ok_or_else(|| value.is_not("`:value [old new]`"))?;
                Ok(RegisterOp::Cas { expected: self.code(old), new: self.code(new) })
            }
            _ => Err(call.is_not("`:read`, `:write` or `:cas`")),
        };
        let mut all = operations(self.calls, op, |op, call| match op {
            RegisterOp::Read if initial.is_some() => Ok(RegisterRet::Value(Some(self.code(call.output)))),
            RegisterOp::Read => Ok(RegisterRet::Value(self.optional(call.output))),
            RegisterOp::Write { .. } => Self::confirmed(call, RegisterRet::Done),
            RegisterOp::Cas { .. } if !has_succeeded(call) => Ok(RegisterRet::Swapped(false)),
            RegisterOp::Cas { .. } => Self::confirmed(call, RegisterRet::Swapped(true)),
        })?;
        Self::begin_with(
            &mut all,
            initial.map(|value| (RegisterOp::Write { value: self.code(value) }, RegisterRet::Done)),
        );
        Ok(all)
    }

    fn kv(&self) -> Result<Operations<Kv>, BadEvent> {
        let value = |value: &Value| text(value).unwrap_or_default();
        let op = |call: &Call<'h>| match call.f() {
            "get" => Ok(KvOp::Get { key: key(call)? }),
            "put" => Ok(KvOp::Put { key: key(call)?, value: value(call.argument()) }),
            "append" => Ok(KvOp::Append { key: key(call)?, value: string(call.argument())? }),
            _ => Err(call.is_not("`:get`, `:put` or `:append`")),
        };
        operations(self.calls, op, |op, call| match op {
            KvOp::Get { .. } => Ok(KvRet::Value(value(call.output))),
            _ => Self::confirmed(call, KvRet::Done),
        })
    }

    fn store(&self) -> Result<Operations<Store>, BadEvent> {
        let some = |value: &Value| text(value).ok_or_else(|| value.is_not("a value"));
        let op = |call: &Call<'h>| match (call.f(), call.argument()) {
            ("get", _) => Ok(StoreOp::Get { key: key(call)? }),
            ("put", value) => Ok(StoreOp::Put { key: key(call)?, value: some(value)? }),
            ("append", value) => Ok(StoreOp::Append { key: key(call)?, value: string(value)? }),
            ("delete", _) => Ok(StoreOp::Delete { key: key(call)? }),
            ("cas", value) => {
                let [old, new] = value.pair().ok_or_else(|| value.is_not("`:value [old new]`"))?;
                Ok(StoreOp::Cas { key: key(call)?, expected: text(old), new: some(new)? })
            }
            ("scan", range) => {
                let is_known = |(name, _): &(Value, Value)| matches!(name.name(), Some("from" | "to" | "limit"));
                if matches!(range, Value::Map(fields) if !fields.iter().all(is_known)) {
                    return Err(range.is_not("a range with only the fields `:from`, `:to` and `:limit`"));
                }
                let bound = |name| string(range.field(name).ok_or_else(|| range.is_not("`{:from key, :to key}`"))?);
                let limit = range.field("limit").map_or(Ok(u64::MAX), Value::natural)?.try_into().unwrap_or(usize::MAX);
                Ok(StoreOp::Scan { from: bound("from")?, to: bound("to")?, limit })
            }
            _ => Err(call.is_not("`:get`, `:put`, `:append`, `:cas`, `:delete` or `:scan`")),
        };
        let pair = |pair: &Value| {
            let [key, value] = pair.pair().ok_or_else(|| pair.is_not("`[key value]`"))?;
            Ok((string(key)?, some(value)?))
        };
        operations(self.calls, op, |op, call| {
            Ok(match op {
                StoreOp::Get { .. } => StoreRet::Value(text(call.output)),
                StoreOp::Put { .. } | StoreOp::Append { .. } => Self::confirmed(call, StoreRet::Done)?,
                StoreOp::Cas { .. } if !has_succeeded(call) => StoreRet::Swapped(false),
                StoreOp::Cas { .. } => Self::confirmed(call, StoreRet::Swapped(true))?,
                StoreOp::Delete { .. } => StoreRet::Deleted(call.output.boolean()?),
                StoreOp::Scan { .. } => {
                    StoreRet::Pairs(call.output.list()?.iter().map(pair).collect::<Result<_, String>>()?)
                }
            })
        })
    }

    /// A pop with an unknown outcome may stand for the loss of an element that no pop and no last read has returned.
    fn linearizable_list(&self, all: &Operations<List>) -> Finding {
        let mut missing = BTreeSet::new();
        let mut last_read: &[i64] = &[];
        for (one, _, ret) in completed(all) {
            match (&one.op, ret) {
                (ListOp::Append { value } | ListOp::Insert { value, .. }, _) => _ = missing.insert(value),
                (_, ListRet::Popped(Some(value))) => _ = missing.remove(value),
                (_, ListRet::Values(values)) => last_read = values,
                _ => {}
            }
        }
        for value in last_read {
            missing.remove(value);
        }
        let unknown = all.iter().filter(|one| one.op == ListOp::Pop && one.outcome == Outcome::Unknown).count();
        self.hidden.borrow_mut().losses += unknown.min(missing.len());
        self.search::<List>(all, self.options.budget)
    }

    fn list(&self) -> Result<Operations<List>, BadEvent> {
        let op = |call: &Call<'h>| match (call.f(), call.argument()) {
            ("read", _) => Ok(ListOp::Read),
            ("append", value) => Ok(ListOp::Append { value: self.code(value) }),
            ("insert", value) => {
                let [at, value] = value.pair().ok_or_else(|| value.is_not("`:value [index value]`"))?;
                Ok(ListOp::Insert { at: at.natural()?.try_into().unwrap_or(usize::MAX), value: self.code(value) })
            }
            ("pop", _) => Ok(ListOp::Pop),
            _ => Err(call.is_not("`:read`, `:append`, `:insert` or `:pop`")),
        };
        let mut all = operations(self.calls, op, |op, call| {
            Ok(match op {
                ListOp::Read => ListRet::Values(call.output.list()?.iter().map(|item| self.code(item)).collect()),
                ListOp::Pop => ListRet::Popped(self.optional(call.output)),
                ListOp::Append { .. } | ListOp::Insert { .. } => Self::confirmed(call, ListRet::Done)?,
            })
        })?;
        Self::begin_with(&mut all, self.initial_items().map(|value| (ListOp::Append { value }, ListRet::Done)));
        Ok(all)
    }

    /// Without owners, all operations have the owner `nil`, so any process may release, as in Knossos.
    fn lock(&self) -> Result<Operations<Lock>, BadEvent> {
        let op = |call: &Call<'h>| match (call.f(), self.legend.code(call.input)) {
            ("acquire", owner) => Ok(LockOp::Acquire { owner }),
            ("try-acquire" | "try_acquire", owner) => Ok(LockOp::TryAcquire { owner }),
            ("release", owner) => Ok(LockOp::Release { owner }),
            _ => Err(call.is_not("`:acquire`, `:try-acquire` or `:release`")),
        };
        operations(self.calls, op, |op, call| match op {
            LockOp::Acquire { .. } if has_succeeded(call) => Ok(LockRet::Done),
            LockOp::Acquire { .. } => {
                Err("an `:acquire` cannot return `false`: use `:fail` or `:try-acquire`".to_owned())
            }
            _ => Ok(LockRet::Succeeded(has_succeeded(call))),
        })
    }

    fn log(&self) -> Result<Finding, BadEvent> {
        let is_append = |call: &Call<'h>| match call.f() {
            f @ ("append" | "read") => Ok(f == "append"),
            _ => Err(call.is_not("`:append` or `:read`")),
        };
        let all = operations(self.calls, is_append, |&is_append, call| {
            let index = call.output.natural()?;
            Ok(if is_append { ordered::Access::Append(index) } else { ordered::Access::Read(index) })
        })?;
        let Some(Violation { at_ns, explanation, .. }) = ordered::check(&all, |_, it| Some(*it)).into_iter().next()
        else {
            return Ok(Finding::Pass);
        };
        let at = at_ns.unwrap_or_default();
        Ok(Finding::fail(at, format!("log: {}: {explanation}", self.legend.history.place(at))))
    }
}

/// The function, the key and the value of `[:r 3 nil]`. A read may lack its `nil`.
pub(super) fn micro_op(step: &Value) -> Result<(&str, &Value, &Value), String> {
    match step.items() {
        Some([f, key, value]) => f.name().map(|f| (f, key, value)),
        Some([f, key]) => f.name().filter(|f| matches!(*f, "r" | "read" | "scan")).map(|f| (f, key, &Value::Nil)),
        _ => None,
    }
    .ok_or_else(|| step.is_not("a micro-operation such as `[:r 3 nil]`"))
}

/// An `:ok` is a success, unless its `:value` is `false`.
fn has_succeeded(call: &Call<'_>) -> bool {
    *call.output != Value::Bool(false)
}

/// A string as it is, and any other value but `nil` as EDN in angle brackets, so that `1` and `"1"` differ.
fn text(value: &Value) -> Option<String> {
    (!value.is_nil()).then(|| string(value).unwrap_or_else(|_| format!("<{value}>")))
}

fn string(value: &Value) -> Result<String, String> {
    if let Value::String(text) = value { Ok(text.to_string()) } else { Err(value.is_not("a string")) }
}

fn key(call: &Call<'_>) -> Result<String, String> {
    call.key().and_then(text).ok_or_else(|| "expected a field `:key`".to_owned())
}
