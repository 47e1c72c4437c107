//! A shard: its keys and values, the sessions of the clients that wrote to it, and how both are sent to another group.

use std::time::Duration;

use kit::session::{Latest, Seen};
use kv::store;
use kv::store::Store;
use rsm::{At, StateMachine};
use seedbed::{always, observe, reachable};
use serde::{Deserialize, Serialize};

use crate::events::SessionEnded;
use crate::session::{Moved, Sessions};
use crate::{ClientId, ShardId};

/// The limits of a shard. They must be the same at all replicas of all groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// The limits of keys and values.
    pub store: store::Limits,
    /// A session expires when it has been idle for this long, in the log time of the groups that own the shard.
    pub idle: Duration,
    /// When a shard has more sessions than this, the least recently used one expires.
    pub sessions: usize,
}

/// The outcome of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It is executed, now for the first time.
    Executed(store::Reply),
    /// It was executed before, and this was the reply.
    Repeated(store::Reply),
    /// It is not executed now, but may have been: its session has expired, or a later command of its client was
    /// executed. The shard has executed no number above this one.
    Stale(u64),
}

/// A shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    store: Store,
    sessions: Sessions,
}

/// How far the contents of a shard have been sent: sessions come first, then keys, each in ascending order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cursor {
    /// After the session of that client; `None` is the beginning.
    Session(Option<ClientId>),
    /// After that key; `None` is before the first key.
    Key(Option<String>),
}

impl Cursor {
    /// The start of a migration.
    pub const START: Cursor = Cursor::Session(None);
}

/// A chunk of a shard's contents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk {
    pub(super) sessions: Vec<Moved>,
    /// The floor of the sessions.
    floor: u64,
    pub(super) pairs: Vec<(String, String)>,
    /// The log time at the sender.
    pub sent: Duration,
    /// Where the next one begins; `None` if this is the last.
    pub next: Option<Cursor>,
}

impl Chunk {
    /// How many keys are in it.
    pub fn keys(&self) -> u64 {
        self.pairs.len() as u64
    }
}

/// The approximate size of a session in a chunk, in bytes.
pub(super) const SESSION_BYTES: usize = 32;

impl Shard {
    /// An empty shard.
    pub fn new(limits: Limits) -> Shard {
        Shard { store: Store::new(limits.store), sessions: Sessions::default() }
    }

    /// The bytes of keys and values, as [`store::Limits::total`] counts them.
    pub fn bytes(&self) -> usize {
        self.store.bytes()
    }

    /// The number of sessions, and their floor.
    pub(super) fn sessions(&self) -> (usize, u64) {
        (self.sessions.len(), self.sessions.floor())
    }

    /// The hash of keys and values.
    pub(super) fn contents(&self) -> u64 {
        self.store.digest()
    }

    /// The value of a key.
    pub fn get(&self, key: &str) -> Option<String> {
        match self.store.query(&store::Query::Get(key.to_owned())) {
            store::Answer::Value(value) => value,
            store::Answer::Pairs(_) | store::Answer::Keys(_) => None,
        }
    }

    /// Executes a command of a client, unless it may have been executed before.
    pub fn execute(
        &mut self,
        at: &At,
        client: ClientId,
        number: u64,
        command: store::Command,
        limits: Limits,
    ) -> Outcome {
        let idle = self.sessions.oldest(at.now).map_or(Duration::ZERO, |(_, idle)| idle);
        always!(
            idle <= limits.idle,
            "shardkv.idle-sessions-end",
            client = self.sessions.oldest(at.now).map(|(client, _)| client),
            "a session has been idle for {idle:?}"
        );
        let (reply, outcome) = match self.sessions.seen(client, number) {
            Seen::Stale => return Outcome::Stale(self.sessions.highest()),
            Seen::Answered(reply) => {
                reachable!("shardkv: a repeated command gets its first reply");
                (reply, Outcome::Repeated(reply))
            }
            Seen::New => {
                let reply = self.store.apply(at, command);
                (reply, Outcome::Executed(reply))
            }
        };
        self.sessions.record(client, Latest::new(number, reply), at.now, limits.sessions);
        outcome
    }

    /// Expires the idle sessions. `shard` is the number of this shard.
    pub fn end_idle(&mut self, at: &At, shard: ShardId, limits: Limits) {
        while let Some((client, idle)) = self.sessions.oldest(at.now)
            && idle > limits.idle
        {
            reachable!("shardkv: an idle session expires");
            observe!(SessionEnded { index: at.index, shard, client });
            self.sessions.end_oldest();
        }
    }

    /// A hash that is cheap enough for each entry of the log: keys, values, and the number and the floor of the
    /// sessions.
    pub fn digest(&self) -> u64 {
        self.store.digest() ^ self.sessions.digest()
    }

    /// A hash of keys, values and sessions, the same at each owner: without the times of sessions, which each group
    /// counts anew.
    pub fn hash(&self) -> u64 {
        self.store.digest() ^ self.sessions.hash()
    }

    /// The contents from `from` on, as many as fit into `bytes`, and at least one session or key if there are
    /// any.
    pub fn chunk(&self, from: &Cursor, bytes: usize, now: Duration) -> Chunk {
        let mut chunk = Chunk { sent: now, floor: self.sessions.floor(), ..Chunk::default() };
        let mut left = bytes;
        let after_key = match from {
            Cursor::Session(after) => {
                let first = after.map_or(0, |after| after + 1);
                for session in self.sessions.moving(first, now) {
                    if !chunk.sessions.is_empty() && left < SESSION_BYTES {
                        chunk.next = chunk.sessions.last().map(|last| Cursor::Session(Some(last.client)));
                        return chunk;
                    }
                    left = left.saturating_sub(SESSION_BYTES);
                    chunk.sessions.push(session);
                }
                None
            }
            Cursor::Key(after) => after.as_deref(),
        };
        for (key, value) in self.store.pairs_after(after_key) {
            let size = store::PAIR + key.len() + value.len();
            let is_first = chunk.pairs.is_empty() && chunk.sessions.is_empty();
            if !is_first && left < size {
                let last = chunk.pairs.last().map(|(key, _)| key.clone());
                chunk.next = Some(Cursor::Key(last.or_else(|| after_key.map(str::to_owned))));
                return chunk;
            }
            left = left.saturating_sub(size);
            chunk.pairs.push((key.to_owned(), value.to_owned()));
        }
        chunk
    }

    /// Adds a chunk from another group.
    pub fn install(&mut self, chunk: Chunk, now: Duration) {
        self.sessions.merge(chunk.sessions, chunk.floor, now);
        for (key, value) in chunk.pairs {
            // The limits are the same everywhere, so what fitted there fits here.
            let _ = self.store.set(key, value, store::Reply::Done);
        }
    }
}
