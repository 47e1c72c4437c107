//! The specification of load balancing, in real numbers. It allows for the rounding of
//! [`load`](crate::load).

use std::time::Duration;

use seedbed::check::Violation;
use seedbed::collections::Map;
use seedbed::{ensure, violation};

use crate::config::Config;
use crate::load::Report;
use crate::{Gid, Params, ShardId};

/// A rate is a moving average of so many reports. Each of them may round it down by one.
const WINDOW: f64 = 16.0;

/// What follows from the reports and the moves in the controller's log.
#[derive(Default)]
pub(super) struct Balancer {
    /// For each shard: operations in a thousand seconds, and the number of reports.
    rates: Map<ShardId, (f64, u32)>,
    settled: Map<Gid, Option<u64>>,
    moves: Vec<Duration>,
    round_began: Option<Duration>,
}

impl Balancer {
    pub(super) fn report(&mut self, report: &Report, owned: &[ShardId]) {
        self.settled.insert(report.gid, report.config);
        for shard in owned {
            let (rate, reports) = self.rates.entry(*shard).or_default();
            let measured = report.ops.get(shard).map_or(0.0, |ops| *ops as f64 * 1e6 / report.millis as f64);
            *reports += 1;
            *rate += (measured - *rate) / f64::from(*reports).min(WINDOW);
        }
    }

    pub(super) fn moved(&mut self, now: Duration) {
        self.moves.push(now);
        if !self.is_in_round(now) {
            self.round_began = Some(now);
        }
    }

    fn is_in_round(&self, now: Duration) -> bool {
        self.round_began.is_some_and(|began| now < began + Duration::from_secs(30))
    }

    fn rate(&self, shard: ShardId) -> f64 {
        self.rates.get(&shard).map_or(0.0, |(rate, _)| *rate)
    }

    pub(super) fn judge_rates(&self, rates: &[u64]) -> Result<(), Violation> {
        for (rate, shard) in rates.iter().zip(0..) {
            let exact = self.rate(shard);
            let is_close = (*rate as f64 - exact).abs() <= WINDOW + 1.0;
            ensure!(
                is_close,
                about = "rate",
                shard,
                expected = exact.round() as u64,
                actual = rate,
                "shard {shard} has another rate than its reports give"
            );
        }
        Ok(())
    }

    /// Why no shard may move, whatever the load is.
    fn obstacle(&self, params: &Params, config: &Config, now: Duration) -> Option<&'static str> {
        let recent = self.moves.iter().rev().take_while(|at| now < **at + Duration::from_secs(60)).count();
        if recent >= params.moves_per_minute {
            Some("the budget is spent")
        } else if config.groups.keys().any(|gid| self.settled.get(gid) != Some(&Some(config.number))) {
            Some("a group has not settled")
        } else if self.rates.values().filter(|(_, reports)| *reports >= 8).count() < config.owners.len() {
            Some("a shard has too few reports")
        } else {
            None
        }
    }

    /// The chosen move passes all thresholds, and no other move that passes them helps more.
    pub(super) fn judge(
        &self,
        params: &Params,
        config: &Config,
        now: Duration,
        chosen: Option<(ShardId, Gid)>,
    ) -> Result<(), Violation> {
        let moved = chosen.map(|(shard, _)| shard);
        let choice = || match chosen {
            Some((shard, to)) => format!("moves shard {shard} to group {to} at {now:?}"),
            None => format!("moves no shard at {now:?}"),
        };
        if let Some(obstacle) = self.obstacle(params, config, now) {
            ensure!(chosen.is_none(), about = "move", shard = moved, "{}, although {obstacle}", choice());
            return Ok(());
        }
        let burden = |shard, gid: Gid| self.rate(shard) / f64::from(config.groups[&gid]);
        let movable = |shard| config.owner(shard).filter(|_| !config.pinned.contains(&shard));
        let mut loads: Map<Gid, f64> = config.groups.keys().map(|gid| (*gid, 0.0)).collect();
        for (gid, shard) in config.owners.iter().flatten().zip(0..) {
            *loads.entry(*gid).or_default() += burden(shard, *gid);
        }
        let weights: f64 = config.groups.values().map(|weight| f64::from(*weight)).sum();
        let mean = self.rates.values().map(|(rate, _)| rate).sum::<f64>() / weights;
        let busy = params.hysteresis_percent as f64 / 100.0;
        let least = if self.is_in_round(now) { [busy.midpoint(1.0), 0.04, 0.1] } else { [busy, 0.08, 0.3] };
        let rounding = 0.01 * mean + (1.0 + busy) * (WINDOW + 2.0) * f64::from(config.shards());
        // By how much the move relieves the busier of its two groups, if it passes the thresholds by `clearance`.
        let gain = |shard, to: Gid, clearance: f64| {
            let from = movable(shard)?;
            let relief = burden(shard, from);
            let margin = loads[&from] - loads.get(&to)? - burden(shard, to);
            let passes =
                [loads[&from], relief, margin].iter().zip(least).all(|(is, least)| *is >= least * mean + clearance);
            (passes && from != to && relief > 0.0).then_some(relief.min(margin))
        };
        let gained = chosen.and_then(|(shard, to)| gain(shard, to, -rounding));
        ensure!(
            gained.is_some() == chosen.is_some(),
            about = "move",
            shard = moved,
            "{}, which helps too little with the loads {loads:.0?}",
            choice()
        );
        for shard in
            (0..config.shards()).filter(|shard| movable(*shard).is_some_and(|gid| loads[&gid] >= least[0] * mean))
        {
            let better = loads.keys().find(|to| gain(shard, **to, rounding) > gained.map(|gained| gained + rounding));
            if let Some(to) = better {
                return Err(violation!(
                    about = "move",
                    shard,
                    shard = moved,
                    "{}, although moving shard {shard} to group {to} helps more with the loads {loads:.0?}",
                    choice()
                ));
            }
        }
        Ok(())
    }
}
