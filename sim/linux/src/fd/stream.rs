//! The traits of open files that have no offset and can be polled, such as pipes, devices and eventfds. This crate
//! calls them streams.

use std::any::Any;
use std::task::Waker;

use seedbed_core::base::wait_queue::{Events, IN, OUT, WaitQueue};

use crate::abi::Result;
use crate::abi::errno::{EINVAL, ENOTTY};

/// What some devices need from the thread that reads or writes them.
pub(crate) trait CallingThread {
    /// The thread's id on its node.
    fn id(&self) -> i32;

    /// Appends bytes of the thread's random stream.
    fn append_random(&self, len: usize, into: &mut Vec<u8>);

    /// Takes bytes that the thread has written to the file of assertions.
    fn write_assertions(&self, bytes: &[u8]);

    /// Passes the thread's output to the monitor, which looks for the report of a panic. The monitor calls `print` to
    /// emit the bytes before it reports a failure.
    fn print(&self, bytes: &[u8], print: &dyn Fn());
}

/// What streams and [sockets](super::socket::Socket) have in common.
pub(crate) trait Pollable: Any {
    /// The events that hold now.
    fn events(&self) -> Events {
        IN | OUT
    }

    /// The events for which waiters must have been woken by now, for the invariants. Unlike [`Pollable::events`], it
    /// reads no clock, and does not depend on the calling thread.
    fn announced_events(&self) -> Events {
        self.events()
    }

    /// Panics if the state of the file is inconsistent.
    fn assert_invariants(&self) {}

    /// Where changes of the events are announced; `None` if they never change.
    fn wait_queue(&self) -> Option<&WaitQueue> {
        None
    }

    /// The answer to `FIONREAD`.
    fn readable_bytes(&self) -> Result {
        Err(ENOTTY)
    }
}

/// The type of a stream, which determines how stat(2) and `/proc/self/fd` show it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StreamKind {
    Pipe,
    Terminal,
    /// A character device, with its major and its minor number.
    Device(u8, u8),
    /// An anonymous inode, with the name that `/proc/self/fd` shows.
    Anonymous(&'static str),
}

/// The operations of a stream: Linux's `struct file_operations`. A method that would block fails with `EAGAIN` instead.
pub(crate) trait Stream: Pollable {
    fn kind(&self) -> StreamKind;

    /// Appends up to `limit` bytes. At the end of the stream it appends none.
    fn read(&self, _: &dyn CallingThread, _limit: usize, _into: &mut Vec<u8>) -> Result<()> {
        Err(EINVAL)
    }

    /// Takes some of the bytes, and returns their number.
    fn write(&self, _: &dyn CallingThread, _bytes: &[u8]) -> Result {
        Err(EINVAL)
    }
}

/// Wakes the threads and the epoll instances that wait for these events. The caller must not be inside `world::with`.
pub(crate) fn announce(queue: &WaitQueue, events: Events) {
    queue.wake(events, &mut Waker::wake);
}

/// The events if a condition holds, and otherwise none.
#[inline]
pub(crate) fn when(holds: bool, events: Events) -> Events {
    if holds { events } else { 0 }
}

/// `POLLRDNORM` and `POLLWRNORM` are `POLLIN` and `POLLOUT`, shifted left by this many bits.
pub(crate) const ALIAS_SHIFT: u32 = 6;

/// Adds `POLLRDNORM` to `POLLIN`, and `POLLWRNORM` to `POLLOUT`.
pub(crate) fn with_aliases(events: Events) -> Events {
    events | ((events & (IN | OUT)) << ALIAS_SHIFT)
}
