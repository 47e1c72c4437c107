//! The passes that switch off the knobs and the failpoints of a cluster test.
//!
//! The scenario's key `firings` has an entry for each that is on, and these passes shorten that list.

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

/// Removes this many consecutive firings.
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
