//! timerfd_create(2): a timer whose expirations are read from a descriptor.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use seedbed_core::api::net::socket::Received;
use seedbed_core::api::task::{self, AbortHandle};
use seedbed_core::api::time::{self, Instant};
use seedbed_core::base::wait_queue::{Events, IN, WaitQueue};
use tokio::sync::Notify;

use super::stream::{CallingThread, Stream, announce, received};
use crate::abi::errno::*;
use crate::abi::{Result, require};

#[derive(Default)]
struct Timer {
    /// The first expiration that has not been read, and the period; zero if there is none.
    next: Cell<Option<Instant>>,
    period: Cell<Duration>,
    changed: Notify,
    queue: WaitQueue,
}

impl Timer {
    /// The number of unread expirations, and the next one after them.
    fn expired(&self) -> (u64, Option<Instant>) {
        let period = time::nanos(self.period.get());
        match self.next.get().map(|next| (next, time::now().checked_duration_since(next))) {
            Some((next, Some(late))) if period > 0 => {
                let count = 1 + time::nanos(late) / period;
                (count, Some(next + Duration::from_nanos(count.saturating_mul(period))))
            }
            Some((_, Some(_))) => (1, None),
            _ => (0, self.next.get()),
        }
    }

    /// Announces the first expiration after each read or setting.
    async fn run(self: Rc<Self>) {
        loop {
            if let Some(next) = self.next.get() {
                if time::timeout(next.duration_since(time::now()), self.changed.notified()).await.is_ok() {
                    continue;
                }
                announce(&self.queue, IN);
            }
            self.changed.notified().await;
        }
    }
}

pub(crate) struct TimerFd {
    timer: Rc<Timer>,
    pub clock: i32,
    task: AbortHandle,
}

impl TimerFd {
    /// A disarmed timer. It has a task on the running node.
    pub(crate) fn new(clock: i32) -> TimerFd {
        let timer = Rc::<Timer>::default();
        TimerFd { task: task::spawn(timer.clone().run()).abort_handle(), timer, clock }
    }

    /// Arms the timer, or disarms it with `None`. A period of zero makes it expire once.
    pub(crate) fn set(&self, first: Option<Instant>, period: Duration) {
        self.timer.next.set(first);
        self.timer.period.set(period);
        self.timer.changed.notify_one();
    }

    pub(crate) fn period(&self) -> Duration {
        self.timer.period.get()
    }

    /// The time until the next expiration; zero if there is none.
    pub(crate) fn remaining(&self) -> Duration {
        let (_, next) = self.timer.expired();
        next.map_or(Duration::ZERO, |next| next.duration_since(time::now()))
    }
}

impl Drop for TimerFd {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Stream for TimerFd {
    fn read(&self, _: &dyn CallingThread, limit: usize, _: bool, into: &mut Vec<u8>) -> Result<Received> {
        require(limit >= 8, EINVAL)?;
        let (count, next) = self.timer.expired();
        require(count > 0, EAGAIN)?;
        self.timer.next.set(next);
        self.timer.changed.notify_one();
        received(count.to_ne_bytes(), into)
    }

    fn events(&self) -> Events {
        if self.timer.expired().0 > 0 { IN } else { 0 }
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.timer.queue)
    }
}
