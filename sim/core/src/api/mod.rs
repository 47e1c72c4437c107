//! The simulator as the code on a node sees it. The crate's root exports these modules.

pub mod arrivals;
pub mod event;
pub mod fs;
pub mod group;
pub mod history;
pub mod local;
pub mod net;
pub mod node;
pub mod probe;
pub mod rand;
pub mod rpc;
pub mod sync;
pub mod task;
pub mod time;
