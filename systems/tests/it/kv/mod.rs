//! The key/value store.

mod incidents;
mod labs;
mod params;
