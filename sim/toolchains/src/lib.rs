//! What Seedbed knows about the toolchains of the code under test.
//!
//! This crate is internal to Seedbed. Only the crates that run programs use it.
//!
//! | module | contents |
//! |---|---|
//! | [`build`] | builds executables and tests on the host, with Cargo and Go |
//! | [`environment`] | variables and files of variables, with the syntax of Docker Compose |

pub mod build;
pub mod environment;
