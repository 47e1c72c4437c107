//! Keys that have been renamed. A scenario with an old name still loads, with a warning that gives the new name.
//!
//! The names are replaced in each file before it is merged with its base, so an old name overrides a new one like any
//! other key. A replaced key keeps its span, by which the warning finds the name that the file has.

use toml::Spanned;

use super::error::Diagnostic;
use super::paths;
use super::source::Source;
use crate::document::{Step, Table};

/// A key of a scenario that had another name in an earlier version.
#[derive(Clone, Copy, Debug)]
pub struct RenamedKey {
    /// The system whose parameter it is, or `None` for a key that all systems have.
    pub system: Option<&'static str>,
    /// The top-level table that contains it.
    pub table: &'static str,
    /// The earlier name.
    pub old: &'static str,
    /// The present name.
    pub new: &'static str,
}

/// All renamed keys. An entry may be removed only in an incompatible release.
pub const RENAMED_KEYS: &[RenamedKey] = &[
    RenamedKey { system: None, table: "run", old: "protect", new: "protect_data" },
    RenamedKey { system: Some("programs"), table: "system", old: "trial", new: "smoke_test" },
];

/// Replaces the old names in the tree of one file. `base` is the scenario that it extends, which may name the system.
pub(super) fn replace_old_names(tree: &mut Table, base: &Table) {
    let system = system_name(tree).or_else(|| system_name(base));
    for key in RENAMED_KEYS {
        if key.system.is_some() && key.system != system.as_deref() {
            continue;
        }
        let Some(value) = tree.get_mut(key.table) else { continue };
        let Some(table) = value.get_mut().as_table_mut() else { continue };

        // If a file has both names, the old one stays, and is reported as an unknown key.
        if table.contains_key(key.new) {
            continue;
        }
        if let Some((old, value)) = table.remove_entry(key.old) {
            table.insert(Spanned::new(old.span(), key.new.to_owned()), value);
        }
    }
}

fn system_name(tree: &Table) -> Option<String> {
    let name = tree.get("system")?.get_ref().get("name")?;
    name.get_ref().as_str().map(str::to_owned)
}

/// Returns a warning for each key of `tree` that has its old name in the file from which it comes.
pub(super) fn warnings(tree: &Table, source: &Source) -> Vec<Diagnostic> {
    let mut warnings = Vec::new();
    for &RenamedKey { table, old, new, .. } in RENAMED_KEYS {
        let path = [Step::Key(table.to_owned()), Step::Key(new.to_owned())];
        let Some(span) = paths::key_span(tree, &path) else { continue };
        let (file, span_in_file) = source.locate(&span);
        let written = file.text().get(span_in_file).unwrap_or_default();
        if written.trim_matches(['"', '\'']) == old {
            let warning = Diagnostic::warning(format!("`{old}` has been renamed to `{new}`"));
            warnings.push(warning.at(span).help(format!("write `{new}`, which has the same meaning")));
        }
    }
    warnings
}
