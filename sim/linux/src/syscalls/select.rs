//! poll(2) and select(2), which wait for several descriptors. select(2) is implemented by converting its sets to the
//! entries of poll(2).
//!
//! The types of the timeout and of the signal mask also serve epoll_pwait(2).

use std::rc::Rc;
use std::task::Waker;
use std::time::Duration;

use seedbed_core::base::wait_queue::{ERR, Events, HUP, IN, OUT};

use super::signal::read_set;
use crate::abi::errno::*;
use crate::abi::signal::SignalSet;
use crate::abi::time::{Timespec, Timeval};
use crate::abi::types::PollFd;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::stream::{ALIAS_SHIFT, Pollable, with_aliases};
use crate::process::{Awaited, Thread};

/// The timeout of a call. A negative number and a null pointer stand for none.
#[derive(Clone, Copy)]
pub(super) enum Timeout {
    Millis(i32),
    Timespec(Ptr<Timespec>),
    Timeval(Ptr<Timeval>),
}

impl Timeout {
    #[inline]
    pub(super) fn read(self, thread: &Thread) -> Result<Option<Duration>> {
        match self {
            Timeout::Millis(millis) => Ok(u64::try_from(millis).ok().map(Duration::from_millis)),
            Timeout::Timespec(at) => thread.read_optional(at)?.map(Timespec::duration).transpose(),
            Timeout::Timeval(at) => thread.read_optional(at)?.map(|time| time.carried().duration()).transpose(),
        }
    }

    /// Stores the time that is left, as the system calls do even where the C library hides it. Linux ignores a timeout
    /// that cannot be written.
    fn store(self, thread: &Thread, left: Duration) {
        _ = match self {
            Timeout::Millis(_) => Ok(()),
            Timeout::Timespec(at) => thread.write_optional(at, left.into()),
            Timeout::Timeval(at) => thread.write_optional(at, left.into()),
        };
    }
}

/// The signal mask that a call such as ppoll(2) installs while it waits: a pointer to the set, and the size of the set.
/// A null pointer keeps the current mask.
#[derive(Clone, Copy)]
pub(super) struct Mask(pub Ptr<SignalSet>, pub usize);

impl Mask {
    pub(super) const NONE: Mask = Mask(Ptr::NULL, 0);

    /// Reads the last argument of pselect6(2). A system call has only six arguments, so that one points to both the
    /// pointer and the size.
    pub(super) fn behind(thread: &Thread, pair: Ptr<[usize; 2]>) -> Result<Mask> {
        Ok(thread.read_optional(pair)?.map_or(Mask::NONE, |[set, size]| Mask(Ptr::new(set), size)))
    }

    #[inline]
    pub(super) fn apply(self, thread: &Thread) -> Result<()> {
        let Mask(set, size) = self;
        if !set.is_null() {
            thread.block_during_call(read_set(thread, set, size)?);
        }
        Ok(())
    }
}

/// Waits until some of the descriptors are ready or the time is up, and returns their number.
async fn until_any(thread: &Thread, polled: &mut [PollFd], timeout: Timeout, mask: Mask) -> Result {
    let span = timeout.read(thread)?;
    mask.apply(thread)?;
    if span == Some(Duration::ZERO) {
        let ready = poll_once(thread, polled, None);
        // If nothing is ready, a pending signal fails the call even though it would not have waited.
        require(ready > 0 || !thread.has_signal(), EINTR)?;
        return Ok(ready);
    }

    let deadline = span.map(|span| thread.process.clocks.after(span));
    let mut attempt = |waker: &_| match poll_once(thread, polled, Some(waker)) {
        0 => None,
        ready => Some(Ok(ready)),
    };
    let ready = thread.wait(deadline.clone(), &mut attempt).await;
    if let Some((deadline, span)) = deadline.zip(span) {
        timeout.store(thread, deadline.remaining().min(span));
    }
    // A timeout returns 0. These calls are never restarted after a signal handler: see signal(7).
    ready.map(Option::unwrap_or_default).map_err(without_restart)
}

/// Sets `found` in each entry, and returns the number of entries that have events. A waker is also registered with each
/// file.
fn poll_once(thread: &Thread, polled: &mut [PollFd], waker: Option<&Waker>) -> usize {
    for entry in polled.iter_mut() {
        let wanted = Events::from(entry.wanted);
        entry.found = match thread.open_file(Fd(entry.fd)) {
            // poll(2) ignores an entry with a negative descriptor.
            _ if entry.fd < 0 => 0,
            Err(_) => libc::POLLNVAL as u16,
            Ok(file) => {
                if let Some(queue) = file.pollable().and_then(Pollable::wait_queue)
                    && let Some(waker) = waker
                {
                    // Files announce `POLLIN` and `POLLOUT`, but not their aliases `POLLRDNORM` and `POLLWRNORM`.
                    let unaliased = (wanted >> ALIAS_SHIFT) & (IN | OUT);
                    queue.sleep(wanted | unaliased, waker);
                    thread.note_awaited(Awaited::File(Rc::downgrade(&file), wanted));
                }
                (with_aliases(file.events()) & wanted) as u16
            }
        };
    }
    polled.iter().filter(|entry| entry.found != 0).count()
}

pub(super) async fn poll(thread: &Thread, entries: Ptr<PollFd>, count: u32, timeout: Timeout, mask: Mask) -> Result {
    require(count as usize <= thread.process.limits.max_descriptors(), EINVAL)?;
    let mut polled = (0..count as usize).map(|index| thread.read(entries.at(index))).collect::<Result<Vec<_>>>()?;
    // Errors and hang-ups are always reported.
    for entry in &mut polled {
        entry.wanted |= (ERR | HUP) as u16;
    }

    // Linux stores `revents` even if a signal has interrupted the call.
    let ready = until_any(thread, &mut polled, timeout, mask).await;
    for (index, entry) in polled.into_iter().enumerate() {
        thread.write(entries.at(index).field(std::mem::offset_of!(PollFd, found)), entry.found)?;
    }
    ready
}

/// select(2). `sets` points to the three bit sets, for reading, for writing and for urgent data. There never is urgent
/// data.
pub(super) async fn select(thread: &Thread, count: i32, sets: [Ptr<u8>; 3], timeout: Timeout, mask: Mask) -> Result {
    let count = usize::try_from(count).map_err(|_| EINVAL)?.min(thread.process.limits.max_descriptors());
    // Linux reads no more of a set than its table of descriptors has room for, which is a power of two.
    let highest = || thread.process.descriptors.borrow().files().last().map_or(0, |(Fd(number), _)| number as usize);
    let count = if count > libc::FD_SETSIZE { count.min((highest() + 1).next_power_of_two()) } else { count };

    // The events that count as ready in each set: Linux's `POLLIN_SET` and `POLLOUT_SET`.
    let kinds = [IN | HUP | ERR, OUT | ERR, 0];
    let given = || sets.into_iter().zip(kinds).filter(|(set, _)| !set.is_null());
    // A set consists of whole 64-bit words.
    let len = count.div_ceil(64) * 8;

    let mut polled = Vec::new();
    for (set, wanted) in given() {
        let bits = thread.read_bytes(set, len)?;
        let is_in_set = |number: &usize| bits[number / 8] & (1 << (number % 8)) != 0;
        for number in (0..count).filter(is_in_set) {
            // A closed descriptor fails the call with `EBADF`. Linux also polls each file, whichever set it is in. That
            // has an effect on an epoll instance, which drops stale items from its ready list.
            thread.file(Fd(number as i32))?.events();
            if wanted != 0 {
                polled.push(PollFd { fd: number as i32, wanted: wanted as u16, found: 0 });
            }
        }
    }

    until_any(thread, &mut polled, timeout, mask).await?;

    // The result counts bits, so a descriptor that is ready in two sets counts twice.
    let mut ready = 0;
    for (set, wanted) in given() {
        let mut bits = vec![0u8; len];
        for entry in polled.iter().filter(|entry| entry.wanted == wanted as u16 && entry.found != 0) {
            bits[entry.fd as usize / 8] |= 1 << (entry.fd % 8);
            ready += 1;
        }
        thread.write_bytes(set, &bits)?;
    }
    Ok(ready)
}
