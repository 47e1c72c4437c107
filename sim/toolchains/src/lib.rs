//! Builds executables and tests on the host, with Cargo and Go.
//!
//! This crate is internal to Seedbed. Only the crates that run programs use it.

pub mod build;
