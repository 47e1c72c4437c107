//! What servers report to the checks without a record in the trace: see [`sim::event::note`].

use crate::{Index, Term};

/// A server has replied to a client that its entry is applied, or that it never will be.
pub struct Settled {
    /// The index of the entry.
    pub index: Index,
    /// The term of the entry.
    pub term: Term,
    /// Whether the entry is applied.
    pub is_applied: bool,
}
