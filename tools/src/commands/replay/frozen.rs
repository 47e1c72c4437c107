//! Compares the replay of a frozen run with the original.

use sim::Report;
use sim::scenario::Frozen;

/// A note if the replay differs from the frozen run. The replay's verdict counts all the same.
pub(crate) fn drift(frozen: &Frozen, report: &Report) -> Option<String> {
    (frozen.world != report.world).then(|| {
        let system = if report.machine_files.is_empty() { "the system" } else { "the system, its programs" };
        format!(
            "this is not the run that was frozen: its world digest was {}, and is now {}; the file, {system} or the \
             simulator has changed since",
            frozen.world, report.world
        )
    })
}
