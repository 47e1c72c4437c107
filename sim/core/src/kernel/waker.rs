//! Wakers without allocation: a waker *is* the id of its task.
//!
//! The token of a waker holds the slot and the generation of the task, and the number of the run. A waker that outlives
//! its task, its run or its thread finds no such task, and its wake is ignored.

use std::task::Waker;

use platform::waker::VTable;

use super::Kernel;
use super::tasks::{DeferredDrop, TaskId};
use crate::base::slab::Id;

/// The width of the slot, and of the generation.
const BITS: u32 = 24;
const MASK: u64 = (1 << BITS) - 1;

/// The encoding of one run's wakers.
#[derive(Clone, Copy)]
pub struct Wakers {
    /// Comes from the owner of the kernel, since a wake must find the kernel.
    pub vtable: &'static VTable,
    /// Distinguishes this run's wakers from those of other runs.
    pub run: u16,
}

impl Wakers {
    /// The token of a task's waker.
    #[inline]
    pub(crate) fn pack(self, task: TaskId) -> usize {
        assert!(u64::from(task.slot()) <= MASK);
        let bits = u64::from(task.slot()) | u64::from(task.generation()) << BITS | u64::from(self.run) << (2 * BITS);
        bits as usize
    }

    /// The task of a token, if the task belongs to this run.
    #[inline]
    pub(crate) fn unpack(self, token: usize) -> Option<TaskId> {
        let bits = token as u64;
        (bits >> (2 * BITS) == u64::from(self.run))
            .then_some(TaskId::new((bits & MASK) as u32, (bits >> BITS & MASK) as u32))
    }

    #[inline]
    fn task_of(self, waker: &Waker) -> Option<TaskId> {
        self.unpack(self.vtable.token_of(waker)?)
    }

    /// Keeps a borrowed waker.
    #[inline]
    pub(super) fn waiter(self, waker: &Waker) -> Waiter {
        self.task_of(waker).map_or_else(|| self.adopt(waker.clone()), Waiter::Task)
    }

    #[inline]
    fn adopt(self, waker: Waker) -> Waiter {
        let Some(task) = self.task_of(&waker) else { return Waiter::Foreign(Box::new(waker)) };
        // Saves an indirect call of a destructor that does nothing.
        std::mem::forget(waker);
        Waiter::Task(task)
    }
}

/// A stored waker.
pub(crate) enum Waiter {
    /// The kernel wakes this task by itself.
    Task(TaskId),
    /// The waker of a combinator, for example. Its functions are code under test. The box keeps a waiter in two
    /// registers.
    Foreign(Box<Waker>),
    /// No waker: the timer is a device's, and the owner of the kernel gets this token.
    Alarm(Id<()>),
}

impl Kernel {
    /// Whether the task of a waker exists, is not running, and has not been woken.
    pub fn is_asleep(&self, waker: &Waker) -> bool {
        let task = self.wakers.task_of(waker).and_then(|id| self.tasks.get(id));
        task.is_some_and(|task| task.future.is_some() && !task.scheduled)
    }

    /// Whether a timer is set for the task of a waker. It takes time in proportion to the number of timers.
    pub fn has_timer(&self, waker: &Waker) -> bool {
        let task = self.wakers.task_of(waker);
        self.timers.iter().any(|(_, waiter)| matches!(waiter, Waiter::Task(id) if Some(*id) == task))
    }

    /// Wakes the task of a waker. Returns a foreign waker, which the caller must wake with the kernel released.
    #[inline]
    pub(crate) fn wake_waker(&mut self, waker: Waker) -> Option<Waker> {
        self.wake_waiter(self.wakers.adopt(waker))
    }

    /// As [`Kernel::wake_waker`], for several wakers in order.
    pub(crate) fn wake_all(&mut self, wakers: Vec<Waker>) -> Vec<Waker> {
        let mut foreign = Vec::new();
        for waker in wakers {
            foreign.extend(self.wake_waker(waker));
        }
        foreign
    }

    /// Wakes the task of a waker. The wake of a foreign waker is deferred.
    #[inline]
    pub(crate) fn wake_or_defer(&mut self, waker: Waker) {
        if let Some(foreign) = self.wake_waker(waker) {
            self.deferred_drops.push(DeferredDrop::Wake(foreign));
        }
    }

    #[inline(always)]
    pub(super) fn wake_waiter(&mut self, waiter: Waiter) -> Option<Waker> {
        match waiter {
            Waiter::Task(id) => self.wake(id),
            Waiter::Foreign(waker) => return Some(*waker),
            Waiter::Alarm(_) => {}
        }
        None
    }

    /// Drops a waker. The drop of a foreign waker is deferred.
    #[inline]
    pub(crate) fn discard(&mut self, waker: Option<Waker>) {
        if let Some(waker) = waker {
            self.discard_waiter(self.wakers.adopt(waker));
        }
    }

    #[inline]
    pub(super) fn discard_waiter(&mut self, waiter: Waiter) {
        if let Waiter::Foreign(waker) = waiter {
            self.deferred_drops.push(DeferredDrop::Waker(*waker));
        }
    }
}
