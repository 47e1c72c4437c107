//! Waiting until a clock shows a certain time.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use seedbed_core::api::time::{self, Instant, Sleep};
use seedbed_core::base::wait_queue::{ANY, WaitQueue};
use seedbed_core::world;

use super::{Clock, UPTIME};

/// How often a wait looks at a CPU-time clock, which announces nothing.
const TICK: Duration = Duration::from_millis(4);

/// A reading of a clock.
#[derive(Clone)]
pub(crate) struct Deadline {
    pub clock: Clock,
    pub at: Duration,
}

impl Deadline {
    pub(crate) fn remaining(&self) -> Duration {
        self.at.saturating_sub(self.clock.now())
    }

    /// When to look at the clock next.
    fn instant(&self) -> Instant {
        match self.clock {
            Clock::Monotonic => Instant::from_nanos(time::nanos(self.at).saturating_sub(UPTIME)),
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
    /// Where it waits for steps of the wall clock, with its waker there.
    steps: Option<(Rc<WaitQueue>, Waker)>,
}

impl Wakeup {
    #[inline]
    pub(crate) fn new(deadline: Deadline) -> Wakeup {
        let instant = deadline.instant();
        Wakeup { deadline, instant, sleep: time::sleep_until(instant), steps: None }
    }

    fn sleep_until(&mut self, instant: Instant) {
        self.instant = instant;
        self.sleep.reset(instant);
    }
}

/// The clock may never be set, so its queue would keep every waiter.
impl Drop for Wakeup {
    #[inline]
    fn drop(&mut self) {
        if let Some((steps, waker)) = &self.steps {
            steps.forget(waker);
        }
    }
}

impl Future for Wakeup {
    type Output = ();

    #[inline]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if let Clock::Realtime = self.deadline.clock {
            // Without a step, the instant changes only once it has passed.
            let instant = self.deadline.instant();
            if instant != self.instant && instant.max(self.instant) > time::now() {
                self.sleep_until(instant);
            }
            let steps = world::with(|world| world.node(world.kernel.here()).clock_changes.clone());
            steps.sleep(ANY, cx.waker());
            self.steps = Some((steps, cx.waker().clone()));
        }
        while Pin::new(&mut self.sleep).poll(cx).is_ready() {
            if !matches!(self.deadline.clock, Clock::Cpu(_)) || self.deadline.remaining().is_zero() {
                return Poll::Ready(());
            }
            let next = self.deadline.instant();
            self.sleep_until(next);
        }
        Poll::Pending
    }
}
