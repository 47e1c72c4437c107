//! A key/value store on Multi-Paxos, after section 3 of Lamport's "Paxos Made Simple" (2001).
//!
//! Read `wire` for the vocabulary, and then `acceptor` and `replica` beside the paper. The rest is plumbing.

mod acceptor;
mod client;
mod journal;
mod replica;
mod server;
mod store;
mod wire;

pub use client::Client;
pub use server::serve;
pub use wire::{Ballot, Id};

use std::hash::{BuildHasher, RandomState};

/// Tells whether the comma-separated list in `BUGS` named this bug at compile time. The README describes each bug.
fn bug(name: &str) -> bool {
    option_env!("BUGS").is_some_and(|list| list.split(',').any(|item| item == name))
}

/// Returns a random number below `limit`. The keys of the standard hasher are random enough for timeouts and tests.
pub fn random(limit: u64) -> u64 {
    RandomState::new().hash_one(()) % limit
}
