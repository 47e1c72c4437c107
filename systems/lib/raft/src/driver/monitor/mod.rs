//! The runtime monitor of one server: it checks the rules of the protocol against the server's ticks, inputs and
//! outputs.
//!
//! A broken rule seldom does harm at once. A lease that is too long needs a partition, a fast election and a write
//! before a read is stale, and a liveness violation vanishes when the faults heal. The monitor keeps its own records,
//! and fails the run at the step that breaks the rule.
//!
//! | file | rules |
//! |---|---|
//! | this file | the election timer; acknowledgements |
//! | `starting` | the state that was restored from the disk |
//! | `following` | the follower's log |
//! | `voting` | terms, votes, pre-votes, the voter's side of a lease |
//! | `leading` | heartbeats, check-quorum, commits, reads, the leader's side of a lease |
//! | `requests` | proposals, membership changes and transfers |

pub(super) mod following;
mod leading;
pub(super) mod requests;
pub(super) mod starting;
#[cfg(test)]
mod tests;
mod voting;

use std::mem::discriminant;

use following::LogBefore;
use leading::Leading;
use seedbed::{GroupId, always, observe};
use voting::{Before, Voting};

use crate::core::{Core, Output, Role};
use crate::messages::{Body, Message, Position};
use crate::progress::ReplicationState;
use crate::{Id, Term, events};

/// The state of the monitor. Times are in ticks.
pub(super) struct Monitor {
    group: GroupId,
    /// The last time at which the server heard from the leader of its term or granted its vote; 0 if it did neither,
    /// since a starting server waits as well.
    timer_reset_at: u64,
    /// The time since which the server may campaign, and has neither done so, nor led, heard from a leader or granted
    /// its vote.
    idle_since: u64,
    voting: Voting,
    leading: Option<Leading>,
    /// The highest index that the server has acknowledged, and the term of that leader.
    acked: Position,
    /// The highest term and round that a leader has sent to the server.
    round: (Term, u64),
}

impl Monitor {
    pub(super) fn new(group: GroupId) -> Monitor {
        Monitor {
            group,
            timer_reset_at: 0,
            idle_since: 0,
            voting: Voting::default(),
            leading: None,
            acked: Position::default(),
            round: (0, 0),
        }
    }

    /// Gives the core a tick.
    ///
    /// Figure 2, Followers: if election timeout elapses without receiving AppendEntries RPC from current leader or
    /// granting vote to candidate, convert to candidate. The timeout is drawn between one election timeout and two.
    pub(super) fn tick(&mut self, core: &mut Core) {
        let before = (core.term(), discriminant(core.role()));
        let sent = core.output.messages.len();
        let deadline = core.next_deadline();
        core.tick();
        let is_quiet = before == (core.term(), discriminant(core.role())) && core.output.messages.len() == sent;
        always!(
            is_quiet || core.now() >= deadline,
            "raft.acts-at-deadlines",
            "acts at tick {}, before its deadline at tick {deadline}",
            core.now()
        );
        if let Some(leading) = &self.leading
            && leading.term == before.0
            && !core.is_leader()
        {
            leading.resigned(core);
        }
        self.voting.ticked(core, before.0);
        if let Some(leading) = self.leading(core) {
            leading.ticked(core, &core.output.messages[sent..]);
        }
        let now = core.now();
        let election = core.election_ticks();
        let is_candidate = matches!(core.role(), Role::PreCandidate(_) | Role::Candidate(_));
        if is_candidate && before != (core.term(), discriminant(core.role())) {
            let waited = now - self.timer_reset_at;
            always!(
                waited >= election,
                "raft.no-early-election",
                term = before.0,
                "starts an election {waited} ticks after it heard from its leader or granted its vote: less than {election}"
            );
        }
        // A pre-candidate that tries again keeps its term and its role.
        let campaigns =
            before != (core.term(), discriminant(core.role())) || is_candidate && core.output.messages.len() > sent;
        if campaigns && is_candidate {
            observe!(group: self.group, events::Campaigning { term: core.term() });
        }
        if campaigns || core.is_leader() || !may_campaign(core) {
            self.idle_since = now;
        }
        let idle = now - self.idle_since;
        always!(
            idle < 2 * election,
            "raft.election-in-time",
            term = core.term(),
            "has neither heard from a leader nor granted its vote for {idle} ticks, and starts no election"
        );
    }

    /// Passes a message to the core.
    pub(super) fn step(&mut self, core: &mut Core, message: Message) {
        let from = message.from;
        let term = message.term;
        let now = core.now();
        let vote = (core.term(), core.voted_for());
        let heard =
            matches!(message.body, Body::AppendEntries { .. } | Body::InstallSnapshot { .. }) && term >= core.term();
        if let Body::AppendEntries { round, .. } | Body::InstallSnapshot { round, .. } = message.body {
            self.round = self.round.max((term, round));
        }
        let asked = matches!(message.body, Body::RequestVote { .. });
        let refusal = match message.body {
            Body::AppendEntriesReply { result: Err(conflict), .. } => {
                core.progress(from).map(|of| (conflict, of.state, of.next_index))
            }
            _ => None,
        };
        if let Some(leading) = self.leading(core) {
            leading.receives(core, &message);
        }
        let before = Before::new(core, &message);
        let log = LogBefore::new(core, &message);
        let was_waiting = core.pipeline.is_waiting();
        core.step(message);
        if !was_waiting && core.pipeline.is_waiting() {
            observe!(group: self.group, events::AppendMissing { last: core.log().last().index });
        }
        self.voting.stepped(core, &before);
        log.check(core);
        always!(
            !heard || core.leader() == Some(from) && matches!(core.role(), Role::Follower),
            "raft.follows-the-leader",
            term,
            "does not follow server {}, which leads term {term}",
            from.0
        );
        let has_vote = asked && (term, Some(from)) == (core.term(), core.voted_for());
        if heard || has_vote && vote != (term, Some(from)) {
            self.timer_reset_at = now;
        }
        // A candidate that repeats its request gets the same vote again, unless the server's log has grown in the
        // meantime.
        if heard || has_vote || core.term() > vote.0 && !matches!(core.role(), Role::Follower) {
            self.idle_since = now;
        }
        if let Some((conflict, state, next)) = refusal
            && core.progress(from).is_some_and(|of| of.next_index < next)
        {
            let again = matches!(state, ReplicationState::Probe { .. });
            let follower = from.0;
            let refused = conflict.refused;
            let theirs = conflict.term;
            observe!(group: self.group, events::NextIndexDecreased { term, follower, refused, theirs, again });
        }
    }

    /// Passes a local request for a read index to the core.
    pub(super) fn read(&mut self, core: &mut Core, request: u64) {
        if let Some(leading) = self.leading(core) {
            leading.asked(core.id(), request);
        }
        core.read(request);
    }

    /// Checks the output of the core. `clock` gives the number of ticks that have passed on the server's clock.
    pub(super) fn output(&mut self, core: &Core, output: &Output, clock: impl Fn() -> u64) {
        if let Some(leading) = self.leading(core) {
            leading.sends(core, output, &clock);
            self.idle_since = core.now();
        }
        for &Message { term, ref body, .. } in &output.messages {
            if let &(Body::AppendEntriesReply { round, .. } | Body::InstallSnapshotReply { round, .. }) = body {
                always!(
                    round == 0 || (term, round) <= self.round,
                    "raft.replies-echo-rounds",
                    round,
                    "acknowledges round {round} of term {term}, which never arrived"
                );
            }
            if let &Body::AppendEntriesReply { result: Ok(index), .. } = body
                && (term, index) > (self.acked.term, self.acked.index)
            {
                self.acked = Position { term, index };
            }
        }
        let acked = self.acked;
        let last = core.log().last().index;
        always!(
            acked.term < core.term() || acked.index <= last,
            "raft.keeps-acknowledged-entries",
            index = acked.index,
            "has acknowledged entry {}, but its log ends at {last}",
            acked.index
        );
    }

    /// The records of the present leadership.
    fn leading(&mut self, core: &Core) -> Option<&mut Leading> {
        self.leading.take_if(|leading| !core.is_leader() || leading.term != core.term());
        core.is_leader().then(|| self.leading.get_or_insert_with(|| Leading::new(core)))
    }
}

/// Whether the server votes in the committed membership or in a later one (thesis, section 4.2.2).
fn may_campaign(core: &Core) -> bool {
    let log = core.log();
    log.memberships().fold(log.snapshot().membership.voters.has(core.id()), |votes, (index, membership)| {
        membership.voters.has(core.id()) || votes && index > log.commit_index()
    })
}

/// Whether `holds` is true of a majority of each set of voters, counting the server itself. The monitor does not trust
/// the quorums of the core.
fn is_quorum(core: &Core, holds: impl Fn(Id) -> bool) -> bool {
    let voters = &core.membership().voters;
    [voters.incoming.voters(), voters.outgoing.voters()]
        .iter()
        .all(|set| set.is_empty() || 2 * set.iter().filter(|&&id| id == core.id() || holds(id)).count() > set.len())
}

/// Reports that the leader tells a server to start an election at once. Entries that the leader appended after that
/// decision are in the same output.
pub(super) fn timeout_now_sent(group: GroupId, core: &Core, output: &Output, to: Id) {
    let since = output.persist.as_ref().and_then(|persist| persist.entries.first());
    let last = since.map_or(core.log().last().index, |entry| entry.index - 1);
    observe!(group: group, events::TimeoutNowSent { to: to.0, last });
}
