//! Violations, as text and as data.

use std::fmt::{self, Display};
use std::panic::Location;

use serde::{Deserialize, Serialize};

use crate::Operation;

/// A property that an oracle found violated.
#[derive(Clone, Debug, Eq)]
pub struct Violation {
    /// Distinguishes the bugs that one oracle finds; often empty. As part of the signature, it must not depend on the
    /// seed.
    pub about: String,
    /// The time of the violation, in nanoseconds, if the oracle gives one.
    pub at_ns: Option<u64>,
    /// The explanation, for a reader.
    pub explanation: String,
    /// The explanation as data, if the oracle provides it.
    pub details: Option<Box<Details>>,
    /// The source line that reported the violation, which tells the rules of one oracle apart. `==` ignores it.
    pub site: &'static Location<'static>,
}

impl PartialEq for Violation {
    fn eq(&self, other: &Violation) -> bool {
        let Violation { about, at_ns, explanation, details, site: _ } = self;
        (about, at_ns, explanation, details) == (&other.about, &other.at_ns, &other.explanation, &other.details)
    }
}

impl Violation {
    /// A violation without a subject: its signature is the oracle's name.
    #[track_caller]
    pub fn new(explanation: impl Into<String>) -> Violation {
        let site = Location::caller();
        Violation { about: String::new(), at_ns: None, explanation: explanation.into(), details: None, site }
    }

    /// A violation of a certain kind. `about` is part of the signature, so it must not depend on the seed.
    #[track_caller]
    pub fn about(about: impl Into<String>, explanation: impl Into<String>) -> Violation {
        Violation { about: about.into(), ..Violation::new(explanation) }
    }

    /// Sets the time of the violation, in nanoseconds.
    #[must_use]
    pub fn at(self, at_ns: u64) -> Violation {
        Violation { at_ns: Some(at_ns), ..self }
    }
}

/// A violation of linearizability as data, for diagrams. Long texts are shortened in the middle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// The model's name.
    pub model: String,
    /// The name of the part of the history: `key x`.
    pub part: String,
    /// The number of keys that the violation needs.
    #[serde(default)]
    pub keys: usize,
    /// The time from which there is no linearization, in nanoseconds.
    pub at_ns: u64,
    /// Whether the history just before that time is known to be linearizable.
    pub at_is_exact: bool,
    /// The number of completed operations in the longest linearizable prefix.
    pub placed: usize,
    /// The number of completed operations that could not be linearized.
    pub unplaced: usize,
    /// The number of operations of the prefix before the first one in `operations`.
    pub hidden: usize,
    /// The state after the omitted operations.
    pub before: String,
    /// The last operations of the prefix in linearization order, then the unplaced operations in order of invocation.
    pub operations: Vec<Step>,
    /// The state after the prefix.
    pub state: String,
    /// The writes of the prefix without which the first unplaced operation would be legal, if there are such writes.
    #[serde(default)]
    pub missed: Option<Missed>,
}

/// One operation of an [`Explanation`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The invoking process. After an unknown outcome, a client continues as a new process.
    pub process: u32,
    /// The name of the process, such as `client-3`.
    pub client: String,
    /// The invocation time, in nanoseconds.
    pub invoked_ns: u64,
    /// The completion time; `None` if the operation was still pending at the violation.
    pub ended_ns: Option<u64>,
    /// The operation with its arguments.
    pub input: String,
    /// The result, if the operation had returned by then.
    pub output: Option<String>,
    /// The position in the prefix, from 1; `None` for an unplaced operation.
    pub place: Option<usize>,
    /// The state after the operation; `None` for an unplaced operation.
    pub state: Option<String>,
    /// Why the operation could not be placed.
    pub why: Option<String>,
    /// The precondition of the operation, if it was illegal in the state after the prefix.
    pub needs: Option<String>,
}

/// A dependency cycle: each transaction must precede the next, and the last must precede the first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cycle {
    /// The name of the anomaly: `read skew: a cycle with one anti-dependency`.
    pub title: String,
    /// The transactions in cycle order, or the transactions of an anomaly without a cycle.
    pub transactions: Vec<Involved>,
    /// The writes that one of the transactions did not see, if the anomaly has such a transaction.
    #[serde(default)]
    pub missed: Option<Missed>,
}

/// One transaction of a [`Cycle`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Involved {
    /// The executing process.
    pub process: u32,
    /// The name of the process, such as `client-3`.
    pub client: String,
    /// The invocation time, in nanoseconds.
    pub invoked_ns: u64,
    /// The commit time, if known.
    pub ended_ns: Option<u64>,
    /// The reads and writes, as text.
    pub accesses: String,
    /// Why this transaction precedes the next; `None` if there is no cycle.
    pub why: Option<String>,
}

/// Writes that took effect, and an operation whose result does not reflect them: they were lost, or it is stale.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Missed {
    /// The writes; never empty.
    pub writes: Vec<Invocation>,
    /// The operation that misses them.
    pub by: Invocation,
}

/// Identifies an operation of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invocation {
    /// The invoking process.
    pub process: u32,
    /// The invocation time, in nanoseconds.
    pub invoked_ns: u64,
}

impl Invocation {
    pub(crate) fn of<O, R>(operation: &Operation<O, R>) -> Invocation {
        Invocation { process: operation.process, invoked_ns: operation.invoked }
    }
}

/// A violation as data, for diagrams.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Details {
    /// A history that is not linearizable.
    Linearization(Explanation),
    /// Transactions that are not isolated.
    Cycle(Cycle),
    /// Elements that a set or a queue lacks in the end.
    Lost(Missed),
}

impl Details {
    /// The writes that an operation has missed, if that is the violation.
    pub fn missed(&self) -> Option<&Missed> {
        match self {
            Details::Linearization(Explanation { missed, .. }) | Details::Cycle(Cycle { missed, .. }) => {
                missed.as_ref()
            }
            Details::Lost(missed) => Some(missed),
        }
    }
}

/// A time in nanoseconds, shown as seconds with nine digits: `6.725263284s`.
pub(crate) struct Stamp(pub u64);

impl Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:09}s", self.0 / 1_000_000_000, self.0 % 1_000_000_000)
    }
}
