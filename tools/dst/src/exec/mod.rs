//! Makes runs, in worker processes and in parallel.
//!
//! | module | contents |
//! |---|---|
//! | `worker` | the processes that make the runs |
//! | `subject` | a scenario with its planted bugs, as a task for workers |
//! | `pool`, `batch` | parallel runs, with results in a fixed order |
//! | `recording`, `divergence` | the events of a run, and the first difference between two runs |
//! | `spool` | the events of a run in a file, for exports |
//! | `calm` | the types of event and message that a run has without its faults |
//! | `segments`, `secrets` | the decoded contents of TCP segments, and the values that are hidden in them |
//! | `window` | the events that are kept of a long run |

pub(crate) mod batch;
pub(crate) mod calm;
pub(crate) mod divergence;
pub(crate) mod pool;
pub(crate) mod recording;
mod secrets;
pub(crate) mod segments;
pub(crate) mod spool;
pub(crate) mod subject;
mod window;
pub mod worker;
