//! The EDN format of each model's operations.

use clojure_reader::edn::Edn;
use sim::check::linearizable::{Operation, Outcome};
use sim::check::transactions::{Access, Status, Transaction};
use sim::models::{KvOp, KvRet, RegisterOp, RegisterRet};

use super::Model;
use super::edn::{Read, get, name};

type Map = Edn<'static>;

fn items(value: &Map) -> Option<&[Map]> {
    match value {
        Edn::Vector(items) | Edn::List(items) => Some(items),
        _ => None,
    }
}

fn number(value: &Map) -> Result<u64, String> {
    match value {
        Edn::Int(number) if *number >= 0 => Ok(*number as u64),
        other => Err(format!("expected a number from 0, found `{other}`")),
    }
}

/// A transaction: a vector of accesses.
pub(crate) fn transaction(model: Model) -> impl Fn(&Read<Map>) -> Result<Transaction, String> {
    move |operation| {
        let (map, status) = match &operation.outcome {
            Outcome::Ok { at, ret } => (ret, Status::Committed { at: *at }),
            Outcome::Failed { .. } => (&operation.invoke, Status::Aborted),
            Outcome::Unknown => (&operation.invoke, Status::Unknown),
        };
        let all = get(map, "value").and_then(items).ok_or("`:value` must be a vector of accesses")?;
        let is_committed = matches!(status, Status::Committed { .. });
        let accesses = all.iter().map(|one| access(model, one, is_committed)).collect::<Result<_, _>>()?;
        Ok(Transaction { process: operation.process, invoked: operation.invoked, accesses, status })
    }
}

/// The values of a list; `nil` is an empty one.
fn list(value: &Map) -> Result<Vec<u64>, String> {
    match items(value) {
        Some(list) => list.iter().map(number).collect(),
        None if *value == Edn::Nil => Ok(Vec::new()),
        None => Err(format!("expected a list, found `{value}`")),
    }
}

/// `[:append 3 1]`, `[:r 3 [1 2]]`, `[:w 3 1]`, `[:r 3 nil]`, `[:scan [3 5] [[3 [1 2]]]]`
fn access(model: Model, value: &Map, is_committed: bool) -> Result<Access, String> {
    let Some([what, key, value]) = items(value) else {
        return Err(format!("expected an access such as `[:r 3 nil]`, found `{value}`"));
    };
    let found = is_committed.then_some(value);
    if name(what).as_deref() == Some("scan") && model == Model::ListAppend {
        return scan(key, found);
    }
    let key = number(key)?;
    match (name(what).as_deref(), model) {
        (Some("append"), Model::ListAppend) => Ok(Access::Append { key, value: number(value)? }),
        (Some("w"), Model::RwRegister) => Ok(Access::Write { key, value: number(value)? }),
        (Some("r"), Model::RwRegister) => {
            let read = |value: &Map| if *value == Edn::Nil { Ok(None) } else { number(value).map(Some) };
            Ok(Access::Read { key, found: found.map(read).transpose()? })
        }
        (Some("r"), _) => Ok(Access::List { key, found: found.map(list).transpose()? }),
        _ => Err(format!("unknown access `{what}`")),
    }
}

/// All lists of the keys from the first to the one before the second.
fn scan(range: &Map, found: Option<&Map>) -> Result<Access, String> {
    let Some([from, to]) = items(range) else {
        return Err(format!("expected a range of keys such as `[3 5]`, found `{range}`"));
    };
    let pair = |pair: &Map| match items(pair) {
        Some([key, value]) => Ok((number(key)?, list(value)?)),
        _ => Err(format!("expected a key with its list, such as `[3 [1 2]]`, found `{pair}`")),
    };
    let read = |value: &Map| match items(value) {
        Some(pairs) => pairs.iter().map(pair).collect(),
        None => Err(format!("expected the keys of a scan with their lists, found `{value}`")),
    };
    Ok(Access::Scan { from: number(from)?, to: number(to)?, found: found.map(read).transpose()? })
}

/// `:f :read`, `:f :write :value 3`, `:f :cas :value [3 4]`
pub(crate) fn register(operation: &Read<Map>) -> Result<Operation<RegisterOp, RegisterRet>, String> {
    const NIL: &Map = &Edn::Nil;
    let value = get(&operation.invoke, "value").unwrap_or(NIL);
    let number = |value: &Map| number(value).map(|number| number as i64);
    let op = match get(&operation.invoke, "f").and_then(name).as_deref() {
        Some("read") => RegisterOp::Read,
        Some("write") => RegisterOp::Write { value: number(value)? },
        Some("cas") => match items(value) {
            Some([expected, new]) => RegisterOp::Cas { expected: number(expected)?, new: number(new)? },
            _ => return Err(format!("expected `:value [old new]`, found `{value}`")),
        },
        _ => return Err("expected `:f` to be `:read`, `:write` or `:cas`".to_owned()),
    };
    let outcome = match (&operation.outcome, &op) {
        (Outcome::Ok { at, ret }, RegisterOp::Read) => {
            let value = get(ret, "value").filter(|value| **value != Edn::Nil);
            Outcome::Ok { at: *at, ret: RegisterRet::Value(value.map(number).transpose()?) }
        }
        (Outcome::Ok { at, .. }, RegisterOp::Write { .. }) => Outcome::Ok { at: *at, ret: RegisterRet::Done },
        (Outcome::Ok { at, .. }, RegisterOp::Cas { .. }) => Outcome::Ok { at: *at, ret: RegisterRet::Swapped(true) },
        (Outcome::Failed { at }, _) => Outcome::Failed { at: *at },
        (Outcome::Unknown, _) => Outcome::Unknown,
    };
    Ok(Operation { process: operation.process, op, invoked: operation.invoked, outcome })
}

/// `:f :get :key "k"`, `:f :put :key "k" :value "v"`, `:f :append :key "k" :value "v"`
pub(crate) fn kv(operation: &Read<Map>) -> Result<Operation<KvOp, KvRet>, String> {
    let text = |map: &Map, key: &str| match get(map, key) {
        Some(Edn::Str(text)) => Ok(text.to_string()),
        Some(other) => Ok(other.to_string()),
        None => Err(format!("expected `:{key}`")),
    };
    let (map, key) = (&operation.invoke, text(&operation.invoke, "key")?);
    let op = match get(map, "f").and_then(name).as_deref() {
        Some("get") => KvOp::Get { key },
        Some("put") => KvOp::Put { key, value: text(map, "value")? },
        Some("append") => KvOp::Append { key, value: text(map, "value")? },
        _ => return Err("expected `:f` to be `:get`, `:put` or `:append`".to_owned()),
    };
    let outcome = match (&operation.outcome, &op) {
        (Outcome::Ok { at, ret }, KvOp::Get { .. }) => {
            let value = if get(ret, "value") == Some(&Edn::Nil) { String::new() } else { text(ret, "value")? };
            Outcome::Ok { at: *at, ret: KvRet::Value(value) }
        }
        (Outcome::Ok { at, .. }, _) => Outcome::Ok { at: *at, ret: KvRet::Done },
        (Outcome::Failed { at }, _) => Outcome::Failed { at: *at },
        (Outcome::Unknown, _) => Outcome::Unknown,
    };
    Ok(Operation { process: operation.process, op, invoked: operation.invoked, outcome })
}
