//! The state that a server [exposes](seedbed::node::expose), which is much of figure 2 of the paper.

use serde::Serialize;

use crate::core::{Core, Role};
use crate::messages::{Id, Index, Term};

#[derive(Serialize)]
pub(super) struct Status {
    role: &'static str,
    term: Term,
    voted_for: Option<Id>,
    leader: Option<Id>,
    last_index: Index,
    last_term: Term,
    durable: Index,
    commit_index: Index,
    last_applied: Index,
    snapshot: Index,
}

impl Status {
    pub(super) fn of(core: &Core) -> Status {
        let log = core.log();
        Status {
            role: match core.role() {
                Role::Follower => "follower",
                Role::PreCandidate(_) => "pre-candidate",
                Role::Candidate(_) => "candidate",
                Role::Leader(_) => "leader",
            },
            term: core.term(),
            voted_for: core.voted_for(),
            leader: core.leader(),
            last_index: log.last().index,
            last_term: log.last().term,
            durable: log.durable(),
            commit_index: log.commit_index(),
            last_applied: log.last_applied(),
            snapshot: log.snapshot().last.index,
        }
    }
}
