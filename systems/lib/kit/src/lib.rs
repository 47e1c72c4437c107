//! What every system needs for its clients, so that no system writes it again.
//!
//! | module | contents |
//! |---|---|
//! | [`session`] | numbered requests, and the table by which a server recognises a repeated request |
//! | [`retry`] | retries until a deadline, and the choice of the next server |
//! | [`tasks`] | tasks that end with their owner |
//! | [`workload`] | the arguments of workloads, and their pace |
//!
//! In every system the outcome of a client operation is a `Result` with [`sim::OpError`], which [`sim::Client::record`]
//! writes into the history.

pub mod retry;
pub mod session;
pub mod tasks;
pub mod workload;
