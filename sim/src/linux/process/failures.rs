//! The failures of a program, with what its threads were doing and what it printed last.

use std::fmt::Write;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use loader::Frame;

use super::panics::Panic;
use super::{End, Process};
use crate::api::node;
use crate::base::failure::short;
use crate::base::{Failure, NodeId, Time};
use crate::linux::streams::devices::printable;
use crate::linux::{Result, Sysno, Thread};
use crate::trace::{Down, Kind, Payload, Preemption};
use crate::world::progress::Busy;
use crate::world::{self, Passthrough, fatal};

/// The most frames of one thread, and the most threads and connections, that a failure shows.
const MAX_FRAMES: usize = 12;
const MAX_LISTED: usize = 16;

/// A bad access this close to the stack pointer is an overflow of the stack.
const NEAR_STACK: usize = 64 << 10;

fn signal_name(signal: i32) -> String {
    let names = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM";
    names.split(' ').nth(signal as usize - 1).map_or_else(|| format!("signal-{signal}"), |name| format!("SIG{name}"))
}

fn is_file_of_std(file: &str) -> bool {
    file.starts_with("/rustc/") || file.contains("/rustlib/") || file.starts_with("library/")
}

/// Whether a frame belongs to the program, and not to std or the C library.
fn is_own(frame: &Frame) -> bool {
    let is_std = |name: &str| {
        ["std::", "core::", "alloc::", "__rust", "__tsan", "atomics::"].iter().any(|start| name.starts_with(start))
    };
    frame.is_in_executable
        && match &frame.site {
            Some((file, _)) => !is_file_of_std(file),
            None => !is_std(frame.function.trim_start_matches('<')) && !["main", "_start"].contains(&&*frame.function),
        }
}

fn shortened(frame: &Frame) -> Frame {
    Frame { site: frame.site.as_ref().map(|(file, line)| (short(file).to_owned(), *line)), ..frame.clone() }
}

/// One line for each of the program's own frames; for all frames if it has none.
fn show(frames: &[Frame]) -> String {
    let has_own = frames.iter().any(is_own);
    let shown = frames.iter().filter(|frame| !has_own || is_own(frame)).take(MAX_FRAMES);
    shown.map(|frame| format!("\n    {}", shortened(frame))).collect()
}

impl Thread {
    #[cold]
    pub(super) fn record_preemption(&self, away: Time) {
        let frame = {
            let (_passthrough, _busy) = (Passthrough::begin(), Busy::in_simulator());
            self.process.image.borrow().as_ref().and_then(|image| image.find_frame(&self.context(), is_own))
        };
        let shown = frame.as_ref().map_or(String::new(), |frame| format!(" {}", shortened(frame)));
        let text = format!("{} was preempted for {away:#}{shown}", self.title());
        let place = frame.filter(|frame| frame.site.is_some()).map(|frame| shortened(&frame).to_string());
        let payload = Payload::Preemption(Box::new(Preemption { thread: self.title(), away_ns: away.nanos(), place }));
        world::with(|world| world.record_with(world.kernel.here(), Kind::Preempt, |_| (text, payload)));
    }
}

impl Process {
    pub(super) fn name(&self) -> &str {
        &self.program.name
    }

    fn backtraces(&self, threads: &[&Thread]) -> Vec<Vec<Frame>> {
        let (_passthrough, _busy) = (Passthrough::begin(), Busy::in_simulator());
        let contexts: Vec<loader::Thread> = threads.iter().map(|thread| thread.context().clone()).collect();
        self.image.borrow().as_ref().map_or(Vec::new(), |image| image.backtraces(&contexts.iter().collect::<Vec<_>>()))
    }

    /// Each thread with what it waits for, and its backtrace. Threads in the same place share one.
    fn describe_threads(&self) -> String {
        let threads = self.threads();
        let backtraces = self.backtraces(&threads.iter().map(Rc::as_ref).collect::<Vec<_>>());
        let mut places: Vec<(String, String)> = Vec::new();
        // Beside the program's own code, a thread of a runtime such as libtest's is of no interest.
        let has_own = backtraces.iter().flatten().any(is_own);
        let place =
            |frames: &Vec<Frame>| if frames.iter().any(is_own) == has_own { show(frames) } else { String::new() };
        for (thread, place) in threads.iter().zip(backtraces.iter().map(place)).take(MAX_LISTED) {
            let line = format!("\n  {} {}", thread.title(), thread.activity());
            match places.iter_mut().find(|(_, known)| *known == place) {
                Some((lines, _)) => lines.push_str(&line),
                None => places.push((line, place)),
            }
        }
        places.into_iter().flat_map(<[String; 2]>::from).collect()
    }

    fn last_output(&self) -> String {
        self.console.flush();
        self.last_lines()
    }

    fn last_lines(&self) -> String {
        let tail = self.console.tail.borrow();
        let lines = tail.iter().filter(|line| !line.trim().is_empty());
        let lines: String =
            lines.map(|line| format!("\n    {}", printable(line).chars().take(400).collect::<String>())).collect();
        if lines.is_empty() { lines } else { format!("\n  its last output:{lines}") }
    }

    /// Reports that the program has died. Its node fails as after a panic, so a supervisor may restart it.
    fn fail_node(&self, how: &str, place: Option<&str>, text: &str) {
        let text = format!("{} on {} {text}{}", self.name(), node::this().name(), self.last_output());
        let failure = Failure::new(format!("program:{}:{how}", self.name()), world::now(), text);
        let failure = if let Some(place) = place { failure.refined(place) } else { failure };
        world::with(|world| world::panics::end(world, world.kernel.here(), failure));
    }

    /// Reports the end of a server that nothing has asked to stop.
    pub(crate) fn fail_ended(&self, end: End) {
        match end {
            End::Exited(code) if self.program.restarts_on_exit => {
                let text =
                    format!("{} on {} exited with code {code}{}", self.name(), node::this().name(), self.last_output());
                world::with(|world| {
                    let node = world.kernel.here();
                    world.record_with(node, Kind::Node, |_| {
                        (format!("exited with code {code}"), Payload::Down(Down::Exited))
                    });
                    world.effects.exits_restarted += 1;
                    world.restart_later(node, text);
                });
            }
            End::Exited(code) => {
                let (output, mut causes) = (self.last_output(), self.program.causes.iter());
                let cause = causes.find(|(text, _)| output.contains(text)).map(|(_, cause)| format!(":{cause}"));
                let how = format!("exit-{code}{}", cause.unwrap_or_default());
                self.fail_node(&how, None, &format!("exited with code {code}"))
            }
            End::Signaled(signal) => {
                self.fail_node(&signal_name(signal), None, &format!("was ended by {}", signal_name(signal)))
            }
        }
    }

    /// Fails the run, whatever supervises the node, and stops the program where it is.
    pub(super) fn fail_run(&self, signature: String, text: &str) {
        let text = format!("{} on {} {text}{}", self.name(), node::this().name(), self.last_lines());
        world::with(|world| {
            world.record(world.kernel.here(), Kind::Failure, |_| text.lines().next().unwrap_or_default().to_owned());
            world.fail(Failure::new(signature, world.kernel.now, text));
        });
        self.threads().iter().for_each(|thread| thread.abort());
        self.image.take();
    }

    /// The dynamic linker has given up, so a library of the machine is missing or does not fit.
    #[cold]
    pub(super) fn fail_linking(&self) {
        let (name, output) = (self.name(), self.last_output());
        world::fail_machine(format!(
            "the dynamic linker cannot load {name}: install the libraries that it needs{output}"
        ));
    }

    pub(super) fn fail_deadlock(&self) {
        let text =
            format!("is deadlocked: every thread waits for another, without a timeout{}", self.describe_threads());
        self.fail_run(format!("deadlock:{}", self.name()), &text);
    }
}

impl world::Process for Process {
    fn terminate(&self) -> bool {
        let is_server = self.program.is_server && self.end.get().is_none();
        if is_server {
            self.is_terminating.set(true);
            self.send(libc::SIGTERM);
        }
        is_server
    }

    fn has_abandoned_line(&self) -> bool {
        let is_waiting =
            |thread: &Rc<Thread>| thread.call.get().is_some_and(|call| ![Sysno::write, Sysno::writev].contains(&call));
        self.program.is_server && self.console.has_partial_line() && self.threads().iter().all(is_waiting)
    }

    fn end_line(&self) {
        self.console.flush();
    }

    fn describe(&self, node: NodeId) -> Option<String> {
        let mut text = format!("{} on {}:{}", self.name(), node.name(), self.describe_threads());
        let descriptors = self.descriptors.borrow();
        let peers =
            descriptors.files().filter_map(|(number, file)| Some((number, file.socket().ok()?.peer_addr().ok()?)));
        for (number, peer) in peers.take(MAX_LISTED) {
            let name = world::with(|world| {
                world.nodes.iter().find(|node| node.id.ip() == *peer.ip()).map(|node| node.name.clone())
            });
            _ = write!(
                text,
                "\n  descriptor {number} is connected to {}:{}",
                name.unwrap_or(peer.ip().to_string()),
                peer.port()
            );
        }
        self.end.get().is_none().then(|| text + &self.last_lines())
    }
}

impl Thread {
    fn title(&self) -> String {
        match &**self.name.borrow() {
            _ if self.id == self.process.id => "the main thread".to_owned(),
            "" => format!("thread {}", self.id),
            name => format!("thread {} ({name})", self.id),
        }
    }

    /// What it is doing, as a predicate.
    fn activity(&self) -> String {
        use Sysno::*;
        let first = self.context().call().1[0];
        match (self.call.get(), self.process.waits_for_futex(self.id)) {
            (_, true) => format!("waits for the futex at {first:#x}"),
            (
                Some(
                    call @ (read | readv | recvfrom | recvmsg | write | writev | sendto | sendmsg | connect | accept4),
                ),
                _,
            ) => {
                format!("waits in {call} on descriptor {}", first as i32)
            }
            (Some(call), _) => format!("waits in {call}"),
            (None, _) => "runs".to_owned(),
        }
    }

    pub(super) fn frames(&self) -> Vec<Frame> {
        self.process.backtraces(&[self]).concat()
    }

    /// Its title with its backtrace, and the files of its process with their addresses; `None` once that has ended.
    pub(crate) fn inspect(&self) -> Option<(String, Vec<(PathBuf, usize)>)> {
        let _passthrough = Passthrough::begin();
        let objects = self.process.image.borrow().as_ref()?.objects();
        Some((format!("{} of {}{}", self.title(), self.process.name(), show(&self.frames())), objects))
    }

    pub(crate) fn stop_debugger(&self) {
        self.process.image.borrow().iter().for_each(|image| self.context().stop_debugger(image));
    }

    /// A line of trace, such as `thread 101 read(0x3, 0x300000a01000, 0x2000) = 5`.
    #[cold]
    pub(super) fn describe_call(&self, args: [usize; 6], result: Result) -> String {
        let result = result.map_or_else(
            |error| error.to_string(),
            |value| if value < 1 << 32 { value.to_string() } else { format!("{value:#x}") },
        );
        let [a, b, c, ..] = args;
        format!(
            "thread {} {}({a:#x}, {b:#x}, {c:#x}) = {result}",
            self.id,
            self.call.get().map_or("", |call| call.name())
        )
    }

    /// The thread cannot go on after a signal.
    #[cold]
    pub(super) fn fault(&self, signal: i32, address: usize) {
        let frames = self.frames();
        if Some(signal) == fatal::hang_signal() {
            let place = frames.iter().find(|frame| is_own(frame)).or(frames.first());
            let place = place
                .map_or("at an unknown place".to_owned(), |frame| show(std::slice::from_ref(frame)).trim().to_owned());
            let help = "it makes no system call, and has no counted atomics there";
            let whose = format!("{} of {} on {}", self.title(), self.process.name(), node::this().name());
            fatal::exit("hang", &format!("{whose} does not return to the simulator: it is {place}; {help}"));
        }
        let (how, what) = match signal {
            libc::SIGSEGV if address.abs_diff(self.context().stack()) < NEAR_STACK => {
                ("stack-overflow".to_owned(), "overflowed its stack".to_owned())
            }
            libc::SIGSEGV => (signal_name(signal), format!("got SIGSEGV at the address {address:#x}")),
            libc::SIGBUS => (signal_name(signal), self.bus_error(address, "beyond the end of the file")),
            libc::SIGABRT => (signal_name(signal), "aborted".to_owned()),
            _ => (signal_name(signal), format!("got {}", signal_name(signal))),
        };
        self.die(signal, &how, &what, &frames);
    }

    /// The page cache does not take a dirty page of a shared mapping.
    #[cold]
    pub(super) fn fail_store(&self, address: usize, error: &std::io::Error) {
        let why = format!("and its last store there has failed: {error}");
        self.die(libc::SIGBUS, "SIGBUS", &self.bus_error(address, &why), &self.frames());
    }

    fn bus_error(&self, address: usize, why: &str) -> String {
        let place = self.process.mappings.place(address);
        let place = place.map(|(file, offset)| format!(", which is byte {offset} of {}, {why}", file.path()));
        format!("got SIGBUS at the address {address:#x}{}", place.unwrap_or_default())
    }

    fn die(&self, signal: i32, how: &str, what: &str, frames: &[Frame]) {
        let place = frames.iter().find(|frame| is_own(frame)).map(|frame| &*frame.function);
        self.process.fail_node(how, place, &format!("died: {} {what}{}", self.title(), show(frames)));
        self.process.end(End::Signaled(signal));
    }

    /// As for a native panic, the line is only in the identity, and a place in std gives way to its caller.
    #[cold]
    pub(super) fn fail_panicked(&self, Panic { file, line, column, message }: &Panic<'_>, frames: &[Frame]) {
        let caller =
            frames.iter().filter(|frame| is_file_of_std(file) && is_own(frame)).find_map(|it| it.site.as_ref());
        let (culprit, at) = caller.map_or((*file, line), |(file, line)| (file, line));
        let message = message.trim_end().lines().map(printable).collect::<Vec<_>>().join("\n  ");
        let text = format!("panicked at {file}:{line}:{column}: {message}\n  in {}{}", self.title(), show(frames));
        self.process.fail_node(&format!("panic:{}", short(culprit)), Some(&at.to_string()), &text);
        self.process.end(End::Exited(101));
    }

    #[cold]
    pub(super) fn fail_refused(&self, number: usize, why: &str) {
        let call = self.call.get().map_or_else(|| format!("syscall-{number}"), |call| call.name().to_owned());
        let text = format!("called {call} in {}: {why}{}", self.title(), show(&self.frames()));
        self.process.fail_run(format!("boundary:{call}:{}", self.process.name()), &text);
    }

    #[cold]
    pub(super) fn fail_livelock(&self, span: Duration) {
        let text = format!(
            "spins: {} has run for {:#} without waiting once{}",
            self.title(),
            Time::new(span),
            self.process.describe_threads()
        );
        self.process.fail_run(format!("livelock:{}", self.process.name()), &text);
    }
}
