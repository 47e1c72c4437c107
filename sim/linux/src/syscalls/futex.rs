//! futex(2), and the list of robust futexes.

use libc::{FUTEX_CLOCK_REALTIME, FUTEX_OWNER_DIED, FUTEX_PRIVATE_FLAG, FUTEX_TID_MASK, FUTEX_WAITERS};

use crate::abi::errno::*;
use crate::abi::time::Timespec;
use crate::abi::{Ptr, Result, names, require};
use crate::host::declined::decline;
use crate::monitor::deadlocks;
use crate::process::Thread;
use crate::process::futex::{ANY_BITS, Key, Waiter};
use crate::time::{Clock, Deadline};

/// The arguments of futex(2) after the operation.
pub(super) struct Operands {
    pub value: u32,
    /// A timeout, or a second count.
    pub timeout: Ptr<Timespec>,
    pub other: Ptr<u32>,
    /// A set of bits, an expected value, or an encoded operation.
    pub last: u32,
}

#[inline]
fn key_of(thread: &Thread, word: Ptr<u32>, operation: i32) -> Result<Key> {
    require(word.address.is_multiple_of(4), EINVAL)?;
    Ok(if operation & FUTEX_PRIVATE_FLAG == 0 { thread.shared_futex(word) } else { thread.private_futex(word) })
}

pub(super) async fn futex(thread: &Thread, word: Ptr<u32>, operation: i32, operands: Operands) -> Result {
    let Operands { value, timeout, other, last } = operands;
    let (futexes, key, count) = (&thread.process.futexes, key_of(thread, word, operation)?, timeout.address as u32);
    let time = || thread.read_optional(timeout)?.map(Timespec::duration).transpose();
    let absolute = |clock: Clock| Ok::<_, seedbed_core::base::Errno>(time()?.map(|at| Deadline { clock, at }));
    let clock = if operation & FUTEX_CLOCK_REALTIME == 0 { Clock::Monotonic } else { Clock::Realtime };
    // Linux takes the count for signed, and wakes one waiter even if it is not positive.
    let at_least_one = |count: u32| (count as i32).max(1) as u32;
    match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if last == 0 => Err(EINVAL),
        libc::FUTEX_WAIT => {
            let deadline = time()?.map(|span| thread.process.clocks.after(span));
            require(thread.read(word)? == value, EAGAIN)?;
            wait(thread, key, ANY_BITS, deadline).await
        }
        // Unlike that of `FUTEX_WAIT`, this timeout is absolute.
        libc::FUTEX_WAIT_BITSET => {
            let deadline = absolute(clock)?;
            require(thread.read(word)? == value, EAGAIN)?;
            wait(thread, key, last, deadline).await
        }
        libc::FUTEX_WAKE => Ok(futexes.wake(key, at_least_one(value), ANY_BITS)),
        libc::FUTEX_WAKE_BITSET => Ok(futexes.wake(key, at_least_one(value), last)),
        libc::FUTEX_CMP_REQUEUE if thread.read(word)? != last => Err(EAGAIN),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            require(value as i32 >= 0 && count as i32 >= 0, EINVAL)?;
            let other = key_of(thread, other, operation)?;
            Ok(futexes.wake(key, value, ANY_BITS) + futexes.requeue(key, other, count))
        }
        libc::FUTEX_WAKE_OP => {
            let (second, holds) = (key_of(thread, other, operation)?, operate(thread, other, last)?);
            let woken = futexes.wake(key, at_least_one(value), ANY_BITS);
            Ok(woken + if holds { futexes.wake(second, at_least_one(count), ANY_BITS) } else { 0 })
        }
        libc::FUTEX_LOCK_PI => lock(thread, word, key, absolute(Clock::Realtime)?).await,
        libc::FUTEX_LOCK_PI2 => lock(thread, word, key, absolute(clock)?).await,
        libc::FUTEX_TRYLOCK_PI => try_lock(thread, word, key),
        libc::FUTEX_UNLOCK_PI => {
            require(thread.read(word)? & FUTEX_TID_MASK == thread.id as u32, EPERM)?;
            thread.write(word, 0)?;
            futexes.wake(key, 1, ANY_BITS);
            Ok(0)
        }
        command => Err(decline(format_args!("futex({})", names::FUTEX.show(command)), ENOSYS)),
    }
}

async fn wait(thread: &Thread, key: Key, bits: u32, deadline: Option<Deadline>) -> Result {
    let (process, has_timeout) = (&thread.process, deadline.is_some());
    let waker = thread.task.waker.borrow().clone();
    process.futexes.add(Waiter { key, bits, process: process.id, thread: thread.id, has_timeout, waker });
    if !has_timeout {
        deadlocks::check(process);
    }
    let result = thread.wait(deadline, &mut |_| (!process.futexes.has(thread)).then_some(Ok(0))).await;
    if result != Ok(Some(0)) {
        process.futexes.remove(thread);
    }
    // Linux restarts no call with a timeout.
    result.map_err(|error| if has_timeout { without_restart(error) } else { error })?.ok_or(ETIMEDOUT)
}

/// Changes a word as `FUTEX_WAKE_OP` encodes it, and returns whether its old value passes the comparison.
fn operate(thread: &Thread, word: Ptr<u32>, encoded: u32) -> Result<bool> {
    let signed_field = |shift: u32| (encoded << (20 - shift)) as i32 >> 20;
    let (operation, comparison) = ((encoded >> 28) as i32, (encoded >> 24 & 15) as i32);
    let shifts = operation & libc::FUTEX_OP_OPARG_SHIFT != 0;
    let (operand, compared) = (if shifts { 1 << (signed_field(12) & 31) } else { signed_field(12) }, signed_field(0));
    let old = thread.read(word)? as i32;
    let new = match operation & !libc::FUTEX_OP_OPARG_SHIFT {
        libc::FUTEX_OP_SET => operand,
        libc::FUTEX_OP_ADD => old.wrapping_add(operand),
        libc::FUTEX_OP_OR => old | operand,
        libc::FUTEX_OP_ANDN => old & !operand,
        libc::FUTEX_OP_XOR => old ^ operand,
        _ => return Err(ENOSYS),
    };
    thread.write(word, new as u32)?;
    Ok(match comparison {
        libc::FUTEX_OP_CMP_EQ => old == compared,
        libc::FUTEX_OP_CMP_NE => old != compared,
        libc::FUTEX_OP_CMP_LT => old < compared,
        libc::FUTEX_OP_CMP_LE => old <= compared,
        libc::FUTEX_OP_CMP_GT => old > compared,
        libc::FUTEX_OP_CMP_GE => old >= compared,
        _ => return Err(ENOSYS),
    })
}

/// Takes a futex with priority inheritance. Threads have no priorities, so it is an ordinary lock.
fn try_lock(thread: &Thread, word: Ptr<u32>, key: Key) -> Result {
    let value = thread.read(word)?;
    require(value & FUTEX_TID_MASK != thread.id as u32, EDEADLK)?;
    require(value & FUTEX_TID_MASK == 0, EAGAIN)?;
    let waiters = if thread.process.futexes.has_waiter_for(key) { FUTEX_WAITERS } else { 0 };
    thread.write(word, thread.id as u32 | waiters | value & FUTEX_OWNER_DIED).map(|()| 0)
}

async fn lock(thread: &Thread, word: Ptr<u32>, key: Key, deadline: Option<Deadline>) -> Result {
    loop {
        match try_lock(thread, word, key) {
            Err(EAGAIN) => thread.write(word, thread.read(word)? | FUTEX_WAITERS)?,
            result => return result,
        }
        let woken = wait(thread, key, ANY_BITS, deadline.clone()).await;
        woken.map_err(|error| if error == ETIMEDOUT { error } else { ERESTARTNOINTR })?;
    }
}

pub(super) fn set_robust_list(thread: &Thread, head: Ptr<[usize; 3]>, len: usize) -> Result<()> {
    require(len == size_of::<[usize; 3]>(), EINVAL).map(|()| thread.robust_list.set(head))
}

pub(super) fn get_robust_list(thread: &Thread, id: i32, head: Ptr<usize>, len: Ptr<usize>) -> Result<()> {
    let list = super::sched::target(thread, id)?.robust_list.get();
    thread.write(len, size_of::<[usize; 3]>()).and_then(|()| thread.write(head, list.address))
}
