//! A counter.

use serde::{Deserialize, Serialize};

use super::wrong_type;
use crate::linearizable::{Hints, Keys, Lookahead, Model};

/// A counter that starts at 0.
///
/// An addition with an unknown outcome may take effect at any later time, or never.
pub struct Counter;

/// An operation on a [`Counter`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CounterOp {
    /// Returns the count: [`CounterRet::Value`].
    Read,
    /// Adds to the counter: [`CounterRet::Done`].
    Add {
        /// The amount to add, which may be negative.
        by: i64,
    },
    /// Adds to the counter and returns the previous value: [`CounterRet::Value`].
    FetchAdd {
        /// The amount to add, which may be negative.
        by: i64,
    },
}

/// The result of a [`CounterOp`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CounterRet {
    /// The count that a read or a fetch-and-add returned.
    Value(i64),
    /// The result of an addition.
    Done,
}

impl Model for Counter {
    type Op = CounterOp;
    type Ret = CounterRet;
    type State = i64;
    type Key = &'static str;
    const NAME: &'static str = "counter";
    const KEY: &'static str = "the";
    const HINTS: Hints<Counter> = Hints::NONE.precondition(precondition).lookahead();

    fn keys(_: &CounterOp, _: Option<&CounterRet>) -> Keys<&'static str> {
        Keys::One("counter")
    }

    fn init() -> i64 {
        0
    }

    fn step(state: &i64, op: &CounterOp, ret: Option<&CounterRet>) -> Option<i64> {
        match (op, ret) {
            (CounterOp::Read, None) => Some(*state),
            (CounterOp::Read, Some(CounterRet::Value(value))) => (value == state).then_some(*state),
            (CounterOp::Add { by }, None | Some(CounterRet::Done)) | (CounterOp::FetchAdd { by }, None) => {
                Some(state.wrapping_add(*by))
            }
            (CounterOp::FetchAdd { by }, Some(CounterRet::Value(value))) => {
                (value == state).then(|| state.wrapping_add(*by))
            }
            (_, Some(ret)) => wrong_type(op, ret),
        }
    }

    fn describe(op: &CounterOp, ret: Option<&CounterRet>) -> String {
        let call = match op {
            CounterOp::Read => "read()".to_owned(),
            CounterOp::Add { by } => format!("add({by})"),
            CounterOp::FetchAdd { by } => format!("fetch_add({by})"),
        };
        match ret {
            None | Some(CounterRet::Done) => call,
            Some(CounterRet::Value(value)) => format!("{call} -> {value}"),
        }
    }

    fn is_read_only(op: &CounterOp, _: Option<&CounterRet>) -> bool {
        matches!(op, CounterOp::Read | CounterOp::Add { by: 0 } | CounterOp::FetchAdd { by: 0 })
    }
}

impl Lookahead for Counter {
    fn observes(op: &CounterOp) -> bool {
        !matches!(op, CounterOp::Add { .. })
    }

    /// The sums of all positive and of all negative additions bound the reachable values.
    fn may_return<'a>(
        state: &i64,
        _: &CounterOp,
        (_, ret): (&CounterOp, &CounterRet),
        others: impl Iterator<Item = &'a CounterOp>,
    ) -> bool {
        let CounterRet::Value(value) = ret else { return true };
        let mut least = i128::from(*state);
        let mut most = i128::from(*state);
        for other in others {
            if let CounterOp::Add { by } | CounterOp::FetchAdd { by } = other {
                least += i128::from(*by).min(0);
                most += i128::from(*by).max(0);
            }
        }
        // A counter that may wrap around can reach any value.
        i64::try_from(least).is_err() || i64::try_from(most).is_err() || (least..=most).contains(&i128::from(*value))
    }
}

fn precondition(_: &CounterOp, ret: &CounterRet) -> Option<String> {
    match ret {
        CounterRet::Value(value) => Some(format!("the counter would have to be {value}")),
        CounterRet::Done => None,
    }
}
