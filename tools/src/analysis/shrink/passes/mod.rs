//! The ways to make a case simpler. Each pass proposes candidates, which `Judge` then evaluates.
//!
//! | module | removes |
//! |---|---|
//! | `planted` | planted bugs, if several are left |
//! | `faults` | faults, many at a time and then each |
//! | `afresh` | all but a few faults, with many other seeds |
//! | `nodes` | nodes and clients |
//! | `work` | workloads, operations and time |
//! | `settings` | parameters that differ from their defaults |
//! | `preemptions` | preemptions of the threads of programs |
//! | `times` | digits of times and numbers, and the length of faults |

mod afresh;
mod faults;
pub(crate) mod nodes;
mod planted;
pub(crate) mod preemptions;
mod settings;
mod times;
pub(crate) mod work;

use seedbed::Report;

use super::case::Case;
use crate::catalog::registry::Entry;

/// The context of the current case.
pub(crate) struct Context<'a> {
    /// The system.
    pub entry: &'a Entry<'a>,
    /// The report of the case's run.
    pub report: &'a Report,
}

/// A way to make a case simpler.
pub(crate) trait Pass {
    /// Simpler cases, in the order to try. After accepting candidate n, the search asks again and continues at index n,
    /// since the earlier candidates were rejected.
    fn propose(&self, case: &Case, context: &Context<'_>) -> Vec<Case>;
}

/// The passes that come first. The later passes fit the case ever more closely to its seed, so that other seeds would
/// no longer fail.
pub(crate) fn opening() -> Vec<Box<dyn Pass>> {
    let mut all: Vec<Box<dyn Pass>> = vec![Box::new(planted::Planted), Box::new(work::Truncation)];
    all.extend(faults::passes());
    all.push(Box::new(afresh::Afresh));
    all
}

/// Passes that change the seed. They run when the current seed allows no further reduction.
pub(crate) fn with_other_seeds() -> Vec<Box<dyn Pass>> {
    vec![
        Box::new(faults::OtherSeeds { pass: planted::Planted, seeds: 8 }),
        Box::new(faults::OtherSeeds { pass: faults::Chunks { size: usize::MAX }, seeds: 8 }),
        Box::new(faults::OtherSeeds { pass: faults::Chunks { size: 1 }, seeds: 4 }),
        Box::new(faults::OtherSeeds { pass: nodes::Nodes, seeds: 2 }),
    ]
}

/// The passes that remove one fault, node or preemption. A case that they cannot reduce is 1-minimal.
pub(crate) fn single_removals() -> Vec<Box<dyn Pass>> {
    vec![
        Box::new(faults::Chunks { size: 1 }),
        Box::new(nodes::Nodes),
        Box::new(nodes::Renumber),
        Box::new(preemptions::Chunks { size: 1 }),
    ]
}

/// The passes that remove something, the most effective first.
pub(crate) fn structural() -> Vec<Box<dyn Pass>> {
    let mut all: Vec<Box<dyn Pass>> = Vec::new();
    all.push(Box::new(planted::Planted));
    all.extend(faults::passes());
    all.push(Box::new(nodes::Nodes));
    all.push(Box::new(nodes::Renumber));
    all.push(Box::new(work::Workloads));
    all.push(Box::new(work::Operations));
    all.push(Box::new(work::MainPhase));
    all.push(Box::new(faults::Targets));
    all.push(Box::new(settings::Settings));
    all.push(Box::new(settings::NoJitter));
    all
}

/// The structural passes, then the passes that round and shorten the remaining values.
pub(crate) fn all() -> Vec<Box<dyn Pass>> {
    let mut all = structural();
    all.push(Box::new(times::Round));
    all.push(Box::new(times::Durations));
    all.push(Box::new(times::Numbers));
    all
}
