//! The reference model of the groups: each shard exists once, is never copied, and only changes its owner.

use std::rc::Rc;
use std::time::Duration;

use kv::store;
use kv::store::Store;
use rsm::{At, StateMachine};
use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::On;
use seedbed::{GroupId, ensure};

use crate::config::Config;
use crate::group::{Command, NotServed, Progress, Reply};
use crate::notes::{Booted, GroupStep, Reporting, Sending};
use crate::shard::{Chunk, Cursor, SESSION_BYTES};
use crate::{ClientId, Gid, Params, ShardId, shard_of};

/// Each command to a group gets the reply of the model. This covers the contents and the limits of a shard, the life of
/// its sessions across moves, the order and the size of its chunks, and the moment from which a group is settled.
#[derive(Default)]
pub struct ShardModel {
    params: Rc<Params>,
    groups: Map<Gid, Owner>,
    shards: Map<ShardId, Contents>,
    /// The log time of each group when it last sent a chunk.
    times: Map<GroupId, Duration>,
    /// The group that gave each shard up last, and its log time then.
    senders: Map<ShardId, (GroupId, Duration)>,
}

#[derive(Default)]
struct Owner {
    applied: u64,
    config: u64,
    owned: Set<ShardId>,
    arriving: Map<ShardId, Cursor>,
    leaving: Set<ShardId>,
}

impl Owner {
    fn is_settled(&self) -> bool {
        self.arriving.is_empty() && self.leaving.is_empty()
    }

    fn adopt(&mut self, gid: Gid, next: &Config) {
        let owned: Set<ShardId> = next.owned_by(gid).collect();
        self.leaving = self.owned.difference(&owned).copied().collect();
        if self.config > 0 {
            self.arriving = owned.difference(&self.owned).map(|shard| (*shard, Cursor::START)).collect();
        }
        self.config = next.number;
        self.owned = owned;
    }

    fn progress(&self, config: u64, shard: ShardId) -> Progress {
        match self.arriving.get(&shard) {
            _ if config > self.config => Progress::Behind,
            Some(cursor) if config == self.config => Progress::At(cursor.clone()),
            _ => Progress::Installed,
        }
    }
}

struct Contents {
    store: Store,
    /// For each client: the time, the number and the reply of its last command.
    sessions: Map<ClientId, (Duration, u64, store::Reply)>,
    by_use: Set<(Duration, ClientId)>,
    floor: u64,
    highest: u64,
}

impl Contents {
    fn new(params: &Params) -> Contents {
        let store = Store::new(store::Limits { value: params.max_value, total: params.max_bytes });
        Contents { store, sessions: Map::new(), by_use: Set::new(), floor: 0, highest: 0 }
    }

    fn record(&mut self, client: ClientId, used: Duration, number: u64, reply: store::Reply) {
        if let Some((before, ..)) = self.sessions.insert(client, (used, number, reply)) {
            self.by_use.remove(&(before, client));
        }
        self.by_use.insert((used, client));
        self.highest = self.highest.max(number);
    }

    fn expire(&mut self, params: &Params, now: Duration) {
        while let Some(&(used, client)) = self.by_use.first()
            && (used + params.session_timeout.duration() < now || self.by_use.len() > params.max_sessions)
        {
            self.by_use.pop_first();
            self.floor = self.floor.max(self.sessions.remove(&client).map_or(0, |(_, number, _)| number));
        }
    }

    fn execute(&mut self, params: &Params, at: &At, client: ClientId, number: u64, command: &store::Command) -> Reply {
        self.expire(params, at.now);
        let reply = match self.sessions.get(&client) {
            Some(&(_, last, reply)) if number == last => reply,
            session if number > session.map_or(self.floor, |(_, last, _)| *last) => {
                self.store.apply(at, command.clone())
            }
            _ => return Reply::Stale(self.highest),
        };
        self.record(client, at.now, number, reply);
        self.expire(params, at.now);
        Reply::Executed(reply)
    }
}

impl ShardModel {
    fn step(&mut self, group: GroupId, step: &GroupStep) -> Result<(), Violation> {
        let GroupStep { at, gid, command, reply, sessions, contents: hash } = step;
        let owner = self.groups.entry(*gid).or_default();
        if at.index <= owner.applied {
            return Ok(());
        }
        owner.applied = at.index;
        let expected = match command {
            Command::Execute { client, number, command } => match shard_of(command.key(), self.params.shards) {
                shard if !owner.owned.contains(&shard) => Reply::NotServed(NotServed::WrongGroup(owner.config)),
                shard if owner.arriving.contains_key(&shard) => Reply::NotServed(NotServed::Arriving),
                shard => {
                    let contents = self.shards.entry(shard).or_insert_with(|| Contents::new(&self.params));
                    let reply = contents.execute(&self.params, at, *client, *number, command);
                    let kept = Some((contents.sessions.len(), contents.floor));
                    ensure!(
                        *sessions == kept,
                        about = "sessions",
                        shard,
                        client,
                        expected = kept,
                        actual = sessions,
                        "shard {shard} has another number of sessions or another floor after entry {}",
                        at.index
                    );
                    let is_same = hash.is_none_or(|hash| hash == contents.store.digest());
                    ensure!(
                        is_same,
                        about = "contents",
                        key = command.key(),
                        shard,
                        expected = contents.store.digest(),
                        actual = hash,
                        "the keys and values of shard {shard} have another hash after entry {}, {command:?}",
                        at.index
                    );
                    reply
                }
            },
            Command::Adopt(next) => {
                if next.number == owner.config + 1 && owner.is_settled() {
                    owner.adopt(*gid, next);
                    self.senders.extend(owner.leaving.iter().map(|shard| (*shard, (group, at.now))));
                }
                Reply::Adopted(owner.config)
            }
            Command::Install { config, shard, from, chunk } => {
                if owner.progress(*config, *shard) == Progress::At(from.clone()) {
                    owner.arriving.remove(shard);
                    owner.arriving.extend(chunk.next.clone().map(|next| (*shard, next)));
                    self.receive(*shard, chunk, at.now)?;
                }
                Reply::Progress(self.groups[gid].progress(*config, *shard))
            }
            Command::Forget { config, shard } => {
                if *config == owner.config {
                    owner.leaving.remove(shard);
                }
                Reply::Forgotten
            }
        };
        ensure!(
            *reply == expected,
            about = "reply",
            shard = self.shard_in(command),
            config = self.groups[gid].config,
            index = at.index,
            expected,
            actual = reply,
            "entry {}, {command:?}, gets another reply than in the model",
            at.index
        );
        Ok(())
    }

    fn shard_in(&self, command: &Command) -> Option<ShardId> {
        match command {
            Command::Execute { command, .. } => Some(shard_of(command.key(), self.params.shards)),
            Command::Install { shard, .. } | Command::Forget { shard, .. } => Some(*shard),
            Command::Adopt(_) => None,
        }
    }

    /// The sessions of a chunk keep their idle time, in the log time of the receiver.
    fn receive(&mut self, shard: ShardId, chunk: &Chunk, now: Duration) -> Result<(), Violation> {
        let pairs: usize = chunk.pairs.iter().map(|(key, value)| store::PAIR + key.len() + value.len()).sum();
        let items = chunk.sessions.len() + chunk.pairs.len();
        let bytes = chunk.sessions.len() * SESSION_BYTES + pairs;
        ensure!(
            items <= 1 || bytes <= self.params.chunk_bytes,
            about = "part",
            shard,
            "a chunk of shard {shard} has {bytes} bytes, and may have {}",
            self.params.chunk_bytes
        );
        if let Some(&(sender, gave_up)) = self.senders.get(&shard) {
            let sent = chunk.sent;
            let possible = gave_up..=self.times.get(&sender).copied().unwrap_or(gave_up);
            ensure!(
                possible.contains(&sent),
                about = "part",
                shard,
                "a chunk of shard {shard} is dated {sent:?}, and was sent in {possible:?}"
            );
        }
        let Some(contents) = self.shards.get_mut(&shard) else { return Ok(()) };
        for moved in &chunk.sessions {
            if let Some(&(used, number, reply)) = contents.sessions.get(&moved.client) {
                contents.record(moved.client, (now + used).saturating_sub(chunk.sent), number, reply);
            }
        }
        Ok(())
    }
}

impl Invariant for ShardModel {
    const NAME: &'static str = "shard-model";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Booted>(|this, _, booted| {
            this.params = booted.0.clone();
            Ok(())
        });
        on.note::<Sending>(|this, moment, sending| {
            let time = this.times.entry(moment.group).or_default();
            *time = sending.0.max(*time);
            Ok(())
        });
        on.note::<GroupStep>(|this, moment, step| this.step(moment.group, step));
        on.note::<Reporting>(|this, _, Reporting { report, applied, .. }| {
            let Some(owner) = this.groups.get(&report.gid).filter(|owner| owner.applied <= *applied) else {
                return Ok(());
            };
            let settled = owner.is_settled().then_some(owner.config);
            ensure!(
                report.config == settled,
                about = "settled",
                config = owner.config,
                expected = settled,
                actual = report.config,
                "misreports the configuration in which its group is settled"
            );
            Ok(())
        });
    }
}
