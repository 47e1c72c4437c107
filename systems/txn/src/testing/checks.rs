//! The checks, judged from what the servers apply and what clients saw.

use rsm::testing::FirstApply;
use seedbed::check::linearizable::Outcome;
use seedbed::check::transactions::{Access, Key};
use seedbed::check::{Check, Finished, Invariant, Verdict};
use seedbed::collections::{Map, Set};
use seedbed::event::{Crashed, Moment, On};
use seedbed::history::{Op, OpClass};
use seedbed::{NodeId, ensure, violation};
use serde::Serialize;

use crate::events::{
    Aborted, Begun, Collected, Committed, DeadlockVictim, Decided, Ended, PreCommitted, Prepared, Recovering, Refused,
    Released, TakesOver,
};
use crate::notes::{Accessed, Booted};
use crate::{ShardId, Ts, TxnId};

/// Atomic commitment: all participants reach the same decision, and only one that the votes allow.
///
/// Bernstein, Hadzilacos, Goodman 1987, section 7.3, rules AC1 to AC3.
#[derive(Default)]
pub struct AtomicCommit {
    /// The participants at which each transaction has read or written.
    used: Map<TxnId, Set<ShardId>>,
    /// The participants that have voted yes.
    prepared: Map<TxnId, Map<ShardId, Ts>>,
    committed: Map<TxnId, Ts>,
    /// The transactions that somebody had a right to abort: the coordinator, or a participant that had not voted yes.
    aborted: Set<TxnId>,
    /// The incarnations of the coordinator: each is the index of its entry in the log.
    incarnations: Set<u64>,
    /// The transactions that participants decide on without the coordinator.
    taken_over: Set<TxnId>,
    decided: Map<TxnId, (ShardId, Option<Ts>)>,
    informed: Set<(TxnId, ShardId)>,
}

impl Invariant for AtomicCommit {
    const NAME: &'static str = "atomic-commit";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Accessed>(|this, _, note| {
            this.used.entry(note.txn).or_default().insert(note.participant);
            Ok(())
        });
        on.fold::<Prepared>(|this, _, event| {
            this.prepared.entry(event.txn).or_default().insert(event.participant, event.after);
        });
        on.fold::<Refused>(|this, _, event| {
            this.aborted.insert(event.txn);
        });
        on.fold::<DeadlockVictim>(|this, _, event| {
            this.aborted.insert(event.txn);
        });
        on.fold::<Aborted>(|this, _, event| {
            this.aborted.insert(event.txn);
        });
        on.fold::<TakesOver>(|this, _, event| {
            this.taken_over.insert(event.txn);
        });
        on.fold::<Begun>(|this, _, event| {
            this.incarnations.insert(event.incarnation);
        });
        on.event::<Committed>(|this, _, event| {
            let Committed { txn, ts, .. } = *event;
            this.committed.insert(txn, ts);
            // Whoever asked the later one was told that the transaction is aborted.
            let later = this.incarnations.range(event.txn.incarnation + 1..event.index).next();
            if let Some(incarnation) = later {
                return Err(violation!(
                    about = "deposed",
                    txn,
                    incarnation,
                    "commits {txn:?} after incarnation {incarnation} began"
                ));
            }
            let prepared = this.prepared.get(&event.txn);
            // Readers of earlier snapshots do not wait for it.
            let least = prepared.and_then(|prepared| prepared.values().max()).copied().unwrap_or_default();
            ensure!(
                ts > least,
                about = "timestamp",
                txn,
                "commits {txn:?} at {ts}, and a participant was promised more than {least}"
            );
            let mut all = event.writers.iter().chain(this.used.get(&txn).into_iter().flatten());
            let missing = all.find(|one| prepared.is_none_or(|prepared| !prepared.contains_key(one)));
            if let Some(participant) = missing {
                return Err(violation!(
                    about = "votes",
                    txn,
                    "commits {txn:?}, and participant {participant} has not voted yes"
                ));
            }
            Ok(())
        });
        on.fold::<Released>(|this, _, event| {
            this.informed.insert((event.txn, event.participant));
        });
        on.event::<Ended>(|this, _, event| {
            // Whoever asks later is told that the transaction is aborted.
            let left = event.writers.iter().find(|one| !this.informed.contains(&(event.txn, **one)));
            if let Some(participant) = left {
                return Err(violation!(
                    about = "forgotten",
                    txn = event.txn,
                    "forgets {:?}, which participant {participant} has not acknowledged",
                    event.txn
                ));
            }
            Ok(())
        });
        on.event::<Decided>(|this, _, event| {
            let Decided { txn, participant, ts, .. } = *event;
            this.informed.insert((txn, participant));
            let (first, decision) = *this.decided.entry(txn).or_insert((participant, ts));
            let is_same = decision == ts;
            let word = |ts: Option<Ts>| if ts.is_some() { "commits" } else { "aborts" };
            ensure!(
                is_same,
                about = "differ",
                txn,
                "{} {txn:?}, which participant {first} {}",
                word(ts),
                word(decision)
            );
            let is_lost = ts.is_none() && this.committed.contains_key(&txn);
            ensure!(!is_lost, about = "differ", txn, "aborts {txn:?}, which the coordinator has committed");
            if this.taken_over.contains(&txn) {
                return Ok(());
            }
            let is_known = ts.is_none() || this.committed.contains_key(&txn);
            ensure!(is_known, about = "log", txn, "commits {txn:?}, which is not in the coordinator's log");
            let is_over = this.incarnations.last().is_some_and(|last| txn.incarnation < *last);
            let may_abort = ts.is_some() || this.aborted.contains(&txn) || is_over;
            ensure!(may_abort, about = "alone", txn, "aborts {txn:?} unilaterally after its yes vote");
            Ok(())
        });
    }
}

/// Only the younger of two transactions is wounded or dies, so none starves.
///
/// Rosenkrantz, Stearns, Lewis 1978.
#[derive(Default)]
pub struct OldestFirst;

impl Invariant for OldestFirst {
    const NAME: &'static str = "oldest-first";

    fn subscribe(on: &mut On<Self>) {
        on.event::<DeadlockVictim>(|_, _, DeadlockVictim { txn, age, to, .. }| {
            ensure!(
                to <= age,
                txn,
                txn = to,
                "{txn:?} of age {age:?} is aborted in favour of a transaction of age {to:?}"
            );
            Ok(())
        });
    }
}

/// A transaction that has lost its locks at a participant gets no others there: the two-phase rule (Eswaran et al.
/// 1976). Kept per group.
#[derive(Default)]
pub struct TwoPhaseLocking {
    /// The entry at which each transaction was wounded or died.
    released: Map<TxnId, u64>,
}

impl Invariant for TwoPhaseLocking {
    const NAME: &'static str = "two-phase-locking";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<DeadlockVictim>(|this, _, event| _ = this.released.entry(event.txn).or_insert(event.index));
        on.note::<Accessed>(|this, _, Accessed { index, txn, .. }| {
            ensure!(
                this.released.get(txn).is_none_or(|at| at > index),
                txn,
                "{txn:?} takes a lock after it was wounded or died"
            );
            Ok(())
        });
    }
}

/// What is known of a participant that has voted yes in a three-phase commit.
#[derive(Clone, Copy, Debug)]
struct Voter {
    node: NodeId,
    has_crashed: bool,
    is_pre_committed: bool,
    coordinator: u64,
}

/// The non-blocking rules of three-phase commit. While one participant commits, no operational one is uncertain. While
/// one aborts, no operational one is pre-committed. And a participant that has reported its state to a new coordinator
/// ignores earlier ones.
///
/// Skeen 1981; Bernstein, Hadzilacos, Goodman 1987, section 7.5.
#[derive(Default)]
pub struct NonBlocking {
    first: FirstApply,
    voters: Map<(TxnId, ShardId), Voter>,
    /// The new coordinators to which an operational participant has reported that it is pre-committed.
    informed: Set<(TxnId, u64)>,
}

impl Invariant for NonBlocking {
    const NAME: &'static str = "non-blocking";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Prepared>(|this, moment, event| {
            let voter = Voter { node: moment.node, has_crashed: false, is_pre_committed: false, coordinator: 0 };
            this.voters.entry((event.txn, event.participant)).or_insert(voter);
        });
        on.fold::<Crashed>(|this, moment, _| {
            this.voters
                .values_mut()
                .filter(|voter| voter.node == moment.node)
                .for_each(|voter| voter.has_crashed = true);
        });
        on.fold::<Recovering>(|this, _, event| {
            if let Some(voter) = this.voters.get_mut(&(event.txn, event.participant)) {
                voter.has_crashed = true;
            }
        });
        on.fold::<Collected>(|this, _, event| {
            let Some(voter) = this.voters.get_mut(&(event.txn, event.participant)) else { return };
            voter.coordinator = voter.coordinator.max(event.coordinator);
            if voter.is_pre_committed && !voter.has_crashed {
                this.informed.insert((event.txn, event.coordinator));
            }
        });
        on.event::<PreCommitted>(|this, moment, event| {
            let PreCommitted { txn, participant, coordinator, index } = *event;
            let is_first = this.first.is_first(moment, index);
            let Some(voter) = this.voters.get_mut(&(txn, participant)).filter(|_| is_first) else { return Ok(()) };
            voter.is_pre_committed = true;
            let latest = voter.coordinator;
            ensure!(
                latest <= coordinator,
                about = "fence",
                txn,
                "participant {participant} follows coordinator {coordinator} of {txn:?} after {latest}"
            );
            let is_informed = coordinator == 0 || this.informed.contains(&(txn, coordinator));
            ensure!(
                is_informed,
                about = "uncertain",
                txn,
                "coordinator {coordinator} of {txn:?} commits, and no participant was pre-committed"
            );
            Ok(())
        });
        on.event::<Decided>(|this, _, event| {
            let Decided { txn, participant, ts, .. } = *event;
            let mut voters = this.voters.range((txn, 0)..=(txn, ShardId::MAX));
            let committable = voters.clone().find(|(_, voter)| voter.is_pre_committed && !voter.has_crashed);
            if let Some(((_, other), _)) = committable.filter(|_| ts.is_none()) {
                return Err(violation!(
                    about = "committable",
                    txn,
                    "participant {participant} aborts {txn:?}, and {other} is pre-committed"
                ));
            }
            // Two-phase commit has no such phase.
            let is_three_phase = voters.clone().any(|(_, voter)| voter.is_pre_committed);
            let uncertain = voters.find(|(_, voter)| !voter.is_pre_committed && !voter.has_crashed);
            if let Some(((_, other), _)) = uncertain.filter(|_| is_three_phase && ts.is_some()) {
                return Err(violation!(
                    about = "uncertain",
                    txn,
                    "participant {participant} commits {txn:?}, and {other} is uncertain"
                ));
            }
            Ok(())
        });
    }
}

/// Each key is read and written only at its participant. A scan goes to all of them.
#[derive(Default)]
pub struct Placement {
    participants: u64,
}

impl Invariant for Placement {
    const NAME: &'static str = "placement";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Booted>(|this, _, booted| {
            this.participants = booted.0.into();
            Ok(())
        });
        on.note::<Accessed>(|this, _, Accessed { participant, access, .. }| {
            let (Access::Append { key, .. }
            | Access::Write { key, .. }
            | Access::List { key, .. }
            | Access::Read { key, .. }) = access
            else {
                return Ok(());
            };
            let home = key % this.participants + 1;
            ensure!(
                home == u64::from(*participant),
                key,
                expected = home,
                actual = participant,
                "`{access}` is executed at the wrong participant"
            );
            Ok(())
        });
    }
}

/// Locks are held from the vote to the decision: a prepared transaction has locked all that it has accessed, and no
/// access and no other vote conflicts with it.
#[derive(Default)]
pub struct LocksHeld {
    first: FirstApply,
    /// The accesses that need a lock, until the vote.
    accessed: Map<(TxnId, ShardId), Vec<Access>>,
    prepared: Map<ShardId, Vec<Prepared>>,
}

impl LocksHeld {
    fn free(&mut self, moment: &Moment, index: u64, participant: ShardId, txn: TxnId) {
        if self.first.is_first(moment, index) {
            self.prepared.entry(participant).or_default().retain(|holder| holder.txn != txn);
        }
    }
}

/// Whether a prepared transaction has a lock of either mode on a key.
fn uses(holder: &Prepared, key: &Key) -> bool {
    holder.keys.contains(key) || holder.reads.iter().any(|range| range.contains(key))
}

/// Whether a prepared transaction has the locks of an access.
fn covers(holder: &Prepared, access: &Access) -> bool {
    match *access {
        Access::Append { key, .. } | Access::Write { key, .. } => holder.keys.contains(&key),
        Access::List { key, .. } | Access::Read { key, .. } => uses(holder, &key),
        Access::Scan { from, to, .. } => from >= to || holder.reads.iter().any(|of| of.start <= from && to <= of.end),
    }
}

impl Invariant for LocksHeld {
    const NAME: &'static str = "locks-held";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Accessed>(|this, moment, Accessed { index, participant, txn, access, is_snapshot }| {
            let conflicts = |holder: &&Prepared| match access {
                Access::Append { key, .. } | Access::Write { key, .. } => uses(holder, key),
                Access::List { key, .. } | Access::Read { key, .. } => holder.keys.contains(key),
                Access::Scan { from, to, .. } => holder.keys.iter().any(|key| (from..to).contains(&key)),
            };
            let takes_lock = !is_snapshot || matches!(access, Access::Append { .. } | Access::Write { .. });
            if takes_lock && this.first.is_first(moment, *index) {
                this.accessed.entry((*txn, *participant)).or_default().push(access.clone());
                let holder = this.prepared.get(participant).into_iter().flatten().find(conflicts).map(|one| one.txn);
                if let Some(holder) = holder {
                    return Err(violation!(
                        about = "access",
                        txn,
                        txn = holder,
                        "executes `{access}` of {txn:?} under a lock of {holder:?}"
                    ));
                }
            }
            Ok(())
        });
        on.event::<Prepared>(|this, moment, event| {
            if !this.first.is_first(moment, event.index) {
                return Ok(());
            }
            for access in this.accessed.remove(&(event.txn, event.participant)).unwrap_or_default() {
                ensure!(
                    covers(event, &access),
                    about = "unlocked",
                    txn = event.txn,
                    "votes yes on {:?} without the locks of `{access}`",
                    event.txn
                );
            }
            let holders = this.prepared.entry(event.participant).or_default();
            for holder in holders.iter().filter(|holder| holder.txn != event.txn) {
                let txn = event.txn;
                let other = holder.txn;
                let written = event.keys.iter().find(|key| uses(holder, key));
                if let Some(key) = written.or_else(|| holder.keys.iter().find(|key| uses(event, key))) {
                    return Err(violation!(
                        txn,
                        txn = other,
                        key,
                        "votes yes on {txn:?} with key {key}, which {other:?} has locked"
                    ));
                }
            }
            holders.push(event.clone());
            Ok(())
        });
        on.fold::<Decided>(|this, moment, event| this.free(moment, event.index, event.participant, event.txn));
        on.fold::<Released>(|this, moment, event| this.free(moment, event.index, event.participant, event.txn));
    }
}

/// An operation on accounts.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub enum Bank {
    /// Move money from one account to another, if there is enough.
    Transfer {
        /// The first account.
        from: Key,
        /// The second account.
        to: Key,
        /// How much.
        amount: u64,
    },
    /// Add up all accounts.
    Audit,
}

impl Op for Bank {
    /// An audit: the sum of all accounts, and what it must be.
    type Ret = Option<(u64, u64)>;
    const KINDS: &'static [&'static str] = &["transfer", "audit"];

    fn kind(&self) -> &'static str {
        match self {
            Bank::Transfer { .. } => "transfer",
            Bank::Audit => "audit",
        }
    }

    fn class(&self) -> OpClass {
        if matches!(self, Bank::Audit) { OpClass::Read } else { OpClass::Write }
    }
}

/// Transfers keep the sum of all accounts: every audit finds the same.
pub struct Conserved;

impl Check for Conserved {
    const NAME: &'static str = "conserved";

    fn check(run: &Finished) -> Result<Verdict, String> {
        for operation in run.history.of::<Bank>() {
            if let Outcome::Ok { at, ret: Some((sum, expected)) } = operation.outcome
                && sum != expected
            {
                return Ok(Verdict::from(violation!(
                    at,
                    expected,
                    actual = sum,
                    "an audit finds another sum than the accounts had at first"
                )));
            }
        }
        Ok(Verdict::Pass)
    }
}
