//! The calls that duplicate and close descriptors, and fcntl(2).

use std::rc::Rc;

use libc::{FD_CLOEXEC, O_APPEND, O_ASYNC, O_CLOEXEC, O_NONBLOCK};

use super::locks::lock_range;
use crate::abi::errno::*;
use crate::abi::{Fd, Ptr, Result, names, require};
use crate::fd::pipe::PipeEnd;
use crate::fd::table::Descriptor;
use crate::fd::tmpfs::MemoryFile;
use crate::fd::{Object, OpenFile};
use crate::host::declined::decline;
use crate::process::Thread;
use crate::process::signals::sigio;

pub(super) fn dup(thread: &Thread, old: Fd) -> Result<Fd> {
    thread.process.install_from(0, Descriptor::new(thread.file(old)?, 0))
}

pub(super) fn dup2(thread: &Thread, old: Fd, new: Fd) -> Result<Fd> {
    // Unlike dup3(2), dup2(2) accepts equal descriptors, and then only checks that the descriptor is open.
    if old == new {
        thread.file(old)?;
        return Ok(new);
    }
    dup3(thread, old, new, 0)
}

pub(super) fn dup3(thread: &Thread, old: Fd, new: Fd, flags: i32) -> Result<Fd> {
    require(old != new && flags & !O_CLOEXEC == 0, EINVAL)?;
    let file = thread.file(old)?;
    // A number beyond `RLIMIT_NOFILE` gives `EBADF` here, but `EINVAL` with `F_DUPFD`. The cast makes a negative one
    // too large.
    require((new.0 as usize) < thread.process.limits.max_descriptors(), EBADF)?;
    thread.process.install_at(new, Descriptor::new(file, flags));
    Ok(new)
}

pub(super) fn close_range(thread: &Thread, first: u32, last: u32, flags: u32) -> Result<()> {
    require(first <= last && flags & !(libc::CLOSE_RANGE_CLOEXEC | libc::CLOSE_RANGE_UNSHARE) == 0, EINVAL)?;
    // A thread cannot have a table of descriptors of its own. Without other threads, there is nothing to unshare.
    if flags & libc::CLOSE_RANGE_UNSHARE != 0 && thread.process.thread_count() > 1 {
        return Err(decline("CLOSE_RANGE_UNSHARE", EINVAL));
    }

    let open: Vec<Fd> = thread.process.descriptors.borrow().files().map(|(fd, _)| fd).collect();
    for fd in open.into_iter().filter(|fd| (first..=last).contains(&(fd.0 as u32))) {
        if flags & libc::CLOSE_RANGE_CLOEXEC == 0 {
            thread.process.close(fd)?;
        } else {
            set_descriptor_flags(thread, fd, FD_CLOEXEC)?;
        }
    }
    Ok(())
}

/// `F_SETFD`. The only flag of a descriptor is `FD_CLOEXEC`.
pub(super) fn set_descriptor_flags(thread: &Thread, fd: Fd, flags: i32) -> Result<()> {
    thread.process.descriptors.borrow_mut().get(fd)?.closes_on_exec = flags & FD_CLOEXEC != 0;
    Ok(())
}

/// `F_SETFL`. Linux ignores the flags that cannot be changed.
pub(super) fn set_status_flags(file: &Rc<OpenFile>, flags: i32) -> Result<()> {
    require(flags & libc::O_DIRECT == 0 || file.is_file(), EINVAL)?;
    let mut changeable = O_APPEND | O_NONBLOCK | libc::O_DIRECT | libc::O_NOATIME;
    // `O_ASYNC` changes only for the kinds of file that can send `SIGIO`.
    let toggles_async = (flags ^ file.flags.get()) & O_ASYNC != 0;
    if toggles_async && (file.socket().is_ok() || file.downcast::<PipeEnd>().is_some()) {
        file.notifier.set(if flags & O_ASYNC == 0 { None } else { sigio::watch(file) });
        changeable |= O_ASYNC;
    }
    file.flags.update(|old| (old & !changeable) | (flags & changeable));
    Ok(())
}

pub(super) async fn fcntl(thread: &Thread, fd: Fd, operation: i32, argument: usize) -> Result {
    let file = thread.file(fd)?;
    let number = argument as i32;
    match operation {
        libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => {
            require((number as u32 as usize) < thread.process.limits.max_descriptors(), EINVAL)?;
            let flags = if operation == libc::F_DUPFD { 0 } else { O_CLOEXEC };
            let Fd(new) = thread.process.install_from(number as usize, Descriptor::new(file, flags))?;
            Ok(new as usize)
        }
        libc::F_GETFD => Ok(thread.process.descriptors.borrow_mut().get(fd)?.closes_on_exec.into()),
        libc::F_SETFD => set_descriptor_flags(thread, fd, number).map(|()| 0),
        libc::F_GETFL => Ok(file.flags.get() as usize),
        // A descriptor with `O_PATH` allows only the operations above: see open(2).
        _ if file.has(libc::O_PATH) => Err(EBADF),
        libc::F_SETFL => set_status_flags(&file, number).map(|()| 0),
        libc::F_GETLK | libc::F_SETLK | libc::F_SETLKW | libc::F_OFD_GETLK..=libc::F_OFD_SETLKW => {
            lock_range(thread, &file, operation, Ptr::new(argument)).await.map(|()| 0)
        }
        libc::F_SETOWN => {
            // 0 removes the owner, and a negative number names a process group.
            require(number == 0 || !thread.process.table().process_or_group(number).is_empty(), ESRCH)?;
            file.owner.set(number);
            Ok(0)
        }
        libc::F_GETOWN => Ok(file.owner.get() as usize),
        libc::F_GETPIPE_SZ => Ok(file.downcast::<PipeEnd>().ok_or(EBADF)?.capacity()),
        libc::F_SETPIPE_SZ => file.downcast::<PipeEnd>().ok_or(EBADF)?.set_capacity(number as u32),
        libc::F_GET_SEALS => Ok(sealable(&file)?.seals.get() as usize),
        libc::F_ADD_SEALS => add_seals(thread, &file, number).map(|()| 0),
        _ => Err(decline(format_args!("fcntl({})", names::FCNTL.show(operation)), EINVAL)),
    }
}

/// Only files in memory support seals.
fn sealable(file: &OpenFile) -> Result<&MemoryFile> {
    if let Object::Memory(memory) = &file.object { Ok(memory) } else { Err(EINVAL) }
}

/// `F_ADD_SEALS`.
fn add_seals(thread: &Thread, file: &OpenFile, added: i32) -> Result<()> {
    require(file.is_writable(), EPERM)?;
    let memory = sealable(file)?;
    // `F_SEAL_WRITE` cannot be added while a shared, writable mapping exists. Only the caller's mappings are checked.
    let is_mapped = thread.process.memory().mappings.within(&(0..usize::MAX)).iter().any(|mapping| {
        let is_same = matches!(&mapping.open.object, Object::Memory(mapped) if mapped.inode == memory.inode);
        is_same && mapping.is_shared && mapping.protection & libc::PROT_WRITE != 0
    });
    require(added & libc::F_SEAL_WRITE == 0 || !is_mapped, EBUSY)?;
    memory.add_seals(added)
}
