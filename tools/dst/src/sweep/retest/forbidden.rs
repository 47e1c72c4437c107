//! Tells whether the programs can still print a line that an invariant with `never = true` forbids.
//!
//! A correct program never prints that line, so no run can tell a fix from a message that was reworded or removed. But
//! the text of the message is usually in an executable or a script.

use std::fs;

use memchr::memmem;
use seedbed::host::HostFiles;
use seedbed::scenario::Replay;
use seedbed::system::INVARIANT;
use toml::{Table, Value};

use crate::catalog::inputs;
use crate::catalog::scenarios::Loaded;

/// The line by which a bug has shown.
pub(crate) struct ForbiddenLine<'a> {
    /// The longest sequence of words in its pattern.
    pub text: String,
    scenario: &'a str,
}

impl<'a> ForbiddenLine<'a> {
    /// Returns `None` unless the bug violates such an invariant of this scenario.
    pub(crate) fn of(loaded: &'a Loaded<'_>, bug: &Replay) -> Option<ForbiddenLine<'a>> {
        let name = bug.failure.as_ref()?.strip_prefix(INVARIANT)?;
        let scenario = loaded.scenario.source();
        let system = scenario.parse::<Table>().ok()?.remove("system")?;
        let invariant = system.get("invariants")?.get(name).filter(|it| it.get("never") == Some(&true.into()))?;
        let event = system.get("events")?.get(invariant.get("event")?.as_str()?)?;

        let of_json = event.get("json").and_then(Value::as_table).into_iter().flat_map(Table::values);
        let patterns = event.get("line").into_iter().chain(of_json).filter_map(Value::as_str);
        let phrases = patterns.flat_map(|pattern| pattern.split(|c: char| !c.is_alphabetic() && c != ' '));
        let text = phrases.map(str::trim).max_by_key(|phrase| phrase.len())?.to_owned();
        Some(ForbiddenLine { text, scenario })
    }

    /// Whether the text is in a file that a run has read, or in a script within the scenario.
    pub(crate) fn can_be_printed(&self, files: &HostFiles) -> bool {
        // One occurrence is the pattern itself.
        if self.scenario.matches(&self.text).count() > 1 {
            return true;
        }
        let mut contents = files.contents().filter_map(|(path, _)| fs::read(inputs::real_path(path)).ok());
        contents.any(|bytes| memmem::find(&bytes, self.text.as_bytes()).is_some())
    }
}
