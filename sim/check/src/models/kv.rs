//! A key/value map with get, put and append.

use serde::{Deserialize, Serialize};

use super::map_state::MapState;
use super::texts::{TextOp, Texts};
use super::wrong_type;
use crate::linearizable::object::Task;
use crate::linearizable::search::Conclusion;
use crate::linearizable::{Hints, Keys, Model};

/// A map from strings to strings. A key that was never written holds the empty string.
///
/// A put or append with an unknown outcome may take effect at any later time, or never.
pub struct Kv;

/// An operation on a [`Kv`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum KvOp {
    /// Returns the value.
    Get {
        /// The key.
        key: String,
    },
    /// Replaces the value.
    Put {
        /// The key.
        key: String,
        /// The new value.
        value: String,
    },
    /// Appends to the value.
    Append {
        /// The key.
        key: String,
        /// The text to append.
        value: String,
    },
}

impl KvOp {
    /// The key that the operation accesses.
    pub fn key(&self) -> &str {
        let (KvOp::Get { key } | KvOp::Put { key, .. } | KvOp::Append { key, .. }) = self;
        key
    }
}

/// The result of a [`KvOp`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum KvRet {
    /// The value that a get returned. It is empty if the key was never written.
    Value(String),
    /// The result of a put or an append.
    Done,
}

impl Model for Kv {
    type Op = KvOp;
    type Ret = KvRet;
    type State = String;
    type Key = String;
    const NAME: &'static str = "kv";
    const HINTS: Hints<Kv> = Hints { search, ..Hints::NONE.precondition(precondition) };

    fn keys(op: &KvOp, _: Option<&KvRet>) -> Keys<String> {
        Keys::One(op.key().to_owned())
    }

    fn init() -> String {
        String::new()
    }

    fn step(state: &String, op: &KvOp, ret: Option<&KvRet>) -> Option<String> {
        match (op, ret) {
            (KvOp::Get { .. }, None) => Some(state.clone()),
            (KvOp::Get { .. }, Some(KvRet::Value(value))) => (value == state).then(|| state.clone()),
            (KvOp::Put { value, .. }, None | Some(KvRet::Done)) => Some(value.clone()),
            (KvOp::Append { value, .. }, None | Some(KvRet::Done)) => Some(format!("{state}{value}")),
            (_, Some(ret)) => wrong_type(op, ret),
        }
    }

    fn describe(op: &KvOp, ret: Option<&KvRet>) -> String {
        let call = match op {
            KvOp::Get { key } => format!("get({key})"),
            KvOp::Put { key, value } => format!("put({key}, {value:?})"),
            KvOp::Append { key, value } => format!("append({key}, {value:?})"),
        };
        match ret {
            None | Some(KvRet::Done) => call,
            Some(KvRet::Value(value)) => format!("{call} -> {value:?}"),
        }
    }

    fn is_read_only(op: &KvOp, _: Option<&KvRet>) -> bool {
        matches!(op, KvOp::Get { .. })
    }
}

fn search<M: Model<Op = KvOp, Ret = KvRet, Key = String>>(task: &Task<'_, M>) -> (u64, Conclusion) {
    task.search(&Texts::new(task, Some(""), act))
}

fn precondition(op: &KvOp, ret: &KvRet) -> Option<String> {
    match ret {
        KvRet::Value(value) => Some(format!("{} would have to be {value:?}", op.key())),
        KvRet::Done => None,
    }
}

fn act<'a>(op: &'a KvOp, ret: Option<&'a KvRet>) -> TextOp<'a> {
    match (op, ret) {
        (KvOp::Get { .. }, Some(KvRet::Value(value))) => TextOp::Get(Some(Some(value))),
        (KvOp::Get { .. }, _) => TextOp::Get(None),
        (KvOp::Put { value, .. }, _) => TextOp::Put(value),
        (KvOp::Append { value, .. }, _) => TextOp::Append(value),
    }
}

/// The same map as [`Kv`], checked as a single object instead of key by key. It is slower to check, which demonstrates
/// the benefit of partitioning by key.
pub struct KvMap;

impl Model for KvMap {
    type Op = KvOp;
    type Ret = KvRet;
    type State = MapState;
    type Key = String;
    const NAME: &'static str = "kv-map";
    const HINTS: Hints<KvMap> = Hints { is_partitioned: false, search, ..Hints::NONE.precondition(precondition) };

    fn keys(op: &KvOp, ret: Option<&KvRet>) -> Keys<String> {
        Kv::keys(op, ret)
    }

    fn init() -> MapState {
        MapState::default()
    }

    fn step(state: &MapState, op: &KvOp, ret: Option<&KvRet>) -> Option<MapState> {
        let before = state.get(op.key()).unwrap_or_default();
        match (op, ret) {
            (KvOp::Get { .. }, None) => Some(state.clone()),
            (KvOp::Get { .. }, Some(KvRet::Value(value))) => (value == before).then(|| state.clone()),
            (KvOp::Put { key, value }, None | Some(KvRet::Done)) => Some(state.with(key, Some(value))),
            (KvOp::Append { key, value }, None | Some(KvRet::Done)) => {
                Some(state.with(key, Some(&[before, value].concat())))
            }
            (_, Some(ret)) => wrong_type(op, ret),
        }
    }

    fn describe(op: &KvOp, ret: Option<&KvRet>) -> String {
        Kv::describe(op, ret)
    }

    fn is_read_only(op: &KvOp, ret: Option<&KvRet>) -> bool {
        Kv::is_read_only(op, ret)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kv_steps_and_descriptions() {
        let append = KvOp::Append { key: "x".into(), value: "b".into() };
        let state = Kv::step(&"a".to_string(), &append, Some(&KvRet::Done)).unwrap();
        assert_eq!(state, "ab");
        assert_eq!(Kv::describe(&append, Some(&KvRet::Done)), r#"append(x, "b")"#);
        let get = KvOp::Get { key: "x".into() };
        let right = KvRet::Value("ab".into());
        let wrong = KvRet::Value("a".into());
        assert_eq!(Kv::step(&state, &get, Some(&right)), Some("ab".to_string()));
        assert_eq!(Kv::step(&state, &get, Some(&wrong)), None);
        assert_eq!(Kv::describe(&get, Some(&wrong)), r#"get(x) -> "a""#);
    }
}
