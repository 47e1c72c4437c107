//! futex(2), and the calls that register a thread's list of robust futexes.
//!
//! The handlers decode the operations. The queue of waiters is in [`crate::process::futex`].

use std::time::Duration;

use libc::{FUTEX_CLOCK_REALTIME, FUTEX_OWNER_DIED, FUTEX_PRIVATE_FLAG, FUTEX_TID_MASK, FUTEX_WAITERS};

use crate::abi::errno::*;
use crate::abi::time::Timespec;
use crate::abi::{Ptr, Result, names, require};
use crate::host::declined::decline;
use crate::monitor::deadlocks;
use crate::process::futex::{ANY_BITS, Key, Waiter};
use crate::process::{Awaited, Thread};
use crate::time::{Clock, Deadline};

/// The arguments of futex(2) after the operation.
pub(super) struct Operands {
    pub value: u32,
    /// A pointer to a timeout. Operations on two futexes use it as a number instead, which futex(2) calls `val2`.
    pub timeout: Ptr<Timespec>,
    /// The second futex, `uaddr2`.
    pub other: Ptr<u32>,
    /// `val3`: a set of bits, an expected value, or an encoded operation.
    pub last: u32,
}

/// The key that identifies a futex among the waiters. Its word must be aligned.
#[inline]
fn key_of(thread: &Thread, word: Ptr<u32>, operation: i32) -> Result<Key> {
    require(word.address.is_multiple_of(4), EINVAL)?;
    Ok(if operation & FUTEX_PRIVATE_FLAG == 0 { thread.shared_futex(word) } else { thread.private_futex(word) })
}

pub(super) async fn futex(thread: &Thread, word: Ptr<u32>, operation: i32, operands: Operands) -> Result {
    let Operands { value, timeout, other, last } = operands;
    let futexes = &thread.process.futexes;
    let key = key_of(thread, word, operation)?;
    let second_count = timeout.address as u32;
    let read_timeout = || thread.read_optional(timeout)?.map(Timespec::duration).transpose();
    let read_deadline = |clock: Clock| -> Result<_> { Ok(read_timeout()?.map(|at| Deadline { clock, at })) };
    let clock = if operation & FUTEX_CLOCK_REALTIME == 0 { Clock::Monotonic } else { Clock::Realtime };
    // Linux treats the count as signed, and wakes one waiter even if it is not positive.
    let at_least_one = |count: u32| (count as i32).max(1) as u32;

    match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if last == 0 => Err(EINVAL),
        libc::FUTEX_WAIT => {
            let deadline = read_timeout()?.map(|span| thread.process.clocks.after(span));
            // No other thread runs between this comparison and the start of the wait, so no wake-up can be lost.
            require(thread.read(word)? == value, EAGAIN)?;
            wait(thread, key, ANY_BITS, deadline).await
        }
        // Unlike that of `FUTEX_WAIT`, this timeout is absolute.
        libc::FUTEX_WAIT_BITSET => {
            let deadline = read_deadline(clock)?;
            require(thread.read(word)? == value, EAGAIN)?;
            wait(thread, key, last, deadline.map(|deadline| with_slack(thread, deadline))).await
        }
        libc::FUTEX_WAKE => Ok(futexes.wake(key, at_least_one(value), ANY_BITS)),
        libc::FUTEX_WAKE_BITSET => Ok(futexes.wake(key, at_least_one(value), last)),
        libc::FUTEX_CMP_REQUEUE if thread.read(word)? != last => Err(EAGAIN),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            require(value as i32 >= 0 && second_count as i32 >= 0, EINVAL)?;
            let other = key_of(thread, other, operation)?;
            let woken = futexes.wake(key, value, ANY_BITS);
            let requeued = futexes.requeue(key, other, second_count);
            Ok(woken + requeued)
        }
        libc::FUTEX_WAKE_OP => {
            let second = key_of(thread, other, operation)?;
            let wakes_second = apply_wake_op(thread, other, last)?;
            let mut woken = futexes.wake(key, at_least_one(value), ANY_BITS);
            if wakes_second {
                woken += futexes.wake(second, at_least_one(second_count), ANY_BITS);
            }
            Ok(woken)
        }
        // This timeout is always on the wall clock. `FUTEX_LOCK_PI2` was added to let the caller choose.
        libc::FUTEX_LOCK_PI => lock(thread, word, key, read_deadline(Clock::Realtime)?).await,
        libc::FUTEX_LOCK_PI2 => lock(thread, word, key, read_deadline(clock)?).await,
        libc::FUTEX_TRYLOCK_PI => try_lock(thread, word, key),
        libc::FUTEX_UNLOCK_PI => {
            require(thread.read(word)? & FUTEX_TID_MASK == thread.id as u32, EPERM)?;
            // Linux hands the lock to the first waiter. Here that waiter is woken, and competes for the lock again.
            thread.write(word, 0)?;
            futexes.wake(key, 1, ANY_BITS);
            Ok(0)
        }
        command => Err(decline(format_args!("futex({})", names::FUTEX.show(command)), ENOSYS)),
    }
}

/// Extends a wait that is shorter than the timer slack, as Linux does. An interpreter with a short switch interval
/// would otherwise wake a million times in each second for which the holder of its lock is preempted.
fn with_slack(thread: &Thread, deadline: Deadline) -> Deadline {
    let slack = super::time::timer_slack(thread);
    let is_short = (Duration::from_nanos(1)..slack).contains(&deadline.remaining());
    if is_short { Deadline { at: deadline.at + slack, ..deadline } } else { deadline }
}

/// Sleeps until the futex is woken, the deadline passes, or a signal arrives.
async fn wait(thread: &Thread, key: Key, bits: u32, deadline: Option<Deadline>) -> Result {
    let process = &thread.process;
    let has_timeout = deadline.is_some();
    let waker = thread.task.waker.borrow().clone();
    let waiter = Waiter { key, bits, process: process.id, thread: thread.id, has_timeout, has_expired: false, waker };
    process.futexes.add(waiter);
    if !has_timeout {
        deadlocks::check(process);
    }

    // A wake-up removes the waiter from the queue. After a timeout or a signal it has to leave by itself.
    let mut attempt = |_: &_| {
        thread.note_awaited(Awaited::Futex);
        if !process.futexes.is_waiting(thread) {
            return Some(Ok(0));
        }
        process.futexes.has_expired(thread).then_some(Err(ETIMEDOUT))
    };
    let result = thread.wait(deadline, &mut attempt).await;
    if result != Ok(Some(0)) {
        process.futexes.remove(thread);
    }
    match result {
        Ok(Some(value)) => Ok(value),
        Ok(None) => Err(ETIMEDOUT),
        // After a signal handler, Linux does not restart a wait that has a timeout.
        Err(error) if has_timeout => Err(without_restart(error)),
        Err(error) => Err(error),
    }
}

/// Changes a word as `FUTEX_WAKE_OP` encodes it, and returns whether its old value passes the comparison.
fn apply_wake_op(thread: &Thread, word: Ptr<u32>, encoded: u32) -> Result<bool> {
    // From the highest bit down: the operation and the comparison with 4 bits each, and their signed arguments with 12
    // bits each.
    let signed_field = |shift: u32| ((encoded << (20 - shift)) as i32) >> 20;
    let operation = (encoded >> 28) as i32;
    let comparison = ((encoded >> 24) & 0xF) as i32;
    let mut operand = signed_field(12);
    let compared = signed_field(0);
    if operation & libc::FUTEX_OP_OPARG_SHIFT != 0 {
        operand = 1 << (operand & 31);
    }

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

    // As on Linux, an unknown comparison is noticed only after the word has been changed.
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

/// Tries to take a priority-inheritance futex, whose word holds the id of its owner. Priorities have no effect in the
/// simulation, so it is an ordinary lock.
fn try_lock(thread: &Thread, word: Ptr<u32>, key: Key) -> Result {
    let value = thread.read(word)?;
    require(value & FUTEX_TID_MASK != thread.id as u32, EDEADLK)?;
    require(value & FUTEX_TID_MASK == 0, EAGAIN)?;
    // `FUTEX_WAITERS` makes the new owner unlock through the kernel. `FUTEX_OWNER_DIED` is kept for it to see.
    let waiters = if thread.process.futexes.has_waiter_for(key) { FUTEX_WAITERS } else { 0 };
    thread.write(word, thread.id as u32 | waiters | (value & FUTEX_OWNER_DIED))?;
    Ok(0)
}

/// Takes a priority-inheritance futex, and waits while another thread owns it.
async fn lock(thread: &Thread, word: Ptr<u32>, key: Key, deadline: Option<Deadline>) -> Result {
    loop {
        match try_lock(thread, word, key) {
            Err(EAGAIN) => thread.write(word, thread.read(word)? | FUTEX_WAITERS)?,
            result => return result,
        }
        match wait(thread, key, ANY_BITS, deadline.clone()).await {
            Ok(_) => {}
            Err(ETIMEDOUT) => return Err(ETIMEDOUT),
            // Linux's `futex_lock_pi` never fails with `EINTR`. It is restarted after any handler.
            Err(_) => return Err(ERESTARTNOINTR),
        }
    }
}

/// `head` points to a `struct robust_list_head`, which has three words.
pub(super) fn set_robust_list(thread: &Thread, head: Ptr<[usize; 3]>, len: usize) -> Result<()> {
    require(len == size_of::<[usize; 3]>(), EINVAL)?;
    thread.robust_list.set(head);
    Ok(())
}

pub(super) fn get_robust_list(thread: &Thread, id: i32, head: Ptr<usize>, len: Ptr<usize>) -> Result<()> {
    let list = super::sched::target(thread, id)?.robust_list.get();
    thread.write(len, size_of::<[usize; 3]>())?;
    thread.write(head, list.address)
}
