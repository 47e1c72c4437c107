//! The clock of a server. Most ticks do nothing, so the server sleeps until the core's next deadline, and counts the
//! ticks in between when it wakes or gets an input.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Poll, Waker};
use std::time::Duration;

use seedbed::planted;
use seedbed::time::{self, Instant};

use super::{Raft, State};

pub(super) struct Clock {
    tick: Duration,
    started: Instant,
    next_tick: Instant,
    /// The tick until which the tick task sleeps, and its waker.
    alarm: Option<(u64, Waker)>,
}

impl Clock {
    pub(super) fn new(tick: Duration) -> Clock {
        Clock { tick, started: time::now(), next_tick: time::now() + tick, alarm: None }
    }

    /// The number of ticks that have passed, whether the core has got them or not.
    pub(super) fn ticks(&self) -> u64 {
        (self.started.elapsed().as_nanos() / self.tick.as_nanos()) as u64
    }
}

impl Raft {
    /// Gives the core the ticks that are due. A server that was paused must first count the time that it missed,
    /// because its lease may have expired.
    pub(super) fn catch_up(&self) {
        let State { clock, monitor, core, .. } = &mut *self.0.state.borrow_mut();
        let now = time::now();
        if planted!("raft.missed-ticks-ignored") {
            return;
        }
        while clock.next_tick <= now {
            clock.next_tick += clock.tick;
            monitor.tick(core);
        }
    }

    /// Wakes the tick task if an input has brought the deadline forward.
    pub(super) fn advance_alarm(&self) {
        let State { clock, core, .. } = &mut *self.0.state.borrow_mut();
        if let Some((_, waker)) = clock.alarm.take_if(|(at, _)| core.next_deadline() < *at) {
            waker.wake();
        }
    }

    pub(super) async fn ticks(self) {
        if planted!("raft.missed-ticks-ignored") {
            let mut each = time::interval(self.0.options.config.tick());
            while self.stopped().is_none() {
                each.tick().await;
                self.with(|core| core.tick());
            }
            return;
        }
        while self.stopped().is_none() {
            self.sleep().await;
            self.with(|_| ());
        }
    }

    /// Sleeps until the core's next deadline, or until [`Raft::advance_alarm`].
    async fn sleep(&self) {
        let mut sleep = None;
        poll_fn(|cx| {
            let State { clock, core, .. } = &mut *self.0.state.borrow_mut();
            let sleep = sleep.get_or_insert_with(|| {
                let deadline = core.next_deadline();
                clock.alarm = Some((deadline, cx.waker().clone()));
                let skipped = u32::try_from(deadline - core.now() - 1).unwrap_or(u32::MAX);
                time::sleep_until(clock.next_tick + clock.tick * skipped)
            });
            if clock.alarm.is_some() && Pin::new(sleep).poll(cx).is_pending() {
                return Poll::Pending;
            }
            clock.alarm = None;
            Poll::Ready(())
        })
        .await;
    }
}
