//! What tests the protocol: the system as `seedbed` sees it, with its parameters, workloads, checks, metrics and
//! planted bugs.

mod bugs;
pub mod checks;
mod system;
pub mod workload;

pub use system::system;
