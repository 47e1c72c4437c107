//! An ordered key/value store: keys can be deleted, and a range scan is atomic.

use serde::{Deserialize, Serialize};

use super::map_state::MapState;
use super::texts::{TextOp, Texts};
use super::wrong_type;
use crate::linearizable::object::Task;
use crate::linearizable::search::Conclusion;
use crate::linearizable::{Hints, Keys, Model};

/// An ordered map from strings to strings, initially empty.
///
/// Each key is checked separately, except that the keys in the range of a [scan](StoreOp::Scan) are checked together. A
/// scan over a few keys is therefore cheap to check. A scan that reached its limit covers only the keys up to the last
/// one that it returned, and implies nothing about later keys.
///
/// A put, append, compare-and-set or delete with an unknown outcome may take effect at any later time, or never. Such a
/// compare-and-set swaps the value if it finds the expected one at that time. A get or scan without a result is
/// ignored.
pub struct Store;

/// An operation on a [`Store`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StoreOp {
    /// Returns the value: [`StoreRet::Value`].
    Get {
        /// The key.
        key: String,
    },
    /// Inserts or replaces the value: [`StoreRet::Done`].
    Put {
        /// The key.
        key: String,
        /// The new value.
        value: String,
    },
    /// Appends to the value, or inserts it: [`StoreRet::Done`].
    Append {
        /// The key.
        key: String,
        /// The text to append.
        value: String,
    },
    /// Replaces the value if it is the expected one: [`StoreRet::Swapped`].
    Cas {
        /// The key.
        key: String,
        /// The expected value; `None` if the key must be absent.
        expected: Option<String>,
        /// The new value.
        new: String,
    },
    /// Deletes the key: [`StoreRet::Deleted`].
    Delete {
        /// The key.
        key: String,
    },
    /// Returns the first keys of a range with their values, in order: [`StoreRet::Pairs`].
    Scan {
        /// The first key of the range.
        from: String,
        /// The first key after the range.
        to: String,
        /// The maximum number of keys to return.
        limit: usize,
    },
}

/// The result of a [`StoreOp`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StoreRet {
    /// The value that a get returned, or `None` if the key was absent.
    Value(Option<String>),
    /// The result of a put or an append.
    Done,
    /// Whether a compare-and-set found the expected value.
    Swapped(bool),
    /// Whether the key of a delete was present.
    Deleted(bool),
    /// The keys and values that a scan returned.
    Pairs(Vec<(String, String)>),
}

impl StoreOp {
    /// The key that the operation accesses; `None` for a scan.
    pub fn key(&self) -> Option<&str> {
        match self {
            StoreOp::Get { key }
            | StoreOp::Put { key, .. }
            | StoreOp::Append { key, .. }
            | StoreOp::Cas { key, .. }
            | StoreOp::Delete { key } => Some(key),
            StoreOp::Scan { .. } => None,
        }
    }
}

impl Model for Store {
    type Op = StoreOp;
    type Ret = StoreRet;
    type State = MapState;
    type Key = String;
    const NAME: &'static str = "store";
    const HINTS: Hints<Store> = Hints { project, search, ..Hints::NONE.precondition(precondition) };

    fn keys(op: &StoreOp, ret: Option<&StoreRet>) -> Keys<String> {
        match (op, ret) {
            (StoreOp::Scan { from, limit, .. }, Some(StoreRet::Pairs(pairs))) if is_truncated(pairs, *limit) => {
                // The first string after the last key.
                let to = pairs.last().map_or(from.clone(), |(key, _)| format!("{key}\0"));
                Keys::Range { from: from.clone(), to }
            }
            (StoreOp::Scan { from, to, .. }, _) => Keys::Range { from: from.clone(), to: to.clone() },
            _ => Keys::One(op.key().unwrap_or_default().to_owned()),
        }
    }

    fn init() -> MapState {
        MapState::default()
    }

    fn step(state: &MapState, op: &StoreOp, ret: Option<&StoreRet>) -> Option<MapState> {
        match (op, ret) {
            (StoreOp::Get { .. } | StoreOp::Scan { .. }, None) => Some(state.clone()),
            (StoreOp::Get { key }, Some(StoreRet::Value(value))) => {
                (state.get(key) == value.as_deref()).then(|| state.clone())
            }
            (StoreOp::Put { key, value }, None | Some(StoreRet::Done)) => Some(state.with(key, Some(value))),
            (StoreOp::Append { key, value }, None | Some(StoreRet::Done)) => {
                Some(state.with(key, Some(&[state.get(key).unwrap_or_default(), value].concat())))
            }
            (StoreOp::Cas { key, expected, new }, None | Some(StoreRet::Swapped(_))) => {
                let swaps = state.get(key) == expected.as_deref();
                let fits = ret.is_none_or(|ret| *ret == StoreRet::Swapped(swaps));
                fits.then(|| if swaps { state.with(key, Some(new)) } else { state.clone() })
            }
            (StoreOp::Delete { key }, None | Some(StoreRet::Deleted(_))) => {
                let was_there = state.get(key).is_some();
                let fits = ret.is_none_or(|ret| *ret == StoreRet::Deleted(was_there));
                fits.then(|| if was_there { state.with(key, None) } else { state.clone() })
            }
            (StoreOp::Scan { from, to, limit }, Some(StoreRet::Pairs(pairs))) => {
                let seen = pairs.iter().map(|(key, value)| (&**key, &**value));
                state.range(from, to).take(*limit).eq(seen).then(|| state.clone())
            }
            (_, Some(ret)) => wrong_type(op, ret),
        }
    }

    fn describe(op: &StoreOp, ret: Option<&StoreRet>) -> String {
        let call = match op {
            StoreOp::Get { key } => format!("get({key})"),
            StoreOp::Put { key, value } => format!("put({key}, {value:?})"),
            StoreOp::Append { key, value } => format!("append({key}, {value:?})"),
            StoreOp::Cas { key, expected, new } => format!("cas({key}, {}, {new:?})", shown(expected.as_deref())),
            StoreOp::Delete { key } => format!("delete({key})"),
            StoreOp::Scan { from, to, limit: usize::MAX } => format!("scan({from}..{to})"),
            StoreOp::Scan { from, to, limit } => format!("scan({from}..{to}, limit {limit})"),
        };
        match ret {
            None | Some(StoreRet::Done) => call,
            Some(StoreRet::Value(value)) => format!("{call} -> {}", shown(value.as_deref())),
            Some(StoreRet::Swapped(yes) | StoreRet::Deleted(yes)) => format!("{call} -> {yes}"),
            Some(StoreRet::Pairs(pairs)) => format!("{call} -> {}", shown_pairs(pairs)),
        }
    }

    fn is_read_only(op: &StoreOp, ret: Option<&StoreRet>) -> bool {
        let fails = matches!(ret, Some(StoreRet::Swapped(false) | StoreRet::Deleted(false)));
        fails || matches!(op, StoreOp::Get { .. } | StoreOp::Scan { .. })
    }
}

fn search(task: &Task<'_, Store>) -> (u64, Conclusion) {
    task.search(&Texts::new(task, None, act))
}

fn precondition(op: &StoreOp, ret: &StoreRet) -> Option<String> {
    Some(match (op, ret) {
        (StoreOp::Get { key }, StoreRet::Value(Some(value))) => format!("{key} would have to be {value:?}"),
        (StoreOp::Get { key }, StoreRet::Value(None)) => format!("{key} would have to be absent"),
        (StoreOp::Cas { key, expected: Some(value), .. }, StoreRet::Swapped(true)) => {
            format!("{key} would have to be {value:?}")
        }
        (StoreOp::Cas { key, expected: Some(value), .. }, StoreRet::Swapped(false)) => {
            format!("{key} would have to differ from {value:?}")
        }
        (StoreOp::Cas { key, expected: None, .. }, StoreRet::Swapped(true))
        | (StoreOp::Delete { key }, StoreRet::Deleted(false)) => format!("{key} would have to be absent"),
        (StoreOp::Cas { key, expected: None, .. }, StoreRet::Swapped(false))
        | (StoreOp::Delete { key }, StoreRet::Deleted(true)) => format!("{key} would have to be present"),
        (StoreOp::Scan { from, limit, .. }, StoreRet::Pairs(pairs)) if is_truncated(pairs, *limit) => {
            let (last, _) = pairs.last()?;
            format!("the range from {from} through {last} would have to be {}", shown_pairs(pairs))
        }
        (StoreOp::Scan { from, to, .. }, StoreRet::Pairs(pairs)) => {
            format!("the range from {from} to before {to} would have to be {}", shown_pairs(pairs))
        }
        _ => return None,
    })
}

fn project(op: &StoreOp, ret: &StoreRet, key: &String) -> Option<(StoreOp, StoreRet)> {
    let StoreRet::Pairs(pairs) = ret else { return None };
    if !is_sound(op, pairs) {
        return None;
    }
    let value = pairs.iter().find(|(other, _)| other == key).map(|(_, value)| value.clone());
    Some((StoreOp::Get { key: key.clone() }, StoreRet::Value(value)))
}

fn act<'a>(op: &'a StoreOp, ret: Option<&'a StoreRet>) -> TextOp<'a> {
    let yes = match ret {
        Some(StoreRet::Swapped(yes) | StoreRet::Deleted(yes)) => Some(*yes),
        _ => None,
    };
    match (op, ret) {
        (StoreOp::Get { .. }, Some(StoreRet::Value(value))) => TextOp::Get(Some(value.as_deref())),
        (StoreOp::Get { .. }, _) => TextOp::Get(None),
        (StoreOp::Put { value, .. }, _) => TextOp::Put(value),
        (StoreOp::Append { value, .. }, _) => TextOp::Append(value),
        (StoreOp::Cas { expected, new, .. }, _) => TextOp::Cas { expected: expected.as_deref(), new, swapped: yes },
        (StoreOp::Delete { .. }, _) => TextOp::Delete(yes),
        (StoreOp::Scan { .. }, Some(StoreRet::Pairs(pairs))) if !is_sound(op, pairs) => TextOp::Impossible,
        (StoreOp::Scan { .. }, Some(StoreRet::Pairs(pairs))) => TextOp::Scan(Some(pairs)),
        (StoreOp::Scan { .. }, _) => TextOp::Scan(None),
    }
}

/// Whether a scan may return these pairs for some values.
fn is_sound(op: &StoreOp, pairs: &[(String, String)]) -> bool {
    let StoreOp::Scan { from, to, limit } = op else { return true };
    let is_in_range = |(key, _): &(String, String)| (from..to).contains(&key);
    pairs.len() <= *limit && pairs.iter().all(is_in_range) && pairs.is_sorted_by(|a, b| a.0 < b.0)
}

/// Whether a scan reached its limit, so that more keys may exist.
fn is_truncated(pairs: &[(String, String)], limit: usize) -> bool {
    pairs.len() >= limit
}

fn shown_pairs(pairs: &[(String, String)]) -> String {
    let pairs: Vec<String> = pairs.iter().map(|(key, value)| format!("{key}: {value:?}")).collect();
    format!("{{{}}}", pairs.join(", "))
}

fn shown(value: Option<&str>) -> String {
    value.map_or("nothing".to_owned(), |value| format!("{value:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linearizable::{Linearizability, Operation, Outcome, check};

    fn text(text: &str) -> String {
        text.to_owned()
    }

    fn put(key: &str, value: &str) -> StoreOp {
        StoreOp::Put { key: text(key), value: text(value) }
    }

    fn get(key: &str) -> StoreOp {
        StoreOp::Get { key: text(key) }
    }

    fn cas(key: &str, expected: Option<&str>, new: &str) -> StoreOp {
        StoreOp::Cas { key: text(key), expected: expected.map(text), new: text(new) }
    }

    fn scan(from: &str, to: &str, limit: usize) -> StoreOp {
        StoreOp::Scan { from: text(from), to: text(to), limit }
    }

    fn pairs<const N: usize>(pairs: [(&str, &str); N]) -> StoreRet {
        StoreRet::Pairs(pairs.map(|(key, value)| (text(key), text(value))).to_vec())
    }

    fn value(value: &str) -> StoreRet {
        StoreRet::Value(Some(text(value)))
    }

    fn ok(op: StoreOp, invoked: u64, at: u64, ret: StoreRet) -> Operation<StoreOp, StoreRet> {
        Operation { process: 0, op, invoked, outcome: Outcome::Ok { at, ret } }
    }

    fn unknown(op: StoreOp, invoked: u64) -> Operation<StoreOp, StoreRet> {
        Operation { process: 1, op, invoked, outcome: Outcome::Unknown }
    }

    /// The part of which the history is illegal, if it is.
    fn illegal(history: &[Operation<StoreOp, StoreRet>]) -> Option<String> {
        match check::<Store>(history, 10_000) {
            Linearizability::Linearizable { .. } => None,
            Linearizability::Violation(violation) => Some(violation.part),
            undecided => panic!("{undecided}"),
        }
    }

    #[test]
    fn each_operation_in_turn() {
        use StoreRet::{Deleted, Done, Swapped, Value};
        let delete = || StoreOp::Delete { key: text("a") };
        let append = || StoreOp::Append { key: text("a"), value: text("!") };
        let turns = [
            (get("a"), Value(None)),
            (delete(), Deleted(false)),
            (cas("a", Some("1"), "2"), Swapped(false)),
            (cas("a", None, "1"), Swapped(true)),
            (cas("a", None, "3"), Swapped(false)),
            (append(), Done),
            (get("a"), value("1!")),
            (put("b", "2"), Done),
            (scan("a", "c", 9), pairs([("a", "1!"), ("b", "2")])),
            (scan("a", "c", 1), pairs([("a", "1!")])),
            (scan("a", "b", 9), pairs([("a", "1!")])),
            (delete(), Deleted(true)),
            (append(), Done),
            (get("a"), value("!")),
        ];
        let history: Vec<_> = (0u64..).zip(turns).map(|(i, (op, ret))| ok(op, 10 * i, 10 * i + 5, ret)).collect();
        assert_eq!(illegal(&history), None);
        // Every other result must be rejected.
        let others = |ret: &StoreRet| match ret {
            Value(_) => vec![value("2"), Value(None)],
            Done => vec![],
            Swapped(yes) => vec![Swapped(!yes)],
            Deleted(yes) => vec![Deleted(!yes)],
            StoreRet::Pairs(_) => vec![pairs([]), pairs([("a", "1!"), ("c", "2")]), pairs([("b", "2")])],
        };
        for i in 0..history.len() {
            let Outcome::Ok { at, ret } = &history[i].outcome else { unreachable!() };
            for other in others(ret).into_iter().filter(|other| other != ret) {
                let mut history = history.clone();
                history[i].outcome = Outcome::Ok { at: *at, ret: other.clone() };
                assert!(illegal(&history).is_some(), "{other:?}: {history:#?}");
            }
        }
    }

    #[test]
    fn a_scan_sees_all_its_keys_at_one_moment() {
        let history = |first, second| {
            [
                ok(put("a", "1"), 0, 100, StoreRet::Done),
                ok(put("b", "1"), 0, 100, StoreRet::Done),
                ok(scan("a", "c", 9), 10, 40, first),
                ok(scan("a", "c", 9), 20, 50, second),
            ]
        };
        assert_eq!(illegal(&history(pairs([("a", "1")]), pairs([("a", "1"), ("b", "1")]))), None);
        // Of two that see one put each, neither can be first, although each key alone has an order.
        let torn = history(pairs([("a", "1")]), pairs([("b", "1")]));
        assert_eq!(illegal(&torn).as_deref(), Some("keys a, b"));
        // If only one key is wrong the violation names only that key.
        let stale = [&torn[..2], &[ok(scan("a", "c", 9), 110, 120, pairs([("b", "1")]))]].concat();
        assert_eq!(illegal(&stale).as_deref(), Some("key a"));
    }

    #[test]
    fn a_scan_of_what_nobody_wrote_is_checked() {
        let scan = |ret| illegal(&[ok(put("a", "1"), 0, 10, StoreRet::Done), ok(scan("m", "z", 9), 20, 30, ret)]);
        assert_eq!(scan(pairs([])), None);
        assert_eq!(scan(pairs([("n", "1")])).as_deref(), Some("key m"));
    }

    #[test]
    fn unknown_outcomes_may_count_and_need_not() {
        let swapped = [
            ok(put("a", "1"), 0, 10, StoreRet::Done),
            unknown(cas("a", Some("1"), "2"), 20),
            ok(get("a"), 30, 40, value("1")),
            ok(get("a"), 50, 60, value("2")),
        ];
        assert_eq!(illegal(&swapped), None);
        assert!(illegal(&[&swapped[..], &[ok(get("a"), 70, 80, value("1"))]].concat()).is_some());
        let deleted = [
            ok(put("a", "1"), 0, 10, StoreRet::Done),
            unknown(StoreOp::Delete { key: text("a") }, 20),
            ok(get("a"), 30, 40, StoreRet::Value(None)),
        ];
        assert_eq!(illegal(&deleted), None);
        assert!(illegal(&[deleted[0].clone(), deleted[2].clone()]).is_some());
    }
}
