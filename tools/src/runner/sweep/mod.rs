//! The results of a sweep.
//!
//! `tally` counts the results of the runs (`bugs`, `planted`, `saturation`), and `confirm` repeats the run of each bug.
//! `summary` has the totals (`failure`, `probes`), `merge` adds up the summaries of shards, `expect` judges the
//! expectations, and `verdict` concludes. Results are counted in a fixed order, so the summary does not depend on the
//! number of threads, except for the times; neither does the run at which a sweep stops.

mod bugs;
pub(crate) mod confirm;
mod expect;
pub(crate) mod failure;
mod merge;
pub(crate) mod planted;
mod probes;
pub(crate) mod saturation;
pub(crate) mod summary;
pub(crate) mod tally;
pub(crate) mod verdict;
