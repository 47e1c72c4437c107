//! Runs unmodified Linux executables in Seedbed.
//!
//! The module [`program`] starts them on the nodes of a system that is written in Rust. [`Plugin`] adds them to a `dst`
//! of your own, whose `main` calls `seedbed_tools::plug_in(&seedbed_programs::Plugin)` first. That enables `dst test`,
//! `dst maelstrom`, code coverage, and three built-in systems. Their scenarios specify the executables to run, so using
//! them requires no Rust code.
//!
//! | system | what its nodes run |
//! |---|---|
//! | `programs` | unmodified servers and clients |
//! | `maelstrom` | a node that was written for Jepsen's Maelstrom |
//! | `test` | an existing test in Rust or Go, or a test command |
//!
//! The crate is empty on hosts other than x86-64 Linux with glibc.
//!
//! # Source layout
//!
//! Each kind of test has a directory, which implements the trait `TestKind` of the commands. What runs inside the
//! simulation, such as the built-in client, is in the directory of the same name in `seedbed-program-systems`.
//!
//! | layer | directory | contents |
//! |---|---|---|
//! | 0 | `test` | existing tests and cluster tests: `dst test` |
//! | 0 | `maelstrom` | Maelstrom nodes: `dst maelstrom` |
//! | 1 | `servers` | the scenarios for a preset or a command line |
//! | 2 | `applications` | the import of Compose files, and the seeds that try fault points |

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

mod applications;
mod maelstrom;
mod servers;
mod test;

use protocols::Codecs;
use seedbed::ProgramsPlugin;
use seedbed_tools::seam::{self, TestKind};

pub use program_systems::program;

/// The argument for `seedbed_tools::plug_in`, which lets a `dst` run programs.
#[derive(Clone, Copy, Debug)]
pub struct Plugin;

impl seam::Plugin for Plugin {
    fn systems(&self) -> &'static dyn ProgramsPlugin {
        &program_systems::Plugin
    }

    fn codecs(&self) -> &'static dyn Codecs {
        &program_systems::Libraries
    }

    fn kinds(&self) -> &'static [&'static dyn TestKind] {
        &[&test::Tests, &maelstrom::Maelstrom, &servers::Servers, &applications::Applications]
    }
}
