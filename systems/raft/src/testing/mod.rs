//! What tests the protocol: the system as `seedbed` sees it, with its parameters, workloads, checks, metrics and
//! planted bugs.

mod bugs;
pub mod checks;
mod params;
mod system;
mod workload;

pub use params::Params;
pub use system::system;
