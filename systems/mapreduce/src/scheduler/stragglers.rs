//! Stragglers and slow workers.
//!
//! A backup task hides one slow attempt (section 3.6 of the paper). That is not enough if the worker itself is slow:
//! it takes further tasks, and each reduce task waits for the map outputs on its disk. So a job *blacklists* a worker
//! whose map tasks take much longer than those of the others (the slow nodes of LATE), or whose outputs a reduce task
//! cannot fetch in time (the fetch failures of Hadoop). The job then treats it like a failed worker: it gets no more
//! tasks, and others repeat its map tasks.

use std::time::Duration;

use seedbed::collections::Set;
use seedbed::{NodeId, planted, reachable};
use serde::{Deserialize, Serialize};

use super::{JobState, Policy, Task};

/// A worker is slow if its map tasks take this percentage of the others' mean time. The mean of a worker varies less
/// than the time of one task, so this is below the usual limit for a straggler.
const SLOW_PERCENT: u32 = 200;

/// The durations of some attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Times {
    count: u32,
    total: Duration,
}

impl Times {
    pub(super) fn record(&mut self, time: Duration) {
        self.count += 1;
        self.total += time;
    }

    fn mean(self) -> Option<Duration> {
        self.total.checked_div(self.count)
    }
}

impl JobState {
    /// Records the duration of the attempt that completes a map task, and the age of those that it has overtaken.
    pub(super) fn time_map(&mut self, nth: usize, attempt: u32, now: Duration) {
        for (_, worker, since) in self.maps[nth].running.iter().filter(|(number, ..)| *number <= attempt) {
            self.map_times.entry(*worker).or_default().record(now.saturating_sub(*since));
        }
    }

    /// Blacklists a worker whose map tasks are slow, and releases those that no longer look slow beside the others.
    pub(super) fn avoid_slow_workers(&mut self, policy: &Policy, live: &Set<NodeId>) {
        if policy.straggler_percent == 0 {
            return;
        }
        let count: u32 = self.map_times.values().map(|times| times.count).sum();
        let total: Duration = self.map_times.values().map(|times| times.total).sum();
        let is_slow = |own: &Times| {
            let others = Times { count: count - own.count, total: total - own.total };
            let Some(mean) = others.mean() else { return false };
            let expected = mean * own.count;
            // Splits differ in size, so a few tasks or a small delay prove nothing.
            let is_significant = count as usize > live.len() && own.total >= expected + policy.straggler_least;
            is_significant && own.total > expected * SLOW_PERCENT / 100
        };
        let maps_slowly = |worker: &NodeId| self.map_times.get(worker).is_some_and(is_slow);
        self.blacklist.retain(|worker| maps_slowly(worker) || self.slow_to_serve.contains(worker));
        let slow = live.difference(&self.blacklist).find(|worker| maps_slowly(worker));
        if let Some(&worker) = slow {
            self.avoid(worker, live);
        }
    }

    /// The live workers that get tasks of this job, and whose map outputs it uses.
    pub(super) fn usable(&self, live: &Set<NodeId>) -> Set<NodeId> {
        if live.is_subset(&self.blacklist) { live.clone() } else { live.difference(&self.blacklist).copied().collect() }
    }

    /// Blacklists a slow worker, unless a quarter of the live workers are blacklisted already.
    pub(super) fn avoid(&mut self, worker: NodeId, live: &Set<NodeId>) {
        if planted!("mapreduce.slow-workers-used") {
            return;
        }
        let has_room = 4 * self.blacklist.intersection(live).count() < live.len();
        if has_room {
            reachable!("mapreduce: a job blacklists a slow worker");
            self.blacklist.insert(worker);
        }
    }

    /// A straggler: a task whose only attempt takes much longer than others did, or runs on a blacklisted worker.
    pub(super) fn straggler(
        &self,
        now: Duration,
        worker: NodeId,
        policy: &Policy,
        usable: &Set<NodeId>,
    ) -> Option<(bool, usize)> {
        if policy.straggler_percent == 0 {
            return None;
        }
        let most = (self.took.mean()? * policy.straggler_percent / 100).max(policy.straggler_least);
        let is_late = |task: &Task, is_map| match task.running[..] {
            [(_, by, since)] => {
                task.is_open(is_map, usable) && by != worker && (now > since + most || !usable.contains(&by))
            }
            _ => false,
        };
        let map = self.maps.iter().position(|task| is_late(task, true)).map(|nth| (true, nth));
        // A reduce task would fetch from a blacklisted worker until its map tasks are repeated.
        let all_mapped = self.maps.iter().all(|task| !task.is_open(true, usable));
        map.or_else(|| self.reduces.iter().position(|task| all_mapped && is_late(task, false)).map(|nth| (false, nth)))
    }
}
