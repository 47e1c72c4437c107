//! The invariants, selectors and protections: folds over the events.

mod failover;
mod restored;
mod roles;
mod safety;

pub use failover::Failover;
pub use restored::StateRestored;
pub use roles::{Backup, LastCopy, Primary};
pub use safety::{OneServerPerView, PrimaryHasState, ReplicasAgree, ViewOrder};
