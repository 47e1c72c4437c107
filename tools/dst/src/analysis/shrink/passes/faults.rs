//! The passes that remove faults, and nodes from the targets of faults.
//!
//! Faults are removed by delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input",
//! TSE 2002), with chunks that halve in size. Removing a fault does not shift the other random choices of a run, so the
//! new run differs only in the consequences of that fault.
//!
//! A *case* is a scenario with a seed. A pass returns simpler *candidates* for a failing case, in the order in which
//! they are tried, and the first that still fails replaces the case.

use toml::Value;

use super::{Context, Pass, halvings};
use crate::analysis::shrink::case::Case;
use crate::analysis::shrink::values::without_each;

/// The size of the largest chunk, in faults.
const MAX_CHUNK: usize = 256;

/// Removes all faults, then chunks of halving size, down to single faults.
pub(super) fn passes() -> impl Iterator<Item = Pass> {
    std::iter::once(remove_all()).chain(halvings(MAX_CHUNK).map(remove_chunks))
}

/// Removes all faults at once.
pub(super) fn remove_all() -> Pass {
    Box::new(|case, _| {
        if case.file.faults.is_empty() {
            return Vec::new();
        }
        vec![case.with(|file| file.faults.clear())]
    })
}

/// Removes chunks of `size` consecutive faults.
pub(super) fn remove_chunks(size: usize) -> Pass {
    Box::new(move |case, _| {
        let count = case.file.faults.len();
        if size > count {
            return Vec::new();
        }

        // Late chunks come first, because faults after the failure are never needed.
        let mut candidates = Vec::new();
        for start in (0..count).step_by(size).rev() {
            let end = count.min(start + size);
            let mut candidate = case.clone();
            candidate.file.faults.drain(start..end);
            candidates.push(candidate);
        }
        candidates
    })
}

/// Tries each candidate of another pass with this many other seeds, since a fault may be needed only by chance.
pub(super) fn other_seeds(pass: Pass, seeds: u64) -> Pass {
    Box::new(move |case, context| {
        let mut candidates = Vec::new();
        for candidate in pass(case, context) {
            for offset in 1..=seeds {
                candidates.push(candidate.with_seed(candidate.seed.wrapping_add(offset)));
            }
        }
        candidates
    })
}

/// Leaves out single nodes of a fault that hits several.
pub(super) fn targets(case: &Case, _: &Context<'_>) -> Vec<Case> {
    case.with_faults(&|value| match value {
        Value::Array(names) if names.len() > 1 && names.iter().all(Value::is_str) => {
            without_each(names).map(Value::Array).collect()
        }
        _ => Vec::new(),
    })
}
