//! Waiting for several descriptors with poll(2) and select(2).

use std::task::Waker;
use std::time::Duration;

use seedbed_core::base::wait_queue::{ERR, Events, HUP, IN, OUT};

use super::signal::read_set;
use crate::abi::errno::*;
use crate::abi::signal::SignalSet;
use crate::abi::time::{Timespec, Timeval};
use crate::abi::types::PollFd;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::stream::{Pollable, with_aliases};
use crate::process::Thread;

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

    /// Stores what is left of it. Linux ignores a timeout that cannot be written.
    fn store(self, thread: &Thread, left: Duration) {
        _ = match self {
            Timeout::Millis(_) => Ok(()),
            Timeout::Timespec(at) => thread.write_optional(at, left.into()),
            Timeout::Timeval(at) => thread.write_optional(at, left.into()),
        };
    }
}

/// The signals that are blocked during a call, unless the pointer is null, and the size of that set.
#[derive(Clone, Copy)]
pub(super) struct Mask(pub Ptr<SignalSet>, pub usize);

impl Mask {
    pub(super) const NONE: Mask = Mask(Ptr::NULL, 0);

    /// pselect6(2) takes both through one pointer.
    pub(super) fn behind(thread: &Thread, pair: Ptr<[usize; 2]>) -> Result<Mask> {
        Ok(thread.read_optional(pair)?.map_or(Mask::NONE, |[set, size]| Mask(Ptr::new(set), size)))
    }

    #[inline]
    pub(super) fn apply(self, thread: &Thread) -> Result<()> {
        if !self.0.is_null() {
            thread.block_during_call(read_set(thread, self.0, self.1)?);
        }
        Ok(())
    }
}

/// Waits until some of the descriptors are ready or the time is up, and returns their number.
async fn until_any(thread: &Thread, polled: &mut [PollFd], timeout: Timeout, mask: Mask) -> Result {
    let span = timeout.read(thread)?;
    mask.apply(thread)?;
    if span == Some(Duration::ZERO) {
        let ready = look_at(thread, polled, None);
        return require(ready > 0 || !thread.has_signal(), EINTR).map(|()| ready);
    }
    let deadline = span.map(|span| thread.process.clocks.after(span));
    let mut attempt = |waker: &_| Some(look_at(thread, polled, Some(waker))).filter(|ready| *ready > 0).map(Ok);
    let ready = thread.wait(deadline.clone(), &mut attempt).await;
    if let Some((deadline, span)) = deadline.zip(span) {
        timeout.store(thread, deadline.remaining().min(span));
    }
    ready.map(Option::unwrap_or_default).map_err(without_restart)
}

/// Sets the events that are found, and returns how many entries have some.
fn look_at(thread: &Thread, polled: &mut [PollFd], waker: Option<&Waker>) -> usize {
    for entry in polled.iter_mut() {
        let wanted = Events::from(entry.wanted);
        entry.found = match thread.open_file(Fd(entry.fd)) {
            _ if entry.fd < 0 => 0,
            Err(_) => libc::POLLNVAL as u16,
            Ok(file) => {
                if let Some((queue, waker)) = file.pollable().and_then(Pollable::wait_queue).zip(waker) {
                    // Files announce only the events themselves, and not their aliases.
                    queue.sleep(wanted | wanted >> 6 & (IN | OUT), waker);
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
    polled.iter_mut().for_each(|entry| entry.wanted |= (ERR | HUP) as u16);
    let ready = until_any(thread, &mut polled, timeout, mask).await;
    let found_at = |index| entries.at(index).field(std::mem::offset_of!(PollFd, found));
    polled.into_iter().enumerate().try_for_each(|(index, entry)| thread.write(found_at(index), entry.found))?;
    ready
}

/// `sets` point to the bits of the descriptors to read, to write, and with urgent data, of which there is none.
pub(super) async fn select(thread: &Thread, count: i32, sets: [Ptr<u8>; 3], timeout: Timeout, mask: Mask) -> Result {
    let count = usize::try_from(count).map_err(|_| EINVAL)?.min(thread.process.limits.max_descriptors());
    // Linux reads no more of a set than its table of descriptors has room for, which is a power of two.
    let highest = || thread.process.descriptors.borrow().files().last().map_or(0, |(Fd(number), _)| number as usize);
    let count = if count > libc::FD_SETSIZE { count.min((highest() + 1).next_power_of_two()) } else { count };
    // The events that count as ready in each set.
    let kinds = [IN | HUP | ERR, OUT | ERR, 0];
    let given = || sets.into_iter().zip(kinds).filter(|(set, _)| !set.is_null());
    let (len, mut polled) = (count.div_ceil(64) * 8, Vec::new());
    for (set, wanted) in given() {
        let bits = thread.read_bytes(set, len)?;
        for number in (0..count).filter(|number| bits[number / 8] >> (number % 8) & 1 == 1) {
            // Linux asks each file for its events, whatever the set, and an epoll instance then tidies its list.
            thread.file(Fd(number as i32))?.events();
            if wanted != 0 {
                polled.push(PollFd { fd: number as i32, wanted: wanted as u16, found: 0 });
            }
        }
    }
    until_any(thread, &mut polled, timeout, mask).await?;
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
