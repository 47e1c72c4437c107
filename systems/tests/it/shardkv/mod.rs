//! The sharded key/value store.

mod controller_labs;
mod lab;
mod operator_labs;
mod scenarios;
mod store_labs;
