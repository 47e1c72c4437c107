//! What Seedbed knows about the toolchains of the code under test.
//!
//! This crate is internal to Seedbed. Both the commands and the crates that run programs use it, so it depends on
//! neither.
//!
//! | module | contents |
//! |---|---|
//! | [`build`] | builds executables and tests on the host, with Cargo and Go |
//! | [`environment`] | variables and files of variables, with the syntax of Docker Compose |
//! | [`test`](mod@test) | the output, the verdicts and the environment of test executables |

pub mod build;
pub mod environment;
pub mod test;
