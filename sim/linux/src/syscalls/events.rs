//! The calls that create pipes, socket pairs, event counters and timers.

use libc::{EFD_SEMAPHORE, O_CLOEXEC, O_NONBLOCK, O_RDONLY, O_RDWR, O_WRONLY};

use crate::abi::errno::*;
use crate::abi::time::{TIME_SIZE, read_timespec, timespec};
use crate::abi::{Result, require};
use crate::fd::Object;
use crate::fd::eventfd::EventFd;
use crate::fd::pipe::PipeEnd;
use crate::fd::timerfd::TimerFd;
use crate::process::Thread;

pub(super) fn pipe(thread: &Thread, address: usize, flags: i32) -> Result {
    require(flags & !(O_CLOEXEC | O_NONBLOCK) == 0, EINVAL)?;
    open_pair(thread, address, PipeEnd::pipe(), [flags | O_RDONLY, flags | O_WRONLY])
}

pub(super) fn socketpair(thread: &Thread, domain: i32, kind: i32, address: usize) -> Result {
    let flags = kind & (O_CLOEXEC | O_NONBLOCK);
    require(domain == libc::AF_UNIX, EOPNOTSUPP)?;
    if kind & !flags != libc::SOCK_STREAM {
        return Err(thread.refuse("only pairs of stream sockets are simulated"));
    }
    open_pair(thread, address, PipeEnd::socket_pair(), [flags | O_RDWR; 2])
}

/// Opens two ends with their flags, and stores both descriptors. After an error neither is open.
fn open_pair(thread: &Thread, address: usize, ends: [PipeEnd; 2], flags: [i32; 2]) -> Result {
    thread.memory.write(address, [-1i32; 2])?;
    let [first, second] = ends.map(Object::stream);
    let first = thread.process.install(first, flags[0])? as i32;
    let second = thread.process.install(second, flags[1]).inspect_err(|_| _ = thread.process.close(first))? as i32;
    thread.write_optional(address, [first, second])
}

pub(super) fn eventfd(thread: &Thread, count: u32, flags: i32) -> Result {
    require(flags & !(O_CLOEXEC | O_NONBLOCK | EFD_SEMAPHORE) == 0, EINVAL)?;
    thread.process.install(Object::stream(EventFd::new(count.into(), flags)), flags & !EFD_SEMAPHORE | O_RDWR)
}

pub(super) fn timerfd_create(thread: &Thread, clock: i32, flags: i32) -> Result {
    require(flags & !(O_CLOEXEC | O_NONBLOCK) == 0, EINVAL)?;
    thread.clock(clock)?;
    thread.process.install(Object::stream(TimerFd::new(clock)), flags | O_RDWR)
}

/// `new` and `old` each point to a `struct itimerspec`: the period, and the first expiration.
pub(super) fn timerfd_settime(thread: &Thread, number: i32, flags: i32, new: usize, old: usize) -> Result {
    let period = read_timespec(thread.memory, new)?;
    let first = read_timespec(thread.memory, new.wrapping_add(TIME_SIZE))?;
    timerfd_gettime(thread, number, old)?;
    let file = thread.file(number)?;
    let timer: &TimerFd = file.downcast().ok_or(EINVAL)?;
    let is_absolute = flags & libc::TFD_TIMER_ABSTIME != 0;
    let next = if is_absolute { thread.instant_of(timer.clock, first)? } else { thread.process.clocks.after(first) };
    timer.set((!first.is_zero()).then_some(next), period);
    Ok(0)
}

pub(super) fn timerfd_gettime(thread: &Thread, number: i32, address: usize) -> Result {
    let file = thread.file(number)?;
    let timer: &TimerFd = file.downcast().ok_or(EINVAL)?;
    thread.write_optional(address, [timer.period(), timer.remaining()].map(timespec))
}
