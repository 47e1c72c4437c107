//! The factor by which the fault `load` multiplies the rate of arrivals, as a function of time.

use std::task::Waker;

use crate::base::collections::Map;
use crate::base::wait_queue::{ANY, WaitQueue};

/// The load factor of a run. It is 1 without a fault, and the factors of overlapping faults multiply.
#[derive(Default)]
pub(crate) struct Load {
    /// The factors of the active faults, by their ids.
    active: Map<u32, f64>,
    /// The time of each change in nanoseconds, and the factor from then on.
    changes: Vec<(u64, f64)>,
    /// The clients that wait for an arrival, whose time a change moves.
    pub waiting: WaitQueue,
}

impl Load {
    /// Begins a fault, or ends it with `None`. Returns the wakers of the waiting clients.
    pub(crate) fn switch(&mut self, now: u64, id: u32, factor: Option<f64>) -> Vec<Waker> {
        match factor {
            Some(factor) => self.active.insert(id, factor),
            None => self.active.remove(&id),
        };
        self.changes.push((now, self.active.values().product()));

        let mut wakers = Vec::new();
        self.waiting.wake(ANY, &mut |waker| wakers.push(waker));
        wakers
    }

    /// Returns when something happens that would happen `unloaded_ns` after `start` without any fault. Time passes
    /// faster by the load factor, and the present factor is assumed to last. No change may precede `start`.
    pub(crate) fn time_of(&self, start: u64, unloaded_ns: u64) -> u64 {
        let mut left = unloaded_ns as f64;
        let mut since = start;
        let mut factor = 1.0;
        for &(at, next_factor) in &self.changes {
            let passed = (at - since) as f64 * factor;
            if passed >= left {
                break;
            }
            left -= passed;
            since = at;
            factor = next_factor;
        }
        since.saturating_add((left / factor) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_factors_multiply() {
        let mut load = Load::default();
        load.switch(110, 1, Some(2.0));
        load.switch(120, 2, Some(5.0));
        load.switch(130, 1, None);
        load.switch(140, 2, None);
        // The four intervals from 100 to 140 are worth 10, 20, 100 and 50.
        assert_eq!([5, 20, 80, 155, 181].map(|unloaded| load.time_of(100, unloaded)), [105, 115, 125, 135, 141]);
    }
}
