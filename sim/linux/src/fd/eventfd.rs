//! eventfd(2): a counter to which writes add, and from which reads take.

use std::cell::Cell;

use seedbed_core::base::wait_queue::{Events, IN, OUT, WaitQueue};

use super::stream::{CallingThread, Pollable, Stream, StreamKind, announce, when};
use crate::abi::errno::*;
use crate::abi::{Result, require};

/// The largest value of the counter.
const MAX_COUNT: u64 = u64::MAX - 1;

pub(crate) struct EventFd {
    count: Cell<u64>,
    is_semaphore: bool,
    queue: WaitQueue,
}

impl EventFd {
    /// A counter with the flags of eventfd(2), of which only `EFD_SEMAPHORE` concerns it.
    pub(crate) fn new(count: u64, flags: i32) -> EventFd {
        EventFd { count: Cell::new(count), is_semaphore: flags & libc::EFD_SEMAPHORE != 0, queue: WaitQueue::default() }
    }
}

impl Stream for EventFd {
    fn kind(&self) -> StreamKind {
        StreamKind::Anonymous("[eventfd]")
    }

    fn read(&self, _: &dyn CallingThread, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        require(limit >= size_of::<u64>(), EINVAL)?;
        require(self.count.get() > 0, EAGAIN)?;
        let taken = if self.is_semaphore { 1 } else { self.count.get() };
        self.count.update(|count| count - taken);
        announce(&self.queue, OUT);
        into.extend(taken.to_ne_bytes());
        Ok(())
    }

    fn write(&self, _: &dyn CallingThread, bytes: &[u8]) -> Result {
        // A write must have exactly 8 bytes, as on Linux 7.3. Older versions accepted a longer one.
        let added = u64::from_ne_bytes(bytes.try_into().map_err(|_| EINVAL)?);
        require(added <= MAX_COUNT, EINVAL)?;
        // A write that would overflow the counter has to wait for a read.
        require(added <= MAX_COUNT - self.count.get(), EAGAIN)?;
        self.count.update(|count| count + added);
        announce(&self.queue, IN);
        Ok(bytes.len())
    }
}

impl Pollable for EventFd {
    fn events(&self) -> Events {
        when(self.count.get() > 0, IN) | when(self.count.get() < MAX_COUNT, OUT)
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }
}
