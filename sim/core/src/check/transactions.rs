//! Checks the isolation of a run's transactions, using the checker in [`::check::transactions`].

use std::fmt::{self, Debug};

pub use ::check::transactions::*;
use ::check::{Operation, Outcome};
use serde::{Deserialize, Serialize};

use super::{Check, Conclusion, Finished, Verdict};
use crate::api::history::{Op, OpClass};
use crate::base::data::Data;

/// A transaction whose accesses are known in advance, as a client operation. Its result is the same list of accesses
/// with the results of the reads filled in.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Txn {
    /// The isolation level that the client requests.
    pub level: Level,
    /// The reads and writes, in order. Reads have no results yet.
    pub accesses: Vec<Access>,
}

impl Debug for Txn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.accesses.fmt(f)
    }
}

impl Op for Txn {
    type Ret = Vec<Access>;
    const KINDS: &'static [&'static str] = &["transaction"];

    fn class(&self) -> OpClass {
        let writes = self.accesses.iter().any(|one| matches!(one, Access::Append { .. } | Access::Write { .. }));
        if writes { OpClass::Write } else { OpClass::Read }
    }

    fn model(&self) -> Option<&'static str> {
        let has_registers = self.accesses.iter().any(|one| matches!(one, Access::Read { .. } | Access::Write { .. }));
        Some(if has_registers { "rw-register" } else { "list-append" })
    }

    fn level(&self) -> Option<Level> {
        Some(self.level)
    }

    fn export(&self) -> Data {
        micro_operations(&self.accesses)
    }

    fn export_result(ret: &Vec<Access>) -> Option<Data> {
        Some(micro_operations(ret))
    }
}

/// Accesses in the notation of Elle: `[["append", 3, 1], ["r", 4, [1, 2]]]`.
fn micro_operations(accesses: &[Access]) -> Data {
    let micro_operation = |access: &Access| match access {
        Access::Append { key, value } => Data::of(&("append", key, value)),
        Access::Write { key, value } => Data::of(&("w", key, value)),
        Access::List { key, found } => Data::of(&("r", key, found)),
        Access::Read { key, found } => Data::of(&("r", key, found)),
        Access::Scan { from, to, found } => Data::of(&("scan", (from, to), found)),
    };
    Data::List(accesses.iter().map(micro_operation).collect())
}

/// Checks that each transaction has the isolation level that its client requested. If clients request different levels,
/// the history is checked against the strongest level that all of them imply.
///
/// The signature of a failure includes the anomaly, as in `isolation:G-single`.
#[doc(hidden)]
pub struct Isolated;

impl Check for Isolated {
    const NAME: &'static str = "isolation";
    const IS_SAFETY: bool = true;

    fn check(run: &Finished) -> Result<Verdict, String> {
        if let Some(verdict) = run.without_a_success::<Txn>() {
            return Ok(verdict);
        }
        let operations = run.history.of::<Txn>();
        let levels = operations.iter().map(|operation| operation.op.level);
        let Some(level) = levels.reduce(Level::common) else { return Ok(Verdict::Inapplicable) };
        let transactions: Vec<Transaction> = operations.into_iter().map(transaction).collect();
        let report = check_named(&transactions, &|process| run.client_of(process), run.budget);
        if let Some(both) = report.ambiguous {
            let [one, other] = both.map(|nth| &transactions[nth].accesses);
            return Err(format!("the values written to a key must be unique, but {one:?} and {other:?} share one"));
        }
        let mut conclusion = Conclusion::default();
        conclusion.violations = report.violations(level, &level.to_string());
        if !report.holds(level) {
            conclusion.undecided = Some(format!("found neither a violation nor a version order that is {level}"));
        }
        Ok(conclusion.into())
    }
}

/// An operation as the checker takes it. Only a committed one has the results of its reads.
fn transaction(Operation { process, op, invoked, outcome, .. }: Operation<Txn, Vec<Access>>) -> Transaction {
    let (status, accesses) = match outcome {
        Outcome::Ok { at, ret } => (Status::Committed { at }, ret),
        Outcome::Failed { .. } => (Status::Aborted, op.accesses),
        Outcome::Unknown => (Status::Unknown, op.accesses),
    };
    Transaction::new(process, invoked, accesses, status)
}
