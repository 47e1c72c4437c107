//! Panics: caught, attributed, and never lost.

use std::any::Any;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};

use platform::rust::is_file_of_std;

use super::caller::{Backtrace, is_simulator};
use super::{Passthrough, World, context, fatal, with};
use crate::base::failure::short;
use crate::base::{Failure, FailureKind, NodeId};
use crate::kernel::Current;
use crate::trace::record::Kind;

/// A panic, without its payload.
pub struct Panic {
    text: String,
    /// Whether the text is a literal of the source, and so has no data of the run.
    is_literal: bool,
    /// Only the panic hook learns the place.
    place: Option<Box<Place>>,
}

struct Place {
    file: String,
    line: u32,
    column: u32,
    /// Empty for a panic in the project's own code.
    backtrace: Backtrace,
    /// The previous unreported panic, which may still be unwinding.
    before: Option<Panic>,
}

impl Display for Panic {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.place.as_deref() {
            Some(Place { file, line, column, .. }) => write!(f, "{file}:{line}:{column}: {}", self.text),
            None => write!(f, "a location that the simulator's panic hook did not see: {}", self.text),
        }
    }
}

/// The standard library's last message when a destructor panics during unwinding. The process aborts after it.
const IN_CLEANUP: &str = "panic in a destructor during cleanup";

/// Keeps a panic of a run, with its place, until it is caught.
pub(super) fn record(info: &PanicHookInfo<'_>) {
    let panic = Panic::of(info.payload());
    if info.location().is_some_and(|at| at.file().contains("madsim") && at.file().ends_with("system_time.rs")) {
        fatal::report_clock_abort(&panic.text);
    }
    let mut before = context(|context| context.last_panic.take());
    let earlier = before.as_mut().and_then(|before| before.place.as_mut()?.before.take());
    // Two panics explain an abort. A program that catches its panics may have any number, so no more are kept.
    if let (IN_CLEANUP, Some(first), Some(second)) = (panic.text.as_str(), &earlier, &before) {
        return fatal::report_double_panic(first, second);
    }
    let place = info.location().map(|at| {
        let file = at.file().to_owned();
        let backtrace = backtrace_from(at.file());
        Box::new(Place { file, line: at.line(), column: at.column(), backtrace, before })
    });
    context(|context| context.last_panic.set(Some(Panic { place, ..panic })));
}

/// Only dependencies and std have absolute paths. A location in the project's own code is enough, and needs no debug
/// information.
fn backtrace_from(file: &str) -> Backtrace {
    let _reads_the_program = Passthrough::begin();
    let is_foreign = file.starts_with('/') || is_file_of_std(file);
    if is_foreign && !is_simulator(file) { Backtrace::capture() } else { Backtrace::default() }
}

/// Runs `code`, and returns its panic if it has one.
#[inline(always)]
pub fn catch<R>(code: impl FnOnce() -> R) -> Result<R, Panic> {
    catch_unwind(AssertUnwindSafe(code)).map_err(Panic::caught)
}

impl Panic {
    fn of(payload: &(dyn Any + Send)) -> Panic {
        let (text, is_literal) = match (payload.downcast_ref::<String>(), payload.downcast_ref::<&str>()) {
            (Some(text), _) => (text.as_str(), false),
            (_, Some(text)) => (*text, true),
            _ => ("a panic with a payload that is not text", true),
        };
        Panic { text: text.to_owned(), is_literal, place: None }
    }

    /// The panic that has unwound with this payload.
    #[cold]
    pub(crate) fn caught(payload: Box<dyn Any + Send>) -> Panic {
        let panic = Panic::of(payload.as_ref());
        // The destructor of any other payload is code under test, and may panic too.
        if !payload.is::<String>() && !payload.is::<&str>() {
            std::mem::forget(payload);
        }
        // The hook's last panic is an earlier one if this panic has bypassed the hook.
        context(|context| context.last_panic.take()).filter(|last| last.text == panic.text).unwrap_or(panic)
    }

    /// The message, followed by the place if that is known.
    pub fn message(&self) -> String {
        match self.place.as_deref() {
            Some(Place { file, line, column, .. }) => format!("{} (at {file}:{line}:{column})", self.text),
            None => self.text.clone(),
        }
    }

    /// The source file and the line, if they are known.
    pub(super) fn location(&self) -> Option<(&str, u32)> {
        self.place.as_deref().map(|place| (place.file.as_str(), place.line))
    }

    /// The panic as a failure, of a `check` or else of the code under test. The signature has the file and the constant
    /// part of the message, and the identity has the place.
    pub fn failure(&self, check: Option<&str>, now: u64, whose: &str) -> Failure {
        let kind =
            |file: &str, message| FailureKind::Panic { check: check.map(str::to_owned), file: file.into(), message };
        let constant = constant_part(&self.text, self.is_literal);
        let text = format!("{whose} panicked at {self}");
        let Some(place) = &self.place else { return Failure::new(kind("?", constant), now, text) };
        let (file, line) = place.backtrace.culprit((&place.file, place.line));
        // A frame of a backtrace has no column.
        let column = if file == place.file { format!(":{}", place.column) } else { String::new() };
        let file = short(file);
        // The identity has the form of the signature, with the line in place of the message.
        let identity = kind(file, format!("{line}{column}")).to_string();
        Failure { identity, ..Failure::new(kind(file, constant), now, format!("{text}{}", place.backtrace)) }
    }
}

/// Calls an invariant or a selector, inside or outside of a poll. If it panics, the run fails, and the result is
/// `None`.
#[inline(always)]
pub fn guarded<R>(whose: impl FnOnce() -> String, code: impl FnOnce() -> R) -> Option<R> {
    match catch(code) {
        Ok(result) => Some(result),
        Err(panic) => {
            in_guarded(&whose(), panic);
            None
        }
    }
}

#[cold]
fn in_guarded(whose: &str, panic: Panic) {
    with(|world| world.fail(panic.failure(None, world.kernel.now, whose)));
}

/// A task panicked while it was being polled. Its node crashes, as a process would.
pub(super) fn in_task(panic: &Panic) {
    with(|world| {
        let current = std::mem::replace(&mut world.kernel.current, Current::HOST);
        if current.node == NodeId::HOST {
            return world.fail(panic.failure(None, world.kernel.now, "the simulator"));
        }
        let task = world.kernel.describe_task(current.task);
        world.kernel.remove_task(current.task);
        let name = world.nodes[current.node.index()].name.clone();
        let whose = format!("{name}, in {}", task.as_deref().unwrap_or("a task that had ended"));
        if current.alive {
            let failure = panic.failure(None, world.kernel.now, &whose);
            end(world, current.node, failure);
        } else {
            after_crash(world, current, panic);
        }
    });
}

/// A node panicked. That fails the run, unless the node has a supervisor: the driver kills it and starts it again.
pub fn end(world: &mut World, node: NodeId, failure: Failure) {
    world.record(node, Kind::Panic, |_| failure.explanation.clone());
    if world.node(node).is_supervised || world.has_had_disk_error(node) {
        world.effects.panics_restarted += 1;
        return world.restart_later(node, failure.explanation);
    }
    world.fail(failure);
    world.kill(node);
}

/// A destructor panicked. On a live node that is a panic like any other. On a crashed node it is an artefact, since a
/// crashed node runs no destructors: the panic is only counted and traced.
pub(super) fn in_destructor(current: Current, panic: &Panic) {
    with(|world| {
        if current.alive {
            let name = world.nodes[current.node.index()].name.clone();
            let failure = panic.failure(None, world.kernel.now, &format!("{name}, in a destructor,"));
            end(world, current.node, failure);
        } else {
            after_crash(world, current, panic);
        }
    });
}

fn after_crash(world: &mut World, current: Current, panic: &Panic) {
    world.effects.panics_on_dead_nodes += 1;
    world.record(current.node, Kind::Panic, |_| format!("after its crash: {}", panic.text));
}

/// The beginnings of the formatted messages of the standard library, normalised.
const STD_MESSAGES: [&str; 9] = [
    "index out of bounds: the len is # but the index is #",
    "range start index # out of range for slice of length #",
    "range end index # out of range for slice of length #",
    "slice index starts at # but ends at #",
    "called _ on an _ value",
    "assertion _ failed",
    "internal error: entered unreachable code",
    "RefCell already borrowed",
    "RefCell already mutably borrowed",
];

/// The part of a message that is the same in all runs. Any word of a formatted message may be data, such as a key, so
/// only the known messages of the standard library leave more than a `_`.
fn constant_part(text: &str, is_literal: bool) -> String {
    let text = normalise(text);
    if is_literal {
        return text;
    }
    STD_MESSAGES.into_iter().find(|known| text.starts_with(known)).unwrap_or("_").to_owned()
}

/// Replaces quoted text, numbers and control characters, and truncates the rest.
fn normalise(text: &str) -> String {
    let mut out = String::new();
    let mut chars = text.lines().next().unwrap_or("").chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '"' | '`' => {
                while chars.next().is_some_and(|inner| inner != c) {}
                out.push('_');
            }
            '0'..='9' => {
                while chars.next_if(char::is_ascii_alphanumeric).is_some() {}
                out.push('#');
            }
            _ if c.is_control() => out.push(' '),
            _ => out.push(c),
        }
        if out.len() >= 100 {
            break;
        }
    }
    out.trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_has_neither_numbers_nor_values() {
        assert_eq!(normalise("index out of bounds: the len is 3 but the index is 12"), {
            "index out of bounds: the len is # but the index is #"
        });
        assert_eq!(normalise("no key \"x17\" in view 0xff\nsecond line"), "no key _ in view #");
    }
}
