//! Parses and checks the operations of a list: `:read`, `:append`, `:pop`, and `:insert` with `[index value]`.

use std::collections::BTreeSet;

use super::history::{BadEvent, Call, operations};
use super::objects::{Object, Operations, Verdict};
use crate::Outcome;
use crate::history::completed;
use crate::meaning::Meaning;
use crate::models::{List, ListOp, ListRet};

impl<'h> Object<'_, 'h> {
    pub(super) fn linearizable_list(&self, all: &Operations<List>) -> Verdict {
        // Each pop with an unknown outcome can hide the loss of one element.
        let unknown_pops = all.iter().filter(|pop| pop.op == ListOp::Pop && pop.outcome == Outcome::Unknown).count();
        self.hidden.borrow_mut().losses += unknown_pops.min(count_missing(all));

        self.search::<List>(all, &self.values(), self.options.budget)
    }

    pub(super) fn list(&self) -> Result<Operations<List>, BadEvent> {
        let mut all =
            operations(self.calls, |call| self.parse_list_op(call), |op, call| self.parse_list_result(op, call))?;
        let appends = self.initial_items().map(|value| (ListOp::Append { value }, ListRet::Done));
        Self::add_initial_operations(&mut all, appends);
        Ok(all)
    }

    fn parse_list_op(&self, call: &Call<'h>) -> Result<ListOp, String> {
        let argument = call.argument();
        match call.meaning() {
            Some(Meaning::Read) => Ok(ListOp::Read),
            Some(Meaning::Append) => Ok(ListOp::Append { value: self.code(argument) }),
            Some(Meaning::Insert) => {
                let [index, value] = argument.pair().ok_or_else(|| argument.expected("`:value [index value]`"))?;
                let at = index.natural()?.try_into().unwrap_or(usize::MAX);
                Ok(ListOp::Insert { at, value: self.code(value) })
            }
            Some(Meaning::Pop) => Ok(ListOp::Pop),
            _ => Err(call.unexpected_function("`:read`, `:append`, `:insert` or `:pop`")),
        }
    }

    fn parse_list_result(&self, op: &ListOp, call: &Call<'h>) -> Result<ListRet, String> {
        match op {
            ListOp::Read => {
                let items = call.output.list()?;
                Ok(ListRet::Values(items.iter().map(|item| self.code(item)).collect()))
            }
            ListOp::Pop => Ok(ListRet::Popped(self.optional(call.output))),
            ListOp::Append { .. } | ListOp::Insert { .. } => Self::check_echo(call, ListRet::Done),
        }
    }
}

/// The number of elements that were added, but that neither a pop nor the last read has returned.
fn count_missing(all: &Operations<List>) -> usize {
    let mut missing = BTreeSet::new();
    let mut last_read: &[i64] = &[];
    for (operation, _, ret) in completed(all) {
        if let ListOp::Append { value } | ListOp::Insert { value, .. } = &operation.op {
            missing.insert(value);
        } else if let ListRet::Popped(Some(value)) = ret {
            missing.remove(value);
        } else if let ListRet::Values(values) = ret {
            last_read = values;
        }
    }

    for value in last_read {
        missing.remove(value);
    }
    missing.len()
}
