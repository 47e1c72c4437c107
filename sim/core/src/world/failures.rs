//! The failures of a run, and the settings that decide which violations count as failures.

use std::collections::BTreeMap;

use super::{World, with};
use crate::base::{Failure, NodeId};
use crate::trace::digest::{Tag, hash_bytes};
use crate::trace::{Kind, Payload};

/// The most repetitions that are kept for one known signature. It bounds the memory of a run that violates an assertion
/// in a loop.
const MAX_REPETITIONS: usize = 1000;

pub struct Failures {
    /// In the order of their occurrence.
    pub found: Vec<Failure>,
    /// The first violation of each known signature.
    pub tolerated: Vec<Failure>,
    /// The later violations of each known signature. Their fields may show that they belong to another bug.
    pub repetitions: BTreeMap<String, Vec<Failure>>,
    /// The number of calls that the boundary refused after the run had failed.
    pub later_refusals: u32,
    /// The only oracles that may fail the run; all of them if the list is empty.
    checks: Vec<String>,
    /// The signatures of violations that do not end the run.
    known: Vec<String>,
}

impl Failures {
    pub(super) fn new(checks: Vec<String>, known: Vec<String>) -> Failures {
        Failures {
            found: Vec::new(),
            tolerated: Vec::new(),
            repetitions: BTreeMap::new(),
            later_refusals: 0,
            checks,
            known,
        }
    }
}

impl World {
    /// Whether an oracle is on: a check, an invariant, or `always` for all assertions.
    pub fn is_checked(&self, oracle: &str) -> bool {
        self.failures.checks.is_empty() || self.failures.checks.iter().any(|check| check == oracle)
    }

    /// Reports a violation that an oracle found. The run continues if the signature is listed as known.
    pub fn report_violation(&mut self, mut failure: Failure) {
        if !failure.matches_any(&self.failures.known) {
            self.fail(failure);
        } else if self.failures.tolerated.iter().all(|earlier| earlier.signature != failure.signature) {
            self.record(NodeId::HOST, Kind::Log, |_| format!("known {}: {}", failure.signature, failure.explanation));
            failure.mask(&self.kernel.secrets);
            self.failures.tolerated.push(failure);
        } else {
            let repetitions = self.failures.repetitions.entry(failure.signature.clone()).or_default();
            if repetitions.len() < MAX_REPETITIONS {
                failure.mask(&self.kernel.secrets);
                repetitions.push(failure);
            }
        }
    }

    /// Records a failure. The first one halts the run.
    pub fn fail(&mut self, mut failure: Failure) {
        failure.mask(&self.kernel.secrets);
        let here = self.kernel.current.node;
        if failure.mentions.nodes.is_empty() && here != NodeId::HOST {
            failure.locate(self.name_of(here));
        }
        self.kernel.hash(Tag::Failure, 0, hash_bytes(failure.signature.as_bytes()));
        self.record_with(NodeId::HOST, Kind::Failure, |_| {
            let signature = failure.signature.clone();
            (format!("{signature}: {}", failure.explanation), Payload::Failure { signature })
        });
        self.failures.found.push(failure);
        self.kernel.halted = true;
    }
}

/// Whether the run has a failure.
pub fn has_failed() -> bool {
    with(|world| !world.failures.found.is_empty())
}
