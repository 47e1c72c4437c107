//! Replicated state machines from outside, with a counter as the state.

mod counter;
mod groups;
mod leadership;
mod metrics;
mod promises;
mod replacement;
