//! Violations that oracles find, and the failures that runs report, with their signatures and identities.

mod kind;
mod macros;

use std::fmt::Display;

use check::linearizable::Explanation;
use check::transactions::Cycle;
use check::{Details, Mentions, Violation};
use serde::{Deserialize, Serialize};

use super::{Secrets, glob_matches};
pub use kind::{FailureKind, Limit, ProcessEnd, ProgramFailure, Requirement, VACUOUS};

/// A failure of a run, such as a violated invariant or a panic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Failure {
    /// What went wrong. Code that treats some failures differently looks at this field, and not at the texts.
    pub kind: FailureKind,
    /// The signature, which is the same for a given bug across seeds and commits. It is the kind as text, and contains
    /// no times, keys or line numbers. Stored files, such as corpus entries, refer to failures by their signatures.
    pub signature: String,
    /// The identity, which distinguishes bugs that share a signature. Sweeps count distinct bugs by identity, and
    /// shrinking preserves it. It is the same across seeds, but only within one build.
    ///
    /// | failure | identity |
    /// |---|---|
    /// | a panic | its source location: `panic:kv/src/server.rs:120:9` |
    /// | a history that is not linearizable | the kind of operation that cannot be linearized: `linearizable:get`, or `linearizable:scan:several-keys` if each key is linearizable on its own |
    /// | a test that has failed | the place of its message or its panic: `test:failed:cache_test.go:17` |
    /// | an assertion, a refused call or another violation | the signature and the source line that reported it |
    /// | an isolation anomaly, a lack of progress or any other failure | the signature |
    pub identity: String,
    /// The virtual time of the failure, in nanoseconds.
    pub at_ns: u64,
    /// A human-readable explanation of the failure.
    pub explanation: String,
    /// The explanation as data, if the check provides it.
    pub details: Option<Box<Details>>,
    /// The events that the violated invariant subscribes to.
    pub subscriptions: Vec<String>,
    /// The subjects, values, nodes and operations that the failure is about.
    pub mentions: Mentions,
}

impl Failure {
    /// Creates a failure that has no details, and whose identity equals its signature.
    pub fn new(kind: FailureKind, at_ns: u64, explanation: impl Into<String>) -> Failure {
        let signature = kind.to_string();
        let mut mentions = Mentions::default();
        mentions.nodes = kind.waiting_nodes().to_vec();
        match &kind {
            FailureKind::ProgramDeadlock { node, .. } => mentions.add_node(node),
            FailureKind::Assertion { name, .. } => mentions.assertion = Some(name.clone()),
            _ => {}
        }
        Failure {
            kind,
            identity: signature.clone(),
            signature,
            at_ns,
            explanation: explanation.into(),
            details: None,
            subscriptions: Vec::new(),
            mentions,
        }
    }

    /// The failure for a violation that `oracle` found.
    #[doc(hidden)]
    pub fn of_violation(oracle: &str, violation: &Violation, at_ns: u64, explanation: String) -> Failure {
        let Violation { about, details, site, place, .. } = violation;
        let kind = FailureKind::Violation { oracle: oracle.to_owned(), about: about.clone() };
        let failure = Failure::new(kind, at_ns, explanation).with_mentions_of(violation);
        let failure = Failure { details: details.clone(), ..failure };

        // The identity gets the place that the oracle has named, or else the source line that reported the violation.
        match place {
            Some(place) => failure.refined(place),
            // The checkers that give details report all violations from one line, which tells no bugs apart.
            None if details.is_some() => failure,
            None => failure.reported_at(site.file(), site.line()),
        }
    }

    /// Takes over what a violation is about. Its expected and actual values also get a line of the explanation.
    pub(crate) fn with_mentions_of(mut self, violation: &Violation) -> Failure {
        let assertion = violation.mentions.assertion.clone().or(self.mentions.assertion);
        self.mentions = Mentions::clone(&violation.mentions);
        self.mentions.assertion = assertion;
        self.mentions.times_ns.extend(violation.at_ns);

        if let Some(comparison) = self.mentions.comparison() {
            // Reports may cut a long explanation, so the values follow its first line.
            let end_of_line = self.explanation.find('\n').unwrap_or(self.explanation.len());
            self.explanation.insert_str(end_of_line, &format!("\n{comparison}"));
        }
        self
    }

    /// Names the node on which the failure has happened.
    pub(crate) fn locate(&mut self, node: String) {
        self.mentions.nodes.retain(|other| *other != node);
        self.mentions.nodes.insert(0, node);
    }

    /// Hides secrets in all text that may come from the code under test.
    pub(crate) fn mask(&mut self, secrets: &Secrets) {
        secrets.mask(&mut self.explanation);
        self.mentions.rewrite_strings(&|text| secrets.mask(text));
        self.details = self.details.take().and_then(|details| secrets.mask_data(details));
    }

    /// Appends `detail` to the identity.
    #[doc(hidden)]
    pub fn refined(self, detail: impl Display) -> Failure {
        Failure { identity: format!("{}:{detail}", self.identity), ..self }
    }

    /// Appends a source line to the identity.
    #[doc(hidden)]
    pub fn reported_at(self, file: &str, line: u32) -> Failure {
        self.refined(format_args!("{}:{line}", short(file)))
    }

    /// Returns the explanation if the failure is a history that is not linearizable.
    pub fn linearization(&self) -> Option<&Explanation> {
        match self.details.as_deref() {
            Some(Details::Linearization(explanation)) => Some(explanation),
            _ => None,
        }
    }

    /// Returns the dependency cycle if the failure is an isolation anomaly.
    pub fn cycle(&self) -> Option<&Cycle> {
        match self.details.as_deref() {
            Some(Details::Cycle(cycle)) => Some(cycle),
            _ => None,
        }
    }

    /// Returns the missed writes if the failure is an operation that did not observe earlier writes.
    pub fn missed(&self) -> Option<&check::Missed> {
        self.details.as_deref()?.missed()
    }

    /// Returns whether the failure matches `name`. It matches if its signature or identity equals `name`, or if its
    /// signature begins with `name` followed by a colon. If `name` contains `*`, it is a pattern for the whole
    /// signature.
    pub fn matches(&self, name: &str) -> bool {
        Failure::signature_matches(&self.signature, name) || self.identity == name
    }

    /// As [`Failure::matches`], for a failure of which a file has kept only the signature.
    #[doc(hidden)]
    pub fn signature_matches(signature: &str, name: &str) -> bool {
        is_of(signature, name) || glob_matches(name, signature)
    }

    /// Whether the failure [matches](Failure::matches) any of these names.
    pub fn matches_any(&self, names: &[String]) -> bool {
        names.iter().any(|name| self.matches(name))
    }
}

/// Whether a signature is `name`, or begins with that and a colon. For example, `panic:log.rs` is of `panic`.
pub fn is_of(signature: &str, name: &str) -> bool {
    signature.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
}

/// Drops the path above the crate, which differs between hosts: `/home/me/kv/src/log.rs` becomes `kv/src/log.rs`.
pub fn short(file: &str) -> &str {
    let directories = ["/src/", "/tests/", "/examples/", "/benches/"];
    let Some(crate_end) = directories.iter().filter_map(|directory| file.rfind(directory)).max() else { return file };
    match file[..crate_end].rfind('/') {
        Some(slash) => &file[slash + 1..],
        None => file,
    }
}
