//! The passes that remove faults from the swarms and files of a cluster test. The scenario does not have those faults,
//! but its key `firings` lists the ones that may occur.

use seedbed::scenario::ScenarioFile;
use toml::Value;

use super::{Pass, halvings};

/// The key in `[run]`.
pub(crate) const KEY: &str = "firings";

pub(crate) fn listed(file: &ScenarioFile) -> &[Value] {
    file.run.get(KEY).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

pub(super) fn passes() -> impl Iterator<Item = Pass> {
    halvings(256).map(chunks)
}

/// Removes this many consecutive firings. Late ones go first, since that leaves the run before them as it is.
fn chunks(size: usize) -> Pass {
    Box::new(move |case, _| {
        let all = listed(&case.file);
        let without = |from: usize| {
            let rest = [&all[..from], &all[all.len().min(from + size)..]].concat();
            case.with(|file| _ = file.run.insert(KEY.to_owned(), rest.into()))
        };
        // The next pass has the same candidate.
        if size >= 2 * all.len() {
            return Vec::new();
        }
        (0..all.len()).step_by(size).rev().map(without).collect()
    })
}
