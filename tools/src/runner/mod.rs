//! Makes runs, and searches among them. Nothing here knows the terminal or the command line.
//!
//! | module | contents |
//! |---|---|
//! | `registry`, `scenarios`, `subject` | what to run: systems, scenario files, planted bugs |
//! | `observer` | the receiver of messages and progress |
//! | `executables`, `kept` | the programs of systems: their current builds, and the copies in a bundle |
//! | `worker` | the processes that make the runs |
//! | `pool`, `batch` | parallel runs, with results in a fixed order |
//! | `recording`, `divergence`, `metrics` | the events of a run, the first difference of two runs, percentiles |
//! | `crash_states` | how many crash states runs have opened, and whether that was all |
//! | `trends` | the records of sweeps, and the state of each bug across commits |
//! | `sweep` | the definition of a sweep, its totals and its summary |
//! | `test` | the ordinary tests of a Cargo workspace, each with many seeds |
//! | `results` | the folder in which the shards of sweeps keep their totals |
//! | `cluster` | the shards of a sweep as a job of Slurm or Kubernetes |
//! | `sweeper` | carries out a sweep, on this host or on a cluster |
//! | `failing`, `shrink`, `nearest`, `likelihood` | a failing run, and the searches that start from it |
//! | `file_systems` | the file systems on which a failure still occurs |
//! | `kept_run` | the files of runs that are kept as regression tests |
//! | `detection` | whether a scenario notices mutations of the environment |

pub(crate) mod batch;
pub(crate) mod cluster;
pub(crate) mod crash_states;
pub(crate) mod detection;
pub(crate) mod divergence;
pub(crate) mod executables;
pub(crate) mod failing;
pub(crate) mod file_systems;
pub(crate) mod kept;
pub(crate) mod kept_run;
pub(crate) mod likelihood;
pub(crate) mod metrics;
pub(crate) mod nearest;
pub(crate) mod observer;
pub(crate) mod pool;
pub(crate) mod recording;
pub(crate) mod registry;
pub(crate) mod results;
pub(crate) mod scenarios;
pub(crate) mod shrink;
pub(crate) mod subject;
pub(crate) mod sweep;
pub(crate) mod sweeper;
pub(crate) mod test;
pub(crate) mod trends;
pub(crate) mod worker;
