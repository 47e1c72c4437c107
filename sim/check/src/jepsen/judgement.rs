//! The result of checking a history, and its text.

use std::collections::BTreeSet;
use std::fmt::{self, Display};

use serde::Serialize;

use super::{Counts, HiddenViolations, Model};
use crate::text::count;
use crate::{Conclusion, Details, Violations};

/// Whether a history has the requested property. This corresponds to `:valid?` in Jepsen's checkers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[allow(clippy::exhaustive_enums, reason = "a check has no fourth verdict")]
pub enum Validity {
    /// The property holds, and at least one operation succeeded.
    Pass,
    /// The property is violated.
    Fail,
    /// Nothing could be checked, or the search was incomplete. This does not count as a pass.
    #[default]
    Unknown,
}

/// The result of [`History::check`](super::History::check). When displayed, it shows the counts, the notes, the
/// anomalies and the explanation.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Judgement {
    /// The verdict.
    pub verdict: Validity,
    /// The name of the model, or `None` for exported operations that have no model.
    pub model: Option<&'static str>,
    /// The number of operations with each outcome.
    #[serde(flatten)]
    pub counts: Counts,
    /// The number of objects, if the operations were split by `:key` or by `[key value]`.
    pub keys: Option<usize>,
    /// Notes on how the history was interpreted, where more than one interpretation was possible.
    pub notes: Vec<String>,
    /// A human-readable explanation of the verdict.
    pub explanation: String,
    /// The anomalies found in transactions, including anomalies that the level allows.
    pub anomalies: Vec<Anomaly>,
    /// The isolation levels that are proven to hold.
    pub holds: Vec<String>,
    /// If the operations fit their model, what their unknown outcomes could hide. The notes say so too.
    #[serde(skip_serializing_if = "HiddenViolations::is_empty")]
    pub hidden: HiddenViolations,
    /// The first violation as data, for diagrams. Its times are positions in the file, which
    /// [`History::place`](super::History::place) converts to line numbers.
    #[serde(skip)]
    pub details: Option<Box<Details>>,
    /// The violations that the checks have found. Their times are positions in the file.
    #[serde(skip)]
    pub(super) violations: Violations,
    /// Whether the verdict is unknown because there was nothing to check.
    #[serde(skip)]
    pub(super) is_vacuous: bool,
    /// Whether each `:value` was read as `[key value]`.
    #[serde(skip)]
    pub(super) has_tuples: bool,
}

/// An anomaly in transactions, with its location in the history file.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Anomaly {
    /// The conventional name, such as `G-single`.
    pub name: String,
    /// The line of the last commit among the anomaly's transactions.
    pub line: Option<u32>,
    /// The `:time` of that commit.
    pub at_ns: Option<u64>,
    /// An explanation of the anomaly in a few lines of text.
    pub explanation: String,
}

impl Judgement {
    pub(super) fn conclude(&mut self, verdict: Validity, explanation: String) {
        self.verdict = verdict;
        self.explanation = explanation;
    }

    pub(super) fn conclude_nothing_succeeded(&mut self) {
        self.conclude(Validity::Unknown, "no operation succeeded, so nothing was checked".to_owned());
    }

    pub(super) fn conclude_vacuous(&mut self, why: String) {
        self.is_vacuous = true;
        self.conclude(Validity::Unknown, format!("no violation found, but {why}"));
    }

    /// Fails with the explanation of the first violation of each kind. Dumps may differ in other lines each time that
    /// they are compared, which gives many violations of one kind.
    pub(super) fn conclude_failure(&mut self) {
        let mut kinds = BTreeSet::new();
        let mut explanations = Vec::new();
        for violation in self.violations.iter() {
            let is_first = kinds.insert(violation.about.clone());
            if is_first {
                explanations.push(violation.explanation.as_str());
            }
        }
        let explanation = explanations.join("\n");
        self.conclude(Validity::Fail, explanation);
    }

    /// Adds the conclusion of a further check, which can only make the verdict worse.
    pub(crate) fn add(&mut self, conclusion: Conclusion) {
        if !conclusion.violations.is_empty() {
            self.violations.extend(conclusion.violations);
            self.conclude_failure();
        } else if self.verdict == Validity::Pass
            && let Some(why) = conclusion.undecided
        {
            self.conclude(Validity::Unknown, why);
        }
    }
}

impl Display for Judgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts { operations, ok, failed, unknown, skipped } = self.counts;
        let is_transactional = self.model.and_then(Model::named).is_some_and(Model::is_transactional);
        let operations = count(operations as u64, if is_transactional { "transaction" } else { "operation" });
        let skipped = count(skipped as u64, "event");
        writeln!(f, "{operations}: {ok} ok, {failed} failed, {unknown} unknown; {skipped} skipped")?;
        for note in &self.notes {
            writeln!(f, "note: {note}")?;
        }

        for anomaly in &self.anomalies {
            writeln!(f, "\n{}: {}", anomaly.name, anomaly.explanation)?;
        }
        if !self.anomalies.is_empty() {
            writeln!(f)?;
        }

        if self.verdict == Validity::Unknown {
            f.write_str("unknown: ")?;
        }
        f.write_str(&self.explanation)
    }
}
