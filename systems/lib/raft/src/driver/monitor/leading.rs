//! The rules for a leader, over one term.

use std::collections::VecDeque;

use seedbed::{always, sometimes};

use super::is_quorum;
use crate::core::{Core, Output};
use crate::driver::snapshots::TINY;
use crate::messages::{Body, Entry, Message, Received};
use crate::{Id, Index, Term};

/// The records of one leadership. Times are in ticks.
pub(super) struct Leading {
    pub term: Term,
    peers: Vec<Peer>,
    /// The index of the membership that `peers` follows.
    membership: Option<Index>,
    /// The rounds of the last election timeout, each with the time of its first message.
    rounds: VecDeque<(u64, u64)>,
    /// The last rounds that were begun and sent.
    begun: u64,
    round: u64,
    /// The unanswered requests for a read index: requester and number, and the last round before the request.
    reads: Vec<((Id, u64), u64)>,
    commit: Index,
    /// The last times without a transfer, and with all periodic rules checked.
    untransferred_at: u64,
    checked_at: u64,
    has_sent_timeout_now: bool,
}

struct Peer {
    id: Id,
    sent_at: u64,
    heard_at: u64,
    /// The last entry that any reply has acknowledged, and the last one in the reply to an append.
    matched: Index,
    appended: Index,
    /// The last acknowledged round, and the time at which it was sent.
    round: u64,
    lease_from: u64,
}

impl Leading {
    pub(super) fn new(core: &Core) -> Leading {
        let mut leading = Leading {
            term: core.term(),
            peers: Vec::new(),
            membership: None,
            rounds: VecDeque::new(),
            begun: 0,
            round: 0,
            reads: Vec::new(),
            commit: core.log().commit_index(),
            untransferred_at: core.now(),
            checked_at: core.now(),
            has_sent_timeout_now: false,
        };
        leading.follow_membership(core);
        leading
    }

    fn follow_membership(&mut self, core: &Core) {
        let index = core.log().membership_index();
        let now = core.now();
        if self.membership.replace(index) == Some(index) {
            return;
        }
        let uncommitted = core.log().memberships().filter(|(at, _)| *at > core.log().commit_index()).count();
        always!(
            uncommitted <= 1 || core.log().term(index) != Some(self.term),
            "raft.one-change-at-a-time",
            index,
            "has {uncommitted} uncommitted memberships"
        );
        for removed in self.peers.extract_if(.., |peer| !core.membership().has(peer.id)) {
            always!(
                core.progress(removed.id).is_none(),
                "raft.forgets-removed-servers",
                index,
                "still replicates to server {}, which is no member as of entry {index}",
                removed.id.0
            );
        }
        for id in core.membership().members().filter(|&id| id != core.id()) {
            match self.peer(id) {
                // Another quorum gets its own time to answer.
                Some(peer) => peer.heard_at = now,
                None => self.peers.push(Peer {
                    id,
                    sent_at: now,
                    heard_at: now,
                    matched: 0,
                    appended: 0,
                    round: 0,
                    lease_from: now,
                }),
            }
        }
    }

    fn peer(&mut self, id: Id) -> Option<&mut Peer> {
        self.peers.iter_mut().find(|peer| peer.id == id)
    }

    fn has_quorum(&self, core: &Core, holds: impl Fn(&Peer) -> bool) -> bool {
        is_quorum(core, |id| self.peers.iter().any(|peer| peer.id == id && holds(peer)))
    }

    pub(super) fn ticked(&mut self, core: &Core, sent: &[Message]) {
        // After a pause the rounds of many ticks leave together, but each counts from its own tick.
        for message in sent {
            if let Body::AppendEntries { round, .. } = message.body {
                self.begins(core, round);
            }
        }
        let now = core.now();
        let election = core.election_ticks();
        let has_contact = self.has_quorum(core, |peer| now - peer.heard_at <= 2 * election);
        always!(
            has_contact || !core.config.check_quorum,
            "raft.steps-down-without-quorum",
            term = self.term,
            "still leads after two election timeouts without replies from a quorum"
        );
        if !core.is_transferring() {
            self.untransferred_at = now;
        }
        always!(
            now - self.untransferred_at <= election,
            "raft.transfer-ends",
            "has been transferring its leadership for more than {election} ticks"
        );
    }

    /// The leader has stepped down at a tick. With a quorum only a failpoint does that: scenarios without failpoints
    /// forbid it.
    pub(super) fn resigned(&self, core: &Core) {
        let has_contact = self.has_quorum(core, |peer| core.now() - peer.lease_from < core.election_ticks());
        sometimes!(has_contact, "raft: a leader with a quorum steps down");
    }

    pub(super) fn asked(&mut self, requester: Id, request: u64) {
        self.reads.push(((requester, request), self.round));
    }

    pub(super) fn receives(&mut self, core: &Core, message: &Message) {
        let (matched, round) = match message.body {
            _ if message.term != self.term => return,
            Body::ReadIndex { request } => return self.asked(message.from, request),
            Body::AppendEntriesReply { result, round } => (result.unwrap_or(0), round),
            Body::InstallSnapshotReply { last, received: Received::Installed, round } => (last.index, round),
            Body::InstallSnapshotReply { round, .. } => (0, round),
            _ => return,
        };
        always!(
            round <= self.round,
            "raft.replies-echo-rounds",
            round,
            "server {} acknowledges round {round}, which was never sent",
            message.from.0
        );
        let sent_at = self.rounds.iter().rfind(|(of, _)| *of == round).map_or(0, |(_, at)| *at);
        if let Some(peer) = self.peer(message.from) {
            peer.heard_at = core.now();
            peer.matched = peer.matched.max(matched);
            if matches!(message.body, Body::AppendEntriesReply { .. }) {
                peer.appended = peer.appended.max(matched);
            }
            peer.round = peer.round.max(round);
            peer.lease_from = peer.lease_from.max(sent_at);
        }
    }

    pub(super) fn sends(&mut self, core: &Core, output: &Output, clock: &dyn Fn() -> u64) {
        self.follow_membership(core);
        for read in output.reads.iter().filter(|read| read.index.is_some()) {
            self.answers(core, (core.id(), read.request), clock);
        }
        for message in output.messages.iter().filter(|message| message.term == core.term()) {
            match &message.body {
                Body::AppendEntries { entries, round, .. } => self.appends(core, message.to, entries, *round),
                Body::ReadIndexReply { request, index: Some(_) } => self.answers(core, (message.to, *request), clock),
                Body::InstallSnapshot { data, round, .. } => {
                    // A round that began without any peer is first sent to a new one, perhaps with a snapshot.
                    self.round = self.round.max(*round);
                    always!(
                        data.len() <= core.config.snapshot_chunk.max(TINY),
                        "raft.appends-are-limited",
                        round,
                        "sends server {} a snapshot chunk of {} bytes",
                        message.to.0,
                        data.len()
                    );
                }
                Body::TimeoutNow => self.has_sent_timeout_now = true,
                _ => {}
            }
        }
        if std::mem::replace(&mut self.commit, core.log().commit_index()) < self.commit {
            self.commits(core);
        }
        if std::mem::replace(&mut self.checked_at, core.now()) < core.now() {
            self.peers.iter().for_each(|peer| peer.check(core));
            let log = core.log();
            let last = core.log().last();
            let is_pending = self.commit < last.index && last.term == self.term && log.durable() == last.index;
            always!(
                !is_pending || !self.has_quorum(core, |peer| peer.appended == last.index),
                "raft.commits-in-time",
                index = last.index,
                "does not commit entry {}, which a quorum has acknowledged",
                last.index
            );
        }
    }

    fn begins(&mut self, core: &Core, round: u64) {
        if round > self.begun {
            self.begun = round;
            self.rounds.push_back((round, core.now()));
            while self.rounds.pop_front_if(|(_, at)| *at + core.election_ticks() < core.now()).is_some() {}
        }
    }

    fn appends(&mut self, core: &Core, to: Id, entries: &[Entry], round: u64) {
        let now = core.now();
        self.begins(core, round);
        self.round = self.round.max(round);
        if let Some(peer) = self.peer(to) {
            peer.sent_at = now;
        }
        if entries.len() > 1 {
            let bytes: usize = entries.iter().map(Entry::size).sum();
            always!(
                bytes <= core.config.max_append_bytes,
                "raft.appends-are-limited",
                index = entries[0].index,
                "sends server {} an append of {bytes} bytes",
                to.0
            );
        }
    }

    fn commits(&self, core: &Core) {
        let log = core.log();
        let membership = core.membership();
        always!(
            log.term(self.commit) == Some(self.term),
            "raft.commits-own-term",
            index = self.commit,
            "commits entry {}, which is of an earlier term, by counting its replicas",
            self.commit
        );
        let index = log.membership_index();
        if index <= self.commit {
            always!(
                membership.voters.has(core.id()),
                "raft.removed-leader-steps-down",
                index,
                "still leads, although its removal in entry {index} is committed"
            );
            always!(
                !membership.is_joint(),
                "raft.leaves-joint-membership",
                index,
                "stays in the joint membership of entry {index}, which is committed"
            );
        }
    }

    /// Thesis, section 6.4: a quorum has acknowledged a round that began after the request, or the lease is valid.
    fn answers(&mut self, core: &Core, read: (Id, u64), clock: &dyn Fn() -> u64) {
        // A duplicated request is answered twice, in order.
        let Some(at) = self.reads.iter().position(|(asked, _)| *asked == read) else { return };
        let ((_, request), round) = self.reads.remove(at);
        always!(
            core.log().term(core.log().commit_index()) == Some(self.term),
            "raft.reads-after-own-commit",
            request,
            index = core.log().commit_index(),
            "answers a read before it has committed an entry of its term {}",
            self.term
        );
        if self.has_quorum(core, |peer| peer.round > round) {
            return;
        }
        let config = &core.config;
        let may_lease = config.lease_reads && config.stickiness && !self.has_sent_timeout_now;
        // The slowest clock here is at the end of its tick; the fastest clock of a voter began at the end of its tick.
        let now = clock().max(core.now());
        let is_bound = |peer: &Peer| {
            let here = (now + 1 - peer.lease_from) as f64 * (1.0 + config.clock_drift);
            here <= (config.election_ticks - 1) as f64 * (1.0 - config.clock_drift) + 1e-9
        };
        always!(
            may_lease && self.has_quorum(core, is_bound),
            "raft.reads-are-confirmed",
            request,
            round,
            "answers a read with neither a quorum after round {round} nor a lease"
        );
    }
}

impl Peer {
    fn check(&self, core: &Core) {
        let id = self.id.0;
        let silence = core.now() - self.sent_at;
        always!(
            silence < core.config.heartbeat_ticks,
            "raft.heartbeats-in-time",
            "sent server {id} nothing for {silence} ticks"
        );
        let Some(progress) = core.progress(self.id) else {
            return always!(false, "raft.appends-are-limited", "does not track the appends to its peer, server {id}");
        };
        always!(
            progress.is_within_window(&core.config),
            "raft.appends-are-limited",
            index = progress.match_index + 1,
            "has too many appends in flight to server {id}: {progress:?}"
        );
        let counted = progress.match_index;
        always!(
            (self.appended..=self.matched).contains(&counted),
            "raft.match-is-acknowledged",
            index = counted,
            index = self.matched,
            "counts {counted} entries of server {id}, which acknowledged {}",
            self.matched
        );
    }
}
