//! The leader of a partition appends writes, commits what the whole ISR has, and answers reads under its lease.

use std::collections::BTreeMap;
use std::time::Duration;

use seedbed::models::KvOp;
use seedbed::time::{self, Instant};
use seedbed::{NodeId, node, observe, rpc, task};

use crate::broker::{Inbox, Input};
use crate::bugs::bug;
use crate::events::{Appended, BecameLeader, Committed};
use crate::messages::{
    Answer, Assignment, Control, ControlRequest, Position, Record, Replication, Step, Store, TICK, controller,
};
use crate::storage::Log;

/// A follower that has not caught up for this long is removed from the ISR.
const MAX_LAG: Duration = Duration::from_millis(400);

struct Follower {
    /// The number of records that it has acknowledged in this epoch.
    end: usize,
    /// When it last had the whole log.
    caught_up: Instant,
    /// Whether its last fetch is unanswered, because there was nothing to send.
    is_waiting: bool,
}

/// The state of a leader, which lasts for one epoch.
pub(crate) struct Leader {
    partition: usize,
    batch: usize,
    inbox: Inbox,
    assignment: Assignment,
    /// An ISR that the controller may or may not have stored. The next version of the assignment settles it.
    proposal: Option<Vec<NodeId>>,
    followers: BTreeMap<NodeId, Follower>,
    lease: Instant,
    /// The length of the log when the epoch began. Earlier leaders may have committed all of it.
    epoch_start: usize,
    /// The number of records that are known to be committed, and are applied to `values`.
    high_watermark: usize,
    values: BTreeMap<String, String>,
    /// The number and the offset of each session's last write in the log.
    sessions: BTreeMap<u64, (u64, usize)>,
    /// The clients that wait for the record at an offset to commit.
    waiting: BTreeMap<usize, Vec<rpc::Responder<Store>>>,
}

impl Leader {
    pub(crate) fn new(partition: usize, batch: usize, inbox: Inbox, assignment: &Assignment, log: &Log) -> Leader {
        observe!(BecameLeader { partition, epoch: assignment.epoch, end: log.end() });
        let now = time::now();
        let others = node::of_role("broker").into_iter().filter(|broker| *broker != node::this());
        let requests = log.records().iter().map(|record| &record.request).enumerate();
        Leader {
            partition,
            batch,
            inbox,
            assignment: assignment.clone(),
            proposal: None,
            followers: others.map(|id| (id, Follower { end: 0, caught_up: now, is_waiting: false })).collect(),
            lease: now,
            epoch_start: log.end(),
            high_watermark: 0,
            values: BTreeMap::new(),
            sessions: requests.map(|(offset, request)| (request.session, (request.number, offset))).collect(),
            waiting: BTreeMap::new(),
        }
    }

    /// Takes note of an assignment of this epoch.
    pub(crate) fn on_assignment(&mut self, log: &Log, assignment: Assignment, lease: Option<Instant>) {
        self.lease = self.lease.max(lease.unwrap_or(self.lease));
        if assignment.version > self.assignment.version {
            self.assignment = assignment;
            self.proposal = None;
        }
        self.commit(log);
    }

    pub(crate) async fn on_request(&mut self, log: &mut Log, call: rpc::Incoming<Store>) {
        let rpc::Incoming { request, responder, .. } = call;
        if let KvOp::Get { key } = &request.op {
            return responder.send(&self.read(key));
        }
        let offset = match self.sessions.get(&request.session) {
            // The client has moved on, so nobody waits for the answer.
            Some(&(number, _)) if request.number < number => return,
            Some(&(number, offset)) if request.number == number => {
                if offset < self.high_watermark || bug("retry-acked-at-once") {
                    return responder.send(&Answer::Done);
                }
                offset
            }
            _ => {
                let offset = log.end();
                let key = request.op.key().to_owned();
                self.sessions.insert(request.session, (request.number, offset));
                log.append(vec![Record { epoch: self.assignment.epoch, request }], true).await;
                observe!(Appended { partition: self.partition, offset, key });
                offset
            }
        };
        self.waiting.entry(offset).or_default().push(responder);
        self.answer_fetches(log);
        self.commit(log);
    }

    fn read(&self, key: &str) -> Answer {
        if time::now() >= self.lease {
            tracing::debug!(partition = self.partition, "the lease has expired");
            Answer::TryAgain(None)
        } else if self.high_watermark < self.epoch_start {
            Answer::TryAgain(Some(node::this()))
        } else {
            Answer::Value(self.values.get(key).cloned().unwrap_or_default())
        }
    }

    pub(crate) fn on_fetch(&mut self, log: &Log, from: NodeId, at: Position) {
        let is_prefix = at.end <= log.end() && (log.position(at.end) == at || bug("divergence-judged-by-length"));
        if !is_prefix {
            let step = Step::Diverged { at, common: log.position(log.end_of_epoch(at.last_epoch)) };
            return Replication { partition: self.partition, epoch: self.assignment.epoch, step }.send(from);
        }
        let follower = self.followers.get_mut(&from).expect("only other brokers fetch");
        // Within an epoch, a log that matches only grows, so a fetch that was overtaken takes nothing back.
        follower.end = follower.end.max(at.end);
        follower.is_waiting = true;
        if at.end == log.end() {
            follower.caught_up = time::now();
        }
        let needed = self.high_watermark.max(if bug("joins-below-epoch-start") { 0 } else { self.epoch_start });
        if at.end >= needed && self.proposal.is_none() && !self.assignment.isr.contains(&from) {
            follower.caught_up = time::now();
            self.proposal = Some([&self.assignment.isr[..], &[from]].concat());
            self.send_proposal();
        }
        self.answer_fetches(log);
        self.commit(log);
    }

    pub(crate) fn on_tick(&mut self, log: &Log) {
        let lags = |id: &NodeId| self.followers.get(id).is_some_and(|follower| follower.caught_up.elapsed() > MAX_LAG);
        if self.proposal.is_none() && self.assignment.isr.iter().any(lags) {
            tracing::info!(partition = self.partition, "a follower lags, proposing a smaller ISR");
            self.proposal = Some(self.assignment.isr.iter().copied().filter(|id| !lags(id)).collect());
        }
        self.send_proposal();
        self.commit(log);
    }

    fn send_proposal(&self) {
        let Some(isr) = self.proposal.clone() else { return };
        let partition = self.partition;
        let inbox = self.inbox.clone();
        let request = ControlRequest::AlterIsr { partition, version: self.assignment.version, isr };
        task::spawn(async move {
            if let Ok(mut assignments) = rpc::call::<Control>(controller(), &request, TICK).await {
                _ = inbox.send(Input::Assigned(assignments.swap_remove(partition), None));
            }
        });
    }

    fn answer_fetches(&mut self, log: &Log) {
        for (id, follower) in &mut self.followers {
            if follower.is_waiting && follower.end < log.end() {
                follower.is_waiting = false;
                let records = log.records()[follower.end..].iter().take(self.batch).cloned().collect();
                let step = Step::Records { offset: follower.end, records };
                Replication { partition: self.partition, epoch: self.assignment.epoch, step }.send(*id);
            }
        }
    }

    /// Raises the high watermark to what every broker has that the controller could elect.
    fn commit(&mut self, log: &Log) {
        // While a proposal is open, the controller may have either ISR.
        let is_electable = |id: &NodeId| match &self.proposal {
            Some(proposed) if bug("isr-shrinks-early") => proposed.contains(id),
            Some(proposed) => proposed.contains(id) || self.assignment.isr.contains(id),
            None => self.assignment.isr.contains(id),
        };
        let ends = self.followers.iter().filter(|(id, _)| is_electable(id)).map(|(_, follower)| follower.end);
        let end = ends.min().unwrap_or(log.end());
        if end <= self.high_watermark {
            return;
        }
        observe!(Committed { partition: self.partition, epoch: self.assignment.epoch, end });
        for offset in std::mem::replace(&mut self.high_watermark, end)..end {
            match &log.records()[offset].request.op {
                KvOp::Put { key, value } => _ = self.values.insert(key.clone(), value.clone()),
                KvOp::Append { key, value } => self.values.entry(key.clone()).or_default().push_str(value),
                KvOp::Get { .. } => unreachable!("reads are not logged"),
            }
            for responder in self.waiting.remove(&offset).unwrap_or_default() {
                responder.send(&Answer::Done);
            }
        }
    }
}
