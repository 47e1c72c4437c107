//! A lock.

use std::fmt::{self, Debug, Formatter};

use serde::{Deserialize, Serialize};

use super::wrong_type;
use crate::linearizable::wording::Wording;
use crate::linearizable::{Hints, Keys, Model};
use crate::values::Values;

/// A non-reentrant lock with one owner at a time, initially free.
///
/// An acquire with an unknown outcome may take effect at any later time when the lock is free, or never. A release with
/// an unknown outcome may have freed the lock if its owner held it.
pub struct Lock;

/// An operation on a [`Lock`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum LockOp {
    /// Blocks until the lock is free, and takes it: [`LockRet::Done`].
    Acquire {
        /// The new owner.
        owner: u32,
    },
    /// Takes the lock if it is free: [`LockRet::Succeeded`].
    TryAcquire {
        /// The new owner.
        owner: u32,
    },
    /// Frees the lock if its owner holds it: [`LockRet::Succeeded`].
    Release {
        /// The expected owner.
        owner: u32,
    },
}

/// The result of a [`LockOp`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum LockRet {
    /// The result of an acquire.
    Done,
    /// For a try-acquire, whether the lock was free. For a release, whether the owner held the lock.
    Succeeded(bool),
}

/// The state of a [`Lock`]: free, or held by an owner.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct LockState(Option<u32>);

impl Debug for LockState {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&Wording::<Lock>::state(&Values::DECIMAL, self))
    }
}

impl Model for Lock {
    type Op = LockOp;
    type Ret = LockRet;
    type State = LockState;
    type Key = &'static str;
    const NAME: &'static str = "lock";
    const KEY: &'static str = "the";
    const HINTS: Hints<Lock> = Hints::NONE.precondition(precondition);

    fn keys(_: &LockOp, _: Option<&LockRet>) -> Keys<&'static str> {
        Keys::One("lock")
    }

    fn init() -> LockState {
        LockState(None)
    }

    fn step(holder: &LockState, op: &LockOp, ret: Option<&LockRet>) -> Option<LockState> {
        let (does, after) = match op {
            LockOp::Acquire { owner } | LockOp::TryAcquire { owner } => (holder.0.is_none(), LockState(Some(*owner))),
            LockOp::Release { owner } => (holder.0 == Some(*owner), LockState(None)),
        };
        match (op, ret) {
            (LockOp::Acquire { .. }, None | Some(LockRet::Done)) => does.then_some(after),
            (LockOp::TryAcquire { .. } | LockOp::Release { .. }, None) => Some(if does { after } else { *holder }),
            (LockOp::TryAcquire { .. } | LockOp::Release { .. }, Some(LockRet::Succeeded(was))) => {
                (*was == does).then_some(if does { after } else { *holder })
            }
            (_, Some(ret)) => wrong_type(op, ret),
        }
    }

    fn describe(op: &LockOp, ret: Option<&LockRet>) -> String {
        Wording::<Lock>::operation(&Values::DECIMAL, op, ret)
    }

    /// A failed operation leaves the lock unchanged.
    fn is_read_only(_: &LockOp, ret: Option<&LockRet>) -> bool {
        ret == Some(&LockRet::Succeeded(false))
    }
}

fn precondition(op: &LockOp, ret: &LockRet) -> Option<String> {
    Wording::<Lock>::precondition(&Values::DECIMAL, op, ret)
}

impl Wording<Lock> for Values<'_> {
    fn operation(&self, op: &LockOp, ret: Option<&LockRet>) -> String {
        let call = match *op {
            LockOp::Acquire { owner } => format!("acquire({})", self.one(owner)),
            LockOp::TryAcquire { owner } => format!("try_acquire({})", self.one(owner)),
            LockOp::Release { owner } => format!("release({})", self.one(owner)),
        };
        match ret {
            None | Some(LockRet::Done) => call,
            Some(LockRet::Succeeded(was)) => format!("{call} -> {was}"),
        }
    }

    fn precondition(&self, op: &LockOp, ret: &LockRet) -> Option<String> {
        let state = match (op, *ret != LockRet::Succeeded(false)) {
            (LockOp::Acquire { .. } | LockOp::TryAcquire { .. }, true) => "free".to_owned(),
            (LockOp::Acquire { .. } | LockOp::TryAcquire { .. }, false) => "held".to_owned(),
            (LockOp::Release { owner }, true) => format!("held by {}", self.one(*owner)),
            (LockOp::Release { owner }, false) => format!("free, or held by an owner other than {}", self.one(*owner)),
        };
        Some(format!("the lock would have to be {state}"))
    }

    fn state(&self, state: &LockState) -> String {
        match state.0 {
            Some(owner) => format!("held by {}", self.one(owner)),
            None => "free".to_owned(),
        }
    }
}
