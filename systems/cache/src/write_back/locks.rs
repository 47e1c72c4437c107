//! The lock service: which sessions may use which lines. A replicated state machine.
//!
//! It differs from the system `lock`, whose locks are exclusive and end with their leases. Here readers share a lock,
//! and the locks of a crashed client must stay held until its log is replayed.
//!
//! A client has a *session*, whose lease it renews. Its locks have no leases of their own: they end with the session,
//! but not at once. A session that is over keeps its locks until another client has replayed its log, since the log may
//! have changes that the storage has not.

use std::time::Duration;

use rsm::{At, StateMachine};
use seedbed::collections::Map;
use seedbed::{NodeId, planted, reachable, sometimes};
use serde::{Deserialize, Serialize, Serializer};

use crate::notes::Locked;
use crate::{Epoch, LineId};

/// The number of a session: that of its first entry. Later sessions have greater ones.
pub type SessionId = u64;

/// What a client may do with a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Mode {
    /// Read, as others may.
    Shared,
    /// Read and write, while nobody else does.
    Exclusive,
}

/// What changes the state. Each command is idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Begins a session of that node: [`Reply::Begun`].
    Begin(NodeId),
    /// Renews the lease of a session: [`Reply::Renewed`].
    Renew(SessionId),
    /// Locks a line: [`Reply::Granted`] or [`Reply::Held`].
    Acquire(SessionId, LineId, Mode),
    /// Releases or downgrades the lock that was granted with this number: [`Reply::Done`].
    Release {
        /// The session that has it.
        session: SessionId,
        /// The line.
        line: LineId,
        /// The number of the grant.
        epoch: Epoch,
        /// Whether this is a downgrade to a shared lock.
        keeps_shared: bool,
    },
    /// The log of a session that is over was replayed: its locks are free. [`Reply::Done`].
    Replayed {
        /// The session that has replayed it.
        by: SessionId,
        /// The session that was over.
        failed: SessionId,
    },
}

/// The reply to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The session has begun.
    Begun(SessionId),
    /// The lease is renewed. Names the sessions that are over, and whose logs this one is to replay.
    Renewed(Vec<SessionId>),
    /// The session may use the line. The number is greater than those of all earlier grants of the line.
    Granted(Epoch),
    /// These have the line: the node, its session, and the number of the grant. Their sessions may be over.
    Held(Vec<(NodeId, SessionId, Epoch)>),
    /// Done.
    Done,
    /// The session is over, or another one replays the log.
    Over,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Session {
    node: NodeId,
    /// The end of the lease, in the log's time.
    #[serde(serialize_with = "save_lease")]
    until: Duration,
    /// The session that replays the log of this one.
    replayed_by: Option<SessionId>,
}

/// Writes the end of a lease into a snapshot.
fn save_lease<S: Serializer>(until: &Duration, to: S) -> Result<S::Ok, S::Error> {
    if planted!("cache.snapshot-rounds-leases") {
        return Duration::from_millis(until.as_millis() as u64).serialize(to);
    }
    until.serialize(to)
}

/// The sessions and their locks.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Locks {
    lease: Duration,
    sessions: Map<SessionId, Session>,
    lines: Map<LineId, Map<SessionId, (Mode, Epoch)>>,
}

impl Locks {
    /// Without sessions. Each will have leases of that length.
    pub fn new(lease: Duration) -> Locks {
        Locks { lease, sessions: Map::new(), lines: Map::new() }
    }

    fn is_live(&self, session: SessionId, now: Duration) -> bool {
        self.sessions.get(&session).is_some_and(|session| now < session.until)
    }

    fn renew(&mut self, id: SessionId, now: Duration) -> Reply {
        if !self.is_live(id, now) {
            reachable!("cache: a renewal arrives after its session has expired");
            return Reply::Over;
        }
        let until = now + self.lease;
        self.sessions.get_mut(&id).expect("it is live").until = until;
        let is_left = |session: &Session| {
            session.until <= now && session.replayed_by.is_none_or(|by| by == id || !self.is_live(by, now))
        };
        let failed = self.sessions.iter().filter(|(_, session)| is_left(session)).map(|(failed, _)| *failed);
        let mut failed: Vec<SessionId> = failed.collect();
        if planted!("cache.session-without-locks-is-kept") {
            failed.retain(|session| self.lines.values().any(|holders| holders.contains_key(session)));
        }
        for failed in &failed {
            let before = self.sessions.get_mut(failed).expect("it was found").replayed_by.replace(id);
            reachable!("cache: a session expires at the lock service");
            sometimes!(before.is_some_and(|by| by != id), "cache: a session expires while it replays a log");
            if planted!("cache.locks-end-with-leases") {
                self.free(*failed);
            }
        }
        Reply::Renewed(failed)
    }

    /// The other sessions whose locks on a line conflict with the wanted mode.
    fn others(&self, id: SessionId, line: LineId, wanted: Mode) -> Vec<(NodeId, SessionId, Epoch)> {
        let holders = self.lines.get(&line).into_iter().flatten();
        let others = holders.filter(|(other, (mode, _))| **other != id && wanted.max(*mode) == Mode::Exclusive);
        others.map(|(other, (_, epoch))| (self.sessions[other].node, *other, *epoch)).collect()
    }

    fn acquire(&mut self, id: SessionId, line: LineId, wanted: Mode, at: &At) -> Reply {
        if !self.is_live(id, at.now) {
            reachable!("cache: a request for a lock arrives after its session has expired");
            return Reply::Over;
        }
        let others = self.others(id, line, wanted);
        if !others.is_empty() {
            return Reply::Held(others);
        }
        let (mode, epoch) = self.lines.entry(line).or_default().entry(id).or_insert((wanted, at.index));
        if *mode < wanted {
            *mode = wanted;
            *epoch = at.index;
        }
        Reply::Granted(*epoch)
    }

    fn free(&mut self, session: SessionId) {
        for holders in self.lines.values_mut() {
            holders.remove(&session);
        }
    }

    fn release(&mut self, session: SessionId, line: LineId, epoch: Epoch, keeps_shared: bool) {
        let Some(holders) = self.lines.get_mut(&line) else { return };
        match holders.get_mut(&session) {
            Some((mode, of)) if *of == epoch && keeps_shared => *mode = Mode::Shared,
            Some((_, of)) if *of == epoch => drop(holders.remove(&session)),
            _ => {}
        }
    }

    fn execute(&mut self, at: &At, command: Command) -> Reply {
        match command {
            Command::Begin(node) => {
                let until = at.now + self.lease;
                self.sessions.insert(at.index, Session { node, until, replayed_by: None });
                Reply::Begun(at.index)
            }
            Command::Renew(session) => self.renew(session, at.now),
            Command::Acquire(session, line, mode) => self.acquire(session, line, mode, at),
            Command::Release { session, line, epoch, keeps_shared } => {
                self.release(session, line, epoch, keeps_shared);
                Reply::Done
            }
            Command::Replayed { by, failed } => {
                let is_asked = self.sessions.get(&failed).is_some_and(|session| session.replayed_by == Some(by));
                if !is_asked || !self.is_live(by, at.now) {
                    return Reply::Over;
                }
                self.sessions.remove(&failed);
                self.free(failed);
                Reply::Done
            }
        }
    }

    fn audit(&self, at: &At) {
        let sessions = self.sessions.iter().map(|(id, of)| (*id, (of.node, of.until.saturating_sub(at.now)))).collect();
        let mut locks = Vec::new();
        for (line, holders) in &self.lines {
            locks.extend(holders.iter().map(|(session, (mode, epoch))| (*line, *session, *mode, *epoch)));
        }
        seedbed::event::note(Locked { index: at.index, sessions, locks });
    }
}

impl StateMachine for Locks {
    type Command = Command;
    type Reply = Reply;
    type Query = NodeId;
    /// The oldest session of the node, whether it is over or not.
    type Answer = Option<SessionId>;

    fn apply(&mut self, at: &At, command: Command) -> Reply {
        let reply = self.execute(at, command);
        self.audit(at);
        reply
    }

    fn query(&self, node: &NodeId) -> Option<SessionId> {
        self.sessions.iter().find(|(_, session)| session.node == *node).map(|(id, _)| *id)
    }

    fn digest(&self) -> u64 {
        rsm::digest_of(self)
    }

    /// Clients poll for a lock that another one holds. That needs no log entry.
    fn refuses(&self, command: &Command) -> Option<Reply> {
        let Command::Acquire(session, line, wanted) = command else { return None };
        let others = self.others(*session, *line, *wanted);
        (!others.is_empty()).then_some(Reply::Held(others))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Log(Locks, u64);

    impl Log {
        fn new() -> Log {
            Log(Locks::new(Duration::from_millis(100)), 0)
        }

        fn at(&mut self, millis: u64, command: Command) -> Reply {
            self.1 += 1;
            self.0.apply(&At { index: self.1, now: Duration::from_millis(millis) }, command)
        }

        fn begin(&mut self, node: u16) -> SessionId {
            let Reply::Begun(id) = self.at(0, Command::Begin(NodeId::new(node))) else { panic!() };
            id
        }
    }

    #[test]
    fn many_may_read_or_one_may_write() {
        let mut log = Log::new();
        let one = log.begin(1);
        let other = log.begin(2);
        assert_eq!(log.at(1, Command::Acquire(one, 7, Mode::Shared)), Reply::Granted(3));
        assert_eq!(log.at(1, Command::Acquire(other, 7, Mode::Shared)), Reply::Granted(4));
        let held = Reply::Held(vec![(NodeId::new(2), other, 4)]);
        assert_eq!(log.at(1, Command::Acquire(one, 7, Mode::Exclusive)), held);
        // The number is that of an earlier grant.
        log.at(1, Command::Release { session: other, line: 7, epoch: 3, keeps_shared: false });
        assert_eq!(log.at(1, Command::Acquire(one, 7, Mode::Exclusive)), held);
        log.at(1, Command::Release { session: other, line: 7, epoch: 4, keeps_shared: false });
        assert_eq!(log.at(1, Command::Acquire(one, 7, Mode::Exclusive)), Reply::Granted(9));
        assert_eq!(log.at(1, Command::Acquire(one, 7, Mode::Shared)), Reply::Granted(9), "it has more than that");
        log.at(1, Command::Release { session: one, line: 7, epoch: 9, keeps_shared: true });
        assert_eq!(log.at(1, Command::Acquire(other, 7, Mode::Shared)), Reply::Granted(12));
    }

    #[test]
    fn locks_of_a_session_that_is_over_are_held_until_its_log_is_replayed() {
        let mut log = Log::new();
        let failed = log.begin(1);
        let second = log.begin(2);
        let third = log.begin(3);
        log.at(1, Command::Acquire(failed, 7, Mode::Exclusive));
        assert_eq!(log.at(90, Command::Renew(second)), Reply::Renewed(vec![]));
        assert_eq!(log.at(90, Command::Renew(third)), Reply::Renewed(vec![]));
        assert_eq!(log.at(110, Command::Renew(failed)), Reply::Over);
        let held = Reply::Held(vec![(NodeId::new(1), failed, 4)]);
        assert_eq!(log.at(110, Command::Acquire(second, 7, Mode::Shared)), held);
        assert_eq!(log.at(110, Command::Renew(second)), Reply::Renewed(vec![failed]));
        assert_eq!(log.at(110, Command::Renew(second)), Reply::Renewed(vec![failed]), "the first reply may be lost");
        assert_eq!(log.at(180, Command::Renew(third)), Reply::Renewed(vec![]));
        // The second one is over, too.
        assert_eq!(log.at(220, Command::Renew(third)), Reply::Renewed(vec![failed, second]));
        assert_eq!(log.at(220, Command::Replayed { by: second, failed }), Reply::Over);
        assert_eq!(log.at(220, Command::Acquire(third, 7, Mode::Shared)), held);
        assert_eq!(log.at(220, Command::Replayed { by: third, failed }), Reply::Done);
        assert!(matches!(log.at(220, Command::Acquire(third, 7, Mode::Shared)), Reply::Granted(_)));
    }
}
