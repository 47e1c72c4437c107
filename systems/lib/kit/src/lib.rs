//! Building blocks for every system, most of them for its clients.
//!
//! This crate is example code, which the installed `dst` includes. Its API is unstable: any release may change it.
//!
//! | module | contents |
//! |---|---|
//! | [`session`] | request ids, and the client table by which a server detects duplicates |
//! | [`retry`] | the retry loop with its deadline, pause and backoff, and the choice of the next server |
//! | [`tasks`] | tasks that end with their owner |
//! | [`workload`] | the arguments of workloads, and their pace |
//! | [`hash`] | the hash of keys, commands and states |
//!
//! In every system the outcome of a client operation is a `Result` with [`seedbed::OpError`], which
//! [`seedbed::Client::record`] writes into the history.

// `args!` names the crate in an attribute, where `$crate` cannot stand.
extern crate self as kit;

mod args;
pub mod hash;
pub mod retry;
pub mod session;
pub mod tasks;
#[cfg(not(seedbed_real))]
pub mod workload;
