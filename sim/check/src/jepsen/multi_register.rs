//! Registers that are read and written together.

use std::collections::BTreeMap;

use super::Value;
use super::history::{BadEvent, Call, INITIAL_PROCESS, operations};
use super::objects::{Object, Verdict, micro_op};
use crate::meaning::Meaning;
use crate::models::{MicroOp, MultiRegister, Register, RegisterOp, RegisterRet};
use crate::{Operation, Outcome};

type Operations = Vec<Operation<Vec<MicroOp>, Vec<Option<i64>>>>;

impl<'h> Object<'_, 'h> {
    pub(super) fn multi_register(&self) -> Result<Operations, BadEvent> {
        let steps = |value: &'h Value| -> Result<Vec<(MicroOp, Option<i64>)>, String> {
            let step = |step: &'h Value| match micro_op(step)? {
                (Some(Meaning::Read), key, value) => Ok((MicroOp::Read { key: self.code(key) }, self.optional(value))),
                (Some(Meaning::Write), key, value) => {
                    Ok((MicroOp::Write { key: self.code(key), value: self.optional(value) }, None))
                }
                _ => Err(step.expected("`[:read key value]` or `[:write key value]`")),
            };
            value.items().ok_or_else(|| value.expected("a vector of reads and writes"))?.iter().map(step).collect()
        };
        let op = |call: &Call<'h>| Ok(steps(call.argument())?.into_iter().map(|(step, _)| step).collect::<Vec<_>>());
        let mut all = operations(self.calls, op, |op, call| {
            let (done, found): (Vec<_>, Vec<_>) = steps(call.output)?.into_iter().unzip();
            if done == *op { Ok(found) } else { Err(call.output.expected("the reads and writes of the invocation")) }
        })?;
        let write = |key, value: &'h Value| MicroOp::Write { key, value: self.optional(value) };
        let writes: Vec<MicroOp> = match &self.options.initial {
            None => return Ok(all),
            Some(Value::Map(values)) => values.iter().map(|(key, value)| write(self.code(key), value)).collect(),
            Some(value) => {
                let mut keys: Vec<i64> = all.iter().flat_map(|one| &one.op).map(MicroOp::key).collect();
                crate::sort::ascending(&mut keys);
                keys.dedup();
                keys.into_iter().map(|key| write(key, value)).collect()
            }
        };
        let found = vec![None; writes.len()];
        Self::add_initial_operations(&mut all, [(writes, found)]);
        Ok(all)
    }

    /// Each register alone must be linearizable. That is cheap to check, and reveals most violations.
    pub(super) fn linearizable_registers(&self, all: &Operations) -> Verdict {
        let nil = self.code(&Value::Nil);
        let violations = projections(all, nil).into_iter().filter_map(|(key, mut register)| {
            // Unless it has an initial value, a register begins with `nil`.
            if register.iter().all(|one| one.process != INITIAL_PROCESS) {
                Self::add_initial_operations(&mut register, [(RegisterOp::Write { value: nil }, RegisterRet::Done)]);
            }
            let verdict = self.search::<Register>(&register, &self.values(), self.options.budget);
            let Verdict::Fail(found) = verdict else { return None };
            let key = self.values().one(key);
            let mut violation = found.into_iter().next()?;
            violation.explanation.insert_str(0, &format!("key {key}, where a read with a write is a cas: "));
            Some(violation)
        });
        self.search_after::<MultiRegister>(all, &self.values(), violations.collect())
    }
}

/// What the operations do to each register: a read before their first write, and their last write.
fn projections(all: &Operations, nil: i64) -> BTreeMap<i64, Vec<Operation<RegisterOp, RegisterRet>>> {
    let mut registers: BTreeMap<i64, Vec<_>> = BTreeMap::new();
    for one in all.iter().filter(|one| !matches!(one.outcome, Outcome::Failed { .. })) {
        let mut effects: BTreeMap<i64, (Option<i64>, Option<i64>)> = BTreeMap::new();
        for (n, step) in one.op.iter().enumerate() {
            match (step, effects.entry(step.key()).or_default()) {
                (MicroOp::Read { .. }, (read, None)) => *read = one.outcome.ret().map(|found| found[n].unwrap_or(nil)),
                (MicroOp::Read { .. }, _) => {}
                (MicroOp::Write { value, .. }, (_, written)) => *written = Some(value.unwrap_or(nil)),
            }
        }
        for (key, effect) in effects {
            let (op, ret) = match effect {
                (Some(expected), Some(new)) => (RegisterOp::Cas { expected, new }, RegisterRet::Swapped(true)),
                (None, Some(value)) => (RegisterOp::Write { value }, RegisterRet::Done),
                (read, None) => (RegisterOp::Read, RegisterRet::Value(read)),
            };
            let outcome =
                if let Outcome::Ok { at, .. } = one.outcome { Outcome::Ok { at, ret } } else { Outcome::Unknown };
            registers.entry(key).or_default().push(Operation {
                process: one.process,
                op,
                invoked: one.invoked,
                outcome,
            });
        }
    }
    registers
}
