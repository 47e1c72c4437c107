//! Client sessions: at-most-once execution of commands (thesis, section 6.3).
//!
//! Sessions are part of the replicated state and of its snapshots. They expire by the log time (see the
//! [crate](crate)), so all replicas end a session at the same entry.

use std::time::Duration;

use kit::session::{Latest, Seen};
use raft::Index;
use seedbed::{planted, reachable, time};
use serde::{Deserialize, Serialize};
use storage::StorageError;
use storage::snapshot::{Snapshot, Writer};

use crate::notes::hash_of_debug;
use crate::{At, SessionTable, StateMachine};

/// The limits of sessions. They must be the same at all replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// A session expires when the log has had no command of it for this long, in the log time.
    pub idle: Duration,
    /// When there are more sessions than this, the least recently used one expires.
    pub sessions: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits { idle: Duration::from_secs(60), sessions: 10_000 }
    }
}

/// An entry of the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Stamped<S: StateMachine> {
    /// The log time when the leader proposed it, in nanoseconds.
    pub at: u64,
    #[serde(bound = "")]
    pub request: Request<S>,
}

impl<S: StateMachine> Stamped<S> {
    /// The number of the session, and the number of the command in it, if the entry has a command of a session.
    pub(crate) fn command_of(&self) -> Option<(u64, u64)> {
        match self.request {
            Request::Execute { session, number, .. } => Some((session, number)),
            Request::Open | Request::Query(_) | Request::Command(_) => None,
        }
    }
}

/// A request of a client: clients send it to a server, and servers put it into the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub enum Request<S: StateMachine> {
    /// Open a session: [`Outcome::Opened`] has its number.
    Open,
    /// Execute a command, unless it was executed before.
    Execute {
        /// The session's number.
        session: u64,
        /// The command's number. Numbers ascend within a session, and a client has one command in progress.
        number: u64,
        /// The command.
        command: S::Command,
    },
    /// Answer a query.
    Query(S::Query),
    /// Execute a command without a session, each time that the request arrives. The state machine must detect
    /// duplicates.
    Command(S::Command),
}

/// The outcome of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub enum Outcome<S: StateMachine> {
    /// The session with this number is open.
    Opened(u64),
    /// The command was executed, now or earlier.
    Executed(S::Reply),
    /// The query was answered.
    Answered(S::Answer),
    /// The session does not exist, or has expired. The command is not executed now; it may have been executed earlier.
    Expired,
    /// A later command of the session was executed. This one will not be executed; it may have been executed earlier.
    Superseded,
}

/// A state machine whose commands belong to sessions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sessions<S: StateMachine> {
    state: S,
    head: Head,
    /// By the log time, in nanoseconds.
    sessions: SessionTable<u64, S::Reply>,
}

/// The first value of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Head {
    limits: Limits,
    /// The log time, in nanoseconds.
    now: u64,
    /// The number of commands executed.
    executed: u64,
    /// A hash of all entries and their outcomes.
    history_hash: u64,
}

/// The number of sessions in one value of a snapshot.
const BATCH: usize = 64;

impl<S: StateMachine> Sessions<S> {
    /// A state without sessions, at the beginning of the log time.
    pub fn new(state: S, limits: Limits) -> Self {
        let head = Head { limits, now: 0, executed: 0, history_hash: 0 };
        Sessions { state, head, sessions: SessionTable::default() }
    }

    /// Writes sessions and state into a snapshot.
    pub(super) async fn save(&self, to: &mut Writer) -> Result<(), StorageError> {
        to.put(&self.head).await?;
        self.sessions.save(to, BATCH).await?;
        to.put(&self.state).await
    }

    /// Reads the sessions and the state that [`Sessions::save`] wrote.
    pub(super) async fn load(from: &mut Snapshot) -> Result<Self, StorageError> {
        let head = from.get().await?;
        let sessions = SessionTable::load(from).await?;
        Ok(Sessions { state: from.get().await?, head, sessions })
    }

    /// The state.
    pub fn state(&self) -> &S {
        &self.state
    }

    /// The number of sessions.
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    /// Whether there are no sessions.
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// The log time at the last applied entry: see the [crate](crate).
    pub fn now(&self) -> Duration {
        Duration::from_nanos(self.head.now)
    }

    /// The id, the last use and the last executed command of each session.
    pub(super) fn sessions(&self) -> impl Iterator<Item = (u64, Duration, Option<u64>)> {
        self.sessions
            .from(0)
            .map(|(id, of)| (id, Duration::from_nanos(of.used), of.latest.as_ref().map(Latest::number)))
    }

    /// The number of executed commands.
    pub(super) fn executed(&self) -> u64 {
        self.head.executed
    }

    /// The number of executed commands, and a hash of the history and the state.
    pub(super) fn digest(&self) -> (u64, u64) {
        (self.head.executed, self.head.history_hash ^ self.state.digest())
    }

    /// A hash of all fields in memory, also of those that a snapshot leaves out. Only the beginning of a
    /// large one counts.
    pub(super) fn fingerprint(&self) -> u64 {
        hash_of_debug(&[&self.head, &self.sessions, &self.state])
    }

    /// For planted bugs: forgets all replies, as if they were in the memory of the leader only.
    pub(super) fn forget_replies(&mut self) {
        self.sessions.forget_replies();
    }

    /// Applies the entry at `index`, whose bytes in the log are `encoded`.
    pub(super) fn apply(&mut self, index: Index, Stamped { at, request }: Stamped<S>, encoded: &[u8]) -> Outcome<S> {
        let mut now = at;
        if planted!("rsm.sessions-end-by-local-clock") {
            now = time::now().as_nanos();
        }
        self.head.now = self.head.now.max(now);
        self.end_idle();
        let at = At { index, now: Duration::from_nanos(self.head.now) };
        let outcome = self.apply_request(&at, request);
        let kind = match &outcome {
            Outcome::Opened(_) => 1,
            Outcome::Executed(_) => 2,
            Outcome::Answered(_) => 3,
            Outcome::Expired => 4,
            Outcome::Superseded => 5,
        };
        self.head.history_hash = kit::hash::with_seed(self.head.history_hash.wrapping_add(kind), encoded);
        outcome
    }

    fn apply_request(&mut self, at: &At, request: Request<S>) -> Outcome<S> {
        match request {
            Request::Open => {
                let mut id = at.index;
                if planted!("rsm.session-ids-reused") {
                    id = self.sessions.len() as u64;
                }
                self.sessions.open(id, self.head.now);
                if self.sessions.len() > self.head.limits.sessions.max(1) {
                    reachable!("rsm: the least recently used session expires");
                    self.sessions.end_oldest();
                }
                Outcome::Opened(id)
            }
            Request::Execute { session, number, command } => self.execute(at, session, number, command),
            Request::Query(query) => Outcome::Answered(self.state.query(&query)),
            Request::Command(command) => {
                self.head.executed += 1;
                Outcome::Executed(self.state.apply(at, command))
            }
        }
    }

    fn execute(&mut self, at: &At, id: u64, number: u64, command: S::Command) -> Outcome<S> {
        if !self.sessions.contains(id) && planted!("rsm.ended-session-comes-back") {
            self.sessions.open(id, self.head.now);
        }
        let Some(session) = self.sessions.use_now(id, self.head.now) else {
            reachable!("rsm: a command of an expired session is refused");
            return Outcome::Expired;
        };
        let mut seen = Latest::seen(session.latest.as_ref(), number);
        if matches!(seen, Seen::Answered(_)) && planted!("rsm.reply-recomputed") {
            return Outcome::Executed(self.state.clone().apply(at, command));
        }
        if matches!(seen, Seen::Answered(_)) && planted!("rsm.executes-again") {
            seen = Seen::New;
        }
        if matches!(seen, Seen::Stale) && planted!("rsm.late-command-executed") {
            seen = Seen::New;
        }
        match seen {
            Seen::Answered(reply) => {
                reachable!("rsm: a duplicate command gets its stored reply");
                Outcome::Executed(reply.clone())
            }
            Seen::Stale => {
                reachable!("rsm: a command arrives after a later command of its session");
                Outcome::Superseded
            }
            Seen::New => {
                let reply = self.state.apply(at, command);
                session.latest = Some(Latest::new(number, reply.clone()));
                self.head.executed += 1;
                Outcome::Executed(reply)
            }
        }
    }

    fn end_idle(&mut self) {
        let idle = self.head.limits.idle.as_nanos() as u64;
        while self.sessions.oldest().is_some_and(|(used, _)| used.saturating_add(idle) < self.head.now) {
            reachable!("rsm: an idle session expires");
            self.sessions.end_oldest();
        }
    }
}

#[cfg(test)]
mod tests {
    use seedbed::codec;
    use storage::snapshot::Snapshots;

    use super::*;

    /// Counts: a command adds to the sum, and its reply is the sum.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    struct Counter(u64);

    impl StateMachine for Counter {
        type Command = u64;
        type Reply = u64;
        type Query = ();
        type Answer = u64;

        fn apply(&mut self, _: &At, by: u64) -> u64 {
            self.0 += by;
            self.0
        }

        fn query(&self, (): &()) -> u64 {
            self.0
        }
    }

    fn counter(sessions: usize) -> Sessions<Counter> {
        Sessions::new(Counter(0), Limits { idle: Duration::from_nanos(100), sessions })
    }

    fn apply(state: &mut Sessions<Counter>, index: Index, at: u64, request: Request<Counter>) -> Outcome<Counter> {
        let entry = Stamped { at, request };
        let encoded = codec::encode(&entry).unwrap();
        state.apply(index, entry, &encoded)
    }

    fn execute(state: &mut Sessions<Counter>, at: u64, session: u64, number: u64) -> Outcome<Counter> {
        apply(state, 99, at, Request::Execute { session, number, command: 1 })
    }

    fn open(state: &mut Sessions<Counter>, at: u64, index: Index) {
        assert_eq!(apply(state, index, at, Request::Open), Outcome::Opened(index));
    }

    #[test]
    fn a_command_is_told_its_index_and_a_time_that_never_goes_back() {
        /// Remembers the index and the time of each command.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        struct Places(Vec<(Index, Duration)>);

        impl StateMachine for Places {
            type Command = ();
            type Reply = ();
            type Query = ();
            type Answer = ();

            fn apply(&mut self, at: &At, (): ()) {
                self.0.push((at.index, at.now));
            }

            fn query(&self, (): &()) {}
        }

        let mut state = Sessions::new(Places::default(), Limits::default());
        let requests = [Request::Open, Request::Query(()), Request::Open].into_iter();
        let commands = (1..=3).map(|number| Request::Execute { session: 1, number, command: () });
        for ((request, index), at) in requests.chain(commands).zip(1..).zip([7, 8, 20, 15, 30, 29]) {
            state.apply(index, Stamped { at, request }, &[]);
        }
        let ns = Duration::from_nanos;
        assert_eq!(state.state().0, [(4, ns(20)), (5, ns(30)), (6, ns(30))]);
        assert_eq!(state.now(), ns(30));
    }

    #[test]
    fn a_command_that_comes_again_gets_the_reply_of_the_first_time() {
        let mut state = counter(9);
        open(&mut state, 0, 1);
        assert_eq!(execute(&mut state, 1, 1, 1), Outcome::Executed(1));
        assert_eq!(execute(&mut state, 2, 1, 1), Outcome::Executed(1));
        assert_eq!(execute(&mut state, 3, 1, 2), Outcome::Executed(2));
        assert_eq!(execute(&mut state, 4, 1, 1), Outcome::Superseded);
        assert_eq!(apply(&mut state, 9, 0, Request::Query(())), Outcome::Answered(2));
    }

    /// The state after it was written to a snapshot and read again.
    async fn saved_and_loaded(state: &Sessions<Counter>) -> Sessions<Counter> {
        let snapshots = Snapshots::open("snapshots").await.unwrap();
        let mut writer = snapshots.create(1).await.unwrap();
        state.save(&mut writer).await.unwrap();
        writer.commit().await.unwrap();
        let mut snapshot = snapshots.latest().await.unwrap().0.expect("it is there");
        Sessions::load(&mut snapshot).await.unwrap()
    }

    #[seedbed::test]
    async fn a_snapshot_has_the_sessions_and_their_replies() {
        let mut state = counter(9 * BATCH);
        for index in 1..=2 * BATCH as u64 + 1 {
            open(&mut state, 0, index);
        }
        execute(&mut state, 1, 1, 1);
        let mut restored = saved_and_loaded(&state).await;
        assert_eq!(restored, state);
        assert_eq!(execute(&mut restored, 2, 1, 1), Outcome::Executed(1));
        assert_eq!(restored.digest(), {
            execute(&mut state, 2, 1, 1);
            state.digest()
        });
    }

    #[test]
    fn an_idle_session_ends_by_the_clock_of_the_log() {
        let mut state = counter(9);
        open(&mut state, 1_000, 1);
        // A leader with a slow clock does not set the time back.
        assert_eq!(execute(&mut state, 5, 1, 1), Outcome::Executed(1));
        assert_eq!(execute(&mut state, 1_100, 1, 2), Outcome::Executed(2));
        assert_eq!(execute(&mut state, 1_201, 1, 3), Outcome::Expired);
        assert_eq!(state.state().0, 2);
        assert!(state.is_empty());
    }

    #[test]
    fn a_replica_with_another_history_has_another_digest() {
        let mut state = counter(9);
        let mut other = counter(9);
        for state in [&mut state, &mut other] {
            open(state, 0, 1);
            execute(state, 1, 1, 1);
        }
        assert_eq!(state.digest(), other.digest());
        assert_eq!(execute(&mut state, 2, 1, 2), execute(&mut other, 2, 1, 2));
        assert_eq!(state.digest(), other.digest());
        // Only one of the two has lost the session.
        other.sessions = SessionTable::default();
        assert_ne!(execute(&mut state, 3, 1, 2), execute(&mut other, 3, 1, 2));
        assert_eq!(state.state(), other.state());
        assert_ne!(state.digest(), other.digest());
    }

    #[test]
    fn of_too_many_sessions_the_one_that_was_used_least_recently_ends() {
        let mut state = counter(2);
        open(&mut state, 1, 1);
        open(&mut state, 2, 2);
        execute(&mut state, 3, 1, 1);
        open(&mut state, 4, 3);
        assert_eq!(state.len(), 2);
        assert_eq!(execute(&mut state, 5, 2, 1), Outcome::Expired);
        assert_eq!(execute(&mut state, 5, 1, 1), Outcome::Executed(1));
    }
}
