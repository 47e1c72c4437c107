//! Helps gdb to stop in a simulated program. The simulator loads programs itself, so gdb must be told their symbols.

use std::path::{Path, PathBuf};
use std::{env, fs};

use crate::base::output::{Destination, Kind};
use crate::base::text;

/// The file of commands that gives gdb the symbols, in the current directory.
const SYMBOLS: &str = "dst-symbols.gdb";

/// Programs return to the simulator by these signals. gdb's library for threads fails while the thread pointer is a
/// program's, so gdb must not find it.
const SETUP: [&str; 2] = ["handle SIGSYS SIGSEGV nostop noprint pass", "set libthread-db-search-path none"];

/// Whether a debugger is attached to this process. This is always false on hosts without Linux's `/proc`.
pub(super) fn is_attached() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    status.lines().find_map(|line| line.strip_prefix("TracerPid:")).is_some_and(|tracer| tracer.trim() != "0")
}

/// The command that repeats this one under gdb.
pub(super) fn command() -> String {
    let words: Vec<String> = env::args_os().map(|word| text::quoted(&word.to_string_lossy())).collect();
    let setup = SETUP.map(|command| format!("-ex '{command}'")).join(" ");
    format!("gdb {setup} -ex run -ex 'source {SYMBOLS}' --args {}", words.join(" "))
}

/// Writes the commands that add the symbols of these files, each at its address. Returns a line for the user.
pub(super) fn write_symbols(objects: &[(PathBuf, usize)]) -> String {
    let add = |(path, address): &(PathBuf, usize)| {
        let path = path.to_string_lossy().replace('\\', "\\\\").replace('"', "\\\"");
        format!("add-symbol-file \"{path}\" -o {address:#x}\n")
    };
    let commands: String = objects.iter().map(add).collect();
    match Destination::check(Path::new(SYMBOLS), Kind::Symbols).and_then(|file| file.write(commands)) {
        Ok(()) => format!("the program's symbols for gdb: source {SYMBOLS}"),
        Err(error) => format!("gdb lacks the program's symbols: {error:#}"),
    }
}
