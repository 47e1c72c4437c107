//! The client library: transactions are retried until they commit or the deadline passes.

use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::Duration;

use kit::retry::{Pause, retry};
use seedbed::check::transactions::{Access, Key};
use seedbed::collections::Map;
use seedbed::time::Instant;
use seedbed::{OpError, always, buggify, planted, time};

use crate::clock::Clock;
use crate::groups::Coordinators;
use crate::messages::{Outcome, Request};
use crate::notes::Asked;
use crate::participant::{Command, Participant, Query, Reply};
use crate::variants::{Concurrency, Protocol, Timestamps};
use crate::{Params, ShardId, Ts, Txn, TxnId, groups, messages, participant_of};

/// A client. One transaction at a time.
pub struct Client {
    params: Rc<Params>,
    clock: Clock,
    coordinator: Coordinators,
    participants: Map<ShardId, rsm::Client<Participant>>,
    /// The last attempt, unless it is known to be committed: its locks are to be released.
    abandoned: Option<(TxnId, Vec<ShardId>)>,
}

/// The transaction is aborted, or the time is over: its code should return.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("aborted")]
pub struct Aborted;

/// The longest pause before a client asks again for a lock.
const PAUSE: Duration = Duration::from_millis(10);

/// How a transaction accesses its keys.
enum Mode {
    /// Read-write: the transaction, and the number of its accesses at each participant so far.
    ReadWrite(Txn, Map<ShardId, u64>),
    /// Read-only: a snapshot at this timestamp, without locks.
    ReadOnly(Ts),
}

/// A transaction that is under way.
pub struct Transaction<'a> {
    client: &'a mut Client,
    mode: Mode,
    deadline: Instant,
}

impl Client {
    /// A client that knows no leader yet.
    pub fn new(params: Rc<Params>) -> Client {
        let clock = Clock::of(&params);
        let coordinator = Coordinators::new(&params);
        Client { params, clock, coordinator, participants: Map::new(), abandoned: None }
    }

    /// Executes a transaction, and retries until it commits. `only_reads` declares it read-only: then it reads a
    /// snapshot, without locks.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] if it is aborted at the deadline. [`OpError::Unknown`] if the coordinator did not report the
    /// outcome.
    pub async fn transact<T>(
        &mut self,
        only_reads: bool,
        within: Duration,
        mut code: impl AsyncFnMut(&mut Transaction<'_>) -> Result<T, Aborted>,
    ) -> Result<T, OpError> {
        let deadline = time::now() + within;
        // The versions of a three-phase commit have no common order.
        let only_reads = only_reads && self.params.protocol == Protocol::TwoPhase;
        let mut age = None;
        // The pause grows: the conflicting transactions need time to end.
        let result = retry(deadline, Pause::Linear(PAUSE), async || {
            let Some(mode) = self.begin(only_reads, &mut age, deadline).await else {
                return ControlFlow::Break(Err(OpError::Failed));
            };
            let mut transaction = Transaction { client: self, mode, deadline };
            match code(&mut transaction).await {
                Ok(value) => match transaction.commit().await {
                    Some(true) => return ControlFlow::Break(Ok(value)),
                    Some(false) => {}
                    None => return ControlFlow::Break(Err(OpError::Unknown)),
                },
                Err(Aborted) => transaction.abort(),
            }
            ControlFlow::Continue(())
        });
        result.await.unwrap_or(Err(OpError::Failed))
    }

    async fn begin(&mut self, only_reads: bool, age: &mut Option<TxnId>, deadline: Instant) -> Option<Mode> {
        let by_clock = self.params.timestamps == Timestamps::Clocks;
        if only_reads && by_clock {
            return Some(Mode::ReadOnly(self.now().await));
        }
        let request = if only_reads { Request::Snapshot } else { Request::Begin(self.abandoned.clone()) };
        match self.coordinator.ask(&request, deadline).await? {
            messages::Reply::Snapshot(ts) => Some(Mode::ReadOnly(ts)),
            messages::Reply::Begun(id, ts) => {
                self.abandoned = None;
                let ts = if by_clock { self.now().await } else { ts };
                let snapshot = (self.params.concurrency == Concurrency::Snapshot).then_some(ts);
                // A retry keeps its age, so it becomes the oldest and cannot starve.
                let age = *age.get_or_insert(id);
                Some(Mode::ReadWrite(Txn { id, age, snapshot }, Map::new()))
            }
            other => {
                always!(false, "txn.reply-fits", "{other:?} is no reply to {request:?}");
                None
            }
        }
    }

    /// A timestamp that all later commits exceed.
    async fn now(&self) -> Ts {
        let now = self.clock.latest();
        self.clock.wait_until_after(now).await;
        now
    }

    fn participant(&mut self, number: ShardId) -> &mut rsm::Client<Participant> {
        let params = &self.params;
        self.participants.entry(number).or_insert_with(|| groups::participant_client(params, number))
    }
}

impl Transaction<'_> {
    /// Executes an access, and returns it with its result. Keys are less than [`Key::MAX`].
    ///
    /// # Errors
    ///
    /// [`Aborted`]: the transaction has no effect, and its code should return. It is then tried again.
    pub async fn access(&mut self, access: Access) -> Result<Access, Aborted> {
        let all = self.client.params.participants;
        let key = match access {
            Access::Scan { from, to, .. } => {
                let mut found = Vec::new();
                for participant in 1..=all {
                    match self.access_at(participant, access.clone()).await? {
                        Access::Scan { found: Some(part), .. } => found.extend(part),
                        other => always!(false, "txn.reply-fits", "{other} is no scan"),
                    }
                }
                found.sort_unstable();
                return Ok(Access::Scan { from, to, found: Some(found) });
            }
            Access::Append { key, .. }
            | Access::List { key, .. }
            | Access::Write { key, .. }
            | Access::Read { key, .. } => key,
        };
        self.access_at(participant_of(key, all), access).await
    }

    /// Reads a register.
    ///
    /// # Errors
    ///
    /// As [`Transaction::access`].
    pub async fn read(&mut self, key: Key) -> Result<Option<u64>, Aborted> {
        match self.access(Access::Read { key, found: None }).await? {
            Access::Read { found: Some(found), .. } => Ok(found),
            other => {
                always!(false, "txn.reply-fits", key, "{other} is no read");
                Err(Aborted)
            }
        }
    }

    /// Writes a register.
    ///
    /// # Errors
    ///
    /// As [`Transaction::access`].
    pub async fn write(&mut self, key: Key, value: u64) -> Result<(), Aborted> {
        self.access(Access::Write { key, value }).await.map(drop)
    }

    async fn access_at(&mut self, at: ShardId, access: Access) -> Result<Access, Aborted> {
        let command = match &mut self.mode {
            Mode::ReadWrite(txn, numbers) => {
                let number = numbers.entry(at).or_default();
                *number += 1;
                Some(Command::Execute(*txn, *number, access.clone()))
            }
            Mode::ReadOnly(_) => None,
        };
        let done = retry(self.deadline, Pause::UpTo(PAUSE), async || {
            let participant = self.client.participant(at);
            let reply = match (&command, &self.mode) {
                (Some(command), _) => participant.command(command.clone(), self.deadline).await,
                (None, Mode::ReadOnly(ts)) => participant.query(Query::Read(*ts, access.clone()), self.deadline).await,
                (None, Mode::ReadWrite(..)) => return ControlFlow::Break(Err(Aborted)),
            };
            match reply {
                Ok(Reply::Done(done)) => ControlFlow::Break(Ok(done)),
                Ok(Reply::Wait) => ControlFlow::Continue(()),
                _ => ControlFlow::Break(Err(Aborted)),
            }
        });
        done.await.unwrap_or(Err(Aborted))
    }

    /// Whether it is committed; none if the outcome is unknown.
    async fn commit(self) -> Option<bool> {
        let Mode::ReadWrite(txn, numbers) = self.mode else { return Some(true) };
        seedbed::event::note(Asked(txn.id));
        let participants: Vec<ShardId> = numbers.into_keys().collect();
        let request = Request::Commit(txn.id, participants.clone());
        // If the coordinator has crashed, those that have not voted keep their locks until they hear of it.
        self.client.abandoned = Some((txn.id, participants));
        // The decision may take longer than the client has time.
        let deadline = self.deadline.max(time::now() + self.client.params.vote());
        let is_committed = retry(deadline, Pause::Fixed(PAUSE), async || {
            ControlFlow::Break(match self.client.coordinator.ask(&request, deadline).await {
                Some(messages::Reply::Outcome(Outcome::Committed(_))) => {
                    self.client.abandoned = None;
                    Some(true)
                }
                Some(messages::Reply::Outcome(Outcome::Aborted)) => Some(false),
                Some(messages::Reply::Outcome(Outcome::Undecided)) => return ControlFlow::Continue(()),
                Some(_) if planted!("txn.forgotten-is-aborted") => Some(false),
                Some(_) | None => None,
            })
        });
        is_committed.await.flatten()
    }

    /// Releases its locks: now, and again when the client begins its next transaction.
    fn abort(self) {
        let Mode::ReadWrite(txn, numbers) = self.mode else { return };
        for participant in numbers.keys().filter(|_| !buggify!("txn.client-leaves")) {
            self.client.participant(*participant).send(Command::Refuse(txn.id));
        }
        self.client.abandoned = Some((txn.id, numbers.into_keys().collect()));
    }
}
