//! The checks of the journal. Most inspect the simulated disk, and so do not depend on what the journal says.

mod availability;
mod compaction;
mod crash_states;
mod damage;
mod durability;
#[cfg(test)]
mod file_tests;
mod files;
mod ledger;
mod marks;
mod model;
mod ordered;
mod redundancy;

pub use availability::Availability;
pub use compaction::Compaction;
pub use crash_states::Reopens;
pub use damage::DamageClassified;
pub use durability::{Durable, ReadBack};
pub use marks::MarksDurable;
pub use model::Model;
pub use ordered::Ordered;
pub use redundancy::SnapshotRedundancy;
