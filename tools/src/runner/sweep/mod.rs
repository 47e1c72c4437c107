//! What a sweep runs, and its results.
//!
//! A `definition` determines the runs. `tally` counts their results into `totals` (`bugs`, `counters`, `coverage`,
//! `planted`, `probes`), `confirm` repeats the run of each bug, and `canary` searches for a planted one. The totals of
//! shards add up to those of the whole sweep. `summary` presents totals (`failure`), `vacuous` finds
//! the runs that do not count, `expect` judges the expectations, `drift` the
//! digests of kept runs, and `verdict` concludes.
//! Results are counted in a fixed order, so the summary does not depend on the number of threads, except for the times;
//! neither does the run at which a sweep stops.

mod bugs;
pub(crate) mod canary;
pub(crate) mod confirm;
mod counters;
pub(crate) mod coverage;
pub(crate) mod definition;
pub(crate) mod drift;
mod expect;
pub(crate) mod failure;
pub(crate) mod planted;
pub(crate) mod probes;
pub(crate) mod summary;
pub(crate) mod tally;
pub(crate) mod totals;
pub(crate) mod vacuous;
pub(crate) mod verdict;
