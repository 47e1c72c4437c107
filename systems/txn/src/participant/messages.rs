//! The commands and queries of a participant, and their replies.

use seedbed::check::transactions::Access;
use serde::{Deserialize, Serialize};

use crate::{ShardId, Ts, Txn, TxnId};

/// What changes the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Execute the n-th access of a transaction at this participant, from 1.
    Execute(Txn, u64, Access),
    /// Vote: [`Reply::Vote`].
    Prepare(Prepare),
    /// The transaction is committed with that timestamp, or aborted.
    Decide(TxnId, Option<Ts>, Watermarks),
    /// Report the transaction's state, and abort it if this participant has not voted: [`Reply::State`].
    Refuse(TxnId),
    /// Abort transactions that have done nothing for too long.
    Expire,
    /// Three-phase commit: all have voted yes, says the coordinator of this number. Ignored if a later one has taken
    /// over.
    PreCommit(TxnId, Ts, u64),
    /// Three-phase commit: as [`Command::Refuse`], for a new coordinator with that number. Earlier ones are ignored
    /// from now on.
    Collect(TxnId, u64),
    /// Three-phase commit: this participant has crashed, so it is not operational for the transactions that it has
    /// voted on.
    Recover,
}

/// The request for a vote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepare {
    /// Which transaction.
    pub txn: TxnId,
    /// All participants.
    pub participants: Vec<ShardId>,
    /// If the transaction commits, its timestamp is greater than this.
    pub after: Ts,
    /// What may be garbage-collected.
    pub watermarks: Watermarks,
}

/// The low watermarks below which a participant may garbage-collect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Watermarks {
    /// Transactions before this one are over.
    pub floor: TxnId,
    /// No reader has an earlier timestamp.
    pub horizon: Ts,
}

/// The reply to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The access is executed; a read has its result.
    Done(Access),
    /// Another transaction holds a conflicting lock: ask again.
    Wait,
    /// The transaction is aborted here.
    Aborted,
    /// The vote.
    Vote(Vote),
    /// The state of the transaction.
    State(State),
    /// The transactions that are active or prepared, and so may hold locks.
    Unfinished(Vec<TxnId>),
    /// The command was executed.
    Ok,
}

/// The vote of a participant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Vote {
    /// Yes. All timestamps at this participant are at most this one.
    Yes(Ts),
    /// Yes, and there is nothing to commit here.
    ReadOnly,
    /// No.
    No,
}

/// The state of a transaction at a participant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// It has voted yes, and knows no more.
    Uncertain,
    /// It has voted yes, and knows that all did.
    PreCommitted(Ts),
    /// Committed.
    Committed(Ts),
    /// Aborted.
    Aborted,
    /// It has crashed since it voted. It knows this timestamp if it was pre-committed.
    Recovering(Option<Ts>),
    /// A later coordinator has taken over.
    Fenced(u64),
}

/// A query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// Read the snapshot at this timestamp: [`Reply::Done`], [`Reply::Wait`], or [`Reply::Aborted`] if it is too old.
    Read(Ts, Access),
    /// List the transactions that may hold locks: [`Reply::Unfinished`].
    Unfinished,
}
