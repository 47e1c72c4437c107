//! Parses transactions in Elle's format, where `:value` is a vector of micro-operations such as
//! `[[:append :x 2] [:r :x [1 2]]]`.
//!
//! As an extension to Elle, `[:scan [3 5] [[4 [1 2]]]]` reads the lists in a half-open range of keys.

use super::history::{BadEvent, Call};
use super::legend::Legend;
use super::objects::micro_op;
use super::{Model, Value};
use crate::Outcome;
use crate::hash::FixedMap;
use crate::meaning::Meaning;
use crate::transactions::{Access, Status, Transaction};
use crate::values::Values;

/// Parses each call as a transaction. A read of the `initial` value counts as a read of an unwritten register.
pub(super) fn parse_transactions<'h>(
    calls: &[Call<'h>],
    model: Model,
    initial: Option<&Value>,
    legend: &Legend<'h>,
) -> Result<Vec<Transaction>, BadEvent> {
    let keys = key_legend(calls, legend);
    let has_scans = keys.is_none();
    let mut writes = Writes::default();
    let mut transactions = Vec::new();
    for call in calls {
        let model = call.model().unwrap_or(model);
        let reader = Reader { model, initial, legend, has_scans, has_results: call.ok_at().is_some() };
        let transaction = reader.transaction(call).map_err(|why| call.bad_output(why))?;
        add_writes(&mut writes, &transaction, keys, legend).map_err(|why| call.bad_output(why))?;
        transactions.push(transaction);
    }
    Ok(transactions)
}

/// The legend of the keys. With scans there is none, since the keys must keep their order and so stand for themselves.
pub(super) fn key_legend<'a, 'h>(calls: &[Call<'_>], legend: &'a Legend<'h>) -> Option<&'a Legend<'h>> {
    (!calls.iter().any(has_scan)).then_some(legend)
}

fn has_scan(call: &Call<'_>) -> bool {
    let steps = call.argument().items().unwrap_or_default();
    steps.iter().any(|step| matches!(micro_op(step), Ok((Some(Meaning::Scan), ..))))
}

/// For each key and value, the position of the transaction that writes it.
type Writes = FixedMap<(u64, u64), u64>;

/// Adds the writes of a transaction. A read identifies its writer by the value, so a repeated value is an error.
fn add_writes(
    writes: &mut Writes,
    transaction: &Transaction,
    keys: Option<&Legend<'_>>,
    legend: &Legend<'_>,
) -> Result<(), String> {
    let position = match transaction.status {
        Status::Committed { at } => at,
        Status::Unknown => transaction.invoked,
        Status::Aborted => return Ok(()),
    };
    for access in &transaction.accesses {
        let (Access::Append { key, value } | Access::Write { key, value }) = *access else { continue };
        let Some(first) = writes.insert((key, value), position) else { continue };

        let write =
            format!("{} to key {}", legend.values().one(value), keys.map_or(Values::DECIMAL, Legend::values).one(key));
        let first = legend.history.place(first);
        return Err(format!("a second write of {write}, after the one at {first}; each write needs a new value"));
    }
    Ok(())
}

/// Reads the micro-operations of one transaction.
struct Reader<'a, 'h> {
    model: Model,
    initial: Option<&'a Value>,
    legend: &'a Legend<'h>,
    /// Whether the history has scans, which need the order of the keys.
    has_scans: bool,
    /// Whether the values of reads are results. Otherwise they are placeholders, and are ignored.
    has_results: bool,
}

impl<'h> Reader<'_, 'h> {
    fn transaction(&self, call: &Call<'h>) -> Result<Transaction, String> {
        let steps = if self.has_results { call.output } else { call.input };
        let accesses = self.accesses(steps)?;
        if self.has_results && !call.input.is_nil() {
            self.check_completion(call)?;
        }

        let status = match call.outcome() {
            Outcome::Ok { at, .. } => Status::Committed { at },
            Outcome::Failed { .. } => Status::Aborted,
            Outcome::Unknown => Status::Unknown,
        };
        Ok(Transaction { process: call.pair.process, invoked: call.pair.invoked, accesses, status })
    }

    /// Checks that a completion repeats its invocation, apart from the results.
    fn check_completion(&self, call: &Call<'h>) -> Result<(), String> {
        let without_results = Reader { has_results: false, ..*self };
        let invoked = without_results.accesses(call.input)?;
        let completed = without_results.accesses(call.output)?;
        if invoked != completed {
            let expected = format!("the micro-operations of the invocation, `{}`", call.input.short());
            return Err(call.output.expected(&expected));
        }
        Ok(())
    }

    fn accesses(&self, steps: &'h Value) -> Result<Vec<Access>, String> {
        let steps = steps.items().ok_or_else(|| steps.expected("`:value` to be a vector of micro-operations"))?;
        match self.model {
            Model::RwRegister => steps.iter().map(|step| self.register_access(step)).collect(),
            _ => steps.iter().map(|step| self.list_access(step)).collect(),
        }
    }

    fn list_access(&self, step: &'h Value) -> Result<Access, String> {
        let (meaning, key, value) = micro_op(step)?;
        match meaning {
            Some(Meaning::Append) => Ok(Access::Append { key: self.key(key)?, value: self.legend.code(value) }),
            Some(Meaning::Read) => {
                let key = self.key(key)?;
                let found = if self.has_results { Some(self.list(value)?) } else { None };
                Ok(Access::List { key, found })
            }
            Some(Meaning::Scan) => {
                let [from, to] = key.pair().ok_or_else(|| key.expected("a range of keys such as `[3 5]`"))?;
                let found = if self.has_results { Some(self.lists(value)?) } else { None };
                Ok(Access::Scan { from: self.key(from)?, to: self.key(to)?, found })
            }
            _ => Err(step.expected("`[:append key value]` or `[:r key list]`")),
        }
    }

    fn register_access(&self, step: &'h Value) -> Result<Access, String> {
        let (meaning, key, value) = micro_op(step)?;
        let is_initial = value.is_nil() || Some(value) == self.initial;
        match meaning {
            Some(Meaning::Write) if is_initial => {
                Err(step.expected("a write of a new value, and not of the initial one"))
            }
            Some(Meaning::Write) => Ok(Access::Write { key: self.key(key)?, value: self.legend.code(value) }),
            Some(Meaning::Read) if self.has_results => {
                // The read has a result in any case, but that result is `None` if the register is unwritten.
                let result = if is_initial { None } else { Some(self.legend.code(value)) };
                Ok(Access::Read { key: self.key(key)?, found: Some(result) })
            }
            Some(Meaning::Read) => Ok(Access::Read { key: self.key(key)?, found: None }),
            _ => Err(step.expected("`[:w key value]` or `[:r key value]`")),
        }
    }

    fn key(&self, key: &'h Value) -> Result<u64, String> {
        if self.has_scans {
            key.natural().map_err(|_| key.expected("a non-negative integer as a key, since the history has scans"))
        } else {
            Ok(self.legend.code(key))
        }
    }

    fn list(&self, list: &'h Value) -> Result<Vec<u64>, String> {
        Ok(list.list()?.iter().map(|value| self.legend.code(value)).collect())
    }

    /// The result of a scan.
    fn lists(&self, pairs: &'h Value) -> Result<Vec<(u64, Vec<u64>)>, String> {
        let pair = |pair: &'h Value| {
            let [key, list] = pair.pair().ok_or_else(|| pair.expected("a key with its list, such as `[3 [1 2]]`"))?;
            Ok((self.key(key)?, self.list(list)?))
        };
        pairs.list()?.iter().map(pair).collect()
    }
}
