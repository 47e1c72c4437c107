//! The exports that exist only with the real back end, or that are smaller there.

pub use seedbed_harness::real;
pub use seedbed_harness::real::{Manifest, System};

/// The types with which protocol code describes its operations and its violated assertions.
pub mod check {
    pub use ::check::{Violation, transactions};
}

/// The type with which a system rejects its settings.
pub mod scenario {
    pub use seedbed_core::base::Diagnostic;
}

/// The calls with which protocol code informs the simulator's metrics.
pub mod metric {
    /// Does nothing, since real nodes are not measured.
    pub fn set_members(_candidates: &[crate::NodeId], _members: &[crate::NodeId]) {}
}
