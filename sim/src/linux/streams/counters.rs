//! Descriptors that count: eventfd(2) counts what is written, and timerfd_create(2) expirations.

use std::cell::Cell;
use std::net::SocketAddrV4;
use std::rc::Rc;
use std::time::Duration;

use libc::{EFD_SEMAPHORE, O_CLOEXEC, O_NONBLOCK, O_RDWR};
use tokio::sync::Notify;

use super::{Stream, announce, received};
use crate::api::net::socket::Received;
use crate::api::task::{self, AbortHandle};
use crate::api::time::{self, Instant};
use crate::base::wait_queue::{Events, IN, OUT, WaitQueue};
use crate::linux::descriptors::Object;
use crate::linux::errno::*;
use crate::linux::process::time::timespec;
use crate::linux::{Result, Thread, require};

#[derive(Default)]
struct EventFd {
    count: Cell<u64>,
    is_semaphore: bool,
    queue: WaitQueue,
}

impl Stream for EventFd {
    fn read(&self, _: &Thread, limit: usize, _: bool, into: &mut Vec<u8>) -> Result<Received> {
        require(limit >= 8, EINVAL)?;
        require(self.count.get() > 0, EAGAIN)?;
        let taken = if self.is_semaphore { 1 } else { self.count.get() };
        self.count.update(|count| count - taken);
        announce(&self.queue, OUT);
        received(taken.to_ne_bytes(), into)
    }

    fn write(&self, _: &Thread, bytes: &[u8], _: Option<SocketAddrV4>) -> Result {
        let added = u64::from_ne_bytes(bytes.try_into().map_err(|_| EINVAL)?);
        require(added < u64::MAX, EINVAL)?;
        self.count.set(self.count.get().checked_add(added).filter(|count| *count < u64::MAX).ok_or(EAGAIN)?);
        announce(&self.queue, IN);
        Ok(bytes.len())
    }

    fn events(&self) -> Events {
        (if self.count.get() > 0 { IN } else { 0 }) | if self.count.get() < u64::MAX - 1 { OUT } else { 0 }
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }
}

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

struct TimerFd {
    timer: Rc<Timer>,
    clock: i32,
    task: AbortHandle,
}

impl Drop for TimerFd {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Stream for TimerFd {
    fn read(&self, _: &Thread, limit: usize, _: bool, into: &mut Vec<u8>) -> Result<Received> {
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

impl Thread {
    pub(crate) fn eventfd(&self, count: u32, flags: i32) -> Result {
        require(flags & !(O_CLOEXEC | O_NONBLOCK | EFD_SEMAPHORE) == 0, EINVAL)?;
        let counter =
            EventFd { count: Cell::new(count.into()), is_semaphore: flags & EFD_SEMAPHORE != 0, ..EventFd::default() };
        self.install(Object::Stream(Box::new(counter)), flags & !EFD_SEMAPHORE | O_RDWR)
    }

    pub(crate) fn timerfd_create(&self, clock: i32, flags: i32) -> Result {
        require(flags & !(O_CLOEXEC | O_NONBLOCK) == 0, EINVAL)?;
        self.clock(clock)?;
        let timer = Rc::<Timer>::default();
        let task = task::spawn(timer.clone().run()).abort_handle();
        self.install(Object::Stream(Box::new(TimerFd { timer, clock, task })), flags | O_RDWR)
    }

    pub(crate) fn timerfd_settime(&self, number: i32, flags: i32, new: usize, old: usize) -> Result {
        let (period, first) = (self.duration(new)?, self.duration(new.wrapping_add(16))?);
        self.timerfd_gettime(number, old)?;
        let file = self.file(number)?;
        let TimerFd { timer, clock, .. } = file.downcast().ok_or(EINVAL)?;
        let next = self.deadline(*clock, first, flags & libc::TFD_TIMER_ABSTIME != 0)?;
        timer.next.set((!first.is_zero()).then_some(next));
        timer.period.set(period);
        timer.changed.notify_one();
        Ok(0)
    }

    pub(crate) fn timerfd_gettime(&self, number: i32, address: usize) -> Result {
        let file = self.file(number)?;
        let timer = &file.downcast::<TimerFd>().ok_or(EINVAL)?.timer;
        let left = timer.expired().1.map_or(Duration::ZERO, |next| next.duration_since(time::now()));
        self.put(address, [timer.period.get(), left].map(timespec))
    }
}
