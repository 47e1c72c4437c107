//! flock(2), and the locking operations of fcntl(2). The locks themselves are kept in [`crate::fd::locks`].

use std::ops::Range;

use crate::abi::errno::*;
use crate::abi::types::Flock;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::OpenFile;
use crate::fd::locks::{Family, Lock, Mode, Owner, WHOLE};
use crate::process::{Awaited, Thread};

/// The owner of the locks that belong to an open file description.
async fn owner_of(open: &OpenFile) -> Result<&Owner> {
    let inode = open.metadata().await?.inode;
    Ok(open.locks.get_or_init(|| Owner::open_file(inode)))
}

/// Whether waiting for a record lock would close a cycle of processes. As on Linux, a long one is missed.
fn would_deadlock(thread: &Thread, wanted: &Lock) -> bool {
    const MAX_STEPS: usize = 12;
    let table = thread.process.table();
    let next = |id: &i32| table.get(*id).ok()?.threads().iter().find_map(|waiter| waiter.awaited_lock_holder());
    std::iter::successors(wanted.blocking_process(), next).take(MAX_STEPS).any(|id| id == thread.process.id)
}

/// Waits until no conflicting lock is held, and then takes the lock.
async fn lock(thread: &Thread, owner: &Owner, wanted: Lock) -> Result<()> {
    let mut attempt = |waker: &_| {
        if owner.conflict(&wanted).is_none() {
            return Some(Ok(()));
        }
        if would_deadlock(thread, &wanted) {
            return Some(Err(EDEADLK));
        }
        owner.wake_on_release(waker);
        thread.note_awaited(Awaited::Lock(wanted.clone()));
        None
    };
    thread.wait(None, &mut attempt).await?;
    try_lock(owner, wanted)
}

fn try_lock(owner: &Owner, wanted: Lock) -> Result<()> {
    require(owner.conflict(&wanted).is_none(), EAGAIN)?;
    owner.acquire(wanted);
    Ok(())
}

pub(super) async fn flock(thread: &Thread, fd: Fd, operation: i32) -> Result<()> {
    let open = thread.open_file(fd)?;
    let mode = match operation & !libc::LOCK_NB {
        libc::LOCK_SH => Some(Mode::Shared),
        libc::LOCK_EX => Some(Mode::Exclusive),
        libc::LOCK_UN => None,
        _ => return Err(EINVAL),
    };

    let owner = owner_of(&open).await?;
    // As flock(2) documents, converting a lock is not atomic: the old lock is released first.
    owner.release(Family::Flock, &WHOLE);
    let Some(mode) = mode else { return Ok(()) };
    let wanted = owner.request(Family::Flock, WHOLE, mode);
    if operation & libc::LOCK_NB == 0 { lock(thread, owner, wanted).await } else { try_lock(owner, wanted) }
}

/// The locking operations of fcntl(2).
pub(super) async fn lock_range(thread: &Thread, open: &OpenFile, operation: i32, at: Ptr<Flock>) -> Result<()> {
    let request = thread.read(at)?;
    let of_file = owner_of(open).await?;
    // A POSIX lock belongs to the process, and an `F_OFD_` lock to the open file description.
    let is_posix = matches!(operation, libc::F_GETLK | libc::F_SETLK | libc::F_SETLKW);
    let process = &thread.process;
    let of_process = if is_posix { Some(process.record_locks.owner(process.id, of_file.inode)) } else { None };
    let owner = of_process.as_deref().unwrap_or(of_file);

    let range = range_of(&request, open).await?;
    let kind = i32::from(request.kind);
    require([libc::F_RDLCK, libc::F_WRLCK, libc::F_UNLCK].contains(&kind), EINVAL)?;
    let mode = if kind == libc::F_WRLCK { Mode::Exclusive } else { Mode::Shared };
    let wanted = owner.request(Family::Fcntl, range.clone(), mode);

    // A write lock needs a descriptor that is open for writing, and a read lock one that is open for reading.
    let is_allowed = if mode == Mode::Exclusive { open.is_writable() } else { open.is_readable() };
    match operation {
        libc::F_GETLK | libc::F_OFD_GETLK => match owner.conflict(&wanted) {
            Some(held) => thread.write(at, held.describe())?,
            // If the lock could be taken, only its type is changed: see `F_GETLK` in fcntl(2).
            None => thread.write(at, Flock { kind: libc::F_UNLCK as i16, ..request })?,
        },
        _ if kind == libc::F_UNLCK => owner.release(Family::Fcntl, &range),
        _ if !is_allowed => return Err(EBADF),
        libc::F_SETLKW | libc::F_OFD_SETLKW => return lock(thread, owner, wanted).await,
        _ => return try_lock(owner, wanted),
    }
    Ok(())
}

/// The range of bytes that a request covers. A length of zero extends to the end of the file, however far that grows. A
/// negative length covers the bytes before `start`.
async fn range_of(request: &Flock, open: &OpenFile) -> Result<Range<u64>> {
    let base = match i32::from(request.whence) {
        libc::SEEK_SET => 0,
        libc::SEEK_CUR => open.offset.get(),
        libc::SEEK_END => open.metadata().await?.len,
        _ => return Err(EINVAL),
    };
    let start = base.checked_add_signed(request.start).ok_or(EINVAL)?;
    let end = if request.len == 0 { WHOLE.end } else { start.checked_add_signed(request.len).ok_or(EINVAL)? };
    Ok(start.min(end)..start.max(end))
}
