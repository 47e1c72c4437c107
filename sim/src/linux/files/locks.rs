//! Locks of files. Those of flock(2) and the `F_OFD_` locks of fcntl(2) belong to an open file description.
//!
//! POSIX record locks belong to a process, which loses them when it closes any descriptor of their file.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;

use crate::base::wait_queue::{ANY, WaitQueue};
use crate::linux::descriptors::{Object, OpenFile};
use crate::linux::errno::*;
use crate::linux::streams::announce;
use crate::linux::{Result, Thread, require};

const WHOLE: Range<u64> = 0..u64::MAX;

#[derive(Clone)]
struct Lock {
    owner: u64,
    process: i32,
    inode: u64,
    /// Locks of flock and of fcntl do not conflict.
    is_flock: bool,
    range: Range<u64>,
    is_exclusive: bool,
}

impl Lock {
    /// As a `struct flock`, with zeros for its padding.
    fn describe(&self) -> [u64; 4] {
        let Range { start, end } = self.range;
        let kind = if self.is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK };
        [kind as u64, start, if end == u64::MAX { 0 } else { end - start }, u64::from(self.process as u32)]
    }
}

/// The locks of a node.
#[derive(Default)]
struct Locks {
    held: RefCell<Vec<Lock>>,
    owners: Cell<u64>,
    released: WaitQueue,
}

crate::node_local! {
    static LOCKS: Rc<Locks> = Rc::default();
}

/// The locks of an open file or of a process on one file, which end with it.
pub(crate) struct Owner {
    locks: Rc<Locks>,
    number: u64,
    /// -1 for an open file.
    process: i32,
    inode: u64,
}

impl Owner {
    fn of(process: i32, inode: u64) -> Owner {
        let locks = LOCKS.with(Rc::clone);
        Owner { number: locks.owners.replace(locks.owners.get() + 1), locks, process, inode }
    }

    fn request(&self, is_flock: bool, range: Range<u64>, is_exclusive: bool) -> Lock {
        Lock { owner: self.number, process: self.process, inode: self.inode, is_flock, range, is_exclusive }
    }

    /// A lock that is in the way.
    fn conflict(&self, wanted: &Lock) -> Option<Lock> {
        let conflicts = |held: &&Lock| {
            (held.inode, held.is_flock) == (wanted.inode, wanted.is_flock)
                && held.owner != wanted.owner
                && held.range.start < wanted.range.end
                && wanted.range.start < held.range.end
                && (held.is_exclusive || wanted.is_exclusive)
        };
        self.locks.held.borrow().iter().find(conflicts).cloned()
    }

    /// Unlocks a range. The bytes before and after it stay locked.
    fn release(&self, is_flock: bool, range: &Range<u64>) {
        let mut held = self.locks.held.borrow_mut();
        let own: Vec<Lock> =
            held.extract_if(.., |lock| (lock.owner, lock.is_flock) == (self.number, is_flock)).collect();
        for lock in &own {
            let Range { start, end } = lock.range;
            let parts = [start..end.min(range.start), start.max(range.end)..end].into_iter();
            held.extend(parts.filter(|part| !part.is_empty()).map(|range| Lock { range, ..lock.clone() }));
        }
        if !own.is_empty() {
            announce(&self.locks.released, ANY);
        }
    }

    async fn acquire(&self, thread: &Thread, wanted: Lock, waits: bool) -> Result {
        require(waits || self.conflict(&wanted).is_none(), EAGAIN)?;
        let mut attempt = |waker: &_| {
            if self.conflict(&wanted).is_none() {
                return Some(Ok(0));
            }
            self.locks.released.sleep(ANY, waker);
            None
        };
        thread.wait(None, &mut attempt).await?;
        self.release(wanted.is_flock, &wanted.range);
        self.locks.held.borrow_mut().push(wanted);
        Ok(0)
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        [true, false].into_iter().for_each(|is_flock| self.release(is_flock, &WHOLE));
    }
}

impl Thread {
    async fn owner<'a>(&self, open: &'a OpenFile) -> Result<&'a Owner> {
        let inode = self.stat(open).await?.inode;
        Ok(open.locks.get_or_init(|| Owner::of(-1, inode)))
    }

    fn record_locks(&self, inode: u64) -> Rc<Owner> {
        let mut owners = self.process.record_locks.borrow_mut();
        owners.iter().find(|owner| owner.inode == inode).cloned().unwrap_or_else(|| {
            let owner = Rc::new(Owner::of(self.process.id, inode));
            owners.push(owner.clone());
            owner
        })
    }

    /// The process has closed a descriptor of this file.
    pub(in crate::linux) fn release_record_locks(&self, open: &OpenFile) {
        if let Object::Regular(regular) = &open.object {
            self.process.record_locks.borrow_mut().retain(|owner| owner.inode != regular.file.number());
        }
    }

    pub(crate) async fn flock(&self, number: i32, operation: i32) -> Result {
        let open = self.file(number)?;
        let kind = operation & !libc::LOCK_NB;
        require([libc::LOCK_SH, libc::LOCK_EX, libc::LOCK_UN].contains(&kind), EINVAL)?;
        let owner = self.owner(&open).await?;
        // As on Linux, a conversion releases the old lock first.
        owner.release(true, &WHOLE);
        if kind == libc::LOCK_UN {
            return Ok(0);
        }
        owner.acquire(self, owner.request(true, WHOLE, kind == libc::LOCK_EX), operation & libc::LOCK_NB == 0).await
    }

    /// The locking operations of fcntl(2).
    pub(crate) async fn lock_range(&self, open: &OpenFile, operation: i32, address: usize) -> Result {
        let (lock, of_file): (libc::flock, _) = (self.memory.read(address)?, self.owner(open).await?);
        let of_process = (operation < libc::F_OFD_GETLK).then(|| self.record_locks(of_file.inode));
        let owner = of_process.as_deref().unwrap_or(of_file);
        let base = match i32::from(lock.l_whence) {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => open.offset.get(),
            libc::SEEK_END => self.stat(open).await?.len,
            _ => return Err(EINVAL),
        };
        let start = base.checked_add_signed(lock.l_start).ok_or(EINVAL)?;
        let end = if lock.l_len == 0 { u64::MAX } else { start.checked_add_signed(lock.l_len).ok_or(EINVAL)? };
        let kind = i32::from(lock.l_type);
        let wanted = owner.request(false, start.min(end)..start.max(end), kind == libc::F_WRLCK);
        let is_allowed =
            if kind == libc::F_WRLCK { open.is_writable() } else { kind == libc::F_UNLCK || open.is_readable() };
        require(is_allowed || matches!(operation, libc::F_GETLK | libc::F_OFD_GETLK), EBADF)?;
        match operation {
            libc::F_OFD_GETLK | libc::F_GETLK => match owner.conflict(&wanted) {
                Some(held) => self.memory.write(address, held.describe())?,
                None => self.memory.write(address, libc::F_UNLCK as i16)?,
            },
            _ if kind == libc::F_UNLCK => owner.release(false, &wanted.range),
            _ => return owner.acquire(self, wanted, matches!(operation, libc::F_SETLKW | libc::F_OFD_SETLKW)).await,
        }
        Ok(0)
    }
}
