//! The caller of a function: the innermost code outside of the simulator and the standard library.
//!
//! Code is identified by its source file: in the debug information of release builds, many functions have no full name.

use std::fmt::{self, Display, Formatter};
use std::ops::ControlFlow;

use backtrace::Symbol;

use super::progress::Busy;
use crate::base::FailureKind;
use crate::base::failure::short;

/// A source location.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Site {
    file: String,
    line: u32,
}

/// The code that made a call.
#[derive(Clone, Debug, Default)]
pub(crate) struct Caller {
    /// Where the call is, if the program has debug information.
    call: Option<Site>,
    /// Where the project's own code called the library that made the call.
    from: Option<Site>,
    /// Whether the call is made to print a backtrace or a panic.
    pub reports: bool,
}

/// The files that report a call. They are never its caller.
const REPORTERS: [&str; 2] = ["boundary/", "world/fatal.rs"];

/// The file that polls and drops the code under test. No frame above it belongs to a task.
const DRIVER: &str = "world/drive.rs";

/// Whether a source file belongs to the simulator or to its harness.
pub(super) fn is_simulator(file: &str) -> bool {
    ["core", "harness", "linux", "platform"].iter().any(|part| is_in(file, part, ""))
}

/// Whether a file is in the crate `seedbed-PART`, with a path below `src` that begins with `prefix`. The directory of
/// the crate is `sim/PART` in the repository, and has the name of the package in a registry or among vendored crates.
fn is_in(file: &str, part: &str, prefix: &str) -> bool {
    let Some((directory, path)) = file.rsplit_once("/src/") else { return false };
    let (parent, name) = directory.rsplit_once('/').unwrap_or(("", directory));
    let version = name.strip_prefix("seedbed-").and_then(|name| name.strip_prefix(part));
    let is_package = version.is_some_and(|version| ["", concat!("-", env!("CARGO_PKG_VERSION"))].contains(&version));
    (is_package || name == part && parent.ends_with("sim")) && path.starts_with(prefix)
}

/// Finds the caller of an intercepted function, or the code that a signal has interrupted.
pub(crate) fn caller() -> Caller {
    caller_of(|file| REPORTERS.iter().any(|reporter| is_in(file, "core", reporter)))
}

/// Visits the functions on the stack with their source files, innermost first, until `visit` breaks.
fn walk_stack(mut visit: impl FnMut(&Symbol, String) -> ControlFlow<()>) {
    let _busy = Busy::in_simulator();
    let mut flow = ControlFlow::Continue(());
    backtrace::trace(|frame| {
        // A frame has a symbol for each function that was inlined into it.
        backtrace::resolve_frame(frame, |symbol| {
            if flow.is_continue() {
                flow = visit(symbol, symbol.filename().map(|file| file.display().to_string()).unwrap_or_default());
            }
        });
        flow.is_continue()
    });
}

/// Finds the caller of the code in the files that `is_callee` accepts.
pub(super) fn caller_of(is_callee: fn(&str) -> bool) -> Caller {
    let mut caller = Caller::default();
    let mut is_below = false;
    walk_stack(|symbol, file| {
        if is_callee(&file) {
            is_below = true;
        } else if is_below {
            let name = symbol.name().map(|name| name.to_string()).unwrap_or_default();
            return caller.add(&name, file, symbol.lineno());
        }
        ControlFlow::Continue(())
    });
    caller
}

/// The innermost source line outside of the simulator that awaits the future being polled.
pub(super) fn awaiting() -> Option<String> {
    let mut site = None;
    walk_stack(|symbol, file| {
        let is_polled = is_in(&file, "core", DRIVER);
        if !is_skipped(&file) && !is_library(&file) && !is_simulator(&file) {
            site = symbol.lineno().map(|line| Site { file, line }.to_string());
        }
        if site.is_some() || is_polled { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    site
}

/// The frames of the running task, innermost first, without those of the simulator, of std and of async plumbing.
#[derive(Default)]
pub(super) struct Backtrace(Vec<(String, Site)>);

/// Crates whose frames lie between the simulator and any code under test.
const PLUMBING: [&str; 5] = ["/backtrace-0", "/madsim-", "/async-task-", "/tokio-1", "/futures-"];

const MAX_FRAMES: usize = 24;

impl Backtrace {
    pub(super) fn capture() -> Backtrace {
        let mut frames = Vec::new();
        walk_stack(|symbol, file| {
            if is_in(&file, "core", DRIVER) {
                return ControlFlow::Break(());
            }
            let is_plumbing = is_simulator(&file) || PLUMBING.iter().any(|part| file.contains(part));
            if !is_skipped(&file) && !is_plumbing {
                let function = symbol.name().map(|name| format!("{name:#}")).unwrap_or_default();
                frames.push((function, Site { file, line: symbol.lineno().unwrap_or(0) }));
            }
            ControlFlow::Continue(())
        });
        Backtrace(frames)
    }

    /// The file and the line to blame for a panic at `place`: the innermost frame of the crate under test. That crate
    /// is the outermost library on the stack. Without a library, a panic in std belongs to its caller.
    pub(super) fn culprit<'a>(&'a self, place: (&'a str, u32)) -> (&'a str, u32) {
        let mut sites = [place].into_iter().chain(self.0.iter().map(|(_, site)| (site.file.as_str(), site.line)));
        let crate_of = |file: &'a str| short(file).split('/').next();
        let found = match sites.clone().rfind(|(file, _)| is_library(file)) {
            Some((library, _)) => sites.find(|(file, _)| crate_of(file) == crate_of(library)),
            None => sites.find(|(file, _)| !is_skipped(file)),
        };
        found.filter(|_| !self.0.is_empty()).unwrap_or(place)
    }
}

impl Display for Backtrace {
    /// Each frame on a new line.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (function, site) in self.0.iter().take(MAX_FRAMES) {
            // Generic arguments can fill a screen.
            let is_plain = |(name, _): &(&str, &str)| !name.is_empty() && !name.contains("::");
            let function = function.split_once('<').filter(is_plain).map_or(&**function, |(name, _)| name);
            write!(f, "\n  at {site} in {function}")?;
        }
        Ok(())
    }
}

fn is_library(file: &str) -> bool {
    ["/registry/src/", "/git/checkouts/", "/vendor/"].iter().any(|directory| file.contains(directory))
}

impl Caller {
    /// Visits the next outer frame. Breaks when the caller is found.
    fn add(&mut self, name: &str, file: String, line: Option<u32>) -> ControlFlow<()> {
        if is_in(&file, "core", DRIVER) {
            return ControlFlow::Break(());
        }
        self.reports |= is_report(name, &file);
        let Some(line) = line.filter(|_| !is_skipped(&file)) else { return ControlFlow::Continue(()) };
        let is_library = is_library(&file);
        let site = Site { file, line };
        if self.call.is_none() {
            self.call = Some(site);
        } else if !is_library {
            self.from = Some(site);
        }
        if is_library { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }

    /// Whether there is no debug information for the caller.
    pub(crate) fn is_unknown(&self) -> bool {
        self.call.is_none()
    }

    /// The kind of failure if the call is refused.
    pub(crate) fn refused(&self, call: &str) -> FailureKind {
        FailureKind::RefusedCall { call: call.to_owned(), file: self.file().to_owned() }
    }

    /// The source file to blame, which is the project's own if there is one; `?` if it is unknown.
    pub(crate) fn file(&self) -> &str {
        self.blamed().map_or("?", |site| short(&site.file))
    }

    /// The line in that file; 0 if it is unknown.
    pub(crate) fn line(&self) -> u32 {
        self.blamed().map_or(0, |site| site.line)
    }

    fn blamed(&self) -> Option<&Site> {
        self.from.as_ref().or(self.call.as_ref())
    }
}

/// Whether a function prints a backtrace, a panic or an allocation failure. Such a function reads the program's own
/// files.
fn is_report(name: &str, file: &str) -> bool {
    let catches = ["catch_unwind", "do_call", "try"].iter().any(|end| name.contains(end));
    let is_of = |part: &str| file.contains(part);
    is_of("/src/panicking.rs") && !catches
        || is_of("/std/src/alloc.rs")
        || is_of("/std/src/backtrace.rs")
        || is_of("/library/backtrace/")
        || is_of("/std/src/../../backtrace/")
        || is_of("/backtrace-0.")
}

/// Whether a frame in this file is skipped: it belongs to the standard library, the C library, or the simulator's core.
fn is_skipped(file: &str) -> bool {
    let is_std = file.starts_with("/rustc/") || file.starts_with("library/") || file.contains("/rustlib/src/");
    let is_core = is_in(file, "core", "world/") || is_in(file, "core", "kernel/") || is_in(file, "platform", "");
    is_std || is_core || !file.ends_with(".rs")
}

impl Display for Caller {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Some(call) = &self.call else { return write!(f, "at an unknown location") };
        write!(f, "at {call}")?;
        match &self.from {
            Some(from) => write!(f, ", called at {from}"),
            None => Ok(()),
        }
    }
}

impl Display for Site {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", short(&self.file), self.line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_belongs_to_the_library_that_the_adapter_called() {
        let bytes = "/registry/src/x/bytes-1/src/lib.rs";
        let log = "/registry/src/x/db-2/src/log.rs";
        let api = "/registry/src/x/db-2/src/lib.rs";
        let own = "/me/adapter/src/main.rs";
        let std = "/rustc/1/library/core/src/time.rs";
        let of = |files: &[&str]| {
            Backtrace(files.iter().map(|&file| (String::new(), Site { file: file.to_owned(), line: 1 })).collect())
        };
        assert_eq!(of(&[bytes, own, log, api, own]).culprit((bytes, 7)), (log, 1));
        assert_eq!(of(&[log, api, own]).culprit((std, 7)), (log, 1));
        assert_eq!(of(&[own]).culprit((std, 7)), (own, 1));
        assert_eq!(of(&[]).culprit((bytes, 7)), (bytes, 7));
    }

    #[test]
    fn the_simulator_is_recognised_in_the_repository_and_in_its_packages() {
        let package = concat!("/registry/src/x/seedbed-core-", env!("CARGO_PKG_VERSION"));
        for directory in ["sim/core", "/home/me/src/seedbed/sim/core", package, "/me/vendor/seedbed-core"] {
            assert!(is_in(&format!("{directory}/src/{DRIVER}"), "core", DRIVER), "{directory}");
            assert!(!is_in(&format!("{directory}/src/api/time.rs"), "core", DRIVER), "{directory}");
        }
        assert!(!is_simulator("/me/core/src/lib.rs") && !is_simulator("/me/seedbed-core-demo/src/lib.rs"));
    }

    #[test]
    fn paths_start_at_the_crate() {
        assert_eq!(short("/home/me/work/systems/src/kv/server.rs"), "systems/src/kv/server.rs");
        assert_eq!(short("systems/src/kv/server.rs"), "systems/src/kv/server.rs");
        assert_eq!(short("/home/me/src/work/sim/seedbed/tests/it/net.rs"), "seedbed/tests/it/net.rs");
    }
}
