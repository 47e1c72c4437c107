//! futex(2).

use libc::{CLOCK_MONOTONIC, CLOCK_REALTIME, FUTEX_CLOCK_REALTIME};
use seedbed_core::api::time::Instant;

use crate::abi::errno::*;
use crate::abi::time::read_timespec;
use crate::abi::{Result, require};
use crate::monitor::failures::check_for_deadlock;
use crate::process::Thread;
use crate::process::futex::{ANY_BITS, Key, Waiter};

/// `fourth` points to a timeout, or is the number of waiters to move. `last` is a set of bits, or an expected value.
pub(super) async fn futex(
    thread: &Thread,
    address: usize,
    operation: i32,
    value: u32,
    fourth: usize,
    other: usize,
    last: u32,
) -> Result {
    require(address.is_multiple_of(4), EINVAL)?;
    let (futexes, key) = (&thread.process.futexes, key_of(thread, address, operation));
    let timeout = || (fourth != 0).then(|| read_timespec(thread.memory, fourth)).transpose();
    match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if last == 0 => Err(EINVAL),
        libc::FUTEX_WAIT => {
            let deadline = timeout()?.map(|span| thread.process.clocks.after(span));
            require(thread.memory.read::<u32>(address)? == value, EAGAIN)?;
            wait(thread, key, ANY_BITS, deadline).await
        }
        // Unlike that of `FUTEX_WAIT`, this timeout is absolute.
        libc::FUTEX_WAIT_BITSET => {
            let clock = if operation & FUTEX_CLOCK_REALTIME == 0 { CLOCK_MONOTONIC } else { CLOCK_REALTIME };
            let deadline = timeout()?.map(|reading| thread.instant_of(clock, reading)).transpose()?;
            require(thread.memory.read::<u32>(address)? == value, EAGAIN)?;
            wait(thread, key, last, deadline).await
        }
        libc::FUTEX_WAKE => Ok(futexes.wake(key, value, ANY_BITS)),
        libc::FUTEX_WAKE_BITSET => Ok(futexes.wake(key, value, last)),
        libc::FUTEX_CMP_REQUEUE if thread.memory.read::<u32>(address)? != last => Err(EAGAIN),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            let woken = futexes.wake(key, value, ANY_BITS);
            Ok(woken + futexes.requeue(key, key_of(thread, other, operation), fourth as u32))
        }
        operation => {
            let why = format!("the operation {operation} is not simulated: use locks without priority inheritance");
            Err(thread.refuse(why))
        }
    }
}

fn key_of(thread: &Thread, address: usize, operation: i32) -> Key {
    if operation & libc::FUTEX_PRIVATE_FLAG == 0
        && let Some((file, offset)) = thread.process.memory.mappings.place(address)
    {
        return Key::File { inode: file.number(), offset };
    }
    Key::Address(address)
}

async fn wait(thread: &Thread, key: Key, bits: u32, deadline: Option<Instant>) -> Result {
    let (process, has_timeout) = (&thread.process, deadline.is_some());
    let waker = thread.task.waker.borrow().clone();
    process.futexes.add(Waiter { key, bits, process: process.id, thread: thread.id, has_timeout, waker });
    if !has_timeout {
        check_for_deadlock(process);
    }
    let result = thread.wait(deadline, &mut |_| (!process.futexes.has(thread)).then_some(Ok(0))).await;
    if result != Ok(Some(0)) {
        process.futexes.remove(thread);
    }
    match result {
        Ok(Some(_)) => Ok(0),
        Ok(None) => Err(ETIMEDOUT),
        // Linux restarts no call with a timeout.
        Err(_) if has_timeout => Err(EINTR),
        Err(error) => Err(error),
    }
}
