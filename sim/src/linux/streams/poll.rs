//! poll(2) and select(2), and the wait that they share with epoll.

use std::task::Waker;
use std::time::Duration;

use libc::pollfd;

use super::Stream;
use crate::api::time;
use crate::base::wait_queue::{ERR, Events, HUP, IN, OUT};
use crate::linux::errno::*;
use crate::linux::process::time::{timespec, timeval};
use crate::linux::{Result, Thread, require};

/// The timeout of a call. A negative number and a null pointer stand for none.
#[derive(Clone, Copy)]
pub(crate) enum Timeout {
    Millis(i32),
    Timespec(usize),
    Timeval(usize),
}

/// Adds `POLLRDNORM` to `POLLIN`, and `POLLWRNORM` to `POLLOUT`.
pub(super) fn with_aliases(events: Events) -> Events {
    events | (events & (IN | OUT)) << 6
}

impl Thread {
    /// Repeats an attempt until it counts something, or the time is up. An attempt that gets a waker and counts nothing
    /// registers the waker. `mask` may point to the signals that are blocked meanwhile.
    pub(super) async fn until_any(
        &self,
        timeout: Timeout,
        mask: usize,
        attempt: &mut dyn FnMut(Option<&Waker>) -> Result,
    ) -> Result {
        let span = match timeout {
            Timeout::Millis(millis) => u64::try_from(millis).ok().map(Duration::from_millis),
            Timeout::Timespec(0) | Timeout::Timeval(0) => None,
            Timeout::Timespec(address) => Some(self.duration(address)?),
            Timeout::Timeval(address) => Some(self.duration_of_timeval(address)?),
        };
        if span == Some(Duration::ZERO) {
            return attempt(None);
        }
        self.block_during_call(mask)?;
        let deadline = span.map(|span| self.after(span));
        let result = self.wait(deadline, &mut |waker| Some(attempt(Some(waker))).filter(|count| *count != Ok(0))).await;
        result.map(Option::unwrap_or_default).map_err(|error| if error == ERESTARTSYS { EINTR } else { error })
    }

    /// As [`Thread::until_any`]; then it stores what is left of the timeout, as Linux does.
    async fn until_any_of(&self, polled: &mut [pollfd], timeout: Timeout, mask: usize) -> Result {
        let began = time::now();
        let count = self.until_any(timeout, mask, &mut |waker| Ok(self.look_at(polled, waker))).await;
        let left = |span: Duration| span.saturating_sub(began.elapsed());
        match timeout {
            Timeout::Timespec(at @ 1..) => self.put(at, timespec(left(self.duration(at)?)))?,
            Timeout::Timeval(at @ 1..) => self.put(at, timeval(left(self.duration_of_timeval(at)?)))?,
            _ => 0,
        };
        count
    }

    /// Sets the `revents`, and returns how many are not empty.
    fn look_at(&self, polled: &mut [pollfd], waker: Option<&Waker>) -> usize {
        for entry in polled.iter_mut() {
            let wanted = Events::from(entry.events as u16) | ERR | HUP;
            entry.revents = match self.file(entry.fd) {
                _ if entry.fd < 0 => 0,
                Err(_) => libc::POLLNVAL,
                Ok(file) => {
                    if let Some((queue, waker)) = file.stream().and_then(Stream::wait_queue).zip(waker) {
                        queue.sleep(wanted | wanted >> 6 & (IN | OUT), waker);
                    }
                    (with_aliases(file.events()) & wanted) as i16
                }
            };
        }
        polled.iter().filter(|entry| entry.revents != 0).count()
    }

    pub(crate) async fn poll(&self, address: usize, count: usize, timeout: Timeout, mask: usize) -> Result {
        require(count <= self.max_descriptors(), EINVAL)?;
        let places = (0..count).map(|index| address.wrapping_add(index * size_of::<pollfd>()));
        let mut polled = places.clone().map(|place| Ok(self.memory.read(place)?)).collect::<Result<Vec<pollfd>>>()?;
        let ready = self.until_any_of(&mut polled, timeout, mask).await?;
        places.zip(polled).try_for_each(|(place, entry)| self.memory.write(place, entry))?;
        Ok(ready)
    }

    /// `sets` point to the bits of the descriptors to read, to write, and with urgent data, of which there is none.
    pub(crate) async fn select(&self, count: i32, sets: [usize; 3], timeout: Timeout, mask: usize) -> Result {
        let count = usize::try_from(count).map_err(|_| EINVAL)?.min(self.max_descriptors());
        let kinds = [(IN, IN | HUP | ERR), (OUT, OUT | ERR), (0, 0)];
        let (len, mut polled) = (count.div_ceil(64) * 8, Vec::new());
        for (set, (wanted, _)) in sets.into_iter().zip(kinds).filter(|(set, _)| *set != 0) {
            let mut bits = Vec::new();
            self.memory.read_bytes(set, len, &mut bits)?;
            for number in (0..count).filter(|number| bits[number / 8] >> (number % 8) & 1 == 1) {
                // Linux asks each file for its events, whatever the set, and an epoll instance then tidies its list.
                self.file(number as i32)?.events();
                polled.extend((wanted != 0).then_some(pollfd { fd: number as i32, events: wanted as i16, revents: 0 }));
            }
        }
        let mask = if mask == 0 { 0 } else { self.memory.read(mask)? };
        self.until_any_of(&mut polled, timeout, mask).await?;
        let mut ready = 0;
        for (set, (wanted, counted)) in sets.into_iter().zip(kinds).filter(|(set, _)| *set != 0) {
            let mut bits = vec![0u8; len];
            for entry in
                polled.iter().filter(|entry| entry.events == wanted as i16 && entry.revents & counted as i16 != 0)
            {
                bits[entry.fd as usize / 8] |= 1 << (entry.fd % 8);
                ready += 1;
            }
            self.memory.write_bytes(set, &bits)?;
        }
        Ok(ready)
    }
}
