//! The ways to make a case simpler. Each pass proposes candidates, which `Judge` then evaluates.
//! A *case* is a scenario with a seed, and a *candidate* is a simpler case that is accepted if it still fails.
//!
//! | module | removes |
//! |---|---|
//! | `planted` | planted bugs, if several are left |
//! | `kinds` | all faults of one kind, with many other seeds |
//! | `faults` | faults, many at a time and then each |
//! | `afresh` | all but a few faults, with many other seeds |
//! | `nodes` | nodes and clients |
//! | `work` | workloads, operations and time |
//! | `settings` | parameters that differ from their defaults |
//! | `firings` | the knobs and failpoints of a cluster test |
//! | `preemptions` | preemptions of the threads of programs |
//! | `times` | digits of times and numbers, and the length of faults |

pub(crate) mod afresh;
pub(crate) mod faults;
pub(crate) mod firings;
pub(crate) mod kinds;
pub(crate) mod nodes;
mod planted;
pub(crate) mod preemptions;
mod settings;
mod times;
pub(crate) mod work;

use seedbed::Report;

use super::candidate::Candidate;
use super::case::Case;
use crate::catalog::registry::Entry;

/// A case with at most this many faults is left to the passes that remove them one by one.
pub(crate) const FEW_FAULTS: usize = 5;

/// The first attempt to remove a kind of fault gets the budget divided by this number, which is 24 seeds by default.
/// The attempt must be short, because it is wasted on each kind that the failure needs.
const FIRST_ATTEMPT_DIVISOR: u64 = 20;

/// The same for the second attempt, which is made if many faults have survived the removal of chunks.
const SECOND_ATTEMPT_DIVISOR: u64 = 5;

/// The context of the current case.
pub(crate) struct Context<'a> {
    /// The system.
    pub entry: &'a Entry<'a>,
    /// The report of the case's run.
    pub report: &'a Report,
    /// The report of the original run.
    pub original: &'a Report,
}

/// A way to make a case simpler. It proposes simpler cases, in the order to try. After accepting candidate n, the
/// search asks again and continues at index n, since the earlier candidates were rejected.
pub(crate) type Pass = Box<dyn Fn(&Case, &Context<'_>) -> Vec<Candidate>>;

/// The sizes of chunks, from `largest` down to 1.
fn halvings(largest: usize) -> impl Iterator<Item = usize> {
    std::iter::successors(Some(largest), |size| (*size > 1).then_some(size / 2))
}

/// The passes that come first. The later passes fit the case ever more closely to its seed, so that other seeds would
/// no longer fail. `budget` is the number of runs that are left.
pub(crate) fn opening(case: &Case, budget: u64) -> Vec<Pass> {
    let mut all: Vec<Pass> = vec![Box::new(planted::switch_off), faults::remove_all()];
    all.extend(kinds::passes(case, budget.div_ceil(FIRST_ATTEMPT_DIVISOR)));
    all.push(Box::new(work::truncation));
    all.extend(faults::coarse_passes());
    all.extend(kinds::passes(case, budget.div_ceil(SECOND_ATTEMPT_DIVISOR)));
    all.extend(faults::coarse_passes());
    all.extend(firings::passes());
    all.push(Box::new(afresh::afresh));
    all
}

/// Passes that change the seed. They run when the current seed allows no further reduction. Each number says how many
/// other seeds are tried for a candidate.
pub(crate) fn with_other_seeds() -> Vec<Pass> {
    vec![
        faults::other_seeds(Box::new(planted::switch_off), 8),
        faults::other_seeds(faults::remove_all(), 8),
        faults::other_seeds(faults::remove_chunks(1), 4),
        faults::other_seeds(Box::new(nodes::fewer), 2),
    ]
}

/// The pass for a case in which many faults have survived all others, because they preserve the timing. It gets half of
/// `budget`, which is the number of runs that are left.
pub(crate) fn after_stall(budget: u64) -> Vec<Pass> {
    vec![afresh::moved_to_start(budget / 2)]
}

/// The passes that remove one fault, node or preemption. A case that they cannot reduce is 1-minimal.
pub(crate) fn single_removals() -> Vec<Pass> {
    vec![faults::remove_chunks(1), Box::new(nodes::fewer), Box::new(nodes::renumber), preemptions::remove_chunks(1)]
}

/// The passes that remove something, the most effective first.
pub(crate) fn structural() -> Vec<Pass> {
    let mut all: Vec<Pass> = vec![Box::new(planted::switch_off)];
    all.extend(faults::passes());
    all.extend(firings::passes());
    all.push(Box::new(nodes::fewer));
    all.push(Box::new(nodes::renumber));
    all.push(Box::new(work::workloads));
    all.push(Box::new(work::fewer_operations));
    all.push(Box::new(work::omitted_operations));
    all.push(Box::new(work::main_phase));
    all.push(Box::new(faults::targets));
    all.push(Box::new(settings::reset));
    all.push(Box::new(settings::no_jitter));
    all
}

/// The passes for a broken bound. Fewer nodes, less work or other settings would break most bounds by themselves, so
/// these passes change only the faults.
pub(crate) fn for_bound() -> Vec<Pass> {
    let mut all: Vec<Pass> = vec![Box::new(planted::switch_off)];
    all.extend(faults::passes());
    all.extend(firings::passes());
    all.push(Box::new(faults::targets));
    all.push(Box::new(|case, _| times::round_together(case)));
    all
}

/// The structural passes, then the passes that round and shorten the remaining values.
pub(crate) fn all() -> Vec<Pass> {
    let mut all = structural();
    all.push(Box::new(times::round));
    all.push(Box::new(times::durations));
    all.push(Box::new(times::numbers));
    all
}
