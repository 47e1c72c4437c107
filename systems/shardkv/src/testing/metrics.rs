//! Consistency latency: a command is visible once each replica of the group that executed it has applied it, or has a
//! snapshot that includes it. The replicas of a group are known as in [`raft::testing::metrics`].
//!
//! Unavailability of a migrating shard: as the groups see it ([`NotServed`]), and as its clients see it
//! ([`NotSeen`]).

use raft::testing::metrics::{ByMembers, Groups};
use seedbed::collections::{Map, Set};
use seedbed::event::Moment;
use seedbed::metric::{self, Consistency, Spans, Watch};
use seedbed::{GroupId, node};

use crate::events::{Configured, Installed, ReadServed, Released, Served};
use crate::notes::{Begun, Executes};
use crate::{ShardId, groups};

/// The consistency latency of commands.
#[derive(Default)]
pub(super) struct ExecutedByOwners {
    groups: Map<GroupId, ByMembers>,
    executing: Option<u64>,
    newest_configuration: Option<u64>,
}

impl ExecutedByOwners {
    /// Leaves the groups that have not joined out of the load balance.
    fn note_configuration(&mut self, event: &Configured) {
        // Each replica of the controller reports it, and again after a restart.
        if Some(event.number) > self.newest_configuration {
            self.newest_configuration = Some(event.number);
            let members = event.gids.iter().filter_map(|gid| groups::nodes_of(*gid)).flat_map(GroupId::nodes);
            metric::set_members(&node::of_role(groups::SHARD), &Vec::from_iter(members));
        }
    }
}

impl Groups for ExecutedByOwners {
    fn members_of(&mut self, group: GroupId) -> &mut ByMembers {
        self.groups.entry(group).or_default()
    }
}

impl Consistency for ExecutedByOwners {
    fn subscribe(on: &mut Watch<Self>) {
        on.note::<Begun>(|_, spans, moment, note| spans.begin_unconfirmed(moment, note.0));
        on.event::<Configured>(|this, _, _, event| this.note_configuration(event));
        ByMembers::follow(on);
        on.note::<Executes>(|this, _, _, note| this.executing = Some(note.0));
        on.note::<rsm::Executed>(|this, spans, moment, note| {
            let key = this.executing.take();
            this.members_of(moment.group).applied(spans, moment, note.index, key);
        });
    }
}

/// From the entry by which a group gives a shard up to the entry by which the next group has all of it, each where it
/// is applied first.
#[derive(Default)]
pub(super) struct NotServed {
    /// By configuration and shard.
    moved: Set<(u64, ShardId)>,
}

/// A shard that moves by a configuration.
fn key_of(config: u64, shard: ShardId) -> u64 {
    config << 16 | u64::from(shard)
}

impl Consistency for NotServed {
    fn subscribe(on: &mut Watch<Self>) {
        on.event::<Released>(|this, spans, moment, event| {
            if !this.moved.contains(&(event.config, event.shard)) {
                spans.begin(moment, key_of(event.config, event.shard));
            }
        });
        on.event::<Installed>(|this, spans, moment, event| {
            this.moved.insert((event.config, event.shard));
            spans.end(moment, key_of(event.config, event.shard));
        });
    }
}

/// From the last operation on a shard before it is given up to the first one after, whatever clients do in between.
#[derive(Default)]
pub(super) struct NotSeen {
    /// The last operation on each shard, and the configuration by which it was served.
    served: Map<ShardId, (u64, Moment)>,
    /// The shards that have been given up since, and by which configuration.
    given_up: Map<ShardId, u64>,
    moved: Set<(u64, ShardId)>,
}

impl NotSeen {
    fn served(&mut self, spans: &mut Spans, moment: &Moment, config: u64, shard: ShardId) {
        if let Some(&moved) = self.given_up.get(&shard).filter(|moved| config >= **moved) {
            self.given_up.remove(&shard);
            spans.end(moment, key_of(moved, shard));
        }
        if self.served.get(&shard).is_none_or(|(before, _)| config >= *before) {
            self.served.insert(shard, (config, *moment));
        }
    }
}

impl Consistency for NotSeen {
    fn subscribe(on: &mut Watch<Self>) {
        on.event::<Served>(|this, spans, moment, event| this.served(spans, moment, event.config, event.shard));
        on.event::<ReadServed>(|this, spans, moment, event| this.served(spans, moment, event.config, event.shard));
        on.event::<Released>(|this, spans, _, event| {
            // A shard that no client uses is not missed.
            let Some((_, last)) = this.served.get(&event.shard) else { return };
            if this.moved.insert((event.config, event.shard)) && !this.given_up.contains_key(&event.shard) {
                this.given_up.insert(event.shard, event.config);
                // Nor is one that no client uses again.
                spans.begin_unconfirmed(last, key_of(event.config, event.shard));
            }
        });
    }
}
