//! The sums of all subsets of some amounts.

/// The subset sums of the amounts added so far, as ranges. Small amounts soon merge into a single range.
pub(crate) struct Sums {
    /// Inclusive, ascending, and with gaps between them.
    ranges: Vec<(i128, i128)>,
    limit: usize,
    /// Whether the ranges have only sums. Once they exceed their limit, they include all numbers in between.
    pub is_exact: bool,
}

impl Sums {
    /// Starts without amounts. Adding `count` of them will take about `budget` steps at most.
    pub(crate) fn new(count: usize, budget: u64) -> Sums {
        Sums { ranges: vec![(0, 0)], limit: budget as usize / count.max(1), is_exact: true }
    }

    pub(crate) fn of(amounts: &[i128], budget: u64) -> Sums {
        let mut sums = Sums::new(amounts.len(), budget);
        amounts.iter().for_each(|amount| sums.add(*amount));
        sums
    }

    pub(crate) fn add(&mut self, amount: i128) {
        let shifted = Vec::from_iter(self.ranges.iter().map(|(from, to)| (from + amount, to + amount)));
        self.ranges.extend(shifted);
        // The stable sort merges the two runs in linear time.
        self.ranges.sort();
        self.ranges.dedup_by(|next, last| (next.0 <= last.1 + 1).then(|| last.1 = last.1.max(next.1)).is_some());
        if let [(least, _), .., (_, most)] = self.ranges[..]
            && self.ranges.len() > self.limit
        {
            self.ranges = vec![(least, most)];
            self.is_exact = false;
        }
    }

    pub(crate) fn contains(&self, sum: i128) -> bool {
        self.ranges.get(self.ranges.partition_point(|(_, to)| *to < sum)).is_some_and(|(from, _)| *from <= sum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beyond_the_budget_only_the_bounds_remain() {
        let exact = Sums::of(&[10, -3], 100);
        let bounded = Sums::of(&[10, -3], 4);
        assert_eq!(Vec::from_iter((-9..20).filter(|sum| exact.contains(*sum))), [-3, 0, 7, 10]);
        assert!((-9..20).filter(|sum| bounded.contains(*sum)).eq(-3..=10));
        assert!(exact.is_exact && !bounded.is_exact);
    }
}
