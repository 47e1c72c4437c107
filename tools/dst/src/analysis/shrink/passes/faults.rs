//! The passes that remove faults, and nodes from the targets of faults.
//!
//! Faults are removed by delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input",
//! TSE 2002), with chunks that halve in size. Since draws are keyed, a run without a fault differs only in what follows
//! from the fault.

use toml::Value;

use super::{Context, Pass, halvings};
use crate::analysis::shrink::case::Case;
use crate::analysis::shrink::values::without_each;

/// The size of the largest chunk, in faults.
const MAX_CHUNK: usize = 256;

/// Removes all faults, then chunks of halving size, down to single faults.
pub(super) fn passes() -> impl Iterator<Item = Pass> {
    std::iter::once(usize::MAX).chain(halvings(MAX_CHUNK)).map(chunks)
}

/// Removes chunks of `size` consecutive faults, or all faults if `size` is `usize::MAX`.
pub(super) fn chunks(size: usize) -> Pass {
    Box::new(move |case, _| {
        let count = case.file.faults.len();
        if size > count && size < usize::MAX {
            return Vec::new();
        }
        let starts = (0..count).step_by(size.min(count.max(1)));
        let without = |from: usize| {
            let mut case = case.clone();
            case.file.faults.drain(from..from.saturating_add(size).min(count));
            case
        };
        // Late chunks come first, because faults after the failure are never needed.
        starts.rev().map(without).collect()
    })
}

/// Tries each candidate of another pass with this many other seeds, since a fault may be needed only by chance.
pub(super) fn other_seeds(pass: Pass, seeds: u64) -> Pass {
    Box::new(move |case, context| {
        let with = |case: Case| (1..=seeds).map(move |n| case.with_seed(case.seed.wrapping_add(n)));
        pass(case, context).into_iter().flat_map(with).collect()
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
