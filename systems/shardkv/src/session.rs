//! Sessions: a command is executed at most once, whichever groups own its shard.
//!
//! A shard has one session for each client, with the highest executed number and its reply. A session begins with the
//! client's first command on the shard, so it costs no entry of the log. A shard must then distinguish a first command
//! from a late duplicate whose session has expired. It keeps a low-water mark, the *floor*: the highest number of any
//! expired session, and only a command above the floor begins a session.
//!
//! The floor is shared by all clients, so they number their commands by their wall clocks. Safety does not depend on
//! clocks. A client whose clock is too far behind gets "unknown" for a command, and continues above the numbers of
//! that shard.
//!
//! Source: Liskov, Shrira and Wroclawski, "Efficient At-Most-Once Messages Based on Synchronized Clocks", TOCS 1991.

use std::time::Duration;

use kit::session;
use kit::session::{Latest, Seen};
use kv::store::Reply;
use rsm::{Session, SessionTable};
use seedbed::time::{self, Instant, SystemTime};
use seedbed::{always, planted, reachable};
use serde::{Deserialize, Serialize};

use crate::ClientId;

/// An id that no other client has. Boot ids have 64 random bits, so the ranges of two boots do not overlap.
pub(super) fn new_client_id() -> ClientId {
    let session::Session { boot, nth, .. } = session::Session::begin();
    boot.wrapping_add(nth.into())
}

/// The numbers of a client's commands: microseconds of a clock that never goes back, and is never behind the wall
/// clock.
pub(super) struct Numbers {
    last: u64,
    at: Instant,
}

impl Numbers {
    pub(crate) fn new() -> Numbers {
        Numbers { last: 0, at: time::now() }
    }

    /// A number above all earlier ones.
    pub(crate) fn next(&mut self) -> u64 {
        self.advance_to(u64::try_from(SystemTime::now().as_nanos() / 1_000).unwrap_or(0));
        self.last
    }

    /// Sets the clock forward if it is behind `number`.
    pub(crate) fn advance_to(&mut self, number: u64) {
        let passed = self.at.elapsed().as_micros() as u64;
        *self = Numbers { last: number.max(self.last + passed.max(1)), at: time::now() };
    }
}

/// A session that migrates to another group. Each group has a time of its own, so the idle time replaces the time of
/// the last use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Moved {
    pub client: ClientId,
    idle: Duration,
    latest: Option<Latest<Reply>>,
}

/// The sessions of a shard. All times are the log time of the group that holds the shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sessions {
    table: SessionTable<Duration, Reply>,
    /// No executed command of a client without a session has a higher number.
    floor: u64,
}

fn number_of(latest: Option<&Latest<Reply>>) -> u64 {
    latest.map_or(0, Latest::number)
}

impl Sessions {
    /// Classifies a command. A stale command may have been executed, and must not be executed now.
    pub(crate) fn seen(&self, client: ClientId, number: u64) -> Seen<Reply> {
        match self.table.get(client) {
            Some(session) => Latest::seen(session.latest.as_ref(), number).copied(),
            None if number > self.floor => Seen::New,
            None if planted!("shardkv.ended-session-comes-back") => Seen::New,
            None => {
                reachable!("shardkv: a command of an ended session is refused");
                Seen::Stale
            }
        }
    }

    /// Records the latest command of a client. If there are more than `most` sessions then, the least recently used one
    /// ends.
    pub(crate) fn record(&mut self, client: ClientId, latest: Latest<Reply>, now: Duration, most: usize) {
        let expected = (self.table.len() + usize::from(!self.table.contains(client))).min(most);
        self.table.insert(client, Session { used: now, latest: Some(latest) });
        if self.table.len() > most {
            reachable!("shardkv: of too many sessions the least recently used one ends");
            self.end_oldest();
        }
        let sessions = self.table.len();
        always!(
            sessions == expected,
            "shardkv.sessions-bounded",
            client,
            expected,
            actual = sessions,
            "has the wrong number of sessions after a command of client {client}"
        );
    }

    /// The client of the least recently used session, and the idle time of that session.
    pub(crate) fn oldest(&self, now: Duration) -> Option<(ClientId, Duration)> {
        self.table.oldest().map(|(used, client)| (client, now.saturating_sub(used)))
    }

    /// Ends the least recently used session.
    pub(crate) fn end_oldest(&mut self) {
        let Some(session) = self.table.oldest().and_then(|(_, client)| self.table.get(client)) else { return };
        let number = number_of(session.latest.as_ref());
        self.floor = self.floor.max(number);
        if planted!("shardkv.floor-goes-back") {
            self.floor = number;
        }
        self.table.end_oldest();
    }

    pub(crate) fn len(&self) -> usize {
        self.table.len()
    }

    pub(crate) fn floor(&self) -> u64 {
        self.floor
    }

    /// The highest executed number of any client.
    pub(crate) fn highest(&self) -> u64 {
        self.table.from(0).map(|(_, session)| number_of(session.latest.as_ref())).fold(self.floor, u64::max)
    }

    /// The sessions from this client on, in ascending order.
    pub(crate) fn moving(&self, first: ClientId, now: Duration) -> impl Iterator<Item = Moved> {
        self.table.from(first).map(move |(client, session)| {
            let mut latest = session.latest.clone();
            if planted!("shardkv.sessions-not-moved") {
                latest = None;
            }
            Moved { client, idle: now.saturating_sub(session.used), latest }
        })
    }

    /// Merges the sessions and the floor of another group into these, each by maximum.
    pub(crate) fn merge(&mut self, sessions: Vec<Moved>, floor: u64, now: Duration) {
        if !planted!("shardkv.floor-not-moved") {
            self.floor = self.floor.max(floor);
        }
        for Moved { client, idle, latest } in sessions {
            if self.table.get(client).is_none_or(|here| number_of(here.latest.as_ref()) < number_of(latest.as_ref())) {
                // Log time is never negative, so the session may expire late, and never early.
                self.table.insert(client, Session { used: now.saturating_sub(idle), latest });
            }
        }
    }

    /// A hash that is cheap enough for each entry of the log.
    pub(crate) fn digest(&self) -> u64 {
        self.floor ^ self.table.len() as u64
    }

    /// A hash of everything but the times, which each group counts anew.
    pub(crate) fn hash(&self) -> u64 {
        let of = |(client, session): (ClientId, &Session<_, _>)| {
            kit::hash::with_seed(client, format!("{:?}", session.latest).as_bytes())
        };
        self.table.from(0).map(of).fold(self.floor, |all, one| all ^ one)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(100);

    /// The sessions after these commands, one a second: each is a client and a number.
    fn after(commands: &[(ClientId, u64)], most: usize) -> Sessions {
        let mut sessions = Sessions::default();
        for (&(client, number), second) in commands.iter().zip(0..) {
            assert_eq!(sessions.seen(client, number), Seen::New);
            sessions.record(client, Latest::new(number, Reply::Done), Duration::from_secs(second), most);
        }
        sessions
    }

    #[test]
    fn a_command_of_an_ended_session_is_stale_and_a_later_command_is_new() {
        // The sessions end in this order, so the lower number ends last.
        let sessions = after(&[(1, 20), (2, 10), (3, 30)], 1);
        assert_eq!([sessions.seen(1, 20), sessions.seen(2, 10)], [Seen::Stale; 2]);
        assert_eq!([sessions.seen(1, 21), sessions.seen(4, 21)], [Seen::New; 2]);
        assert_eq!((sessions.seen(3, 30), sessions.highest()), (Seen::Answered(Reply::Done), 30));
    }

    #[test]
    fn the_least_recently_used_session_ends_and_the_floor_does_not_concern_the_others() {
        let sessions = after(&[(1, 10), (2, 50), (1, 11), (3, 60)], 2);
        assert_eq!([sessions.seen(2, 50), sessions.seen(1, 10)], [Seen::Stale; 2]);
        assert_eq!(sessions.seen(1, 12), Seen::New);
    }

    #[test]
    fn sessions_are_merged_by_maximum() {
        let one = after(&[(3, 5), (1, 10), (2, 40)], 2);
        let other = after(&[(1, 20), (2, 30)], 2);
        for (mut here, there) in [(one.clone(), other.clone()), (other, one)] {
            here.merge(there.moving(0, NOW).collect(), there.floor(), NOW);
            assert_eq!([here.seen(1, 20), here.seen(2, 40)], [Seen::Answered(Reply::Done); 2]);
            assert_eq!(here.seen(3, 5), Seen::Stale);
        }
    }

    #[seedbed::test]
    async fn numbers_ascend_and_keep_their_lead_over_the_wall_clock() {
        let mut numbers = Numbers::new();
        let first = numbers.next();
        let second = numbers.next();
        numbers.advance_to(first + 60_000_000);
        time::sleep(Duration::from_secs(1)).await;
        assert_eq!((second - first, (numbers.next() - first) / 1_000_000), (1, 61));
    }
}
