//! What there is to run: systems, scenario files, and the programs that they name.
//!
//! | module | contents |
//! |---|---|
//! | `registry` | the systems of this `dst`, and their planted bugs |
//! | `omitted` | the systems that this `dst` was built without |
//! | `delegate` | passes a command to a `dst` that has those systems, or programs |
//! | `own_crate` | the user's crate with a native system, which another `dst` has |
//! | `settings` | the parameters of a system, and the arguments of its workloads and actions |
//! | `presets` | the embedded scenarios that others can extend |
//! | `scenarios` | finds, loads and validates scenario files |
//! | `programs` | the built-in systems and the layer that runs programs, which a build may lack |
//! | `executables` | the current builds of the programs that systems run |
//! | `hash` | identifies the contents of a file |
//! | `inputs` | the files of the host that runs have used: to compare, pin, copy and provide them |
//! | `saved` | saved runs: their names, their files, and the store of their inputs |
//! | `spin_loops` | the loops in programs that are known to need a breakpoint |
//! | `shard_inputs` | the copies that the shards of a sweep run on a cluster |

pub(crate) mod delegate;
pub mod executables;
pub(crate) mod hash;
pub(crate) mod inputs;
pub(crate) mod omitted;
pub(crate) mod own_crate;
pub mod presets;
pub(crate) mod programs;
pub(crate) mod registry;
pub(crate) mod saved;
pub mod scenarios;
pub(crate) mod settings;
pub(crate) mod shard_inputs;
pub(crate) mod spin_loops;
