//! A register of integers.

mod analysis;

use std::fmt::{self, Debug, Formatter};

use serde::{Deserialize, Serialize};

use super::wrong_type;
use crate::linearizable::wording::Wording;
use crate::linearizable::{Hints, Keys, Lookahead, Model};
use crate::values::Values;

/// An integer register with compare-and-set, initially empty.
///
/// A write or compare-and-set with an unknown outcome may take effect at any later time, or never. Such a
/// compare-and-set swaps the value if it finds the expected one at that time. A read without a result is ignored.
pub struct Register;

/// An operation on a [`Register`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RegisterOp {
    /// Returns the value.
    Read,
    /// Replaces the value.
    Write {
        /// The new value.
        value: i64,
    },
    /// Replaces the value if it is the expected one.
    Cas {
        /// The expected value.
        expected: i64,
        /// The new value.
        new: i64,
    },
}

/// The result of a [`RegisterOp`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RegisterRet {
    /// The value that a read returned, or `None` if the register was empty.
    Value(Option<i64>),
    /// The result of a write.
    Done,
    /// Whether a compare-and-set found the expected value.
    Swapped(bool),
}

/// The state of a [`Register`]: its value, if any.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct RegisterState(Option<i64>);

impl Debug for RegisterState {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&Wording::<Register>::state(&Values::DECIMAL, self))
    }
}

impl Model for Register {
    type Op = RegisterOp;
    type Ret = RegisterRet;
    type State = RegisterState;
    type Key = &'static str;
    const NAME: &'static str = "register";
    const KEY: &'static str = "the";
    const HINTS: Hints<Register> = Hints { search: analysis::search, ..Hints::NONE.precondition(precondition) };

    fn keys(_: &RegisterOp, _: Option<&RegisterRet>) -> Keys<&'static str> {
        Keys::One("register")
    }

    fn init() -> RegisterState {
        RegisterState(None)
    }

    fn step(held: &RegisterState, op: &RegisterOp, ret: Option<&RegisterRet>) -> Option<RegisterState> {
        match (op, ret) {
            (RegisterOp::Read, None) => Some(*held),
            (RegisterOp::Read, Some(RegisterRet::Value(value))) => (*value == held.0).then_some(*held),
            (RegisterOp::Write { value }, None | Some(RegisterRet::Done)) => Some(RegisterState(Some(*value))),
            (RegisterOp::Cas { expected, new }, None | Some(RegisterRet::Swapped(_))) => {
                let swaps = held.0 == Some(*expected);
                let fits = ret.is_none_or(|ret| *ret == RegisterRet::Swapped(swaps));
                fits.then_some(if swaps { RegisterState(Some(*new)) } else { *held })
            }
            (_, Some(ret)) => wrong_type(op, ret),
        }
    }

    fn describe(op: &RegisterOp, ret: Option<&RegisterRet>) -> String {
        Wording::<Register>::operation(&Values::DECIMAL, op, ret)
    }

    fn is_read_only(op: &RegisterOp, ret: Option<&RegisterRet>) -> bool {
        *op == RegisterOp::Read || ret == Some(&RegisterRet::Swapped(false))
    }
}

impl Lookahead for Register {
    fn may_return<'a>(
        held: &RegisterState,
        _: &RegisterOp,
        (_, ret): (&RegisterOp, &RegisterRet),
        mut others: impl Iterator<Item = &'a RegisterOp>,
    ) -> bool {
        let RegisterRet::Value(value) = ret else { return true };
        let sets = |other: &RegisterOp| match other {
            RegisterOp::Read => false,
            RegisterOp::Write { value: new } | RegisterOp::Cas { new, .. } => Some(*new) == *value,
        };
        held.0 == *value || others.any(sets)
    }

    /// Until the value is overwritten, three kinds of operation depend on `placed`: a read of its value, a swap from
    /// its value, and a failed swap from the previous value.
    fn matters<'a>(
        before: &RegisterState,
        _: &RegisterOp,
        after: &RegisterState,
        mut others: impl Iterator<Item = (&'a RegisterOp, Option<&'a RegisterRet>)> + Clone,
    ) -> bool {
        others.any(|(op, ret)| match (op, ret) {
            (RegisterOp::Read, Some(RegisterRet::Value(value))) => *value == after.0,
            (RegisterOp::Cas { expected, .. }, Some(RegisterRet::Swapped(false))) => Some(*expected) == before.0,
            (RegisterOp::Cas { expected, .. }, _) => Some(*expected) == after.0,
            _ => false,
        })
    }
}

fn precondition(op: &RegisterOp, ret: &RegisterRet) -> Option<String> {
    Wording::<Register>::precondition(&Values::DECIMAL, op, ret)
}

impl Wording<Register> for Values<'_> {
    fn operation(&self, op: &RegisterOp, ret: Option<&RegisterRet>) -> String {
        let call = match *op {
            RegisterOp::Read => "read()".to_string(),
            RegisterOp::Write { value } => format!("write({})", self.one(value)),
            RegisterOp::Cas { expected, new } => format!("cas({}, {})", self.one(expected), self.one(new)),
        };
        match ret {
            None | Some(RegisterRet::Done) => call,
            Some(RegisterRet::Value(value)) => format!("{call} -> {}", self.optional(*value)),
            Some(RegisterRet::Swapped(swapped)) => format!("{call} -> {swapped}"),
        }
    }

    fn precondition(&self, op: &RegisterOp, ret: &RegisterRet) -> Option<String> {
        let condition = match (op, ret) {
            (_, RegisterRet::Value(value)) => format!("be {}", self.optional(*value)),
            (RegisterOp::Cas { expected, .. }, RegisterRet::Swapped(true)) => format!("be {}", self.one(*expected)),
            (RegisterOp::Cas { expected, .. }, RegisterRet::Swapped(false)) => {
                format!("differ from {}", self.one(*expected))
            }
            _ => return None,
        };
        Some(format!("the register would have to {condition}"))
    }

    fn state(&self, state: &RegisterState) -> String {
        self.optional(state.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn register_steps() {
        let step = |held, op, ret: Option<RegisterRet>| {
            Register::step(&RegisterState(held), &op, ret.as_ref()).map(|held| held.0)
        };
        let read = RegisterOp::Read;
        let cas = RegisterOp::Cas { expected: 1, new: 2 };
        let value = |v| Some(RegisterRet::Value(v));
        let swapped = |b| Some(RegisterRet::Swapped(b));
        assert_eq!(step(None, read.clone(), value(None)), Some(None));
        assert_eq!(step(Some(1), read.clone(), value(None)), None);
        assert_eq!(step(Some(1), read, None), Some(Some(1)));
        assert_eq!(step(Some(1), RegisterOp::Write { value: 5 }, None), Some(Some(5)));
        assert_eq!(step(Some(1), cas.clone(), swapped(true)), Some(Some(2)));
        assert_eq!(step(Some(1), cas.clone(), swapped(false)), None);
        assert_eq!(step(Some(3), cas.clone(), swapped(true)), None);
        assert_eq!(step(Some(3), cas.clone(), swapped(false)), Some(Some(3)));
        assert_eq!(step(Some(1), cas.clone(), None), Some(Some(2)));
        assert_eq!(step(Some(3), cas, None), Some(Some(3)));
    }

    #[test]
    #[should_panic(expected = "pairs an operation with the wrong kind of result")]
    fn a_result_of_the_wrong_type_panics() {
        Register::step(&RegisterState(None), &RegisterOp::Read, Some(&RegisterRet::Done));
    }
}
