//! What the verdict on a release of a server covers, and the known bugs that it has excused.

use owo_colors::OwoColorize;

use crate::base::text::list;
use crate::report::checked;
use crate::sweep::summary::ScenarioRow;

/// The column in which the names of the guarantees begin.
const GUARANTEES_COLUMN: usize = 9;

const FAULTS_OFF: &str = "faults off:";

/// The guarantees with the numbers of their runs, and the faults that were off.
pub(super) fn guarantees(row: &ScenarioRow, width: usize) -> String {
    let title = format!("{} in {}: runs that checked each guarantee", checked::releases(row), row.path);
    let mut text = format!("{}\n", title.bold());
    for (runs, names) in checked::guarantees(row).into_iter().rev() {
        text += &list(width, &format!("{runs:>5}"), GUARANTEES_COLUMN, names, "; ");
    }
    if !row.scope.faults_off.is_empty() {
        text += &list(width, FAULTS_OFF, FAULTS_OFF.len() + 3, row.scope.faults_off.iter().cloned(), ", ");
    }
    text
}

pub(super) fn known_bugs(row: &ScenarioRow, width: usize) -> String {
    if row.scope.known_bugs.is_empty() {
        return String::new();
    }
    let title = format!("known bugs in {}, which count as passed", row.path);
    let mut text = format!("{}\n", title.yellow().bold());
    for line in checked::known_bugs(row) {
        text += &list(width, "-", 4, line.split(' ').map(str::to_owned), " ");
    }
    text
}
