//! The passes that remove faults from a cluster test.
//!
//! A cluster test starts its swarms and its files of faults from its code, so its scenario has no `[[fault]]` entries
//! to remove. A *firing* is one occurrence of such a fault. The scenario's key `firings` lists the firings that may
//! occur, and these passes shorten that list. It also has an entry for each knob and each failpoint that is on.

use seedbed::scenario::ScenarioFile;
use toml::Value;

use super::kinds::by_frequency;
use super::{FEW_FAULTS, Pass, halvings};
use crate::analysis::shrink::candidate::Candidate;
use crate::analysis::shrink::case::Case;

/// The key in `[run]`.
pub(crate) const KEY: &str = "firings";

/// The size of the largest chunk, in firings.
const MAX_CHUNK: usize = 256;

/// The firings that a scenario allows, or an empty list if it lacks the key.
pub(crate) fn listed(file: &ScenarioFile) -> &[Value] {
    file.run.get(KEY).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Removes all firings of one rule, the most frequent rule first. The seed stays, since another would draw other rules.
pub(super) fn remove_rules(case: &Case) -> Vec<Candidate> {
    let firings = listed(&case.file);
    if firings.len() <= FEW_FAULTS {
        return Vec::new();
    }
    let mut candidates = Vec::new();
    for rule in by_frequency(firings.iter().map(rule_of)) {
        let remaining = Vec::from_iter(firings.iter().filter(|firing| rule_of(firing) != rule).cloned());
        candidates.push(Candidate::of_file(move |file| {
            file.run.insert(KEY.to_owned(), remaining.clone().into());
        }));
    }
    candidates
}

/// The name of a firing without its last part, which counts the firings of its rule.
fn rule_of(firing: &Value) -> Option<&str> {
    firing.as_str()?.rsplit_once('/').map(|(rule, _)| rule)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_frequent_rule_is_removed_first() {
        let text = "run.firings = ['0/late/0', '0/crash/0', '0/late/1', '1/late/0', '0/late/2', '0/crash/1']";
        let base = Case { seed: 0, planted: Vec::new(), file: ScenarioFile::read("in.toml", text).unwrap() };
        let candidates = remove_rules(&base);
        assert_eq!(candidates.len(), 3);
        assert_eq!(listed(&candidates[0].build(&base).file), ["0/crash/0", "1/late/0", "0/crash/1"].map(Value::from));
    }
}
