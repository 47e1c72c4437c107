//! The size of a case and of its run.

use seedbed::Report;
use serde::Serialize;

use super::case::Case;
use super::passes::{nodes, work};
use crate::catalog::programs;
use crate::catalog::registry::Entry;

/// How large a case and its run are.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct Size {
    pub faults: u64,
    pub preemptions: u64,
    pub nodes: u64,
    pub clients: u64,
    pub operations: u64,
    pub virtual_ns: u64,
}

impl Size {
    /// Measures a case, whose run has this report.
    pub(crate) fn of(case: &Case, report: &Report, entry: &Entry<'_>) -> Size {
        // A cluster test also injects faults by itself. Its knobs and failpoints count too, so that one can be turned
        // off even if the run then does more work.
        let of_test = report.faults.len() + report.programs.knobs.len() + report.programs.failpoints.len();
        Size {
            faults: if entry.description.name == programs::TEST || case.file.faults.is_empty() {
                of_test
            } else {
                case.file.faults.len()
            } as u64,
            preemptions: report.programs.preemptions.len() as u64,
            nodes: nodes::of(&case.file.system, entry).map_or(0, |nodes| nodes.len() as u64).max(report.programs.nodes),
            clients: nodes::clients(&case.file.system, entry) as u64,
            operations: work::operations(report),
            virtual_ns: report.virtual_ns,
        }
    }

    /// Whether the run is no larger than `bound`: it has fewer faults, or as many and no other measure is higher.
    ///
    /// Faults outrank the other measures, because each removed fault lets more operations complete, and because the
    /// reader of a failure must consider every fault that remains.
    ///
    /// A run with fewer preemptions may take longer, since it has another schedule, and may reach its race later. The
    /// same holds for a run whose preemptions can be listed, if those of `bound` cannot.
    pub(crate) fn is_within(&self, bound: &Size) -> bool {
        if self.faults != bound.faults {
            return self.faults < bound.faults;
        }
        let has_simpler_schedule = match bound.preemptions {
            0 => self.preemptions > 0,
            most => self.preemptions < most,
        };
        let is_short_enough = has_simpler_schedule || self.virtual_ns <= bound.virtual_ns;
        is_short_enough
            && self.nodes <= bound.nodes
            && self.clients <= bound.clients
            && self.operations <= bound.operations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUND: Size = Size { faults: 8, preemptions: 0, nodes: 5, clients: 2, operations: 100, virtual_ns: 1_000 };

    #[test]
    fn faults_outrank_the_other_measures() {
        assert!(Size { faults: 7, operations: 900, virtual_ns: 9_000, ..BOUND }.is_within(&BOUND));
        assert!(!Size { faults: 9, operations: 1, virtual_ns: 1, ..BOUND }.is_within(&BOUND));
    }

    #[test]
    fn with_as_many_faults_no_other_measure_may_grow() {
        assert!(BOUND.is_within(&BOUND));
        assert!(!Size { operations: 101, virtual_ns: 1, ..BOUND }.is_within(&BOUND));
        assert!(!Size { operations: 1, virtual_ns: 1_001, ..BOUND }.is_within(&BOUND));
    }
}
