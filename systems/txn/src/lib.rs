//! Distributed transactions: two-phase and three-phase commit over several participants.
//!
//! Keys are sharded over *participants* ([`participant::Participant`]). A transaction reads and writes keys at any of
//! them. Then the *coordinator* ([`coordinator`]) collects their votes, decides, and sends them the decision. A
//! participant that is left *in doubt* runs a [`termination`] protocol. Each participant, and the coordinator, is a
//! replicated state machine on [`rsm`]. With `servers = 1` each is a single server with a write-ahead log, and the
//! protocol is the classic one.
//!
//! ```text
//! client            coordinator                       participants
//! begin ──────────▶ id, snapshot
//! read, write ───────────────────────────────────────▶ lock, keep the writes aside
//! commit ─────────▶ prepare ─────────────────────────▶ vote yes: log it, keep all locks
//!                   all yes: log the commit
//!        ◀───────── committed
//!                   decision ────────────────────────▶ install the writes, free the locks
//!                   all know it: forget it
//! ```
//!
//! [`variants`] has the choices: two or three phases, two-phase locking or snapshot isolation ([`mvcc`]), wound-wait or
//! wait-die, a timestamp oracle or clocks with commit wait.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | Transactions are strictly serializable with `locking`, and strong snapshot isolated with `snapshot` | [`Isolated`](seedbed::check::Isolated) | `write-skew`, `snapshot` |
//! | No two participants decide differently | [`AtomicCommit`](testing::checks::AtomicCommit) | `coordinator-crash` |
//! | A transaction is committed only if all participants have voted yes | [`AtomicCommit`](testing::checks::AtomicCommit) | `participant-crash` |
//! | A commit is in the coordinator's log before a participant hears of it (two-phase commit) | [`AtomicCommit`](testing::checks::AtomicCommit) | `coordinator-crash` |
//! | A participant that has voted yes does not abort by itself (two-phase commit) | [`AtomicCommit`](testing::checks::AtomicCommit) | `coordinator-crash` |
//! | No coordinator commits after its successor has begun | [`AtomicCommit`](testing::checks::AtomicCommit) | `elected-again` |
//! | What a transaction has read and written stays locked from the vote to the decision, across crashes | [`LocksHeld`](testing::checks::LocksHeld) | `participant-crash` |
//! | Only the younger of two transactions is wounded or dies | [`OldestFirst`](testing::checks::OldestFirst) | `wait-die` |
//! | A transaction that was wounded or has died stays aborted | [`TwoPhaseLocking`](testing::checks::TwoPhaseLocking) | `late-requests` |
//! | In three-phase commit no operational participant is uncertain while another commits | [`NonBlocking`](testing::checks::NonBlocking) | `partly-pre-committed` |
//! | The sum of all accounts is the same in every snapshot | [`Conserved`](testing::checks::Conserved) | `bank` |
//! | Each key is read and written only at [its participant](participant_of) | [`Placement`](testing::checks::Placement) | `wound-wait` |
//! | A snapshot restores locks, votes, outcomes, decisions, watermarks and the newest values | `same-state` | `participant-crash` |
//! | Outcomes and versions below the watermarks are garbage-collected, but no version that a reader needs | `txn.garbage-is-collected`, `txn.needed-versions-stay`, `[expect]` | `old-versions` |
//! | After the faults are healed, no transaction stays in doubt, all locks are released, and the coordinator forgets all commits | [`workload::settle`](testing::workload::settle), the final workload | `leaders` |
//! | A dead follower does not lower the throughput | `[[expect.window]]` | `dead-follower` |
//!
//! What is *not* promised: two-phase commit blocks participants while the coordinator is down, which `servers = 3`
//! makes rare. Three-phase commit does not block if servers only crash, a request and its reply take less than a
//! quarter of `vote_timeout`, and not all participants crash. If the network is partitioned, participants may decide
//! differently. The scenarios `blocked`, `not-blocked` and `split` show this. Its participants remember all outcomes.
//! With `clocks`, a wall clock whose error exceeds `clock_error` may show old data.
//!
//! # Sources
//!
//! Mohan, Lindsay, Obermarck, "Transaction Management in the R* Distributed Database Management System", 1986 (presumed
//! abort); Bernstein, Hadzilacos, Goodman, "Concurrency Control and Recovery in Database Systems", 1987, chapter 7;
//! Skeen, "Nonblocking Commit Protocols", 1981; Rosenkrantz, Stearns, Lewis, "System Level Concurrency Control for
//! Distributed Database Systems", 1978 (wait-die, wound-wait); Peng and Dabek, "Percolator", OSDI 2010; Corbett et al.,
//! "Spanner", OSDI 2012.

pub mod client;
mod clock;
pub mod coordinator;
pub mod decisions;
pub mod events;
pub mod groups;
pub mod messages;
pub mod mvcc;
mod notes;
mod params;
pub mod participant;
mod system;
pub mod termination;
#[cfg(not(seedbed_real))]
pub mod testing;
pub mod variants;

pub use params::Params;
use seedbed::check::transactions::Key;
use serde::{Deserialize, Serialize};
pub use system::Txns;
#[cfg(not(seedbed_real))]
pub use testing::system;

/// The number of a participant, from 1.
pub type ShardId = u16;

/// A timestamp: commits are in this order.
pub type Ts = u64;

/// The id of a transaction. Ids ascend.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TxnId {
    /// The incarnation of the coordinator that began it.
    pub incarnation: u64,
    /// Its number in that incarnation, from 1.
    pub number: u64,
}

/// A transaction, as participants know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Txn {
    /// Its id.
    pub id: TxnId,
    /// Its priority for wound-wait and wait-die: the id of the client's first attempt. The older transaction wins.
    pub age: TxnId,
    /// The timestamp of its snapshot, if it reads one.
    pub snapshot: Option<Ts>,
}

/// The participant that has a key: they take the keys in turn.
pub fn participant_of(key: Key, participants: ShardId) -> ShardId {
    if seedbed::planted!("txn.all-keys-at-one-participant") {
        return 1;
    }
    (key % u64::from(participants.max(1))) as ShardId + 1
}
