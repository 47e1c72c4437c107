//! Descriptors without an offset, whose readiness can be waited for.
//!
//! | file | contents |
//! |---|---|
//! | `sockets` | the calls on sockets; the protocols are [`crate::net`]'s |
//! | `pipes` | pipes and socket pairs |
//! | `counters` | eventfd and timerfd |
//! | `devices` | `/dev/null` and its like, and the output of a program |
//! | `terminal` | the settings of an output that is a terminal |
//! | `epoll`, `poll` | waiting for several of them |

mod counters;
pub(super) mod devices;
mod epoll;
pub(super) mod pipes;
pub(super) mod poll;
pub(super) mod sockets;
mod terminal;

use std::any::Any;
use std::net::SocketAddrV4;
use std::task::Waker;

use super::descriptors::OpenFile;
use super::errno::{EINVAL, ENOTTY};
use super::{Result, Thread};
use crate::api::net::socket::Received;
use crate::base::wait_queue::{Events, IN, OUT, WaitQueue};

/// What Linux calls the file operations. No method blocks: it gives `EAGAIN` instead.
pub(crate) trait Stream: Any {
    /// Appends up to `limit` bytes. With `peek` they stay in the stream.
    fn read(&self, _: &Thread, _limit: usize, _peek: bool, _into: &mut Vec<u8>) -> Result<Received> {
        Err(EINVAL)
    }

    /// Takes some of the bytes, and returns their number.
    fn write(&self, _: &Thread, _bytes: &[u8], _to: Option<SocketAddrV4>) -> Result {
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

    /// Whether it answers the requests of [`terminal`].
    fn is_terminal(&self) -> bool {
        false
    }
}

impl OpenFile {
    /// Files and directories are always ready.
    fn events(&self) -> Events {
        self.stream().map_or(IN | OUT, Stream::events)
    }
}

/// The result of a read that has appended all that it took.
fn received(bytes: impl IntoIterator<Item = u8>, into: &mut Vec<u8>) -> Result<Received> {
    let before = into.len();
    into.extend(bytes);
    Ok(Received { from: None, len: into.len() - before })
}

/// Wakes those who wait for these events. The world must be released.
pub(super) fn announce(queue: &WaitQueue, events: Events) {
    queue.wake(events, &mut Waker::wake);
}
