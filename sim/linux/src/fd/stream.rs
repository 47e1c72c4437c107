//! Files without an offset, whose readiness can be waited for.

use std::any::Any;
use std::net::SocketAddrV4;
use std::task::Waker;

use seedbed_core::api::net::socket::Received;
use seedbed_core::base::wait_queue::{Events, IN, OUT, WaitQueue};

use crate::abi::Result;
use crate::abi::errno::{EINVAL, ENOTTY};

/// What some devices need from the thread that reads or writes them.
pub(crate) trait CallingThread {
    /// Appends bytes of the thread's random stream.
    fn append_random(&self, len: usize, into: &mut Vec<u8>);

    /// Takes bytes that the thread has written to the file of assertions.
    fn write_assertions(&self, bytes: &[u8]);

    /// Looks for the report of a panic in the thread's output, and calls `print` before it reports one.
    fn print(&self, bytes: &[u8], print: &dyn Fn());
}

/// What Linux calls the file operations. No method blocks: it gives `EAGAIN` instead.
pub(crate) trait Stream: Any {
    /// Appends up to `limit` bytes. With `peek` they stay in the stream.
    fn read(&self, _: &dyn CallingThread, _limit: usize, _peek: bool, _into: &mut Vec<u8>) -> Result<Received> {
        Err(EINVAL)
    }

    /// Takes some of the bytes, and returns their number.
    fn write(&self, _: &dyn CallingThread, _bytes: &[u8], _to: Option<SocketAddrV4>) -> Result {
        Err(EINVAL)
    }

    /// The events that hold now.
    fn events(&self) -> Events {
        IN | OUT
    }

    /// Where changes of the events are announced; `None` if they never change.
    fn wait_queue(&self) -> Option<&WaitQueue> {
        None
    }

    /// The answer to `FIONREAD`.
    fn readable_bytes(&self) -> Result {
        Err(ENOTTY)
    }

    /// The bits of `S_IFMT`.
    fn file_type(&self) -> u32 {
        0
    }

    /// Whether it answers the requests of ioctl_tty(2).
    fn is_terminal(&self) -> bool {
        false
    }
}

/// The result of a read that has appended all that it took.
pub(super) fn received(bytes: impl IntoIterator<Item = u8>, into: &mut Vec<u8>) -> Result<Received> {
    let before = into.len();
    into.extend(bytes);
    Ok(Received { from: None, len: into.len() - before })
}

/// Wakes those who wait for these events. The world must be released.
pub(crate) fn announce(queue: &WaitQueue, events: Events) {
    queue.wake(events, &mut Waker::wake);
}

/// Adds `POLLRDNORM` to `POLLIN`, and `POLLWRNORM` to `POLLOUT`.
pub(crate) fn with_aliases(events: Events) -> Events {
    events | (events & (IN | OUT)) << 6
}
