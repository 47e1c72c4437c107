//! The passes that remove all faults of one kind.
//!
//! A frozen run has one fault for each firing of a rule, so a rule on messages leaves hundreds of them, mixed with the
//! few that matter. No chunk of consecutive faults can then be removed. The needless faults also shift the timing, so
//! the failure is often lost without them, and must be found again with another seed.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use check::sort;
use seedbed::scenario::FaultEntry;

use super::{FEW_FAULTS, Pass};
use crate::analysis::shrink::candidate::Candidate;
use crate::analysis::shrink::case::Case;

/// A kind gets at most this many seeds for each of its faults, which is what it costs to try them one by one.
const SEEDS_PER_FAULT: u64 = 4;

/// What a fault does, such as `crash` or `message`. The faults without arguments share the kind `None`.
pub(crate) fn kind_of(fault: &FaultEntry) -> Option<&String> {
    fault.what.as_table()?.keys().next()
}

/// A pass for each kind of fault in the case, the most frequent first. Each tries at most `max_seeds` seeds.
pub(super) fn passes(case: &Case, max_seeds: u64) -> Vec<Pass> {
    let mut all: Vec<Pass> = Vec::new();
    for kind in by_frequency(case.file.faults.iter().map(kind_of)) {
        let kind = kind.cloned();
        all.push(Box::new(move |case, _| remove(case, kind.clone(), max_seeds)));
    }
    all
}

/// The distinct items, the most frequent first.
fn by_frequency<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut counts = BTreeMap::new();
    for item in items {
        *counts.entry(item).or_insert(0_usize) += 1;
    }
    let mut counts = Vec::from_iter(counts);
    sort::by_key(&mut counts, |(_, count)| Reverse(*count));
    counts.into_iter().map(|(item, _)| item).collect()
}

/// Removes the faults of one kind, first with the seed of the case and then with the following ones.
fn remove(case: &Case, kind: Option<String>, max_seeds: u64) -> Vec<Candidate> {
    if case.file.faults.len() <= FEW_FAULTS {
        return Vec::new();
    }
    let count = case.file.faults.iter().filter(|fault| kind_of(fault) == kind.as_ref()).count() as u64;
    let seeds = max_seeds.min(count * SEEDS_PER_FAULT);
    Candidate::of_file(move |file| file.faults.retain(|fault| kind_of(fault) != kind.as_ref()))
        .with_seed_offsets(0..seeds)
}

#[cfg(test)]
mod tests {
    use seedbed::scenario::ScenarioFile;

    use super::*;

    fn case(faults: &[&str]) -> Case {
        let text = Vec::from_iter(faults.iter().map(|fault| format!("[[fault]]\ndo.{fault}\n"))).concat();
        Case { seed: 7, planted: Vec::new(), file: ScenarioFile::read("in.toml", &text).unwrap() }
    }

    const MIXED: [&str; 6] = [
        "message = 'delay'",
        "pause = 'server-0'",
        "crash = 'server-0'",
        "message = 'duplicate'",
        "pause = 'server-1'",
        "message = 'delay'",
    ];

    #[test]
    fn kinds_ignore_arguments_and_are_ordered_by_frequency() {
        let case = case(&MIXED);
        let kinds = by_frequency(case.file.faults.iter().filter_map(kind_of));
        assert_eq!(kinds, ["message", "pause", "crash"]);
    }

    #[test]
    fn a_kind_is_removed_with_the_same_seed_and_then_with_others() {
        let base = case(&MIXED);
        let pause = kind_of(&base.file.faults[1]).cloned();
        let built = Vec::from_iter(remove(&base, pause.clone(), 3).iter().map(|candidate| candidate.build(&base)));
        let expected = case(&[MIXED[0], MIXED[2], MIXED[3], MIXED[5]]);
        assert_eq!(built, [7, 8, 9].map(|seed| expected.with_seed(seed)));
        assert!(remove(&case(&MIXED[..FEW_FAULTS]), pause, 3).is_empty());
    }
}
