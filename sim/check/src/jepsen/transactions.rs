//! Transactions as Elle reads them: `:value` is a vector of micro-operations.

use serde_json::Value;

use super::decode::{expected, items, natural};
use super::write::edn_of;
use crate::transactions::Access;

/// Elle's two kinds of transactional workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    /// Appends to lists and reads them: `[[:append 3 1] [:r 4 [1 2]]]`. Beyond Elle, `[:scan [3 5] [[4 [1 2]]]]` reads
    /// the lists of a half-open range of keys.
    ListAppend,
    /// Writes registers and reads them: `[[:w 3 1] [:r 4 2]]`.
    RwRegister,
}

/// The micro-operations of a transaction. Only those of a committed transaction have results.
pub(super) fn accesses(workload: Workload, value: &Value, is_committed: bool) -> Result<Vec<Access>, String> {
    let all = items(value).ok_or("`:value` must be a vector of accesses")?;
    all.iter().map(|one| access(workload, one, is_committed)).collect()
}

/// The values of a list; `nil` is an empty one.
fn list(value: &Value) -> Result<Vec<u64>, String> {
    match items(value) {
        Some(list) => list.iter().map(natural).collect(),
        None if value.is_null() => Ok(Vec::new()),
        None => Err(expected("a list", value)),
    }
}

/// `[:append 3 1]`, `[:r 3 [1 2]]`, `[:w 3 1]`, `[:r 3 nil]`, `[:scan [3 5] [[3 [1 2]]]]`
fn access(workload: Workload, value: &Value, is_committed: bool) -> Result<Access, String> {
    let Some([what, key, value]) = items(value) else {
        return Err(expected("an access such as `[:r 3 nil]`", value));
    };
    let found = is_committed.then_some(value);
    if what.as_str() == Some("scan") && workload == Workload::ListAppend {
        return scan(key, found);
    }
    let key = natural(key)?;
    match (what.as_str(), workload) {
        (Some("append"), Workload::ListAppend) => Ok(Access::Append { key, value: natural(value)? }),
        (Some("w"), Workload::RwRegister) => Ok(Access::Write { key, value: natural(value)? }),
        (Some("r"), Workload::RwRegister) => {
            let read = |value: &Value| if value.is_null() { Ok(None) } else { natural(value).map(Some) };
            Ok(Access::Read { key, found: found.map(read).transpose()? })
        }
        (Some("r"), _) => Ok(Access::List { key, found: found.map(list).transpose()? }),
        _ => Err(format!("unknown access `{}`", edn_of(what))),
    }
}

/// All lists of the keys from the first to the one before the second.
fn scan(range: &Value, found: Option<&Value>) -> Result<Access, String> {
    let Some([from, to]) = items(range) else {
        return Err(expected("a range of keys such as `[3 5]`", range));
    };
    let pair = |pair: &Value| match items(pair) {
        Some([key, value]) => Ok((natural(key)?, list(value)?)),
        _ => Err(expected("a key with its list, such as `[3 [1 2]]`", pair)),
    };
    let read = |value: &Value| match items(value) {
        Some(pairs) => pairs.iter().map(pair).collect(),
        None => Err(expected("the keys of a scan with their lists", value)),
    };
    Ok(Access::Scan { from: natural(from)?, to: natural(to)?, found: found.map(read).transpose()? })
}
