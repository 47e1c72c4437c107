//! What the code on a node calls. The real back end shares most of these modules, and has its own version of the rest.

#[cfg(not(seedbed_real))]
pub mod arrivals;
#[cfg(not(seedbed_real))]
pub mod event;
#[cfg(not(seedbed_real))]
pub mod fs;
pub mod group;
#[cfg(not(seedbed_real))]
pub mod history;
pub mod local;
#[cfg(not(seedbed_real))]
pub mod net;
pub mod node;
#[cfg(not(seedbed_real))]
pub mod probe;
pub mod rand;
pub mod rpc;
pub mod sync;
pub mod task;
pub mod time;

#[cfg(seedbed_real)]
pub use crate::real::{event, fs, net, probe};
