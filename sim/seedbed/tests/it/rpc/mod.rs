//! Calls.

mod calls;
mod counting;
mod labrpc;
