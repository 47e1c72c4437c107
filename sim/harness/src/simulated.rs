//! The exports of the crate's root that exist only with the simulator.

#[doc(hidden)]
pub use crate::plugin::{ProgramsPlugin, test as existing_tests};
#[doc(hidden)]
pub use crate::run::forks::branch::{Branch, BreakAt, Unreached};
#[doc(hidden)]
pub use crate::run::forks::reseed::{Reseed, Stream};
#[doc(hidden)]
pub use crate::run::forks::snapshots::{Snapshots, Usage};
#[doc(hidden)]
pub use crate::run::injector::strikes::{Strike, Strikes};
pub use crate::run::obligations::{Obligation, Stop};
pub use crate::run::options::RunOptions;
#[doc(hidden)]
pub use crate::run::report::Measured;
pub use crate::run::report::{Outcome, ProgramsReport, Report};
#[doc(hidden)]
pub use crate::run::timeline::{Planned, main_begins, timeline};
#[doc(hidden)]
pub use crate::run::vacuous::is_mostly_vacuous;
pub use crate::run::{RunError, run, validate};
#[doc(hidden)]
pub use crate::run::{
    control, failpoints,
    forks::{attempt, fault_points},
};
pub use crate::scenario::parse::Scenario;
pub use crate::system::client::Client;
pub use crate::system::instance::DynSystem;
pub use crate::system::manifest::Manifest;
pub use crate::system::traits::System;

/// Support for the macros of `seedbed`. It is not part of the public interface.
#[doc(hidden)]
pub mod private {
    pub use crate::testing::function::{TIMEOUT, TestAttributes, TestResult, on_a_node};
    pub use crate::testing::scenario::package;
}
