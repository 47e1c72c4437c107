//! `/dev/seedbed`, through which a program sends requests to the system that has started it.
//!
//! Each line that the program writes is a request. The replies can be read from the same open file.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use seedbed_core::base::wait_queue::{Events, IN, OUT, WaitQueue};

use super::device::Device;
use super::stream::{CallingThread, Pollable, Stream, StreamKind, announce, when};
use crate::abi::errno::{EAGAIN, ENOENT};
use crate::abi::{Result, require};

/// The path of the device, without its leading `/`. No listing shows it.
pub(crate) const PATH: &str = "dev/seedbed";

type Handler = Rc<dyn Fn(&str, i32, &Replies)>;

seedbed_core::node_local! {
    static HANDLER: RefCell<Option<Handler>> = RefCell::new(None);
}

/// Creates the device on the running node, where it exists until the node goes down. `handler` is called with each
/// request and the id of the thread that has written it, within that system call.
pub fn handle_requests(handler: impl Fn(&str, i32, &Replies) + 'static) {
    HANDLER.with(|slot| slot.replace(Some(Rc::new(handler))));
}

/// Whether the running node has the device.
pub(crate) fn exists() -> bool {
    HANDLER.with(|slot| slot.borrow().is_some())
}

/// Sends replies to the open file through which a request has arrived.
#[derive(Clone, Default)]
pub struct Replies {
    unread: Rc<Unread>,
}

/// The replies that the program has not read yet, and the threads that wait for them.
#[derive(Default)]
struct Unread {
    bytes: RefCell<VecDeque<u8>>,
    queue: WaitQueue,
}

impl Replies {
    /// Makes a line available for reading.
    pub fn send(&self, line: &str) {
        self.unread.bytes.borrow_mut().extend(line.bytes().chain(*b"\n"));
        announce(&self.unread.queue, IN);
    }
}

/// An open file of the device.
pub(crate) struct Control {
    handler: Handler,
    /// The start of a request whose line break has not been written yet.
    unfinished: RefCell<Vec<u8>>,
    replies: Replies,
}

impl Control {
    pub(crate) fn open() -> Result<Control> {
        let handler = HANDLER.with(|slot| slot.borrow().clone()).ok_or(ENOENT)?;
        Ok(Control { handler, unfinished: RefCell::default(), replies: Replies::default() })
    }
}

impl Stream for Control {
    fn kind(&self) -> StreamKind {
        Device::Control.kind()
    }

    fn read(&self, _: &dyn CallingThread, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        let mut unread = self.replies.unread.bytes.borrow_mut();
        require(!unread.is_empty(), EAGAIN)?;
        let len = limit.min(unread.len());
        into.extend(unread.drain(..len));
        Ok(())
    }

    fn write(&self, thread: &dyn CallingThread, bytes: &[u8]) -> Result {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.unfinished.borrow_mut().extend(part);
            if part.ends_with(b"\n") {
                let line = self.unfinished.take();
                (self.handler)(&String::from_utf8_lossy(&line), thread.id(), &self.replies);
            }
        }
        Ok(bytes.len())
    }
}

impl Pollable for Control {
    fn events(&self) -> Events {
        OUT | when(!self.replies.unread.bytes.borrow().is_empty(), IN)
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.replies.unread.queue)
    }
}
