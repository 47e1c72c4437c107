//! Checks a history whose events are ordered by their positions in a log, and not by their times.
//!
//! A simulated program computes in no time, so a completion and the next invocation often have the same time. That
//! would make the two operations concurrent, and hide a stale read.

use super::wording::OwnWording;
use super::{Linearizability, Model, Operation, Violation, check_with};
use crate::violation::{Printer, seconds};

/// Like [`check_named`](super::check_named), for operations that have positions in place of times. `time_of` returns
/// the time of a position in nanoseconds, and the result has only such times.
pub fn check_by_position<M: Model>(
    history: &[Operation<M::Op, M::Ret>],
    client: &dyn Fn(u32) -> String,
    time_of: &dyn Fn(u64) -> u64,
    budget: u64,
) -> Linearizability {
    let printer = Printer { process: client, time: &|position| seconds(time_of(position)) };
    let mut verdict = check_with::<M>(history, printer, &OwnWording, budget);
    if let Linearizability::Violation(violation) = &mut verdict {
        replace_positions(violation, time_of);
    }
    verdict
}

fn replace_positions(Violation { at, data, .. }: &mut Violation, time_of: &dyn Fn(u64) -> u64) {
    *at = time_of(*at);
    data.at_ns = *at;
    for step in data.operations.iter_mut().chain(data.failed_write.as_deref_mut()) {
        step.invoked_ns = time_of(step.invoked_ns);
        step.ended_ns = step.ended_ns.map(time_of);
    }
    if let Some(missed) = &mut data.missed {
        for invocation in missed.writes.iter_mut().chain([&mut missed.by]) {
            invocation.invoked_ns = time_of(invocation.invoked_ns);
        }
    }
}
