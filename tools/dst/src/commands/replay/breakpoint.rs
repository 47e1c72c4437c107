//! `--break-at`: prints the backtrace of an event, and stops there under a debugger.
//!
//! The recorder receives an event inside the poll that produces it. Each future polls the future that it awaits, so the
//! stack at that moment is the task's chain of awaits. The thread of a program has a stack of its own, which is shown
//! instead.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::{env, fs, thread};

use anyhow::{Context, Result};
use backtrace::Backtrace;
use owo_colors::OwoColorize;
use seedbed::host::RunningThread;
use seedbed::rust::{is_file_of_dependency, is_file_of_std};
use seedbed::scenario::suggest;
use seedbed::trace::{Kind, Payload, Record};
use seedbed::{BreakAt, Counters, Stamp};
use signal_hook::consts::SIGTRAP;

use super::debugger;
use crate::base::exit::BadInput;
use crate::base::text::count;
use crate::catalog::programs;
use crate::commands::console::Console;

/// The directories of the simulator. A backtrace omits their files, and those of the standard library and dependencies.
const HIDDEN: [&str; 6] = [
    "/sim/core/src/",
    "/sim/harness/src/",
    "/sim/linux/src/",
    "/sim/loader/src/",
    "/sim/platform/src/",
    "/tools/dst/src/",
];

/// The stack on which an event has happened.
enum Stack {
    Task(Backtrace),
    Program(RunningThread),
}

/// Watches the records of a run, and stops once. For a time, that is at the first event of a task from then on.
pub(crate) struct Breakpoint {
    at: BreakAt,
    is_hit: bool,
    /// The record of the poll in progress.
    poll: Option<Record>,
    /// The number of events so far, by name.
    seen: Counters,
    /// The last records of the values that each node exposes, by their names.
    states: BTreeMap<Option<String>, BTreeMap<String, String>>,
    /// Sends the title and the stack of a hit to the thread that prints them.
    to_printer: Sender<(String, Stack)>,
    /// Receives a message when that thread has finished printing.
    printed: Receiver<()>,
    has_debugger: bool,
}

impl Breakpoint {
    /// Prepares the breakpoint. Call this before the run, which cannot start threads.
    ///
    /// # Errors
    ///
    /// If SIGTRAP cannot be caught.
    pub(crate) fn new(at: BreakAt, console: Console) -> Result<Breakpoint> {
        // A debugger intercepts the signal. Without a debugger, this handler lets the run continue.
        signal_hook::flag::register(SIGTRAP, Arc::default()).context("cannot catch SIGTRAP")?;
        let (to_printer, hit) = mpsc::channel::<(String, Stack)>();
        let has_debugger = debugger::is_attached();
        let (done, printed) = mpsc::channel();
        // Symbols and sources are files of the host, which the thread of a run cannot read.
        thread::spawn(move || {
            for (title, stack) in hit {
                console.say(&match stack {
                    Stack::Task(stack) => format!("{title}{}\n", frames(stack)),
                    Stack::Program(RunningThread { backtrace, objects }) => {
                        let gdb = if has_debugger {
                            debugger::write_symbols(&objects)
                        } else {
                            format!("to stop here: {}", debugger::command())
                        };
                        format!("{title}{backtrace}\n{gdb}\n\n")
                    }
                });
                let _ = done.send(());
            }
        });
        let states = BTreeMap::new();
        Ok(Breakpoint {
            at,
            is_hit: false,
            poll: None,
            seen: Counters::new(),
            states,
            to_printer,
            printed,
            has_debugger,
        })
    }

    /// Takes the next record of the run. Records of all kinds are needed.
    pub(crate) fn observe(&mut self, record: &Record) {
        if self.is_hit || !self.matches(record) {
            return;
        }
        self.is_hit = true;
        let thread = programs::plugin().and_then(|plugin| plugin.running_thread());
        let stack = thread.map_or_else(|| Stack::Task(Backtrace::new_unresolved()), Stack::Program);
        let is_program = matches!(stack, Stack::Program(_));
        if self.to_printer.send((self.title(record, &stack), stack)).is_ok() {
            let _ = self.printed.recv();
        }

        if !is_program {
            let _ = signal_hook::low_level::raise(SIGTRAP);
        } else if self.has_debugger
            && let Some(plugin) = programs::plugin()
        {
            plugin.stop_debugger();
        }
    }

    /// Updates the current poll, the states and the counts of events, and returns whether the breakpoint is at this record.
    fn matches(&mut self, record: &Record) -> bool {
        match record.kind {
            Kind::Poll => self.poll = Some(record.clone()),
            Kind::Recv | Kind::Timer | Kind::Phase | Kind::Node => self.poll = None,
            _ => {}
        }
        match &record.payload {
            Payload::Event(event) => *self.seen.entry(event.name.clone()).or_default() += 1,
            Payload::State(state) => {
                self.states.entry(record.node.clone()).or_default().insert(state.name.clone(), record.text.clone());
            }
            Payload::Down(_) => _ = self.states.remove(&record.node),
            _ => {}
        }
        // A poll has ended once the virtual time has moved on.
        if self.poll.as_ref().is_some_and(|poll| poll.at_ns != record.at_ns) {
            self.poll = None;
        }

        match &self.at {
            BreakAt::Event { name, nth } => self.seen.get(name) == Some(nth),
            BreakAt::Time { at_ns } => {
                let is_action = matches!(record.kind, Kind::Send | Kind::Event | Kind::Op | Kind::Disk | Kind::Log);
                record.at_ns >= *at_ns && is_action && self.poll.as_ref().is_some_and(|poll| poll.node == record.node)
            }
        }
    }

    fn title(&self, record: &Record, stack: &Stack) -> String {
        let polled = self.poll.as_ref().map(|poll| &poll.payload);
        let task = match (stack, polled) {
            (Stack::Program(_), _) => String::new(),
            (Stack::Task(_), Some(Payload::Poll(task))) => {
                format!("task {} of incarnation {}, spawned at {}\n", task.number, task.incarnation, task.spawned_at)
            }
            (Stack::Task(_), _) => "no task: this event comes from the simulator\n".to_owned(),
        };
        let at = Stamp(record.at_ns);
        let node = record.node.as_deref().unwrap_or("-");
        let states = self.states.get(&record.node).into_iter().flat_map(BTreeMap::values);
        let states = String::from_iter(states.map(|state| format!("state before this poll: {state}\n")));
        format!("{} at {at} on {node}: {} {}\n{states}{task}", "breakpoint".bold(), record.kind.name(), record.text)
    }

    /// Checks that the run has reached the breakpoint.
    ///
    /// # Errors
    ///
    /// If the run has not.
    pub(crate) fn check_hit(&self) -> Result<()> {
        if self.is_hit { Ok(()) } else { Err(unreached(&self.at, "no task acts at or after that time", &self.seen)) }
    }
}

/// The error for a run with these events that has not reached a moment. `too_late` says why, if that is a time.
pub(super) fn unreached(at: &BreakAt, too_late: &str, events: &Counters) -> anyhow::Error {
    let help = match at {
        BreakAt::Time { .. } => format!("{too_late}; choose an earlier time"),
        BreakAt::Event { name, .. } => match events.get(name) {
            Some(seen) => format!("the run reports `{name}` only {}", count(*seen, "time")),
            None => suggest(name, "events of this run", events.keys().map(String::as_str)),
        },
    };
    BadInput::error("the run ended without reaching --break-at", help)
}

/// The system's frames, innermost first, each with its source line if the file is readable.
fn frames(mut stack: Backtrace) -> String {
    stack.resolve();
    let is_shown = |file: &Path| {
        let path = file.to_string_lossy();
        let is_foreign = is_file_of_std(&path) || is_file_of_dependency(&path);
        path.ends_with(".rs") && !is_foreign && !HIDDEN.iter().any(|directory| path.contains(directory))
    };
    let symbols = stack.frames().iter().flat_map(|frame| frame.symbols());
    let mut places: Vec<(&Path, u32)> = symbols.filter_map(|symbol| symbol.filename().zip(symbol.lineno())).collect();
    places.retain(|(file, line)| *line > 0 && is_shown(file));
    places.dedup();
    let here = env::current_dir().unwrap_or_default();
    let mut text = String::new();
    for (file, line) in places {
        let source = fs::read_to_string(file).unwrap_or_default();
        let code = source.lines().nth(line as usize - 1).unwrap_or_default().trim();
        let place = format!("{}:{line}", file.strip_prefix(&here).unwrap_or(file).display());
        text += &format!("  {place:<40}  {}\n", code.dimmed());
    }
    text
}
