//! The passes that remove faults, and nodes from the targets of faults.
//!
//! Faults are removed by delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input",
//! TSE 2002), with chunks that halve in size. Since draws are keyed, a run without a fault differs only in what follows
//! from the fault.

use toml::Value;

use super::{Context, Pass};
use crate::analysis::shrink::case::Case;

/// The size of the largest chunk, in faults.
const MAX_CHUNK: usize = 256;

/// Removes all faults, then chunks of halving size, down to single faults.
pub(crate) fn passes() -> impl Iterator<Item = Box<dyn Pass>> {
    let sizes = std::iter::successors(Some(MAX_CHUNK), |size| (*size > 1).then_some(size / 2));
    std::iter::once(usize::MAX).chain(sizes).map(|size| Box::new(Chunks { size }) as Box<dyn Pass>)
}

/// Removes chunks of consecutive faults.
pub(crate) struct Chunks {
    /// The number of faults in a chunk, or `usize::MAX` for all of them.
    pub size: usize,
}

impl Pass for Chunks {
    fn propose(&self, case: &Case, _: &Context<'_>) -> Vec<Case> {
        let count = case.file.faults.len();
        if self.size > count && self.size < usize::MAX {
            return Vec::new();
        }
        let starts = (0..count).step_by(self.size.min(count.max(1)));
        let without = |from: usize| {
            let mut case = case.clone();
            case.file.faults.drain(from..from.saturating_add(self.size).min(count));
            case
        };
        // Late chunks come first, because faults after the failure are never needed.
        starts.rev().map(without).collect()
    }
}

/// Tries the candidates of another pass with other seeds, since a fault may be needed only by chance.
pub(crate) struct OtherSeeds<P> {
    /// The pass that proposes the candidates.
    pub pass: P,
    /// The number of seeds per candidate.
    pub seeds: u64,
}

impl<P: Pass> Pass for OtherSeeds<P> {
    fn propose(&self, case: &Case, context: &Context<'_>) -> Vec<Case> {
        let with = |case: Case| (1..=self.seeds).map(move |n| case.with_seed(case.seed.wrapping_add(n)));
        self.pass.propose(case, context).into_iter().flat_map(with).collect()
    }
}

/// Leaves out single nodes of a fault that hits several.
pub(crate) struct Targets;

impl Pass for Targets {
    fn propose(&self, case: &Case, _: &Context<'_>) -> Vec<Case> {
        case.with_faults(&|value| match value {
            Value::Array(names) if names.len() > 1 && names.iter().all(Value::is_str) => {
                let without = |index| {
                    let mut names = names.clone();
                    names.remove(index);
                    Value::Array(names)
                };
                (0..names.len()).map(without).collect()
            }
            _ => Vec::new(),
        })
    }
}
