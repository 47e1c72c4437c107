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
    /// Present with `TFD_TIMER_CANCEL_ON_SET`.
    steps: RefCell<Option<Rc<StepWatcher>>>,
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
        TimerFd { timer: Timer::new(move || announce(&readers, IN)), clock, queue, steps: RefCell::default() }
    }

    /// As [`Timer::set`]. It ends the effect of [`TimerFd::cancel_on_step`].
    pub(crate) fn set(&self, first: Option<Deadline>, period: Duration) {
        self.steps.take();
        self.timer.set(first, period);
    }

    /// Lets a read fail with `ECANCELED` after each step of the wall clock.
    pub(crate) fn cancel_on_step(&self) {
        let watcher = Rc::new(StepWatcher { has_stepped: Cell::new(false), queue: self.queue.clone() });
        let changes = world::with(|world| world.node(world.kernel.here()).clock_changes.clone());
        changes.watch(Rc::<StepWatcher>::downgrade(&watcher));
        self.steps.replace(Some(watcher));
    }
}

impl Pollable for TimerFd {
    fn events(&self) -> Events {
        let has_stepped = self.steps.borrow().as_ref().is_some_and(|steps| steps.has_stepped.get());
        when(has_stepped || self.timer.expirations.any(), IN)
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
        require(limit >= 8, EINVAL)?;
        require(!self.steps.borrow().as_ref().is_some_and(|steps| steps.has_stepped.take()), ECANCELED)?;
        require(self.timer.expirations.any(), EAGAIN)?;
        into.extend(self.timer.expirations.take().to_ne_bytes());
        Ok(())
    }
}
