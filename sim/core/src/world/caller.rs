//! Finds the code under test that is to blame for a refused call, a hang or a panic, by walking the stack.
//!
//! Frames are classified by their source files, because many functions have no full name in the debug information of a
//! release build. A file belongs to the simulator, to the standard library, to a *library* (a dependency that Cargo has
//! fetched), or to the project's own code.
//!
//! There are three searches. Each goes from the innermost frame outwards, and ends where the simulator has polled the
//! task.
//!
//! | search | result |
//! |---|---|
//! | [`caller`] | the line that has made a call; if that is in a library, also the project's line that led there |
//! | [`await_site`] | the project's line at which a task waits |
//! | [`Backtrace::capture`] | all frames of the code under test, for the report of a panic |

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};
use std::ops::ControlFlow;
use std::sync::{Mutex, PoisonError};

use backtrace::Symbol;
use platform::rust::{is_file_of_dependency, is_file_of_std, plain_name};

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
    pub is_reporting: bool,
}

/// The files that intercept a call or a signal. The search for the caller begins beyond their frames.
const INTERCEPTORS: [&str; 2] = ["boundary/", "world/fatal.rs"];

/// The file that polls and drops the code under test. No frame above it belongs to a task.
const DRIVER: &str = "world/drive.rs";

/// Whether a source file belongs to the simulator or to its harness.
pub(super) fn is_simulator(file: &str) -> bool {
    ["core", "harness", "linux", "platform"].iter().any(|part| is_in_crate(file, part, ""))
}

/// Whether a file is in the crate `seedbed-PART`, with a path below `src` that begins with `prefix`. The directory of
/// the crate is `sim/PART` in the repository, and has the name of the package in a registry or among vendored crates.
fn is_in_crate(file: &str, part: &str, prefix: &str) -> bool {
    let Some((directory, path)) = file.rsplit_once("/src/") else { return false };
    let (parent, name) = directory.rsplit_once('/').unwrap_or(("", directory));
    let is_in_repository = name == part && parent.ends_with("sim");
    (is_in_repository || is_package_directory(name, part)) && path.starts_with(prefix)
}

/// Whether a name is `seedbed-PART` or `seedbed-PART-VERSION`.
fn is_package_directory(name: &str, part: &str) -> bool {
    const VERSION_SUFFIX: &str = concat!("-", env!("CARGO_PKG_VERSION"));
    let package = name.strip_suffix(VERSION_SUFFIX).unwrap_or(name);
    package.strip_prefix("seedbed-") == Some(part)
}

/// Finds the caller of an intercepted function, or the code that a signal has interrupted.
pub(crate) fn caller() -> Caller {
    caller_of(|file| INTERCEPTORS.iter().any(|interceptor| is_in_crate(file, "core", interceptor)))
}

/// The return addresses whose source lines this process has looked up.
static RESOLVED: Mutex<BTreeSet<usize>> = Mutex::new(BTreeSet::new());

/// Takes the return addresses that were looked up since the last call. A process that looks them up too has the same
/// debug information cached afterwards.
pub(crate) fn take_resolved() -> BTreeSet<usize> {
    std::mem::take(&mut RESOLVED.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Visits the functions on the stack with their source files, innermost first, until `visit` breaks.
fn walk_stack(mut visit: impl FnMut(&Symbol, String) -> ControlFlow<()>) {
    let _busy = Busy::in_simulator();
    let mut flow = ControlFlow::Continue(());
    backtrace::trace(|frame| {
        // A signal handler may have interrupted this very function.
        if let Ok(mut resolved) = RESOLVED.try_lock() {
            resolved.insert(frame.ip().addr());
        }
        // A frame has a symbol for each function that was inlined into it.
        backtrace::resolve_frame(frame, |symbol| {
            if flow.is_continue() {
                let file = symbol.filename().map(|file| file.display().to_string()).unwrap_or_default();
                flow = visit(symbol, file);
            }
        });
        flow.is_continue()
    });
}

/// Finds the caller of the code in the files that `is_callee` accepts.
pub(super) fn caller_of(is_callee: fn(&str) -> bool) -> Caller {
    let mut caller = Caller::default();
    let mut has_passed_callee = false;
    walk_stack(|symbol, file| {
        if is_callee(&file) {
            has_passed_callee = true;
        } else if has_passed_callee {
            let name = symbol.name().map(|name| plain_name(&format!("{name:#}"))).unwrap_or_default();
            return caller.visit_frame(&name, file, symbol.lineno());
        }
        ControlFlow::Continue(())
    });
    caller
}

/// The innermost source line outside of the simulator that awaits the future being polled.
pub(super) fn await_site() -> Option<String> {
    let mut site = None;
    walk_stack(|symbol, file| {
        let is_end_of_task = is_in_crate(&file, "core", DRIVER);
        if !is_runtime(&file) && !is_library(&file) && !is_simulator(&file) {
            site = symbol.lineno().map(|line| Site { file, line }.to_string());
        }
        if site.is_some() || is_end_of_task { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    site
}

/// The frames of the running task, innermost first, without those of the simulator, of std and of async plumbing.
#[derive(Default)]
pub(super) struct Backtrace {
    frames: Vec<Frame>,
}

struct Frame {
    function: String,
    site: Site,
}

/// Crates whose frames lie between the simulator and any code under test.
const PLUMBING: [&str; 5] = ["/backtrace-0", "/madsim-", "/async-task-", "/tokio-1", "/futures-"];

/// The most frames of a backtrace that are printed.
const MAX_FRAMES: usize = 24;

impl Backtrace {
    pub(super) fn capture() -> Backtrace {
        let mut frames = Vec::new();
        walk_stack(|symbol, file| {
            if is_in_crate(&file, "core", DRIVER) {
                return ControlFlow::Break(());
            }
            let is_plumbing = is_simulator(&file) || PLUMBING.iter().any(|part| file.contains(part));
            if !is_runtime(&file) && !is_plumbing {
                let function = symbol.name().map(|name| format!("{name:#}")).unwrap_or_default();
                let site = Site { file, line: symbol.lineno().unwrap_or(0) };
                frames.push(Frame { function, site });
            }
            ControlFlow::Continue(())
        });
        Backtrace { frames }
    }

    /// The file and the line to blame for a panic at `panic_site`.
    ///
    /// If the stack has libraries, the outermost one is taken to be under test, and its innermost frame is blamed. For
    /// example, if an adapter calls a database, which passes a bad index to `bytes`, that line of the database is
    /// blamed. Without a library, it is the innermost frame outside of the [runtime](is_runtime).
    pub(super) fn culprit<'a>(&'a self, panic_site: (&'a str, u32)) -> (&'a str, u32) {
        if self.frames.is_empty() {
            return panic_site;
        }
        let mut sites = vec![panic_site];
        sites.extend(self.frames.iter().map(|frame| (frame.site.file.as_str(), frame.site.line)));

        let outermost_library = sites.iter().rfind(|(file, _)| is_library(file));
        let blamed = match outermost_library {
            Some((library, _)) => sites.iter().find(|(file, _)| crate_of(file) == crate_of(library)),
            None => sites.iter().find(|(file, _)| !is_runtime(file)),
        };
        blamed.copied().unwrap_or(panic_site)
    }
}

impl Display for Backtrace {
    /// Each frame on a new line.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for Frame { function, site } in self.frames.iter().take(MAX_FRAMES) {
            let function = plain_name(function);
            write!(f, "\n  at {site} in {function}")?;
        }
        Ok(())
    }
}

/// The name of the directory of a source file's crate.
fn crate_of(file: &str) -> Option<&str> {
    short(file).split('/').next()
}

fn is_library(file: &str) -> bool {
    is_file_of_dependency(file) && !is_file_of_std(file)
}

impl Caller {
    /// Visits the next outer frame. Breaks when the caller is found.
    fn visit_frame(&mut self, name: &str, file: String, line: Option<u32>) -> ControlFlow<()> {
        if is_in_crate(&file, "core", DRIVER) {
            return ControlFlow::Break(());
        }
        self.is_reporting |= prints_diagnostics(name, &file);
        if is_runtime(&file) {
            return ControlFlow::Continue(());
        }
        let Some(line) = line else { return ControlFlow::Continue(()) };

        // The first such frame has made the call. If it is in a library, the search goes on to the project's own code.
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
fn prints_diagnostics(name: &str, file: &str) -> bool {
    const FILES: [&str; 5] = [
        "/std/src/alloc.rs",
        "/std/src/backtrace.rs",
        "/library/backtrace/",
        "/std/src/../../backtrace/",
        "/backtrace-0.",
    ];

    // The file that reports panics also has the functions that catch them.
    let catches_panic = ["catch_unwind", "do_call", "try"].iter().any(|part| name.contains(part));
    let reports_panic = file.contains("/src/panicking.rs") && !catches_panic;
    reports_panic || FILES.iter().any(|part| file.contains(part))
}

/// Whether a file is never blamed, because it belongs to the standard library, the C library, or the simulator's core.
fn is_runtime(file: &str) -> bool {
    let is_core = is_in_crate(file, "core", "world/")
        || is_in_crate(file, "core", "kernel/")
        || is_in_crate(file, "platform", "");
    is_file_of_std(file) || is_core || !file.ends_with(".rs")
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

    fn stack(files: &[&str]) -> Backtrace {
        let sites = files.iter().map(|&file| Site { file: file.to_owned(), line: 1 });
        Backtrace { frames: sites.map(|site| Frame { function: String::new(), site }).collect() }
    }

    #[test]
    fn a_panic_belongs_to_the_library_that_the_adapter_called() {
        let bytes = "/registry/src/x/bytes-1/src/lib.rs";
        let log = "/registry/src/x/db-2/src/log.rs";
        let api = "/registry/src/x/db-2/src/lib.rs";
        let own = "/me/adapter/src/main.rs";
        let std = "/rustc/1/library/core/src/time.rs";

        // The innermost frame comes first. The panic is on line 7, and all frames are on line 1. `db` is the outermost
        // library, so its innermost frame is blamed for a panic in `bytes` or in std.
        assert_eq!(stack(&[bytes, own, log, api, own]).culprit((bytes, 7)), (log, 1));
        assert_eq!(stack(&[log, api, own]).culprit((std, 7)), (log, 1));

        // Without a library, the caller of std is blamed. Without any frame, the panic keeps its own location.
        assert_eq!(stack(&[own]).culprit((std, 7)), (own, 1));
        assert_eq!(stack(&[]).culprit((bytes, 7)), (bytes, 7));
    }

    #[test]
    fn std_is_recognised_wherever_it_was_built() {
        for directory in [
            "",
            "/rustc/0123abcd/",
            "/home/me/.rustup/toolchains/stable/lib/rustlib/src/rust/",
            "/usr/src/rustc-1.99.1/",
            "/usr/src/debug/rust/rustc-1.99.1-src/",
            "/usr/src/debug/rust-1.99.1-1.fc45.x86_64/",
            "/builddir/build/BUILD/rust-1.99.1-build/rustc-1.99.1-src/",
            "/build/rustc-1.99.1-src/",
        ] {
            let own = "/me/adapter/src/main.rs";
            let std = format!("{directory}library/core/src/time.rs");
            assert_eq!(stack(&[own]).culprit((&std, 7)), (own, 1), "{directory}");
        }
        for file in ["/rust/deps/hashbrown-0.16.1/src/map.rs", "/usr/src/rustc-1.99.1/vendor/hashbrown/src/map.rs"] {
            assert!(is_runtime(file) && !is_library(file), "{file}");
        }
    }

    #[test]
    fn a_project_may_have_a_directory_named_library() {
        for file in [
            "/me/library/core/src/lib.rs",
            "/me/rust-101/library/core/src/lib.rs",
            "/usr/src/app/library/std/src/lib.rs",
            "library/src/lib.rs",
            "library/loans/src/lib.rs",
        ] {
            assert!(!is_runtime(file), "{file}");
        }
    }

    #[test]
    fn a_library_is_recognised_by_its_trimmed_path() {
        assert!(is_library("/cargo/registry/6f17d22d/db-2/src/log.rs") && is_library("/cargo/git/6f17/abc/src/log.rs"));
        assert!(!is_library("./src/log.rs") && !is_library("/cargo/deps/db-2/src/log.rs"));
    }

    #[test]
    fn the_simulator_is_recognised_in_the_repository_and_in_its_packages() {
        let package = concat!("/registry/src/x/seedbed-core-", env!("CARGO_PKG_VERSION"));
        for directory in ["sim/core", "/home/me/src/seedbed/sim/core", package, "/me/vendor/seedbed-core"] {
            assert!(is_in_crate(&format!("{directory}/src/{DRIVER}"), "core", DRIVER), "{directory}");
            assert!(!is_in_crate(&format!("{directory}/src/api/time.rs"), "core", DRIVER), "{directory}");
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
