//! The checks of clients' histories, and the invariants over the states of all nodes.
//!
//! The invariants learn what each node has from the records of its log, and not from its replies. The rules that one
//! node can check are in the module `monitor`.

mod anti_entropy;
mod deletion;
mod history;
mod placement;
mod quorum;
mod replicas;
mod restored;
mod writes;

pub use anti_entropy::AntiEntropy;
pub use deletion::SafeDeletion;
pub use history::{FreshReads, LAST_KEY, NoResurrection, NothingLost, RingOp, SessionGuarantees};
pub use placement::Placement;
pub use quorum::OnQuorum;
pub use restored::RestoredState;
pub use writes::UniqueWrites;
