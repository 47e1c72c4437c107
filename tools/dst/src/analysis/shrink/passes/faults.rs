//! The passes that remove faults, and nodes from the targets of faults.
//!
//! Faults are removed by delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input",
//! TSE 2002), with chunks that halve in size. Removing a fault does not shift the other random choices of a run, so the
//! new run differs only in the consequences of that fault.
//!
//! A *case* is a scenario with a seed. A pass returns simpler *candidates* for a failing case, in the order in which
//! they are tried, and the first that still fails replaces the case.

use seedbed::scenario::FaultEntry;
use toml::Value;

use super::{Context, Pass, halvings};
use crate::analysis::shrink::candidate::Candidate;
use crate::analysis::shrink::case::Case;
use crate::analysis::shrink::values::{edited, unwrap_singletons, without_each};

/// The size of the largest chunk, in faults.
const MAX_CHUNK: usize = 256;

/// The maximum number of chunks in a coarse pass.
const MAX_COARSE_CHUNKS: usize = 16;

/// Removes chunks of halving size, for as long as they are few. Many chunks remain only if almost any removal loses the
/// failure, and the runs are then better spent on other seeds.
pub(super) fn coarse_passes() -> impl Iterator<Item = Pass> {
    halvings(MAX_CHUNK).map(|size| -> Pass {
        Box::new(move |case, context| {
            let candidates = remove_chunks(size)(case, context);
            if size == MAX_CHUNK || candidates.len() <= MAX_COARSE_CHUNKS { candidates } else { Vec::new() }
        })
    })
}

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
        vec![Candidate::of_file(|file| file.faults.clear())]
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
            candidates.push(Candidate::of_file(move |file| {
                file.faults.drain(start..end);
            }));
        }
        candidates
    })
}

/// Tries each candidate of another pass with this many other seeds, since a fault may be needed only by chance.
pub(super) fn other_seeds(pass: Pass, seeds: u64) -> Pass {
    Box::new(move |case, context| {
        pass(case, context).iter().flat_map(|candidate| candidate.with_seed_offsets(1..=seeds)).collect()
    })
}

/// Leaves out single nodes of a fault that hits several.
pub(super) fn targets(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    edit_each(case, &|value| match value {
        Value::Array(names) if names.len() > 1 && names.iter().all(Value::is_str) => {
            without_each(names).map(Value::Array).collect()
        }
        _ => Vec::new(),
    })
}

/// All candidates in which `edit` has replaced one value in the `do` of one fault.
pub(crate) fn edit_each(case: &Case, edit: &dyn Fn(&Value) -> Vec<Value>) -> Vec<Candidate> {
    let mut all = Vec::new();
    for (index, fault) in case.file.faults.iter().enumerate() {
        for mut what in edited(&fault.what, edit) {
            unwrap_singletons(&mut what);
            all.push(Candidate::of_file(move |file| file.faults[index].what = what.clone()));
        }
    }
    all
}

/// The candidate that has only these faults.
pub(crate) fn replaced_by(faults: Vec<FaultEntry>) -> Candidate {
    Candidate::of_file(move |file| file.faults.clone_from(&faults))
}
