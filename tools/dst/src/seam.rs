//! All that `seedbed-programs` sees of the commands. Nothing here is stable.
//!
//! That crate implements [`Plugin`], and [`TestKind`] for each kind of test. The other names are what the kinds work
//! with. Most are needed only by `dst test`, which chooses each run itself, and hands the results to the common tally.

use protocols::Codecs;
use seedbed::ProgramsPlugin;

// What a kind implements.
pub use crate::commands::import::{Import, ServerArgs, SuiteArgs};
pub use crate::commands::kind::{Context, OwnCommand, TestKind};
pub use crate::sweep::seeds::{FirstTier, RandomSeeds, SeedChoice, Seeds, report_of};

// Errors, files and text.
pub use crate::base::command_line::{CommandLine, DST};
pub use crate::base::exit::{BadInput, BadScenarios, Exit};
pub use crate::base::lines::Lines;
pub use crate::base::output::{self, Destination, Kind};
pub use crate::base::text::{self, count};
pub use crate::base::{files, seeds::SeedSet};

// Scenarios, and single runs.
pub use crate::analysis::failpoints::knobs_and_failpoints;
pub use crate::analysis::work::{PATIENCE, STARTUP_WORK, is_presumed_deadlock, work};
pub use crate::catalog::scenarios::{self, Loaded, load_draft};
pub use crate::catalog::{executables, inputs::private, presets, registry::Registry};
pub use crate::exec::pool::{sample::Sample, shard::Shard};
pub use crate::exec::worker::capture::{Capture, Item};
pub use crate::exec::worker::{self, Run, Workers, death, limits::Limits, task::Task};
pub use crate::exec::{batch::Batch, subject::RunSubject};

// The tally and the verdict.
pub use crate::sweep::bugs::{BugKey, Example, bugs_of};
pub use crate::sweep::definition::{Definition, Request, Swept};
pub use crate::sweep::engine::symbols::{self, Store};
pub use crate::sweep::engine::{listener::Gauge, meter::Meter};
pub use crate::sweep::summary::{Minimums, ScenarioRow, Summary};
pub use crate::sweep::totals::{Cost, Counts, RunError, Totals, Warning, add_excuses};
pub use crate::sweep::{announcement::Announcement, confirm::confirm_bug, drift::FurtherSeeds, failure::Failure};
pub use crate::sweep::{results::SweepDirectory, retest::corpus, tally::Tally};

// The flags and the reports that all sweeps have.
pub use crate::commands::flags::{self, Parallel};
pub use crate::commands::progress::{Indicator, MAX_LOG_INTERVAL};
pub use crate::commands::reports::{self, Reports};
pub use crate::commands::sweep::{self, BundleFlags, CoverageFlag, SweepArgs};
pub use crate::commands::{GROUPS, console::Console, definition, error};
pub use crate::report::run::failure_object;
pub use crate::report::sweep::{Files, announcement, bundles::Bundles, screen};

/// The argument of [`plug_in`](crate::plug_in).
pub trait Plugin {
    /// The built-in systems and the loader.
    fn systems(&self) -> &'static dyn ProgramsPlugin;

    /// The decoders for HTTP/2 and gRPC.
    fn codecs(&self) -> &'static dyn Codecs;

    /// The kinds of test.
    fn kinds(&self) -> &'static [&'static dyn TestKind];
}
