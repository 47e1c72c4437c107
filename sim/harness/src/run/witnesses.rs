//! Completes the [`Evidence`] of a run, and relates it to a failure.

use std::collections::BTreeSet;

use seedbed_core::base::{Failure, FailureKind};
use seedbed_core::world;

use super::judge::Judged;
use super::report::Report;
use crate::system::{Evidence, ObligationKind, Witness, with_evidence};

impl Judged<'_> {
    /// Returns what the system has noted, with the evaluated assertions and the operation that has shown the failure.
    pub(super) fn take_evidence(&self) -> Evidence {
        let mut evidence = with_evidence(std::mem::take);
        world::with(|world| evidence.given.extend(world.probes.evaluated().map(|name| Witness::Check(name.into()))));

        match self.failures.first() {
            None => evidence.of_failure.clear(),
            // A checker of histories dates a violation at the end of the operation whose result is wrong.
            Some(failure) if self.ended.check_that_found(failure).is_some() => {
                let mut succeeded = self.ended.finished.history.after_setup().filter(|(_, entry)| entry.is_ok());
                let wrong = succeeded.find(|(_, entry)| entry.ended.is_some_and(|(at, _)| at == failure.at_ns));
                evidence.of_failure.extend(wrong.map(|(_, entry)| Witness::Operation(entry.kind.to_owned())));
            }
            Some(_) => {}
        }
        evidence
    }
}

impl Report {
    /// Returns whether a witness had something to examine in this run.
    pub fn has_evidence_from(&self, witness: &Witness) -> bool {
        let took_effect =
            |kind, name: &str| self.obligations.iter().any(|it| it.kind == kind && it.name == name && it.effects > 0);
        match witness {
            _ if self.evidence.is_given_by(witness) => true,
            Witness::Check(name) => took_effect(ObligationKind::Check, name),
            Witness::Operation(kind) => took_effect(ObligationKind::Operation, kind),
            _ => false,
        }
    }

    /// Returns the witnesses without which another run could not show this failure.
    pub fn witnesses_of(&self, failure: &Failure) -> BTreeSet<Witness> {
        let mut witnesses = self.evidence.of_failure.clone();
        if let FailureKind::Violation { oracle: name, .. } | FailureKind::Assertion { name } = &failure.kind {
            // An assertion that code is unreachable never gives evidence, so a fix cannot be asked for any.
            let check = Witness::Check(name.clone());
            if self.has_evidence_from(&check) {
                witnesses.insert(check);
            }
        }
        witnesses
    }
}
