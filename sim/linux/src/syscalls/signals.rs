//! The calls that send signals, wait for them, and set their actions and masks.

use libc::SIGSTOP;

use crate::abi::errno::*;
use crate::abi::signal::{Action, SignalSet, UNBLOCKABLE, set_of};
use crate::abi::time::read_timespec;
use crate::abi::{Result, require};
use crate::process::Thread;

pub(super) fn sigaction(thread: &Thread, signal: i32, new: usize, old: usize) -> Result {
    require((1..=64).contains(&signal) && (new == 0 || set_of(signal) & UNBLOCKABLE == 0), EINVAL)?;
    let before = thread.process.signals.action(signal).to_words();
    if new != 0 {
        thread.process.signals.set_action(signal, Action::from_words(thread.memory.read(new)?));
    }
    thread.write_optional(old, before)
}

pub(super) fn sigprocmask(thread: &Thread, how: i32, new: usize, old: usize) -> Result {
    let before = thread.signals.blocked.get();
    if new != 0 {
        let set = thread.memory.read::<SignalSet>(new)? & !UNBLOCKABLE;
        thread.signals.blocked.set(match how {
            libc::SIG_BLOCK => before | set,
            libc::SIG_UNBLOCK => before & !set,
            libc::SIG_SETMASK => set,
            _ => return Err(EINVAL),
        });
    }
    thread.write_optional(old, before)
}

pub(super) async fn sigsuspend(thread: &Thread, mask: usize) -> Result {
    thread.block_during_call(mask)?;
    _ = thread.wait(None, &mut |_| None).await;
    Err(EINTR)
}

pub(super) async fn sigtimedwait(thread: &Thread, set: usize, information: usize, timeout: usize) -> Result {
    let set = thread.memory.read::<SignalSet>(set)? & !UNBLOCKABLE;
    let deadline = (timeout != 0)
        .then(|| read_timespec(thread.memory, timeout))
        .transpose()?
        .map(|span| thread.process.clocks.after(span));
    let mut attempt = |_: &_| thread.take_signal(set).map(|signal| Ok(signal as usize));
    let signal = thread.wait(deadline, &mut attempt).await.map_err(|_| EINTR)?.ok_or(EAGAIN)?;
    // A `siginfo_t` that has only the number of the signal.
    let mut siginfo = [0; size_of::<libc::siginfo_t>() / 8];
    siginfo[0] = signal;
    thread.write_optional(information, siginfo)?;
    Ok(signal)
}

/// kill(2), or with a `target` thread tgkill(2). A program sees no process but itself.
pub(super) fn kill(thread: &Thread, process: i32, target: Option<i32>, signal: i32) -> Result {
    require((0..=64).contains(&signal), EINVAL)?;
    require([0, thread.process.id].contains(&process), ESRCH)?;
    let find = |id| thread.process.threads().into_iter().find(|other| other.id == id).ok_or(ESRCH);
    match target.map(find).transpose()? {
        // Signal 0 only asks whether the target exists.
        _ if signal == 0 => {}
        _ if signal == SIGSTOP => return Err(thread.refuse("a program cannot stop itself: use the fault `pause`")),
        Some(target) => target.raise(signal),
        None => thread.process.send(signal),
    }
    Ok(0)
}
