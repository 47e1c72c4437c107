//! Details for the checks and metrics that would crowd a trace.

use seedbed::check::transactions::Access;

use crate::{ShardId, TxnId};

/// A server of a participant boots, in a system with this number of participants.
pub(crate) struct Booted(pub ShardId);

/// A client asks to commit a transaction.
pub(crate) struct Asked(pub TxnId);

/// A participant has executed a read or a write of a transaction, by the entry at `index`.
pub(crate) struct Accessed {
    pub index: u64,
    pub participant: ShardId,
    pub txn: TxnId,
    pub access: Access,
    /// Whether the transaction reads a snapshot, so that its reads take no locks.
    pub is_snapshot: bool,
}
