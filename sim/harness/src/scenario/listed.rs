//! The *listed faults* of a cluster test: the `[[fault]]` entries that have the key `call`.
//!
//! Such a test starts its faults from its code, with `swarm` or `scenario`. A saved run lists the faults that happened
//! instead, so that they can be read and edited, and are the same with any seed. Only the running test knows its nodes.
//! So the entries stay tables until their call, and are then validated like those of a file.

use toml::Spanned;

use super::error::Diagnostic;
use crate::document::{self, Table, Value};

/// The key with the number of the call, from 1.
pub(super) const CALL: &str = "call";

/// An entry that takes the place of the faults of a call.
#[derive(Clone, Debug)]
pub(crate) struct ListedFault {
    pub call: Spanned<u64>,
    /// The other keys.
    pub entry: toml::Table,
}

/// Removes the listed faults from the tree, and returns them. An invalid one is added to `problems`.
pub(super) fn take(root: &mut Table, problems: &mut Vec<Diagnostic>) -> Vec<ListedFault> {
    let Some(Value::Array(entries)) = root.get_mut("fault").map(Spanned::get_mut) else { return Vec::new() };
    let mut listed = Vec::new();
    entries.retain_mut(|entry| {
        let Some(call) = entry.get_mut().as_table_mut().and_then(|keys| keys.remove(CALL)) else { return true };
        let number = call.get_ref().as_integer().filter(|number| *number > 0);
        match (number, document::from_value(entry)) {
            (Some(number), Ok(entry)) => listed.push(ListedFault { call: Spanned::new(call.span(), number), entry }),
            (None, _) => {
                let problem = Diagnostic::error("expected the number of a call of `swarm` or `scenario`");
                problems.push(problem.at(call.span()).label("expected 1 or more"));
            }
            (_, Err(error)) => problems.push(super::translate::diagnostic(&error)),
        }
        false
    });
    listed
}
