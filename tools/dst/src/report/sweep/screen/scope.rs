//! Two sections of a sweep's summary that qualify its verdict: the guarantees of a server's release that were checked,
//! and the known bugs that were excused.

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
