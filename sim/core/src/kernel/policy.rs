//! Scheduling policies: which ready task runs first, and where a thread is preempted.
//!
//! Each decision is a draw about one task, so it does not depend on what other tasks have done.

use schemars::JsonSchema;

use super::schedule::CALL_STEPS;
use super::tasks::Task;
use crate::base::seed::{Draw, Key};

/// The scheduling policy, which determines the order of ready tasks and when the threads of programs are preempted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Policy {
    /// Runs tasks with random priorities, and delays one wake-up in eight. Threads are preempted at random for up to
    /// 2 ms, or 8 ms at breakpoints, at a rate that depends on the seed. This is the default, and is intended for
    /// finding bugs.
    #[default]
    Random,
    /// Runs tasks in the order in which they become ready, and charges no CPU time. This policy produces traces that
    /// are easy to read.
    Fifo,
    /// Uses probabilistic concurrency testing (Burckhardt et al., ASPLOS 2010), which finds bugs that require one
    /// thread to fall far behind. Each task keeps a random priority, and the task with the highest priority runs. At
    /// rare change points, that task drops below all others and stalls for up to 8 ms. Because the length of a run is
    /// not known in advance, the seed determines the rate of change points instead of their number. With breakpoints it
    /// guesses that length, and draws one to three change points within it.
    Pct,
}

/// What a thread may do before it is preempted.
#[derive(Clone, Copy, Debug)]
pub struct Slice {
    /// The number of steps until the thread is preempted.
    pub steps: u32,
    /// How long it stays off the processor afterwards, in nanoseconds.
    pub stall: u64,
}

impl Slice {
    /// A millisecond of work.
    pub const LONGEST: Slice = Slice { steps: 1 << 15, stall: 0 };
}

/// One wake in this many is delayed under [`Policy::Random`].
const JITTERED: u64 = 8;

/// The entity of the draws that hold for a whole run. No task has it.
const RUN: u64 = u64::MAX;

/// Sets the draws of a task's slices apart from those of its wakes.
const SLICES: u64 = 1 << 63;

/// The priorities from here on are those after a change point. The smallest number runs first.
const LOWERED: u32 = 1 << 31;

/// A policy with its draws.
pub(super) struct Scheduler {
    pub policy: Policy,
    /// In nanoseconds.
    pub wake_jitter: u64,
    pub key: Key,
}

/// From 1 to `2^high`, with each power of two from `low` on as likely as the others.
pub(super) fn log_uniform(draw: Draw, low: u64, high: u64) -> u64 {
    1 + draw.again().below(1 << draw.between(low, high))
}

impl Scheduler {
    /// The priority of a task that is woken, and the delay of its wake in nanoseconds.
    #[inline(always)]
    pub(super) fn wake(&self, task: &mut Task) -> (u32, u64) {
        if self.policy == Policy::Fifo {
            return (0, 0);
        }
        task.wakes += 1;
        let draw = self.key.draw(task.entity, task.wakes);
        if self.policy == Policy::Pct {
            return self.wake_under_pct(task, draw);
        }
        let is_late = draw.0.is_multiple_of(JITTERED) && self.wake_jitter != 0;
        ((draw.0 >> 32) as u32, if is_late { 1 + draw.again().below(self.wake_jitter) } else { 0 })
    }

    /// A wake counts as a system call, so that tasks which are not threads have change points too.
    #[inline(never)]
    fn wake_under_pct(&self, task: &mut Task, draw: Draw) -> (u32, u64) {
        let is_change_point = task.slices == 0 && draw.below(self.longest_slice()) < u64::from(CALL_STEPS);
        if is_change_point {
            lower(task);
        }
        (self.priority(task), if is_change_point { draw.again().below(self.wake_jitter + 1) } else { 0 })
    }

    fn priority(&self, task: &Task) -> u32 {
        task.lowered.unwrap_or_else(|| self.key.draw(task.entity, 0).below(LOWERED.into()) as u32)
    }

    /// The longest slice of this run, in steps.
    fn longest_slice(&self) -> u64 {
        1 << self.key.draw(RUN, 0).between(if self.policy == Policy::Pct { 8 } else { 3 }, 15)
    }

    /// The next slice of a thread. Its last one has ended.
    pub(super) fn slice(&self, task: &mut Task) -> Slice {
        task.slices = task.slices.saturating_add(1);
        let draw = self.key.draw(task.entity, SLICES | u64::from(task.slices));
        let longest = self.longest_slice();
        let steps = 1 + draw.below(longest) as u32;
        match self.policy {
            Policy::Fifo => Slice::LONGEST,
            // Frequent stalls are short, so that no seed slows a program down by much.
            Policy::Random => {
                Slice { steps, stall: log_uniform(draw.again(), 9, 21.min(u64::from(longest.ilog2()) + 12)) }
            }
            Policy::Pct => {
                if task.slices > 1 {
                    lower(task);
                }
                Slice { steps, stall: log_uniform(draw.again(), 16, 23) }
            }
        }
    }

    /// Under PCT, gives a thread a priority below all initial ones. The order among such threads is random.
    pub(super) fn preempt_at_site(&self, task: &mut Task) {
        if self.policy == Policy::Pct {
            task.slices = task.slices.saturating_add(1);
            let draw = self.key.draw(task.entity, SLICES | u64::from(task.slices));
            task.lowered = Some(LOWERED + draw.below(LOWERED.into()) as u32);
        }
    }

    /// Whether a running thread yields at once to a ready task of this priority.
    #[inline]
    pub(super) fn is_outranked(&self, task: &Task, ready: u32) -> bool {
        self.policy == Policy::Pct && ready < self.priority(task)
    }
}

/// A change point. Among the lowered tasks, those with fewer change points come first.
fn lower(task: &mut Task) {
    task.lowered = Some(task.lowered.map_or(LOWERED, |priority| priority.saturating_add(1)));
}
