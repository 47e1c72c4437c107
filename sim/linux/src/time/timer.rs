//! A timer that expires once or periodically.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use seedbed_core::api::task::{self, AbortHandle};
use seedbed_core::api::time::nanos;
use tokio::sync::Notify;

use super::{Clock, Deadline, Wakeup};

/// The expirations of a timer. They are counted from the clock when somebody asks, so unread ones cost nothing.
#[derive(Default)]
pub(crate) struct Expirations {
    /// The first one that has not been taken.
    next: RefCell<Option<Deadline>>,
    /// Zero for a timer that expires once.
    period: Cell<Duration>,
    /// Whether that first one has been announced. It then counts even if the clock is set back.
    has_fired: Cell<bool>,
    changed: Notify,
}

impl Expirations {
    /// The number of those that have not been taken, and the next one after them.
    fn count(&self) -> (u64, Option<Deadline>) {
        let Some(next) = self.next.borrow().clone() else { return (0, None) };
        let late = next.clock.now().checked_sub(next.at).or(self.has_fired.get().then_some(Duration::ZERO));
        match (late, nanos(self.period.get())) {
            (None, _) => (0, Some(next)),
            (Some(_), 0) => (1, None),
            (Some(late), period) => {
                let count = 1 + nanos(late) / period;
                (count, Some(Deadline { at: next.at + Duration::from_nanos(count.saturating_mul(period)), ..next }))
            }
        }
    }

    pub(crate) fn any(&self) -> bool {
        self.count().0 > 0
    }

    /// Returns their number. The next expiration is then announced again.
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
    /// Started when the timer is first set on a clock of the node.
    task: OnceCell<AbortHandle>,
}

impl Timer {
    /// A disarmed timer. It calls `on_expiry` at the first expiration after each setting and each taking.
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
        self.expirations.count().1.map_or(Duration::ZERO, |next| next.remaining())
    }

    fn counts_cpu_time(&self) -> Option<bool> {
        self.expirations.next.borrow().as_ref().map(|next| matches!(next.clock, Clock::Cpu(_)))
    }

    /// Whether it will announce an expiration even if no thread runs.
    pub(crate) fn is_running(&self) -> bool {
        self.counts_cpu_time() == Some(false) && !self.has_fired()
    }

    /// Whether it has announced an expiration that has not been taken.
    pub(crate) fn has_fired(&self) -> bool {
        self.expirations.has_fired.get()
    }

    /// Lets a timer on a CPU-time clock expire. As Linux does at each tick, a thread calls this after each time slice.
    pub(crate) fn tick(&self) {
        if self.counts_cpu_time() == Some(true) && self.expirations.any() && !self.expirations.has_fired.replace(true) {
            (self.on_expiry)();
        }
    }
}

async fn run(expirations: Rc<Expirations>, on_expiry: OnExpiry) {
    loop {
        let next = expirations.next.borrow().clone();
        if let Some(next) = next {
            tokio::select! {
                biased;
                () = expirations.changed.notified() => continue,
                () = Wakeup::new(next) => {}
            }
            if !expirations.any() {
                continue;
            }
            if !expirations.has_fired.replace(true) {
                on_expiry();
            }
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
