//! The signals that are pending for a thread or for a process.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use libc::SI_TIMER;

use crate::abi::signal::{SIGRTMIN, SigInfo, SignalSet, set_of};

#[derive(Default)]
pub(super) struct Pending {
    /// The set of the signals that are in the queue.
    set: Cell<SignalSet>,
    /// Oldest first.
    queue: RefCell<VecDeque<SigInfo>>,
}

impl Pending {
    #[inline]
    pub(super) fn set(&self) -> SignalSet {
        self.set.get()
    }

    pub(super) fn len(&self) -> usize {
        self.queue.borrow().len()
    }

    /// Queues a signal. A standard signal is pending only once, and so is that of each timer.
    pub(super) fn add(&self, info: SigInfo) {
        let mut queue = self.queue.borrow_mut();
        let is_same_timer = |queued: &SigInfo| queued.timer_id() == info.timer_id();
        let is_pending = match info.code {
            SI_TIMER => queue.iter().any(is_same_timer),
            _ => info.signal < SIGRTMIN && self.set() & set_of(info.signal) != 0,
        };
        if !is_pending {
            queue.push_back(info);
            self.set.update(|set| set | set_of(info.signal));
        }
    }

    /// Takes the oldest instance of the lowest signal of a set. As on Linux, the signals of faults come first.
    pub(super) fn take(&self, among: SignalSet) -> Option<SigInfo> {
        let faults = [libc::SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGTRAP, libc::SIGFPE, libc::SIGSYS];
        let fault_set: SignalSet = faults.map(set_of).iter().sum();
        let mut candidates = self.set() & among;
        if candidates & fault_set != 0 {
            candidates &= fault_set;
        }
        if candidates == 0 {
            return None;
        }
        // Bit 0 of a set stands for signal 1.
        let signal = 1 + candidates.trailing_zeros() as i32;

        let mut queue = self.queue.borrow_mut();
        let index = queue.iter().position(|queued| queued.signal == signal).expect("the set follows the queue");
        let info = queue.remove(index);
        if queue.iter().all(|queued| queued.signal != signal) {
            self.set.update(|set| set & !set_of(signal));
        }
        info
    }

    pub(super) fn discard(&self, is_unwanted: &dyn Fn(&SigInfo) -> bool) {
        let mut queue = self.queue.borrow_mut();
        queue.retain(|queued| !is_unwanted(queued));
        self.set.set(queue.iter().fold(0, |set, queued| set | set_of(queued.signal)));
    }
}
