//! Answers questions about a run or a scenario, mostly by making further runs.
//!
//! | module | contents |
//! |---|---|
//! | `failing` | a failing run, from which the searches start |
//! | `shrink` | the smallest scenario that still has the failure |
//! | `generalize` | a scenario that has the failure with most seeds |
//! | `rate` | how many seeds it takes to tell whether a failure still occurs |
//! | `failpoints` | the knobs and the failpoints that were on in a cluster test |
//! | `work` | the cost of a run of a test, and whether its deadlock is only presumed |
//! | `nearest` | the passing run that differs least from the failing one |
//! | `likelihood` | when the failure became inevitable |
//! | `file_systems` | the file systems on which the failure still occurs |
//! | `crash_states`, `metrics` | how many crash states runs have opened; the percentiles of their metrics |

pub(crate) mod crash_states;
pub(crate) mod failing;
pub(crate) mod failpoints;
pub(crate) mod file_systems;
pub(crate) mod generalize;
pub(crate) mod likelihood;
pub(crate) mod metrics;
pub(crate) mod nearest;
pub(crate) mod rate;
pub(crate) mod shrink;

pub(crate) mod work;
