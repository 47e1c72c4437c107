//! The session table of a replicated state, with expiry in LRU order. [`Sessions`](crate::Sessions) is built on it, and
//! so are state machines with sessions of their own.
//!
//! Sessions are known by number and ordered by their last use, in the time of the replicated log: all replicas expire a
//! session at the same entry (Ongaro's thesis, section 6.3). `T` is that time.

use std::collections::{BTreeMap, BTreeSet};

use kit::session::Latest;
use seedbed::planted;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use storage::StorageError;
use storage::snapshot::{Snapshot, Writer};

/// A session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session<T, R> {
    /// The time of its last use.
    pub used: T,
    /// The last command that was executed, and its reply.
    pub latest: Option<Latest<R>>,
}

/// The sessions by number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "BTreeMap<u64, Session<T, R>>")]
#[serde(bound(deserialize = "T: Deserialize<'de> + Copy + Ord, R: Deserialize<'de>"))]
pub struct SessionTable<T, R> {
    sessions: BTreeMap<u64, Session<T, R>>,
    /// An index of `sessions`.
    #[serde(skip)]
    by_use: BTreeSet<(T, u64)>,
}

impl<T: Copy + Ord, R> From<BTreeMap<u64, Session<T, R>>> for SessionTable<T, R> {
    fn from(sessions: BTreeMap<u64, Session<T, R>>) -> Self {
        let by_use = sessions.iter().map(|(id, session)| (session.used, *id)).collect();
        SessionTable { sessions, by_use }
    }
}

impl<T, R> Default for SessionTable<T, R> {
    fn default() -> Self {
        SessionTable { sessions: BTreeMap::new(), by_use: BTreeSet::new() }
    }
}

impl<T: Copy + Ord, R> SessionTable<T, R> {
    /// The number of sessions.
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    /// Whether there are no sessions.
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// Whether the session is in the table.
    pub fn contains(&self, id: u64) -> bool {
        self.sessions.contains_key(&id)
    }

    /// The session, without using it. `None` if it has ended.
    pub fn get(&self, id: u64) -> Option<&Session<T, R>> {
        self.sessions.get(&id)
    }

    /// Adds a session, or replaces the session of that number.
    pub fn insert(&mut self, id: u64, session: Session<T, R>) {
        let used = session.used;
        if let Some(before) = self.sessions.insert(id, session) {
            self.by_use.remove(&(before.used, id));
        }
        self.by_use.insert((used, id));
    }

    /// Begins a session.
    pub(crate) fn open(&mut self, id: u64, now: T) {
        self.insert(id, Session { used: now, latest: None });
    }

    /// The session, which a command uses now. `None` if it has ended.
    pub(crate) fn use_now(&mut self, id: u64, now: T) -> Option<&mut Session<T, R>> {
        let session = self.sessions.get_mut(&id)?;
        self.by_use.remove(&(session.used, id));
        self.by_use.insert((now, id));
        session.used = now;
        Some(session)
    }

    /// The least recently used session: the time of its last use, and its number.
    pub fn oldest(&self) -> Option<(T, u64)> {
        self.by_use.first().copied()
    }

    /// Ends the least recently used session.
    pub fn end_oldest(&mut self) {
        if let Some((_, id)) = self.by_use.pop_first() {
            self.sessions.remove(&id);
        }
    }

    /// The sessions from this number on, in ascending order.
    pub fn from(&self, first: u64) -> impl Iterator<Item = (u64, &Session<T, R>)> {
        self.sessions.range(first..).map(|(id, session)| (*id, session))
    }

    /// For planted bugs: forgets the replies, as a leader with an unreplicated table would.
    pub(crate) fn forget_replies(&mut self) {
        self.sessions.values_mut().for_each(|session| session.latest = None);
    }
}

impl<T: Copy + Ord + Serialize + DeserializeOwned, R: Serialize + DeserializeOwned> SessionTable<T, R> {
    /// Writes the sessions into a snapshot, in batches of this many. The last batch is empty.
    ///
    /// # Errors
    ///
    /// Those of the writer.
    pub(crate) async fn save(&self, to: &mut Writer, batch: usize) -> Result<(), StorageError> {
        let mut all = self.sessions.iter();
        loop {
            let batch: Vec<_> = all.by_ref().take(batch).collect();
            to.put(&batch).await?;
            if batch.is_empty() {
                return Ok(());
            }
        }
    }

    /// Reads what [`SessionTable::save`] wrote.
    ///
    /// # Errors
    ///
    /// Those of the snapshot.
    pub(crate) async fn load(from: &mut Snapshot) -> Result<Self, StorageError> {
        let mut sessions = BTreeMap::new();
        loop {
            let batch: Vec<(u64, Session<T, R>)> = from.get().await?;
            if batch.is_empty() {
                break;
            }
            sessions.extend(batch);
        }
        if planted!("rsm.loaded-sessions-not-indexed") {
            return Ok(SessionTable { sessions, by_use: BTreeSet::new() });
        }
        Ok(sessions.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_session_is_the_one_that_was_used_least_recently() {
        let mut table = SessionTable::<u32, ()>::default();
        (1..=3).for_each(|id| table.open(id, id as u32));
        assert!(table.use_now(1, 9).is_some());
        assert_eq!(table.oldest(), Some((2, 2)));
        table.end_oldest();
        assert!(table.use_now(2, 9).is_none() && table.len() == 2);
        // A session that is opened again is in the table once.
        table.open(3, 8);
        assert_eq!(table.from(2).map(|(id, _)| id).collect::<Vec<_>>(), [3]);
        table.end_oldest();
        assert_eq!(table.oldest(), Some((9, 1)));
    }
}
