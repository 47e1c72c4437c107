//! One server in its three roles of proposer, acceptor and learner (section 3).
//!
//! The methods only queue their messages and replies. The server sends them once the journal has been saved.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::acceptor::Acceptor;
use crate::store::Store;
use crate::wire::{Ballot, Id, Message, Reply, Request, Slot, Value, Votes};
use crate::{bug, random};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(80);

/// The timeout is random, so that two proposers do not outbid each other forever (section 2.4).
fn election_deadline() -> Instant {
    Instant::now() + Duration::from_millis(170 + random(170))
}

pub type Caller = oneshot::Sender<Reply>;

enum Role {
    Follower,
    Candidate { ballot: Ballot, promises: BTreeMap<Id, Votes> },
    Leader(Leader),
}

#[derive(Default)]
struct Leader {
    ballot: Ballot,
    next_slot: Slot,
    /// The proposals that are not executed yet, with the acceptors that have accepted them.
    proposals: BTreeMap<Slot, (Value, BTreeSet<Id>)>,
    /// The counter of the last heartbeat, and the highest one that each server has echoed.
    counter: u64,
    echoes: BTreeMap<Id, u64>,
    reads: Vec<Read>,
}

/// A read takes no slot. It waits until a majority has echoed `counter`, and all slots below `slot` are executed.
struct Read {
    key: String,
    counter: u64,
    slot: Slot,
    caller: Caller,
}

pub struct Replica {
    id: Id,
    size: usize,
    role: Role,
    on_elected: fn(Ballot),
    /// The values that have been learned and executed. They are learned again after a restart.
    chosen: Vec<Value>,
    store: Store,
    /// The clients that wait for the slots in which their commands were proposed.
    writers: BTreeMap<Slot, Caller>,
    pub acceptor: Acceptor,
    /// The time of the next heartbeat for a leader, and of the next election for the others.
    pub deadline: Instant,
    pub messages: Vec<(Id, Message)>,
    pub replies: Vec<(Caller, Reply)>,
}

impl Replica {
    pub fn new(id: Id, size: usize, acceptor: Acceptor, on_elected: fn(Ballot)) -> Replica {
        let (chosen, store, writers, messages, replies) = Default::default();
        let role = Role::Follower;
        let deadline = election_deadline();
        Replica { id, size, role, on_elected, chosen, store, writers, acceptor, deadline, messages, replies }
    }

    pub fn on_deadline(&mut self) {
        let Role::Leader(leader) = &self.role else { return self.campaign() };
        // Messages are lost when a connection breaks, and one open slot blocks all later ones.
        for to in 0..self.size {
            let open = leader.proposals.iter().filter(|(_, (_, acceptors))| !acceptors.contains(&to));
            let mut values: Vec<_> = open.map(|(slot, (value, _))| (*slot, value.clone())).collect();
            if bug("no-resend") {
                values.clear();
            }
            if !values.is_empty() {
                self.messages.push((to, Message::Accept { ballot: leader.ballot, values }));
            }
        }
        self.heartbeat();
        self.deadline = Instant::now() + HEARTBEAT_INTERVAL;
    }

    pub fn on_request(&mut self, request: Request, caller: Caller) {
        match (request, &mut self.role) {
            (Request::Peer(from, message), _) => self.on_message(from, message),
            (Request::Dump, _) => self.replies.push((caller, Reply::Dump(self.chosen.len(), self.store.texts.clone()))),
            (Request::Write(command), Role::Leader(leader)) => {
                let slot = leader.next_slot;
                self.writers.insert(slot, caller);
                self.propose(vec![(slot, Some(command))]);
            }
            (Request::Read(key), Role::Leader(leader)) => {
                // Only a heartbeat that is sent after the read has arrived proves that there is no newer leader. An
                // earlier leader may have acknowledged any slot that phase 1 has found, so the read waits for them all.
                leader.reads.push(Read { key, counter: leader.counter + 1, slot: leader.next_slot, caller });
                self.heartbeat();
            }
            _ => self.replies.push((caller, Reply::NotLeader)),
        }
    }

    pub fn on_message(&mut self, from: Id, message: Message) {
        let promised = self.acceptor.promised;
        match message {
            Message::Prepare { ballot, .. } | Message::Accept { ballot, .. } | Message::Heartbeat { ballot, .. }
                if ballot < promised =>
            {
                self.messages.push((from, Message::Reject { promised }));
            }
            Message::Prepare { ballot, first } => {
                self.follow(ballot);
                let votes = self.acceptor.votes.range(first..);
                let mut votes: Votes = votes.map(|(slot, vote)| (*slot, vote.clone())).collect();
                if bug("short-promise") {
                    votes.retain(|slot, _| *slot >= self.chosen.len());
                }
                self.messages.push((from, Message::Promise { ballot, votes }));
            }
            Message::Promise { ballot, votes } => self.on_promise(from, ballot, votes),
            Message::Accept { ballot, values } => {
                self.follow(ballot);
                let slots = values.iter().map(|(slot, _)| *slot).collect();
                values.into_iter().for_each(|(slot, value)| self.acceptor.accept(slot, ballot, value));
                self.messages.push((from, Message::Accepted { ballot, slots }));
            }
            Message::Accepted { ballot, slots } => self.on_accepted(from, ballot, slots),
            Message::Heartbeat { ballot, counter, chosen } => {
                self.follow(ballot);
                self.messages.push((from, Message::Echo { ballot, counter }));
                self.learn_from_votes(from, ballot, chosen);
            }
            Message::Echo { ballot, counter } => self.on_echo(from, ballot, counter),
            Message::Reject { promised: higher } if higher > promised => self.follow(higher),
            Message::Reject { .. } => {}
            Message::Fetch { first } => {
                let values = self.chosen.get(first..).unwrap_or_default().to_vec();
                self.messages.push((from, Message::Chosen { first, values }));
            }
            Message::Chosen { first, values } => self.on_chosen(first, values),
        }
    }

    fn broadcast(&mut self, message: Message) {
        self.messages.extend((0..self.size).map(|to| (to, message.clone())));
    }

    /// Yields to the proposer of a ballot that is at least as high as our promise.
    fn follow(&mut self, ballot: Ballot) {
        self.acceptor.promise(ballot);
        if ballot.proposer == self.id {
            return;
        }
        self.deadline = election_deadline();
        if let Role::Leader(leader) = mem::replace(&mut self.role, Role::Follower) {
            self.replies.extend(leader.reads.into_iter().map(|read| (read.caller, Reply::NotLeader)));
            // The next leader may fill our open slots with other values, so their clients must try again.
            let mut dismissed = mem::take(&mut self.writers);
            if bug("kept-writers") {
                self.writers.append(&mut dismissed);
            }
            self.replies.extend(dismissed.into_values().map(|caller| (caller, Reply::NotLeader)));
        }
    }

    /// Begins phase 1 for all slots whose values we do not know.
    fn campaign(&mut self) {
        let ballot = Ballot { round: self.acceptor.promised.round + 1, proposer: self.id };
        // Our own promise is saved before the requests leave, so we never use this ballot again, even after a restart.
        self.acceptor.promise(ballot);
        self.role = Role::Candidate { ballot, promises: BTreeMap::new() };
        self.deadline = election_deadline();
        self.broadcast(Message::Prepare { ballot, first: self.chosen.len() });
    }

    fn on_promise(&mut self, from: Id, answered: Ballot, votes: Votes) {
        let Role::Candidate { ballot, promises } = &mut self.role else { return };
        let ballot = *ballot;
        if answered != ballot {
            return;
        }
        promises.insert(from, votes);
        if promises.len() <= self.size / 2 {
            return;
        }

        // In each slot, only the value of the highest-numbered proposal can have been chosen (P2c).
        let mut highest = Votes::new();
        for (slot, vote) in mem::take(promises).into_values().flatten() {
            let mut is_higher = highest.get(&slot).is_none_or(|best| vote.0 > best.0);
            if bug("first-vote") {
                is_higher = !highest.contains_key(&slot);
            }
            if is_higher {
                highest.insert(slot, vote);
            }
        }

        // The gaps between those slots get no-ops, so that the commands after them can be executed.
        let first = self.chosen.len();
        let end = highest.last_key_value().map_or(first, |(slot, _)| slot + 1);
        let values = (first..end).map(|slot| (slot, highest.get(&slot).and_then(|vote| vote.1.clone()))).collect();
        self.role = Role::Leader(Leader { ballot, next_slot: first, ..Leader::default() });
        (self.on_elected)(ballot);
        self.propose(values);
        self.heartbeat();
        self.deadline = Instant::now() + HEARTBEAT_INTERVAL;
    }

    /// Begins phase 2, which is all that a stable leader needs for a command.
    fn propose(&mut self, values: Vec<(Slot, Value)>) {
        let Role::Leader(leader) = &mut self.role else { return };
        for (slot, value) in &values {
            leader.proposals.insert(*slot, (value.clone(), BTreeSet::new()));
            leader.next_slot = slot + 1;
        }
        let ballot = leader.ballot;
        self.broadcast(Message::Accept { ballot, values });
    }

    fn on_accepted(&mut self, from: Id, ballot: Ballot, slots: Vec<Slot>) {
        let Role::Leader(leader) = &mut self.role else { return };
        if ballot != leader.ballot {
            return;
        }
        for slot in slots {
            leader.proposals.entry(slot).and_modify(|(_, acceptors)| _ = acceptors.insert(from));
        }
        while let Role::Leader(leader) = &mut self.role
            && let Some(next) = leader.proposals.first_entry()
            && *next.key() == self.chosen.len()
            && next.get().1.len() > self.size / 2
        {
            let (value, _) = next.remove();
            self.learn(value);
        }
        self.answer_reads();
    }

    fn heartbeat(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        leader.counter += 1;
        let message = Message::Heartbeat { ballot: leader.ballot, counter: leader.counter, chosen: self.chosen.len() };
        self.broadcast(message);
    }

    fn on_echo(&mut self, from: Id, ballot: Ballot, counter: u64) {
        let Role::Leader(leader) = &mut self.role else { return };
        // Each leadership counts from one, so the counter of another ballot means nothing.
        if ballot == leader.ballot {
            let highest = leader.echoes.entry(from).or_default();
            *highest = counter.max(*highest);
            self.answer_reads();
        }
    }

    fn answer_reads(&mut self) {
        let Role::Leader(Leader { reads, echoes, .. }) = &mut self.role else { return };
        let is_confirmed = |read: &Read| echoes.values().filter(|echo| **echo >= read.counter).count() > self.size / 2;
        for read in reads.extract_if(.., |read| is_confirmed(read) && read.slot <= self.chosen.len()) {
            self.replies.push((read.caller, Reply::Text(self.store.texts.get(&read.key).cloned().unwrap_or_default())));
        }
    }

    /// Learns the slots below `end`, which the leader has declared chosen without repeating their values.
    fn learn_from_votes(&mut self, leader: Id, ballot: Ballot, end: Slot) {
        while self.chosen.len() < end {
            match self.acceptor.votes.get(&self.chosen.len()) {
                // A vote from another ballot may be for a value that has lost.
                Some((voted, value)) if *voted == ballot => self.learn(value.clone()),
                Some((_, value)) if bug("learn-old-vote") => self.learn(value.clone()),
                _ => return self.messages.push((leader, Message::Fetch { first: self.chosen.len() })),
            }
        }
    }

    fn on_chosen(&mut self, first: Slot, values: Vec<Value>) {
        // A proposer learns only from its own ballot, because its heartbeats vouch for the votes in that ballot.
        if let Role::Follower = self.role
            && let Some(known) = self.chosen.len().checked_sub(first)
        {
            // The answers to repeated requests overlap.
            let mut skipped = known;
            if bug("overlapping-fetch") {
                skipped = if known < values.len() { 0 } else { known };
            }
            values.into_iter().skip(skipped).for_each(|value| self.learn(value));
        }
    }

    /// Executes the value of the next slot.
    fn learn(&mut self, value: Value) {
        if let Some(command) = &value {
            self.store.execute(command);
        }
        if let Some(caller) = self.writers.remove(&self.chosen.len()) {
            self.replies.push((caller, Reply::Written));
        }
        self.chosen.push(value);
    }
}
