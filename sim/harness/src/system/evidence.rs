//! The evidence of a run: which tests, tables and assertions had something to say about it.
//!
//! A passing run speaks against a bug only if it could have shown that bug. So a saved failure names its *witnesses*,
//! and `dst retest` counts only the runs in which all of them had evidence.

use std::collections::BTreeSet;
use std::fmt::{self, Display};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Something by which a failure can show.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Witness {
    /// The name of a test or a subtest, which must pass.
    Test(String),
    /// The size of a test suite that does not name its passing tests.
    Tests(TestCounts),
    /// The name of a table, which must be compared.
    Table(String),
    /// A kind of client operation, which must succeed.
    Operation(String),
    /// A kind of client operation, which must succeed after the last fault of the run was injected.
    OperationAfterFaults(String),
    /// The name of an event that an invariant examines, which must occur.
    Event(String),
    /// The name of a check, an invariant or an assertion, which must have something to examine.
    Check(String),
}

/// The size of one execution of a test suite.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TestCounts {
    /// The number of tests that passed or failed.
    pub run: u64,
    /// The number of tests that were skipped, deselected or expected to fail.
    pub skipped: u64,
}

/// A clause that says what the witness has to do, such as "the test `TestA/b` passed".
impl Display for Witness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Witness::Test(name) => write!(f, "the test `{name}` passed"),
            Witness::Tests(TestCounts { run, .. }) => write!(f, "the whole suite ({run} tests before) ran"),
            Witness::Table(name) => write!(f, "the table `{name}` was compared"),
            Witness::Operation(kind) => write!(f, "the operation `{kind}` succeeded"),
            Witness::OperationAfterFaults(kind) => write!(f, "the operation `{kind}` succeeded after the last fault"),
            Witness::Event(name) => write!(f, "the event `{name}` occurred"),
            Witness::Check(name) => write!(f, "the check `{name}` was evaluated"),
        }
    }
}

/// What the witnesses of one run have seen. Unlike obligations, a sweep does not add these up, since the names of tests
/// and tables may differ with each seed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Evidence {
    /// The witnesses that had something to examine.
    pub given: BTreeSet<Witness>,
    /// The tests that skipped themselves, and the tables that could not be compared.
    pub skipped: BTreeSet<Witness>,
    /// The witnesses to which a failure of the run is attributed.
    pub of_failure: BTreeSet<Witness>,
}

impl Evidence {
    /// Whether a witness had something to examine.
    pub(crate) fn is_given_by(&self, witness: &Witness) -> bool {
        let Witness::Tests(before) = witness else { return self.given.contains(witness) };
        // A fix often comes with a new test, which must not make up for one that is skipped.
        let is_whole = |now: &TestCounts| now.run >= before.run && now.skipped <= before.skipped;
        self.given.iter().any(|given| matches!(given, Witness::Tests(now) if is_whole(now)))
    }
}
