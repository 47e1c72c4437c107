//! The operations of histories as the requests and replies of Maelstrom's `doc/workloads.md`.

use seedbed::check::transactions::{Access, Txn};
use seedbed::history::Op;
use seedbed::models::{CounterOp, CounterRet, SetOp, SetRet, StoreOp, StoreRet};
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::params::Workload;

/// An operation that a node is asked for.
pub(super) trait Request: Op {
    /// The body, without its `msg_id`.
    fn body(&self, workload: Workload) -> Json;

    /// The result in the body of a reply of the right type. An error says what was expected.
    fn result(&self, workload: Workload, reply: &Json) -> Result<Self::Ret, &'static str>;

    /// The result, if an error with this code says what the operation has found.
    fn result_of_error(&self, _code: i64) -> Option<Self::Ret> {
        None
    }

    /// Whether it only reads.
    fn is_read(&self) -> bool {
        matches!(self.kind(), "read" | "get")
    }
}

/// Returns its text.
#[derive(Clone, Debug, Hash, Serialize)]
pub(super) struct Echo(pub String);

impl Op for Echo {
    type Ret = Any;
    const KINDS: &'static [&'static str] = &["echo"];
}

impl Request for Echo {
    fn body(&self, _: Workload) -> Json {
        json!({ "type": "echo", "echo": self.0 })
    }

    fn result(&self, _: Workload, reply: &Json) -> Result<Any, &'static str> {
        reply.get("echo").map(Any::of).ok_or("an `echo`")
    }
}

/// Returns a new id.
#[derive(Clone, Debug, Hash, Serialize)]
pub(super) struct Generate;

impl Op for Generate {
    type Ret = Any;
    const KINDS: &'static [&'static str] = &["generate"];
}

impl Request for Generate {
    fn body(&self, _: Workload) -> Json {
        json!({ "type": "generate" })
    }

    fn result(&self, _: Workload, reply: &Json) -> Result<Any, &'static str> {
        reply.get("id").map(Any::of).ok_or("an `id`")
    }
}

/// Any value of JSON, as its text.
#[derive(Clone, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Any(String);

impl Any {
    pub(super) fn of(value: &Json) -> Any {
        Any(value.to_string())
    }
}

impl Serialize for Any {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serde_json::from_str::<Json>(&self.0).unwrap_or_default().serialize(serializer)
    }
}

impl std::fmt::Debug for Any {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl Request for SetOp {
    fn body(&self, workload: Workload) -> Json {
        match self {
            SetOp::Add { value } if workload == Workload::GSet => json!({ "type": "add", "element": value }),
            SetOp::Add { value } => json!({ "type": "broadcast", "message": value }),
            _ => json!({ "type": "read" }),
        }
    }

    fn result(&self, workload: Workload, reply: &Json) -> Result<SetRet, &'static str> {
        let (field, expected) = match workload {
            Workload::GSet => ("value", "a list of integers as `value`"),
            _ => ("messages", "a list of integers as `messages`"),
        };
        let values = || reply[field].as_array()?.iter().map(Json::as_i64).collect::<Option<_>>();
        if self.is_read() { values().map(SetRet::Values).ok_or(expected) } else { Ok(SetRet::Done) }
    }
}

impl Request for CounterOp {
    fn body(&self, _: Workload) -> Json {
        match self {
            CounterOp::Add { by } => json!({ "type": "add", "delta": by }),
            _ => json!({ "type": "read" }),
        }
    }

    fn result(&self, _: Workload, reply: &Json) -> Result<CounterRet, &'static str> {
        let value = reply["value"].as_i64().map(CounterRet::Value);
        if self.is_read() { value.ok_or("an integer as `value`") } else { Ok(CounterRet::Done) }
    }
}

/// The keys and the values of lin-kv are integers, which the model has as text.
impl Request for StoreOp {
    fn body(&self, _: Workload) -> Json {
        let number = |text: &str| text.parse::<i64>().ok();
        match self {
            StoreOp::Get { key } => json!({ "type": "read", "key": number(key) }),
            StoreOp::Put { key, value } => json!({ "type": "write", "key": number(key), "value": number(value) }),
            StoreOp::Cas { key, expected: Some(from), new } => {
                json!({ "type": "cas", "key": number(key), "from": number(from), "to": number(new) })
            }
            _ => unreachable!("lin-kv has no {self:?}"),
        }
    }

    fn result(&self, _: Workload, reply: &Json) -> Result<StoreRet, &'static str> {
        match self {
            StoreOp::Get { .. } => {
                let value = reply.get("value").and_then(|value| nullable(value, |it| Some(it.as_i64()?.to_string())));
                value.map(StoreRet::Value).ok_or("an integer or null as `value`")
            }
            StoreOp::Cas { .. } => Ok(StoreRet::Swapped(true)),
            _ => Ok(StoreRet::Done),
        }
    }

    /// 20 is `key-does-not-exist`, and 22 is `precondition-failed`. Maelstrom ignores both, and so misses a lost key.
    fn result_of_error(&self, code: i64) -> Option<StoreRet> {
        match (self, code) {
            (StoreOp::Get { .. }, 20) => Some(StoreRet::Value(None)),
            (StoreOp::Cas { .. }, 20 | 22) => Some(StoreRet::Swapped(false)),
            _ => None,
        }
    }
}

impl Request for Txn {
    fn body(&self, _: Workload) -> Json {
        json!({ "type": "txn", "txn": self.accesses.iter().map(micro_op).collect::<Json>() })
    }

    fn result(&self, _: Workload, reply: &Json) -> Result<Vec<Access>, &'static str> {
        let list = |list: &Json| list.as_array()?.iter().map(Json::as_u64).collect::<Option<Vec<_>>>();
        let completed = |(access, done): (&Access, &Json)| {
            let (asked, [f, key, value]) = (micro_op(access), &done.as_array()?[..]) else { return None };
            Some(match *access {
                _ if (f, key) != (&asked[0], &asked[1]) => return None,
                Access::List { key, .. } => {
                    Access::List { key, found: Some(nullable(value, list)?.unwrap_or_default()) }
                }
                Access::Read { key, .. } => Access::Read { key, found: Some(nullable(value, Json::as_u64)?) },
                _ => (*value == asked[2]).then(|| access.clone())?,
            })
        };
        let done = reply["txn"].as_array().filter(|done| done.len() == self.accesses.len());
        let done = done.and_then(|done| self.accesses.iter().zip(done).map(completed).collect());
        done.ok_or("the `txn` of the request with the results of its reads")
    }

    fn is_read(&self) -> bool {
        self.accesses.iter().all(|access| matches!(access, Access::List { .. } | Access::Read { .. }))
    }
}

fn micro_op(access: &Access) -> Json {
    match access {
        Access::Append { key, value } => json!(["append", key, value]),
        Access::Write { key, value } => json!(["w", key, value]),
        Access::List { key, .. } | Access::Read { key, .. } => json!(["r", key, null]),
        Access::Scan { .. } => unreachable!("Maelstrom has no scans"),
    }
}

/// `Some(None)` for null, and `None` for what `read` refuses.
fn nullable<T>(value: &Json, read: impl Fn(&Json) -> Option<T>) -> Option<Option<T>> {
    if value.is_null() { Some(None) } else { read(value).map(Some) }
}

#[test]
fn a_reply_must_repeat_its_transaction() {
    let accesses = vec![Access::List { key: 1, found: None }, Access::Append { key: 2, value: 3 }];
    let txn = Txn { level: seedbed::check::transactions::Level::named("serializable").unwrap(), accesses };
    let read = |reply: Json| {
        txn.result(Workload::TxnListAppend, &json!({ "txn": reply })).map(|done| done[0].to_string()).ok()
    };
    assert_eq!(read(json!([["r", 1, [7]], ["append", 2, 3]])).unwrap(), "read 1: [7]");
    assert_eq!(read(json!([["r", 1, null], ["append", 2, 3]])).unwrap(), "read 1: []");
    for wrong in [
        json!([["r", 1, null]]),
        json!([["r", 1], ["append", 2, 3]]),
        json!([["r", 1, 7], ["append", 2, 3]]),
        json!([["r", 2, null], ["append", 2, 3]]),
        json!([["r", 1, null], ["append", 2, 4]]),
    ] {
        assert_eq!(read(wrong), None);
    }
}
