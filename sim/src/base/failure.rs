//! Violations that oracles find, and the failures that runs report. The same bug always has the same signature.

use check::linearizable::Explanation;
use check::transactions::Cycle;
use check::{Details, Violation};
use serde::{Deserialize, Serialize};

use super::glob_matches;

/// One violation in one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The signature, the same for the same bug with all seeds: the kind of check, its name and its subject, but no
    /// times, keys or line numbers.
    pub signature: String,
    /// The virtual time of the failure, in nanoseconds.
    pub at_ns: u64,
    /// The explanation.
    pub explanation: String,
    /// The explanation as data, if the check provides it. It is available only in the process that executed the run.
    #[serde(skip)]
    pub details: Option<Box<Details>>,
    /// The events that the violated invariant subscribes to. Like `details`, they are not serialized.
    #[serde(skip)]
    pub subscriptions: Vec<&'static str>,
}

impl Failure {
    /// A failure without details.
    pub fn new(signature: impl Into<String>, at_ns: u64, explanation: impl Into<String>) -> Failure {
        Failure {
            signature: signature.into(),
            at_ns,
            explanation: explanation.into(),
            details: None,
            subscriptions: Vec::new(),
        }
    }

    /// Why the history is not linearizable, if that is the failure.
    pub fn linearization(&self) -> Option<&Explanation> {
        match self.details.as_deref() {
            Some(Details::Linearization(explanation)) => Some(explanation),
            _ => None,
        }
    }

    /// The dependency cycle, if the failure is an isolation anomaly.
    pub fn cycle(&self) -> Option<&Cycle> {
        match self.details.as_deref() {
            Some(Details::Cycle(cycle)) => Some(cycle),
            _ => None,
        }
    }

    /// Whether the signature is `name`, or begins with `name` and a colon. A `name` with `*` is a pattern for the whole
    /// signature.
    pub fn matches(&self, name: &str) -> bool {
        is_of(&self.signature, name) || glob_matches(name, &self.signature)
    }

    /// Whether the failure [matches](Failure::matches) any of these names.
    pub fn matches_any(&self, names: &[String]) -> bool {
        names.iter().any(|name| self.matches(name))
    }
}

/// Whether a signature is `name`, or begins with that and a colon.
pub(crate) fn is_of(signature: &str, name: &str) -> bool {
    signature.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
}

/// The signature of a violation that `oracle` found.
pub(crate) fn signature(oracle: &str, violation: &Violation) -> String {
    if violation.about.is_empty() { oracle.to_owned() } else { format!("{oracle}:{}", violation.about) }
}

/// Returns a [`Violation`](crate::check::Violation) from an oracle, unless a condition holds. The explanation is
/// formatted only then.
///
/// ```
/// use sim::check::Violation;
/// use sim::ensure;
///
/// fn ascends(before: u64, now: u64) -> Result<(), Violation> {
///     ensure!(now >= before, "{now} follows {before}");
///     // `about` becomes part of the signature, and distinguishes the oracle's violations.
///     ensure!(now != before, about = "twice", "{now} comes twice");
///     Ok(())
/// }
///
/// assert_eq!(ascends(2, 1), Err(Violation::new("1 follows 2")));
/// assert_eq!(ascends(2, 2), Err(Violation::about("twice", "2 comes twice")));
/// ```
#[macro_export]
macro_rules! ensure {
    ($holds:expr, about = $about:expr, $($explanation:tt)+) => {
        if !$holds {
            return ::core::result::Result::Err($crate::check::Violation::about($about, ::std::format!($($explanation)+)));
        }
    };
    ($holds:expr, $($explanation:tt)+) => {
        if !$holds {
            return ::core::result::Result::Err($crate::check::Violation::new(::std::format!($($explanation)+)));
        }
    };
}
