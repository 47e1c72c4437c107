//! Translates the operations of histories into requests, and replies into their results. The formats are those of
//! Maelstrom's `doc/workloads.md`.

use seedbed::check::transactions::{Access, Txn};
use seedbed::history::{Op, OpClass};
use seedbed::models::{CounterOp, CounterRet, SetOp, SetRet, StoreOp, StoreRet};
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::params::Workload;
use super::wire::{KEY_DOES_NOT_EXIST, PRECONDITION_FAILED};

/// An operation that a node is asked for.
pub(super) trait Request: Op {
    /// The body, without its `msg_id`.
    fn body(&self, workload: Workload) -> Json;

    /// The result in the body of a reply of the right type. An error says what was expected.
    fn result(&self, workload: Workload, reply: &Json) -> Result<Self::Ret, &'static str>;

    /// The result of the operation, if an error with this code is one, such as a missing key for a read.
    fn result_of_error(&self, _code: i64) -> Option<Self::Ret> {
        None
    }

    /// Whether it only reads.
    fn is_read(&self) -> bool {
        self.class() == OpClass::Read
    }
}

/// The operation of the workload `echo`, which must return its text.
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

/// The operation of the workload `unique-ids`, which returns a new id.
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
        let integers = |list: &Json| list.as_array()?.iter().map(Json::as_i64).collect::<Option<_>>();
        // Maelstrom's schema for a list accepts null, which is how Go writes an empty slice.
        let values = || nullable(reply.get(field)?, integers).map(Option::unwrap_or_default);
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

    /// Maelstrom ignores the operations that end with these errors, and so misses a lost key.
    fn result_of_error(&self, code: i64) -> Option<StoreRet> {
        match (self, code) {
            (StoreOp::Get { .. }, KEY_DOES_NOT_EXIST) => Some(StoreRet::Value(None)),
            (StoreOp::Cas { .. }, KEY_DOES_NOT_EXIST | PRECONDITION_FAILED) => Some(StoreRet::Swapped(false)),
            _ => None,
        }
    }
}

impl Request for Txn {
    fn body(&self, _: Workload) -> Json {
        json!({ "type": "txn", "txn": self.accesses.iter().map(micro_op).collect::<Json>() })
    }

    fn result(&self, _: Workload, reply: &Json) -> Result<Vec<Access>, &'static str> {
        const EXPECTED: &str = "the `txn` of the request with the results of its reads";
        let replied = reply["txn"].as_array().filter(|replied| replied.len() == self.accesses.len()).ok_or(EXPECTED)?;
        self.accesses.iter().zip(replied).map(|(access, replied)| completed(access, replied).ok_or(EXPECTED)).collect()
    }
}

/// Returns an access with the result from its micro-operation in a reply, or `None` if that does not match the access.
fn completed(access: &Access, replied: &Json) -> Option<Access> {
    let [f, key, value] = &replied.as_array()?[..] else { return None };
    let asked = micro_op(access);
    if *f != asked[0] || *key != asked[1] {
        return None;
    }
    let list = |list: &Json| list.as_array()?.iter().map(Json::as_u64).collect::<Option<Vec<_>>>();
    match *access {
        Access::List { key, .. } => Some(Access::List { key, found: Some(nullable(value, list)?.unwrap_or_default()) }),
        Access::Read { key, .. } => Some(Access::Read { key, found: Some(nullable(value, Json::as_u64)?) }),
        _ if *value == asked[2] => Some(access.clone()),
        _ => None,
    }
}

/// An access in the form `[f, key, value]`.
fn micro_op(access: &Access) -> Json {
    match access {
        Access::Append { key, value } => json!(["append", key, value]),
        Access::Write { key, value } => json!(["w", key, value]),
        Access::List { key, .. } | Access::Read { key, .. } => json!(["r", key, null]),
        Access::Scan { .. } => unreachable!("Maelstrom has no scans"),
    }
}

/// Reads a value that may be null. Returns `Some(None)` for null, and `None` if `read` rejects the value.
fn nullable<T>(value: &Json, read: impl Fn(&Json) -> Option<T>) -> Option<Option<T>> {
    if value.is_null() { Some(None) } else { read(value).map(Some) }
}

#[test]
fn null_is_an_empty_list_but_no_empty_map() {
    use seedbed::check::kafka::{LogOp, Offsets};

    for (workload, field) in [(Workload::Broadcast, "messages"), (Workload::GSet, "value")] {
        let read = |reply| SetOp::Read.result(workload, &reply).ok();
        assert_eq!(read(json!({ field: null })), Some(SetRet::Values([].into())));
        assert_eq!([read(json!({})), read(json!({ field: [null] }))], [None, None]);
    }
    let poll = |msgs: Json| LogOp::Poll { offsets: Offsets::new() }.result(Workload::Kafka, &json!({ "msgs": msgs }));
    assert!(poll(json!({ "k": null })).is_ok() && poll(Json::Null).is_err());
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
