//! The threads of a node that wait for futexes, which are behind all locks, condition variables and channels.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;
use std::task::Waker;

use libc::{FUTEX_OWNER_DIED, FUTEX_TID_MASK, FUTEX_WAITERS};
use loader::SpaceId;

use super::{Process, ProcessTable, Thread};
use crate::abi::{Ptr, Result, Sysno};

/// The most entries of a robust list that are followed, as on Linux, since a damaged list may be circular.
const ROBUST_LIST_LIMIT: usize = 2048;

/// The signals with which another program could wake a process.
const SENT_FROM_OUTSIDE: [i32; 5] = [libc::SIGTERM, libc::SIGINT, libc::SIGHUP, libc::SIGUSR1, libc::SIGUSR2];

/// The bitset of a wait or a wake that specifies none: `FUTEX_BITSET_MATCH_ANY`.
pub(crate) const ANY_BITS: u32 = u32::MAX;

/// Identifies a futex, like Linux's `futex_key`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Key {
    Private(SpaceId, usize),
    /// A word of a shared mapping, which other programs may have too.
    File {
        inode: u64,
        offset: u64,
    },
}

/// A thread that waits. It is woken by being taken off the list.
pub(crate) struct Waiter {
    pub key: Key,
    /// Only a wake that has one of these bits concerns it.
    pub bits: u32,
    pub process: i32,
    pub thread: i32,
    pub has_timeout: bool,
    /// Whether its timeout has been [brought forward](Waiters::expire).
    pub has_expired: bool,
    pub waker: Waker,
}

/// The waiters of a node, oldest first.
#[derive(Default)]
pub(crate) struct Waiters(RefCell<Vec<Waiter>>);

seedbed_core::node_local! {
    static WAITERS: Rc<Waiters> = Rc::default();
}

impl Waiters {
    pub(super) fn of_node() -> Rc<Waiters> {
        WAITERS.with(Rc::clone)
    }

    pub(super) fn assert_invariants(&self, table: &ProcessTable) {
        let mut seen = BTreeSet::new();
        for &Waiter { process, thread: id, .. } in self.0.borrow().iter() {
            let thread = table.get(process).and_then(|process| process.thread(id));
            let is_in_call = thread.is_ok_and(|thread| thread.call.number.get() == Some(Sysno::futex));
            assert!(is_in_call, "thread {id} is listed as a waiter, but is not in futex(2)");
            assert!(seen.insert(id), "thread {id} is listed as a waiter twice");
        }
    }

    pub(crate) fn add(&self, waiter: Waiter) {
        self.0.borrow_mut().push(waiter);
    }

    pub(crate) fn is_waiting(&self, thread: &Thread) -> bool {
        self.0.borrow().iter().any(|waiter| waiter.thread == thread.id)
    }

    /// The address of the private futex for which a thread waits without a timeout, if it does.
    pub(crate) fn awaited_by(&self, thread: &Thread) -> Option<usize> {
        let waiters = self.0.borrow();
        let waiter = waiters.iter().find(|waiter| waiter.thread == thread.id && !waiter.has_timeout)?;
        match waiter.key {
            Key::Private(_, address) => Some(address),
            Key::File { .. } => None,
        }
    }

    pub(crate) fn has_waiter_for(&self, key: Key) -> bool {
        self.0.borrow().iter().any(|waiter| waiter.key == key)
    }

    pub(crate) fn remove(&self, thread: &Thread) {
        self.0.borrow_mut().retain(|waiter| waiter.thread != thread.id);
    }

    pub(super) fn remove_process(&self, process: i32) {
        self.0.borrow_mut().retain(|waiter| waiter.process != process);
    }

    /// Wakes up to `most` of the waiters for a futex, and returns their number.
    pub(crate) fn wake(&self, key: Key, most: u32, bits: u32) -> usize {
        let mut waiters = self.0.borrow_mut();
        let mut count = 0;
        for waiter in waiters.extract_if(.., |waiter| waiter.key == key && waiter.bits & bits != 0).take(most as usize)
        {
            waiter.waker.wake();
            count += 1;
        }
        count
    }

    /// Lets the timeouts of a process's waits for the futexes at these addresses expire now.
    pub(crate) fn expire(&self, process: i32, addresses: &Range<usize>) {
        for waiter in self.0.borrow_mut().iter_mut().filter(|it| it.process == process && it.has_timeout) {
            if matches!(waiter.key, Key::Private(_, address) if addresses.contains(&address)) {
                waiter.has_expired = true;
                waiter.waker.wake_by_ref();
            }
        }
    }

    pub(crate) fn has_expired(&self, thread: &Thread) -> bool {
        self.0.borrow().iter().any(|waiter| waiter.has_expired && waiter.thread == thread.id)
    }

    /// Lets up to `most` of the waiters for a futex wait for another one, and returns their number.
    pub(crate) fn requeue(&self, from: Key, to: Key, most: u32) -> usize {
        let mut count = 0;
        for waiter in self.0.borrow_mut().iter_mut().filter(|waiter| waiter.key == from).take(most as usize) {
            waiter.key = to;
            count += 1;
        }
        count
    }
}

impl Process {
    /// The number of its threads that wait for another of them, without a timeout.
    pub(crate) fn blocked_threads(&self) -> usize {
        let is_stuck = |waiter: &&Waiter| {
            waiter.process == self.id && !waiter.has_timeout && matches!(waiter.key, Key::Private(..))
        };
        self.futexes.0.borrow().iter().filter(is_stuck).count()
    }

    /// Whether nothing can ever wake any of its threads.
    pub(crate) fn is_deadlocked(&self) -> bool {
        if self.blocked_threads() != self.thread_count() {
            return false;
        }

        // A relative could signal it, or kill it.
        let has_relatives = self.tree.process_count() != 1 || !self.is_main();
        let handles_outside_signal = SENT_FROM_OUTSIDE.iter().any(|signal| self.signals.is_handled(*signal));
        if has_relatives || handles_outside_signal || self.timers.any_is_running() {
            return false;
        }
        // A thread that a signal has woken stays on the list until it runs.
        !self.threads().iter().any(|thread| thread.has_signal())
    }
}

impl Thread {
    #[inline]
    pub(crate) fn private_futex(&self, word: Ptr<u32>) -> Key {
        Key::Private(self.memory.space(), word.address)
    }

    /// The futex at an address, for a call without `FUTEX_PRIVATE_FLAG`.
    pub(crate) fn shared_futex(&self, word: Ptr<u32>) -> Key {
        match self.process.memory().mappings.shared_place(word.address) {
            Some((inode, offset)) => Key::File { inode, offset },
            None => self.private_futex(word),
        }
    }

    /// Marks the robust mutexes that the thread holds as abandoned, and wakes a waiter for each: see
    /// get_robust_list(2). A damaged list ends the walk.
    pub(crate) fn release_robust_futexes(&self) -> Result<()> {
        let head = self.robust_list.take();
        if head.is_null() {
            return Ok(());
        }
        // This follows Linux's `exit_robust_list`. `offset` leads from an entry to its futex word, and `pending` is the
        // entry that the thread was just locking or unlocking, which may or may not be on the list.
        let [first, offset, pending] = self.read(head)?;
        // The lowest bit of a link marks a mutex with priority inheritance.
        let word_of = |entry: usize| Ptr::new((entry & !1).wrapping_add(offset));
        let mut entry = first;
        for _ in 0..ROBUST_LIST_LIMIT {
            if entry & !1 == head.address {
                break;
            }
            // The link is read before the mutex is released, but an error counts only afterwards.
            let next = self.read(Ptr::new(entry & !1));
            if entry != pending {
                self.abandon(word_of(entry))?;
            }
            entry = next?;
        }
        if pending == 0 { Ok(()) } else { self.abandon(word_of(pending)) }
    }

    /// If this thread holds the robust mutex with this futex word, sets `FUTEX_OWNER_DIED` and wakes one waiter.
    fn abandon(&self, word: Ptr<u32>) -> Result<()> {
        let value = self.read(word)?;
        if value & FUTEX_TID_MASK == self.id as u32 {
            self.write(word, (value & FUTEX_WAITERS) | FUTEX_OWNER_DIED)?;
            self.process.futexes.wake(self.shared_futex(word), 1, ANY_BITS);
        }
        Ok(())
    }
}
