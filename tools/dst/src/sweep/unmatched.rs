//! The replies that matched no pattern of their scenario, by shape.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The most shapes that are kept for a scenario. Random bytes in replies would otherwise give each run new ones.
const MAX_SHAPES: usize = 100;

/// Some unmatched replies of one scenario.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct UnmatchedReplies {
    /// The number of replies.
    pub count: u64,
    /// The number of replies of each shape. If there are too many shapes, the longest are left out.
    pub shapes: BTreeMap<String, u64>,
}

impl UnmatchedReplies {
    /// Adds the replies of a run.
    pub(super) fn add_run(&mut self, shapes: &BTreeMap<String, u64>) {
        self.add(&UnmatchedReplies { count: shapes.values().sum(), shapes: shapes.clone() });
    }

    /// Adds the replies of another part of the sweep. The result does not depend on the order of the parts, because a
    /// shape is dropped for its text and not for its count.
    pub(super) fn add(&mut self, other: &UnmatchedReplies) {
        self.count += other.count;
        for (shape, count) in &other.shapes {
            *self.shapes.entry(shape.clone()).or_default() += count;
        }
        while self.shapes.len() > MAX_SHAPES {
            let longest = self.shapes.keys().max_by_key(|shape| shape.len()).cloned();
            self.shapes.remove(&longest.expect("there are shapes"));
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shapes_are_bounded_and_add_up_in_any_order() {
        let runs: Vec<BTreeMap<String, u64>> =
            (0..600).map(|run| [(format!("error {}", run % 300), 2)].into()).collect();
        let [mut forwards, mut backwards] = [(); 2].map(|()| UnmatchedReplies::default());
        runs.iter().for_each(|run| forwards.add_run(run));
        runs.iter().rev().for_each(|run| backwards.add_run(run));
        assert_eq!(forwards, backwards);
        assert_eq!((forwards.count, forwards.shapes.len(), forwards.shapes["error 7"]), (1200, MAX_SHAPES, 4));
    }
}
