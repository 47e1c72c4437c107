//! What the tests of the systems have in common.
//!
//! | item | purpose |
//! |---|---|
//! | [`Suite`] | the tests that every system has: one for each scenario, and one for each search for a planted bug |
//! | [`Scenarios`] | runs the scenarios of a system, for the tests that only this system has |
//! | [`experiments`] | the harness of the tests that drive a world from outside, such as the labs |
//! | [`invariants`] | runs an invariant on a written history of events |
//! | [`transcript`] | a run of Raft servers as text, for golden tests |
//! | [`latency`] | faults and percentiles for the tests of consistency latency |

#![allow(clippy::disallowed_methods, reason = "tests read the files of this repository")]

mod any;
pub mod experiments;
pub mod invariants;
pub mod latency;
mod scenarios;
mod suite;
pub mod transcript;

pub use scenarios::Scenarios;
pub use suite::Suite;
