//! The `dst` command as a library. It provides `dst sweep`, `dst replay` and all other commands for your own systems.
//!
//! # Building a `dst` for your own system
//!
//! The quickest way to start is `dst new system NAME`, which generates a complete crate: a small replicated store
//! with clients, checks, scenarios and a planted bug. The rest of this section explains how such a crate is put
//! together.
//!
//! A system implements [`seedbed::System`]. A binary that passes the system to [`main()`] provides every `dst` command:
//!
//! ```no_run
//! use std::process::ExitCode;
//!
//! use seedbed::{Manifest, NoArgs, System, Topology};
//!
//! struct Nothing;
//!
//! impl System for Nothing {
//!     type Params = NoArgs;
//!     fn describe(m: &mut Manifest<Self>) {
//!         m.name("nothing", "A server that does nothing.").role("server", async |_| {});
//!     }
//!     fn build(&self, _: &NoArgs, cluster: &mut Topology) {
//!         cluster.nodes("server", 3);
//!     }
//! }
//!
//! fn main() -> ExitCode {
//!     seedbed_tools::main(vec![Box::new(Nothing)])
//! }
//! ```
//!
//! Three more steps complete the setup:
//!
//! 1. `.cargo/config.toml` sets the compiler flag that `seedbed` needs, and the alias that printed commands use:
//!
//!    ```toml
//!    [target.'cfg(any(true, seedbed))']
//!    rustflags = "--cfg madsim"
//!
//!    [alias]
//!    dst = "run --bin my-dst --"
//!    ```
//!
//! 2. The directory `scenarios/` contains the scenario files, which `cargo dst sweep` runs by default.
//!
//!    A planted bug refers to the scenarios in `scenarios/SYSTEM/` by file name, without `.toml`; see
//!    [`found_by`](seedbed::system::Planted::found_by). A sweep with `--canary NAME` fails unless it finds the bug.
//!
//! 3. CI runs `cargo dst sweep --seeds 1000 --verify --json`. The exit code is the verdict ([`Exit`]), and the last
//!    line of output is the summary.
//!
//! To run a command from a test, call [`run_from`] with a [`Console`] that writes to a buffer. [`main()`] executes the
//! runs of a sweep in worker processes, which are copies of the current executable. [`run_from`] executes them in the
//! calling process, because the caller's executable cannot act as a worker.
//!
//! # Programs
//!
//! To run unmodified executables too, add the crate `seedbed-programs`, and call [`plug_in`]. It brings the built-in
//! systems, the loader and the model of Linux, which a `dst` for native systems does not need to compile.
//!
//! # Source layout
//!
//! Each directory imports only from lower layers, and its modules have no import cycles. A test enforces both rules.
//!
//! | layer | directory | contents |
//! |---|---|---|
//! | 7 | `seam` | all that `seedbed-programs` sees of this crate |
//! | 6 | `commands` | one module for each command, with its options; terminal output |
//! | 5 | `report` | text, JSON, JUnit, Markdown, HTML pages and exports; independent of the terminal and of options |
//! | 4 | `sweep` | sweeps on this host and on clusters, their results, and trends across commits |
//! | 3 | `analysis` | shrinking, and the other searches that explain a failure |
//! | 2 | `exec` | executes runs: worker processes, and the pool that drives them |
//! | 1 | `catalog` | systems, scenario files and executables |
//! | 0 | `base` | exit codes, files and outputs, signals, text, the identity of the build |

#![allow(missing_docs, reason = "`seam` makes internal types public, whose plain fields have no comments")]
#![allow(rustdoc::private_intra_doc_links, reason = "the comments of those types are for readers of the source")]

mod analysis;
mod base;
mod catalog;
mod commands;
mod exec;
mod report;
#[doc(hidden)]
pub mod seam;
mod sweep;

use std::ffi::OsString;
use std::process::ExitCode;

use seedbed::DynSystem;

pub use base::build::{set_commit, set_features};
pub use base::command_line::disable_alias;
pub use base::exit::Exit;
pub use catalog::omitted::{delegate_systems, set_omitted_systems};
pub use catalog::presets::presets;
pub use catalog::programs::delegate_programs;
pub use commands::console::Console;
pub use exec::worker::watchdog::set_shortest_hang;

/// Lets this `dst` run unmodified programs. Call it before [`main()`]; only the first call has an effect.
///
/// ```no_run
/// fn main() -> std::process::ExitCode {
///     seedbed_tools::plug_in(&seedbed_programs::Plugin);
///     seedbed_tools::main(Vec::new())
/// }
/// ```
pub fn plug_in(programs: &'static impl seam::Plugin) {
    catalog::programs::provide(programs.systems(), programs.codecs());
    commands::kind::provide(programs.kinds());
}

/// Runs `dst` for the given systems, using the process's arguments and terminal, and returns the exit code.
///
/// Call this from the `main` function of your binary. The built-in systems, such as `programs`, need [`plug_in`].
pub fn main(systems: Vec<Box<dyn DynSystem>>) -> ExitCode {
    commands::main(&systems).into()
}

/// Like [`main()`], for the `dst` that Seedbed distributes.
///
/// In a user's crate that has the name of an example, the scenarios mean the user's system. The example is left out
/// there, so that its verdict cannot be taken for one about that crate.
#[doc(hidden)]
pub fn main_with_examples(mut examples: Vec<Box<dyn DynSystem>>) -> ExitCode {
    disable_alias();
    if let Some(name) = catalog::own_crate::name() {
        examples.retain(|example| example.description().name != name);
    }
    main(examples)
}

/// Runs one `dst` command in the calling process, without worker processes, and writes its output to `console`.
///
/// The first element of `args` is the program's name, as in [`std::env::args`].
///
/// Several threads may call this at the same time. A command that uses saved copies of programs, such as the replay of
/// a bundle, waits for the other commands to end, and then runs alone. It cannot wait for a direct call of
/// [`seedbed::run()`], so do not run programs in that way beside it.
pub fn run_from(
    args: impl IntoIterator<Item: Into<OsString>>,
    systems: &[Box<dyn DynSystem>],
    console: &Console,
) -> Exit {
    commands::run(args.into_iter().map(Into::into).collect(), systems, console, exec::worker::Workers::Threads)
}
