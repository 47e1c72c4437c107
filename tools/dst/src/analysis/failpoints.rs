//! The knobs and the failpoints that were on in the run of a cluster test.

use seedbed::ProgramsReport;

use crate::base::text::count;

/// A line for each, such as `knob store.snapshot-after = 7`.
pub fn knobs_and_failpoints(report: &ProgramsReport) -> Vec<String> {
    let knobs = report.knobs.iter().map(|(name, value)| format!("knob {name} = {value}"));
    let failpoints = report
        .failpoints
        .iter()
        .map(|(name, fired)| format!("failpoint {name}, which fired {}", count(*fired, "time")));
    knobs.chain(failpoints).collect()
}
