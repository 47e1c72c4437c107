//! The receiver of `AppendEntries` (Figure 2; section 5.3).
//!
//! The leader pipelines its appends, and the network may deliver them in any order. An append that overtakes an earlier
//! one does not match the log yet. The follower holds such an append for a moment instead of refusing it: a refusal
//! would make the leader send the whole window again. If the missing append does not come within a tick or two, it is
//! lost, and the follower refuses.

use seedbed::collections::Map;
use seedbed::{planted, reachable};

use crate::core::{Core, Role};
use crate::messages::{Body, Conflict, Entry, Id, Index, Position, Term};

/// How many whole ticks a follower waits for a missing append.
const GAP_TICKS: u64 = 1;

/// The arguments of an `AppendEntries`.
#[derive(Clone, Debug)]
pub(super) struct Append {
    /// `prevLogIndex`, `prevLogTerm`.
    pub prev: Position,
    /// `entries`.
    pub entries: Vec<Entry>,
    /// `leaderCommit`.
    pub commit: Index,
    /// The leader's heartbeat round.
    pub round: u64,
}

/// The receiving end of the leader's pipeline, in one term.
#[derive(Clone, Debug, Default)]
pub(super) struct Pipeline {
    term: Term,
    /// The log agrees with the leader's up to this index. 0 until the first append of the term is accepted.
    matched: Index,
    /// The appends that arrived before the one that they follow, by `prevLogIndex`. Each is above `matched`.
    early: Map<Index, Append>,
    /// The tick since which the same append is missing.
    missing_since: u64,
}

impl Pipeline {
    /// Whether an append is missing.
    pub(crate) fn is_waiting(&self) -> bool {
        !self.early.is_empty()
    }

    /// The tick at which the early appends are refused.
    pub(crate) fn deadline(&self) -> u64 {
        if self.is_waiting() { self.missing_since + GAP_TICKS + 1 } else { u64::MAX }
    }

    /// Holds an append that came early. Of two with the same previous entry, one is a heartbeat or a repetition.
    fn hold(&mut self, append: Append, now: u64) {
        if self.early.is_empty() {
            self.missing_since = now;
        }
        let held = self.early.entry(append.prev.index).or_insert_with(|| Append { entries: Vec::new(), ..append });
        held.commit = held.commit.max(append.commit);
        held.round = held.round.max(append.round);
        if append.entries.len() > held.entries.len() {
            held.entries = append.entries;
        }
    }

    /// Takes the first of the held appends, if the log has the entry before it by now.
    fn next(&mut self, now: u64) -> Option<Append> {
        let first = *self.early.keys().next().filter(|first| **first <= self.matched)?;
        self.missing_since = now;
        self.early.remove(&first)
    }
}

impl Core {
    pub(super) fn on_append_entries(&mut self, from: Id, term: Term, append: Append) {
        let mut is_stale = term < self.term;
        if planted!("raft.stale-leader-accepted") {
            is_stale = false;
        }
        if is_stale {
            if planted!("raft.stale-append-resets-the-timer") {
                self.reset_election_timer();
            }
            // The refusal tells a deposed leader the current term. No leader waits for round 0.
            let conflict = self.log.conflict(append.prev.index);
            return self.send_after_sync(from, Body::AppendEntriesReply { result: Err(conflict), round: 0 });
        }
        if matches!(self.role, Role::Candidate(_)) && planted!("raft.candidate-ignores-the-leader") {
            return;
        }
        self.accept_leader(from);
        if self.pipeline.term != self.term {
            self.pipeline = Pipeline { term: self.term, ..Pipeline::default() };
        }
        let Append { prev, mut round, .. } = append;
        // Entries within the snapshot are committed, so every leader's log has the same entries there.
        let mut agrees = prev.index < self.log.snapshot().last.index || self.log.contains(prev);
        if append.entries.is_empty() && planted!("raft.heartbeat-without-log-check") {
            agrees = true;
        }
        if !agrees {
            return self.on_gap(from, append);
        }
        self.accept(append);
        while let Some(next) = self.pipeline.next(self.now) {
            reachable!("raft: an append that came early is accepted");
            round = round.max(next.round);
            self.accept(next);
        }
        let mut matched = self.pipeline.matched.max(self.log.snapshot().last.index);
        if planted!("raft.acks-unmatched-entries") {
            matched = self.log.last().index;
        }
        self.reply_to_append(from, Ok(matched), round);
    }

    /// Accepts an append whose previous entry is in the log.
    fn accept(&mut self, append: Append) {
        let last_new = append.prev.index + append.entries.len() as u64;
        if planted!("raft.late-append-truncates") && append.prev.index >= self.log.commit_index() {
            self.log.truncate_from(append.prev.index + 1);
        }
        self.log.append_from_leader(append.entries);
        // Figure 2, rule 5: entries after `last_new` may stem from other leaders, so they are not committed by this
        // message.
        self.log.commit(append.commit.min(last_new).max(self.log.commit_index()));
        self.pipeline.matched = self.pipeline.matched.max(last_new);
    }

    /// The log does not have the entry before the new ones. Until the leader knows how far the logs agree, it waits for
    /// the answer. After that it pipelines, so an append before this one is probably still on its way.
    fn on_gap(&mut self, from: Id, append: Append) {
        let Append { prev, round, .. } = append;
        let Pipeline { matched, early, .. } = &self.pipeline;
        if *matched == 0 || prev.index <= *matched || early.len() >= self.config.max_inflight {
            let conflict = self.log.conflict(prev.index);
            return self.reply_to_append(from, Err(conflict), round);
        }
        if append.entries.is_empty() {
            // The leader's reads and its lease wait for this round.
            self.reply_to_append(from, Ok(*matched), round);
        } else if planted!("raft.early-append-acked") {
            self.reply_to_append(from, Ok(prev.index + append.entries.len() as u64), round);
        }
        self.pipeline.hold(append, self.now);
    }

    /// Refuses the appends that came early, once the missing one must be lost.
    pub(super) fn refuse_early_appends(&mut self) {
        let Pipeline { term, early, missing_since, .. } = &mut self.pipeline;
        if early.is_empty() || self.now - *missing_since <= GAP_TICKS {
            return;
        }
        let early = std::mem::take(early);
        if let (Some(leader), true) = (self.leader, *term == self.term)
            && let Some(&refused) = early.keys().next()
        {
            reachable!("raft: appends that came early are refused because one before them is lost");
            let round = early.values().map(|append| append.round).max().unwrap_or(0);
            let conflict = self.log.conflict(refused);
            self.reply_to_append(leader, Err(conflict), round);
        }
    }

    fn reply_to_append(&mut self, to: Id, result: Result<Index, Conflict>, round: u64) {
        if planted!("raft.append-before-sync") {
            return self.send(to, Body::AppendEntriesReply { result, round });
        }
        self.send_after_sync(to, Body::AppendEntriesReply { result, round });
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::Config;
    use crate::core::Restored;
    use crate::membership::Membership;
    use crate::messages::{Message, Payload, SnapshotMeta};

    const LEADER: Id = Id(1);

    fn follower() -> Core {
        let snapshot = SnapshotMeta { membership: Membership::of([Id(0), LEADER, Id(2)]), ..SnapshotMeta::default() };
        Core::new(Id(0), Config::default(), Restored { snapshot, ..Restored::default() }, Box::new(|n| n - 1))
    }

    /// The append of the entry at `index`, which is in term 1 like all others.
    fn append(term: Term, index: Index) -> Message {
        let prev = Position { term: u64::from(index > 1), index: index - 1 };
        let entries = vec![Entry { term: 1, index, payload: Payload::Command(Bytes::from_static(b"x")) }];
        Message { from: LEADER, to: Id(0), term, body: Body::AppendEntries { prev, entries, commit: 0, round: index } }
    }

    /// Passes the messages to the server, finishes its writes, and returns the answers.
    fn answers(core: &mut Core, messages: impl IntoIterator<Item = Message>) -> Vec<Result<Index, Index>> {
        messages.into_iter().for_each(|message| core.step(message));
        let mut output = core.output();
        if let Some(persist) = output.persist.take() {
            core.wrote(persist.number);
            output.messages.extend(core.output().messages);
        }
        let answer = |message: &Message| match message.body {
            Body::AppendEntriesReply { result, .. } => Some(result.map_err(|conflict| conflict.refused)),
            _ => None,
        };
        output.messages.iter().filter_map(answer).collect()
    }

    #[test]
    fn appends_that_overtake_each_other_are_acknowledged_once_and_none_is_refused() {
        let mut core = follower();
        assert_eq!(answers(&mut core, [append(1, 1)]), [Ok(1)]);
        assert_eq!(answers(&mut core, [4, 3, 5].map(|index| append(1, index))), []);
        assert_eq!(answers(&mut core, [append(1, 2)]), [Ok(5)]);
        assert_eq!(core.log().last().index, 5);
    }

    #[test]
    fn a_lost_append_is_refused_after_a_tick_or_two() {
        let mut core = follower();
        answers(&mut core, [append(1, 1), append(1, 3)]);
        core.tick();
        assert_eq!(answers(&mut core, []), []);
        core.tick();
        assert_eq!(answers(&mut core, []), [Err(2)]);
    }

    #[test]
    fn the_first_append_of_a_term_is_refused_at_once() {
        let mut core = follower();
        assert_eq!(answers(&mut core, [append(1, 3)]), [Err(2)]);
    }

    #[test]
    fn a_heartbeat_that_comes_early_is_answered_at_once() {
        let mut core = follower();
        answers(&mut core, [append(1, 1)]);
        let body = Body::AppendEntries { prev: Position { term: 1, index: 4 }, entries: vec![], commit: 4, round: 9 };
        assert_eq!(answers(&mut core, [Message { from: LEADER, to: Id(0), term: 1, body }]), [Ok(1)]);
        assert_eq!(core.log().commit_index(), 0);
    }

    #[test]
    fn what_came_early_is_forgotten_with_its_term() {
        let mut core = follower();
        answers(&mut core, [append(1, 1), append(1, 3)]);
        answers(&mut core, [append(2, 2)]);
        assert_eq!(core.log().last().index, 2);
    }
}
