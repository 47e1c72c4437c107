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

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

pub use program_systems::{Plugin, program};
