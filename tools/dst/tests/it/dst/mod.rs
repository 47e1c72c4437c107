//! The `dst` command, called as a program is called, over a small system.

pub(crate) mod applications;
mod assertions;
mod bundle;
mod check;
mod check_history;
mod client_programs;
mod crash_states;
mod detection;
mod diff;
mod episodes;
mod explain;
mod export;
mod extends;
mod faults;
mod gate;
mod identity;
mod kept_runs;
mod list;
mod maelstrom;
mod merge;
mod narratives;
mod obligations;
mod own_words;
mod pages;
mod parity;
pub(crate) mod per_run;
mod program_errors;
mod program_events;
mod program_histories;
mod program_narratives;
mod programs;
mod queues;
mod replay;
mod saved_files;
mod screen;
mod setup;
mod shrink;
mod start;
#[path = "../../../../../sim/seedbed/tests/it/scenario/store.rs"]
mod store;
mod suites;
mod surface;
mod sweep;
mod system;
mod tcp;
mod templates;
mod trends;
mod triggers;
mod usage;
mod vacuous;
mod verbatim;
mod verdicts;
mod width;
mod windows;
mod witnesses;

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use e2e::{Ended, Exit};
use seedbed::DynSystem;
use seedbed_tools::Console;
use serde_json::Value;

/// The values of one field in a list of objects.
fn column<'a>(list: &'a Value, field: &str) -> Vec<&'a Value> {
    list.as_array().unwrap().iter().map(|row| &row[field]).collect()
}

/// Whether a line of the text begins with these words, however they are spaced.
fn has_row(text: &str, words: &str) -> bool {
    text.lines().any(|line| Vec::from_iter(line.split_whitespace()).join(" ").starts_with(words))
}

#[derive(Clone, Default)]
struct Buffer(Arc<Mutex<Vec<u8>>>);

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Buffer {
    fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

/// `dst("sweep directory --seeds 7")`
pub(crate) fn dst(line: &str) -> Ended {
    // As in a real `dst`, the handler of `--break-at` must precede the loader's. Otherwise it would pass the signal on.
    static TRAP: std::sync::Once = std::sync::Once::new();
    let flag = std::sync::Arc::new(std::sync::atomic::AtomicBool::new(false));
    TRAP.call_once(|| _ = signal_hook::flag::register(signal_hook::consts::SIGTRAP, flag).unwrap());
    dst_of(&system::all(), line)
}

fn dst_of(systems: &[Box<dyn DynSystem>], line: &str) -> Ended {
    let out = Buffer::default();
    let err = Buffer::default();
    let args = std::iter::once("dst").chain(line.split_whitespace());
    let exit = run_from(args, systems, &Console::new(out.clone(), err.clone()));
    Ended::in_process(&format!("dst {line}"), exit, out.text(), err.text())
}

/// Runs a command in this process, with programs.
fn run_from(
    args: impl IntoIterator<Item: Into<std::ffi::OsString>>,
    systems: &[Box<dyn seedbed::DynSystem>],
    console: &Console,
) -> Exit {
    seedbed_tools::plug_in(&seedbed_programs::Plugin);
    seedbed_tools::run_from(args, systems, console)
}
