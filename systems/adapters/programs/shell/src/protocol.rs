//! The lines of JSON that a program reads and prints. A request is a writer and a [`Call`], and has one [`Line::Done`].
//! Calls of different writers run at the same time.

use serde::{Deserialize, Serialize};

use crate::transaction::Transaction;

/// What the engine is asked to do.
#[derive(Debug, Serialize, Deserialize)]
pub enum Call {
    /// The only call while the database is closed.
    Open,
    /// It waits for all earlier calls. The end of the input closes the database too.
    Close,
    /// See [`Engine::commit`](crate::Engine::commit).
    Commit(Transaction),
    /// Takes a snapshot, and reads it in several ways.
    Read {
        /// Whether it reads the keys of all writers, or only the caller's.
        all: bool,
        /// How long the snapshot is held before it is read, and again before it is read once more.
        hold_us: u64,
        /// A random number.
        choice: u64,
    },
    /// See [`Engine::maintain`](crate::Engine::maintain). It has a random number.
    Maintain(u64),
}

impl Call {
    /// The name in signatures.
    pub fn name(&self) -> &'static str {
        match self {
            Call::Open => "open",
            Call::Close => "close",
            Call::Commit(_) => "commit",
            Call::Read { .. } => "read",
            Call::Maintain(_) => "maintain",
        }
    }
}

/// The result of a call, or the engine's message.
pub type Outcome = Result<Option<Found>, String>;

/// A line of output.
#[derive(Debug, Serialize, Deserialize)]
pub enum Line {
    /// The call of this writer has returned.
    Done(u64, Outcome),
    /// See [`event`](crate::event).
    Event(String),
}

/// What a read has found.
#[derive(Debug, Serialize, Deserialize)]
pub struct Found {
    /// The transactions that are present, ascending.
    pub numbers: Vec<u64>,
    /// A disagreement between their commit records and the values.
    pub mismatch: Option<String>,
    /// A disagreement between two reads of the snapshot, or a lost increment.
    pub anomaly: Option<String>,
}
