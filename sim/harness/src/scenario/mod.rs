//! Scenario files, which specify a system, its workloads and its faults.
//!
//! A file is parsed once with [`Scenario::parse`]. For each seed, [`Scenario::plan`] then makes all draws and returns a
//! typed [`Plan`]. Errors report the file, line and column. For the format, see "Scenario files" in the Seedbed book.

pub(crate) mod action;
pub(crate) mod after;
mod bounds;
mod budget;
mod check;
mod compose;
pub(crate) mod conditions;
pub(crate) mod counters;
mod discover;
mod draw;
mod entries;
mod error;
mod examine;
pub(crate) mod fault_rule;
mod file;
mod fractions;
pub(crate) mod freeze;
mod known;
pub(crate) mod listed;
mod locate;
pub(crate) mod max_down;
mod merge;
pub(crate) mod parse;
mod paths;
mod per_run;
pub(crate) mod permanent;
pub(crate) mod plan;
pub(crate) mod point;
mod read;
mod recovery;
pub(crate) mod replay;
pub(crate) mod roster;
mod rules;
mod schema;
mod source;
mod swarm;
pub(crate) mod target;
mod translate;
mod warnings;
pub(crate) mod when;
pub(crate) mod window;

#[doc(hidden)]
pub use action::{Action, Weighted, What};
#[doc(hidden)]
pub use after::After;
#[doc(hidden)]
pub use bounds::{Bounds, Unit};
pub(crate) use check::{check, check_preconditions, unknown_function};
#[doc(hidden)]
pub use compose::Presets;
#[doc(hidden)]
pub use counters::{
    CRASH_POINTS, STATES_COMPLETE, STATES_CUT, STATES_ENUMERATED, STATES_OPENED, is_minimum_a_guarantee,
};
#[doc(hidden)]
pub use discover::files_below;
pub(crate) use draw::setup_seed;
pub use error::{Place, ScenarioError, suggest, suggest_closest};
#[doc(hidden)]
pub use examine::{Examined, examine, examine_to_run};
#[doc(hidden)]
pub use fault_rule::{Every, FOREVER_NS, FaultRule};
#[doc(hidden)]
pub use file::{FaultEntry, Part, ScenarioFile, WorkloadEntry};
pub(crate) use freeze::freeze;
#[doc(hidden)]
pub use known::{AvoidKnown, Avoidance, Circumstances, Fields, Known, KnownBug};
#[doc(hidden)]
pub use max_down::MaxDown;
#[doc(hidden)]
pub use parse::Draft;
pub(crate) use parse::Scenario;
#[doc(hidden)]
pub use plan::{CrashStatesTable, DECLARED, Expect, KNOWN, Panics, Plan, RunTable, WorkloadTable};
pub use read::read;
#[doc(hidden)]
pub use replay::{PointName, Replay, Sighting};
pub use schema::schema;
#[doc(hidden)]
pub use seedbed_core::base::glob_matches;
pub use seedbed_core::base::{Diagnostic, Level};
pub use source::Source;
#[doc(hidden)]
pub use swarm::declared_draw;
#[doc(hidden)]
pub use target::Targets;
#[doc(hidden)]
pub use when::{MessagePattern, Until, When};
pub(crate) use window::is_occurrence_of;
#[doc(hidden)]
pub use window::{Limits, Patterns, Threshold, WindowTable};

#[cfg(test)]
mod tests;
