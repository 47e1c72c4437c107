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
//! | 5 | `testing` | the tests of `cargo test`: seeds, verdicts, commands that repeat a failure |
//! | 4 | `tally` | the sums of many runs, and whether they have tested enough |
//! | 3 | `run`, `plugin` | the run of a scenario, with its phases, faults and report; the interface to programs |
//! | 2 | `scenario` | scenario files |
//! | 1 | `system` | the interface of a system under test |
//! | 0 | `metric`, `document` | the metrics of a run; a parsed TOML file, and its deserializer |

mod document;
pub mod metric;
mod plugin;
mod run;
pub mod scenario;
pub mod system;
#[doc(hidden)]
pub mod tally;
pub mod testing;

#[doc(hidden)]
pub use plugin::ProgramsPlugin;
#[doc(hidden)]
pub use run::branch::{Branch, BreakAt, Unreached};
pub use run::obligations::Obligation;
pub use run::options::RunOptions;
#[doc(hidden)]
pub use run::report::Measured;
pub use run::report::{Outcome, ProgramsReport, Report};
#[doc(hidden)]
pub use run::reseed::{Reseed, Stream};
#[doc(hidden)]
pub use run::snapshots::{Snapshots, Usage};
#[doc(hidden)]
pub use run::timeline::{Planned, main_begins, timeline};
#[doc(hidden)]
pub use run::vacuous::is_mostly_vacuous;
pub use run::{RunError, run, validate};
#[doc(hidden)]
pub use run::{attempt, control, failpoints, fault_points};
pub use scenario::parse::Scenario;
pub use system::client::Client;
pub use system::instance::DynSystem;
pub use system::manifest::Manifest;
pub use system::topology::Topology;
pub use system::traits::{NoArgs, System};

/// Support for the macros of `seedbed`. It is not part of the public interface.
#[doc(hidden)]
pub mod private {
    pub use crate::testing::function::{TIMEOUT, TestAttributes, TestResult, on_a_node};
    pub use crate::testing::scenario::package;
}
