//! Character devices, and the standard output and error of a program.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::iter::{empty, repeat_n};
use std::net::SocketAddrV4;
use std::rc::Rc;

use super::{Stream, announce, received};
use crate::api::net::socket::Received;
use crate::base::wait_queue::{Events, IN, OUT, WaitQueue};
use crate::linux::{Result, Thread};
use crate::trace::digest::{Tag, hash_bytes};
use crate::trace::{self, Kind, Payload};
use crate::world;

/// The most that one read of a device returns.
const MAX_READ: usize = 32 << 20;

#[derive(Clone, Copy)]
pub(crate) enum Device {
    Null,
    Zero,
    Random,
    /// The file of Antithesis' SDK.
    Assertions,
}

impl Stream for Device {
    fn read(&self, thread: &Thread, limit: usize, _: bool, into: &mut Vec<u8>) -> Result<Received> {
        match self {
            Device::Null | Device::Assertions => received(empty(), into),
            Device::Zero => received(repeat_n(0, limit.min(MAX_READ)), into),
            Device::Random => received(thread.random_bytes().take(limit.min(MAX_READ)), into),
        }
    }

    fn write(&self, thread: &Thread, bytes: &[u8], _: Option<SocketAddrV4>) -> Result {
        if let Device::Assertions = self {
            thread.write_assertions(bytes);
        }
        Ok(bytes.len())
    }

    fn file_type(&self) -> u32 {
        libc::S_IFCHR
    }
}

/// The number of lines that a failure shows.
const TAIL: usize = 12;

/// Output without a line break is cut into lines of this many bytes.
const MAX_LINE: usize = 16 << 20;

/// Gets a line, and whether it is of standard error.
pub(crate) type Watcher = Rc<dyn Fn(&str, bool)>;

/// The lines that a process has printed.
#[derive(Default)]
pub(crate) struct Console {
    /// The last lines of both streams.
    pub tail: RefCell<VecDeque<String>>,
    /// The unread lines of standard output, if they have a reader.
    pub unread: Option<RefCell<VecDeque<String>>>,
    /// Whether those are messages, which the trace shows when they are sent.
    has_messages: bool,
    /// Announces a line, and the end of the process.
    pub changed: WaitQueue,
    pub watcher: RefCell<Option<Watcher>>,
    /// The beginning of the next line of each stream.
    partial: RefCell<[Vec<u8>; 2]>,
}

impl Console {
    pub(crate) fn new(has_reader: bool, is_server: bool) -> Console {
        Console {
            unread: has_reader.then(RefCell::default),
            has_messages: has_reader && is_server,
            ..Console::default()
        }
    }

    fn print(&self, is_error: bool, bytes: &[u8]) {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            // Not borrowed during the line: its watcher may trigger a fault that ends the process.
            let mut partial = std::mem::take(&mut self.partial.borrow_mut()[usize::from(is_error)]);
            partial.extend(part);
            if part.ends_with(b"\n") || partial.len() >= MAX_LINE {
                self.line(is_error, &mut partial);
            }
            self.partial.borrow_mut()[usize::from(is_error)] = partial;
        }
    }

    /// Whether a log ends in the middle of a line.
    pub(crate) fn has_partial_line(&self) -> bool {
        !self.has_messages && self.partial.borrow().iter().any(|line| !line.is_empty())
    }

    /// Ends the lines that have no line break yet.
    pub(crate) fn flush(&self) {
        let partial = [false, true].into_iter().zip(self.partial.take());
        partial.filter(|(_, line)| !line.is_empty()).for_each(|(is_error, mut line)| self.line(is_error, &mut line));
    }

    fn line(&self, is_error: bool, bytes: &mut Vec<u8>) {
        let line = bytes.strip_suffix(b"\n").unwrap_or(bytes);
        // The strict conversion is several times as fast.
        let line = str::from_utf8(line).map_or_else(|_| String::from_utf8_lossy(line), Cow::Borrowed);
        world::with(|world| {
            let (node, stream) = (world.kernel.here(), if is_error { "stderr" } else { "stdout" });
            world.kernel.hash(Tag::Output, u64::from(node.0), hash_bytes(bytes));
            if is_error || !self.has_messages {
                world.record_with(node, Kind::Log, |_| {
                    let line = printable(&line).to_string();
                    let text = format!("{stream}: {line}");
                    let stream = if is_error { trace::Stream::Stderr } else { trace::Stream::Stdout };
                    (text, Payload::Output { stream, line })
                });
            }
        });
        if let Some(unread) = self.unread.as_ref().filter(|_| !is_error) {
            unread.borrow_mut().push_back(line.to_string());
            announce(&self.changed, IN);
        }
        let mut tail = self.tail.borrow_mut();
        let mut kept = if tail.len() == TAIL { tail.pop_front().unwrap_or_default() } else { String::new() };
        (*line).clone_into(&mut kept);
        tail.push_back(kept);
        drop(tail);
        self.tell_watcher(&line, is_error);
        bytes.clear();
    }

    pub(crate) fn tell_watcher(&self, line: &str, is_error: bool) {
        let watcher = self.watcher.borrow().clone();
        watcher.inspect(|watcher| watcher(&printable(line), is_error));
    }
}

/// A line without its colours and other control characters.
pub(crate) fn printable(line: &str) -> String {
    let mut parts = line.split("\x1b[");
    let first = parts.next().unwrap_or_default();
    let rest = parts.map(|part| part.split_once(|c: char| c.is_ascii_alphabetic()).map_or("", |(_, text)| text));
    first.chars().chain(rest.flat_map(str::chars)).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// Standard output or standard error: a pipe or a terminal whose reader never falls behind.
pub(crate) struct Output {
    pub console: Rc<Console>,
    pub is_error: bool,
    pub is_terminal: bool,
}

impl Stream for Output {
    fn write(&self, thread: &Thread, bytes: &[u8], _: Option<SocketAddrV4>) -> Result {
        let print = || self.console.print(self.is_error, bytes);
        // No panic is reported among messages.
        if self.console.has_messages && !self.is_error {
            print()
        } else {
            thread.print(bytes, print)
        }
        Ok(bytes.len())
    }

    fn events(&self) -> Events {
        OUT
    }

    fn file_type(&self) -> u32 {
        if self.is_terminal { libc::S_IFCHR } else { libc::S_IFIFO }
    }

    fn is_terminal(&self) -> bool {
        self.is_terminal
    }
}
