//! timerfd_create(2): a timer whose expirations are read from a descriptor.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::task::Waker;
use std::time::Duration;

use seedbed_core::base::wait_queue::{Events, IN, WaitQueue, Watcher};
use seedbed_core::world;

use super::stream::{CallingThread, Pollable, Stream, StreamKind, announce, when};
use crate::abi::errno::*;
use crate::abi::{Result, require};
use crate::time::{Clock, Deadline, Timer};

pub(crate) struct TimerFd {
    pub timer: Timer,
    pub clock: Clock,
    queue: Rc<WaitQueue>,
    /// Present while the timer is set with `TFD_TIMER_CANCEL_ON_SET`.
    step_watcher: RefCell<Option<Rc<StepWatcher>>>,
}

/// Notices that a fault has set the wall clock.
struct StepWatcher {
    has_stepped: Cell<bool>,
    queue: Rc<WaitQueue>,
}

impl Watcher for StepWatcher {
    fn notify(self: Rc<Self>, _: Events, wake: &mut dyn FnMut(Waker)) {
        self.has_stepped.set(true);
        self.queue.wake(IN, wake);
    }
}

impl TimerFd {
    pub(crate) fn new(clock: Clock) -> TimerFd {
        let queue = Rc::<WaitQueue>::default();
        let readers = queue.clone();
        TimerFd { timer: Timer::new(move || announce(&readers, IN)), clock, queue, step_watcher: RefCell::default() }
    }

    /// As [`Timer::set`]. It ends the effect of [`TimerFd::cancel_on_step`].
    pub(crate) fn set(&self, first: Option<Deadline>, period: Duration) {
        self.step_watcher.take();
        self.timer.set(first, period);
    }

    /// Lets a read fail with `ECANCELED` after each step of the wall clock.
    pub(crate) fn cancel_on_step(&self) {
        let watcher = Rc::new(StepWatcher { has_stepped: Cell::new(false), queue: self.queue.clone() });
        let changes = world::with(|world| world.node(world.kernel.here()).clock_changes.clone());
        changes.watch(Rc::<StepWatcher>::downgrade(&watcher));
        self.step_watcher.replace(Some(watcher));
    }

    fn has_stepped(&self) -> bool {
        self.step_watcher.borrow().as_ref().is_some_and(|watcher| watcher.has_stepped.get())
    }
}

impl Pollable for TimerFd {
    fn events(&self) -> Events {
        when(self.has_stepped() || self.timer.expirations.any(), IN)
    }

    /// An expiration is announced only when the task of the timer has run.
    fn announced_events(&self) -> Events {
        when(self.has_stepped() || self.timer.has_fired(), IN)
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }
}

impl Stream for TimerFd {
    fn kind(&self) -> StreamKind {
        StreamKind::Anonymous("[timerfd]")
    }

    fn read(&self, _: &dyn CallingThread, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        require(limit >= size_of::<u64>(), EINVAL)?;
        // A step of the clock is reported by one read only.
        if let Some(watcher) = &*self.step_watcher.borrow()
            && watcher.has_stepped.get()
        {
            watcher.has_stepped.set(false);
            return Err(ECANCELED);
        }
        require(self.timer.expirations.any(), EAGAIN)?;
        into.extend(self.timer.expirations.take().to_ne_bytes());
        Ok(())
    }
}
