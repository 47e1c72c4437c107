//! The arrivals of an open-loop workload: requests come at random times, whatever became of the earlier ones.
//!
//! They form a Poisson process, and wait in one queue for the clients of the workload. See Schroeder, Wierman and
//! Harchol-Balter, "Open Versus Closed: A Cautionary Tale" (NSDI 2006).
//!
//! The queue is implicit. An idle client claims the next arrival, and sleeps if its time has not come yet. So no task
//! generates arrivals, and no fault can delay them.

use std::cell::Cell;
use std::future::poll_fn;
use std::ops::Range;
use std::task::Poll;
use std::time::Duration;

use super::time;
use crate::base::seed::{Key, Purpose, Seed};
use crate::base::wait_queue::ANY;
use crate::base::{Latency, Time};
use crate::world;

/// The arrivals of one workload.
pub struct Arrivals {
    key: Key,
    /// The distribution of the time between two arrivals, without the fault `load`.
    gaps: Latency,
    /// The virtual times at which requests arrive, in nanoseconds.
    period: Range<u64>,
    claimed: Cell<u64>,
    /// The sum of the gaps up to the last claimed arrival, in nanoseconds.
    unloaded_ns: Cell<u64>,
    /// Whether a client was still working at the end of the period.
    has_lasted: Cell<bool>,
}

impl Arrivals {
    /// Creates `rate` arrivals per second on average. Their times depend only on the seed and the `name`.
    pub fn new(seed: Seed, name: &str, rate: f64, period: Range<u64>) -> Arrivals {
        let gaps = Latency::Exponential { min: Time::ZERO, mean: Time::from_nanos((1e9 / rate) as u64) };
        Arrivals {
            key: seed.key(Purpose::Arrivals, name),
            gaps,
            period,
            claimed: Cell::new(0),
            unloaded_ns: Cell::new(0),
            has_lasted: Cell::new(false),
        }
    }

    /// Whether any client has asked for an arrival.
    pub fn is_used(&self) -> bool {
        self.claimed.get() > 0
    }

    /// Waits for the next arrival, from which the latency of this node's next operation will count. Returns false as
    /// soon as the period is over.
    pub async fn take(&self) -> bool {
        if world::now() >= self.period.end {
            self.has_lasted.set(true);
            return false;
        }
        let unloaded_ns = self.claim();
        loop {
            let due = self.time_of(unloaded_ns);
            let now = world::now();
            if now >= self.period.end {
                self.has_lasted.set(true);
                return false;
            }
            if due <= now {
                world::with(|world| world.history.note_arrival(world.kernel.here(), due));
                return true;
            }

            let has_moved = poll_fn(|cx| {
                if self.time_of(unloaded_ns) != due {
                    return Poll::Ready(());
                }
                world::with(|world| world.faults.load.waiting.sleep(ANY, cx.waker()));
                Poll::Pending
            });
            _ = time::timeout(Duration::from_nanos(due.min(self.period.end) - now), has_moved).await;
        }
    }

    /// Removes the arrivals that no client has taken, and returns their times in ascending order. There are none if the
    /// workload has ended early, as it does with a limit on its operations.
    pub fn drain(&self) -> impl Iterator<Item = u64> {
        let end = if self.has_lasted.get() { self.period.end } else { 0 };
        std::iter::repeat_with(|| self.time_of(self.claim())).take_while(move |at| *at < end)
    }

    /// Claims the next arrival, and returns how long after the start it would come without the fault `load`.
    fn claim(&self) -> u64 {
        let gap = self.gaps.sample(self.key.draw(self.claimed.get(), 0));
        self.claimed.update(|claimed| claimed + 1);
        self.unloaded_ns.update(|sum| sum.saturating_add(gap));
        self.unloaded_ns.get()
    }

    fn time_of(&self, unloaded_ns: u64) -> u64 {
        world::with(|world| world.faults.load.time_of(self.period.start, unloaded_ns))
    }
}
