//! What tests the library in every system that uses it: checks, metrics and the actions of operators.

pub mod checks;
mod first;
pub mod metrics;
pub mod operator;

pub use first::First;
