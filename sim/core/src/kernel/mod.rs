//! The kernel: tasks, virtual time, the event queue and the schedule of one run.
//!
//! A [`Kernel`] is a plain value. It knows no network, no disk and no thread-local, and it never runs code under test.
//! `Kernel::next` returns the next `Step` as data, and the caller performs the step.
//!
//! # Why not madsim's executor
//!
//! madsim provides the process boundary: virtual std clocks, deterministic `HashMap` keys, no threads. This kernel runs
//! inside that boundary, because a simulator needs an executor that drops all futures of a crashed node at once and in
//! order, cancels timers on drop, keeps nanosecond time, delays a drawn fraction of wakes, and stops in the middle of a
//! poll when a fault fires there. The kernel is also several times faster (see `tools/bench`).
//!
//! # Order
//!
//! Events of one nanosecond are dispatched before any task is polled; then ready tasks run in the order of their keyed
//! priorities. Under [`Policy::Random`] one wake in eight is delayed by a drawn jitter: with nanosecond latencies the
//! ready set nearly always holds one task, and shuffling it alone would explore nothing.

mod clock;
mod cpu;
mod policy;
mod preemptions;
mod queue;
mod schedule;
mod step;
mod strategy;
mod tasks;
#[cfg(test)]
mod tests;
mod timers;
mod waker;

pub use policy::{Policy, Slice};
pub use preemptions::{ListedPreemption, Preempted, PreemptionPlan, Preemptions, Site, SiteKind};
pub(crate) use queue::TimerId;
pub(crate) use schedule::LIVELOCK_POLLS;
pub use schedule::{CALL_NS, CALL_STEPS, CpuModel};
pub(crate) use step::Step;
pub use step::Stop;
pub use tasks::BoxFuture;
pub(crate) use tasks::{Current, DeferredDrop, TaskId};
pub(crate) use waker::Wakers;

use crate::base::seed::{Purpose, Seed};
use crate::base::slab::Slab;
use crate::base::{NodeId, Secrets};
use crate::trace::digest::{Digest, Tag};
use crate::trace::{Causes, Kind, Payload, Record, Recorder};
use cpu::Cpu;
use policy::Scheduler;
use queue::Queue;
use schedule::RunQueue;
use tasks::Task;
use waker::Waiter;

/// The executor of one run.
pub struct Kernel {
    /// True time: nanoseconds since the run began.
    pub now: u64,
    /// The time at which the kernel stops for the driver: the next fault, or the end of a phase.
    pub horizon: u64,
    /// Whether the kernel stops before the next poll. The first failure sets the flag, and so may the driver.
    pub halted: bool,
    /// The node and the task that are running.
    pub current: Current,
    /// The number of polls so far.
    pub polls: u64,
    /// The digest of all events so far.
    pub digest: Digest,
    /// Present if the run is traced.
    pub recorder: Option<Box<Recorder>>,
    /// What records and failures must not show.
    pub secrets: Secrets,
    /// Values whose destructors are code under test. `Step::DropDeferred` asks the caller to drop them.
    pub deferred_drops: Vec<DeferredDrop>,
    /// The encoding of this run's wakers.
    pub wakers: Wakers,
    /// The number of polls without an idle moment that make a livelock.
    pub livelock_polls: u32,
    scheduler: Scheduler,
    /// The cost of a poll without faults, in nanoseconds.
    poll_cost: u64,
    queue: Queue,
    ready: RunQueue,
    ready_sequence: u32,
    tasks: Slab<Task>,
    /// A timer lives from the first poll of its `Sleep` until it fires or the `Sleep` is dropped.
    timers: Slab<Waiter>,
    /// By node.
    cpus: Vec<Cpu>,
    /// Whether the monotonic clock of any node may differ from the true time, after a drift or a reboot.
    has_offset_clocks: bool,
}

impl Kernel {
    pub(crate) fn new(seed: Seed, wakers: Wakers) -> Kernel {
        let mut kernel = Kernel {
            now: 0,
            horizon: 0,
            halted: false,
            current: Current::HOST,
            polls: 0,
            digest: Digest::default(),
            recorder: None,
            secrets: Secrets::default(),
            deferred_drops: Vec::new(),
            wakers,
            livelock_polls: LIVELOCK_POLLS,
            scheduler: Scheduler { policy: Policy::default(), wake_jitter: 0, key: seed.key(Purpose::Schedule, "") },
            poll_cost: 0,
            queue: Queue::default(),
            ready: RunQueue::default(),
            ready_sequence: 0,
            tasks: Slab::default(),
            timers: Slab::default(),
            cpus: Vec::new(),
            has_offset_clocks: false,
        };
        kernel.configure(Policy::default(), CpuModel::default());
        kernel
    }

    /// Checks the invariants of the event queue.
    pub(crate) fn assert_invariants(&self) {
        let queued = self.queue.assert_invariants(|timer| self.timers.contains(timer));
        // A timer at the end of time has no event.
        assert!(queued <= self.timers.len(), "a timer has several events");
        assert!(self.queue.next_at() >= self.now, "an event lies in the past");
    }

    /// Adds an event at the current time to the digest.
    #[inline]
    pub fn hash(&mut self, tag: Tag, subject: u64, value: u64) {
        self.digest.event(tag, subject, value, self.now);
    }

    /// Whether a recorder wants lines of this kind.
    #[inline]
    pub fn shows(&self, kind: Kind) -> bool {
        self.recorder.as_ref().is_some_and(|recorder| recorder.wants(kind))
    }

    /// Present if the recorder wants the causes of its records.
    #[inline]
    pub(crate) fn causes(&mut self) -> Option<&mut Causes> {
        self.recorder.as_mut()?.causes()
    }

    /// Gives the recorder a record.
    pub(crate) fn write(&mut self, node: NodeId, kind: Kind, text: String, payload: Payload) {
        if let Some(recorder) = &mut self.recorder {
            let node = recorder.name_of(node);
            let mut record = Record { at_ns: self.now, node, kind, text, payload, causes: Vec::new() };
            if !self.secrets.is_empty() {
                self.secrets.mask(&mut record.text);
                record.payload.mask(&self.secrets);
            }
            recorder.write(self.current.task.cast(), record);
        }
    }
}
