//! Transactions as Elle reads them: `:value` is a vector of micro-operations.
//!
//! As an extension to Elle, `[:scan [3 5] [[4 [1 2]]]]` reads the lists in a half-open range of keys.

use super::history::{BadEvent, Call};
use super::legend::Legend;
use super::objects::micro_op;
use super::{Error, Model, Value};
use crate::Outcome;
use crate::hash::FixedMap;
use crate::transactions::{Access, Isolation, Level, Order, Status, Transaction};

/// A read of the `initial` value is a read of a register that was not written.
pub(super) fn transactions<'h>(
    calls: &[Call<'h>],
    model: Model,
    initial: Option<&Value>,
    legend: &Legend<'h>,
) -> Result<Vec<Transaction>, BadEvent> {
    let is_scan = |step: &Value| micro_op(step).is_ok_and(|(f, ..)| f == "scan");
    let has_scans = calls.iter().flat_map(|call| call.argument().items().unwrap_or_default()).any(is_scan);
    let mut writers = FixedMap::default();
    let mut transaction = |call: &Call<'h>| {
        let (steps, status) = match call.outcome() {
            Outcome::Ok { at, .. } => (call.output, Status::Committed { at }),
            Outcome::Failed { .. } => (call.input, Status::Aborted),
            Outcome::Unknown => (call.input, Status::Unknown),
        };
        let model = call.model().unwrap_or(model);
        let reader = Reader { model, initial, legend, has_scans, has_results: call.ok().is_some() };
        let accesses = reader.accesses(steps)?;

        // Apart from its results, a completion must repeat its invocation.
        let invoked = Reader { has_results: false, ..reader };
        if reader.has_results && !call.input.is_nil() && invoked.accesses(call.input)? != invoked.accesses(steps)? {
            return Err(steps.is_not(&format!("the micro-operations of the invocation, `{}`", call.input.short())));
        }

        // A read identifies its writer by the value, so values must be unique for each key.
        for access in &accesses {
            if status != Status::Aborted
                && let Access::Append { key, value } | Access::Write { key, value } = *access
                && let Some(first) = writers.insert((key, value), call.ok().unwrap_or(call.pair.invoked))
            {
                let write = legend.restored(&format!("{value} to key {key}"));
                let first = legend.history.place(first);
                return Err(format!(
                    "a second write of {write}, after the one at {first}; each write needs a new value"
                ));
            }
        }
        Ok(Transaction { process: call.pair.process, invoked: call.pair.invoked, accesses, status })
    };
    calls.iter().map(|call| transaction(call).map_err(|why| call.bad_output(why))).collect()
}

/// Reads the micro-operations of one transaction.
struct Reader<'a, 'h> {
    model: Model,
    initial: Option<&'a Value>,
    legend: &'a Legend<'h>,
    /// Whether the history has scans, which need the order of the keys.
    has_scans: bool,
    has_results: bool,
}

impl<'h> Reader<'_, 'h> {
    fn accesses(&self, steps: &'h Value) -> Result<Vec<Access>, String> {
        let steps = steps.items().ok_or_else(|| steps.is_not("`:value` to be a vector of micro-operations"))?;
        steps.iter().map(|step| self.access(step)).collect()
    }

    fn access(&self, step: &'h Value) -> Result<Access, String> {
        let (f, key, value) = micro_op(step)?;
        let found = self.has_results.then_some(value);
        let is_initial = value.is_nil() || Some(value) == self.initial;
        Ok(match (f, self.model) {
            ("append", Model::ListAppend) => Access::Append { key: self.key(key)?, value: self.legend.code(value) },
            ("r" | "read", Model::ListAppend) => {
                let key = self.key(key)?;
                let found = found.map(|list| self.list(list)).transpose()?;
                Access::List { key, found }
            }
            ("scan", Model::ListAppend) => {
                let [from, to] = key.pair().ok_or_else(|| key.is_not("a range of keys such as `[3 5]`"))?;
                let found = found.map(|pairs| self.lists(pairs)).transpose()?;
                Access::Scan { from: self.key(from)?, to: self.key(to)?, found }
            }
            ("w" | "write", Model::RwRegister) if is_initial => {
                return Err(step.is_not("a write of a new value, and not of the initial one"));
            }
            ("w" | "write", Model::RwRegister) => Access::Write { key: self.key(key)?, value: self.legend.code(value) },
            ("r" | "read", Model::RwRegister) => {
                let found = match found {
                    Some(_) if is_initial => Some(None),
                    Some(value) => Some(Some(self.legend.code(value))),
                    None => None,
                };
                Access::Read { key: self.key(key)?, found }
            }
            (_, Model::RwRegister) => return Err(step.is_not("`[:w key value]` or `[:r key value]`")),
            _ => return Err(step.is_not("`[:append key value]` or `[:r key list]`")),
        })
    }

    fn key(&self, key: &'h Value) -> Result<u64, String> {
        match self.has_scans {
            true => {
                key.natural().map_err(|_| key.is_not("a non-negative integer as a key, since the history has scans"))
            }
            false => Ok(self.legend.code(key)),
        }
    }

    fn list(&self, list: &'h Value) -> Result<Vec<u64>, String> {
        Ok(list.list()?.iter().map(|value| self.legend.code(value)).collect())
    }

    /// The result of a scan.
    fn lists(&self, pairs: &'h Value) -> Result<Vec<(u64, Vec<u64>)>, String> {
        let pair = |pair: &'h Value| {
            let [key, list] = pair.pair().ok_or_else(|| pair.is_not("a key with its list, such as `[3 [1 2]]`"))?;
            Ok((self.key(key)?, self.list(list)?))
        };
        pairs.list()?.iter().map(pair).collect()
    }
}

/// A level that is asked for. One that the checker does not know lies between two that it knows: it holds if the
/// stronger one does, and is violated if the weaker one is.
pub(super) struct Wanted {
    pub name: String,
    pub weaker: Level,
    pub stronger: Level,
}

/// The other levels of Elle's `consistency_model.clj`, each with its name in Adya's thesis if it has one.
const BETWEEN: [(&str, Option<&str>, Isolation, Isolation); 11] = {
    use Isolation::*;
    [
        ("cursor-stability", Some("PL-CS"), ReadCommitted, RepeatableRead),
        ("monotonic-view", Some("PL-2L"), ReadCommitted, SnapshotIsolation),
        ("monotonic-snapshot-read", Some("PL-MSR"), ReadCommitted, SnapshotIsolation),
        ("consistent-view", Some("PL-2+"), MonotonicAtomicView, SnapshotIsolation),
        ("forward-consistent-view", Some("PL-FCV"), MonotonicAtomicView, SnapshotIsolation),
        ("update-serializable", Some("PL-3U"), MonotonicAtomicView, Serializable),
        ("read-atomic", None, MonotonicAtomicView, SnapshotIsolation),
        ("update-atomic", None, MonotonicAtomicView, SnapshotIsolation),
        ("causal-cerone", None, MonotonicAtomicView, SnapshotIsolation),
        ("parallel-snapshot-isolation", None, MonotonicAtomicView, SnapshotIsolation),
        ("prefix", None, MonotonicAtomicView, SnapshotIsolation),
    ]
};

impl Wanted {
    pub(super) fn named(name: &str) -> Result<Wanted, Error> {
        if let Some(level) = Level::named(name) {
            return Ok(level.into());
        }
        let bare = name.trim_start_matches(':');
        let is_it = |known: &str| known.eq_ignore_ascii_case(bare);
        let Some((name, _, weaker, stronger)) =
            BETWEEN.into_iter().find(|(name, adya, ..)| is_it(name) || adya.is_some_and(is_it))
        else {
            let plain = Level::all().filter(|level| level.order == Order::Any).map(Level::name);
            let help = format!(
                "levels: {}; each also prefixed by `strong-session-` or `strong-`; strict-serializable; and Elle's {}",
                plain.collect::<Vec<_>>().join(", "),
                BETWEEN.map(|(name, ..)| name).join(", ")
            );
            return Err(Error::options(format!("unknown isolation level `{name}`"), help));
        };
        Ok(Wanted {
            name: name.replace('-', " "),
            weaker: weaker.with(Order::Any),
            stronger: stronger.with(Order::Any),
        })
    }
}

impl From<Level> for Wanted {
    fn from(level: Level) -> Wanted {
        Wanted { name: level.to_string(), weaker: level, stronger: level }
    }
}
