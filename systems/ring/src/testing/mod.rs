//! What tests the protocol: the `seedbed::System`, with its parameters, workloads, checks, metrics and planted bugs.

mod bugs;
pub mod checks;
pub mod metrics;
pub mod operator;
mod params;
mod system;
pub mod workload;

pub use params::Params;
pub use system::system;
