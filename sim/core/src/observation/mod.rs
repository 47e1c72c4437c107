//! What a system reports about itself, as plain values: events and their listeners, probes, and the history of client
//! operations.

pub mod assertion;
pub mod errnos;
pub mod event;
mod export;
pub mod families;
pub mod history;
pub(crate) mod listeners;
pub mod occurrence;
pub mod probe;
