//! Deadlines on the clocks of a node, and the future that sleeps until one is reached.
//!
//! The simulator's own timers know only virtual time. This module converts to it, and sets the timer again when the
//! wall clock is stepped or a CPU-time clock lags behind.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use seedbed_core::api::time::{self, Instant, Sleep};
use seedbed_core::base::wait_queue::{ANY, WaitQueue};
use seedbed_core::world;

use super::{Clock, uptime_at_boot};

/// The shortest interval at which a wait polls a CPU-time clock. Such a clock cannot wake anybody when it advances.
const TICK: Duration = Duration::from_millis(4);

/// The moment at which a clock shows the time `at`.
#[derive(Clone)]
pub(crate) struct Deadline {
    pub clock: Clock,
    pub at: Duration,
}

impl Deadline {
    pub(crate) fn remaining(&self) -> Duration {
        self.at.saturating_sub(self.clock.now())
    }

    /// The virtual time at which the deadline is expected, and at which a wait checks the clock again.
    fn instant(&self) -> Instant {
        match self.clock {
            Clock::Monotonic => Instant::from_nanos(time::nanos(self.at).saturating_sub(uptime_at_boot())),
            Clock::Realtime => time::now() + self.remaining(),
            Clock::Cpu(_) => time::now() + self.remaining().max(TICK),
        }
    }
}

/// Completes at a deadline. As on Linux, a deadline on the wall clock follows the steps of that clock.
pub(crate) struct Wakeup {
    deadline: Deadline,
    /// The instant for which the sleep was set.
    instant: Instant,
    sleep: Sleep,
    /// For a deadline on the wall clock: the queue that announces changes of that clock, and the waker registered
    /// there.
    clock_changes: Option<(Rc<WaitQueue>, Waker)>,
}

impl Wakeup {
    #[inline]
    pub(crate) fn new(deadline: Deadline) -> Wakeup {
        let instant = deadline.instant();
        Wakeup { deadline, instant, sleep: time::sleep_until(instant), clock_changes: None }
    }

    fn sleep_until(&mut self, instant: Instant) {
        self.instant = instant;
        self.sleep.reset(instant);
    }
}

/// Deregisters the waker. The wall clock may never be set, and its queue would then grow with every wait.
impl Drop for Wakeup {
    #[inline]
    fn drop(&mut self) {
        if let Some((clock_changes, waker)) = &self.clock_changes {
            clock_changes.forget(waker);
        }
    }
}

impl Future for Wakeup {
    type Output = ();

    #[inline]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if let Clock::Realtime = self.deadline.clock {
            // The instant moves if the clock has been stepped. It also moves once the deadline has passed, but then
            // both the old and the new instant are due, and the sleep can stay as it is.
            let instant = self.deadline.instant();
            let are_both_due = || instant.max(self.instant) <= time::now();
            if instant != self.instant && !are_both_due() {
                self.sleep_until(instant);
            }
            let clock_changes = world::with(|world| world.node(world.kernel.here()).clock_changes.clone());
            clock_changes.sleep(ANY, cx.waker());
            self.clock_changes = Some((clock_changes, cx.waker().clone()));
        }

        while Pin::new(&mut self.sleep).poll(cx).is_ready() {
            // A CPU-time clock advances only while its threads run, so it may not have reached the deadline yet.
            let is_cpu_clock = matches!(self.deadline.clock, Clock::Cpu(_));
            if !is_cpu_clock || self.deadline.remaining().is_zero() {
                return Poll::Ready(());
            }
            let next = self.deadline.instant();
            self.sleep_until(next);
        }
        Poll::Pending
    }
}
