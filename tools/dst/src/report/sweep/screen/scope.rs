//! The sections of a sweep's summary that qualify its verdict: the guarantees of a server's release that were checked,
//! what was left out, and the known bugs that were excused.

use owo_colors::OwoColorize;

use crate::base::text::list;
use crate::report::checked;
use crate::sweep::summary::ScenarioRow;

/// The column in which the names of the guarantees begin.
const GUARANTEES_COLUMN: usize = 9;

const FAULTS_OFF: &str = "faults off:";
/// The column in which the names of those faults begin: after an indent of two, the title and a space.
const FAULTS_COLUMN: usize = 2 + FAULTS_OFF.len() + 1;

/// The column in which the description of a known bug begins.
const BUGS_COLUMN: usize = 4;

/// The guarantees with the numbers of their runs, and the faults that were off.
pub(super) fn guarantees(row: &ScenarioRow, width: usize) -> String {
    let title = format!("{} in {}: runs that checked each guarantee", checked::releases(row), row.path);
    let mut text = format!("{}\n", title.bold());
    for (runs, names) in checked::guarantees(row).into_iter().rev() {
        text += &list(width, &format!("{runs:>5}"), GUARANTEES_COLUMN, names, "; ");
    }
    if !row.scope.faults_off.is_empty() {
        text += &list(width, FAULTS_OFF, FAULTS_COLUMN, row.scope.faults_off.iter().cloned(), ", ");
    }
    text
}

/// What `avoid_known` has left out.
pub(super) fn untested(row: &ScenarioRow, width: usize) -> String {
    if row.scope.untested.is_empty() {
        return String::new();
    }
    let title = format!("untested in {}, to avoid known bugs", row.path);
    format!("{}\n{}", title.bold(), list(width, "-", BUGS_COLUMN, row.scope.untested.iter().cloned(), "; "))
}

/// A line for each draw that has a value which no run has had.
pub(super) fn undrawn(row: &ScenarioRow, width: usize) -> String {
    let Some(undrawn) = row.scope.undrawn.as_ref().filter(|undrawn| !undrawn.is_empty()) else { return String::new() };
    let title = format!("never drawn in {}", row.path);
    let mut text = format!("{}\n", title.bold());
    for (path, values) in undrawn {
        let values = values.iter().map(|value| value.replace('\n', "\\n"));
        text += &list(width, &format!("{path}:"), path.len() + 4, values, ", ");
    }
    text
}

/// A wrapped paragraph for each known bug that has occurred.
pub(super) fn known_bugs(row: &ScenarioRow, width: usize) -> String {
    if row.scope.known_bugs.is_empty() {
        return String::new();
    }
    let title = format!("known bugs in {}, which do not fail a run", row.path);
    let mut text = format!("{}\n", title.yellow().bold());
    for line in checked::known_bugs(row) {
        text += &list(width, "-", BUGS_COLUMN, line.split(' ').map(str::to_owned), " ");
    }
    text
}
