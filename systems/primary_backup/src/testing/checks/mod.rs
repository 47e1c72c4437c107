//! The invariants, selectors and protections: folds over the events.

mod failover;
mod roles;
mod safety;

pub use failover::Failover;
pub use roles::{Backup, LastCopy, Primary};
pub use safety::{OneServerPerView, PrimaryHasState, ReplicasAgree, ViewOrder};
