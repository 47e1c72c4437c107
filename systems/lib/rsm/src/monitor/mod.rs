//! Runtime monitors of one client and of one replica, for the promises that a history does not show: deadlines,
//! retries, the size of the log. Like the monitor of a Raft server, each keeps its own records and fails the run at
//! the step that breaks a rule.

mod client;
mod replica;

pub(super) use client::{ClientMonitor, Response};
pub(super) use replica::{SnapshotMonitor, leading, query, submit};
