//! A counter for each second of virtual time.

/// Counts occurrences by the second of virtual time. Seconds without any take no memory.
#[derive(Clone, Debug, Default)]
pub struct PerSecond(Vec<(u64, u64)>);

impl PerSecond {
    /// The length of an interval in nanoseconds.
    pub const INTERVAL_NS: u64 = 1_000_000_000;

    /// Counts one occurrence, which is not earlier than the previous one.
    #[inline]
    pub fn count(&mut self, at_ns: u64) {
        let second = at_ns / PerSecond::INTERVAL_NS;
        match self.0.last_mut() {
            Some((last, count)) if *last == second => *count += 1,
            _ => self.0.push((second, 1)),
        }
    }

    /// The seconds that had occurrences, in ascending order, each with its count.
    pub fn counts(&self) -> &[(u64, u64)] {
        &self.0
    }

    /// The number of all occurrences.
    pub fn total(&self) -> u64 {
        self.0.iter().map(|(_, count)| count).sum()
    }
}
