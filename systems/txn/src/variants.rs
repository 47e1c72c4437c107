//! The variants of the protocol, among which the parameters choose.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How transactions are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    /// Two-phase commit with presumed abort. A participant that has voted yes is blocked while the coordinator is down.
    TwoPhase,
    /// Three-phase commit. The participants decide by themselves when the coordinator has crashed. Not safe when the
    /// network is partitioned.
    ThreePhase,
}

/// The method of concurrency control.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Concurrency {
    /// Strict two-phase locking: serializable.
    Locking,
    /// Reads from a snapshot, and the first committer wins: snapshot isolation.
    Snapshot,
}

/// The method of deadlock prevention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Deadlock {
    /// An older transaction waits for a younger one; a younger one dies: it aborts.
    WaitDie,
    /// An older transaction wounds a younger one: it aborts it. A younger one waits.
    WoundWait,
}

/// Where timestamps come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Timestamps {
    /// A timestamp oracle: the timestamp of a commit is the index of its entry in the coordinator's log.
    Oracle,
    /// From wall clocks whose error is bounded, with commit wait.
    Clocks,
}
