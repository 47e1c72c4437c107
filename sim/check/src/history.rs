//! Histories: operations with their invocations and completions (Herlihy & Wing, "Linearizability", TOPLAS 1990, §2).

use std::ops::Range;

/// One operation of a history. A history is a slice of operations, in any order.
///
/// All processes must take their times from the same clock. Explanations display times as nanoseconds, but only their
/// order matters, so a shared counter also works.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Operation<O, R> {
    /// The process that invoked the operation. A process is a client or thread that performs one operation at a time.
    pub process: u32,
    /// The operation with its arguments.
    pub op: O,
    /// The time of the invocation, in nanoseconds.
    pub invoked: u64,
    /// The outcome.
    pub outcome: Outcome<R>,
}

/// The outcome of an operation.
///
/// Operation `A` precedes operation `B` only if `A` completed strictly before `B` was invoked. If the two times are
/// equal, the operations are concurrent, regardless of their order in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "an operation has no fourth outcome")]
pub enum Outcome<R> {
    /// The operation took effect once, between its invocation and `at`, and returned `ret`.
    Ok {
        /// The time of the completion, in nanoseconds.
        at: u64,
        /// The result.
        ret: R,
    },
    /// The operation definitely had no effect.
    Failed {
        /// The time of the completion, in nanoseconds.
        at: u64,
    },
    /// The operation may take effect at any time after its invocation, or never.
    Unknown,
}

impl<O, R> Operation<O, R> {
    /// An operation with any outcome.
    pub fn new(process: u32, invoked: u64, op: O, outcome: Outcome<R>) -> Self {
        Operation { process, op, invoked, outcome }
    }

    /// An operation that was invoked at `during.start`, and returned `ret` at `during.end`.
    pub fn ok(process: u32, during: Range<u64>, op: O, ret: R) -> Self {
        Operation { process, op, invoked: during.start, outcome: Outcome::Ok { at: during.end, ret } }
    }

    /// An operation that was invoked at `during.start`, and failed without effect at `during.end`.
    pub fn failed(process: u32, during: Range<u64>, op: O) -> Self {
        Operation { process, op, invoked: during.start, outcome: Outcome::Failed { at: during.end } }
    }

    /// An operation whose outcome is unknown, such as one that timed out.
    pub fn unknown(process: u32, invoked: u64, op: O) -> Self {
        Operation { process, op, invoked, outcome: Outcome::Unknown }
    }
}

impl<R> Outcome<R> {
    /// The result, if the operation returned one.
    pub fn ret(&self) -> Option<&R> {
        match self {
            Outcome::Ok { ret, .. } => Some(ret),
            Outcome::Failed { .. } | Outcome::Unknown => None,
        }
    }

    /// The time of the completion, if the operation succeeded.
    pub(crate) fn ok_at(&self) -> Option<u64> {
        if let Outcome::Ok { at, .. } = *self { Some(at) } else { None }
    }
}

/// The completed operations, each with the time of its completion and its result.
pub(crate) fn completed<O, R>(all: &[Operation<O, R>]) -> impl Iterator<Item = (&Operation<O, R>, u64, &R)> {
    all.iter().filter_map(|one| if let Outcome::Ok { at, ret } = &one.outcome { Some((one, *at, ret)) } else { None })
}

/// The operations that have taken effect, or may have.
pub(crate) fn not_failed<O, R>(all: &[Operation<O, R>]) -> impl Iterator<Item = &Operation<O, R>> {
    all.iter().filter(|operation| !matches!(operation.outcome, Outcome::Failed { .. }))
}
