//! The pass that switches off planted bugs.

use super::{Context, Pass};
use crate::analysis::shrink::case::Case;

/// Switches off single planted bugs. A run that needs several usually needs all but one for its timing alone.
pub(crate) struct Planted;

impl Pass for Planted {
    fn propose(&self, case: &Case, _: &Context<'_>) -> Vec<Case> {
        if case.planted.len() < 2 {
            return Vec::new();
        }
        let without = |index| {
            let mut case = case.clone();
            case.planted.remove(index);
            case
        };
        (0..case.planted.len()).map(without).collect()
    }
}
