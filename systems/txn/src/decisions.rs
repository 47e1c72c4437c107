//! The replicated state of the coordinator: its decisions to commit. What it has no record of is aborted (presumed
//! abort: Mohan, Lindsay and Obermarck, 1986).

use rsm::{At, StateMachine};
use seedbed::collections::Map;
use seedbed::{always, observe, planted, reachable};
use serde::{Deserialize, Serialize};

use crate::events::{Begun, Committed, Ended};
use crate::{ShardId, Ts, TxnId};

/// What changes the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// A new leader begins an incarnation: [`Reply::Incarnation`]. No transaction of an earlier one can be committed
    /// from now on.
    Begin,
    /// Commit a transaction: [`Reply::Committed`], or [`Reply::TooLate`] if a later incarnation has begun.
    Commit(TxnId, Stamp, Vec<ShardId>),
    /// All participants know the decision.
    End(TxnId),
}

impl Command {
    /// The transaction that it is about, if it is about one.
    fn txn(&self) -> Option<TxnId> {
        match self {
            Command::Begin => None,
            Command::Commit(txn, ..) | Command::End(txn) => Some(*txn),
        }
    }
}

/// How a commit gets its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stamp {
    /// The index of its entry.
    Index,
    /// This one, or the next that is greater than all before.
    AtLeast(Ts),
    /// This one.
    Exactly(Ts),
}

/// The reply to a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The number of the incarnation.
    Incarnation(u64),
    /// The transaction is committed with this timestamp.
    Committed(Ts),
    /// The transaction is not committed, and never will be.
    TooLate,
    /// The command was executed.
    Ok,
}

/// A commit that not all participants have acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Commit {
    /// Its timestamp.
    pub ts: Ts,
    /// The participants with writes.
    pub participants: Vec<ShardId>,
}

/// The answer to a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// [`Decisions::last`].
    pub last: Ts,
    /// The number of [`Decisions::commits`].
    pub commits: usize,
}

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Decisions {
    incarnation: u64,
    commits: Map<TxnId, Commit>,
    /// The greatest timestamp of all commits.
    last: Ts,
}

impl Decisions {
    /// The commits that not all participants have acknowledged.
    pub fn commits(&self) -> &Map<TxnId, Commit> {
        &self.commits
    }

    /// The greatest timestamp of all commits.
    pub fn last(&self) -> Ts {
        self.last
    }
}

impl StateMachine for Decisions {
    type Command = Command;
    type Reply = Reply;
    type Query = ();
    type Answer = Summary;

    fn apply(&mut self, at: &At, command: Command) -> Reply {
        let known = self.commits.len();
        let txn = command.txn();
        let knows = |this: &Decisions| txn.is_some_and(|txn| this.commits.contains_key(&txn));
        let was_known = knows(self);
        let reply = self.change(at, command);
        let expected = known + usize::from(knows(self)) - usize::from(was_known);
        always!(
            self.commits.len() == expected,
            "txn.commits-are-kept",
            txn,
            expected,
            actual = self.commits.len(),
            "remembers the wrong number of commits after entry {}",
            at.index
        );
        reply
    }

    fn query(&self, (): &()) -> Summary {
        Summary { last: self.last, commits: self.commits.len() }
    }

    fn digest(&self) -> u64 {
        rsm::digest_of(self)
    }
}

impl Decisions {
    fn is_deposed(&self, incarnation: u64) -> bool {
        if planted!("txn.deposed-commits") {
            return false;
        }
        incarnation < self.incarnation
    }

    fn change(&mut self, at: &At, command: Command) -> Reply {
        match command {
            Command::Begin => {
                self.incarnation = at.index;
                observe!(Begun { incarnation: at.index });
                Reply::Incarnation(at.index)
            }
            Command::Commit(txn, ..) if self.is_deposed(txn.incarnation) => {
                reachable!("txn: a deposed coordinator cannot commit");
                Reply::TooLate
            }
            Command::Commit(txn, stamp, participants) => {
                if let Some(commit) = self.commits.get(&txn) {
                    return Reply::Committed(commit.ts);
                }
                let ts = match stamp {
                    Stamp::Index => at.index,
                    Stamp::AtLeast(least) => least.max(self.last + 1),
                    Stamp::Exactly(ts) => ts,
                };
                self.last = self.last.max(ts);
                observe!(Committed { index: at.index, txn, ts, writers: participants.clone() });
                self.commits.insert(txn, Commit { ts, participants });
                Reply::Committed(ts)
            }
            Command::End(txn) => {
                if let Some(commit) = self.commits.remove(&txn) {
                    observe!(Ended { txn, writers: commit.participants });
                }
                Reply::Ok
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// The replies to these commands, in the entries from 1.
    fn replies(commands: impl IntoIterator<Item = Command>) -> Vec<Reply> {
        let mut decisions = Decisions::default();
        let entries = (1..).zip(commands).map(|(index, command)| (At { index, now: Duration::ZERO }, command));
        entries.map(|(at, command)| decisions.apply(&at, command)).collect()
    }

    fn txn(incarnation: u64) -> TxnId {
        TxnId { incarnation, number: 1 }
    }

    #[seedbed::test]
    fn an_earlier_incarnation_cannot_commit() {
        let commit = |incarnation| Command::Commit(txn(incarnation), Stamp::Index, vec![1]);
        let found = replies([Command::Begin, Command::Begin, commit(1), commit(2), commit(2)]);
        let expected =
            [Reply::Incarnation(1), Reply::Incarnation(2), Reply::TooLate, Reply::Committed(4), Reply::Committed(4)];
        assert_eq!(found, expected);
    }

    #[seedbed::test]
    fn timestamps_ascend() {
        let commit = |incarnation, stamp| Command::Commit(txn(incarnation), stamp, vec![1]);
        let found =
            replies([commit(1, Stamp::AtLeast(50)), commit(2, Stamp::AtLeast(40)), commit(3, Stamp::AtLeast(90))]);
        assert_eq!(found, [Reply::Committed(50), Reply::Committed(51), Reply::Committed(90)]);
    }
}
