//! exit(2) and exit_group(2), and the calls that wait for children: wait4(2) and waitid(2).

use std::rc::Rc;

use libc::{__WALL, __WCLONE, __WNOTHREAD, WCONTINUED, WEXITED, WNOHANG, WNOWAIT, WSTOPPED};
use seedbed_core::base::wait_queue::ANY;
use zerocopy::FromZeros;

use super::time::Usage;
use crate::abi::errno::*;
use crate::abi::signal::SigInfo;
use crate::abi::{Fd, Ptr, Result, require};
use crate::monitor::deadlocks;
use crate::monitor::failures::fail_linking;
use crate::process::futex::ANY_BITS;
use crate::process::pidfd::PidFd;
use crate::process::{Awaited, ExitStatus, Process, StateChange, Thread};
use crate::time::cpu_time;

/// The options of wait4(2). waitid(2) has two more.
const OPTIONS: i32 = WNOHANG | WSTOPPED | WCONTINUED | __WNOTHREAD | __WCLONE | __WALL;

/// exit(2), which ends one thread. The exit of the last thread ends the process.
pub(super) async fn exit(thread: &Thread, code: i32) -> Result<()> {
    if thread.process.thread_count() == 1 {
        return exit_group(thread, code).await;
    }

    // Linux silently stops at a corrupt list of robust futexes.
    _ = thread.release_robust_futexes();
    thread.leave_process();
    // `CLONE_CHILD_CLEARTID`: clear the word and wake one waiter. `pthread_join` waits for this.
    let word = thread.clear_on_exit.get();
    if thread.write(word, 0).is_ok() {
        thread.process.futexes.wake(thread.shared_futex(word), 1, ANY_BITS);
    }
    // This may have been the last thread that could wake the others.
    deadlocks::check(&thread.process);
    Ok(())
}

pub(super) async fn exit_group(thread: &Thread, code: i32) -> Result<()> {
    // The dynamic linker has given up, for example because a library is missing.
    if code != 0 && thread.is_in_linker() {
        fail_linking(&thread.process);
    }
    // The verdict on a test depends on which thread has exited. That means nothing in a signal handler, which can run
    // in any thread. A handler normally has its signal blocked.
    let may_be_in_handler = thread.blocked() != 0;
    thread.process.exiting_thread.set(if may_be_in_handler { None } else { Some(thread.id) });

    // Only the low 8 bits of the code reach the parent.
    thread.end_process(ExitStatus::Exited(code as u8)).await;
    if let Some(oldest) = thread.process.tree.processes().first() {
        deadlocks::check(oldest);
    }
    Ok(())
}

/// The children that a call waits for.
#[derive(Clone, Copy)]
enum Children {
    All,
    Process(i32),
    Group(i32),
}

/// Finds the oldest of the selected children that has an unreported change of a kind that `options` asks for. Fails
/// with `ECHILD` if no child could ever have one.
fn find(parent: &Process, which: Children, options: i32) -> Result<Option<(Rc<Process>, StateChange)>> {
    let mut children = parent.table().children_of(parent.id);
    children.retain(|child| {
        let is_named = match which {
            Children::All => true,
            Children::Process(id) => child.id == id,
            Children::Group(id) => child.relations.group.get() == id,
        };
        // wait(2) calls a child a "clone" if its exit signal is not `SIGCHLD`. `__WCLONE` selects only those, `__WALL`
        // selects both kinds, and the default selects the others.
        let is_clone = child.relations.exit_signal.get() != libc::SIGCHLD;
        let is_of_kind = options & __WALL != 0 || is_clone == (options & __WCLONE != 0);
        // A zombie can neither stop nor continue.
        let can_report = options & WEXITED != 0 || !child.has_ended();
        is_named && is_of_kind && can_report
    });
    require(!children.is_empty(), ECHILD)?;

    for child in children {
        let Some(change) = child.relations.unreported.get() else { continue };
        let option = match change {
            StateChange::Ended(_) => WEXITED,
            StateChange::Stopped(_) => WSTOPPED,
            StateChange::Continued => WCONTINUED,
        };
        if options & option != 0 {
            return Ok(Some((child, change)));
        }
    }
    Ok(None)
}

/// Waits for a change of a child's state, and reaps the child if it has ended. With `WNOHANG`, returns `None` if there
/// is no change yet.
async fn wait(
    thread: &Thread,
    which: Children,
    options: i32,
    usage: Ptr<Usage>,
) -> Result<Option<(Rc<Process>, StateChange)>> {
    let parent = &thread.process;
    let mut attempt = |waker: &_| {
        parent.relations.child_changed.sleep(ANY, waker);
        // As on Linux, a zombie that is moved to another group wakes nobody.
        match which {
            _ if options & (WEXITED | __WCLONE) != WEXITED => {}
            Children::All => thread.note_awaited(Awaited::Exit(None)),
            Children::Process(id) => thread.note_awaited(Awaited::Exit(Some(id))),
            Children::Group(_) => {}
        }
        find(parent, which, options).transpose()
    };
    let found =
        if options & WNOHANG == 0 { thread.wait(None, &mut attempt).await } else { find(parent, which, options) };
    let Some((child, change)) = found? else { return Ok(None) };

    // As on Linux, the CPU time of a child includes that of the descendants which it has waited for.
    let steps = child.clocks.steps.get() + child.relations.steps_of_children.get();
    // `WNOWAIT` leaves the change to be reported again.
    if options & WNOWAIT == 0 {
        child.relations.unreported.take();
        if child.has_ended() {
            parent.relations.steps_of_children.update(|sum| sum + steps);
            child.reap();
        }
    }
    thread.write_optional(usage, Usage::of_children(cpu_time(steps)))?;
    Ok(Some((child, change)))
}

pub(super) async fn wait4(thread: &Thread, id: i32, status: Ptr<i32>, options: i32, usage: Ptr<Usage>) -> Result<i32> {
    require(options & !OPTIONS == 0, EINVAL)?;
    let which = match id {
        -1 => Children::All,
        0 => Children::Group(thread.process.relations.group.get()),
        1.. => Children::Process(id),
        // wait(2) specifies `ESRCH` for `INT_MIN`, which cannot be negated.
        _ => Children::Group(id.checked_neg().ok_or(ESRCH)?),
    };
    let Some((child, change)) = wait(thread, which, options | WEXITED, usage).await? else { return Ok(0) };
    thread.write_optional(status, change.status())?;
    Ok(child.id)
}

pub(super) async fn waitid(
    thread: &Thread,
    (kind, id): (u32, i32),
    into: Ptr<SigInfo>,
    options: i32,
    usage: Ptr<Usage>,
) -> Result<()> {
    require(options & !(OPTIONS | WEXITED | WNOWAIT) == 0, EINVAL)?;
    require(options & (WEXITED | WSTOPPED | WCONTINUED) != 0, EINVAL)?;
    let (which, implied_options) = match (kind, id) {
        (libc::P_ALL, _) => (Children::All, 0),
        (libc::P_PID, 1..) => (Children::Process(id), 0),
        (libc::P_PGID, 0) => (Children::Group(thread.process.relations.group.get()), 0),
        (libc::P_PGID, 1..) => (Children::Group(id), 0),
        (libc::P_PIDFD, 0..) => {
            let file = thread.file(Fd(id))?;
            let PidFd(child) = file.downcast().ok_or(EBADF)?;
            (Children::Process(child.id), if file.has(libc::O_NONBLOCK) { WNOHANG } else { 0 })
        }
        _ => return Err(EINVAL),
    };

    let found = wait(thread, which, options | implied_options, usage).await?;
    // A non-blocking pidfd fails with `EAGAIN` where an explicit `WNOHANG` succeeds with a zeroed `siginfo_t`.
    require(found.is_some() || options & WNOHANG != 0, EAGAIN)?;
    thread.write_optional(into, found.map_or(SigInfo::new_zeroed(), |(child, change)| change.info(&child)))
}
