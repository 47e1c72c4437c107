//! The pass that switches off planted bugs.

use super::Context;
use crate::analysis::shrink::candidate::Candidate;
use crate::analysis::shrink::case::Case;
use crate::analysis::shrink::values::without_each;

/// Switches off single planted bugs. If a run has several, usually one causes the failure, and the others only affect
/// the timing.
pub(super) fn switch_off(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    if case.planted.len() < 2 {
        return Vec::new();
    }
    without_each(&case.planted).map(|planted| Candidate::new(move |case| case.planted.clone_from(&planted))).collect()
}
