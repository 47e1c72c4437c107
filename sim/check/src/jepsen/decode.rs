//! The events of each model.

use serde_json::Value;

use super::Event;
use super::write::edn_of;
use crate::linearizable::Model;
use crate::models::*;

/// A model whose operations can be read from Jepsen's events. An error says what was expected and what was found.
///
/// | model | `:f` and `:value` of an invocation → `:value` of its completion, where that is read |
/// |---|---|
/// | [`Register`] | `:read` → integer or `nil`; `:write 3`; `:cas [3 4]` |
/// | [`Kv`] | with a field `:key`: `:get` → text; `:put "a"`; `:append "a"` |
/// | [`Counter`] | `:read` → integer; `:add 3` |
/// | [`Set`] | `:read` → set or vector; `:add 3`; `:remove 3`; `:contains 3` → `true` or `false` |
/// | [`List`] | `:read` → vector; `:append 3`; `:insert [index 3]`; `:pop` → integer or `nil` |
/// | [`Queue`] | `:enqueue 3`; `:dequeue` → integer or `nil` |
/// | [`Lock`] | `:acquire`; `:release`. `:value` may number the owner; without it, any process may release |
/// | [`Keyed`] | those of the inner model, with each `:value` as `[key value]`, as in `jepsen.independent` |
pub trait Decode: Model {
    /// The operation of an `:invoke`.
    fn op(invocation: &Event) -> Result<Self::Op, String>;

    /// The result of `op`, from its `:ok`.
    fn ret(op: &Self::Op, completion: &Event) -> Result<Self::Ret, String>;
}

impl Decode for Register {
    fn op(event: &Event) -> Result<RegisterOp, String> {
        match event.f() {
            "read" => Ok(RegisterOp::Read),
            "write" => Ok(RegisterOp::Write { value: integer(event.value())? }),
            "cas" => {
                let [old, new] = pair("`:value [old new]`", event.value())?;
                Ok(RegisterOp::Cas { expected: integer(old)?, new: integer(new)? })
            }
            other => Err(unknown("`:read`, `:write` or `:cas`", other)),
        }
    }

    fn ret(op: &RegisterOp, event: &Event) -> Result<RegisterRet, String> {
        Ok(match op {
            RegisterOp::Read => RegisterRet::Value(optional(event.value())?),
            RegisterOp::Write { .. } => RegisterRet::Done,
            RegisterOp::Cas { .. } => RegisterRet::Swapped(true),
        })
    }
}

impl Decode for Kv {
    fn op(event: &Event) -> Result<KvOp, String> {
        let key = text_field(event, "key")?;
        match event.f() {
            "get" => Ok(KvOp::Get { key }),
            "put" => Ok(KvOp::Put { key, value: text_field(event, "value")? }),
            "append" => Ok(KvOp::Append { key, value: text_field(event, "value")? }),
            other => Err(unknown("`:get`, `:put` or `:append`", other)),
        }
    }

    fn ret(op: &KvOp, event: &Event) -> Result<KvRet, String> {
        Ok(match op {
            KvOp::Get { .. } if event.fields.get("value") == Some(&Value::Null) => KvRet::Value(String::new()),
            KvOp::Get { .. } => KvRet::Value(text_field(event, "value")?),
            KvOp::Put { .. } | KvOp::Append { .. } => KvRet::Done,
        })
    }
}

impl Decode for Counter {
    fn op(event: &Event) -> Result<CounterOp, String> {
        match event.f() {
            "read" => Ok(CounterOp::Read),
            "add" => Ok(CounterOp::Add { by: integer(event.value())? }),
            other => Err(unknown("`:read` or `:add`", other)),
        }
    }

    fn ret(op: &CounterOp, event: &Event) -> Result<CounterRet, String> {
        Ok(match op {
            CounterOp::Add { .. } => CounterRet::Done,
            CounterOp::Read | CounterOp::FetchAdd { .. } => CounterRet::Value(integer(event.value())?),
        })
    }
}

impl Decode for Set {
    fn op(event: &Event) -> Result<SetOp, String> {
        match event.f() {
            "read" => Ok(SetOp::Read),
            "add" => Ok(SetOp::Add { value: integer(event.value())? }),
            "remove" => Ok(SetOp::Remove { value: integer(event.value())? }),
            "contains" => Ok(SetOp::Contains { value: integer(event.value())? }),
            other => Err(unknown("`:read`, `:add`, `:remove` or `:contains`", other)),
        }
    }

    fn ret(op: &SetOp, event: &Event) -> Result<SetRet, String> {
        let value = event.value();
        Ok(match op {
            SetOp::Read => SetRet::Values(integers(value)?.into_iter().collect()),
            SetOp::Contains { .. } => {
                SetRet::WasPresent(value.as_bool().ok_or_else(|| expected("`true` or `false`", value))?)
            }
            SetOp::Add { .. } | SetOp::Remove { .. } => SetRet::Done,
        })
    }
}

impl Decode for List {
    fn op(event: &Event) -> Result<ListOp, String> {
        match event.f() {
            "read" => Ok(ListOp::Read),
            "append" => Ok(ListOp::Append { value: integer(event.value())? }),
            "insert" => {
                let [at, value] = pair("`:value [index value]`", event.value())?;
                Ok(ListOp::Insert { at: natural(at)?.try_into().unwrap_or(usize::MAX), value: integer(value)? })
            }
            "pop" => Ok(ListOp::Pop),
            other => Err(unknown("`:read`, `:append`, `:insert` or `:pop`", other)),
        }
    }

    fn ret(op: &ListOp, event: &Event) -> Result<ListRet, String> {
        Ok(match op {
            ListOp::Read => ListRet::Values(integers(event.value())?),
            ListOp::Pop => ListRet::Popped(optional(event.value())?),
            ListOp::Append { .. } | ListOp::Insert { .. } => ListRet::Done,
        })
    }
}

impl Decode for Queue {
    fn op(event: &Event) -> Result<QueueOp, String> {
        match event.f() {
            "enqueue" => Ok(QueueOp::Enqueue { value: integer(event.value())? }),
            "dequeue" => Ok(QueueOp::Dequeue),
            other => Err(unknown("`:enqueue` or `:dequeue`", other)),
        }
    }

    fn ret(op: &QueueOp, event: &Event) -> Result<QueueRet, String> {
        Ok(match op {
            QueueOp::Enqueue { .. } => QueueRet::Done,
            QueueOp::Dequeue => QueueRet::Value(optional(event.value())?),
        })
    }
}

impl Decode for Lock {
    fn op(event: &Event) -> Result<LockOp, String> {
        let owner = u32::try_from(optional(event.value())?.unwrap_or(0));
        let owner = owner.map_err(|_| expected("an owner from 0 to 2^32 - 1", event.value()))?;
        match event.f() {
            "acquire" => Ok(LockOp::Acquire { owner }),
            "release" => Ok(LockOp::Release { owner }),
            other => Err(unknown("`:acquire` or `:release`", other)),
        }
    }

    fn ret(op: &LockOp, _: &Event) -> Result<LockRet, String> {
        Ok(match op {
            LockOp::Acquire { .. } => LockRet::Done,
            LockOp::TryAcquire { .. } | LockOp::Release { .. } => LockRet::Succeeded(true),
        })
    }
}

impl<M: Decode> Decode for Keyed<M> {
    fn op(event: &Event) -> Result<KeyedOp<M::Op>, String> {
        let (key, event) = without_key(event)?;
        Ok(KeyedOp { key, op: M::op(&event)? })
    }

    fn ret(keyed: &KeyedOp<M::Op>, event: &Event) -> Result<M::Ret, String> {
        M::ret(&keyed.op, &without_key(event)?.1)
    }
}

/// The key of an event with `:value [key value]`, and the event with only the value.
fn without_key(event: &Event) -> Result<(String, Event), String> {
    let [key, value] = pair("`:value [key value]`", event.value())?;
    let mut inner = event.clone();
    inner.fields["value"] = value.clone();
    Ok((text(key), inner))
}

pub(super) fn expected(what: &str, found: &Value) -> String {
    format!("expected {what}, found `{}`", edn_of(found))
}

fn unknown(names: &str, found: &str) -> String {
    format!("expected `:f` to be {names}, found `{found}`")
}

pub(super) fn items(value: &Value) -> Option<&[Value]> {
    value.as_array().map(Vec::as_slice)
}

fn pair<'a>(what: &str, value: &'a Value) -> Result<&'a [Value; 2], String> {
    items(value).and_then(|items| items.try_into().ok()).ok_or_else(|| expected(what, value))
}

pub(super) fn natural(value: &Value) -> Result<u64, String> {
    value.as_u64().ok_or_else(|| expected("an integer from 0", value))
}

fn integer(value: &Value) -> Result<i64, String> {
    value.as_i64().ok_or_else(|| expected("an integer", value))
}

/// An integer or `nil`.
fn optional(value: &Value) -> Result<Option<i64>, String> {
    if value.is_null() { Ok(None) } else { integer(value).map(Some) }
}

/// A collection of integers; `nil` is an empty one.
fn integers(value: &Value) -> Result<Vec<i64>, String> {
    let all = if value.is_null() { &[] } else { items(value).ok_or_else(|| expected("a vector or a set", value))? };
    all.iter().map(integer).collect()
}

/// A string as it is, and any other value as EDN.
fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| edn_of(value), str::to_owned)
}

fn text_field(event: &Event, name: &str) -> Result<String, String> {
    event.fields.get(name).map(text).ok_or_else(|| format!("expected `:{name}`"))
}
