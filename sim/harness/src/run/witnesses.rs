//! Completes the [`Evidence`] of a run, and relates it to a failure.

use std::collections::BTreeSet;

use seedbed_core::base::{Failure, FailureKind};
use seedbed_core::world;

use super::judge::Judged;
use super::report::Report;
use crate::system::obligations::with_ledger;
use crate::system::{Evidence, ObligationKind, Witness, with_evidence};

impl Judged<'_> {
    /// Returns what the system has noted, with what the simulator knows of assertions, operations and events.
    pub(super) fn take_evidence(&self) -> Evidence {
        let mut evidence = with_evidence(std::mem::take);
        world::with(|world| evidence.given.extend(world.probes.evaluated().map(|name| Witness::Check(name.into()))));
        evidence.given.extend(self.operations_after_faults());
        match self.failures.first() {
            None => evidence.of_failure.clear(),
            Some(failure) => evidence.of_failure.extend(self.wrong_operation(failure).or(violating_event(failure))),
        }
        evidence
    }

    /// The kinds of operation that were invoked after the last fault, and have succeeded.
    fn operations_after_faults(&self) -> impl Iterator<Item = Witness> {
        let last_fault = self.ended.prepared.injector.last_injection_ns().unwrap_or(0);
        let mut kinds = Vec::new();
        for (_, entry) in self.ended.finished.history.after_setup() {
            if entry.invoked >= last_fault && entry.is_ok() && !kinds.contains(&entry.kind) {
                kinds.push(entry.kind);
            }
        }
        kinds.into_iter().map(|kind| Witness::OperationAfterFaults(kind.to_owned()))
    }

    /// A checker of histories dates a violation at the end of the operation whose result is wrong.
    fn wrong_operation(&self, failure: &Failure) -> Option<Witness> {
        self.ended.check_that_found(failure)?;
        let mut succeeded = self.ended.finished.history.after_setup().filter(|(_, entry)| entry.is_ok());
        let (_, wrong) = succeeded.find(|(_, entry)| entry.ended.is_some_and(|(at, _)| at == failure.at_ns))?;

        // A read before a failover says nothing about the data after it.
        let is_after_faults = self.ended.prepared.injector.last_injection_ns().is_some_and(|at| wrong.invoked >= at);
        let kind = wrong.kind.to_owned();
        Some(if is_after_faults { Witness::OperationAfterFaults(kind) } else { Witness::Operation(kind) })
    }
}

/// The event at which an invariant has failed. Its other events may only update its state.
fn violating_event(failure: &Failure) -> Option<Witness> {
    let FailureKind::Violation { oracle, .. } = &failure.kind else { return None };
    let event = with_ledger(|ledger| {
        let (_, evidence) = ledger.invariants.iter().find(|(name, _)| name == oracle)?;
        evidence.violating_event()
    })?;
    Some(Witness::Event(event.to_owned()))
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
            Witness::Event(name) => self.counters.contains_key(name),
            _ => false,
        }
    }

    /// Returns the witnesses without which another run could not show this failure.
    pub fn witnesses_of(&self, failure: &Failure) -> BTreeSet<Witness> {
        let mut witnesses = self.evidence.of_failure.clone();
        // An event without a counter could never give evidence.
        witnesses.retain(|witness| !matches!(witness, Witness::Event(_)) || self.has_evidence_from(witness));
        if let FailureKind::Violation { oracle: name, .. }
        | FailureKind::Assertion { name, .. }
        | FailureKind::BrokenBound { bound: name, .. } = &failure.kind
        {
            // An assertion that code is unreachable never gives evidence, so a fix cannot be asked for any.
            let check = Witness::Check(name.clone());
            if self.has_evidence_from(&check) {
                witnesses.insert(check);
            }
        }
        witnesses
    }
}
