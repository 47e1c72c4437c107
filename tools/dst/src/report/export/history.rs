//! Files of histories: Jepsen's EDN or JSON lines, as the extension says.

use std::path::Path;

use anyhow::Result;
use check::jepsen;
use check::lines::{self, Line};

use crate::base::exit::BadInput;
use crate::base::files;

/// Whether a file is a history, by its name.
pub(crate) fn is_history(file: &Path) -> bool {
    is_edn(file) || file.extension().is_some_and(|extension| extension == "jsonl")
}

fn is_edn(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "edn")
}

/// Serializes a history in the format of `file`.
pub(crate) fn serialize(lines: &[Line], file: &Path) -> String {
    if is_edn(file) { jepsen::write(lines) } else { lines::to_json(lines) }
}

/// Reads a history.
///
/// # Errors
///
/// If the file is unreadable or malformed. The error has the line and the column.
pub(crate) fn read(file: &Path) -> Result<Vec<Line>> {
    let name = file.display();
    let help = "specify a history that `dst export --history` wrote";
    let text =
        files::read_text(file).map_err(|error| BadInput::error(format!("cannot read `{name}`: {error}"), help))?;
    let lines = if is_edn(file) {
        jepsen::History::parse(&text).and_then(|history| history.lines())
    } else {
        lines::from_json(&text)
    };
    lines.map_err(|error| BadInput::error(format!("{name}:{error}"), help))
}
