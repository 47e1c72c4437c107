//! The events of the sharded store. Replicas observe what they apply, so each entry of a log is observed once by each
//! replica, and again by one that applies it again after a restart: checks deduplicate by `index`.

use seedbed::event;

use crate::config::{Cause, Config};
use crate::{ClientId, Gid, ShardId};

event! {
    /// The controller made a configuration.
    "shardkv.configured" => pub struct Configured {
        /// The index of its entry in the controller's log; 0 for the first configuration.
        pub index: u64,
        /// Its number.
        pub number: u64,
        /// The reason for it.
        pub cause: Cause,
        /// The groups.
        pub gids: Vec<Gid>,
        /// The weight of each group.
        pub weights: Vec<u32>,
        /// The owner of each shard; 0 if there is none.
        pub owners: Vec<Gid>,
        /// The shards that load balancing does not move.
        pub pinned: Vec<ShardId>,
    }

    /// The controller took a report into account.
    "shardkv.load_reported" => pub struct LoadReported {
        /// The index of its entry in the controller's log.
        pub index: u64,
        /// The group that reported.
        pub gid: Gid,
        /// How many operations the group served.
        pub ops: u64,
    }

    /// The controller moves a shard away from an overloaded group.
    "shardkv.load_moved" => pub struct LoadMoved {
        /// The index of its entry in the controller's log.
        pub index: u64,
        /// The shard.
        pub shard: ShardId,
        /// The new owner.
        pub to: Gid,
        /// How many such moves there may be within a minute.
        pub most: u64,
        /// The log time of the entry, in nanoseconds.
        pub now_ns: u64,
    }

    /// A replica has adopted a configuration.
    "shardkv.adopted" => pub struct Adopted {
        /// The index of the entry.
        pub index: u64,
        /// The number of the configuration.
        pub config: u64,
    }

    /// A replica does not serve a shard any more, which another group owns now. From here on its contents do not
    /// change.
    "shardkv.released" => pub struct Released {
        /// The index of the entry.
        pub index: u64,
        /// The number of the configuration by which it moves.
        pub config: u64,
        /// The shard.
        pub shard: ShardId,
        /// The new owner.
        pub to: Gid,
        /// A hash of its contents: keys, values and sessions.
        pub hash: u64,
    }

    /// The sender of a shard waits for one poll interval, because the new owner has not adopted the configuration yet.
    "shardkv.receiver_behind" => pub struct ReceiverBehind {
        /// The shard.
        pub shard: ShardId,
        /// The new owner.
        pub to: Gid,
    }

    /// The sender of a shard begins its pause after a chunk: see `chunk_pause`.
    "shardkv.throttled" => pub struct Throttled {
        /// The shard.
        pub shard: ShardId,
    }

    /// A replica has received a chunk of a shard.
    "shardkv.chunk" => pub struct ChunkInstalled {
        /// The index of the entry.
        pub index: u64,
        /// The number of the configuration by which it moves.
        pub config: u64,
        /// The shard.
        pub shard: ShardId,
        /// How many keys are new.
        pub keys: u64,
    }

    /// A replica serves a shard from now on.
    "shardkv.installed" => pub struct Installed {
        /// The index of the entry.
        pub index: u64,
        /// The number of the configuration by which it came.
        pub config: u64,
        /// The shard.
        pub shard: ShardId,
        /// A hash of its contents, as in `shardkv.released`; 0 for a shard that nobody owned before, which is empty.
        pub hash: u64,
    }

    /// A replica has deleted a shard that it had given up.
    "shardkv.garbage_collected" => pub struct GarbageCollected {
        /// The index of the entry.
        pub index: u64,
        /// The number of the configuration by which it moved.
        pub config: u64,
        /// The shard.
        pub shard: ShardId,
    }

    /// A replica has executed a client's command.
    "shardkv.served" => pub struct Served {
        /// The index of the entry.
        pub index: u64,
        /// The configuration by which the group owns the shard.
        pub config: u64,
        /// The shard.
        pub shard: ShardId,
        /// The client.
        pub client: ClientId,
        /// The number of the command.
        pub number: u64,
    }

    /// A replica has expired an idle session.
    "shardkv.session_ended" => pub struct SessionEnded {
        /// The index of the entry.
        pub index: u64,
        /// The shard.
        pub shard: ShardId,
        /// The client of the session.
        pub client: ClientId,
    }

    /// A server has answered a client's read.
    "shardkv.read" => pub struct ReadServed {
        /// The configuration by which the group owns the shard.
        pub config: u64,
        /// The shard.
        pub shard: ShardId,
    }

    /// A server has refused a client's request, because it does not serve the shard.
    "shardkv.refused" => pub struct Refused {
        /// The configuration that the server has adopted.
        pub config: u64,
        /// The shard.
        pub shard: ShardId,
    }

    /// While a shard was migrating, a client's operations on the others took at most twice as long as before, in the
    /// 99th percentile.
    "shardkv.unaffected" => pub struct Unaffected {
        /// The 99th percentile before, in nanoseconds.
        pub before_ns: u64,
        /// The 99th percentile during the move.
        pub during_ns: u64,
    }

    /// The balance of the clients' load over the groups, by weight, after the configuration or the load has changed.
    "shardkv.balance" => pub struct Balance {
        /// The number of the configuration.
        pub config: u64,
        /// The load of the busiest group, in percent of the mean.
        pub max_over_mean: u64,
        /// The coefficient of variation, in percent.
        pub variation: u64,
    }

    /// The load of the busiest group is closer to the mean than it was at the beginning.
    "shardkv.improved" => pub struct Improved {
        /// The load of the busiest group at the beginning, in percent of the mean.
        pub before: u64,
        /// The same at the end.
        pub after: u64,
    }

    /// Load balancing has converged: the configuration has not changed for a while.
    "shardkv.stable" => pub struct Stable {
        /// Its number.
        pub config: u64,
    }

    /// What a group holds after all migrations have ended, as one of its servers reports.
    "shardkv.settled" => pub struct Settled {
        /// The group.
        pub gid: Gid,
        /// The configuration that it has adopted.
        pub config: u64,
        /// The shards that it holds, served or not.
        pub held: Vec<ShardId>,
    }
}

impl Configured {
    /// The event for a configuration that the entry at `index` made.
    pub(super) fn of(index: u64, config: &Config) -> Configured {
        Configured {
            index,
            number: config.number,
            cause: config.cause,
            gids: config.groups.keys().copied().collect(),
            weights: config.groups.values().copied().collect(),
            owners: config.owners.iter().map(|owner| owner.unwrap_or(0)).collect(),
            pinned: config.pinned.iter().copied().collect(),
        }
    }
}
