//! The results of a sweep.
//!
//! `tally` counts the results of the runs (`bugs`, `planted`, `saturation`), and `confirm` repeats the run of each bug.
//! `summary` draws conclusions (`failure`, `probes`), and `merge` adds up the summaries of shards. Results are counted
//! in a fixed order, so the summary does not depend on the number of threads, except for the times; neither does the
//! run at which a sweep stops.

mod bugs;
pub(crate) mod confirm;
pub(crate) mod failure;
mod merge;
pub(crate) mod planted;
mod probes;
pub(crate) mod saturation;
pub(crate) mod summary;
pub(crate) mod tally;
