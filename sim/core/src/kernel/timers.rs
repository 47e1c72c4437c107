//! Timers, and the clocks that they follow.

use std::task::Waker;

use super::Kernel;
use super::clock::{Clock, NEVER};
use super::queue::{Event, TimerId};
use super::waker::Waiter;
use crate::base::NodeId;
use crate::base::slab::Id;

impl Kernel {
    /// Moves true time forward to `at`.
    #[inline]
    pub fn advance_to(&mut self, at: u64) {
        self.now = self.now.max(at);
    }

    /// The clocks of a node. The driver's clocks show true time.
    pub(crate) fn clock(&self, node: NodeId) -> Clock {
        self.cpus.get(node.index()).map_or_else(Clock::default, |cpu| cpu.clock)
    }

    /// Steps the wall clock of a node, and adds to the drift of both its clocks.
    pub(crate) fn skew(&mut self, node: NodeId, step: i64, drift_ppm: i64) {
        self.has_offset_clocks |= drift_ppm != 0;
        self.cpus[node.index()].clock.skew(self.now, step, drift_ppm);
    }

    /// Starts the monotonic clock of a node again at zero.
    pub(crate) fn reboot_clock(&mut self, node: NodeId) {
        self.has_offset_clocks = true;
        self.cpus[node.index()].clock.reboot(self.now);
    }

    /// The reading of the running node's monotonic clock.
    #[inline]
    pub(crate) fn clock_now(&self) -> u64 {
        if self.has_offset_clocks { self.drifted_now() } else { self.now }
    }

    #[inline(never)]
    fn drifted_now(&self) -> u64 {
        self.clock(self.current.node).monotonic(self.now)
    }

    #[inline(never)]
    fn true_time_of(&self, deadline: u64) -> u64 {
        self.clock(self.current.node).true_time_of(deadline)
    }

    /// Sets a timer for the time at which the running node's clock shows `deadline`. If the clock slows down in the
    /// meantime, the timer fires early, and its owner must check the clock again.
    #[inline]
    pub(crate) fn add_timer(&mut self, deadline: u64, waker: &Waker) -> TimerId {
        let at = if self.has_offset_clocks { self.true_time_of(deadline) } else { deadline };
        self.arm((deadline < NEVER).then_some(at), waker)
    }

    /// Sets a timer for a true time: devices do not follow a node's clock.
    pub(crate) fn add_true_timer(&mut self, at: u64, waker: &Waker) -> TimerId {
        self.arm((at < NEVER).then_some(at), waker)
    }

    /// Sets a timer for a true time that gives a [`Step::Alarm`](super::Step::Alarm) with `token`.
    pub(crate) fn add_alarm(&mut self, at: u64, token: Id<()>) -> TimerId {
        let id = self.timers.insert(Waiter::Alarm(token));
        self.queue.push(at.max(self.now), 0, Event::Timer(id));
        id
    }

    /// A timer without a time is kept, but not queued.
    #[inline(always)]
    fn arm(&mut self, at: Option<u64>, waker: &Waker) -> TimerId {
        let id = self.timers.insert(self.wakers.waiter(waker));
        if let Some(at) = at {
            self.queue.push(at.max(self.now), 0, Event::Timer(id));
        }
        id
    }

    /// Cancels the timer that was set for `deadline`, unless it has fired.
    pub(crate) fn cancel_timer(&mut self, id: TimerId, deadline: u64) {
        if let Some(waiter) = self.timers.remove(id) {
            self.discard_waiter(waiter);
            if deadline < NEVER {
                self.queue.cancelled(|timer| self.timers.contains(timer));
            }
        }
    }

    #[inline]
    pub(crate) fn is_timer_pending(&self, id: TimerId) -> bool {
        self.timers.contains(id)
    }

    /// Replaces the waker of a pending timer.
    pub(crate) fn rearm_timer(&mut self, id: TimerId, waker: &Waker) {
        let Some(pending) = self.timers.get_mut(id) else { return };
        if !matches!(pending, Waiter::Foreign(old) if old.will_wake(waker)) {
            let old = std::mem::replace(pending, self.wakers.waiter(waker));
            self.discard_waiter(old);
        }
    }
}
