//! The invariants, checked against what replicas apply.
//!
//! An entry of a group's log is applied by each replica, and decided when the first of them applies it. Checks of
//! real-time order look at the first replica alone, since the others only replay the past.

mod balancer;
mod callers;
mod controller;
mod shards;

pub use callers::{ChangedOnce, ClientRules, LoadCountedOnce};
pub use controller::ControllerModel;
use rsm::testing::FirstApply;
use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::On;
use seedbed::{GroupId, ensure, violation};
pub use shards::ShardModel;

use crate::config::{Cause, fewest_moves};
use crate::events::{
    Adopted, Configured, GarbageCollected, Installed, LoadMoved, ReadServed, Refused, Released, Served, Settled,
};
use crate::notes::Holding;
use crate::{ClientId, Gid, ShardId};

/// At most one group executes commands on a shard: with each configuration that moves a shard, its former owner has
/// executed its last command before the new one executes its first.
#[derive(Default)]
pub struct OneOwner {
    first: FirstApply,
    /// The last group that executed a command on the shard, and by which configuration.
    served: Map<ShardId, (u64, GroupId)>,
}

impl Invariant for OneOwner {
    const NAME: &'static str = "one-owner";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Served>(|this, moment, event| {
            if !this.first.is_first(moment, event.index) {
                return Ok(());
            }
            let now = (event.config, moment.group);
            let before = this.served.insert(event.shard, now).unwrap_or(now);
            let is_older = now.0 < before.0 || now.0 == before.0 && now.1 != before.1;
            if is_older && now.1 != before.1 {
                let group = before.1.name();
                let config = before.0;
                return Err(violation!(
                    shard = event.shard,
                    "executes a command on shard {} by configuration {}, after {group} did by {config}",
                    event.shard,
                    event.config
                ));
            }
            Ok(())
        });
    }
}

/// A group serves a shard from its arrival to the configuration that takes it away: no command and no read outside of
/// this time, and no refusal because of other shards. With [`Handover`], these times of two groups do not overlap.
#[derive(Default)]
pub struct ServedByOwner {
    /// For each group and shard: the configurations by which the shard has arrived (`true`) or was given up.
    changes: Map<(GroupId, ShardId, u64), bool>,
}

impl ServedByOwner {
    /// The configuration by which the shard came, if the group has the shard in `config`.
    fn since(&self, group: GroupId, shard: ShardId, config: u64) -> Option<u64> {
        let ((_, _, since), has_arrived) =
            self.changes.range((group, shard, 0)..=(group, shard, config)).next_back()?;
        has_arrived.then_some(*since)
    }

    fn serves(&self, group: GroupId, shard: ShardId, config: u64) -> Result<(), Violation> {
        let has_it = self.since(group, shard, config).is_some();
        ensure!(has_it, about = "served", shard, "serves shard {shard}, which is not here in configuration {config}");
        Ok(())
    }
}

impl Invariant for ServedByOwner {
    const NAME: &'static str = "served-by-owner";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Installed>(|this, moment, event| {
            this.changes.insert((moment.group, event.shard, event.config), true);
        });
        on.fold::<Released>(|this, moment, event| {
            this.changes.insert((moment.group, event.shard, event.config), false);
        });
        on.event::<Served>(|this, moment, event| this.serves(moment.group, event.shard, event.config));
        on.event::<ReadServed>(|this, moment, event| this.serves(moment.group, event.shard, event.config));
        on.event::<Refused>(|this, moment, &Refused { config, shard }| {
            // In the configuration of its arrival, a replica that lags may still wait for the shard.
            let stays = this.since(moment.group, shard, config).is_some_and(|since| since < config);
            ensure!(
                !stays,
                about = "refused",
                shard,
                "refuses shard {shard}, which configuration {config} does not move"
            );
            Ok(())
        });
    }
}

/// The commands of a client on a shard are executed in the order of their numbers, each at most once, over all groups.
/// Clients seldom notice a second execution of a put, or of a command without effect.
#[derive(Default)]
pub struct ExecutedOnce {
    first: FirstApply,
    numbers: Map<(ShardId, ClientId), u64>,
}

impl Invariant for ExecutedOnce {
    const NAME: &'static str = "executed-once";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Served>(|this, moment, &Served { index, shard, client, number, .. }| {
            if this.first.is_first(moment, index) {
                let before = this.numbers.insert((shard, client), number).unwrap_or(0);
                ensure!(
                    number > before,
                    number,
                    shard,
                    "executes command {number} of client {client} on shard {shard} after command {before}"
                );
            }
            Ok(())
        });
    }
}

/// A shard is installed by its new owner as its former owner gave it up, and deleted there only after that.
#[derive(Default)]
pub struct Handover {
    /// What was given up: the hash of its contents, by configuration and shard.
    given_up: Map<(u64, ShardId), u64>,
    installed: Set<(u64, ShardId)>,
}

impl Invariant for Handover {
    const NAME: &'static str = "handover";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Released>(|this, _, event| {
            let hash = *this.given_up.entry((event.config, event.shard)).or_insert(event.hash);
            ensure!(
                hash == event.hash,
                about = "contents",
                shard = event.shard,
                expected = hash,
                actual = event.hash,
                "gives up shard {} with another hash than an earlier replica",
                event.shard
            );
            Ok(())
        });
        on.event::<Installed>(|this, _, event| {
            let Installed { config, shard, hash, .. } = *event;
            this.installed.insert((config, shard));
            match this.given_up.get(&(config, shard)) {
                // The first configuration: nobody had it.
                None if hash == 0 && config == 1 => Ok(()),
                None => Err(violation!(
                    about = "nowhere",
                    shard,
                    config,
                    "shard {shard} is installed, but no group sent it"
                )),
                Some(given_up) if *given_up == hash => Ok(()),
                Some(given_up) => Err(violation!(
                    about = "contents",
                    shard,
                    expected = given_up,
                    actual = hash,
                    "shard {shard} arrived by configuration {config} with another hash than was sent"
                )),
            }
        });
        on.event::<GarbageCollected>(|this, _, event| {
            let has_arrived = this.installed.contains(&(event.config, event.shard));
            ensure!(
                has_arrived,
                about = "lost",
                shard = event.shard,
                "deletes shard {}, which has not arrived",
                event.shard
            );
            Ok(())
        });
    }
}

/// Each group adopts one configuration after another.
#[derive(Default)]
pub struct InOrder {
    first: FirstApply,
    adopted: Map<GroupId, u64>,
}

impl Invariant for InOrder {
    const NAME: &'static str = "configurations-in-order";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Adopted>(|this, moment, event| {
            if !this.first.is_first(moment, event.index) {
                return Ok(());
            }
            let before = this.adopted.insert(moment.group, event.config).unwrap_or(0);
            ensure!(
                event.config == before + 1,
                config = before + 1,
                config = event.config,
                "configuration {} follows {before}",
                event.config
            );
            Ok(())
        });
    }
}

/// Configurations are balanced, and move as few shards as possible. A shard that an operator moved stays until groups
/// or weights change.
#[derive(Default)]
pub struct Balanced {
    configs: Map<u64, Configured>,
}

impl Invariant for Balanced {
    const NAME: &'static str = "balanced";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Configured>(|this, _, event| {
            if let Some(known) = this.configs.get(&event.number) {
                let is_same = known.owners == event.owners;
                ensure!(
                    is_same,
                    about = "replicas",
                    number = event.number,
                    expected = known.owners,
                    actual = event.owners,
                    "has other owners in configuration {} than an earlier replica",
                    event.number
                );
                return Ok(());
            }
            let before = event.number.checked_sub(1).and_then(|number| this.configs.get(&number));
            let verdict = judge(before, event);
            this.configs.insert(event.number, event.clone());
            verdict
        });
    }
}

/// An operator's move pins its shard, load moves no pinned shard, and balancing by number frees all shards.
fn judge_pins(before: &Configured, now: &Configured) -> Result<(), Violation> {
    let owners = before.owners.iter().zip(&now.owners).zip(0..);
    let moved: Vec<ShardId> = owners.filter(|((old, new), _)| old != new).map(|(_, shard)| shard).collect();
    let was = &before.pinned;
    let is = &now.pinned;
    let cause = now.cause;
    let fits = match cause {
        Cause::Load => is == was && !moved.iter().any(|shard| was.contains(shard)),
        Cause::Move => is.len() <= was.len() + 1 && was.iter().chain(&moved).all(|shard| is.contains(shard)),
        _ => is.is_empty(),
    };
    ensure!(
        fits,
        about = "pinned",
        number = now.number,
        number = before.number,
        "{cause:?} moves the shards {moved:?}; {was:?} were pinned, and {is:?} are"
    );
    Ok(())
}

fn judge(before: Option<&Configured>, now: &Configured) -> Result<(), Violation> {
    let total: u64 = now.weights.iter().map(|weight| u64::from(*weight)).sum();
    if let Some(stranger) = now.owners.iter().find(|owner| !now.gids.contains(owner)) {
        return Err(violation!(
            about = "members",
            number = now.number,
            "group {stranger} owns a shard, and is no member"
        ));
    }
    if now.cause.balances() {
        for (gid, weight) in now.gids.iter().zip(&now.weights) {
            let exact = now.owners.len() as u64 * u64::from(*weight);
            let least = exact / total;
            let owned = now.owners.iter().filter(|owner| *owner == gid).count();
            let is_share = (least..=exact.div_ceil(total)).contains(&(owned as u64));
            ensure!(
                is_share,
                about = "share",
                number = now.number,
                "group {gid} owns {owned} shards, and its share is {least} or one more"
            );
        }
    }
    let Some(before) = before else { return Ok(()) };
    let moved = before.owners.iter().zip(&now.owners).filter(|(old, new)| old != new).count();
    let owners: Vec<Option<Gid>> = before.owners.iter().map(|gid| Some(*gid)).collect();
    let groups = now.gids.iter().copied().zip(now.weights.iter().copied()).collect();
    let (fits, needed) = match now.cause {
        Cause::Move | Cause::Load => (moved <= 1, 1),
        _ => {
            let fewest = fewest_moves(&owners, &groups);
            (moved == fewest, fewest)
        }
    };
    let number = now.number;
    ensure!(
        fits,
        about = "moves",
        number,
        number = before.number,
        "configuration {number} moves {moved} shards, and {needed} would do"
    );
    judge_pins(before, now)
}

/// The controller moves no more shards by load within a minute of the log time than it may, and none while a shard is
/// migrating.
#[derive(Default)]
pub struct MovesBounded {
    first: FirstApply,
    moved_ns: Vec<u64>,
    /// The owners by the latest configuration, and its number.
    latest: (Vec<Gid>, u64),
    /// The shards that have not arrived yet, by configuration.
    moving: Set<(u64, ShardId)>,
}

const MINUTE_NS: u64 = 60_000_000_000;

impl Invariant for MovesBounded {
    const NAME: &'static str = "moves-bounded";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Configured>(|this, _, event| {
            if event.number > this.latest.1 {
                let moved = this.latest.0.iter().zip(&event.owners).zip(0..).filter(|((old, new), _)| old != new);
                this.moving.extend(moved.map(|(_, shard)| (event.number, shard)));
                this.latest = (event.owners.clone(), event.number);
            }
        });
        on.fold::<Installed>(|this, _, event| {
            this.moving.remove(&(event.config, event.shard));
        });
        on.event::<LoadMoved>(|this, moment, event| {
            if !this.first.is_first(moment, event.index) {
                return Ok(());
            }
            let moving = this.moving.len();
            ensure!(
                moving == 0,
                about = "unsettled",
                shard = this.moving.first().map(|(_, shard)| shard),
                shard = event.shard,
                "moves a shard by load while {moving} are migrating"
            );
            this.moved_ns.retain(|at| event.now_ns - at < MINUTE_NS);
            this.moved_ns.push(event.now_ns);
            let moved = this.moved_ns.len() as u64;
            ensure!(
                moved <= event.most,
                shard = event.shard,
                "moves {moved} shards by load within a minute, and may move {}",
                event.most
            );
            Ok(())
        });
    }
}

/// At each step of a migration, a replica holds the shards that the controller has given to its group. It holds another
/// one only for the next owner, and in the configuration that takes it away. After all migrations it holds no other.
#[derive(Default)]
pub struct HeldOnce {
    owners: Map<u64, Vec<Gid>>,
}

impl Invariant for HeldOnce {
    const NAME: &'static str = "held-once";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Configured>(|this, _, event| {
            this.owners.insert(event.number, event.owners.clone());
        });
        on.note::<Holding>(|this, _, Holding { gid, config, held }| {
            let of = |config| this.owners.get(&config).map_or(&[][..], |owners| owners);
            let before = of(config.saturating_sub(1));
            let owners = of(*config);
            for &(shard, held_for) in held {
                let old = before.get(usize::from(shard));
                let new = owners.get(usize::from(shard));
                ensure!(
                    new == Some(&held_for) && (held_for == *gid || old == Some(gid)),
                    about = "stray",
                    shard,
                    config,
                    "holds shard {shard} for group {held_for}; configuration {config} moves it from {old:?} to {new:?}"
                );
            }
            let owned = owners.iter().filter(|owner| *owner == gid);
            let kept = held.iter().filter(|one| one.1 == *gid);
            ensure!(
                owned.count() == kept.count(),
                about = "missing",
                config,
                "holds only {held:?} in configuration {config}, whose owners are {owners:?}"
            );
            Ok(())
        });
        on.event::<Settled>(|this, _, event| {
            let owners = this.owners.get(&event.config).map_or(&[][..], |owners| owners);
            let owned: Vec<ShardId> =
                (0..owners.len()).filter(|shard| owners[*shard] == event.gid).map(|shard| shard as ShardId).collect();
            let is_misplaced = |shard: &&ShardId| owned.contains(shard) != event.held.contains(shard);
            ensure!(
                owned == event.held,
                shard = owned.iter().chain(&event.held).find(is_misplaced),
                expected = owned,
                actual = event.held,
                "group {} holds other shards than it owns",
                event.gid
            );
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests;
