//! The loop that performs the kernel's steps.

use std::mem::ManuallyDrop;
use std::task::{Context, Waker};
use std::time::Duration;

use super::profile::{self, Consumer};
use super::progress::{self, Work};
use super::{World, context, exposed, interception, panics, waker, with};
use crate::base::{Failure, FailureKind, NodeId};
use crate::devices::net::MessageId;
use crate::kernel::{BoxFuture, Current, DeferredDrop, Step, Stop, TaskId};
use crate::trace::record::Kind;

/// The steps that need the world released.
enum Next {
    Poll(BoxFuture, ManuallyDrop<Waker>),
    Wake(Waker),
    /// The delivery of a message that a trigger may wait for.
    Deliver(MessageId),
    DropDeferred,
    Stop(Stop),
}

/// Runs the world until the clock would reach `horizon` nanoseconds. Only earlier events happen, so a fault scheduled
/// at the horizon precedes everything else at that nanosecond.
pub fn run_to(horizon: u64) -> Stop {
    // The driver may have started a process.
    #[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
    platform::counter::trap_again();
    with(|world| world.kernel.horizon = horizon);
    loop {
        // One `catch_unwind` around the whole loop instead of one around each poll: a panic is rare, a poll is not.
        match panics::catch(drive) {
            Ok(stop) => {
                with(|world| {
                    world.kernel.current = Current::HOST;
                    world.std_clock.set(world.kernel.now);
                });
                return stop;
            }
            Err(panic) => {
                progress::switch_to(Work::Simulator);
                panics::in_task(&panic);
                drop_deferred();
            }
        }
    }
}

fn drive() -> Stop {
    let records_states = with(|world| world.kernel.shows(Kind::State));
    let mut polled = None;
    loop {
        match with(|world| world.next(polled.take())) {
            Next::Poll(mut future, waker) => {
                progress::switch_to(Work::UnderTest);
                let done = future.as_mut().poll(&mut Context::from_waker(&waker)).is_ready();
                polled = Some((future, done));
                if records_states {
                    exposed::record_changes();
                }
            }
            Next::Wake(waker) => waker.wake(),
            Next::Deliver(message) => {
                if let Some(waker) = interception::deliver(message) {
                    waker.wake();
                }
            }
            Next::DropDeferred => drop_deferred(),
            Next::Stop(stop) => return stop,
        }
    }
}

/// Performs all deferred drops, each in the context of its owner. Destructors may add more.
pub fn drop_deferred() {
    let before = with(|world| world.kernel.current);
    let interrupted = progress::switch_to(Work::UnderTest);
    let mut batch = Vec::new();
    loop {
        with(|world| std::mem::swap(&mut batch, &mut world.kernel.deferred_drops));
        if batch.is_empty() {
            break;
        }
        for deferred in batch.drain(..) {
            let owner = match deferred {
                DeferredDrop::Future(owner, _) | DeferredDrop::Local(owner, _) => owner,
                DeferredDrop::Waker(_) | DeferredDrop::Wake(_) => before,
            };
            with(|world| world.kernel.current = owner);
            let dropped = panics::catch(|| match deferred {
                DeferredDrop::Future(_, future) => drop(future),
                DeferredDrop::Local(_, value) => drop(value),
                DeferredDrop::Waker(waker) => drop(waker),
                DeferredDrop::Wake(waker) => waker.wake(),
            });
            if let Err(panic) = dropped {
                panics::in_destructor(owner, &panic);
            }
        }
    }
    progress::switch_to(interrupted);
    with(|world| {
        // The panic of a destructor may have killed the node whose poll is in progress.
        let is_up = world.kernel.live_incarnation(before.node) == Some(before.incarnation);
        world.kernel.current = Current { alive: before.alive && is_up, ..before };
    });
}

impl World {
    /// Ends the last poll, and performs steps until one needs the world released.
    #[inline(always)]
    fn next(&mut self, polled: Option<(BoxFuture, bool)>) -> Next {
        if let Some((future, done)) = polled {
            self.end_work();
            self.kernel.polled(future, done);
        }
        loop {
            let step = self.kernel.next();
            self.end_work();
            match step {
                Step::Poll { future, spins } => {
                    profile::set_time(self.kernel.now);
                    self.faults.has_observed = false;
                    if self.kernel.digest.events() >= self.window.ends {
                        self.next_window();
                    }
                    self.std_clock.set(self.kernel.now);
                    let waker = if spins { waker::of_spinning(&self.kernel) } else { waker::of_current(&self.kernel) };
                    return Next::Poll(future, waker);
                }
                Step::Deliver(message) if self.interception.is_some() => return Next::Deliver(message.cast()),
                Step::Deliver(message) => {
                    if let Some(waker) = self.deliver(message.cast()) {
                        return Next::Wake(waker);
                    }
                }
                Step::Alarm(token) => self.alarm(token),
                Step::Stalled => self.effects.stalled += 1,
                Step::Livelock(node, task) => self.livelock(node, task),
                Step::Wake(waker) => return Next::Wake(waker),
                Step::DropDeferred => return Next::DropDeferred,
                Step::Stop(stop) => return Next::Stop(stop),
            }
        }
    }

    /// Notes that a poll, or the simulator's work since then, has ended.
    #[inline(always)]
    fn end_work(&self) {
        if progress::step() {
            self.sample_work();
        }
        progress::switch_to(Work::Simulator);
    }

    /// Charges the time of the latest ticks to the simulator or to the running node, whichever has been working.
    #[cold]
    pub fn sample_work(&self) {
        self.sample(match progress::work() {
            Work::UnderTest | Work::Program => Consumer::Node(self.name_of(self.kernel.current.node)),
            Work::Trap(call) => Consumer::Simulator { call: call.map(str::to_owned) },
            Work::Simulator => Consumer::Simulator { call: None },
        });
    }

    #[cold]
    fn livelock(&mut self, node: NodeId, task: TaskId) {
        let task = self.kernel.describe_task(task).unwrap_or_else(|| "a task that has ended".to_owned());
        let name = self.nodes[node.index()].name.clone();
        let polls = self.kernel.livelock_polls;
        let awaiting = context(|context| context.awaiting.take());
        let awaiting = awaiting.map_or(String::new(), |place| format!(", which awaits something at {place}"));
        self.record(node, Kind::Failure, |_| "livelock".into());
        self.fail(Failure::new(
            FailureKind::Livelock { name: self.nodes[node.index()].role.to_string() },
            self.kernel.now,
            format!("{name} was polled {polls} times without once being idle; last by {task}{awaiting}"),
        ));
    }
}

/// The clock behind std's `Instant` and `SystemTime`, which madsim keeps.
pub(super) struct StdClock {
    handle: madsim::time::TimeHandle,
    /// The true time that it has followed, in nanoseconds. A busy wait may have advanced it further.
    shown: u64,
}

impl StdClock {
    pub(super) fn new() -> StdClock {
        StdClock { handle: madsim::time::TimeHandle::current(), shown: 0 }
    }

    /// Follows true time, before any code runs that could read the clock.
    #[inline]
    fn set(&mut self, now: u64) {
        if self.shown < now {
            self.handle.advance(Duration::from_nanos(now - self.shown));
            self.shown = now;
        }
    }
}
