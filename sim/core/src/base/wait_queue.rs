//! Readiness: the events of an object such as a socket, and the queue of those who wait for them.

use std::cell::RefCell;
use std::rc::{Rc, Weak};
use std::task::Waker;

/// A set of the events below, which have the values of epoll(7).
pub type Events = u32;

/// The object can be read.
pub const IN: Events = 0x1;
/// The object can be written.
pub const OUT: Events = 0x4;
/// The object has an error to report.
pub const ERR: Events = 0x8;
/// Both directions are closed.
pub const HUP: Events = 0x10;
/// The peer has closed its direction.
pub const RDHUP: Events = 0x2000;
/// A change of state, which concerns every waiter.
pub const ANY: Events = Events::MAX;

/// A lasting entry of a [`WaitQueue`]: the interest of an epoll instance.
pub trait Watcher {
    /// Called at each [`WaitQueue::wake`], and so at each edge. It must not look at the object, which may be borrowed.
    fn notify(self: Rc<Self>, events: Events, wake: &mut dyn FnMut(Waker));
}

/// The tasks and the watchers that wait for the events of one object.
#[derive(Default)]
pub struct WaitQueue {
    sleepers: RefCell<Vec<(Events, Waker)>>,
    watchers: RefCell<Vec<Weak<dyn Watcher>>>,
}

impl WaitQueue {
    /// Registers a waker for the next of these events, or of `ERR` or `HUP`.
    pub fn sleep(&self, events: Events, waker: &Waker) {
        let mut sleepers = self.sleepers.borrow_mut();
        match sleepers.iter_mut().find(|(_, known)| known.will_wake(waker)) {
            Some((wanted, _)) => *wanted |= events,
            None => sleepers.push((events | ERR | HUP, waker.clone())),
        }
    }

    /// Removes a waker that no longer waits.
    pub fn forget(&self, waker: &Waker) {
        self.sleepers.borrow_mut().retain(|(_, known)| !known.will_wake(waker));
    }

    /// Registers a watcher until it is dropped.
    pub fn watch(&self, watcher: Weak<dyn Watcher>) {
        let mut watchers = self.watchers.borrow_mut();
        watchers.retain(|known| known.strong_count() > 0);
        watchers.push(watcher);
    }

    /// Whether it has a watcher.
    pub fn is_watched(&self) -> bool {
        self.watchers.borrow().iter().any(|watcher| watcher.strong_count() > 0)
    }

    /// Announces events. `wake` gets the wakers of the tasks that wait for them, in the order of registration.
    pub fn wake(&self, events: Events, wake: &mut dyn FnMut(Waker)) {
        // The newest comes first, as on Linux. That decides the order of an epoll instance's events.
        for watcher in self.watchers.borrow().iter().rev().filter_map(Weak::upgrade) {
            watcher.notify(events, wake);
        }
        let mut sleepers = self.sleepers.borrow_mut();
        sleepers.extract_if(.., |(wanted, _)| *wanted & events != 0).for_each(|(_, waker)| wake(waker));
    }
}
