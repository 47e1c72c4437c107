//! The end of threads and processes, and the calls that wait for children.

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
use crate::process::{ExitStatus, Process, StateChange, Thread};
use crate::time::cpu_time;

/// The options of wait4(2). waitid(2) has two more.
const OPTIONS: i32 = WNOHANG | WSTOPPED | WCONTINUED | __WNOTHREAD | __WCLONE | __WALL;

pub(super) async fn exit(thread: &Thread, code: i32) -> Result<()> {
    if thread.process.thread_count() == 1 {
        return exit_group(thread, code).await;
    }
    _ = thread.release_robust_futexes();
    thread.leave_process();
    // `pthread_join` waits for this word.
    let word = thread.clear_on_exit.get();
    if thread.write(word, 0).is_ok() {
        thread.process.futexes.wake(thread.shared_futex(word), 1, ANY_BITS);
    }
    deadlocks::check(&thread.process);
    Ok(())
}

pub(super) async fn exit_group(thread: &Thread, code: i32) -> Result<()> {
    if code != 0 && thread.is_in_linker() {
        fail_linking(&thread.process);
    }
    // A signal handler, which has its signal blocked, may run in any thread.
    thread.process.exiting_thread.set((thread.blocked() == 0).then_some(thread.id));
    thread.end_process(ExitStatus::Exited(code as u8)).await;
    thread.process.tree.processes().first().inspect(|oldest| deadlocks::check(oldest));
    Ok(())
}

/// The children that a call waits for.
#[derive(Clone, Copy)]
enum Children {
    All,
    Process(i32),
    Group(i32),
}

/// The oldest of some children that has a change which the options ask for. `ECHILD` if none could ever have one.
fn find(parent: &Process, which: Children, options: i32) -> Result<Option<(Rc<Process>, StateChange)>> {
    let mut children = parent.table().children_of(parent.id);
    children.retain(|child| {
        let is_named = match which {
            Children::All => true,
            Children::Process(id) => child.id == id,
            Children::Group(id) => child.relations.group.get() == id,
        };
        let is_clone = child.relations.exit_signal.get() != libc::SIGCHLD;
        let is_of_kind = options & __WALL != 0 || is_clone == (options & __WCLONE != 0);
        is_named && is_of_kind && (options & WEXITED != 0 || !child.has_ended())
    });
    require(!children.is_empty(), ECHILD)?;
    Ok(children.into_iter().find_map(|child| {
        let change = child.relations.unreported.get()?;
        let option = match change {
            StateChange::Ended(_) => WEXITED,
            StateChange::Stopped(_) => WSTOPPED,
            StateChange::Continued => WCONTINUED,
        };
        (options & option != 0).then_some((child, change))
    }))
}

/// Takes the change of a child, and reaps a zombie. `None` with `WNOHANG` if there is no change yet.
async fn wait(
    thread: &Thread,
    which: Children,
    options: i32,
    usage: Ptr<Usage>,
) -> Result<Option<(Rc<Process>, StateChange)>> {
    let parent = &thread.process;
    let mut attempt = |waker: &_| {
        parent.relations.child_changed.sleep(ANY, waker);
        find(parent, which, options).transpose()
    };
    let found =
        if options & WNOHANG == 0 { thread.wait(None, &mut attempt).await } else { find(parent, which, options) };
    let Some((child, change)) = found? else { return Ok(None) };
    let steps = child.clocks.steps.get() + child.relations.steps_of_children.get();
    if options & WNOWAIT == 0 {
        child.relations.unreported.take();
        if child.has_ended() {
            parent.relations.steps_of_children.update(|sum| sum + steps);
            child.reap();
        }
    }
    thread.write_optional(usage, Usage::of(cpu_time(steps)))?;
    Ok(Some((child, change)))
}

pub(super) async fn wait4(thread: &Thread, id: i32, status: Ptr<i32>, options: i32, usage: Ptr<Usage>) -> Result<i32> {
    require(options & !OPTIONS == 0, EINVAL)?;
    let which = match id {
        -1 => Children::All,
        0 => Children::Group(thread.process.relations.group.get()),
        1.. => Children::Process(id),
        _ => Children::Group(id.checked_neg().ok_or(ESRCH)?),
    };
    let Some((child, change)) = wait(thread, which, options | WEXITED, usage).await? else { return Ok(0) };
    thread.write_optional(status, change.status()).map(|()| child.id)
}

pub(super) async fn waitid(
    thread: &Thread,
    (kind, id): (u32, i32),
    into: Ptr<SigInfo>,
    options: i32,
    usage: Ptr<Usage>,
) -> Result<()> {
    require(options & !(OPTIONS | WEXITED | WNOWAIT) == 0 && options & (WEXITED | WSTOPPED | WCONTINUED) != 0, EINVAL)?;
    let (which, of_descriptor) = match (kind, id) {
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
    let found = wait(thread, which, options | of_descriptor, usage).await?;
    require(found.is_some() || options & WNOHANG != 0, EAGAIN)?;
    thread.write_optional(into, found.map_or(SigInfo::new_zeroed(), |(child, change)| change.info(&child)))
}
