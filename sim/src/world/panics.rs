//! Panics: caught, attributed, and never lost.

use std::any::Any;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;

use super::caller::{Backtrace, short};
use super::{Passthrough, World, context, fatal, with};
use crate::base::{Failure, NodeId};
use crate::kernel::Current;
use crate::trace::record::Kind;

/// A panic, with its location.
pub(crate) struct Panic {
    file: String,
    line: u32,
    column: u32,
    text: String,
    /// Empty for a panic in the project's own code.
    backtrace: Backtrace,
    /// The previous unreported panic, which may still be unwinding.
    before: Option<Box<Panic>>,
}

impl Display for Panic {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}:{}: {}", self.file, self.line, self.column, self.text)
    }
}

/// The standard library's last message when a destructor panics during unwinding. The process aborts after it.
const IN_CLEANUP: &str = "panic in a destructor during cleanup";

/// Installs a hook that captures panics inside runs, with their location, instead of printing them.
pub(crate) fn capture() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if !context(|context| context.entered.get()) {
                return previous(info);
            }
            if info.location().is_some_and(|at| at.file().contains("madsim") && at.file().ends_with("system_time.rs")) {
                fatal::report_clock_abort(info.payload_as_str().unwrap_or_default());
            }
            let mut before = context(|context| context.last_panic.take());
            let text = info.payload_as_str().unwrap_or("a panic with a payload that is not text");
            if text == IN_CLEANUP
                && let Some(Panic { before: Some(first), .. }) = &before
            {
                return fatal::report_double_panic(first, before.as_ref().expect("it was looked at"));
            }
            // Two panics explain an abort. A program that catches its panics may have any number.
            if let Some(before) = &mut before {
                before.before = None;
            }
            let place = info.location().map(|at| Panic {
                file: at.file().to_owned(),
                line: at.line(),
                column: at.column(),
                text: text.to_owned(),
                backtrace: backtrace_from(at.file()),
                before: before.map(Box::new),
            });
            context(|context| context.last_panic.set(place));
        }));
    });
}

/// Only dependencies and std have absolute paths. A location in the project's own code is enough, and needs no debug
/// information.
fn backtrace_from(file: &str) -> Backtrace {
    let _reads_the_program = Passthrough::begin();
    let is_foreign = file.starts_with('/') || file.starts_with("library/");
    if is_foreign && !file.contains("sim/src/") { Backtrace::capture() } else { Backtrace::default() }
}

/// The message of a panic.
pub(crate) fn message(payload: &(dyn Any + Send)) -> String {
    payload
        .downcast_ref::<&str>()
        .map(|text| (*text).to_owned())
        .or_else(|| payload.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "a panic with a payload that is not text".to_owned())
}

/// The message of a panic, with its source location.
pub(crate) fn located(payload: &(dyn Any + Send)) -> String {
    let text = message(payload);
    match context(|context| context.last_panic.take()) {
        Some(place) => format!("{text} (at {}:{}:{})", place.file, place.line, place.column),
        None => text,
    }
}

/// Converts a panic to a failure. Its signature has the file and the normalised message, but no line, key or value, so
/// that one bug has one signature over all seeds.
pub(crate) fn failure(prefix: &str, now: u64, whose: &str, payload: &(dyn Any + Send)) -> Failure {
    let text = message(payload);
    let place = context(|context| context.last_panic.take());
    let (file, at) = match &place {
        Some(place) => {
            (short(place.backtrace.culprit(&place.file)), format!("{}:{}:{}", place.file, place.line, place.column))
        }
        None => ("?", "an unknown place".to_owned()),
    };
    let frames = place.as_ref().map(|place| place.backtrace.to_string()).unwrap_or_default();
    Failure::new(
        format!("{prefix}:{file}:{}", normalise(&text)),
        now,
        format!("{whose} panicked at {at}: {text}{frames}"),
    )
}

/// Calls an invariant or a selector, inside or outside of a poll. If it panics, the run fails, and the result is
/// `None`.
#[inline(always)]
pub(crate) fn guarded<R>(whose: impl FnOnce() -> String, code: impl FnOnce() -> R) -> Option<R> {
    catch_unwind(AssertUnwindSafe(code)).map_err(|payload| in_guarded(&whose(), payload)).ok()
}

#[cold]
fn in_guarded(whose: &str, payload: Box<dyn Any + Send>) {
    with(|world| {
        let failure = failure("panic", world.kernel.now, whose, payload.as_ref());
        world.fail(failure);
    });
}

/// A task panicked while it was being polled. Its node crashes, as a process would.
pub(super) fn in_task(payload: Box<dyn Any + Send>) {
    with(|world| {
        let current = std::mem::replace(&mut world.kernel.current, Current::HOST);
        if current.node == NodeId::HOST {
            let failure = failure("panic", world.kernel.now, "the simulator", payload.as_ref());
            world.fail(failure);
            return;
        }
        let spawned_at = world.kernel.spawned_at(current.task).map(ToString::to_string);
        world.kernel.remove_task(current.task);
        let name = world.nodes[current.node.index()].name.clone();
        let whose = format!("{name}, in the task spawned at {}", spawned_at.as_deref().unwrap_or("?"));
        if current.alive {
            let failure = failure("panic", world.kernel.now, &whose, payload.as_ref());
            end(world, current.node, failure);
        } else {
            after_crash(world, current, payload.as_ref());
        }
    });
}

/// A node panicked. That fails the run, unless the node has a supervisor: the host kills it and starts it again.
fn end(world: &mut World, node: NodeId, failure: Failure) {
    world.record(node, Kind::Panic, |_| failure.explanation.clone());
    if world.node(node).is_supervised {
        world.panicked.push(node);
        world.kernel.halted = true;
        return;
    }
    world.fail(failure);
    world.kill(node);
}

/// A destructor panicked. On a live node that is a panic like any other. On a crashed node it is an artefact, since a
/// crashed machine runs no destructors: the panic is only counted and traced.
pub(super) fn in_destructor(current: Current, payload: Box<dyn Any + Send>) {
    with(|world| {
        if current.alive {
            let name = world.nodes[current.node.index()].name.clone();
            let failure = failure("panic", world.kernel.now, &format!("{name}, in a destructor,"), payload.as_ref());
            end(world, current.node, failure);
        } else {
            after_crash(world, current, payload.as_ref());
        }
    });
}

/// Blocking code was abandoned while its panic unwound, so no `catch_unwind` will see that panic.
pub(crate) fn interrupted() {
    let Some(panic) = context(|context| context.last_panic.take()) else { return };
    let text = panic.text.clone();
    context(|context| context.last_panic.set(Some(panic)));
    with(|world| {
        let node = world.kernel.current.node;
        if node == NodeId::HOST || !world.node(node).is_supervised {
            let failure = failure("panic", world.kernel.now, &world.name_of(node), &text);
            world.fail(failure);
        }
    });
}

fn after_crash(world: &mut World, current: Current, payload: &(dyn Any + Send)) {
    context(|context| context.last_panic.take());
    world.effects.panics_on_dead_nodes += 1;
    world.record(current.node, Kind::Panic, |_| format!("after its crash: {}", message(payload)));
}

/// Replaces quoted text and numbers, and truncates the rest. The result is the same for the same bug.
fn normalise(text: &str) -> String {
    let mut out = String::new();
    let mut chars = text.lines().next().unwrap_or("").chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '"' | '`' => {
                for inner in chars.by_ref() {
                    if inner == c {
                        break;
                    }
                }
                out.push('_');
            }
            '0'..='9' => {
                while chars.peek().is_some_and(|c| c.is_ascii_alphanumeric()) {
                    chars.next();
                }
                out.push('#');
            }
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
