//! Detects the crash reports of Go, the JVM and CPython: panics, fatal errors and uncaught exceptions.
//!
//! A report begins with a write that only the runtime makes in this form. [`collect`] then keeps all further output of
//! that thread. When the thread exits or waits, [`before_call`] parses the report, and fails the node.

use seedbed_core::base::failure::{ProgramFailure, short};

use super::failures::{allows_panics, fail_node_without_output, shown_line};
use crate::abi::Sysno;
use crate::fd::console::printable;
use crate::process::{ExitStatus, Thread};

/// Go's `print` makes a write for each argument, so these are whole writes.
const GO_PANIC: &str = "panic: ";
const GO_FATAL: &str = "fatal error: ";

/// The exit code of a Go program after a panic or a fatal error.
const GO_EXIT_CODE: u8 = 2;

/// The JVM begins a report with a single write of `Exception in thread "NAME" `.
const JAVA_EXCEPTION: &str = "Exception in thread \"";

/// CPython's `threading.excepthook` begins with a write of `Exception in thread NAME:` and a line break. If standard
/// error is unbuffered, this prefix is a write of its own.
const PYTHON_EXCEPTION: &str = "Exception in thread ";

/// The prefixes of the functions that only report a failure, and so are not blamed for it.
const GO_RUNTIME: [&str; 6] = ["panic", "runtime.", "internal/", "sync.", "log.", "testing."];
const JAVA_RUNTIME: [&str; 4] = ["java.", "javax.", "jdk.", "sun."];

/// The most bytes of a report that are kept. That of a fatal error lists all goroutines.
const MAX_REPORT: usize = 64 << 10;

/// The most frames that a failure shows.
const MAX_FRAMES: usize = 12;

#[derive(Debug, PartialEq)]
struct Frame<'a> {
    function: &'a str,
    /// `FILE:LINE`, or what Java or Python has in its place.
    site: &'a str,
}

/// A parsed report.
#[derive(Debug, PartialEq)]
struct CrashReport<'a> {
    kind: ProgramFailure,
    /// The line or the function that is blamed. It becomes a part of the identity of the failure.
    place: Option<String>,
    /// What has happened, as the rest of a sentence that begins with the program's name.
    what: String,
    frames: Vec<Frame<'a>>,
}

/// Keeps these bytes of output if they begin or continue a report.
pub(super) fn collect(thread: &Thread, bytes: &[u8]) {
    let mut report = thread.unfinished.report.borrow_mut();
    let is_in_report = !report.is_empty() || begins_report(bytes);
    if is_in_report && report.len() < MAX_REPORT && !allows_panics(&thread.process) {
        report.push_str(&String::from_utf8_lossy(&bytes[..bytes.len().min(MAX_REPORT)]));
    }
}

fn begins_report(write: &[u8]) -> bool {
    let is_go = write == GO_PANIC.as_bytes() || write == GO_FATAL.as_bytes();
    let is_java = write.starts_with(JAVA_EXCEPTION.as_bytes()) && write.ends_with(b"\" ");
    let after_python_prefix = write.strip_prefix(PYTHON_EXCEPTION.as_bytes());
    let is_python = after_python_prefix.is_some_and(|rest| rest.is_empty() || rest.ends_with(b":\n"));
    is_go || is_java || is_python
}

/// Fails the node if the call that the thread is about to make ends its report.
#[cold]
pub(crate) fn before_call(thread: &Thread, call: Sysno, args: [usize; 6]) {
    let report = without_colors(&thread.unfinished.report.borrow());
    let Some(CrashReport { kind, place, what, frames }) = parse_if_complete(&report, call, args) else { return };

    let lines: Vec<String> = what.lines().take(MAX_FRAMES).map(shown_line).collect();
    let mut text = lines.join("\n  ");
    for Frame { function, site } in frames.iter().take(MAX_FRAMES) {
        text += &format!("\n    at {} in {}", printable(short(site)), printable(function));
    }
    fail_node_without_output(&thread.process, kind, place.as_deref(), &text);
    // The JVM and CPython would keep running, so every runtime is ended here in the way that Go ends itself.
    thread.process.end(ExitStatus::Exited(GO_EXIT_CODE));
}

/// Parses a report, if the next call of its thread shows that the runtime has finished it.
fn parse_if_complete(report: &str, call: Sysno, args: [usize; 6]) -> Option<CrashReport<'_>> {
    let is_java = report.starts_with(JAVA_EXCEPTION);
    match call {
        Sysno::exit | Sysno::exit_group if is_java => parse_java(report),
        // The main thread of a JVM does not exit, but waits for the others.
        Sysno::futex if is_java => {
            let operation = args[1] as i32 & libc::FUTEX_CMD_MASK;
            let waits = [libc::FUTEX_WAIT, libc::FUTEX_WAIT_BITSET].contains(&operation);
            let has_stack_trace = report.contains("\n\tat ") && report.ends_with('\n');
            if waits && has_stack_trace { parse_java(report) } else { None }
        }
        // An exception ends only its own thread of Python, whereas Go ends the whole process.
        Sysno::exit => parse_python(report),
        Sysno::exit_group if args[0] as u8 == GO_EXIT_CODE => parse_go(report),
        _ => None,
    }
}

/// The innermost frame whose function has none of the prefixes in `runtime`.
fn first_outside<'a>(frames: &'a [Frame<'a>], runtime: &[&str]) -> Option<&'a Frame<'a>> {
    frames.iter().find(|frame| !runtime.iter().any(|prefix| frame.function.starts_with(prefix)))
}

/// Parses a frame of Go from its two lines: `FUNCTION(ARGUMENTS)`, and the indented `FILE:LINE +0xOFFSET`.
fn parse_go_frame<'a>(call: &'a str, place: &'a str) -> Frame<'a> {
    let function = match call.strip_suffix(')').and_then(|call| call.rsplit_once('(')) {
        Some((function, _arguments)) => function,
        // A line such as `created by main.main` has no arguments.
        None => call,
    };
    Frame { function, site: place.trim_start().split(" +0x").next().unwrap_or_default() }
}

/// Parses the report of a panic or a fatal error of Go. The message is followed by the stacks of goroutines, of which
/// only the first is used.
///
/// ```text
/// panic: the log is closed
///
/// goroutine 7 [running]:
/// main.(*Log).Append(0x0)
///     kv/log.go:12 +0x1d
/// ```
fn parse_go(report: &str) -> Option<CrashReport<'_>> {
    let (message, stacks) = report.split_once("\ngoroutine ").unwrap_or((report, ""));
    // The first stack runs from its heading to an empty line. Each indented line forms a frame with the line before it.
    let stack: Vec<&str> = stacks.lines().skip(1).take_while(|line| !line.is_empty()).collect();
    let line_pairs = stack.windows(2).filter(|pair| pair[1].starts_with('\t'));
    let frames: Vec<Frame> = line_pairs.map(|pair| parse_go_frame(pair[0], pair[1])).collect();

    if let Some(message) = message.strip_prefix(GO_PANIC) {
        let blamed = first_outside(&frames, &GO_RUNTIME).or(frames.first());
        // The file becomes a part of the signature, and the line a part of the identity.
        let (file, line) = blamed.and_then(|frame| frame.site.rsplit_once(':')).unzip();
        let kind = ProgramFailure::Panicked(file.map(|file| short(file).to_owned()));
        let place = line.map(str::to_owned);
        return Some(CrashReport { kind, place, what: format!("panicked: {}", message.trim_end()), frames });
    }

    // A fatal error is named after the words of its message, as in `concurrent-map-writes`.
    let message = message.strip_prefix(GO_FATAL)?.lines().next()?;
    let words: Vec<&str> = message.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| !word.is_empty()).collect();
    let kind = ProgramFailure::FatalError(words.join("-").to_lowercase());
    Some(CrashReport { kind, place: None, what: format!("had a fatal error: {message}"), frames })
}

/// Parses a frame of Java, `[MODULE/]METHOD(SITE)`, and leaves out the module.
fn parse_java_frame(line: &str) -> Option<Frame<'_>> {
    let (function, site) = line.strip_suffix(')')?.split_once('(')?;
    Some(Frame { function: function.rsplit('/').next().unwrap_or(function), site })
}

/// Parses the report of an uncaught exception, which begins with `Exception in thread "NAME" CLASS: MESSAGE`. The
/// frames are those of the outermost exception. Of its causes, only the first lines are kept.
///
/// ```text
/// Exception in thread "main" java.lang.IllegalStateException: the log is closed
///     at kv.Log.append(Log.java:12)
/// Caused by: java.io.IOException: the disk is full
///     at kv.Disk.write(Disk.java:3)
/// ```
fn parse_java(report: &str) -> Option<CrashReport<'_>> {
    let (thread, rest) = report.strip_prefix(JAVA_EXCEPTION)?.split_once("\" ")?;
    let (message, _) = rest.split_once("\n\tat ").unwrap_or((rest, ""));
    // The message is followed by a line break, which `skip` passes over, and then by the frames.
    let stack = rest[message.len()..].lines().skip(1).map_while(|line| line.strip_prefix("\tat "));
    let frames: Vec<Frame> = stack.filter_map(parse_java_frame).collect();

    // Without the name of a class, the text is ordinary output that only resembles a report.
    let class = message.split([':', '\n']).next()?;
    if class.is_empty() || class.contains(' ') {
        return None;
    }

    let mut causes = String::new();
    for line in rest.lines().filter(|line| line.starts_with("Caused by: ")) {
        causes += &format!("\n{line}");
    }
    Some(CrashReport {
        kind: ProgramFailure::Exception(class.to_owned()),
        place: first_outside(&frames, &JAVA_RUNTIME).map(|frame| frame.function.to_owned()),
        what: format!("threw an uncaught exception in thread \"{thread}\": {}{causes}", message.trim_end()),
        frames,
    })
}

/// Removes the escape sequences with which CPython 3.13 and later colours a traceback on a terminal.
fn without_colors(report: &str) -> String {
    let mut parts = report.split("\x1b[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        // The letter `m` ends a sequence.
        plain += part.split_once('m').map_or(part, |(_, text)| text);
    }
    plain
}

/// Parses the report of an exception that has ended a thread of Python. Of a chain of exceptions, the last one counts.
///
/// ```text
/// Exception in thread cleaner:
/// Traceback (most recent call last):
///   File "/app/cache.py", line 3, in clean
///     del entries[key]
/// KeyError: 'cursor'
/// ```
fn parse_python(report: &str) -> Option<CrashReport<'_>> {
    let (thread, rest) = report.strip_prefix(PYTHON_EXCEPTION)?.split_once(":\n")?;
    let lines = python_traceback(rest)?;
    // Python prints the innermost frame last.
    let frames = Vec::from_iter(lines.iter().rev().copied().filter_map(parse_python_frame));
    let message = lines.iter().find(|line| !line.starts_with(' '))?;
    let class = message.split(':').next()?;
    Some(CrashReport {
        kind: ProgramFailure::Exception(class.to_owned()),
        place: frames.first().map(|frame| frame.function.to_owned()),
        what: format!("raised an uncaught exception in thread \"{thread}\": {message}"),
        frames,
    })
}

/// The lines that follow the heading of the traceback that counts.
fn python_traceback(report: &str) -> Option<Vec<&str>> {
    // The lines of an exception group have a margin, and the tracebacks of its members follow its own.
    if let Some((_, group)) = report.split_once("+ Exception Group Traceback (most recent call last):\n") {
        return Some(group.lines().map_while(|line| line.strip_prefix("  | ")).collect());
    }
    let (_, last) = report.rsplit_once("Traceback (most recent call last):\n")?;
    Some(last.lines().collect())
}

/// Parses a frame of Python: `File "PATH", line N, in FUNCTION`.
fn parse_python_frame(line: &str) -> Option<Frame<'_>> {
    let (site, function) = line.strip_prefix("  File ")?.rsplit_once(", in ")?;
    Some(Frame { function, site })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_exception_of_a_python_thread_counts() {
        let traceback = |function, error| {
            format!("Traceback (most recent call last):\n  File \"/a.py\", line 3, in {function}\n    f()\n{error}\n")
        };
        let cause = traceback("load", "OSError");
        let last = traceback("clean", "\x1b[1;35mKeyError\x1b[0m: 'cursor'");
        let report = without_colors(&format!("Exception in thread T:\n{cause}\nDuring handling:\n\n{last}"));
        let crash = parse_python(&report).unwrap();
        assert_eq!(crash.kind, ProgramFailure::Exception("KeyError".to_owned()));
        assert_eq!(crash.place.as_deref(), Some("clean"));
    }

    #[test]
    fn a_python_heading_without_a_traceback_is_no_crash() {
        assert_eq!(parse_python("Exception in thread T:\nit was handled\n"), None);
    }

    #[test]
    fn a_panic_of_go_belongs_to_the_first_frame_outside_of_its_runtime() {
        // The message has two lines. The first goroutine has three frames, of which `panic` is the runtime's. The
        // second goroutine must be ignored.
        let report = "panic: two\n\tlines\n\ngoroutine 7 [running]:\npanic({0x1, 0x2})\n\t/go/runtime/panic.go:9 +0x1\n\
                      main.(*Log).Append(0x0)\n\tkv/log.go:12 +0x1d\ncreated by main.main\n\tkv/main.go:3 +0x2\n\n\
                      goroutine 1 [sleep]:\nmain.other()\n\tkv/other.go:1\n";
        let crash = parse_go(report).unwrap();
        assert_eq!((&*crash.kind.to_string(), crash.place.as_deref()), ("panic:kv/log.go", Some("12")));
        assert_eq!(crash.what, "panicked: two\n\tlines");
        assert_eq!(crash.frames[1], Frame { function: "main.(*Log).Append", site: "kv/log.go:12" });
        assert_eq!(crash.frames.len(), 3);
    }

    #[test]
    fn a_fatal_error_of_go_is_named_by_its_message() {
        let crash = parse_go("fatal error: all goroutines are asleep - deadlock!\n").unwrap();
        assert_eq!(crash.kind.to_string(), "fatal:all-goroutines-are-asleep-deadlock");
    }

    #[test]
    fn an_exception_is_named_by_its_class_and_its_first_own_method() {
        // The exception has two frames, of which the first is the JDK's. The frame of its cause must be ignored.
        let report = "Exception in thread \"pool 1\" a.Bad: no: way\n\tat java.base/java.util.List.get(List.java:1)\n\
                      \tat a.Log.append(Log.java:12)\nCaused by: java.io.IOException: full\n\tat a.Disk.write(Disk.java:3)\n";
        let crash = parse_java(report).unwrap();
        assert_eq!((&*crash.kind.to_string(), crash.place.as_deref()), ("exception:a.Bad", Some("a.Log.append")));
        assert!(crash.what.ends_with("\"pool 1\": a.Bad: no: way\nCaused by: java.io.IOException: full"));
        assert_eq!(crash.frames.len(), 2);
    }
}
