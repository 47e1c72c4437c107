//! Load balancing: which shard to move to which group, based on the groups' reports.
//!
//! After the weighted-move algorithm of Adya et al., "Slicer: Auto-Sharding for Datacenter Applications", OSDI 2016,
//! section 4.4.1: the move that helps most, within a budget of moves.
//!
//! Reports of a steady load are noisy, so a load near a threshold crosses the threshold sooner or later. Shards
//! therefore move in *rounds*, with hysteresis: only a large imbalance begins a round, and the round also makes the
//! moves that help a little. It leaves the load far from every threshold that begins the next round.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::time::Duration;

use seedbed::collections::Map;
use seedbed::{planted, reachable, sometimes};
use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::{Gid, ShardId};

/// When the controller moves shards by load. It must be the same at all replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// The most moves within a minute of the log time; 0 switches load balancing off.
    pub moves_per_minute: usize,
    /// No round begins unless a group's load reaches this percentage of the weighted mean.
    pub hysteresis_percent: u64,
}

/// The conditions of a move, each in percent of the mean load by weight.
#[derive(Clone, Copy)]
struct Thresholds {
    /// The least load of the sender.
    sender: u64,
    /// The least load that the shard takes off the sender.
    relief: u64,
    /// By how much the receiver must stay below the former load of the sender.
    margin: u64,
}

impl Policy {
    /// The two sets are at least three standard deviations apart, if a rate is the mean of a thousand operations of
    /// each group.
    fn thresholds(self, is_in_round: bool) -> Thresholds {
        match is_in_round {
            true => Thresholds { sender: self.hysteresis_percent.midpoint(100), relief: 4, margin: 10 },
            false => Thresholds { sender: self.hysteresis_percent, relief: 8, margin: 30 },
        }
    }
}

/// The length of a round, from its first move. Later moves do not prolong the round: each could be due to noise.
const ROUND: Duration = Duration::from_secs(30);

/// A rate is a moving average over about this many reports: fewer would make the controller follow noise, more would
/// make it slow.
const REPORTS: u64 = 16;

/// The number of reports that the rate of a shard needs before it is used.
const ENOUGH: u64 = 8;

/// What a group reports: the operations that it served on each shard, and over which time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The group.
    pub gid: Gid,
    /// The configuration that the group had adopted, if all of its migrations were complete.
    pub config: Option<u64>,
    /// Over how long, in milliseconds.
    pub millis: u64,
    /// Operations by shard.
    pub ops: Map<ShardId, u64>,
}

/// The load of each shard, as it was reported, and the moves that were made for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loads {
    rates: Map<ShardId, Rate>,
    /// The configuration in which each group last reported, if no shard was migrating then.
    settled: Map<Gid, Option<u64>>,
    /// When shards were moved for their load, within the last minute, in the log time.
    moved: VecDeque<Duration>,
    /// The end of the latest round, in the log time.
    round_ends: Duration,
}

/// The load of a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Rate {
    /// Operations in a thousand seconds, averaged.
    mean: u64,
    /// How many reports it is the mean of, at most [`REPORTS`].
    reports: u64,
}

impl Loads {
    /// Takes a report into account. Shards that the group does not own any more are left out.
    pub fn report(&mut self, report: &Report, config: &Config) {
        self.settled.insert(report.gid, report.config);
        for shard in config.owned_by(report.gid) {
            let ops = report.ops.get(&shard).copied().unwrap_or(0);
            let rate = ops * 1_000_000 / report.millis.max(1);
            let known = self.rates.entry(shard).or_default();
            known.reports = (known.reports + 1).min(REPORTS);
            known.mean = (known.mean * (known.reports - 1) + rate) / known.reports;
        }
    }

    /// The load of each group by weight: operations in a thousand seconds.
    fn by_group(&self, config: &Config) -> Map<Gid, u64> {
        let load = |(gid, weight): (&Gid, &u32)| {
            let sum: u64 = config.owned_by(*gid).map(|shard| self.rate(shard)).sum();
            (*gid, sum / u64::from(*weight))
        };
        config.groups.iter().map(load).collect()
    }

    /// Whether the last report of the group says that it has carried out this configuration.
    pub(super) fn has_reported(&self, gid: Gid, config: u64) -> bool {
        self.settled.get(&gid) == Some(&Some(config))
    }

    /// A hash of the rates and of the recent moves.
    pub fn digest(&self) -> u64 {
        self.rates.values().fold(self.moved.len() as u64, |all, rate| all.rotate_left(7) ^ rate.mean)
    }

    pub(super) fn rate(&self, shard: ShardId) -> u64 {
        self.rates.get(&shard).map_or(0, |rate| rate.mean)
    }

    /// The move that helps most, if these conditions hold: all groups have settled in this configuration, the budget
    /// allows it, one group has much more load than the mean, and the move makes the busier of the two groups less busy
    /// by enough.
    pub fn best_move(&self, config: &Config, policy: Policy, now: Duration) -> Option<(ShardId, Gid)> {
        let recent = self.moved.iter().filter(|at| now.saturating_sub(**at) < Duration::from_secs(60)).count();
        let mut is_budget_spent = recent >= policy.moves_per_minute;
        if planted!("shardkv.moves-without-bound") {
            is_budget_spent = false;
        }
        if is_budget_spent {
            return None;
        }
        let is_settled = |gid: &Gid| self.settled.get(gid).copied().flatten() == Some(config.number);
        let is_known = |shard| self.rates.get(&shard).is_some_and(|rate| rate.reports >= ENOUGH);
        let mut is_moving = !config.groups.keys().all(is_settled);
        if planted!("shardkv.moves-while-unsettled") {
            is_moving = false;
        }
        if is_moving || !(0..config.shards()).all(is_known) {
            return None;
        }
        let loads = self.by_group(config);
        let weights: u64 = config.groups.values().map(|weight| u64::from(*weight)).sum();
        let all: u64 = (0..config.shards()).map(|shard| self.rate(shard)).sum();
        let mean = all / weights.max(1);
        let needed = policy.thresholds(now < self.round_ends);
        let percent = |load: u64| load * 100 / mean.max(1);
        let weight = |gid: Gid| u64::from(config.groups[&gid]);
        // Any busy group may send: the busiest may have one hot shard, which no move helps.
        let gain = |shard: ShardId| {
            let sender = config.owner(shard)?;
            let relief = self.rate(shard) / weight(sender);
            if percent(loads[&sender]) < needed.sender || percent(relief) < needed.relief {
                return None;
            }
            let (after, receiver) =
                loads.iter().map(|(gid, load)| (load + self.rate(shard) / weight(*gid), *gid)).min()?;
            let margin = loads[&sender].saturating_sub(after);
            (percent(margin) >= needed.margin).then_some((relief.min(margin), Reverse(shard), receiver))
        };
        let movable = (0..config.shards()).filter(|shard| !config.pinned.contains(shard));
        let (_, Reverse(best), receiver) = movable.filter_map(gain).max()?;
        Some((best, receiver))
    }

    /// A shard was moved for its load.
    pub fn moved(&mut self, now: Duration) {
        if now >= self.round_ends {
            sometimes!(!self.round_ends.is_zero(), "shardkv: a round of moves begins after another has expired");
            self.round_ends = now + ROUND;
        }
        self.moved.push_back(now);
        while self.moved.front().is_some_and(|at| now.saturating_sub(*at) >= Duration::from_secs(60)) {
            reachable!("shardkv: a move expires from the budget of a minute");
            self.moved.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Cause;

    const POLICY: Policy = Policy { moves_per_minute: 2, hysteresis_percent: 120 };

    fn config(groups: &[(Gid, u32)], shards: ShardId) -> Config {
        Config::none(shards).rebalanced(Cause::First, groups.iter().copied().collect())
    }

    fn loads(config: &Config, rates: &[u64]) -> Loads {
        loads_after(ENOUGH, config, rates)
    }

    fn loads_after(reports: u64, config: &Config, rates: &[u64]) -> Loads {
        let mut loads = Loads::default();
        for gid in config.groups.keys() {
            let ops = config.owned_by(*gid).map(|shard| (shard, rates[usize::from(shard)])).collect();
            let report = Report { gid: *gid, config: Some(config.number), millis: 1_000, ops };
            (0..reports).for_each(|_| loads.report(&report, config));
        }
        loads
    }

    fn best(config: &Config, rates: &[u64]) -> Option<(ShardId, Gid)> {
        loads(config, rates).best_move(config, POLICY, Duration::ZERO)
    }

    #[test]
    fn the_shard_moves_that_makes_the_busiest_least_busy() {
        // The first group owns shards 0 and 1, the second 2 and 3.
        let config = config(&[(1, 1), (2, 1)], 4);
        assert_eq!(config.owners, [Some(1), Some(1), Some(2), Some(2)]);
        assert_eq!(best(&config, &[50, 60, 10, 10]), Some((0, 2)));
        // A shard that would make the other as busy stays, however hot it is.
        assert_eq!(best(&config, &[0, 100, 0, 0]), None);
        assert_eq!(best(&config, &[10, 100, 0, 0]), Some((0, 2)));
    }

    #[test]
    fn a_small_imbalance_stays() {
        let config = config(&[(1, 1), (2, 1)], 4);
        assert_eq!(best(&config, &[55, 55, 50, 50]), None);
        assert_eq!(best(&config, &[0, 0, 0, 0]), None);
    }

    #[test]
    fn a_small_gain_is_taken_only_within_a_round_which_moves_do_not_prolong() {
        let config = config(&[(1, 1), (2, 1)], 4);
        let policy = Policy { moves_per_minute: 9, ..POLICY };
        let mut loads = loads(&config, &[15, 100, 45, 40]);
        assert_eq!(loads.best_move(&config, policy, Duration::ZERO), None);
        loads.moved(Duration::ZERO);
        assert_eq!(loads.best_move(&config, policy, ROUND / 2), Some((0, 2)));
        loads.moved(ROUND / 2);
        assert_eq!(loads.best_move(&config, policy, ROUND), None);
    }

    #[test]
    fn a_shard_that_is_too_hot_to_move_does_not_hold_up_other_groups() {
        let config = config(&[(1, 1), (2, 1), (3, 1)], 6);
        assert_eq!(best(&config, &[150, 0, 70, 70, 5, 5]), Some((2, 3)));
    }

    #[test]
    fn a_group_bears_as_much_load_as_it_weighs() {
        let config = config(&[(1, 3), (2, 1)], 4);
        assert_eq!(best(&config, &[30, 30, 30, 30]), None);
        assert_eq!(best(&config, &[10, 10, 10, 60]), Some((3, 1)), "the large group bears it better");
    }

    #[test]
    fn a_shard_that_an_operator_moved_stays() {
        let config = config(&[(1, 1), (2, 1)], 4);
        let pinned = config.moved(Cause::Move, 0, 1);
        assert_eq!(best(&config, &[50, 60, 10, 10]), Some((0, 2)));
        assert_eq!(best(&pinned, &[50, 60, 10, 10]), Some((1, 2)));
    }

    #[test]
    fn nothing_moves_until_enough_reports_have_come() {
        let config = config(&[(1, 1), (2, 1)], 4);
        let after = |reports| {
            let loads = loads_after(reports, &config, &[50, 60, 10, 10]);
            loads.best_move(&config, POLICY, Duration::ZERO)
        };
        assert_eq!(after(ENOUGH - 1), None);
        assert_eq!(after(ENOUGH), Some((0, 2)));
    }

    #[test]
    fn a_rate_follows_its_reports_slowly() {
        let config = config(&[(1, 1)], 1);
        let mut loads = loads_after(100, &config, &[100]);
        let report = Report { gid: 1, config: Some(1), millis: 1_000, ops: Map::from([(0, 260)]) };
        loads.report(&report, &config);
        assert_eq!(loads.rate(0), 110_000);
    }

    #[test]
    fn nothing_moves_until_all_groups_have_settled() {
        let config = config(&[(1, 1), (2, 1)], 4);
        let mut loads = loads(&config, &[50, 60, 10, 10]);
        assert!(loads.best_move(&config, POLICY, Duration::ZERO).is_some());
        loads.report(&Report { gid: 2, config: None, millis: 1_000, ops: Map::new() }, &config);
        assert_eq!(loads.best_move(&config, POLICY, Duration::ZERO), None);
    }

    #[test]
    fn moves_are_bounded_within_a_minute() {
        let config = config(&[(1, 1), (2, 1)], 4);
        let mut loads = loads(&config, &[50, 60, 10, 10]);
        let at = Duration::from_secs;
        loads.moved(at(10));
        assert!(loads.best_move(&config, POLICY, at(20)).is_some());
        loads.moved(at(20));
        assert_eq!(loads.best_move(&config, POLICY, at(69)), None);
        assert!(loads.best_move(&config, POLICY, at(70)).is_some());
    }
}
