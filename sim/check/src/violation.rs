//! The results of checks.
//!
//! A check returns [`Violations`], or a [`Conclusion`] if it may remain undecided. Each [`Violation`] has an
//! explanation as text, and may have the same explanation as [`Details`], from which reports draw diagrams.

use std::ops::Deref;
use std::panic::Location;

use serde::{Deserialize, Serialize};

use crate::{Mentions, Operation};

/// A violation of a property, as found by an oracle.
#[derive(Clone, Debug, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// The kind of violation, which distinguishes the different bugs that one oracle finds. It is often empty.
    /// It becomes part of the signature, so it must not depend on the seed.
    pub about: String,
    /// The time of the violation, in nanoseconds, if the oracle gives one.
    pub at_ns: Option<u64>,
    /// A human-readable explanation.
    pub explanation: String,
    /// The explanation as data, if the oracle provides it.
    pub details: Option<Box<Details>>,
    /// The source line that reported the violation, which distinguishes the rules of one oracle. It is ignored by `==`.
    pub site: &'static Location<'static>,
    /// The place in the code under test that has failed, such as `cache_test.go:17`, if the oracle knows it. It then
    /// distinguishes bugs instead of `site`.
    pub place: Option<Box<str>>,
    /// The subjects, values, nodes and operations that the violation involves. This field is ignored by `==`.
    pub mentions: Box<Mentions>,
}

impl PartialEq for Violation {
    fn eq(&self, other: &Violation) -> bool {
        let Violation { about, at_ns, explanation, details, site: _, place: _, mentions: _ } = self;
        (about, at_ns, explanation, details) == (&other.about, &other.at_ns, &other.explanation, &other.details)
    }
}

impl Violation {
    /// Creates a violation whose signature is the name of the oracle.
    #[track_caller]
    pub fn new(explanation: impl Into<String>) -> Violation {
        let site = Location::caller();
        let explanation = explanation.into();
        Violation {
            about: String::new(),
            at_ns: None,
            explanation,
            details: None,
            site,
            place: None,
            mentions: Box::default(),
        }
    }

    /// Creates a violation of a kind. `about` becomes part of the signature, so it must not depend on the seed.
    #[track_caller]
    pub fn about(about: impl Into<String>, explanation: impl Into<String>) -> Violation {
        Violation { about: about.into(), ..Violation::new(explanation) }
    }

    /// Sets the time of the violation, in nanoseconds.
    #[must_use]
    pub fn at(self, at_ns: u64) -> Violation {
        Violation { at_ns: Some(at_ns), ..self }
    }

    pub(crate) fn with_details(self, details: Details) -> Violation {
        Violation { details: Some(Box::new(details)), ..self }
    }

    /// Names a node that has a part in the violation.
    #[must_use]
    pub fn on_node(mut self, name: &str) -> Violation {
        self.mentions.add_node(name);
        self
    }

    /// Adds a value that the violation is about. The names `expected` and `actual` give the values that differ. Any
    /// other name gives a *subject*, such as a key, a shard or a transaction, whose history reports show first.
    ///
    /// A string or a struct matches every event and message that contains it. A number could be anything, so it matches
    /// only in fields and variants of that name: `index` matches `index`, `last_index`, `indexes` and `Index(7)`. A
    /// subject that is `None` is left out. A value that JSON cannot express is replaced by the error.
    ///
    /// ```
    /// let violation = seedbed_check::Violation::new("a stale read").with("key", "a").with("expected", &5);
    /// assert_eq!(violation.mentions.keys, ["a"]);
    /// ```
    #[must_use]
    pub fn with(mut self, name: &str, value: &(impl Serialize + ?Sized)) -> Violation {
        let value = serde_json::to_value(value).unwrap_or_else(|error| format!("<{error}>").into());
        self.mentions.add(name, value);
        self
    }

    /// Cites an earlier operation that the violation contradicts, by the time of its completion in nanoseconds.
    #[must_use]
    pub fn citing(mut self, completed_ns: u64) -> Violation {
        self.mentions.times_ns.push(completed_ns);
        self
    }

    /// A sort key that puts a violation without a time last.
    fn sort_time(&self) -> u64 {
        self.at_ns.unwrap_or(u64::MAX)
    }

    /// Whether two violations are of the same kind, so that it is enough to report one.
    fn repeats(&self, other: &Violation) -> bool {
        self.about == other.about && self.mentions.lines == other.mentions.lines
    }
}

/// The violations that one check has found: the earliest of each [kind](Violation::about), in order of time.
///
/// A check reports every kind of violation, so that one which a scenario knows hides no other. A violation without a
/// time comes last, and those with equal times keep the order in which they were added.
///
/// Differences between dumps of data are an exception: one kind may have several, if their
/// [lines](Mentions::lines) differ. A scenario recognizes a known difference by these lines.
///
/// ```
/// use seedbed_check::{Violation, Violations};
///
/// let found = [("gap", 30), ("duplicate", 20), ("gap", 10)];
/// let found: Violations = found.into_iter().map(|(about, at)| Violation::about(about, "").at(at)).collect();
/// assert_eq!(Vec::from_iter(found.iter().map(|one| one.at_ns)), [Some(10), Some(20)]);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Violations(Vec<Violation>);

impl Violations {
    /// Adds a violation. Of two violations of the same kind and with the same lines, only the earlier one is kept.
    pub fn add(&mut self, violation: Violation) {
        let index = self.0.partition_point(|other| other.sort_time() <= violation.sort_time());
        if self.0[..index].iter().any(|earlier| violation.repeats(earlier)) {
            return;
        }
        self.0.retain(|later| !later.repeats(&violation));
        self.0.insert(index, violation);
    }
}

impl Deref for Violations {
    type Target = [Violation];

    fn deref(&self) -> &[Violation] {
        &self.0
    }
}

impl From<Violation> for Violations {
    fn from(violation: Violation) -> Violations {
        Violations(vec![violation])
    }
}

impl Extend<Violation> for Violations {
    fn extend<I: IntoIterator<Item = Violation>>(&mut self, violations: I) {
        violations.into_iter().for_each(|violation| self.add(violation));
    }
}

impl FromIterator<Violation> for Violations {
    fn from_iter<I: IntoIterator<Item = Violation>>(violations: I) -> Violations {
        let mut all = Violations::default();
        all.extend(violations);
        all
    }
}

impl IntoIterator for Violations {
    type Item = Violation;
    type IntoIter = std::vec::IntoIter<Violation>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

/// The result of a check that may remain undecided. The history passes if both fields are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Conclusion {
    /// The violations.
    pub violations: Violations,
    /// Why there may be a violation that was not found.
    pub undecided: Option<String>,
}

/// A violation of linearizability as data, for diagrams. Long texts are shortened in the middle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Explanation {
    /// The model's name.
    pub model: String,
    /// The name of the affected part of the history, such as `key x`.
    pub part: String,
    /// The number of keys that are needed to show the violation.
    pub keys: usize,
    /// The time at which the history stops being linearizable, in nanoseconds.
    pub at_ns: u64,
    /// Whether the history just before that time is known to be linearizable.
    pub at_is_exact: bool,
    /// The number of completed operations in the longest linearizable prefix.
    pub placed: usize,
    /// The number of completed operations that could not be linearized.
    pub unplaced: usize,
    /// The number of operations at the start of the prefix that are omitted from `operations`.
    pub hidden: usize,
    /// The state after the omitted operations.
    pub before: String,
    /// The last operations of the prefix in linearization order, then the unplaced operations in order of invocation.
    pub operations: Vec<Step>,
    /// The state after the prefix.
    pub state: String,
    /// The writes in the prefix that make the first unplaced operation illegal, if removing them would make it legal.
    pub missed: Option<Missed>,
    /// Otherwise, a write that was reported as failed, if its effect would make that operation legal.
    pub failed_write: Option<Box<Step>>,
}

/// One operation of an [`Explanation`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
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
#[non_exhaustive]
pub struct Cycle {
    /// A description of the anomaly, such as `read skew: a cycle with one anti-dependency`.
    pub title: String,
    /// The transactions in the order of the cycle. For an anomaly without a cycle, these are the transactions involved.
    pub transactions: Vec<Involved>,
    /// The writes that one of the transactions failed to see, if the anomaly involves such a transaction.
    pub missed: Option<Missed>,
}

/// One transaction of a [`Cycle`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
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

/// Writes that took effect, together with an operation whose result does not reflect them. Either the writes were lost
/// or the operation returned stale data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Missed {
    /// The writes; never empty.
    pub writes: Vec<Invocation>,
    /// The operation that missed the writes.
    pub by: Invocation,
}

/// Identifies an operation of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Invocation {
    /// The invoking process.
    pub process: u32,
    /// The invocation time, in nanoseconds.
    pub invoked_ns: u64,
}

impl Invocation {
    /// Identifies the operation that a process invoked at this time.
    pub fn new(process: u32, invoked_ns: u64) -> Invocation {
        Invocation { process, invoked_ns }
    }

    pub(crate) fn from_operation<O, R>(operation: &Operation<O, R>) -> Invocation {
        Invocation { process: operation.process, invoked_ns: operation.invoked }
    }
}

/// A violation as data, for diagrams.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Details {
    /// A history that is not linearizable.
    Linearization(Explanation),
    /// Transactions that are not isolated.
    Cycle(Cycle),
    /// Elements that are missing from the final state of a set or a queue.
    Lost(Missed),
}

impl Details {
    /// Returns the missed writes if the violation is an operation that did not observe earlier writes.
    pub fn missed(&self) -> Option<&Missed> {
        match self {
            Details::Linearization(Explanation { missed, .. }) | Details::Cycle(Cycle { missed, .. }) => {
                missed.as_ref()
            }
            Details::Lost(missed) => Some(missed),
        }
    }

    pub(crate) fn missed_mut(&mut self) -> Option<&mut Missed> {
        match self {
            Details::Linearization(Explanation { missed, .. }) | Details::Cycle(Cycle { missed, .. }) => {
                missed.as_mut()
            }
            Details::Lost(missed) => Some(missed),
        }
    }
}

/// How an explanation shows processes and times. A history from a file shows its times as places in that file.
#[derive(Clone, Copy)]
pub(crate) struct Printer<'a> {
    pub process: &'a dyn Fn(u32) -> String,
    pub time: &'a dyn Fn(u64) -> String,
}

/// Shows a time in nanoseconds as seconds with nine digits: `6.725263284s`.
pub(crate) fn seconds(nanos: u64) -> String {
    format!("{}.{:09}s", nanos / 1_000_000_000, nanos % 1_000_000_000)
}
