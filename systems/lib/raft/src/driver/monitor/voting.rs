//! The rules for terms and votes (Figure 2), pre-votes (thesis, section 9.6) and disruptive servers (thesis, section
//! 4.2.3).

use seedbed::{always, sometimes};

use super::{is_quorum, may_campaign};
use crate::core::{Core, Role};
use crate::messages::{Body, Message, Position};
use crate::{Id, Term};

/// A message, and the state of its receiver before the step.
pub(super) struct Before {
    from: Id,
    term: Term,
    kind: Kind,
    own_term: Term,
    voted_for: Option<Id>,
    leader: Option<Id>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    PreVote(Position),
    PreVoteGranted,
    RequestVote { last: Position, transfer: bool },
    FromLeader,
    TimeoutNow,
    Other,
}

impl Before {
    pub(super) fn new(core: &Core, message: &Message) -> Before {
        let kind = match message.body {
            Body::PreVote { last } => Kind::PreVote(last),
            Body::PreVoteReply { granted: true } => Kind::PreVoteGranted,
            Body::RequestVote { last, transfer } => Kind::RequestVote { last, transfer },
            Body::AppendEntries { .. } | Body::InstallSnapshot { .. } => Kind::FromLeader,
            Body::TimeoutNow => Kind::TimeoutNow,
            _ => Kind::Other,
        };
        Before {
            from: message.from,
            term: message.term,
            kind,
            own_term: core.term(),
            voted_for: core.voted_for(),
            leader: core.leader(),
        }
    }
}

#[derive(Default)]
pub(super) struct Voting {
    /// The tick and the term of the last message of a leader. A server may have heard a leader just before it started.
    heard_at: u64,
    heard_in: Option<Term>,
    /// The pre-votes for terms above the server's.
    pre_votes: Vec<(Term, Id)>,
}

impl Voting {
    pub(super) fn ticked(&self, core: &Core, term_before: Term) {
        if core.term() > term_before {
            self.check_candidacy(core);
        }
        let has_heard = core.is_leader() || self.heard_in == Some(core.term());
        always!(
            has_heard || core.leader().is_none(),
            "raft.follows-the-leader",
            term = core.term(),
            "names the leader of an earlier term"
        );
    }

    pub(super) fn stepped(&mut self, core: &Core, before: &Before) {
        let Before { from, term, kind, own_term, .. } = *before;
        let is_up_to_date =
            |last: Position| (last.term, last.index) >= (core.log().last().term, core.log().last().index);
        let keeps_vote = core.term() > own_term || before.voted_for.is_none() || core.voted_for() == before.voted_for;
        always!(
            keeps_vote,
            "raft.votes-by-the-rules",
            term = own_term,
            expected = before.voted_for,
            actual = core.voted_for(),
            "changes its vote within term {own_term}"
        );
        let mut expected = term.max(own_term);
        match kind {
            Kind::PreVote(last) => {
                expected = own_term;
                let reply =
                    core.output.messages.last().filter(|reply| reply.to == from).map(|reply| (&reply.body, reply.term));
                let granted = reply == Some((&Body::PreVoteReply { granted: true }, term));
                // A refusal is the only way for a pre-candidate to learn the voter's term.
                let refused = reply == Some((&Body::PreVoteReply { granted: false }, own_term));
                always!(granted || refused, "raft.votes-by-the-rules", term, "answers a pre-vote with {reply:?}");
                always!(
                    !granted || term > own_term && is_up_to_date(last),
                    "raft.votes-by-the-rules",
                    term,
                    "grants a pre-vote to server {}, whose term or log is behind",
                    from.0
                );
                always!(
                    !granted || !self.is_leased(core, before),
                    "raft.respects-the-lease",
                    term,
                    "grants a pre-vote to server {} during a leader's lease",
                    from.0
                );
                let is_due = term > own_term && is_up_to_date(last) && !self.is_leased(core, before);
                // A failpoint does this. Scenarios without failpoints forbid it.
                sometimes!(is_due && !granted, "raft: a pre-vote is refused without a reason");
            }
            Kind::PreVoteGranted => {
                self.pre_votes.retain(|vote| vote.0 > own_term && *vote != (term, from));
                self.pre_votes.push((term, from));
                expected = own_term;
                if core.term() > own_term && matches!(core.role(), Role::Candidate(_)) {
                    expected += 1;
                    self.check_candidacy(core);
                }
            }
            Kind::RequestVote { transfer: false, .. } if term > own_term && self.is_leased(core, before) => {
                return always!(
                    core.term() == own_term,
                    "raft.respects-the-lease",
                    term,
                    "follows a candidate to term {term} during a leader's lease"
                );
            }
            Kind::RequestVote { last, .. } if term >= own_term => {
                let earlier = before.voted_for.filter(|_| term == own_term);
                let due = earlier.or(is_up_to_date(last).then_some(from));
                always!(
                    core.voted_for() == due,
                    "raft.votes-by-the-rules",
                    term,
                    expected = due,
                    actual = core.voted_for(),
                    "has the wrong vote after a request of server {} with {last:?}; its own log ends with {:?}",
                    from.0,
                    core.log().last()
                );
            }
            Kind::FromLeader if term >= own_term => (self.heard_at, self.heard_in) = (core.now(), Some(term)),
            Kind::TimeoutNow if term == own_term && before.leader == Some(from) && may_campaign(core) => expected += 1,
            _ => {}
        }
        always!(
            core.term() == expected,
            "raft.follows-terms",
            term,
            expected,
            actual = core.term(),
            "was in term {own_term}, and is in the wrong one after a message of term {term} from server {} ({kind:?})",
            from.0
        );
    }

    /// Whether a leader may count on this server to vote for no other.
    fn is_leased(&self, core: &Core, before: &Before) -> bool {
        let config = &core.config;
        let counts = config.lease_reads || self.heard_in == Some(before.own_term);
        config.stickiness
            && (before.leader == Some(core.id()) || counts && core.now() - self.heard_at < config.election_ticks)
    }

    /// The server has raised its term by itself.
    fn check_candidacy(&self, core: &Core) {
        let has_pre_votes = is_quorum(core, |id| self.pre_votes.contains(&(core.term(), id)));
        always!(
            !core.config.pre_vote || has_pre_votes,
            "raft.pre-vote-first",
            term = core.term(),
            "campaigns without a quorum of pre-votes: it has {:?}",
            self.pre_votes
        );
        always!(
            may_campaign(core),
            "raft.only-voters-campaign",
            index = core.log().membership_index(),
            "campaigns, although it is no voter"
        );
    }
}
