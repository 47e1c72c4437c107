//! What a system reports about itself, as plain values: events and their listeners, probes, and the history of client
//! operations.

pub(crate) mod assertion;
pub(crate) mod coverage;
pub(crate) mod event;
mod export;
pub(crate) mod history;
pub(crate) mod listeners;
pub(crate) mod probe;
