//! Requests to a leader, each compared with its result.

use bytes::Bytes;
use seedbed::{always, sometimes};

use crate::core::Core;
use crate::leader::ProposeError;
use crate::membership::{ChangeError, NewMembers};
use crate::messages::{Entry, Payload};
use crate::{Id, Index, Term};

/// [`Core::propose`]: a leader refuses a command during a transfer, and exactly if its uncommitted commands would
/// exceed the limit. The first entry of a term is exempt.
pub(crate) fn propose(core: &mut Core, command: Bytes) -> Result<(Index, Term), ProposeError> {
    let log = core.log();
    let limit = core.config.max_uncommitted_bytes;
    let size = |entry: &Entry| if let Payload::Command(bytes) = &entry.payload { bytes.len() } else { 0 };
    // The size of the whole log usually spares the sum.
    let is_full = log.last().term == core.term() && log.bytes() + command.len() > limit && {
        let uncommitted: usize = log.entries_from(log.commit_index() + 1).iter().map(size).sum();
        uncommitted > 0 && uncommitted + command.len() > limit
    };
    let is_transferring = core.is_transferring();
    let result = core.propose(command);
    // If entries arrived all the time, the next leader would never have all of them.
    always!(
        !(is_transferring && result.is_ok()),
        "raft.no-proposals-during-transfer",
        index = core.log().last().index,
        "accepts a command while it transfers its leadership"
    );
    if matches!(result, Ok(_) | Err(ProposeError::Full)) {
        sometimes!(is_full, "raft: a proposal meets the limit of uncommitted bytes");
        always!(
            result.is_err() == is_full,
            "raft.back-pressure-is-exact",
            index = core.log().last().index,
            "answers {result:?} to a command that {} the limit of {limit} uncommitted bytes",
            if is_full { "exceeds" } else { "is within" }
        );
    }
    result
}

/// [`Core::change_membership`]: an accepted change is the only one, promotes no lagging server, and leads to the
/// requested membership.
pub(crate) fn change_membership(core: &mut Core, target: &NewMembers) -> Result<Index, ChangeError> {
    let log = core.log();
    let old = core.membership();
    let is_settled = log.membership_index() <= log.commit_index() && log.term(log.commit_index()) == Some(core.term());
    let mut promoted = target.voters.iter().filter(|&&id| !old.voters.has(id) && id != core.id());
    let are_caught_up = promoted
        .all(|&id| core.progress(id).is_some_and(|of| log.last().index - of.match_index <= core.config.catch_up));
    let is_new = target.voters.iter().ne(old.voters.incoming.voters())
        || old.learners.iter().ne(target.learners.difference(&target.voters));
    let is_due =
        core.is_leader() && is_new && is_settled && are_caught_up && !old.is_joint() && !target.voters.is_empty();
    let result = core.change_membership(target);
    always!(result.is_ok() || !is_due, "raft.accepts-due-requests", "answers {result:?} to {target:?}");
    let index = result?;
    always!(
        is_settled,
        "raft.one-change-at-a-time",
        index,
        "accepts a change before the last one and an entry of its term are committed"
    );
    always!(are_caught_up, "raft.new-voters-are-caught-up", index, "accepts {target:?}, in which a new voter lags");
    let new = core.membership().leave_joint();
    let is_as_asked = target.voters.iter().eq(new.voters.incoming.voters())
        && new.learners.iter().eq(target.learners.difference(&target.voters));
    always!(
        is_as_asked && !target.voters.is_empty(),
        "raft.membership-as-asked",
        index,
        "turns {target:?} into {new:?}"
    );
    Ok(index)
}

/// [`Core::transfer_leadership`]: a leader accepts one transfer at a time, to another voter.
pub(crate) fn transfer_leadership(core: &mut Core, to: Id) -> bool {
    let is_due = core.is_leader() && !core.is_transferring() && to != core.id() && core.membership().voters.has(to);
    let is_accepted = core.transfer_leadership(to);
    always!(is_accepted == is_due, "raft.accepts-due-requests", "answers {is_accepted} to a transfer to {to:?}");
    is_accepted
}
