//! What there is to run: systems, scenario files, and the programs that they name.
//!
//! | module | contents |
//! |---|---|
//! | `registry` | the systems of this `dst`, and their planted bugs |
//! | `settings` | the parameters of a system, and the arguments of its workloads and actions |
//! | `presets` | the embedded scenarios that others can extend |
//! | `scenarios` | finds, loads and validates scenario files |
//! | `kept_run` | the files of runs that are kept as regression tests |
//! | `programs` | the built-in systems and the layer that runs programs, which a build may lack |
//! | `executables` | the current builds of the programs that systems run |
//! | `inputs` | what a recorded run has used, and what differs in its replay |
//! | `bundled` | the copies of those programs that the bundle of a failure keeps |
//! | `snapshot` | the copies that the shards of a sweep run on a cluster |

pub(crate) mod bundled;
pub(crate) mod executables;
pub(crate) mod inputs;
pub(crate) mod kept_run;
pub(crate) mod presets;
pub(crate) mod programs;
pub(crate) mod registry;
pub(crate) mod scenarios;
pub(crate) mod settings;
pub(crate) mod snapshot;
