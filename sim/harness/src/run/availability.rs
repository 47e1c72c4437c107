//! The counters of availability, computed from the history.

use std::ops::Range;

use seedbed_core::api::history::{Ended, History};
use seedbed_core::base::{Counters, OPERATOR, glob_matches};

use super::prepare::Prepared;
use crate::scenario::counters::Availability;

impl Prepared<'_> {
    /// Adds the counters that the scenario expects. `main` is the main phase in virtual nanoseconds.
    pub(super) fn count_availability(&self, history: &History, main: &Range<u64>, counters: &mut Counters) {
        let expect = &self.run.plan.expect;
        for name in expect.run.keys().chain(expect.sweep.keys()) {
            let count = match Availability::parse(name) {
                None => continue,
                Some(Availability::Unavailable) => longest_gap(&self.successes(history, "*"), main).div_ceil(1_000_000),
                Some(Availability::During { rule, clients }) => {
                    let faults = self.injector.spans_of(rule);
                    let is_during =
                        |op: &&Range<u64>| faults.iter().any(|fault| fault.start <= op.start && op.end < fault.end);
                    self.successes(history, clients).iter().filter(is_during).count() as u64
                }
            };
            counters.insert(name.clone(), count);
        }
    }

    /// The successful operations of the clients that match a glob, each from invocation to completion.
    fn successes(&self, history: &History, clients: &str) -> Vec<Range<u64>> {
        let spans = history.entries().iter().filter_map(|entry| {
            let node = &self.nodes[entry.node.index()];
            let (at, how) = entry.ended?;
            (how == Ended::Ok && node.role != OPERATOR && glob_matches(clients, &node.name))
                .then_some(entry.invoked..at)
        });
        spans.collect()
    }
}

/// The longest part of a phase without a completion.
fn longest_gap(operations: &[Range<u64>], phase: &Range<u64>) -> u64 {
    let completions = operations.iter().map(|op| op.end).filter(|at| phase.contains(at));
    let mut times: Vec<u64> = completions.chain([phase.start, phase.end]).collect();
    times.sort_unstable();
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::longest_gap;

    #[test]
    fn a_gap_may_touch_either_end_of_the_phase() {
        let operations = [0..5, 10..60, 20..30, 70..500];
        assert_eq!([25..70, 25..100, 6..35, 100..200].map(|phase| longest_gap(&operations, &phase)), [30, 40, 24, 100]);
    }
}
