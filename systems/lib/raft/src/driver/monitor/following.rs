//! The rules for a follower's log (Figure 2, AppendEntries; Figure 13).

use seedbed::always;

use crate::Index;
use crate::core::Core;
use crate::log::Log;
use crate::messages::{Body, Entry, Message, Payload, Position, SnapshotMeta};

/// A log before a step.
pub(crate) struct LogBefore {
    last: Position,
    commit: Index,
    /// If the step's `AppendEntries` continues the log: its last entry, and the leader's commit index.
    append: Option<(Position, Index)>,
    is_append: bool,
}

impl LogBefore {
    pub(crate) fn new(core: &Core, message: &Message) -> LogBefore {
        let log = core.log();
        let append = match &message.body {
            Body::AppendEntries { prev, entries, commit, .. } if message.term >= core.term() && has(log, *prev) => {
                Some((entries.last().map_or(*prev, |last| Position { term: last.term, index: last.index }), *commit))
            }
            _ => None,
        };
        let is_append = matches!(message.body, Body::AppendEntries { .. });
        LogBefore { last: log.last(), commit: log.commit_index(), append, is_append }
    }

    /// Figure 2, AppendEntries, steps 2 to 5.
    pub(crate) fn check(self, core: &Core) {
        let log = core.log();
        let last = self.last;
        let commit = self.append.map_or(0, |(new, commit)| commit.min(new.index)).max(self.commit);
        if log.last() != last {
            let is_replaced = self.append.is_some() && log.last().term != last.term;
            always!(log.contains(last) || is_replaced, "raft.truncates-only-conflicts", "dropped {last:?}");
            always!(log.durable() < log.last().index, "raft.new-entries-are-not-durable");
            if is_replaced {
                audit(log);
            }
        } else if self.is_append {
            always!(log.commit_index() <= commit, "raft.commits-only-matched-entries");
        }
        if let Some((new, _)) = self.append {
            always!(has(log, new) && log.commit_index() >= commit, "raft.accepts-matching-appends", "ignores {new:?}");
        }
    }
}

/// Entries within the snapshot are committed, so they match those of every leader.
fn has(log: &Log, position: Position) -> bool {
    position.index < log.snapshot().last.index || log.contains(position)
}

/// [`Core::installed`]: the entries after a snapshot stay exactly if the log has its last entry (Figure 13, steps 6 and
/// 7).
pub(crate) fn installed(core: &mut Core, meta: SnapshotMeta) -> bool {
    let log = core.log();
    let expected = match has(log, meta.last) {
        true => (log.last(), log.durable().max(meta.last.index)),
        false => (meta.last, meta.last.index),
    };
    let is_newer = core.installed(meta);
    let found = (core.log().last(), core.log().durable());
    always!(
        !is_newer || found == expected,
        "raft.installs-by-the-rules",
        "ends with {found:?} instead of {expected:?}"
    );
    audit(core.log());
    is_newer
}

/// Compares the log's size and its list of memberships with its entries.
pub(crate) fn audit(log: &Log) {
    let entries = log.entries_from(log.snapshot().last.index + 1);
    always!(entries.iter().map(Entry::size).sum::<usize>() == log.bytes(), "raft.log-size-is-exact");
    let changes = entries.iter().filter(|entry| matches!(entry.payload, Payload::Membership(_)));
    always!(
        changes.map(|entry| entry.index).eq(log.memberships().map(|(at, _)| at)),
        "raft.memberships-are-in-the-log"
    );
}
