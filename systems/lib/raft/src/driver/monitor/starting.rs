//! The rules for the state with which a server starts.

use seedbed::{always, rand};

use crate::config::Config;
use crate::core::{Core, Restored};
use crate::messages::{Id, Payload};

/// [`Core::new`]: the disk holds a state that Raft can be in, and the core has exactly that state. Only the snapshot is
/// known to be committed.
pub(crate) fn start(id: Id, config: Config, restored: Restored) -> Core {
    let hard_state = restored.hard_state;
    let base = restored.snapshot.last;
    let mut last = base;
    let mut membership = &restored.snapshot.membership;
    for entry in &restored.entries {
        let follows = entry.index == last.index + 1 && entry.term >= last.term;
        always!(
            follows,
            "raft.restored-log-is-contiguous",
            index = entry.index,
            index = last.index,
            "entry {} of term {} follows {last:?}",
            entry.index,
            entry.term
        );
        last.index = entry.index;
        last.term = entry.term;
        if let Payload::Membership(later) = &entry.payload {
            membership = later;
        }
    }
    always!(
        hard_state.term >= last.term,
        "raft.restored-term-covers-the-log",
        term = last.term,
        "starts in term {}, but its log ends with {last:?}",
        hard_state.term
    );
    let expected = (hard_state.term, hard_state.voted_for, last, base.index, base.index, membership.clone());
    let core = Core::new(id, config, restored, Box::new(rand::below));
    let log = core.log();
    let found =
        (core.term(), core.voted_for(), log.last(), log.commit_index(), log.last_applied(), core.membership().clone());
    always!(
        found == expected,
        "raft.starts-with-its-disk",
        expected,
        actual = found,
        "its term, vote, last entry, commit index, applied index and membership are not those on its disk"
    );
    core
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::Entry;

    /// Starts in term 0 with one entry.
    fn start_with(index: u64, term: u64) {
        let entries = vec![Entry { term, index, payload: Payload::Noop }];
        start(Id(0), Config::default(), Restored { entries, ..Restored::default() });
    }

    #[test]
    #[should_panic = "raft.restored-log-is-contiguous"]
    fn a_log_has_no_gap() {
        start_with(2, 0);
    }

    #[test]
    #[should_panic = "raft.restored-term-covers-the-log"]
    fn no_entry_is_of_a_later_term() {
        start_with(1, 1);
    }
}
