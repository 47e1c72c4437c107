#![doc = include_str!("../README.md")]
// A new field or variant must not break users, so each exception states its reason.
#![warn(clippy::exhaustive_enums, clippy::exhaustive_structs)]

mod error;
pub mod eventual;
mod hash;
mod history;
pub mod jepsen;
pub mod kafka;
pub mod linearizable;
pub mod lines;
pub mod meaning;
mod mentions;
#[allow(clippy::exhaustive_enums, clippy::exhaustive_structs, reason = "a system must implement every operation")]
pub mod models;
#[cfg(test)]
mod mutation;
pub mod ordered;
#[doc(hidden)]
pub mod padding;
#[doc(hidden)]
#[allow(clippy::exhaustive_enums, clippy::exhaustive_structs, reason = "it is internal")]
pub mod recording;
pub mod replies;
pub mod sessions;
#[doc(hidden)]
pub mod sort;
mod sums;
#[doc(hidden)]
pub mod text;
pub mod transactions;
mod values;
mod violation;

pub use error::ParseError;
pub use history::{Operation, Outcome};
pub use mentions::{Json, Mentions, Subject};
pub use violation::{Conclusion, Details, Invocation, Missed, Violation, Violations};

/// A step budget that is suitable for most histories. A search that exhausts it takes about ten seconds.
pub const BUDGET: u64 = 10_000_000;
