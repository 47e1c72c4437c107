//! The test harness. It runs a scenario of a system with a seed, injects the faults, and checks the run.
//!
//! This crate is part of Seedbed. Use it through the crate `seedbed`, which re-exports its interface.
//!
//! # Layers
//!
//! The directories of this crate are layers. A directory imports only from lower layers, and a test enforces that.
//!
//! | layer | directories | contents |
//! |---|---|---|
//! | 6 | `simulated` | the exports that exist only with the simulator |
//! | 5 | `testing` | the tests of `cargo test`: seeds, verdicts, commands that repeat a failure |
//! | 4 | `tally` | the sums of many runs, and whether they have tested enough |
//! | 3 | `run`, `plugin` | the run of a scenario, with its phases, faults and report; the interface to programs |
//! | 2 | `scenario`, `key_value` | scenario files; ready-made clients for key/value stores |
//! | 1 | `system`, `real` | the interface of a system under test; its counterpart for real processes |
//! | 0 | `metric`, `document`, `topology` | the metrics of a run; TOML and its deserializer; the list of nodes |
//!
//! With `--cfg seedbed_real`, only `document`, `topology`, `real` and a part of `key_value` are compiled.

#![cfg_attr(
    seedbed_real,
    allow(unused_imports, unreachable_pub, reason = "`document` has items that only scenarios use")
)]

mod document;
pub mod key_value;
#[cfg(not(seedbed_real))]
pub mod metric;
#[cfg(not(seedbed_real))]
mod plugin;
#[cfg(seedbed_real)]
pub mod real;
#[cfg(not(seedbed_real))]
mod run;
#[cfg(not(seedbed_real))]
pub mod scenario;
#[cfg(not(seedbed_real))]
mod simulated;
#[cfg(not(seedbed_real))]
pub mod system;
#[doc(hidden)]
#[cfg(not(seedbed_real))]
pub mod tally;
#[cfg(not(seedbed_real))]
pub mod testing;
mod topology;

pub use document::NoArgs;
#[cfg(not(seedbed_real))]
pub use simulated::*;
pub use topology::Topology;
