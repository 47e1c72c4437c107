//! The calls that name processes: process groups, sessions and pidfds.

use std::rc::Rc;

use libc::{O_CLOEXEC, O_NONBLOCK, O_RDWR};

use crate::abi::errno::*;
use crate::abi::{Fd, INIT, Result, require};
use crate::fd::Object;
use crate::process::pidfd::PidFd;
use crate::process::{Process, Thread};

/// The process that an argument names, where 0 is the caller's. The id of a thread names its process.
pub(super) fn target(thread: &Thread, id: i32) -> Result<Rc<Process>> {
    let table = thread.process.table();
    let of_thread = |error| table.thread(id).map(|thread| thread.process.clone()).map_err(|_| error);
    if id == 0 { Ok(thread.process.clone()) } else { table.get(id).or_else(of_thread) }
}

pub(super) fn getpgid(thread: &Thread, id: i32) -> Result<i32> {
    if id == INIT { Ok(INIT) } else { Ok(target(thread, id)?.relations.group.get()) }
}

pub(super) fn getsid(thread: &Thread, id: i32) -> Result<i32> {
    if id == INIT { Ok(INIT) } else { Ok(target(thread, id)?.relations.session.get()) }
}

pub(super) fn setpgid(thread: &Thread, id: i32, group: i32) -> Result<()> {
    require(group > 0 || group == 0 && id >= 0, EINVAL)?;
    let (caller, process) = (&thread.process, target(thread, id).map_err(|_| ESRCH)?);
    let is_in_session = |other: &Rc<Process>| other.relations.session == caller.relations.session;
    if process.id != caller.id {
        require(process.relations.parent.get() == caller.id, ESRCH)?;
        require(is_in_session(&process), EPERM)?;
        require(process.execs.get() == 0, EACCES)?;
    }
    require(process.relations.session.get() != process.id, EPERM)?;
    let group = if group == 0 { process.id } else { group };
    require(group == process.id || caller.table().group(group).iter().any(is_in_session), EPERM)?;
    process.relations.group.set(group);
    Ok(())
}

pub(super) fn setsid(thread: &Thread) -> Result<i32> {
    let process = &thread.process;
    require(process.table().group(process.id).is_empty(), EPERM)?;
    process.relations.session.set(process.id);
    process.relations.group.set(process.id);
    Ok(process.id)
}

pub(super) fn pidfd_open(thread: &Thread, id: i32, flags: i32) -> Result<Fd> {
    require(id > 0 && flags & !O_NONBLOCK == 0, EINVAL)?;
    let process = target(thread, id)?;
    require(process.id == id, EINVAL)?;
    thread.process.install(Object::stream(PidFd(process)), flags | O_RDWR | O_CLOEXEC)
}

/// The id of the process that a pidfd stands for. A directory `/proc/PID` is one too.
pub(super) fn of_pidfd(thread: &Thread, fd: Fd) -> Result<i32> {
    let file = thread.open_file(fd)?;
    let of_directory = || file.directory().ok()?.path().ok()?.strip_prefix("proc/")?.parse().ok();
    file.downcast().map(|PidFd(process)| process.id).or_else(of_directory).ok_or(EBADF)
}
