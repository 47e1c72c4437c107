//! Signals, as far as servers need them: handlers, masks, waits, and interrupted calls.
//!
//! A signal is delivered after a system call or a preemption. Signals are not queued, and carry no data. A fault is
//! never delivered: it fails the node.

use std::cell::{Cell, RefCell};

use libc::{SA_NODEFER, SA_RESETHAND, SA_RESTART, SIG_DFL, SIG_IGN, SIGKILL, SIGSTOP};

use super::{End, Process};
use crate::linux::errno::*;
use crate::linux::{Result, Thread, require};

/// A set of signals.
type Set = u64;

const fn set_of(signal: i32) -> Set {
    1 << (signal - 1)
}

const UNBLOCKABLE: Set = set_of(SIGKILL) | set_of(SIGSTOP);

/// The signal of `pthread_cancel`. The C library ignores it unless a thread of the process has sent it.
const SIGCANCEL: i32 = 32;

/// The signals that a daemon ignores by default, and those that mean a failure unless they are handled.
const HARMLESS: [i32; 7] =
    [libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH, libc::SIGTSTP, libc::SIGTTIN, libc::SIGTTOU];
const FATAL: [i32; 6] = [libc::SIGABRT, libc::SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGFPE, libc::SIGTRAP];

/// Linux's `struct sigaction`: the handler, the flags, the restorer and the mask.
type Action = [usize; 4];

#[derive(Default)]
pub(crate) struct OfProcess {
    /// The signals whose action was set.
    actions: RefCell<Vec<(i32, Action)>>,
    /// The signals that every thread blocked when they came.
    pending: Cell<Set>,
}

#[derive(Default)]
pub(crate) struct OfThread {
    pub blocked: Cell<Set>,
    pending: Cell<Set>,
    /// The mask to restore after a call that has one of its own.
    saved: Cell<Option<Set>>,
    /// Whether a signal has interrupted the last call, which has no result yet. It is made again unless it gets one.
    pub is_interrupted: Cell<bool>,
    /// One for each handler that is running, innermost last.
    frames: RefCell<Vec<Frame>>,
}

/// What the return of a handler restores.
struct Frame {
    /// The stack pointer with which the handler began.
    stack: usize,
    context: loader::Thread,
    blocked: Set,
    restarts: bool,
}

impl Process {
    fn action(&self, signal: i32) -> Action {
        let actions = self.signals.actions.borrow();
        actions.iter().find(|(known, _)| *known == signal).map_or([SIG_DFL, 0, 0, 0], |(_, action)| *action)
    }

    fn set_action(&self, signal: i32, action: Action) {
        let mut actions = self.signals.actions.borrow_mut();
        actions.retain(|(known, _)| *known != signal);
        actions.push((signal, action));
    }

    pub(super) fn handles(&self, signal: i32) -> bool {
        ![SIG_DFL, SIG_IGN].contains(&self.action(signal)[0])
    }

    fn ignores(&self, signal: i32) -> bool {
        let [handler, ..] = self.action(signal);
        handler == SIG_IGN || handler == SIG_DFL && HARMLESS.contains(&signal)
    }

    /// Sends a signal from 1 to 64. As on Linux, the oldest thread that does not block it gets it.
    pub(crate) fn send(&self, signal: i32) {
        let threads = self.threads();
        match threads.iter().find(|thread| thread.signals.blocked.get() & set_of(signal) == 0) {
            Some(thread) => thread.raise(signal),
            None => {
                self.signals.pending.update(|pending| pending | set_of(signal));
                threads.iter().for_each(|thread| thread.waker.borrow().wake_by_ref());
            }
        }
    }
}

impl Thread {
    /// Sends a signal to this thread.
    pub(crate) fn raise(&self, signal: i32) {
        if !self.process.ignores(signal) || self.signals.blocked.get() & set_of(signal) != 0 {
            self.signals.pending.update(|pending| pending | set_of(signal));
            self.waker.borrow().wake_by_ref();
        }
    }

    #[inline]
    pub(crate) fn pending_signals(&self) -> Set {
        self.signals.pending.get() | self.process.signals.pending.get()
    }

    /// Whether a signal waits for its delivery.
    #[inline]
    pub(super) fn has_signal(&self) -> bool {
        self.pending_signals() & !self.signals.blocked.get() != 0
    }

    /// Takes the lowest pending signal of a set.
    fn take_signal(&self, among: Set) -> Option<i32> {
        let signal = (1..=64).find(|signal| self.pending_signals() & among & set_of(*signal) != 0)?;
        let is_own = self.signals.pending.get() & set_of(signal) != 0;
        if is_own { &self.signals.pending } else { &self.process.signals.pending }.update(|set| set & !set_of(signal));
        Some(signal)
    }

    /// Gives the program the result of its call. After `ERESTARTSYS`, the signal's action decides on that.
    #[inline]
    pub(super) fn finish_call(&self, result: Result) {
        self.signals.is_interrupted.set(result == Err(ERESTARTSYS));
        if result != Err(ERESTARTSYS) {
            self.context().set_result(result.map_or_else(|error| -error.0 as isize, |value| value as isize));
        }
        if result != Err(EINTR) {
            self.signals.saved.take().inspect(|blocked| self.signals.blocked.set(*blocked));
        }
    }

    /// Performs the action of a signal that waits for its delivery.
    pub(super) fn deliver_signal(&self) {
        let Some(signal) = self.take_signal(!self.signals.blocked.get()) else { return };
        let [handler, flags, restorer, mask] = self.process.action(signal);
        let has = |flag: i32| flags & flag as u32 as usize != 0;
        let blocked = self.signals.saved.take().unwrap_or(self.signals.blocked.get());
        if self.process.ignores(signal) {
            return self.signals.blocked.set(blocked);
        } else if handler == SIG_DFL && FATAL.contains(&signal) {
            return self.fault(signal, 0);
        } else if handler == SIG_DFL {
            return self.process.end(End::Signaled(signal));
        }
        let is_interrupted = self.signals.is_interrupted.take();
        let restarts = is_interrupted && has(SA_RESTART);
        if is_interrupted && !restarts {
            self.context().set_result(-EINTR.0 as isize);
        }
        let (code, sender) = if signal == SIGCANCEL { (libc::SI_TKILL, self.process.id) } else { (libc::SI_USER, 0) };
        let information = [signal, code, sender].map(|field| field as u32 as usize);
        let in_handler = self.context().in_handler(self.memory, information, handler, restorer);
        let Ok(in_handler) = in_handler else { return self.fault(libc::SIGSEGV, 0) };
        let (stack, context) = (in_handler.stack(), std::mem::replace(&mut *self.context(), in_handler));
        let mut frames = self.signals.frames.borrow_mut();
        // A handler that has left by `siglongjmp` never returns.
        frames.retain(|frame| frame.stack > stack);
        frames.push(Frame { stack, context, blocked, restarts });
        let own = if has(SA_NODEFER) { 0 } else { set_of(signal) };
        self.signals.blocked.update(|blocked| (blocked | mask as Set | own) & !UNBLOCKABLE);
        if has(SA_RESETHAND) {
            self.process.set_action(signal, [SIG_DFL, 0, 0, 0]);
        }
    }

    /// Returns from a handler.
    pub(super) fn sigreturn(&self) {
        let (stack, mut frames) = (self.context().stack(), self.signals.frames.take());
        let Some(frame) = std::iter::from_fn(|| frames.pop()).find(|frame| frame.stack + 8 == stack) else {
            return self.fault(libc::SIGSEGV, 0);
        };
        self.signals.frames.replace(frames);
        self.signals.blocked.set(frame.blocked);
        *self.context() = frame.context;
        self.signals.is_interrupted.set(frame.restarts);
    }

    pub(crate) fn sigaction(&self, signal: i32, new: usize, old: usize) -> Result {
        require((1..=64).contains(&signal) && (new == 0 || set_of(signal) & UNBLOCKABLE == 0), EINVAL)?;
        let before = self.process.action(signal);
        if new != 0 {
            self.process.set_action(signal, self.memory.read(new)?);
        }
        self.put(old, before)
    }

    pub(crate) fn sigprocmask(&self, how: i32, new: usize, old: usize) -> Result {
        let before = self.signals.blocked.get();
        if new != 0 {
            let set = self.memory.read::<Set>(new)? & !UNBLOCKABLE;
            self.signals.blocked.set(match how {
                libc::SIG_BLOCK => before | set,
                libc::SIG_UNBLOCK => before & !set,
                libc::SIG_SETMASK => set,
                _ => return Err(EINVAL),
            });
        }
        self.put(old, before)
    }

    /// Replaces the mask until the call has returned, and the handler that interrupts it. A null pointer keeps it.
    pub(crate) fn block_during_call(&self, mask: usize) -> Result<()> {
        if mask != 0 {
            self.signals.saved.set(Some(self.signals.blocked.replace(self.memory.read::<Set>(mask)? & !UNBLOCKABLE)));
        }
        Ok(())
    }

    pub(crate) async fn sigsuspend(&self, mask: usize) -> Result {
        self.block_during_call(mask)?;
        _ = self.wait(None, &mut |_| None).await;
        Err(EINTR)
    }

    pub(crate) async fn sigtimedwait(&self, set: usize, information: usize, timeout: usize) -> Result {
        let set = self.memory.read::<Set>(set)? & !UNBLOCKABLE;
        let deadline = (timeout != 0).then(|| self.duration(timeout)).transpose()?.map(|span| self.after(span));
        let mut attempt = |_: &_| self.take_signal(set).map(|signal| Ok(signal as usize));
        let signal = self.wait(deadline, &mut attempt).await.map_err(|_| EINTR)?.ok_or(EAGAIN)?;
        self.put(information, std::array::from_fn::<_, 16, _>(|index| if index == 0 { signal } else { 0 }))?;
        Ok(signal)
    }

    /// kill(2) and tgkill(2). A program sees no process but itself.
    pub(crate) fn kill(&self, process: i32, thread: Option<i32>, signal: i32) -> Result {
        require((0..=64).contains(&signal), EINVAL)?;
        require([0, self.process.id].contains(&process), ESRCH)?;
        let find = |id| self.process.threads().into_iter().find(|thread| thread.id == id).ok_or(ESRCH);
        match thread.map(find).transpose()? {
            _ if signal == 0 => {}
            _ if signal == SIGSTOP => return Err(self.refuse("a program cannot stop itself: use the fault `pause`")),
            Some(thread) => thread.raise(signal),
            None => self.process.send(signal),
        }
        Ok(0)
    }
}
