//! futex(2): the waits behind all locks, condition variables and channels of a program.

use std::task::Waker;

use libc::{CLOCK_MONOTONIC, CLOCK_REALTIME, FUTEX_CLOCK_REALTIME};

use super::Process;
use crate::api::time::Instant;
use crate::linux::errno::*;
use crate::linux::{Result, Thread, require};

/// A thread that waits. It is woken by being taken off the list.
pub(crate) struct Waiter {
    address: usize,
    bits: u32,
    thread: i32,
    has_timeout: bool,
    waker: Waker,
}

impl Process {
    /// Wakes up to `most` of the waiters, oldest first, and returns their number.
    pub(super) fn wake_futex(&self, address: usize, most: u32, bits: u32) -> usize {
        let mut waiters = self.futexes.borrow_mut();
        let woken = waiters.extract_if(.., |waiter| waiter.address == address && waiter.bits & bits != 0);
        woken.take(most as usize).map(|waiter| waiter.waker.wake()).count()
    }

    /// Fails the run if nothing can ever wake a thread.
    pub(super) fn check_for_deadlock(&self) {
        let stuck = self.futexes.borrow().iter().filter(|waiter| !waiter.has_timeout).count();
        // A thread that a signal has woken stays on the list until it runs.
        let from_outside = [libc::SIGTERM, libc::SIGINT, libc::SIGHUP, libc::SIGUSR1, libc::SIGUSR2];
        let awaits_signal = || {
            from_outside.iter().any(|signal| self.handles(*signal))
                || self.threads().iter().any(|thread| thread.has_signal())
        };
        if stuck == self.threads.borrow().len() && !awaits_signal() {
            self.fail_deadlock();
        }
    }

    /// The futex that a thread waits for.
    pub(super) fn futex_of(&self, thread: i32) -> Option<usize> {
        self.futexes.borrow().iter().find(|waiter| waiter.thread == thread).map(|waiter| waiter.address)
    }
}

impl Thread {
    /// `fourth` points to a timeout, or is the number of waiters to move.
    pub(crate) async fn futex(
        &self,
        address: usize,
        operation: i32,
        value: u32,
        fourth: usize,
        other: usize,
        last: u32,
    ) -> Result {
        require(address.is_multiple_of(4), EINVAL)?;
        let clock = if operation & FUTEX_CLOCK_REALTIME == 0 { CLOCK_MONOTONIC } else { CLOCK_REALTIME };
        let deadline =
            |is_absolute| (fourth != 0).then(|| self.deadline(clock, self.duration(fourth)?, is_absolute)).transpose();
        match operation & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if last == 0 => Err(EINVAL),
            libc::FUTEX_WAIT => self.wait_futex(address, value, u32::MAX, deadline(false)?).await,
            libc::FUTEX_WAIT_BITSET => self.wait_futex(address, value, last, deadline(true)?).await,
            libc::FUTEX_WAKE => Ok(self.process.wake_futex(address, value, u32::MAX)),
            libc::FUTEX_WAKE_BITSET => Ok(self.process.wake_futex(address, value, last)),
            libc::FUTEX_CMP_REQUEUE if self.memory.read::<u32>(address)? != last => Err(EAGAIN),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                let woken = self.process.wake_futex(address, value, u32::MAX);
                let mut waiters = self.process.futexes.borrow_mut();
                let moved = waiters.iter_mut().filter(|waiter| waiter.address == address).take(fourth as u32 as usize);
                Ok(woken + moved.map(|waiter| waiter.address = other).count())
            }
            operation => Err(self
                .refuse(format!("the operation {operation} is not simulated: use locks without priority inheritance"))),
        }
    }

    async fn wait_futex(&self, address: usize, value: u32, bits: u32, deadline: Option<Instant>) -> Result {
        require(self.memory.read::<u32>(address)? == value, EAGAIN)?;
        let (thread, has_timeout, waker) = (self.id, deadline.is_some(), self.waker.borrow().clone());
        self.process.futexes.borrow_mut().push(Waiter { address, bits, thread, has_timeout, waker });
        if !has_timeout {
            self.process.check_for_deadlock();
        }
        let result = self.wait(deadline, &mut |_| self.process.futex_of(thread).is_none().then_some(Ok(0))).await;
        if result != Ok(Some(0)) {
            self.process.futexes.borrow_mut().retain(|waiter| waiter.thread != thread);
        }
        result.map_err(|error| if has_timeout { EINTR } else { error })?.ok_or(ETIMEDOUT)
    }
}
