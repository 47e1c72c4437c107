//! What tests the protocol: the system as `seedbed` sees it, with its parameters, workloads, checks, metrics and
//! planted bugs.

mod bugs;
mod params;
mod system;
pub mod workload;

pub use params::Params;
pub use system::system;
