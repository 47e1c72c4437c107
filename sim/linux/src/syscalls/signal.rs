//! The calls that send signals, wait for them, and set their actions and masks.

use libc::{SI_TKILL, SI_USER};
use loader::SignalStack;
use seedbed_core::base::wait_queue::IN;

use super::events::DESCRIPTOR_FLAGS;
use super::pid;
use crate::abi::capability::CAP_KILL;
use crate::abi::errno::*;
use crate::abi::signal::{Action, SIGNALS, SIGRTMIN, SigInfo, SignalSet, UNBLOCKABLE, set_of};
use crate::abi::time::Timespec;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::Object;
use crate::process::signals::signalfd::SignalFd;
use crate::process::{Awaited, Process, Thread};

fn check_size(size: usize) -> Result<()> {
    require(size == size_of::<SignalSet>(), EINVAL)
}

/// Reads a set of signals whose size the caller has passed with it. `SIGKILL` and `SIGSTOP` are silently removed, since
/// they can be neither blocked nor waited for.
pub(super) fn read_set(thread: &Thread, set: Ptr<SignalSet>, size: usize) -> Result<SignalSet> {
    check_size(size)?;
    Ok(thread.read(set)? & !UNBLOCKABLE)
}

pub(super) fn sigaction(thread: &Thread, signal: i32, new: Ptr<Action>, old: Ptr<Action>, size: usize) -> Result<()> {
    check_size(size)?;
    let new = thread.read_optional(new)?;
    require(SIGNALS.contains(&signal), EINVAL)?;
    // The actions of `SIGKILL` and `SIGSTOP` can be read, but not changed.
    require(new.is_none() || set_of(signal) & UNBLOCKABLE == 0, EINVAL)?;
    let before = thread.process.signals.action(signal);
    if let Some(action) = new {
        thread.process.set_action(signal, action);
    }
    thread.write_optional(old, before)
}

pub(super) fn sigprocmask(
    thread: &Thread,
    how: i32,
    new: Ptr<SignalSet>,
    old: Ptr<SignalSet>,
    size: usize,
) -> Result<()> {
    check_size(size)?;
    let before = thread.blocked();
    // Without a new set, `how` is ignored, even if it is invalid.
    if let Some(set) = thread.read_optional(new)? {
        thread.set_blocked(match how {
            libc::SIG_BLOCK => before | set,
            libc::SIG_UNBLOCK => before & !set,
            libc::SIG_SETMASK => set,
            _ => return Err(EINVAL),
        });
    }
    thread.write_optional(old, before)
}

pub(super) fn sigpending(thread: &Thread, into: Ptr<SignalSet>, size: usize) -> Result<()> {
    let pending = (thread.pending_signals() & thread.blocked()).to_ne_bytes();
    // Unlike the other calls, this one accepts a set that is too short.
    thread.write_bytes(into.cast(), pending.get(..size).ok_or(EINVAL)?)
}

pub(super) fn sigaltstack(thread: &Thread, new: Ptr<SignalStack>, old: Ptr<SignalStack>) -> Result<()> {
    let before = thread.alternate_stack();
    if let Some(stack) = thread.read_optional(new)? {
        thread.set_alternate_stack(stack)?;
    }
    thread.write_optional(old, before)
}

pub(super) async fn sigsuspend(thread: &Thread, mask: Ptr<SignalSet>, size: usize) -> Result<()> {
    thread.block_during_call(read_set(thread, mask, size)?);
    pause(thread).await
}

/// pause(2). Only a signal ends the wait, so the call always fails with `EINTR`.
pub(super) async fn pause(thread: &Thread) -> Result<()> {
    thread.wait::<()>(None, &mut |_| None).await.map(drop).map_err(without_restart)
}

pub(super) async fn sigtimedwait(
    thread: &Thread,
    set: SignalSet,
    into: Ptr<SigInfo>,
    timeout: Ptr<Timespec>,
) -> Result<i32> {
    let span = thread.read_optional(timeout)?.map(Timespec::duration).transpose()?;
    let mut attempt = |waker: &_| {
        thread.process.signals.arrivals.sleep(IN, waker);
        thread.note_awaited(Awaited::Signal(set));
        thread.take_signal(set).map(Ok)
    };
    let info = match span {
        Some(span) if span.is_zero() => thread.take_signal(set),
        _ => thread.wait_without_restart(span.map(|span| thread.process.clocks.after(span)), &mut attempt).await?,
    };
    let info = info.ok_or(EAGAIN)?;
    thread.write_optional(into, info)?;
    Ok(info.signal)
}

/// signalfd(2). It creates a descriptor if `fd` is -1, and otherwise changes the signals of an existing one.
pub(super) fn signalfd(thread: &Thread, fd: Fd, signals: SignalSet, flags: i32) -> Result<Fd> {
    require(flags & !DESCRIPTOR_FLAGS == 0, EINVAL)?;
    if fd == Fd(-1) {
        return thread.process.install(Object::stream(SignalFd::new(&thread.process, signals)), flags | libc::O_RDWR);
    }
    thread.open_file(fd)?.downcast::<SignalFd>().ok_or(EINVAL)?.set_signals(signals);
    Ok(fd)
}

/// Whether a thread has the permission to send a signal to a process: see kill(2).
fn may_signal(sender: &Thread, process: &Process, signal: i32) -> bool {
    let own = sender.credentials().user;
    let other = process.user.get();
    sender.process.id == process.id
        || [own.real, own.effective].iter().any(|id| [other.real, other.saved].contains(id))
        || sender.is_capable(CAP_KILL)
        || (signal == libc::SIGCONT && sender.process.relations.session == process.relations.session)
}

/// Sends a signal to a process, or to one of its threads.
fn send(sender: &Thread, process: &Process, target: Option<i32>, info: SigInfo) -> Result<()> {
    let target = target.map(|id| process.thread(id)).transpose()?;
    require(info.signal == 0 || SIGNALS.contains(&info.signal), EINVAL)?;
    require(may_signal(sender, process, info.signal), EPERM)?;
    // Signal 0 only makes these checks.
    if info.signal == 0 {
        return Ok(());
    }
    if info.signal >= SIGRTMIN && process.queued_signals() as u64 >= process.limits.soft(libc::RLIMIT_SIGPENDING) {
        // The queue is full. That is an error for sigqueue(3) and tgkill(2), but kill(2) never reports it.
        return require(info.code == SI_USER, EAGAIN);
    }
    match target {
        Some(target) => target.send(info),
        None => process.send(info),
    }
    Ok(())
}

pub(super) fn kill(thread: &Thread, id: i32, signal: i32) -> Result<()> {
    let sender = &thread.process;
    let table = thread.process.table();
    // kill(2) selects one process, the caller's group, all other processes, or the group `-id`.
    let targets = match id {
        1.. => vec![pid::target(thread, id)?],
        0 => table.group(sender.relations.group.get()),
        -1 => table.select(|process| process.id != sender.id),
        _ => table.process_or_group(id),
    };
    // One delivery is a success. A signal to all processes is even one if the caller may signal none of them.
    let results = targets.iter().map(|process| send(thread, process, None, thread.signal_info(signal, SI_USER)));
    match results.reduce(Result::or).ok_or(ESRCH)? {
        Err(EPERM) if id == -1 => Ok(()),
        result => result,
    }
}

/// tgkill(2), or tkill(2) if no process is given.
pub(super) fn tgkill(thread: &Thread, process: Option<i32>, target: i32, signal: i32) -> Result<()> {
    require(process.is_none_or(|id| id > 0) && target > 0, EINVAL)?;
    let process = match process {
        Some(id) => thread.process.table().get(id)?,
        None => pid::target(thread, target)?,
    };
    send(thread, &process, Some(target), thread.signal_info(signal, SI_TKILL))
}

pub(super) fn pidfd_send_signal(thread: &Thread, fd: Fd, signal: i32, info: Ptr<SigInfo>, flags: u32) -> Result<()> {
    require(flags == 0, EINVAL)?;
    let id = pid::of_pidfd(thread, fd)?;
    if info.is_null() { kill(thread, id, signal) } else { queue(thread, id, None, signal, info) }
}

/// rt_sigqueueinfo(2), or rt_tgsigqueueinfo(2) if a target thread is given.
pub(super) fn queue(thread: &Thread, process: i32, target: Option<i32>, signal: i32, info: Ptr<SigInfo>) -> Result<()> {
    let info = SigInfo { signal, ..thread.read(info)? };
    // These codes claim that the signal comes from the kernel, kill(2) or tgkill(2). A thread may use them only when it
    // signals itself.
    if info.code >= 0 || info.code == SI_TKILL {
        require(target.unwrap_or(process) == thread.id, EPERM)?;
    }
    send(thread, &*thread.process.table().get(process)?, target, info)
}
