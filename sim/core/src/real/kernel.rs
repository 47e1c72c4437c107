//! Tasks, timers and clocks. Tokio does the scheduling, and this file adds the promises of the simulator's API that
//! tokio does not make:
//!
//! - Time stands still during a poll, so a check and the action that follows it see the same time.
//! - An aborted task is dropped before its aborter runs again.
//! - A task yields only where it would in the simulator, and never because tokio's budget has run out.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::panic::Location;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, SystemTime};

use tokio::sync::Notify;
use tokio::task::{AbortHandle, coop};

use super::world;
use crate::base::NodeId;

/// The longest sleep of the timer task, in nanoseconds. Tokio's clock stops while the machine is suspended, but ours
/// does not.
const LONGEST_SLEEP: u64 = 1_000_000_000;

pub(crate) type TaskId = u64;
/// The deadline of a timer, and a number that tells equal deadlines apart.
pub(crate) type TimerId = (u64, u64);

type BoxFuture = Pin<Box<dyn Future<Output = ()>>>;
/// The future of a task, which tokio's task shares with the kernel so that an abort can drop it.
type SharedFuture = Rc<RefCell<Option<BoxFuture>>>;

/// The running node.
pub(crate) struct Current {
    /// Always true: a real node runs no code after it has crashed.
    pub alive: bool,
    /// Tells the replies to this boot's calls from those to earlier boots.
    pub incarnation: u32,
}

pub(crate) struct Kernel {
    pub current: Current,
    this: NodeId,
    last_id: u64,
    /// What the two clocks have shown in the current poll, if they have been read.
    monotonic_ns: Option<u64>,
    wall_ns: Option<i64>,
    timers: BTreeMap<TimerId, Waker>,
    /// The time until which the timer task sleeps, and the signal that wakes it earlier.
    alarm_ns: u64,
    earlier_alarm: Rc<Notify>,
    tasks: BTreeMap<TaskId, (SharedFuture, AbortHandle)>,
    aborted: Vec<SharedFuture>,
}

impl Kernel {
    pub(super) fn new(this: NodeId, boot_id: u64) -> Kernel {
        Kernel {
            current: Current { alive: true, incarnation: boot_id as u32 },
            this,
            last_id: 0,
            monotonic_ns: None,
            wall_ns: None,
            timers: BTreeMap::new(),
            alarm_ns: u64::MAX,
            earlier_alarm: Rc::default(),
            tasks: BTreeMap::new(),
            aborted: Vec::new(),
        }
    }

    pub(crate) fn here(&self) -> NodeId {
        self.this
    }

    pub(crate) fn clock_now(&mut self) -> u64 {
        *self.monotonic_ns.get_or_insert_with(platform::clock::since_power_on_ns)
    }

    pub(super) fn wall_clock(&mut self) -> i64 {
        *self.wall_ns.get_or_insert_with(|| SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as i64)
    }

    /// The simulator defers this drop, but tokio's wakers run no code of the node.
    pub(crate) fn discard(&self, _: Option<Waker>) {}

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(crate) fn add_timer(&mut self, deadline_ns: u64, waker: &Waker) -> TimerId {
        let timer = (deadline_ns, self.next_id());
        self.timers.insert(timer, waker.clone());
        if deadline_ns < self.alarm_ns {
            self.alarm_ns = deadline_ns;
            self.earlier_alarm.notify_one();
        }
        timer
    }

    pub(crate) fn is_timer_pending(&self, timer: TimerId) -> bool {
        self.timers.contains_key(&timer)
    }

    pub(crate) fn rearm_timer(&mut self, timer: TimerId, waker: &Waker) {
        self.timers.insert(timer, waker.clone());
    }

    pub(crate) fn cancel_timer(&mut self, timer: TimerId, _deadline_ns: u64) {
        self.timers.remove(&timer);
    }

    /// Wakes the tasks whose timers are due, and returns the time until the next one is.
    fn fire_due_timers(&mut self) -> Duration {
        let now = platform::clock::since_power_on_ns();
        while let Some(due) = self.timers.first_entry().filter(|timer| timer.key().0 <= now) {
            due.remove().wake();
        }
        let next = self.timers.keys().next().map_or(u64::MAX, |(deadline_ns, _)| *deadline_ns);
        self.alarm_ns = next.min(now + LONGEST_SLEEP);
        Duration::from_nanos(self.alarm_ns - now)
    }

    pub(crate) fn spawn(&mut self, future: BoxFuture, _: &Location<'_>) -> Option<TaskId> {
        let id = self.next_id();
        let future = Rc::new(RefCell::new(Some(future)));
        let polled = future.clone();
        let task = tokio::task::spawn_local(coop::unconstrained(poll_fn(move |cx| poll_task(id, &polled, cx))));
        self.tasks.insert(id, (future, task.abort_handle()));
        Some(id)
    }

    pub(crate) fn has_task(&self, task: TaskId) -> bool {
        self.tasks.contains_key(&task)
    }

    pub(crate) fn abort(&mut self, task: TaskId) {
        if let Some((future, task)) = self.tasks.remove(&task) {
            task.abort();
            self.aborted.push(future);
        }
    }
}

fn poll_task(id: TaskId, future: &SharedFuture, cx: &mut Context<'_>) -> Poll<()> {
    world::with(|world| {
        world.kernel.monotonic_ns = None;
        world.kernel.wall_ns = None;
    });
    let poll = future.borrow_mut().as_mut().map_or(Poll::Ready(()), |future| future.as_mut().poll(cx));
    if poll.is_ready() {
        drop(world::with(|world| world.kernel.tasks.remove(&id)));
    }
    while let Some(aborted) = world::with(|world| world.kernel.aborted.pop()) {
        drop(aborted.take());
    }
    poll
}

/// Fires the timers of all tasks, forever.
pub(super) async fn fire_timers<Never>() -> Never {
    let earlier_alarm = world::with(|world| world.kernel.earlier_alarm.clone());
    loop {
        let idle = world::with(|world| world.kernel.fire_due_timers());
        _ = tokio::time::timeout(idle, earlier_alarm.notified()).await;
    }
}
