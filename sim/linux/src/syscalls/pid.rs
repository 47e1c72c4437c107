//! The calls that name processes: process groups, sessions and pidfds.

use std::rc::Rc;

use libc::{O_CLOEXEC, O_NONBLOCK, O_RDWR};

use crate::abi::errno::*;
use crate::abi::{Fd, INIT, Result, require};
use crate::fd::Object;
use crate::process::pidfd::PidFd;
use crate::process::{Process, Thread};

/// The process that a pid argument selects. 0 selects the caller, and the id of a thread selects that thread's process.
pub(super) fn target(thread: &Thread, id: i32) -> Result<Rc<Process>> {
    if id == 0 {
        return Ok(thread.process.clone());
    }
    let table = thread.process.table();
    table.get(id).or_else(|error| match table.thread(id) {
        Ok(thread) => Ok(thread.process.clone()),
        Err(_) => Err(error),
    })
}

pub(super) fn getpgid(thread: &Thread, id: i32) -> Result<i32> {
    if id == INIT { Ok(INIT) } else { Ok(target(thread, id)?.relations.group.get()) }
}

pub(super) fn getsid(thread: &Thread, id: i32) -> Result<i32> {
    if id == INIT { Ok(INIT) } else { Ok(target(thread, id)?.relations.session.get()) }
}

pub(super) fn setpgid(thread: &Thread, id: i32, group: i32) -> Result<()> {
    // A group of 0 stands for `id`, and Linux rejects a negative group after that substitution.
    require(group > 0 || (group == 0 && id >= 0), EINVAL)?;
    let caller = &thread.process;
    let process = target(thread, id).map_err(|_| ESRCH)?;
    let is_in_session = |other: &Rc<Process>| other.relations.session == caller.relations.session;

    // Apart from itself, a process can move only a child in its own session that has not called execve(2) yet.
    if process.id != caller.id {
        require(process.relations.parent.get() == caller.id, ESRCH)?;
        require(is_in_session(&process), EPERM)?;
        require(process.execs.get() == 0, EACCES)?;
    }
    // The leader of a session cannot change its group.
    require(process.relations.session.get() != process.id, EPERM)?;

    // The process either starts a group with its own id, or joins an existing one in the same session.
    let group = if group == 0 { process.id } else { group };
    require(group == process.id || caller.table().group(group).iter().any(is_in_session), EPERM)?;
    process.relations.group.set(group);
    Ok(())
}

pub(super) fn setsid(thread: &Thread) -> Result<i32> {
    let process = &thread.process;
    // The new group gets the caller's id, so no group may have that id yet.
    require(process.table().group(process.id).is_empty(), EPERM)?;
    process.relations.session.set(process.id);
    process.relations.group.set(process.id);
    Ok(process.id)
}

pub(super) fn pidfd_open(thread: &Thread, id: i32, flags: i32) -> Result<Fd> {
    require(id > 0 && flags & !O_NONBLOCK == 0, EINVAL)?;
    let process = target(thread, id)?;
    // The id must be that of a process, and not of one of its other threads.
    require(process.id == id, EINVAL)?;
    thread.process.install(Object::stream(PidFd(process)), flags | O_RDWR | O_CLOEXEC)
}

/// The id of the process that a pidfd stands for. A directory `/proc/PID` is one too.
pub(super) fn of_pidfd(thread: &Thread, fd: Fd) -> Result<i32> {
    let file = thread.open_file(fd)?;
    if let Some(PidFd(process)) = file.downcast() {
        return Ok(process.id);
    }
    let path = file.directory().and_then(|directory| directory.path()).map_err(|_| EBADF)?;
    path.strip_prefix("proc/").and_then(|id| id.parse().ok()).ok_or(EBADF)
}
