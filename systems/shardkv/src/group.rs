//! A replica group's replicated state: the configuration that it has adopted, and the shards that it holds.

use std::cell::RefCell;
use std::time::Duration;

use kv::store;
use rsm::{At, StateMachine};
use seedbed::collections::Map;
use seedbed::event::note;
use seedbed::{always, observe, planted, reachable};
use serde::{Deserialize, Serialize, Serializer};

use crate::config::Config;
use crate::events::{Adopted, ChunkInstalled, GarbageCollected, Installed, ReadServed, Refused, Released, Served};
use crate::notes::{GroupStep, Holding};
use crate::shard::{Chunk, Cursor, Limits, Outcome, Shard};
use crate::{ClientId, Gid, ShardId, notes, shard_of};

seedbed::node_local! {
    /// The operations that this server executed or answered, by shard, since they were last reported.
    pub(super) static LOAD: RefCell<Map<ShardId, u64>> = RefCell::default();
}

/// A command to a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Executes a client's command, once.
    Execute {
        /// The client.
        client: ClientId,
        /// The number of the command: see [`session`](super::session).
        number: u64,
        /// The command.
        command: store::Command,
    },
    /// Adopts the next configuration, if all migrations of the previous one are complete.
    Adopt(Config),
    /// Adds a chunk of a shard that migrates from another group.
    Install {
        /// The number of the configuration by which it moves.
        config: u64,
        /// The shard.
        shard: ShardId,
        /// Where this chunk begins.
        from: Cursor,
        /// This chunk.
        chunk: Chunk,
    },
    /// Deletes a shard that its new owner has installed.
    Forget {
        /// The number of the configuration by which it moved.
        config: u64,
        /// The shard.
        shard: ShardId,
    },
}

/// The reply to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The command is executed, now or earlier.
    Executed(store::Reply),
    /// The command is not executed now, but may have been: its session has expired, or a later command of its client
    /// was executed. The shard has executed no number above this one.
    Stale(u64),
    /// The command is not executed now: the group does not serve the shard.
    NotServed(NotServed),
    /// The progress of a migration.
    Progress(Progress),
    /// The configuration of that number is the one that the group has adopted.
    Adopted(u64),
    /// The shard is not here any more.
    Forgotten,
}

/// Why a group does not serve a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotServed {
    /// The group does not own it, by the configuration of that number.
    WrongGroup(u64),
    /// The group owns it, and it has not arrived yet.
    Arriving,
}

/// The progress of a migration at the shard's new owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Progress {
    /// The new owner has not adopted the configuration yet.
    Behind,
    /// The contents before this cursor have arrived.
    At(Cursor),
    /// The whole shard has arrived: the old owner may delete it.
    Installed,
}

/// A query to a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// The value of a key.
    Get(String),
    /// The progress of a migration, by configuration number and shard.
    Progress(u64, ShardId),
    /// What the group holds.
    Held,
}

/// The answer to a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// A value; none if the key is not there.
    Value(Option<String>),
    /// The group does not serve the shard of the key.
    NotServed(NotServed),
    /// The progress of a migration.
    Progress(Progress),
    /// The configuration, all shards that are held, and whether each of them is served.
    Held(u64, Map<ShardId, bool>),
}

/// A shard that a group holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Held {
    /// The group owns it, and all of it is here.
    Serving(Shard),
    /// The group owns it by its configuration, and the former owner has sent what comes before the cursor.
    Arriving(Shard, Cursor),
    /// In the group's configuration this other group owns the shard, and may not have all of it yet.
    Leaving(Shard, Gid),
}

/// Writes the shards into a snapshot.
fn save<S: Serializer>(held: &Map<ShardId, Held>, to: S) -> Result<S::Ok, S::Error> {
    if held.values().any(|held| matches!(held, Held::Arriving(..))) && planted!("shardkv.snapshot-without-migration") {
        let mut wrong = held.clone();
        for held in wrong.values_mut() {
            if let Held::Arriving(contents, _) = held {
                *held = Held::Serving(contents.clone());
            }
        }
        return wrong.serialize(to);
    }
    held.serialize(to)
}

/// The state of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    gid: Gid,
    limits: Limits,
    config: Config,
    #[serde(serialize_with = "save")]
    held: Map<ShardId, Held>,
}

impl Group {
    /// A group that has adopted no configuration yet.
    pub fn new(gid: Gid, shards: ShardId, limits: Limits) -> Group {
        Group { gid, limits, config: Config::none(shards), held: Map::new() }
    }

    /// The configuration that it has adopted.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Whether all migrations of its configuration are complete.
    pub fn is_settled(&self) -> bool {
        self.held.values().all(|held| matches!(held, Held::Serving(_)))
    }

    /// The shards that it must migrate by its configuration, and to which groups.
    pub fn leaving(&self) -> Vec<(ShardId, Gid)> {
        let leaving = |(shard, held): (&ShardId, &Held)| match held {
            Held::Leaving(_, to) => Some((*shard, *to)),
            _ => None,
        };
        self.held.iter().filter_map(leaving).collect()
    }

    /// A chunk of a shard that it must migrate by the configuration of that number.
    pub fn chunk(&self, config: u64, shard: ShardId, from: &Cursor, bytes: usize, now: Duration) -> Option<Chunk> {
        match self.held.get(&shard) {
            Some(Held::Leaving(shard, _)) if config == self.config.number => Some(shard.chunk(from, bytes, now)),
            _ => None,
        }
    }

    /// The bytes of all keys and values that are here, served or not.
    pub fn bytes(&self) -> usize {
        let of = |held: &Held| match held {
            Held::Serving(shard) | Held::Arriving(shard, _) | Held::Leaving(shard, _) => shard.bytes(),
        };
        self.held.values().map(of).sum()
    }

    /// Why a request for the shard is refused; `None` if the shard is served.
    fn not_served(&self, shard: ShardId) -> Option<NotServed> {
        let why = match self.held.get(&shard) {
            Some(Held::Serving(_)) if planted!("shardkv.all-shards-wait") && !self.is_settled() => {
                Some(NotServed::Arriving)
            }
            Some(Held::Serving(_)) => None,
            Some(Held::Arriving(..)) if planted!("shardkv.served-before-arrival") => None,
            Some(Held::Arriving(..)) => Some(NotServed::Arriving),
            Some(Held::Leaving(..)) if planted!("shardkv.commands-after-giving-up") => None,
            Some(Held::Leaving(..)) | None => Some(NotServed::WrongGroup(self.config.number)),
        };
        if why.is_some() {
            observe!(Refused { config: self.config.number, shard });
            // A client waits for an arriving shard, and looks elsewhere otherwise.
            let fits = (why == Some(NotServed::Arriving)) == (self.config.owner(shard) == Some(self.gid));
            always!(fits, "shardkv.refusal-fits", shard, "refuses shard {shard} with {why:?} in {:?}", self.config);
        }
        why
    }

    /// The shard, if it is served.
    fn serving(&mut self, shard: ShardId) -> Result<&mut Shard, NotServed> {
        match self.not_served(shard) {
            Some(_) if planted!("shardkv.ownership-checked-when-proposed") => {}
            Some(not_served) => return Err(not_served),
            None => {}
        }
        match self.held.get_mut(&shard) {
            Some(Held::Serving(shard) | Held::Arriving(shard, _) | Held::Leaving(shard, _)) => Ok(shard),
            None => Err(NotServed::WrongGroup(self.config.number)),
        }
    }

    fn execute(&mut self, at: &At, client: ClientId, number: u64, command: store::Command) -> Reply {
        let id = shard_of(command.key(), self.config.shards());
        let limits = self.limits;
        let config = self.config.number;
        let shard = match self.serving(id) {
            Ok(shard) => shard,
            Err(not_served) => {
                reachable!("shardkv: a command is in the log of a group that does not serve its shard any more");
                return Reply::NotServed(not_served);
            }
        };
        shard.end_idle(at, id, limits);
        match shard.execute(at, client, number, command, limits) {
            Outcome::Executed(reply) => {
                observe!(Served { index: at.index, config, shard: id, client, number });
                count(id);
                notes::executed(client, number);
                Reply::Executed(reply)
            }
            Outcome::Repeated(reply) => Reply::Executed(reply),
            Outcome::Stale(highest) => Reply::Stale(highest),
        }
    }

    fn adopt(&mut self, at: &At, next: Config) -> Reply {
        let mut is_next = next.number == self.config.number + 1;
        if planted!("shardkv.configuration-skipped") {
            is_next = next.number > self.config.number;
        }
        let mut is_settled = self.is_settled();
        if planted!("shardkv.adopted-in-the-middle") {
            is_settled = true;
        }
        if !is_next || !is_settled {
            return Reply::Adopted(self.config.number);
        }
        observe!(Adopted { index: at.index, config: next.number });
        for shard in 0..next.shards() {
            let before = self.config.owner(shard);
            let after = next.owner(shard);
            if before == Some(self.gid) && after != before {
                self.give_up(at, shard, after, next.number);
            } else if after == Some(self.gid) && after != before {
                self.expect(at, shard, before, next.number);
            }
        }
        self.config = next;
        Reply::Adopted(self.config.number)
    }

    fn give_up(&mut self, at: &At, shard: ShardId, to: Option<Gid>, config: u64) {
        let (Some(to), Some(Held::Serving(contents))) = (to, self.held.remove(&shard)) else { return };
        observe!(Released { index: at.index, config, shard, to, hash: contents.hash() });
        if planted!("shardkv.sent-to-the-wrong-group") {
            self.held.insert(shard, Held::Leaving(contents, 1));
            return;
        }
        self.held.insert(shard, Held::Leaving(contents, to));
    }

    fn expect(&mut self, at: &At, shard: ShardId, from: Option<Gid>, config: u64) {
        let empty = Shard::new(self.limits);
        let held = match from {
            Some(_) => Held::Arriving(empty, Cursor::START),
            None => {
                observe!(Installed { index: at.index, config, shard, hash: 0 });
                Held::Serving(empty)
            }
        };
        self.held.insert(shard, held);
    }

    fn install(&mut self, at: &At, config: u64, shard: ShardId, from: &Cursor, chunk: Chunk) -> Reply {
        let is_current = config == self.config.number;
        match self.held.get_mut(&shard) {
            Some(Held::Arriving(contents, next)) if is_current => {
                if next == from {
                    observe!(ChunkInstalled { index: at.index, config, shard, keys: chunk.keys() });
                    let after = chunk.next.clone();
                    contents.install(chunk, at.now);
                    match after {
                        Some(after) => *next = after,
                        None => self.serve(at, config, shard),
                    }
                } else {
                    reachable!("shardkv: a chunk of a shard arrives twice");
                }
            }
            Some(Held::Serving(contents)) if is_current && planted!("shardkv.late-part-installed") => {
                contents.install(chunk, at.now);
            }
            _ => reachable!("shardkv: a chunk of a shard arrives that is installed or not expected yet"),
        }
        Reply::Progress(self.progress(config, shard))
    }

    fn serve(&mut self, at: &At, config: u64, shard: ShardId) {
        let Some(Held::Arriving(contents, _)) = self.held.remove(&shard) else { return };
        observe!(Installed { index: at.index, config, shard, hash: contents.hash() });
        self.held.insert(shard, Held::Serving(contents));
    }

    /// `Installed` is final, even if the shard moves on later.
    fn progress(&self, config: u64, shard: ShardId) -> Progress {
        if config > self.config.number {
            if planted!("shardkv.behind-taken-for-installed") {
                return Progress::Installed;
            }
            return Progress::Behind;
        }
        match self.held.get(&shard) {
            Some(Held::Arriving(_, next)) if config == self.config.number => Progress::At(next.clone()),
            _ => Progress::Installed,
        }
    }

    fn forget(&mut self, at: &At, config: u64, shard: ShardId) -> Reply {
        if planted!("shardkv.never-forgotten") {
            return Reply::Forgotten;
        }
        let is_leaving = matches!(self.held.get(&shard), Some(Held::Leaving(..)));
        if is_leaving && config == self.config.number {
            observe!(GarbageCollected { index: at.index, config, shard });
            self.held.remove(&shard);
        }
        Reply::Forgotten
    }

    fn audit(&self, at: &At, command: Command, reply: Reply) {
        let mut sessions = None;
        let mut contents = None;
        if let Command::Execute { command, .. } = &command {
            if let Some(Held::Serving(shard)) = self.held.get(&shard_of(command.key(), self.config.shards())) {
                sessions = Some(shard.sessions());
                contents = Some(shard.contents());
            }
        } else {
            let owner = |held: &Held| if let Held::Leaving(_, to) = held { *to } else { self.gid };
            let held = self.held.iter().map(|(shard, held)| (*shard, owner(held))).collect();
            note(Holding { gid: self.gid, config: self.config.number, held });
            if at.index.is_multiple_of(AUDIT_EVERY) && self.bytes() <= AUDIT_BYTES {
                notes::survives_snapshot(self);
            }
        }
        note(GroupStep { at: *at, gid: self.gid, command, reply, sessions, contents });
    }
}

/// A trial snapshot copies the state, so only some steps of a move make one, and only of a small state.
const AUDIT_EVERY: u64 = 8;
const AUDIT_BYTES: usize = 4_000;

/// An operation on the shard was served here.
fn count(shard: ShardId) {
    LOAD.with(|load| *load.borrow_mut().entry(shard).or_default() += 1);
}

impl StateMachine for Group {
    type Command = Command;
    type Reply = Reply;
    type Query = Query;
    type Answer = Answer;

    fn apply(&mut self, at: &At, command: Command) -> Reply {
        let reply = match command.clone() {
            Command::Execute { client, number, command } => self.execute(at, client, number, command),
            Command::Adopt(config) => self.adopt(at, config),
            Command::Install { config, shard, from, chunk } => self.install(at, config, shard, &from, chunk),
            Command::Forget { config, shard } => self.forget(at, config, shard),
        };
        self.audit(at, command, reply.clone());
        reply
    }

    fn refuses(&self, command: &Command) -> Option<Reply> {
        let Command::Execute { command, .. } = command else { return None };
        self.not_served(shard_of(command.key(), self.config.shards())).map(Reply::NotServed)
    }

    fn query(&self, query: &Query) -> Answer {
        match query {
            Query::Get(key) => {
                let shard = shard_of(key, self.config.shards());
                let mut refusal = self.not_served(shard);
                if self.held.contains_key(&shard) && planted!("shardkv.reads-after-giving-up") {
                    refusal = None;
                }
                if let Some(not_served) = refusal {
                    return Answer::NotServed(not_served);
                }
                observe!(ReadServed { config: self.config.number, shard });
                count(shard);
                match self.held.get(&shard) {
                    Some(Held::Serving(shard) | Held::Arriving(shard, _) | Held::Leaving(shard, _)) => {
                        Answer::Value(shard.get(key))
                    }
                    None => Answer::Value(None),
                }
            }
            Query::Progress(config, shard) => Answer::Progress(self.progress(*config, *shard)),
            Query::Held => {
                let is_served = |held: &Held| matches!(held, Held::Serving(_));
                let held = self.held.iter().map(|(shard, held)| (*shard, is_served(held))).collect();
                Answer::Held(self.config.number, held)
            }
        }
    }

    fn digest(&self) -> u64 {
        let of = |held: &Held| match held {
            Held::Serving(shard) => shard.digest() ^ 1 << 32,
            Held::Arriving(shard, Cursor::Session(after)) => shard.digest() ^ 2 << 32 ^ after.map_or(0, |last| !last),
            Held::Arriving(shard, Cursor::Key(after)) => {
                shard.digest() ^ kit::hash::of(after.as_deref().unwrap_or_default().as_bytes())
            }
            Held::Leaving(shard, to) => shard.digest() ^ 3 << 32 ^ u64::from(*to) << 48,
        };
        self.held
            .iter()
            .fold(self.config.number, |all, (shard, held)| all.rotate_left(7) ^ of(held) ^ u64::from(*shard))
    }
}
