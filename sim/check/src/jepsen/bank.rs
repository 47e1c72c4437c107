//! Jepsen's bank: transfers move money between accounts, so every read of all accounts finds the same total.
//!
//! This holds under snapshot isolation. A read may be stale, so the transfers themselves are not examined.

use super::Value;
use super::history::{BadEvent, operations};
use super::objects::{Finding, Object};
use crate::history::completed;

/// The balances in a map of accounts or in a vector; `None` for a balance that is `nil`.
fn balances(accounts: &Value) -> Result<Vec<Option<i64>>, String> {
    let balance = |balance: &Value| if balance.is_nil() { Ok(None) } else { balance.integer().map(Some) };
    match accounts {
        Value::Map(accounts) => accounts.iter().map(|(_, one)| balance(one)).collect(),
        Value::Seq(all) => all.iter().map(balance).collect(),
        _ => Err(accounts.is_not("the balances, such as `{0 70, 1 30}`")),
    }
}

fn sum(balances: &[Option<i64>]) -> i128 {
    balances.iter().flatten().map(|balance| i128::from(*balance)).sum()
}

/// The total that an initial value gives.
pub(super) fn total(initial: &Value) -> Result<i128, String> {
    initial.integer().map(i128::from).or_else(|_| balances(initial).map(|all| sum(&all)))
}

impl Object<'_, '_> {
    pub(super) fn bank(&self) -> Result<Finding, BadEvent> {
        let all = operations(
            self.calls,
            |call| match call.f() {
                f @ ("read" | "transfer") => Ok(f == "read"),
                _ => Err(call.is_not("`:read` or `:transfer`")),
            },
            |is_read, call| {
                if *is_read { balances(call.output).map(|found| Some((call.output, found))) } else { Ok(None) }
            },
        )?;
        let reads: Vec<_> = completed(&all).filter_map(|(_, at, read)| read.as_ref().map(|read| (at, read))).collect();
        let is_empty = self.options.initial.is_none() && reads.iter().all(|(_, (_, found))| found.is_empty());
        if reads.is_empty() || is_empty {
            return Ok(Finding::Vacuous("the accounts were never read, so nothing was checked".to_owned()));
        }
        let (first, (_, first_found)) = &reads[0];

        // Transfers keep the total, so without an initial one the first read sets it.
        let initial = self.options.initial.as_ref().and_then(|initial| total(initial).ok());
        let (expected, source) = match initial {
            Some(total) => (total, "the initial total".to_owned()),
            None => (sum(first_found), format!("the total of the read at {}", self.moment(*first))),
        };

        for (at, (accounts, found)) in &reads {
            let anomaly = if found.contains(&None) {
                "an account without a balance".to_owned()
            } else if let (Some(Value::Map(known)), Value::Map(accounts)) = (&self.options.initial, accounts)
                && let Some((account, _)) = accounts.iter().find(|(one, _)| known.iter().all(|(other, _)| one != other))
            {
                format!("the unknown account {}", account.short())
            } else if sum(found) != expected {
                format!("the total {}, but {source} is {expected}", sum(found))
            } else if !self.options.allow_negative_balances && found.iter().flatten().any(|balance| *balance < 0) {
                "a negative balance".to_owned()
            } else {
                continue;
            };
            return Ok(Finding::fail(
                *at,
                format!("bank: the read at {} has {anomaly}: {}", self.moment(*at), accounts.short()),
            ));
        }
        Ok(match (initial, reads.len()) {
            (None, 1) => Finding::Unknown("there is only one read to compare: specify the initial total".to_owned()),
            _ => Finding::Pass,
        })
    }
}
