//! Raft: its core without a simulator, and its servers in experiments.

mod core;
mod labs;
