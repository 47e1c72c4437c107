//! The size of a case and of its run.

use seedbed::Report;
use serde::Serialize;

use super::case::Case;
use super::passes::{nodes, work};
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
        Size {
            // The faults of a cluster test are not in its scenario.
            faults: if case.file.faults.is_empty() { report.faults.len() } else { case.file.faults.len() } as u64,
            preemptions: report.programs.preemptions.len() as u64,
            nodes: nodes::of(&case.file.system, entry).map_or(0, |nodes| nodes.len() as u64),
            clients: nodes::clients(&case.file.system, entry) as u64,
            operations: work::operations(report),
            virtual_ns: report.virtual_ns,
        }
    }

    /// Whether no measure is above that of `bound`.
    ///
    /// A run with fewer preemptions may take longer, since it has another schedule, and may reach its race later. The
    /// same holds for a run whose preemptions can be listed, if those of `bound` cannot.
    pub(crate) fn is_within(&self, bound: &Size) -> bool {
        let has_simpler_schedule = match bound.preemptions {
            0 => self.preemptions > 0,
            most => self.preemptions < most,
        };
        let is_short_enough = has_simpler_schedule || self.virtual_ns <= bound.virtual_ns;
        is_short_enough
            && self.faults <= bound.faults
            && self.nodes <= bound.nodes
            && self.clients <= bound.clients
            && self.operations <= bound.operations
    }
}
