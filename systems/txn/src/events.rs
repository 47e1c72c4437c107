//! The events of transactions. Replicas observe what they apply: `index` is the index of the entry in the log of their
//! group.

use std::ops::Range;

use seedbed::check::transactions::Key;
use seedbed::event;

use crate::{ShardId, Ts, TxnId};

event! {
    /// A participant has voted yes.
    "txn.prepared" => pub struct Prepared {
        /// The index of the entry.
        pub index: u64,
        /// The participant.
        pub participant: ShardId,
        /// The transaction.
        pub txn: TxnId,
        /// The keys that it has written there, which stay locked; none if it has only read.
        pub keys: Vec<Key>,
        /// The ranges of keys that it has read there, and that stay locked; none if it read a snapshot.
        pub reads: Vec<Range<Key>>,
        /// If it is committed, its timestamp is greater than this.
        pub after: Ts,
    }

    /// A participant will not vote yes on a transaction, or has aborted it before it voted.
    "txn.refused" => pub struct Refused {
        /// The index of the entry.
        pub index: u64,
        /// The transaction.
        pub txn: TxnId,
    }

    /// Deadlock prevention has aborted a transaction: an older one wounded it (wound-wait), or it died rather than wait
    /// for an older one (wait-die).
    "txn.deadlock_victim" => pub struct DeadlockVictim {
        /// The index of the entry.
        pub index: u64,
        /// The transaction that was aborted.
        pub txn: TxnId,
        /// Its age: the first attempt of the same client.
        pub age: TxnId,
        /// The age of the older one.
        pub to: TxnId,
    }

    /// The coordinator's log has the decision to commit.
    "txn.committed" => pub struct Committed {
        /// The index of the entry.
        pub index: u64,
        /// The transaction.
        pub txn: TxnId,
        /// Its timestamp.
        pub ts: Ts,
        /// The participants with writes.
        pub writers: Vec<ShardId>,
    }

    /// The coordinator's log has the end record of a commit, and forgets it.
    "txn.ended" => pub struct Ended {
        /// The transaction.
        pub txn: TxnId,
        /// The participants with writes.
        pub writers: Vec<ShardId>,
    }

    /// The coordinator's log has a new incarnation of the coordinator.
    "txn.incarnation" => pub struct Begun {
        /// Its number, which is the index of the entry.
        pub incarnation: u64,
    }

    /// The coordinator has decided to abort. That is not logged.
    "txn.aborted" => pub struct Aborted {
        /// The transaction.
        pub txn: TxnId,
    }

    /// A participant that has voted yes has learned the decision.
    "txn.decided" => pub struct Decided {
        /// The index of the entry.
        pub index: u64,
        /// The participant.
        pub participant: ShardId,
        /// The transaction.
        pub txn: TxnId,
        /// Its timestamp if it is committed.
        pub ts: Option<Ts>,
    }

    /// A read-only participant has released the transaction's locks.
    "txn.released" => pub struct Released {
        /// The index of the entry.
        pub index: u64,
        /// The participant.
        pub participant: ShardId,
        /// The transaction.
        pub txn: TxnId,
    }

    /// A participant is in doubt: it has voted yes, has waited too long for the decision, and asks for it.
    "txn.in_doubt" => pub struct InDoubt {
        /// The participant.
        pub participant: ShardId,
        /// The transaction.
        pub txn: TxnId,
    }

    /// Three-phase commit: a participant is pre-committed. It knows that all have voted yes.
    "txn.pre_committed" => pub struct PreCommitted {
        /// The index of the entry.
        pub index: u64,
        /// The participant.
        pub participant: ShardId,
        /// The transaction.
        pub txn: TxnId,
        /// The number of the coordinator that told it, 0 for the first.
        pub coordinator: u64,
    }

    /// Three-phase commit: a participant has reported its state to a new coordinator, and ignores earlier ones from now
    /// on.
    "txn.collected" => pub struct Collected {
        /// The index of the entry.
        pub index: u64,
        /// The participant.
        pub participant: ShardId,
        /// The transaction.
        pub txn: TxnId,
        /// The number of the coordinator.
        pub coordinator: u64,
    }

    /// Three-phase commit: a participant has crashed since its vote, and no longer counts as operational.
    "txn.recovering" => pub struct Recovering {
        /// The participant.
        pub participant: ShardId,
        /// The transaction.
        pub txn: TxnId,
    }

    /// Three-phase commit: a participant acts as the coordinator of a transaction.
    "txn.takes_over" => pub struct TakesOver {
        /// The transaction.
        pub txn: TxnId,
        /// The number of the new coordinator.
        pub coordinator: u64,
    }

    /// A participant tells a transaction to wait for a lock, or a snapshot read to wait for a prepared writer. The
    /// client asks again, so a long wait repeats the event.
    "txn.lock_wait" => pub struct LockWait {
        /// The participant.
        pub participant: ShardId,
    }

    /// With `clocks`: a node begins to wait until a timestamp has certainly passed. That is the commit wait of the
    /// coordinator, or the wait of a client before it reads a snapshot.
    "txn.commit_wait" => pub struct CommitWait {
        /// The timestamp.
        pub ts: Ts,
    }

    /// A participant in doubt cannot decide, and waits: for the coordinator in two-phase commit, and for the other
    /// participants if it has crashed in three-phase commit. It asks again, so a long wait repeats the event.
    "txn.blocked" => pub struct Blocked {
        /// The participant.
        pub participant: ShardId,
        /// The transaction.
        pub txn: TxnId,
    }

    /// Three-phase commit: a participant defers its takeover, because those with lower numbers go first. A long wait
    /// repeats the event.
    "txn.takeover_deferred" => pub struct TakeoverDeferred {
        /// The participant.
        pub participant: ShardId,
        /// The transaction.
        pub txn: TxnId,
    }
}
