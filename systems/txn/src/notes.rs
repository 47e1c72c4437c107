//! Details for the checks and metrics that would crowd a trace.

use crate::TxnId;

/// A client asks to commit a transaction.
pub(crate) struct Asked(pub TxnId);

/// A participant has executed a read or a write of a transaction, by the entry at `index`.
pub(crate) struct Accessed {
    pub index: u64,
    pub txn: TxnId,
}
