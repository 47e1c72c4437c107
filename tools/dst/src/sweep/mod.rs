//! Sweeps: many seeds of many scenarios, and one verdict.
//!
//! | module | contents |
//! |---|---|
//! | `definition` | the settings that determine the runs of a sweep |
//! | `seeds` | the seeds that are worth running, which a kind of test may choose |
//! | `engine` | carries out a sweep, on this host or on a cluster |
//! | `tally`, `totals` | counts the results of runs into totals: `bugs`, `counters`, `planted`, `probes`, `scope`, `unexercised`, `unmatched` |
//! | `announcement`, `confirm` | saves the first run of each bug at once; repeats and saves its best run at the end |
//! | `canary` | searches for a planted bug |
//! | `summary`, `failure` | the totals as they are reported |
//! | `code_coverage` | the code of executables that the runs have reached, as it is reported |
//! | `vacuous`, `drift`, `refresh` | runs that tested nothing; corpus entries whose digests have changed |
//! | `expect`,  `verdict` | what scenarios expect and declare, and the verdict of the sweep |
//! | `results`, `host_files` | the directory in which shards save their totals; the files on which these depend |
//! | `cluster` | the shards of a sweep as a job of Slurm or Kubernetes |
//! | `trends` | the records of past sweeps, and the state of each bug across commits |
//! | `retest` | the search for a saved bug in changed code, which is a sweep with a rule for stopping |
//!
//! The totals of shards add up to those of the whole sweep. Results are counted in a fixed order, so the number of
//! threads affects only the times in the summary, and not the run at which a sweep stops.

pub(crate) mod announcement;
pub(crate) mod bugs;
pub(crate) mod canary;
pub(crate) mod cluster;
pub(crate) mod code_coverage;
pub(crate) mod confirm;
mod counters;
pub(crate) mod definition;
pub(crate) mod drift;
pub(crate) mod engine;
pub(crate) mod expect;
pub(crate) mod failure;
mod host_files;
pub(crate) mod planted;
pub(crate) mod points;
pub(crate) mod probes;
mod refresh;
pub(crate) mod results;
pub(crate) mod retest;
pub(crate) mod scope;
pub(crate) mod seeds;
pub(crate) mod summary;
pub(crate) mod tally;
pub(crate) mod totals;
pub(crate) mod trends;
pub(crate) mod unexercised;
pub(crate) mod unmatched;
pub(crate) mod vacuous;
pub(crate) mod verdict;
