//! Finds the *damage* of a failing run: the writes that a later operation should have seen, but did not.
//!
//! A check fails at the read that reveals a loss, which may be the last operation of the run. The cause is usually near
//! the writes, so the narrative and the page focus on them.

use check::sort;
use seedbed::check::{Details, Invocation};
use seedbed::history::Line;
use seedbed::trace::Payload;

use crate::exec::recording::Recording;

/// The missed writes of a run. Operations are indexes into its history.
pub(super) struct Damage {
    /// The writes, in the order of their invocations; never empty.
    pub writes: Vec<usize>,
    /// The operation that misses them.
    pub by: usize,
    /// Whether the writes are certainly gone. Otherwise `by` may have been stale.
    pub is_lost: bool,
    /// The write that is nearest to the beginning of a fault, or else the last one.
    pub nearest: usize,
}

impl Damage {
    /// `None` if the run has passed, or its failure is of another kind.
    pub(super) fn of(run: &Recording) -> Option<Damage> {
        let failure = run.failure()?;
        let missed = failure.missed()?;
        let history = run.report.history.as_deref()?;
        // A checker treats an initial value as a write, but no client has made it, so it is not found in the history.
        let mut writes: Vec<usize> = missed.writes.iter().filter_map(|write| find(history, *write)).collect();
        sort::ascending(&mut writes);
        writes.dedup();
        let records = run.records.iter().take_while(|record| record.at_ns <= failure.at_ns);
        let faults = records.filter(|record| matches!(record.payload, Payload::Fault(_)));
        let distances = faults.flat_map(|fault| {
            writes.iter().map(move |&write| (history[write].invoked_ns.abs_diff(fault.at_ns), write))
        });
        let closest = distances.min();
        Some(Damage {
            by: find(history, missed.by)?,
            is_lost: matches!(failure.details.as_deref(), Some(Details::Lost(_))),
            nearest: closest.map_or(*writes.last()?, |(_, write)| write),
            writes,
        })
    }

    /// What has happened to the writes.
    pub(super) fn fate(&self) -> &'static str {
        if self.is_lost { "lost" } else { "missed" }
    }
}

/// Finds the index of an operation, by binary search, since a history is sorted by the time of invocation.
pub(super) fn find(history: &[Line], Invocation { process, invoked_ns }: Invocation) -> Option<usize> {
    let first = history.partition_point(|line| line.invoked_ns < invoked_ns);
    (first..history.len())
        .take_while(|&op| history[op].invoked_ns == invoked_ns)
        .find(|&op| history[op].process == process)
}
