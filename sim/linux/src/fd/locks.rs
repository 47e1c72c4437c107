//! The advisory file locks of a node, and the rules by which they conflict.
//!
//! The locks of flock(2) and the `F_OFD_` locks of fcntl(2) belong to an open file description. POSIX record locks
//! belong to a process, which loses them when it closes any descriptor of their file.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;
use std::task::Waker;

use seedbed_core::base::wait_queue::{ANY, WaitQueue};

use super::stream::announce;
use crate::abi::types::Flock;

/// The range of a lock on a whole file, however long that becomes.
pub(crate) const WHOLE: Range<u64> = 0..u64::MAX;

/// The call that has made a lock. Locks of different families do not conflict.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Family {
    Flock,
    Fcntl,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Shared,
    Exclusive,
}

#[derive(Clone)]
pub(crate) struct Lock {
    owner: u64,
    process: i32,
    inode: u64,
    family: Family,
    range: Range<u64>,
    mode: Mode,
}

impl Lock {
    /// The lock as `F_GETLK` reports it. A length of 0 means that it extends to the end of the file.
    pub(crate) fn describe(&self) -> Flock {
        let Range { start, end } = self.range;
        let kind = if self.mode == Mode::Exclusive { libc::F_WRLCK } else { libc::F_RDLCK };
        let len = if end == WHOLE.end { 0 } else { end - start };
        Flock { kind: kind as i16, start: start as i64, len: len as i64, process: self.process, ..Flock::default() }
    }

    /// Whether no lock of the running node prevents this one.
    pub(crate) fn is_available(&self) -> bool {
        LOCKS.with(|locks| !locks.held.borrow().iter().any(|held| held.conflicts_with(self)))
    }

    /// The process whose POSIX record lock prevents this one, if this is such a lock too.
    pub(crate) fn blocking_process(&self) -> Option<i32> {
        let holder =
            LOCKS.with(|locks| Some(locks.held.borrow().iter().find(|held| held.conflicts_with(self))?.process));
        holder.filter(|holder| *holder > 0 && self.process > 0)
    }

    fn conflicts_with(&self, other: &Lock) -> bool {
        let overlaps = self.range.start < other.range.end && other.range.start < self.range.end;
        (self.inode, self.family) == (other.inode, other.family)
            && self.owner != other.owner
            && overlaps
            && (self.mode == Mode::Exclusive || other.mode == Mode::Exclusive)
    }
}

/// The locks of a node.
#[derive(Default)]
struct Locks {
    held: RefCell<Vec<Lock>>,
    /// The number of owners that have been created, from which each gets its id.
    owners: Cell<u64>,
    released: WaitQueue,
}

seedbed_core::node_local! {
    static LOCKS: Rc<Locks> = Rc::default();
}

/// Checks the locks of the running node.
pub(crate) fn assert_invariants() {
    for lock in LOCKS.with(Rc::clone).held.borrow().iter() {
        assert!(lock.is_available(), "two owners hold conflicting locks on inode {}", lock.inode);
    }
}

/// A holder of locks on one file: an open file description, or a process. Dropping it releases its locks.
pub(crate) struct Owner {
    locks: Rc<Locks>,
    number: u64,
    /// The process id that `F_GETLK` reports. As on Linux, it is -1 for an open file description.
    process: i32,
    pub inode: u64,
}

impl Owner {
    pub(crate) fn open_file(inode: u64) -> Owner {
        Owner::process(-1, inode)
    }

    fn process(process: i32, inode: u64) -> Owner {
        let locks = LOCKS.with(Rc::clone);
        let number = locks.owners.get();
        locks.owners.set(number + 1);
        Owner { locks, number, process, inode }
    }

    /// Describes a lock that this owner wants, without taking it.
    pub(crate) fn request(&self, family: Family, range: Range<u64>, mode: Mode) -> Lock {
        Lock { owner: self.number, process: self.process, inode: self.inode, family, range, mode }
    }

    /// A lock of another owner that prevents the wanted one.
    pub(crate) fn conflict(&self, wanted: &Lock) -> Option<Lock> {
        self.locks.held.borrow().iter().find(|held| held.conflicts_with(wanted)).cloned()
    }

    /// Registers a waker for the next release of any lock of the node.
    pub(crate) fn wake_on_release(&self, waker: &Waker) {
        self.locks.released.sleep(ANY, waker);
    }

    /// Takes a lock, which must not conflict with that of another owner. It replaces this owner's locks in the same
    /// range.
    pub(crate) fn acquire(&self, wanted: Lock) {
        assert!(self.conflict(&wanted).is_none(), "two owners would hold conflicting locks");
        self.release(wanted.family, &wanted.range);
        self.locks.held.borrow_mut().push(wanted);
    }

    /// Unlocks a range. The bytes before and after it stay locked.
    pub(crate) fn release(&self, family: Family, range: &Range<u64>) {
        let mut held = self.locks.held.borrow_mut();
        let own: Vec<Lock> = held.extract_if(.., |lock| (lock.owner, lock.family) == (self.number, family)).collect();
        for lock in &own {
            let Range { start, end } = lock.range;
            let before = start..end.min(range.start);
            let after = start.max(range.end)..end;
            for part in [before, after] {
                if !part.is_empty() {
                    held.push(Lock { range: part, ..lock.clone() });
                }
            }
        }
        if !own.is_empty() {
            announce(&self.locks.released, ANY);
        }
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.release(Family::Flock, &WHOLE);
        self.release(Family::Fcntl, &WHOLE);
    }
}

/// The POSIX record locks of a process, with one owner for each file.
#[derive(Default)]
pub(crate) struct RecordLocks(RefCell<Vec<Rc<Owner>>>);

impl RecordLocks {
    pub(crate) fn owner(&self, process: i32, inode: u64) -> Rc<Owner> {
        let mut owners = self.0.borrow_mut();
        if let Some(known) = owners.iter().find(|owner| owner.inode == inode) {
            return known.clone();
        }
        let owner = Rc::new(Owner::process(process, inode));
        owners.push(owner.clone());
        owner
    }

    pub(crate) fn release_file(&self, inode: u64) {
        self.0.borrow_mut().retain(|owner| owner.inode != inode);
    }

    pub(crate) fn release_all(&self) {
        self.0.take();
    }
}
