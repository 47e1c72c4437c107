//! The replicated state of a participant: its keys, its locks, and its votes.

mod messages;

use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::time::Duration;

use kit::session::{Latest, Seen};
pub use messages::{Command, Prepare, Query, Reply, State, Vote, Watermarks};
use rsm::{At, StateMachine};
use seedbed::check::transactions::{Access, Key};
use seedbed::collections::Map;
use seedbed::{always, observe, planted, reachable};
use serde::{Deserialize, Serialize, Serializer};
use twox_hash::XxHash3_64;

use crate::events::{
    Collected, DeadlockVictim, Decided, LockWait, PreCommitted, Prepared, Recovering, Refused, Released,
};
use crate::mvcc::{Changes, Versions};
use crate::notes::Accessed;
use crate::variants::Deadlock;
use crate::{ShardId, Ts, Txn, TxnId, termination};

/// A transaction at this participant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Local {
    /// It executes accesses.
    Active(Work),
    /// The participant has voted yes.
    Prepared(Work, Promise),
    /// It is committed with this timestamp, or aborted.
    Finished(Option<Ts>),
}

/// The read set and the write set of a transaction, which are also its locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Work {
    txn: Txn,
    /// The ranges of keys with shared locks.
    #[serde(serialize_with = "save_reads")]
    reads: Vec<Range<Key>>,
    writes: Changes,
    latest: Option<Latest<Access>>,
    /// When it was last active, in the log's time.
    used: Duration,
}

/// Writes the shared locks into a snapshot.
fn save_reads<S: Serializer>(reads: &[Range<Key>], to: S) -> Result<S::Ok, S::Error> {
    if planted!("txn.snapshot-without-read-locks") {
        return reads[..0].serialize(to);
    }
    reads.serialize(to)
}

/// The state of a prepared transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Promise {
    participants: Vec<ShardId>,
    after: Ts,
    pre_committed: Option<Ts>,
    /// The number of the latest coordinator, 0 for the first.
    coordinator: u64,
    has_crashed: bool,
}

/// A prepared transaction that waits for the decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreparedTxn {
    /// Which one.
    pub txn: TxnId,
    /// All participants.
    pub participants: Vec<ShardId>,
    /// The number of the latest coordinator.
    pub coordinator: u64,
    /// Whether this participant has crashed since it voted.
    pub has_crashed: bool,
    /// Whether it has written here: otherwise it only waits to release its locks.
    pub has_writes: bool,
}

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Participant {
    number: ShardId,
    deadlock: Deadlock,
    idle: Duration,
    versions: Versions,
    txns: Map<TxnId, Local>,
    watermarks: Watermarks,
    /// The greatest timestamp of all commits.
    newest: Ts,
}

/// The result of deadlock prevention for an access.
enum Conflict {
    /// No conflict, once these transactions are wounded. Each has its age.
    None(Vec<(TxnId, TxnId)>),
    Wait,
    /// Wait-die: the holder is older, with this age.
    Die(TxnId),
}

impl Participant {
    /// The participant with that number, without keys.
    pub fn new(number: ShardId, deadlock: Deadlock, idle: Duration) -> Participant {
        Participant {
            number,
            deadlock,
            idle,
            versions: Versions::default(),
            txns: Map::new(),
            watermarks: Watermarks::default(),
            newest: 0,
        }
    }

    /// The transactions that wait for a decision.
    pub fn in_doubt(&self) -> Vec<PreparedTxn> {
        let doubt = |(txn, local): (&TxnId, &Local)| match local {
            Local::Prepared(work, promise) => Some(PreparedTxn {
                has_writes: !work.writes.is_empty(),
                txn: *txn,
                participants: promise.participants.clone(),
                coordinator: promise.coordinator,
                has_crashed: promise.has_crashed,
            }),
            _ => None,
        };
        self.txns.iter().filter_map(doubt).collect()
    }

    /// Whether some transaction could be idle.
    pub fn has_active(&self) -> bool {
        self.txns.values().any(|local| matches!(local, Local::Active(_)))
    }

    /// The transactions whose locks conflict with an access, in order, each with its age and whether it is prepared.
    fn holders(&self, of: &Txn, access: &Access) -> impl Iterator<Item = (TxnId, TxnId, bool)> {
        let (wanted, writes) = match *access {
            Access::Append { key, .. } | Access::Write { key, .. } => (key..key + 1, true),
            Access::List { key, .. } | Access::Read { key, .. } => (key..key + 1, false),
            Access::Scan { from, to, .. } => (from..to.max(from), false),
        };
        let id = of.id;
        let snapshot = of.snapshot.filter(|_| !writes);
        self.txns.iter().filter_map(move |(other, local)| {
            let (work, promise) = match local {
                Local::Active(work) => (work, None),
                Local::Prepared(work, promise) => (work, Some(promise)),
                Local::Finished(_) => return None,
            };
            // A reader of a snapshot waits only for commits that may belong to it.
            let matters = match (snapshot, promise) {
                (None, _) => true,
                (Some(_), Some(_)) if planted!("txn.snapshot-ignores-prepared") => false,
                (Some(snapshot), Some(promise)) => promise.after < snapshot,
                (Some(_), None) => false,
            };
            let is_read = writes && work.reads.iter().any(|range| range.start < wanted.end && wanted.start < range.end);
            let is_held = work.writes.range(wanted.clone()).next().is_some() || is_read;
            (*other != id && matters && is_held).then_some((*other, work.txn.age, promise.is_some()))
        })
    }

    fn conflict(&self, txn: &Txn, access: &Access) -> Conflict {
        let is_read = !matches!(access, Access::Append { .. } | Access::Write { .. });
        let mut wounded = Vec::new();
        let mut must_wait = false;
        for (other, age, is_prepared) in self.holders(txn, access) {
            // Equal ages: the holder is an abandoned attempt of the same client.
            let mut is_older = txn.age <= age;
            if planted!("txn.retry-loses-its-age") {
                is_older = txn.id <= age;
            }
            match self.deadlock {
                // Prepared transactions wait for nobody, so a snapshot read that waits for them cannot deadlock.
                _ if txn.snapshot.is_some() && is_read => must_wait = true,
                Deadlock::WaitDie if is_older => must_wait = true,
                Deadlock::WaitDie => return Conflict::Die(age),
                Deadlock::WoundWait if is_older && !is_prepared => wounded.push((other, age)),
                Deadlock::WoundWait if is_older && planted!("txn.prepared-is-wounded") => wounded.push((other, age)),
                Deadlock::WoundWait => must_wait = true,
            }
        }
        if must_wait && wounded.is_empty() { Conflict::Wait } else { Conflict::None(wounded) }
    }

    fn wait(&self) -> Reply {
        observe!(LockWait { participant: self.number });
        Reply::Wait
    }

    fn execute(&mut self, at: &At, txn: Txn, number: u64, access: Access) -> Reply {
        let latest = match self.txns.get(&txn.id) {
            Some(Local::Active(work)) => work.latest.as_ref(),
            // Late, or forgotten: what it did before is lost.
            Some(_) => return Reply::Aborted,
            None if txn.id < self.watermarks.floor || number > 1 => return Reply::Aborted,
            None => None,
        };
        match Latest::seen(latest, number) {
            Seen::Answered(done) => return Reply::Done(done.clone()),
            Seen::Stale => return Reply::Aborted,
            Seen::New => {}
        }
        if txn.snapshot.is_some_and(|snapshot| snapshot < self.watermarks.horizon) {
            reachable!("txn: a snapshot is too old");
            return self.abort(at, txn.id);
        }
        match self.conflict(&txn, &access) {
            Conflict::Wait => return self.wait(),
            Conflict::Die(to) => {
                reachable!("txn: a younger transaction dies");
                observe!(DeadlockVictim { index: at.index, txn: txn.id, age: txn.age, to });
                return self.abort(at, txn.id);
            }
            Conflict::None(wounded) => {
                for (other, age) in wounded {
                    observe!(DeadlockVictim { index: at.index, txn: other, age, to: txn.age });
                    if planted!("txn.wounded-is-forgotten") {
                        self.txns.remove(&other);
                        continue;
                    }
                    self.txns.insert(other, Local::Finished(None));
                }
                // Prepared or older transactions may still hold the lock.
                if matches!(self.conflict(&txn, &access), Conflict::Wait) {
                    return self.wait();
                }
            }
        }
        let id = txn.id;
        let new = Work { txn, reads: Vec::new(), writes: Changes::new(), latest: None, used: at.now };
        let local = self.txns.entry(id).or_insert(Local::Active(new));
        let Local::Active(work) = local else { return Reply::Aborted };
        work.used = at.now;
        let participant = self.number;
        let is_snapshot = work.txn.snapshot.is_some();
        seedbed::event::note(Accessed { index: at.index, participant, txn: id, access: access.clone(), is_snapshot });
        let done = self.versions.read(&access, work.txn.snapshot.unwrap_or(Ts::MAX), &work.writes);
        match &done {
            Access::Append { key, value } => work.writes.entry(*key).or_default().append(*value),
            Access::Write { key, value } => work.writes.entry(*key).or_default().write(*value),
            _ if work.txn.snapshot.is_some() => {}
            Access::List { key, .. } | Access::Read { key, .. } => work.reads.push(*key..*key + 1),
            Access::Scan { found, .. } if planted!("txn.scan-locks-what-it-found") => {
                work.reads.extend(found.iter().flatten().map(|(key, _)| *key..*key + 1));
            }
            Access::Scan { from, to, .. } => work.reads.push(*from..*to.max(from)),
        }
        work.latest = Some(Latest::new(number, done.clone()));
        Reply::Done(done)
    }

    /// Aborts a transaction that this participant has not voted on: it will vote no.
    fn abort(&mut self, at: &At, txn: TxnId) -> Reply {
        if txn >= self.watermarks.floor {
            observe!(Refused { index: at.index, txn });
            self.txns.insert(txn, Local::Finished(None));
        } else {
            self.txns.remove(&txn);
        }
        Reply::Aborted
    }

    fn prepare(&mut self, at: &At, Prepare { txn, participants, after, watermarks }: Prepare) -> Vote {
        self.collect_garbage(watermarks);
        let work = match self.txns.get(&txn) {
            Some(Local::Active(work)) => work.clone(),
            Some(Local::Prepared(work, _)) if work.writes.is_empty() => return Vote::ReadOnly,
            Some(Local::Prepared(..)) => return Vote::Yes(self.newest),
            Some(Local::Finished(_)) => return Vote::No,
            None => {
                self.abort(at, txn);
                return Vote::No;
            }
        };
        let is_overtaken = |snapshot| work.writes.keys().any(|key| self.versions.newest(*key) > snapshot);
        let mut has_write_conflict = work.txn.snapshot.is_some_and(is_overtaken);
        if planted!("txn.last-committer-wins") {
            has_write_conflict = false;
        }
        if has_write_conflict {
            reachable!("txn: the first committer wins");
            self.abort(at, txn);
            return Vote::No;
        }
        let is_read_only = work.writes.is_empty();
        let reads = work.reads.clone();
        if is_read_only && planted!("txn.read-only-releases-early") {
            self.txns.insert(txn, Local::Finished(None));
            return Vote::ReadOnly;
        }
        let mut work = work;
        if planted!("txn.read-locks-released-at-prepare") {
            work.reads.clear();
        }
        let keys = work.writes.keys().copied().collect();
        observe!(Prepared { index: at.index, participant: self.number, txn, keys, reads, after });
        let promise = Promise { participants, after, pre_committed: None, coordinator: 0, has_crashed: false };
        self.txns.insert(txn, Local::Prepared(work, promise));
        if is_read_only { Vote::ReadOnly } else { Vote::Yes(self.newest) }
    }

    fn decide(&mut self, at: &At, txn: TxnId, decision: Option<Ts>, watermarks: Watermarks) {
        let writes = match self.txns.get(&txn) {
            Some(Local::Prepared(work, _)) => work.writes.clone(),
            Some(Local::Finished(_)) => {
                self.collect_garbage(watermarks);
                return;
            }
            Some(Local::Active(_)) | None => {
                always!(
                    decision.is_none() || txn < self.watermarks.floor,
                    "txn.commits-after-its-vote",
                    txn,
                    "is told to commit {txn:?}, on which it has not voted yes"
                );
                self.abort(at, txn);
                self.collect_garbage(watermarks);
                return;
            }
        };
        if writes.is_empty() {
            observe!(Released { index: at.index, participant: self.number, txn });
        } else {
            observe!(Decided { index: at.index, participant: self.number, txn, ts: decision });
        }
        if let Some(ts) = decision {
            self.versions.install(ts, &writes);
            self.newest = self.newest.max(ts);
        }
        self.txns.insert(txn, Local::Finished(decision));
        self.collect_garbage(watermarks);
    }

    /// Garbage-collects transactions and versions below the watermarks.
    fn collect_garbage(&mut self, watermarks: Watermarks) {
        if watermarks.floor > self.watermarks.floor {
            self.watermarks.floor = watermarks.floor;
            self.txns.retain(|txn, local| *txn >= watermarks.floor || !matches!(local, Local::Finished(_)));
        }
        let mut adopts_horizon = watermarks.horizon > self.watermarks.horizon;
        if planted!("txn.horizon-goes-back") {
            adopts_horizon = true;
        }
        if adopts_horizon {
            self.watermarks.horizon = watermarks.horizon;
            self.versions.prune(watermarks.horizon);
        }
    }

    fn refuse(&mut self, at: &At, txn: TxnId) -> State {
        match self.txns.get(&txn) {
            Some(Local::Prepared(_, Promise { has_crashed: true, pre_committed, .. })) => {
                State::Recovering(*pre_committed)
            }
            Some(Local::Prepared(_, Promise { pre_committed: Some(ts), .. })) => State::PreCommitted(*ts),
            Some(Local::Prepared(..)) => State::Uncertain,
            Some(Local::Finished(Some(ts))) => State::Committed(*ts),
            Some(Local::Finished(None)) => State::Aborted,
            // It is over everywhere, and nobody waits for the answer.
            None if txn < self.watermarks.floor => State::Uncertain,
            Some(Local::Active(_)) | None => {
                reachable!("txn: a participant aborts before it was asked to vote");
                self.abort(at, txn);
                State::Aborted
            }
        }
    }

    fn expire(&mut self, at: &At) {
        let is_idle = |local: &Local| match local {
            Local::Active(work) if work.writes.is_empty() && planted!("txn.readers-never-expire") => false,
            Local::Active(work) => work.used + self.idle < at.now,
            Local::Prepared(..) | Local::Finished(_) => false,
        };
        let idle: Vec<TxnId> = self.txns.iter().filter(|(_, local)| is_idle(local)).map(|(txn, _)| *txn).collect();
        for txn in idle {
            reachable!("txn: an idle transaction is aborted");
            self.abort(at, txn);
        }
    }

    fn pre_commit(&mut self, at: &At, txn: TxnId, ts: Ts, coordinator: u64) -> State {
        if let Some(Local::Prepared(_, promise)) = self.txns.get_mut(&txn) {
            let mut is_fenced = promise.coordinator > coordinator;
            if planted!("txn.earlier-coordinator-obeyed") {
                is_fenced = false;
            }
            if is_fenced {
                return State::Fenced(promise.coordinator);
            }
            promise.coordinator = coordinator;
            promise.pre_committed = Some(ts);
            observe!(PreCommitted { index: at.index, participant: self.number, txn, coordinator });
            return State::PreCommitted(ts);
        }
        self.refuse(at, txn)
    }

    fn collect(&mut self, at: &At, txn: TxnId, coordinator: u64) -> State {
        if let Some(Local::Prepared(_, promise)) = self.txns.get_mut(&txn) {
            if promise.coordinator > coordinator {
                return State::Fenced(promise.coordinator);
            }
            promise.coordinator = coordinator;
            observe!(Collected { index: at.index, participant: self.number, txn, coordinator });
        }
        self.refuse(at, txn)
    }

    fn change(&mut self, at: &At, command: Command) -> Reply {
        match command {
            Command::Execute(txn, number, access) => self.execute(at, txn, number, access),
            Command::Prepare(prepare) => Reply::Vote(self.prepare(at, prepare)),
            Command::Decide(txn, decision, watermarks) => {
                self.decide(at, txn, decision, watermarks);
                Reply::Ok
            }
            Command::Refuse(txn) => Reply::State(self.refuse(at, txn)),
            Command::Expire => {
                self.expire(at);
                Reply::Ok
            }
            Command::PreCommit(txn, ts, coordinator) => Reply::State(self.pre_commit(at, txn, ts, coordinator)),
            Command::Collect(txn, coordinator) => Reply::State(self.collect(at, txn, coordinator)),
            Command::Recover => {
                for (txn, local) in &mut self.txns {
                    if let Local::Prepared(_, promise) = local {
                        promise.has_crashed = true;
                        observe!(Recovering { participant: self.number, txn: *txn });
                    }
                }
                Reply::Ok
            }
        }
    }
}

impl StateMachine for Participant {
    type Command = Command;
    type Reply = Reply;
    type Query = Query;
    type Answer = Reply;

    fn apply(&mut self, at: &At, command: Command) -> Reply {
        let Watermarks { floor, horizon } = self.watermarks;
        let newest = self.newest;
        let reply = self.change(at, command);
        let advances = floor <= self.watermarks.floor && horizon <= self.watermarks.horizon && newest <= self.newest;
        always!(
            advances,
            "txn.marks-advance",
            horizon,
            index = at.index,
            "goes back from the floor {floor:?}, the horizon {horizon} and the newest version {newest} to {:?} and {}",
            self.watermarks,
            self.newest
        );
        if floor < self.watermarks.floor {
            reachable!("txn: the floor of transactions advances");
            let left = self.txns.range(..self.watermarks.floor).find(|(_, local)| matches!(local, Local::Finished(_)));
            always!(
                left.is_none(),
                "txn.garbage-is-collected",
                txn = left.map(|(txn, _)| txn),
                "{left:?} is kept below {:?}",
                self.watermarks
            );
        }
        if horizon < self.watermarks.horizon {
            reachable!("txn: the horizon of versions advances");
            let is_pruned = self.versions.is_pruned(self.watermarks.horizon);
            always!(
                is_pruned,
                "txn.garbage-is-collected",
                horizon = self.watermarks.horizon,
                "old versions are kept below {:?}",
                self.watermarks
            );
        }
        reply
    }

    fn query(&self, query: &Query) -> Reply {
        let Query::Read(snapshot, access) = query else {
            let unfinished = self.txns.iter().filter(|(_, local)| !matches!(local, Local::Finished(_)));
            return Reply::Unfinished(unfinished.map(|(txn, _)| *txn).collect());
        };
        let reader = Txn { id: TxnId::default(), age: TxnId::default(), snapshot: Some(*snapshot) };
        if *snapshot < self.watermarks.horizon {
            reachable!("txn: the snapshot of a read-only transaction is too old");
            return Reply::Aborted;
        }
        match self.holders(&reader, access).next() {
            Some(_) => self.wait(),
            None => Reply::Done(self.versions.read(access, *snapshot, &Changes::new())),
        }
    }

    fn refuses(&self, command: &Command) -> Option<Reply> {
        match command {
            Command::Execute(txn, _, access) if matches!(self.conflict(txn, access), Conflict::Wait) => {
                Some(self.wait())
            }
            // It must not report a state before its crash is in the log.
            Command::Refuse(_) | Command::PreCommit(..) | Command::Collect(..) if !termination::is_ready() => {
                Some(Reply::Wait)
            }
            _ => None,
        }
    }

    fn digest(&self) -> u64 {
        let mut hasher = XxHash3_64::new();
        let mut outcomes = 0_u64;
        for (id, local) in &self.txns {
            let (Work { txn, reads, writes, latest, used }, promise) = match local {
                Local::Active(work) => (work, None),
                Local::Prepared(work, promise) => (work, Some(promise)),
                // There may be hundreds, so they bypass the hasher.
                Local::Finished(ts) => {
                    outcomes = outcomes.rotate_left(7).wrapping_add(id.number << 32 ^ ts.map_or(0, |ts| !ts));
                    continue;
                }
            };
            (txn, reads, writes, latest.as_ref().map(Latest::number), used, promise).hash(&mut hasher);
        }
        (outcomes, self.number, self.idle, self.watermarks, self.newest, &self.versions).hash(&mut hasher);
        hasher.finish()
    }
}
