//! The `dst` command as a library: list, sweep, replay and more, for any systems.
//!
//! # A `dst` of your own
//!
//! `cargo dst new system NAME` writes a complete crate of about 200 lines to start from: a lock service with clients,
//! an invariant, scenarios and a planted bug. The rest of this section explains its parts.
//!
//! A system implements [`seedbed::System`]. A binary that passes the system to [`main()`] has all commands:
//!
//! ```no_run
//! use std::process::ExitCode;
//!
//! use seedbed::{Cluster, Manifest, NoArgs, System};
//!
//! struct Nothing;
//!
//! impl System for Nothing {
//!     type Params = NoArgs;
//!     fn describe(m: &mut Manifest<Self>) {
//!         m.name("nothing", "A server that does nothing.").role("server", async |_| {});
//!     }
//!     fn build(&self, _: &NoArgs, cluster: &mut Cluster) {
//!         cluster.nodes("server", 3);
//!     }
//! }
//!
//! fn main() -> ExitCode {
//!     tools::main(vec![Box::new(Nothing)])
//! }
//! ```
//!
//! Three more steps complete the setup:
//!
//! 1. `.cargo/config.toml` sets the flag that `seedbed` needs, and the alias that the printed replay lines use:
//!
//!    ```toml
//!    [build]
//!    rustflags = ["--cfg", "madsim"]
//!
//!    [alias]
//!    dst = "run --bin my-dst --"
//!    ```
//!
//! 2. The folder `scenarios/` has the scenario files, which `cargo dst sweep` runs by default.
//!
//!    A planted bug names its scenarios as the files in `scenarios/SYSTEM/` are named, without `.toml`: see
//!    [`found_by`](seedbed::system::Planted::found_by). A sweep with `--canary NAME` fails unless it finds the bug.
//!
//! 3. CI runs `cargo dst sweep --seeds 1000 --verify --json`. The exit code is the verdict ([`Exit`]), and the last
//!    line of output is the summary.
//!
//! Tests call [`run_from`] with a [`Console`] that writes to a buffer. The `dst` program makes the runs of a sweep in
//! worker processes, by starting itself again. [`run_from`] makes them in the calling process, because its caller is
//! another program.
//!
//! # The layers of the source
//!
//! A folder imports only from lower layers, and its modules do not import each other in a cycle. A test checks both.
//!
//! | layer | folder | contents |
//! |---|---|---|
//! | 6 | `commands` | one module for each command, with its flags; the terminal |
//! | 5 | `report` | text, JSON, JUnit, Markdown, the page of a run, exports; no terminal, no flags |
//! | 4 | `sweep` | sweeps on this host and on clusters, their results, and trends across commits |
//! | 3 | `analysis` | shrinking, and the other searches that explain a failure |
//! | 2 | `exec` | makes runs: worker processes, and the pool that drives them |
//! | 1 | `catalog` | systems, scenario files and executables |
//! | 0 | `base` | exit codes, files, signals, text, the identity of the build |

// `.clippy.toml` forbids these methods for code inside a run.
#![allow(clippy::disallowed_methods, reason = "the tools run on the machine's own clock and files")]
mod analysis;
mod base;
mod catalog;
mod commands;
mod exec;
mod report;
mod sweep;

use std::ffi::OsString;
use std::process::ExitCode;

use seedbed::DynSystem;

pub use base::build::set_commit;
pub use base::exit::Exit;
pub use catalog::registry::set_omitted_systems;
pub use commands::console::Console;

/// Runs the whole program with the process's arguments and terminal.
pub fn main(systems: Vec<Box<dyn DynSystem>>) -> ExitCode {
    commands::main(&systems).into()
}

/// Runs one command without worker processes. `args` begin with the program's name, like the arguments of a process.
pub fn run_from(
    args: impl IntoIterator<Item: Into<OsString>>,
    systems: &[Box<dyn DynSystem>],
    console: &Console,
) -> Exit {
    commands::run(args.into_iter().map(Into::into).collect(), systems, console, exec::worker::Workers::Threads)
}
