//! The standard streams of a command that the user runs on a node, as with `docker exec`.
//!
//! Output goes directly to the user's real streams. Input is fetched from the user by `exec::attach`, and is kept here
//! until the command reads it.

use std::cell::RefCell;
use std::rc::Rc;

use seedbed_core::base::wait_queue::{Events, IN, OUT, WaitQueue};
use seedbed_core::programs::UserStreams;
use seedbed_core::world::Passthrough;

use super::stream::{CallingThread, Pollable, Stream, StreamKind, announce, when};
use crate::abi::Result;
use crate::abi::errno::{EAGAIN, EPIPE};

/// The input that the command has not read yet.
#[derive(Default)]
enum Input {
    /// A read must wait for the user.
    #[default]
    Awaited,
    Bytes(Vec<u8>),
    /// The next read returns no bytes. As on a terminal, further input may follow.
    EndOfFile,
}

/// The connection to the user, which standard input, output and error share.
pub(crate) struct Attachment {
    user: Rc<dyn UserStreams>,
    input: RefCell<Input>,
    /// The threads that wait for input.
    pub readers: WaitQueue,
}

impl Attachment {
    pub(crate) fn new(user: Rc<dyn UserStreams>) -> Rc<Attachment> {
        Rc::new(Attachment { user, input: RefCell::default(), readers: WaitQueue::default() })
    }

    /// Uses the real streams. The whole simulation waits meanwhile.
    pub(crate) fn with_user<R>(&self, call: impl FnOnce(&dyn UserStreams) -> R) -> R {
        let _passthrough = Passthrough::begin();
        call(&*self.user)
    }

    pub(crate) fn has_input(&self) -> bool {
        !matches!(*self.input.borrow(), Input::Awaited)
    }

    /// Makes input from the user available for reading. As with read(2), no bytes mean the end of the file.
    pub(crate) fn provide(&self, bytes: Vec<u8>) {
        self.input.replace(if bytes.is_empty() { Input::EndOfFile } else { Input::Bytes(bytes) });
        announce(&self.readers, IN);
    }
}

/// Standard input, output or error of the command.
#[derive(Clone)]
pub(crate) struct Attached {
    pub attachment: Rc<Attachment>,
    /// The descriptor of the real stream: 0, 1 or 2.
    pub number: usize,
    pub is_terminal: bool,
}

impl Pollable for Attached {
    fn events(&self) -> Events {
        OUT | when(self.attachment.has_input(), IN)
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        // A terminal can be read through any of its descriptors.
        let is_readable = self.number == 0 || self.is_terminal;
        is_readable.then_some(&self.attachment.readers)
    }

    fn readable_bytes(&self) -> Result {
        match &*self.attachment.input.borrow() {
            Input::Bytes(bytes) => Ok(bytes.len()),
            Input::Awaited | Input::EndOfFile => Ok(0),
        }
    }
}

impl Stream for Attached {
    fn kind(&self) -> StreamKind {
        if self.is_terminal { StreamKind::Terminal } else { StreamKind::Pipe }
    }

    fn read(&self, _: &dyn CallingThread, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        let mut input = match self.attachment.input.take() {
            Input::Awaited => return Err(EAGAIN),
            Input::EndOfFile => return Ok(()),
            Input::Bytes(bytes) => bytes,
        };
        into.extend(input.drain(..limit.min(input.len())));
        if !input.is_empty() {
            self.attachment.input.replace(Input::Bytes(input));
        }
        Ok(())
    }

    fn write(&self, _: &dyn CallingThread, bytes: &[u8]) -> Result {
        self.attachment.with_user(|user| user.write(self.number, bytes)).map_err(|_| EPIPE)?;
        Ok(bytes.len())
    }
}
