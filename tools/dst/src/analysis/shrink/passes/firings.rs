//! The passes that remove faults from a cluster test.
//!
//! A cluster test starts its swarms and its files of faults from its code, so its scenario has no `[[fault]]` entries
//! to remove. A *firing* is one occurrence of such a fault. The scenario's key `firings` lists the firings that may
//! occur, and these passes shorten that list.

use seedbed::scenario::ScenarioFile;
use toml::Value;

use super::{Pass, halvings};
use crate::analysis::shrink::candidate::Candidate;

/// The key in `[run]`.
pub(crate) const KEY: &str = "firings";

/// The size of the largest chunk, in firings.
const MAX_CHUNK: usize = 256;

/// The firings that a scenario allows, or an empty list if it lacks the key.
pub(crate) fn listed(file: &ScenarioFile) -> &[Value] {
    file.run.get(KEY).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Removes chunks of halving size, down to single firings.
pub(super) fn passes() -> impl Iterator<Item = Pass> {
    halvings(MAX_CHUNK).map(remove_chunks)
}

/// Removes this many consecutive firings. Late ones go first, since that leaves the run before them as it is.
fn remove_chunks(size: usize) -> Pass {
    Box::new(move |case, _| {
        let firings = listed(&case.file);
        // If half of this size covers the whole list, the next pass proposes the same candidate.
        if size >= 2 * firings.len() {
            return Vec::new();
        }

        let mut candidates = Vec::new();
        for start in (0..firings.len()).step_by(size).rev() {
            let end = firings.len().min(start + size);
            candidates.push(Candidate::of_file(move |file| {
                let mut remaining = listed(file).to_vec();
                remaining.drain(start..end);
                file.run.insert(KEY.to_owned(), remaining.into());
            }));
        }
        candidates
    })
}
