//! Waiting for several descriptors: epoll(7), poll(2) and select(2).

use std::rc::Rc;
use std::task::Waker;
use std::time::Duration;

use libc::{EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLL_CTL_MOD, epoll_event, pollfd};
use seedbed_core::api::time;
use seedbed_core::base::wait_queue::{ERR, Events, HUP, IN, OUT};

use crate::abi::errno::*;
use crate::abi::time::{read_timespec, read_timeval, timespec, timeval};
use crate::abi::{Result, require};
use crate::fd::Object;
use crate::fd::epoll::Epoll;
use crate::fd::stream::{Stream, with_aliases};
use crate::process::Thread;

/// The timeout of a call. A negative number and a null pointer stand for none.
#[derive(Clone, Copy)]
pub(super) enum Timeout {
    Millis(i32),
    Timespec(usize),
    Timeval(usize),
}

/// Repeats an attempt until it counts something, or the time is up. An attempt that gets a waker and counts nothing
/// registers the waker. `mask` may point to the signals that are blocked meanwhile.
async fn until_any(
    thread: &Thread,
    timeout: Timeout,
    mask: usize,
    attempt: &mut dyn FnMut(Option<&Waker>) -> Result,
) -> Result {
    let span = match timeout {
        Timeout::Millis(millis) => u64::try_from(millis).ok().map(Duration::from_millis),
        Timeout::Timespec(0) | Timeout::Timeval(0) => None,
        Timeout::Timespec(address) => Some(read_timespec(thread.memory, address)?),
        Timeout::Timeval(address) => Some(read_timeval(thread.memory, address)?),
    };
    if span == Some(Duration::ZERO) {
        return attempt(None);
    }
    thread.block_during_call(mask)?;
    let deadline = span.map(|span| thread.process.clocks.after(span));
    let result = thread.wait(deadline, &mut |waker| Some(attempt(Some(waker))).filter(|count| *count != Ok(0))).await;
    result.map(Option::unwrap_or_default).map_err(|error| if error == ERESTARTSYS { EINTR } else { error })
}

/// As [`until_any`]; then it stores what is left of the timeout, as Linux does.
async fn until_any_of(thread: &Thread, polled: &mut [pollfd], timeout: Timeout, mask: usize) -> Result {
    let began = time::now();
    let count = until_any(thread, timeout, mask, &mut |waker| Ok(look_at(thread, polled, waker))).await;
    let left = |span: Duration| span.saturating_sub(began.elapsed());
    match timeout {
        Timeout::Timespec(at @ 1..) => thread.write_optional(at, timespec(left(read_timespec(thread.memory, at)?)))?,
        Timeout::Timeval(at @ 1..) => thread.write_optional(at, timeval(left(read_timeval(thread.memory, at)?)))?,
        _ => 0,
    };
    count
}

/// Sets the `revents`, and returns how many are not empty.
fn look_at(thread: &Thread, polled: &mut [pollfd], waker: Option<&Waker>) -> usize {
    for entry in polled.iter_mut() {
        let wanted = Events::from(entry.events as u16) | ERR | HUP;
        entry.revents = match thread.file(entry.fd) {
            _ if entry.fd < 0 => 0,
            Err(_) => libc::POLLNVAL,
            Ok(file) => {
                if let Some((queue, waker)) = file.stream().and_then(Stream::wait_queue).zip(waker) {
                    // Files announce only the events themselves, and not their aliases.
                    queue.sleep(wanted | wanted >> 6 & (IN | OUT), waker);
                }
                (with_aliases(file.events()) & wanted) as i16
            }
        };
    }
    polled.iter().filter(|entry| entry.revents != 0).count()
}

pub(super) async fn poll(thread: &Thread, address: usize, count: usize, timeout: Timeout, mask: usize) -> Result {
    require(count <= thread.process.limits.max_descriptors(), EINVAL)?;
    let places = (0..count).map(|index| address.wrapping_add(index * size_of::<pollfd>()));
    let mut polled = places.clone().map(|place| Ok(thread.memory.read(place)?)).collect::<Result<Vec<pollfd>>>()?;
    let ready = until_any_of(thread, &mut polled, timeout, mask).await?;
    places.zip(polled).try_for_each(|(place, entry)| thread.memory.write(place, entry))?;
    Ok(ready)
}

/// `sets` point to the bits of the descriptors to read, to write, and with urgent data, of which there is none.
pub(super) async fn select(thread: &Thread, count: i32, sets: [usize; 3], timeout: Timeout, mask: usize) -> Result {
    let count = usize::try_from(count).map_err(|_| EINVAL)?.min(thread.process.limits.max_descriptors());
    // For each set: the event that is waited for, and those that count as ready.
    let kinds = [(IN, IN | HUP | ERR), (OUT, OUT | ERR), (0, 0)];
    let (len, mut polled) = (count.div_ceil(64) * 8, Vec::new());
    for (set, (wanted, _)) in sets.into_iter().zip(kinds).filter(|(set, _)| *set != 0) {
        let mut bits = Vec::new();
        thread.memory.read_bytes(set, len, &mut bits)?;
        for number in (0..count).filter(|number| bits[number / 8] >> (number % 8) & 1 == 1) {
            // Linux asks each file for its events, whatever the set, and an epoll instance then tidies its list.
            thread.file(number as i32)?.events();
            if wanted != 0 {
                polled.push(pollfd { fd: number as i32, events: wanted as i16, revents: 0 });
            }
        }
    }
    // The argument of `pselect6` points to the address of the mask.
    let mask = if mask == 0 { 0 } else { thread.memory.read(mask)? };
    until_any_of(thread, &mut polled, timeout, mask).await?;
    let mut ready = 0;
    for (set, (wanted, counted)) in sets.into_iter().zip(kinds).filter(|(set, _)| *set != 0) {
        let mut bits = vec![0u8; len];
        for entry in polled.iter().filter(|entry| entry.events == wanted as i16 && entry.revents & counted as i16 != 0)
        {
            bits[entry.fd as usize / 8] |= 1 << (entry.fd % 8);
            ready += 1;
        }
        thread.memory.write_bytes(set, &bits)?;
    }
    Ok(ready)
}

pub(super) fn epoll_create(thread: &Thread, flags: i32) -> Result {
    require(flags & !libc::O_CLOEXEC == 0, EINVAL)?;
    thread.process.install(Object::stream(Rc::<Epoll>::default()), flags | libc::O_RDWR)
}

pub(super) fn epoll_ctl(thread: &Thread, instance: i32, operation: i32, number: i32, address: usize) -> Result {
    // The checks are in the order of Linux, which decides the error of a call that has several.
    let event: Option<epoll_event> = (operation != EPOLL_CTL_DEL).then(|| thread.memory.read(address)).transpose()?;
    let (instance, file) = (thread.file(instance)?, thread.file(number)?);
    require(file.stream().is_some_and(|stream| stream.file_type() != libc::S_IFCHR), EPERM)?;
    require(!Rc::ptr_eq(&instance, &file), EINVAL)?;
    let epoll: &Rc<Epoll> = instance.downcast().ok_or(EINVAL)?;
    match (operation, event) {
        (EPOLL_CTL_ADD, Some(event)) => epoll.add(number, &file, event)?,
        (EPOLL_CTL_MOD, Some(event)) => epoll.modify(number, &file, event)?,
        (EPOLL_CTL_DEL, _) => epoll.delete(number, &file)?,
        _ => return Err(EINVAL),
    }
    Ok(0)
}

pub(super) async fn epoll_wait(
    thread: &Thread,
    instance: i32,
    address: usize,
    most: i32,
    timeout: Timeout,
    mask: usize,
) -> Result {
    require(most > 0, EINVAL)?;
    let instance = thread.file(instance)?;
    let epoll: &Rc<Epoll> = instance.downcast().ok_or(EINVAL)?;
    let mut attempt = |waker: Option<&Waker>| {
        let count = epoll.report(thread.memory, address, most as usize)?;
        if let Some(waker) = waker
            && count == 0
        {
            epoll.queue.sleep(IN, waker);
        }
        Ok(count)
    };
    until_any(thread, timeout, mask, &mut attempt).await
}
