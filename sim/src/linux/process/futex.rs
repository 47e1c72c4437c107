//! futex(2): the waits behind all locks, condition variables and channels of a program.

use std::cell::RefCell;
use std::rc::Rc;
use std::task::Waker;

use libc::{CLOCK_MONOTONIC, CLOCK_REALTIME, FUTEX_CLOCK_REALTIME};

use super::Process;
use crate::api::time::Instant;
use crate::linux::errno::*;
use crate::linux::{Result, Thread, require};

/// Which futex a call means. The programs of a node have no address in common.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Key {
    Address(usize),
    /// A word of a shared mapping, which other programs may have too.
    File {
        inode: u64,
        offset: u64,
    },
}

pub(super) type Waiters = Rc<RefCell<Vec<Waiter>>>;

crate::node_local! {
    pub(super) static WAITERS: Waiters = Rc::default();
}

/// A thread that waits. It is woken by being taken off the list.
pub(crate) struct Waiter {
    key: Key,
    pub(super) process: i32,
    bits: u32,
    thread: i32,
    has_timeout: bool,
    waker: Waker,
}

impl Process {
    /// Wakes up to `most` of the waiters, oldest first, and returns their number.
    pub(super) fn wake_futex(&self, key: Key, most: u32, bits: u32) -> usize {
        let mut waiters = self.futexes.borrow_mut();
        let woken = waiters.extract_if(.., |waiter| waiter.key == key && waiter.bits & bits != 0);
        woken.take(most as usize).map(|waiter| waiter.waker.wake()).count()
    }

    /// Fails the run if nothing can ever wake a thread.
    pub(super) fn check_for_deadlock(&self) {
        let is_stuck = |waiter: &&Waiter| {
            waiter.process == self.id && !waiter.has_timeout && matches!(waiter.key, Key::Address(_))
        };
        let stuck = self.futexes.borrow().iter().filter(is_stuck).count();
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

    pub(super) fn waits_for_futex(&self, thread: i32) -> bool {
        self.futexes.borrow().iter().any(|waiter| waiter.thread == thread)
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
        let key = |address| {
            let place = (operation & libc::FUTEX_PRIVATE_FLAG == 0).then(|| self.process.mappings.place(address));
            place.flatten().map_or(Key::Address(address), |(file, offset)| Key::File { inode: file.number(), offset })
        };
        let (key, other) = (key(address), || key(other));
        match operation & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if last == 0 => Err(EINVAL),
            libc::FUTEX_WAIT => self.wait_futex((address, key), value, u32::MAX, deadline(false)?).await,
            libc::FUTEX_WAIT_BITSET => self.wait_futex((address, key), value, last, deadline(true)?).await,
            libc::FUTEX_WAKE => Ok(self.process.wake_futex(key, value, u32::MAX)),
            libc::FUTEX_WAKE_BITSET => Ok(self.process.wake_futex(key, value, last)),
            libc::FUTEX_CMP_REQUEUE if self.memory.read::<u32>(address)? != last => Err(EAGAIN),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                let woken = self.process.wake_futex(key, value, u32::MAX);
                let mut waiters = self.process.futexes.borrow_mut();
                let moved = waiters.iter_mut().filter(|waiter| waiter.key == key).take(fourth as u32 as usize);
                Ok(woken + moved.map(|waiter| waiter.key = other()).count())
            }
            operation => Err(self
                .refuse(format!("the operation {operation} is not simulated: use locks without priority inheritance"))),
        }
    }

    async fn wait_futex(
        &self,
        (address, key): (usize, Key),
        value: u32,
        bits: u32,
        deadline: Option<Instant>,
    ) -> Result {
        require(self.memory.read::<u32>(address)? == value, EAGAIN)?;
        let (thread, has_timeout, waker) = (self.id, deadline.is_some(), self.waker.borrow().clone());
        self.process.futexes.borrow_mut().push(Waiter {
            key,
            process: self.process.id,
            bits,
            thread,
            has_timeout,
            waker,
        });
        if !has_timeout {
            self.process.check_for_deadlock();
        }
        let result = self.wait(deadline, &mut |_| (!self.process.waits_for_futex(thread)).then_some(Ok(0))).await;
        if result != Ok(Some(0)) {
            self.process.futexes.borrow_mut().retain(|waiter| waiter.thread != thread);
        }
        result.map_err(|error| if has_timeout { EINTR } else { error })?.ok_or(ETIMEDOUT)
    }
}
