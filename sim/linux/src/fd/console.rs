//! The standard output and the standard error of a program, which the simulator reads line by line.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use seedbed_core::base::wait_queue::{Events, IN, OUT, WaitQueue};
use seedbed_core::trace::digest::{Tag, hash_bytes};
use seedbed_core::trace::{Kind, OutputStream, Payload};
use seedbed_core::world;

use super::stream::{CallingThread, Pollable, Stream, StreamKind, announce};
use super::terminal::Terminal;
use crate::abi::Result;
use crate::host::declined;

/// The number of last lines of output that the report of a failure shows.
const TAIL: usize = 12;

/// The most frames of a stack trace that are kept after they have dropped out of the tail.
const MAX_DROPPED_FRAMES: usize = 32;

/// Output without a line break is cut into lines of this many bytes.
const MAX_LINE: usize = 16 << 20;

/// A function that sees each line of output.
pub(crate) type Watcher = Rc<dyn Fn(&str, OutputStream)>;

/// What the standard output of a program is used for.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum StdoutUse {
    /// It is a log, which only the trace and the watcher see.
    #[default]
    Log,
    /// The workload reads the lines too.
    Results,
    /// The lines are the messages of a server. The trace shows them when they are sent, and not as output.
    Messages,
}

/// The lines that the processes of a program have printed.
#[derive(Default)]
pub(crate) struct Console {
    stdout_use: StdoutUse,
    /// The last lines of both streams.
    pub tail: RefCell<VecDeque<String>>,
    /// The last unindented line that has dropped out of the tail. A long stack trace pushes its own message out of the
    /// tail, and this field keeps that message.
    pub heading: RefCell<String>,
    /// The first indented lines that have dropped out after the heading. In Java, these are the innermost frames.
    pub dropped_frames: RefCell<Vec<String>>,
    /// The unread lines of standard output. It is empty if that is a log.
    pub unread: RefCell<VecDeque<String>>,
    /// Announces a line, the end of a process, and the closing of a stream.
    pub changed: WaitQueue,
    pub watcher: RefCell<Option<Watcher>>,
    pub terminal: Terminal,
    /// The incomplete last line of each stream.
    partial_stdout: RefCell<Vec<u8>>,
    partial_stderr: RefCell<Vec<u8>>,
}

impl Console {
    pub(crate) fn new(stdout_use: StdoutUse) -> Console {
        Console { stdout_use, ..Console::default() }
    }

    fn has_messages(&self, stream: OutputStream) -> bool {
        stream == OutputStream::Stdout && self.stdout_use == StdoutUse::Messages
    }

    fn print(&self, stream: OutputStream, bytes: &[u8]) {
        let partial = match stream {
            OutputStream::Stdout => &self.partial_stdout,
            OutputStream::Stderr => &self.partial_stderr,
        };
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            // The buffer is taken out instead of borrowed, because the watcher of a line may trigger a fault that ends
            // the process.
            let mut line = partial.take();
            line.extend(part);
            if part.ends_with(b"\n") || line.len() >= MAX_LINE {
                self.take_line(stream, &line);
                line.clear();
            }
            partial.replace(line);
        }
    }

    /// Whether either stream ends in the middle of a line. Always false if the output consists of messages.
    pub(crate) fn has_partial_line(&self) -> bool {
        let is_complete = self.partial_stdout.borrow().is_empty() && self.partial_stderr.borrow().is_empty();
        self.stdout_use != StdoutUse::Messages && !is_complete
    }

    /// Treats the incomplete last line of each stream as a complete line.
    pub(crate) fn flush(&self) {
        let partial =
            [(OutputStream::Stdout, self.partial_stdout.take()), (OutputStream::Stderr, self.partial_stderr.take())];
        for (stream, line) in partial {
            if !line.is_empty() {
                self.take_line(stream, &line);
            }
        }
    }

    /// Passes a line to the digest, the trace, the reader, the tail and the watcher.
    fn take_line(&self, stream: OutputStream, bytes: &[u8]) {
        let line = bytes.strip_suffix(b"\n").unwrap_or(bytes);
        // The strict conversion is several times as fast as the lossy one, so it is tried first.
        let line = str::from_utf8(line).map_or_else(|_| String::from_utf8_lossy(line), Cow::Borrowed);

        world::with(|world| {
            let node = world.kernel.here();
            world.kernel.hash(Tag::Output, u64::from(node.0), hash_bytes(bytes));
            if !self.has_messages(stream) {
                world.record_with(node, Kind::Log, |_| {
                    let line = printable(&line);
                    let name = if stream == OutputStream::Stderr { "stderr" } else { "stdout" };
                    (format!("{name}: {line}"), Payload::Output { stream, line })
                });
            }
        });

        if stream == OutputStream::Stdout && self.stdout_use != StdoutUse::Log {
            self.unread.borrow_mut().push_back(line.to_string());
            announce(&self.changed, IN);
        }
        declined::note_hint(&line);
        self.add_to_tail(&line);
        self.tell_watcher(&line, stream);
    }

    fn add_to_tail(&self, line: &str) {
        let mut tail = self.tail.borrow_mut();
        // The new line reuses the allocation of the line that it displaces, or that of the old heading.
        let mut kept = if tail.len() == TAIL { tail.pop_front().unwrap_or_default() } else { String::new() };
        let mut dropped_frames = self.dropped_frames.borrow_mut();
        if kept.starts_with(|c: char| !c.is_whitespace()) {
            std::mem::swap(&mut kept, &mut self.heading.borrow_mut());
            dropped_frames.clear();
        } else if !kept.is_empty() && dropped_frames.len() < MAX_DROPPED_FRAMES {
            dropped_frames.push(std::mem::take(&mut kept));
        }
        line.clone_into(&mut kept);
        tail.push_back(kept);
    }

    /// Whether the tail begins in the middle of a stack trace.
    pub(crate) fn tail_continues_trace(&self) -> bool {
        self.tail.borrow().front().is_some_and(|first| first.starts_with(char::is_whitespace))
    }

    pub(crate) fn tell_watcher(&self, line: &str, stream: OutputStream) {
        let watcher = self.watcher.borrow().clone();
        if let Some(watcher) = watcher {
            watcher(&printable(line), stream);
        }
    }
}

/// A line without its colours and other control characters.
pub(crate) fn printable(line: &str) -> String {
    let mut parts = line.split("\x1b[");
    let first = parts.next().unwrap_or_default();
    // An escape sequence begins with `ESC [`, and is taken to end at the first letter.
    let rest = parts.map(|part| part.split_once(|c: char| c.is_ascii_alphabetic()).map_or("", |(_, text)| text));
    first.chars().chain(rest.flat_map(str::chars)).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// Standard output or standard error: a pipe or a terminal whose reader never falls behind.
#[derive(Clone)]
pub(crate) struct Output {
    pub console: Rc<Console>,
    pub stream: OutputStream,
    pub is_terminal: bool,
}

impl Drop for Output {
    fn drop(&mut self) {
        announce(&self.console.changed, IN);
    }
}

impl Pollable for Output {
    fn events(&self) -> Events {
        OUT
    }
}

impl Stream for Output {
    fn kind(&self) -> StreamKind {
        if self.is_terminal { StreamKind::Terminal } else { StreamKind::Pipe }
    }

    fn write(&self, thread: &dyn CallingThread, bytes: &[u8]) -> Result {
        let print = || self.console.print(self.stream, bytes);
        // The monitor searches logs for reports of panics, but not the messages of a server.
        if self.console.has_messages(self.stream) {
            print()
        } else {
            thread.print(bytes, &print)
        }
        Ok(bytes.len())
    }
}
