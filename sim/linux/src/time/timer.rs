//! A timer that expires once or periodically. It implements timerfd, setitimer(2) and timer_create(2).
//!
//! A timer calls its owner back at the first expiration, and then stays quiet until the owner has taken the count of
//! expirations. A short period therefore costs nothing while the program ignores the timer.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use seedbed_core::api::task::{self, AbortHandle};
use seedbed_core::api::time::nanos;
use tokio::sync::Notify;

use super::{Clock, Deadline, Wakeup};

/// The expirations of a timer. Their number is computed from the clock on demand, so unread ones cost nothing.
#[derive(Default)]
pub(crate) struct Expirations {
    /// The earliest expiration that has not been taken, or `None` if the timer is disarmed.
    next: RefCell<Option<Deadline>>,
    /// Zero for a timer that expires once.
    period: Cell<Duration>,
    /// Whether the callback has been called for `next`. That expiration then counts even if the clock is set back.
    has_fired: Cell<bool>,
    /// Wakes the timer's task when `next` has changed.
    changed: Notify,
}

impl Expirations {
    /// Returns the number of expirations that have occurred and have not been taken, and the first one that is still to
    /// come.
    fn count(&self) -> (u64, Option<Deadline>) {
        let Some(next) = self.next.borrow().clone() else { return (0, None) };
        let overdue = match next.clock.now().checked_sub(next.at) {
            Some(overdue) => overdue,
            // The clock was set back after the timer had fired.
            None if self.has_fired.get() => Duration::ZERO,
            None => return (0, Some(next)),
        };

        let period = nanos(self.period.get());
        if period == 0 {
            return (1, None);
        }
        let count = 1 + nanos(overdue) / period;
        let at = next.at + Duration::from_nanos(count.saturating_mul(period));
        (count, Some(Deadline { at, ..next }))
    }

    /// Whether the timer has expired since the expirations were last taken.
    pub(crate) fn any(&self) -> bool {
        let (count, _) = self.count();
        count > 0
    }

    /// Calls the callback, unless that has already been done since the expirations were last taken.
    fn fire_once(&self, on_expiry: &OnExpiry) {
        if !self.has_fired.get() {
            self.has_fired.set(true);
            on_expiry();
        }
    }

    /// Returns the number of expirations, and resets it to zero. The callback is called again at the next expiration.
    pub(crate) fn take(&self) -> u64 {
        let (count, next) = self.count();
        self.next.replace(next);
        self.has_fired.set(false);
        self.changed.notify_one();
        count
    }
}

type OnExpiry = Rc<dyn Fn()>;

/// A timer of the running node. Dropping it disarms it.
pub(crate) struct Timer {
    pub expirations: Rc<Expirations>,
    on_expiry: OnExpiry,
    /// The task that waits for expirations. It starts when the timer is first armed on the monotonic or the wall clock.
    /// A timer on a CPU-time clock relies on [`Timer::tick`] instead.
    task: OnceCell<AbortHandle>,
}

impl Timer {
    /// Creates a disarmed timer. It calls `on_expiry` at the first expiration after each [`Timer::set`] and each
    /// [`Expirations::take`].
    pub(crate) fn new(on_expiry: impl Fn() + 'static) -> Timer {
        Timer { expirations: Rc::default(), on_expiry: Rc::new(on_expiry), task: OnceCell::new() }
    }

    /// Arms the timer, or disarms it with `None`. A period of zero makes it expire once.
    pub(crate) fn set(&self, first: Option<Deadline>, period: Duration) {
        if first.as_ref().is_some_and(|first| !matches!(first.clock, Clock::Cpu(_))) {
            self.task.get_or_init(|| task::spawn(run(self.expirations.clone(), self.on_expiry.clone())).abort_handle());
        }
        self.expirations.next.replace(first);
        self.expirations.has_fired.set(false);
        self.expirations.period.set(period);
        self.expirations.changed.notify_one();
    }

    pub(crate) fn period(&self) -> Duration {
        self.expirations.period.get()
    }

    /// The time until the next expiration; zero if there is none.
    pub(crate) fn remaining(&self) -> Duration {
        let (_, next) = self.expirations.count();
        next.map_or(Duration::ZERO, |next| next.remaining())
    }

    /// Whether the timer is on a CPU-time clock, or `None` if it is disarmed.
    fn counts_cpu_time(&self) -> Option<bool> {
        self.expirations.next.borrow().as_ref().map(|next| matches!(next.clock, Clock::Cpu(_)))
    }

    /// Whether the timer will fire even if no thread runs.
    pub(crate) fn is_running(&self) -> bool {
        self.counts_cpu_time() == Some(false) && !self.has_fired()
    }

    /// Whether the callback has been called for an expiration that has not been taken.
    pub(crate) fn has_fired(&self) -> bool {
        self.expirations.has_fired.get()
    }

    /// Fires a timer on a CPU-time clock if it is due. A thread calls this after each time slice, much as Linux checks
    /// such timers at each tick.
    pub(crate) fn tick(&self) {
        if self.counts_cpu_time() == Some(true) && self.expirations.any() {
            self.expirations.fire_once(&self.on_expiry);
        }
    }
}

/// The task of a timer. It waits for the next expiration, fires, and then waits until the timer is read or set again.
async fn run(expirations: Rc<Expirations>, on_expiry: OnExpiry) {
    loop {
        let next = expirations.next.borrow().clone();
        if let Some(next) = next {
            tokio::select! {
                biased;
                () = expirations.changed.notified() => continue,
                () = Wakeup::new(next) => {}
            }
            // Wait again if the clock does not show the deadline after all.
            if !expirations.any() {
                continue;
            }
            expirations.fire_once(&on_expiry);
        }
        expirations.changed.notified().await;
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        if let Some(task) = self.task.get() {
            task.abort();
        }
    }
}
