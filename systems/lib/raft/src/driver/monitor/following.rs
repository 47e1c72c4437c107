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
            always!(
                log.contains(last) || is_replaced,
                "raft.truncates-only-conflicts",
                index = last.index,
                "dropped {last:?} without a conflict"
            );
            always!(
                log.durable() < log.last().index,
                "raft.new-entries-are-not-durable",
                index = log.last().index,
                "counts a new entry as durable before it is written"
            );
            if is_replaced {
                audit(log);
            }
        } else if self.is_append {
            always!(
                log.commit_index() <= commit,
                "raft.commits-only-matched-entries",
                index = log.commit_index(),
                "commits entry {}, but the leader has confirmed only the entries up to {commit}",
                log.commit_index()
            );
        }
        if let Some((new, _)) = self.append {
            always!(
                has(log, new) && log.commit_index() >= commit,
                "raft.accepts-matching-appends",
                index = new.index,
                "ignores an append up to {new:?}, or its commit index {commit}"
            );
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
        index = core.log().snapshot().last.index,
        expected,
        actual = found,
        "has the wrong last entry or durable index after it installed a snapshot"
    );
    audit(core.log());
    is_newer
}

/// Compares the log's size and its list of memberships with its entries.
pub(crate) fn audit(log: &Log) {
    let entries = log.entries_from(log.snapshot().last.index + 1);
    let bytes: usize = entries.iter().map(Entry::size).sum();
    always!(
        bytes == log.bytes(),
        "raft.log-size-is-exact",
        expected = bytes,
        actual = log.bytes(),
        "miscounts the bytes of its log"
    );

    let is_change = |entry: &&Entry| matches!(entry.payload, Payload::Membership(_));
    let changes = || entries.iter().filter(is_change).map(|entry| entry.index);
    let listed = || log.memberships().map(|(at, _)| at);
    always!(
        changes().eq(listed()),
        "raft.memberships-are-in-the-log",
        expected = Vec::from_iter(changes()),
        actual = Vec::from_iter(listed()),
        "lists memberships at other indexes than its log has them"
    );
}
