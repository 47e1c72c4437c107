//! Registers that are read and written together.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::wrong_type;
use crate::linearizable::wording::Wording;
use crate::linearizable::{Hints, Keys, Lookahead, Model};
use crate::values::Values;

/// A group of integer registers that are initially empty, like Knossos's `multi-register`. An operation is an atomic
/// sequence of reads and writes. Its result has one entry for each of them: the value that a read found, or `None` for
/// a write.
///
/// Unlike in [`transactions`](crate::transactions), the same value may be written many times, but the check then
/// requires a search.
///
/// If the outcome of an operation is unknown, either all of its writes take effect together at some later time, or none
/// of them do.
pub struct MultiRegister;

/// A read or a write of a [`MultiRegister`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MicroOp {
    /// Returns the value of a register.
    Read {
        /// The register.
        key: i64,
    },
    /// Replaces the value of a register.
    Write {
        /// The register.
        key: i64,
        /// The new value; `None` removes the old one.
        value: Option<i64>,
    },
}

impl MicroOp {
    /// The register that is read or written.
    pub fn key(&self) -> i64 {
        let (MicroOp::Read { key } | MicroOp::Write { key, .. }) = self;
        *key
    }
}

type Found = Vec<Option<i64>>;

impl Model for MultiRegister {
    type Op = Vec<MicroOp>;
    type Ret = Found;
    type State = BTreeMap<i64, i64>;
    type Key = &'static str;
    const NAME: &'static str = "multi-register";
    const KEY: &'static str = "the";
    const HINTS: Hints<MultiRegister> = Hints::NONE.lookahead();

    fn keys(_: &Vec<MicroOp>, _: Option<&Found>) -> Keys<&'static str> {
        Keys::One("registers")
    }

    fn init() -> Self::State {
        BTreeMap::new()
    }

    fn step(state: &Self::State, op: &Vec<MicroOp>, ret: Option<&Found>) -> Option<Self::State> {
        if let Some(ret) = ret.filter(|ret| ret.len() != op.len()) {
            wrong_type(op, ret);
        }
        let mut state = state.clone();
        for (n, step) in op.iter().enumerate() {
            match *step {
                MicroOp::Read { key } if ret.is_some_and(|ret| ret[n] != state.get(&key).copied()) => return None,
                MicroOp::Read { .. } => {}
                MicroOp::Write { key, value: Some(value) } => drop(state.insert(key, value)),
                MicroOp::Write { key, value: None } => drop(state.remove(&key)),
            }
        }
        Some(state)
    }

    fn describe(op: &Vec<MicroOp>, ret: Option<&Found>) -> String {
        Wording::<MultiRegister>::operation(&Values::DECIMAL, op, ret)
    }

    fn is_read_only(op: &Vec<MicroOp>, _: Option<&Found>) -> bool {
        op.iter().all(|step| matches!(step, MicroOp::Read { .. }))
    }
}

impl Wording<MultiRegister> for Values<'_> {
    fn operation(&self, op: &Vec<MicroOp>, ret: Option<&Found>) -> String {
        let step = |step: &MicroOp| match *step {
            MicroOp::Read { key } => format!("read({})", self.one(key)),
            MicroOp::Write { key, value } => format!("write({}, {})", self.one(key), self.optional(value)),
        };
        let call = op.iter().map(step).collect::<Vec<_>>().join(" ");
        let reads = op.iter().zip(ret.into_iter().flatten()).filter(|(step, _)| matches!(step, MicroOp::Read { .. }));
        let found: Vec<String> = reads.map(|(_, found)| self.optional(*found)).collect();
        if found.is_empty() { call } else { format!("{call} -> {}", found.join(", ")) }
    }

    fn precondition(&self, _: &Vec<MicroOp>, _: &Found) -> Option<String> {
        None
    }

    fn state(&self, state: &BTreeMap<i64, i64>) -> String {
        let entries = state.iter().map(|(key, value)| format!("{}: {}", self.one(*key), self.one(*value)));
        format!("{{{}}}", entries.collect::<Vec<_>>().join(", "))
    }
}

impl Lookahead for MultiRegister {
    /// Each value that is read is there, or may still be written.
    fn may_return<'a>(
        state: &Self::State,
        _: &Vec<MicroOp>,
        (read, found): (&Vec<MicroOp>, &Found),
        others: impl Iterator<Item = &'a Vec<MicroOp>>,
    ) -> bool {
        let wanted = read.iter().zip(found).filter(|(step, found)| state.get(&step.key()) != found.as_ref());
        let mut missing: Vec<_> =
            wanted.map(|(step, found)| MicroOp::Write { key: step.key(), value: *found }).collect();
        for other in others {
            if missing.is_empty() {
                break;
            }
            missing.retain(|write| !other.contains(write));
        }
        missing.is_empty()
    }
}
