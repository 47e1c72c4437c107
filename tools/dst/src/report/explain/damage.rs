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
    pub missed_by: usize,
    /// Whether the writes are certainly gone. Otherwise `missed_by` may have been a stale read.
    pub is_lost: bool,
    /// The write that the narrative focuses on: the nearest to the beginning of a fault, or else the last one.
    pub main_write: usize,
}

impl Damage {
    /// Finds the missed writes. Returns `None` if the run has passed, or its failure is of another kind.
    pub(super) fn find(run: &Recording) -> Option<Damage> {
        let failure = run.failure()?;
        let missed = failure.missed()?;
        let history = run.report.history.as_deref()?;
        let missed_by = find_operation(history, missed.by)?;

        // A checker treats an initial value as a write, but no client has made it, so it is not found in the history.
        let mut writes: Vec<usize> = missed.writes.iter().filter_map(|write| find_operation(history, *write)).collect();
        sort::ascending(&mut writes);
        writes.dedup();
        let last_write = *writes.last()?;

        let main_write = nearest_to_fault(run, history, &writes, failure.at_ns).unwrap_or(last_write);
        let is_lost = matches!(failure.details.as_deref(), Some(Details::Lost(_)));
        Some(Damage { writes, missed_by, is_lost, main_write })
    }

    /// The word that describes the writes in a report.
    pub(super) fn fate(&self) -> &'static str {
        if self.is_lost { "lost" } else { "missed" }
    }
}

/// The write whose invocation is nearest to the beginning of a fault. Faults after `until_ns` do not count.
fn nearest_to_fault(run: &Recording, history: &[Line], writes: &[usize], until_ns: u64) -> Option<usize> {
    let records = run.records.iter().take_while(|record| record.at_ns <= until_ns);
    let faults = Vec::from_iter(records.filter(|record| matches!(record.payload, Payload::Fault(_))));
    if faults.is_empty() {
        return None;
    }
    writes.iter().copied().min_by_key(|&write| {
        let invoked_ns = history[write].invoked_ns;
        faults.iter().map(|fault| fault.at_ns.abs_diff(invoked_ns)).min()
    })
}

/// Finds the index of an operation, by binary search, since a history is sorted by the time of invocation.
pub(super) fn find_operation(history: &[Line], Invocation { process, invoked_ns, .. }: Invocation) -> Option<usize> {
    let first = history.partition_point(|line| line.invoked_ns < invoked_ns);
    (first..history.len())
        .take_while(|&op| history[op].invoked_ns == invoked_ns)
        .find(|&op| history[op].process == process)
}
