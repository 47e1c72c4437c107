//! Coherent caches: several clients keep copies of the same lines. Three protocols serve the same workload.
//!
//! | [`Protocol`] | where the lines are | a read returns | a write is lost |
//! |---|---|---|---|
//! | [`directory`] | in the memory of a directory, and of the clients | the latest write | with its client |
//! | [`write_back`] | in shared storage, with a log for each client | the latest write | never |
//! | [`look_aside`] | in a database, with cache servers in front | a value that was the latest a short time ago | never |
//!
//! The first two rely on *leases*: a client's copies are valid only for a time, so that others need not wait forever
//! when it fails (Gray and Cheriton, "Leases: An Efficient Fault-Tolerant Mechanism for Distributed File Cache
//! Consistency", SOSP 1989).
//!
//! Each protocol is a directory, which says what it promises and by which check.

pub mod client;
pub mod directory;
pub mod events;
pub mod look_aside;
mod notes;
mod params;
mod system;
#[cfg(not(seedbed_real))]
pub mod testing;
pub mod write_back;

pub use params::Params;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
pub use system::Caches;
#[cfg(not(seedbed_real))]
pub use testing::system;

/// The number of a line.
pub type LineId = u32;

/// The number of a grant. It increases with each grant of a line.
pub type Epoch = u64;

/// Clocks may run fast or slow by this share.
pub const CLOCK_DRIFT: f64 = 0.05;

/// The coherence protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    /// A directory invalidates copies before it grants a write (MESI).
    Directory,
    /// Clients lock lines, and write changes to a log.
    WriteBack,
    /// Clients read from cache servers, and from a database if those have nothing.
    LookAside,
}
