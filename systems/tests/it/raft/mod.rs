//! Raft: its core without a simulator, its servers in experiments, and the replicated log in scenarios.

mod core;
mod labs;
mod scenarios;
