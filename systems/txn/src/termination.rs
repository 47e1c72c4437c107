//! The termination protocols, for participants *in doubt*: they have voted yes, and do not hear the decision.
//!
//! The leader of each participant asks the coordinator. If that does not answer, it depends on the protocol:
//!
//! - *Two-phase commit*: it asks the other participants (cooperative termination: Bernstein, Hadzilacos and Goodman,
//!   1987, section 7.4). One that knows the decision answers with it. One that has not voted aborts unilaterally, and
//!   so does the transaction. If all are uncertain, they are blocked until the coordinator is back.
//! - *Three-phase commit*: a participant takes over as the coordinator (Skeen, 1981), and collects the states of all
//!   participants. If one has decided, that is the decision. If one is pre-committed, the others are pre-committed too,
//!   and then all commit. Otherwise the transaction is aborted. A participant that does not answer is assumed to have
//!   crashed, which is wrong if the network is partitioned.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use kit::tasks::Tasks;
use rsm::{PORT, Replica, service};
use seedbed::collections::Map;
use seedbed::time::Instant;
use seedbed::{buggify, group, observe, planted, reachable, sometimes, time};

use crate::events::{Blocked, InDoubt, TakeoverDeferred, TakesOver};
use crate::groups::{Coordinators, PARTICIPANT, Participants};
use crate::messages::{Outcome, Request};
use crate::notes::Booted;
use crate::participant::{Command, Participant, PreparedTxn, Reply, State, Watermarks};
use crate::variants::Protocol;
use crate::{Params, ShardId, Ts, TxnId, groups, messages};

seedbed::node_local! {
    /// Whether the participant's log records its last crash, if there was one.
    static READY: Cell<bool> = Cell::new(false);
}

/// Whether this server may report the states of its transactions.
pub(super) fn is_ready() -> bool {
    READY.with(Cell::get)
}

/// Runs a server of a participant.
pub async fn boot(params: Rc<Params>) {
    seedbed::event::note(Booted(params.participants));
    let idle = params.idle_timeout.duration();
    let initial = Participant::new(number(), params.deadlock, idle);
    let started = |replica: &Replica<Participant>| {
        READY.with(|ready| ready.set(false));
        seedbed::task::spawn(lead(params.clone(), replica.clone()));
    };
    service::run(params.options("participant"), initial, PORT, started).await;
}

async fn lead(params: Rc<Params>, replica: Replica<Participant>) {
    let work = async || {
        let mut records_crash = params.protocol == Protocol::ThreePhase;
        if planted!("txn.crash-forgotten") {
            records_crash = false;
        }
        if records_crash {
            replica.execute(Command::Recover).await;
        }
        READY.with(|ready| ready.set(true));
        let coordinator = Rc::new(RefCell::new(Coordinators::new(&params)));
        let participants = Rc::new(Participants::new(&params));
        Leader { params: params.clone(), replica: replica.clone(), me: number(), coordinator, participants }
            .work()
            .await;
    };
    replica.while_leading(work).await;
}

/// The number of this participant.
fn number() -> ShardId {
    let name = group::home().name();
    let number =
        name.strip_prefix(PARTICIPANT).and_then(|rest| rest.strip_prefix('-')).and_then(|rest| rest.parse().ok());
    number.unwrap_or_else(|| panic!("the group `{name}` has no number"))
}

/// The leader of a participant.
#[derive(Clone)]
struct Leader {
    params: Rc<Params>,
    replica: Replica<Participant>,
    me: ShardId,
    /// The client of the request that ended last. Requests are concurrent, so each takes a copy.
    coordinator: Rc<RefCell<Coordinators>>,
    participants: Rc<Participants>,
}

impl Leader {
    async fn work(self) {
        // Since when each transaction waits for its decision.
        let mut since: Map<TxnId, Instant> = Map::new();
        let mut expired = time::now();
        let idle = self.params.idle_timeout.duration();
        loop {
            time::sleep(self.params.doubt() / 3).await;
            let doubts = self.replica.peek(|state| state.state().in_doubt());
            since.retain(|txn, _| doubts.iter().any(|doubt| doubt.txn == *txn));
            let mut tasks = Tasks::default();
            for doubt in doubts {
                let waits = since.entry(doubt.txn).or_insert_with(time::now).elapsed();
                if waits >= self.params.doubt() {
                    reachable!("txn: a participant times out waiting for the decision");
                    tasks.spawn(self.clone().resolve(doubt, waits));
                }
            }
            tasks.join().await;
            if expired.elapsed() > idle / 4 && self.replica.peek(|state| state.state().has_active()) {
                expired = time::now();
                self.replica.execute(Command::Expire).await;
            }
        }
    }

    async fn resolve(self, doubt: PreparedTxn, waits: Duration) {
        let txn = doubt.txn;
        if doubt.has_writes {
            observe!(InDoubt { participant: self.me, txn });
        }
        if planted!("txn.aborts-unilaterally") {
            return self.decide(txn, None).await;
        }
        let mut coordinator = self.coordinator.borrow().clone();
        let reply = coordinator.ask(&Request::Outcome(txn), time::now() + self.params.vote()).await;
        self.coordinator.replace(coordinator);
        sometimes!(reply.is_none(), "txn: the coordinator does not answer a participant in doubt");
        match reply {
            Some(messages::Reply::Outcome(Outcome::Committed(ts))) => self.decide(txn, Some(ts)).await,
            Some(messages::Reply::Outcome(Outcome::Aborted)) => self.decide(txn, None).await,
            Some(messages::Reply::Outcome(Outcome::Undecided)) => {}
            _ if self.params.protocol == Protocol::ThreePhase => self.terminate(doubt, waits).await,
            _ if self.params.cooperative => self.terminate_cooperatively(&doubt).await,
            _ => observe!(Blocked { participant: self.me, txn }),
        }
    }

    async fn decide(&self, txn: TxnId, decision: Option<Ts>) {
        self.replica.execute(Command::Decide(txn, decision, Watermarks::default())).await;
    }

    /// Sends a command to these participants at the same time. Returns the states of those that answer in time.
    async fn states(&self, participants: &[ShardId], command: &Command) -> Vec<(ShardId, State)> {
        let mut tasks = Tasks::default();
        for &participant in participants {
            let clients = self.participants.clients(participant);
            let command = command.clone();
            let within = self.params.vote();
            tasks.spawn(async move {
                groups::between_requests().await;
                (participant, clients.command(command, time::now() + within).await)
            });
        }
        let state = |(participant, reply)| match reply {
            Ok(Reply::State(state)) => Some((participant, state)),
            Ok(_) => None,
            Err(_) => {
                reachable!("txn: a participant does not answer in a termination protocol");
                None
            }
        };
        tasks.join().await.into_iter().filter_map(state).collect()
    }

    /// The cooperative termination protocol of two-phase commit.
    async fn terminate_cooperatively(&self, doubt: &PreparedTxn) {
        let others: Vec<ShardId> = doubt.participants.iter().copied().filter(|other| *other != self.me).collect();
        for (_, state) in self.states(&others, &Command::Refuse(doubt.txn)).await {
            match state {
                State::Committed(ts) => return self.decide(doubt.txn, Some(ts)).await,
                State::Aborted => {
                    reachable!("txn: a participant learns from another one that a transaction is aborted");
                    return self.decide(doubt.txn, None).await;
                }
                _ => {}
            }
        }
        observe!(Blocked { participant: self.me, txn: doubt.txn });
    }

    /// The termination protocol of three-phase commit. The participant with the lowest number goes first.
    async fn terminate(&self, doubt: PreparedTxn, waits: Duration) {
        let PreparedTxn { txn, participants, coordinator, has_crashed, .. } = doubt;
        let rank = participants.iter().position(|one| *one == self.me).unwrap_or(0) as u64;
        // Coordinators have different numbers: each participant its own remainder.
        let all = participants.len() as u64 + 1;
        let mine = rank + 1;
        let number = (coordinator / all + 1) * all + mine;
        if has_crashed {
            return self.recover(txn, &participants, number).await;
        }
        let turn = self.params.doubt() + (self.params.doubt() + self.params.vote()) * rank as u32;
        // Several at once are slower, and as safe.
        if waits < turn && !buggify!("txn.takes-over-early") {
            return observe!(TakeoverDeferred { participant: self.me, txn });
        }
        sometimes!(rank > 0 && waits >= turn, "txn: a participant takes over after the turns of the others");
        observe!(TakesOver { txn, coordinator: number });
        let states = self.states(&participants, &Command::Collect(txn, number)).await;
        let pre_committed = states.iter().find_map(|(_, state)| match state {
            State::PreCommitted(ts) => Some(*ts),
            _ => None,
        });
        // A participant that was paused may have missed answers, even its own.
        let has_own = states.iter().any(|(participant, _)| *participant == self.me);
        sometimes!(!has_own, "txn: a new coordinator misses its own state");
        let decision = match (decided(&states), pre_committed) {
            _ if !has_own || is_fenced(&states) => return,
            (Some(decision), _) => decision,
            (None, Some(_)) if planted!("txn.pre-committed-aborts") => None,
            (None, Some(ts)) => match self.pre_commit(txn, ts, number, &states).await {
                Some(decision) => decision,
                None => return,
            },
            (None, None) => None,
        };
        self.broadcast_decision(txn, decision, &participants).await;
    }

    /// Pre-commits the operational participants, and decides. None if a later coordinator has taken over.
    async fn pre_commit(&self, txn: TxnId, ts: Ts, number: u64, states: &[(ShardId, State)]) -> Option<Option<Ts>> {
        let knows_less = |(_, state): &(ShardId, State)| matches!(state, State::Uncertain);
        sometimes!(states.iter().any(knows_less), "txn: a new coordinator pre-commits uncertain participants");
        if planted!("txn.takeover-commits-at-once") {
            return Some(Some(ts));
        }
        let live = states.iter().filter(|(_, state)| !matches!(state, State::Recovering(_)));
        let live: Vec<ShardId> = live.map(|(participant, _)| *participant).collect();
        let states = self.states(&live, &Command::PreCommit(txn, ts, number)).await;
        // Another one may have decided in the meantime.
        if is_fenced(&states) { None } else { Some(decided(&states).unwrap_or(Some(ts))) }
    }

    /// After a crash a participant cannot decide alone: the others may have decided since. After a total failure all
    /// participants decide together.
    async fn recover(&self, txn: TxnId, participants: &[ShardId], number: u64) {
        let states = self.states(participants, &Command::Refuse(txn)).await;
        if let Some(decision) = decided(&states) {
            return self.decide(txn, decision).await;
        }
        let has_crashed = |(_, state): &(ShardId, State)| matches!(state, State::Recovering(_));
        if states.iter().filter(|one| has_crashed(one)).count() < participants.len() {
            return observe!(Blocked { participant: self.me, txn });
        }
        // The first coordinator may still be running. Fence it, so that the collected states are final.
        let states = self.states(participants, &Command::Collect(txn, number)).await;
        if states.iter().filter(|one| has_crashed(one)).count() == participants.len() {
            reachable!("txn: all participants have crashed, and decide together");
            observe!(TakesOver { txn, coordinator: number });
            let pre_committed = states.iter().find_map(|(_, state)| match state {
                State::Recovering(ts) => *ts,
                _ => None,
            });
            self.decide(txn, pre_committed).await;
        }
    }

    async fn broadcast_decision(&self, txn: TxnId, decision: Option<Ts>, participants: &[ShardId]) {
        self.decide(txn, decision).await;
        let others: Vec<ShardId> = participants.iter().copied().filter(|other| *other != self.me).collect();
        self.states(&others, &Command::Decide(txn, decision, Watermarks::default())).await;
    }
}

/// The decision, if one of them knows it.
fn decided(states: &[(ShardId, State)]) -> Option<Option<Ts>> {
    states.iter().find_map(|(_, state)| match state {
        State::Committed(ts) => Some(Some(*ts)),
        State::Aborted => Some(None),
        _ => None,
    })
}

/// Whether one of them follows a later coordinator.
fn is_fenced(states: &[(ShardId, State)]) -> bool {
    states.iter().any(|(_, state)| matches!(state, State::Fenced(_)))
}
